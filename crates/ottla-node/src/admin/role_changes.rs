//! [`RoleChanges`]: counts the elections and ISR changes of the partitions that this node leads.

use std::sync::atomic::{AtomicU64, Ordering};

use ottla_base::BrokerId;
use ottla_broker::PublishedImage;
use ottla_metadata::{Image, Partition};

/// Counts of changes since the node's start.
#[derive(Debug, Default)]
pub(crate) struct RoleChanges {
    /// The times that a replica has left the ISR of a partition led by this node.
    pub(super) isr_shrinks: AtomicU64,
    /// The times that a replica has joined the ISR of a partition led by this node.
    pub(super) isr_expansions: AtomicU64,
    /// The times that this node has become the leader of an existing partition.
    pub(super) elections: AtomicU64,
}

impl RoleChanges {
    /// Counts all changes from now on, until the node stops.
    pub(super) async fn follow(&self, published: &PublishedImage, own_id: BrokerId) {
        let mut older = published.get();
        loop {
            published.reaches(older.metadata_offset + 1).await;
            let newer = published.get();
            if newer.metadata_offset == older.metadata_offset {
                return;
            }
            self.count(&older, &newer, own_id);
            older = newer;
        }
    }

    fn count(&self, older: &Image, newer: &Image, own_id: BrokerId) {
        for (before, after) in newer.changed_topics(older).changed {
            before
                .partitions
                .iter()
                .zip(&after.partitions)
                .for_each(|(old, new)| self.count_partition(old, new, own_id));
        }
    }

    fn count_partition(&self, old: &Partition, new: &Partition, own_id: BrokerId) {
        if new.leader != Some(own_id) {
            return;
        }
        let lacks = |one: &Partition, other: &Partition| one.isr.iter().any(|id| !other.isr.contains(id));
        for (has_changed, count) in [
            (lacks(old, new), &self.isr_shrinks),
            (lacks(new, old), &self.isr_expansions),
            (old.leader != new.leader, &self.elections),
        ] {
            count.fetch_add(u64::from(has_changed), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::testing::{image_of, partition};

    #[test]
    fn changes_count_on_the_node_that_leads() {
        let changes = RoleChanges::default();
        let images = [
            partition(Some(1), &[1, 2, 3], &[1, 2, 3]),
            partition(Some(1), &[1, 2, 3], &[1, 3]),
            partition(Some(3), &[1, 2, 3], &[3]),
            partition(Some(1), &[1, 2, 3], &[1, 3]),
            partition(Some(1), &[1, 2, 3], &[3, 2, 1]),
        ]
        .map(|partition| image_of(&[partition]));
        images.windows(2).for_each(|pair| changes.count(&pair[0], &pair[1], BrokerId(1)));
        let counts = [&changes.isr_shrinks, &changes.isr_expansions, &changes.elections];
        assert_eq!(counts.map(|count| count.load(Ordering::Relaxed)), [1, 2, 1]);
    }
}
