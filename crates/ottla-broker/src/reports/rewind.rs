//! [`Rewind`]: keeps the offsets from before a recovery or a restore from skipping the records since.
//!
//! `__consumer_offsets` may be newer than a restored partition, which then issues a committed offset again. A commit cannot be
//! about records of a later leader epoch, so it is limited to the end of its own. The result is not stored: an adoption may still bring
//! the old records back, and the group's next commit settles it.

use std::sync::Arc;

use ottla_base::{Offset, Timestamp};
use ottla_coordinator::FetchedOffset;
use ottla_protocol::report::Probe;

use super::{Reports, positions};
use crate::BrokerConfig;

/// The check of fetched offsets against the rollbacks since their commit.
pub struct Rewind {
    reports: Arc<Reports>,
    recovered_at: Timestamp,
}

impl Rewind {
    /// `None` if the cluster has never been rolled back.
    pub fn new(reports: &Arc<Reports>, config: &BrokerConfig) -> Option<Rewind> {
        let recovered_at = Timestamp(config.live().get().storage.recovered_at);
        (recovered_at != Timestamp::NONE).then(|| Rewind { reports: reports.clone(), recovered_at })
    }

    /// Moves each old offset back to the first one that its partition has issued since. Returns false if a leader cannot tell now.
    pub async fn apply(&self, fetched: &mut [FetchedOffset]) -> bool {
        let (probes, old): (Vec<_>, Vec<_>) = fetched.iter_mut().filter_map(|it| Some((self.probe(it)?, it))).unzip();

        let mut is_complete = true;
        for (fetched, position) in old.into_iter().zip(positions::in_cluster(&self.reports, probes).await) {
            let position = position.filter(|it| !it.is_stale && (it.epoch_end.is_some() || !it.is_shallow));
            is_complete &= position.is_some();
            if let Some(first_new) = position.and_then(|it| it.epoch_end).map(Offset)
                && let Some(committed) = fetched.committed.as_mut().filter(|it| it.offset > first_new)
            {
                (committed.offset, committed.leader_epoch) = (first_new, None);
            }
        }
        is_complete
    }

    fn probe(&self, FetchedOffset { topic_partition, committed, .. }: &FetchedOffset) -> Option<Probe> {
        let (committed, image) = (committed.as_ref()?, self.reports.cluster.image());
        // A mirror copies the same records again.
        let topic = image.topics.by_name(topic_partition.topic.as_str()).filter(|topic| !topic.is_mirrored())?;
        let partition = topic.partition(topic_partition.partition).filter(|_| committed.is_for(topic.topic_id))?;

        // The clock of the recovery may have been behind.
        let has_old_epoch = partition.has_skipped_since(committed.commit_epoch);
        if committed.commit_timestamp >= self.recovered_at && !has_old_epoch {
            return None;
        }

        // The consumer may have known of an election before its coordinator did.
        let then = committed.commit_epoch.map(|epoch| epoch.max(committed.leader_epoch.unwrap_or(epoch)));
        Some(Probe {
            topic: topic.name.to_string(),
            partition: topic_partition.partition.0,
            committed: committed.offset.0,
            processed: None,
            leader_epoch: Some(partition.epoch_before_rollbacks(then)?.0),
        })
    }
}
