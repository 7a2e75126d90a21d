//! [`Scrub`]: reads all replicas slowly, to find corruption while the other replicas are still intact. No client reads a follower's log.
//!
//! A pass over terabytes takes weeks, and a node may restart more often than that. So the scrub checkpoints its place, and each pass goes
//! once around the replicas from there, in the order of their names.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, Offset, TopicPartition, Workers};
use ottla_net::{offload, timer};
use ottla_replica::{Partition, Replicas};
use ottla_storage::LogDirectory;

/// The bytes that the scrub reads at once, and its pause after so many: 4 MiB a second, or 360 GB a day.
const READ_BYTES: usize = 1 << 20;
const PAUSE: Duration = Duration::from_millis(250);

/// The pause after a read of a few bytes, which costs the disk a seek all the same.
const PAUSE_MIN: Duration = Duration::from_millis(20);

/// The time from the end of one pass to the next.
const PASS_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// The time between two checkpoints during a pass.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

/// The longest wait for the repair of a replica, after which the pass goes on with the next one.
const REPAIR_WAIT_MAX: Duration = Duration::from_secs(30);

/// The scrub of one node.
#[derive(Debug)]
pub(super) struct Scrub {
    pub(super) replicas: Arc<Replicas>,
    /// The directory that has the checkpoint for all of the node's replicas.
    pub(super) directory: Arc<LogDirectory>,
    pub(super) workers: Arc<dyn Workers>,
}

impl Scrub {
    /// Makes a pass now, and another one a day after each.
    pub(super) async fn run(&self) {
        loop {
            let directory = self.directory.clone();
            let place = offload(&*self.workers, Lane::Background, move || directory.read_scrub_checkpoint()).await;
            // A pass must not keep the files of deleted partitions open.
            let named = |replica: Arc<Partition>| (replica.topic_partition().clone(), Arc::downgrade(&replica));
            let replicas = self.replicas.all().into_iter().map(named).collect();
            let mut checkpoint_at = timer::now() + CHECKPOINT_INTERVAL;
            for (replica, offsets) in pass_from(place, replicas) {
                if let Some(replica) = replica.upgrade().filter(|replica| replica.log().is_checked()) {
                    self.scrub(replica, offsets, &mut checkpoint_at).await;
                }
            }
            timer::sleep(PASS_INTERVAL).await;
        }
    }

    /// Reads the records at `offsets` that `replica` has now.
    async fn scrub(&self, replica: Arc<Partition>, offsets: Range<Offset>, checkpoint_at: &mut timer::Instant) {
        let mut from = offsets.start.max(replica.log().local_start().offset());
        let end = offsets.end.min(replica.log().log_end_offset());
        while from < end {
            if timer::now() >= *checkpoint_at {
                self.write_checkpoint(replica.topic_partition().clone(), from).await;
                *checkpoint_at = timer::now() + CHECKPOINT_INTERVAL;
            }
            let (repair_count, scrubbed) = (replica.repair_count(), replica.clone());
            let read = offload(&*self.workers, Lane::Background, move || scrubbed.scrub(from, READ_BYTES)).await;
            let Some((bytes, next)) = read else {
                if is_repaired(&replica, repair_count).await {
                    continue;
                }
                return;
            };
            from = next;
            timer::sleep(PAUSE.mul_f64(bytes as f64 / READ_BYTES as f64).max(PAUSE_MIN)).await;
        }
    }

    async fn write_checkpoint(&self, partition: TopicPartition, offset: Offset) {
        let directory = self.directory.clone();
        let write = move || directory.write_scrub_checkpoint(partition, offset);
        if let Err(error) = offload(&*self.workers, Lane::Background, write).await {
            tracing::debug!(%error, "failed to write the scrub checkpoint; retrying");
        }
    }
}

/// Waits while `replica` is corrupt. Returns true if it was repaired in place, so that the rest of it still has to be read.
async fn is_repaired(replica: &Partition, earlier_count: u32) -> bool {
    let deadline = timer::now() + REPAIR_WAIT_MAX;
    while replica.log().damaged_from().is_some() && timer::now() < deadline {
        timer::sleep(PAUSE).await;
    }
    replica.repair_count() > earlier_count
}

/// The parts of a pass that begins at `place` and ends before it, in their order. The partition of `place` may no longer exist.
fn pass_from<R: Clone>(
    place: Option<(TopicPartition, Offset)>,
    mut replicas: Vec<(TopicPartition, R)>,
) -> Vec<(R, Range<Offset>)> {
    replicas.sort_by(|a, b| a.0.cmp(&b.0));
    let mut first_offset = None;
    if let Some((partition, offset)) = place {
        let found = replicas.binary_search_by(|(name, _)| name.cmp(&partition));
        replicas.rotate_left(found.unwrap_or_else(|next| next));
        first_offset = found.is_ok().then_some(offset);
    }
    let mut pass: Vec<_> = replicas.into_iter().map(|(_, replica)| (replica, Offset::ZERO..Offset::MAX)).collect();
    if let Some(offset) = first_offset {
        pass[0].1.start = offset;
        pass.push((pass[0].0.clone(), Offset::ZERO..offset));
    }
    pass
}

#[cfg(test)]
mod tests {
    use ottla_base::{PartitionIndex, TopicName};

    use super::*;

    const ALL: Range<Offset> = Offset::ZERO..Offset::MAX;

    fn pass(place: Option<(i32, i64)>) -> Vec<(i32, Range<Offset>)> {
        let name = |index| TopicPartition::new(TopicName::new("orders").unwrap(), PartitionIndex(index));
        let replicas = [4, 0, 2].map(|index| (name(index), index));
        pass_from(place.map(|(index, offset)| (name(index), Offset(offset))), replicas.to_vec())
    }

    #[test]
    fn a_pass_begins_at_the_checkpoint_and_reads_everything_once() {
        assert_eq!(pass(None), [(0, ALL), (2, ALL), (4, ALL)]);
        let expected = [(2, Offset(70)..Offset::MAX), (4, ALL), (0, ALL), (2, Offset::ZERO..Offset(70))];
        assert_eq!(pass(Some((2, 70))), expected);
    }

    #[test]
    fn a_pass_begins_behind_a_partition_that_is_gone() {
        assert_eq!(pass(Some((3, 70))), [(4, ALL), (0, ALL), (2, ALL)]);
        assert_eq!(pass(Some((5, 70))), [(0, ALL), (2, ALL), (4, ALL)]);
    }
}
