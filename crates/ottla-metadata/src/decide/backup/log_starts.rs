//! [`LogStartMove`]: a change of a tiered partition's log start. It may arrive late, and then must delete nothing.

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use crate::{Image, LogStart, LogStartRecord, Record};

/// A change of one partition. A request has at most one for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStartMove {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The change.
    pub change: LogStartChange,
}

/// The kinds of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogStartChange {
    /// The leader deletes the records below an offset. The first time, that makes the partition tiered.
    Advance(LogStart),
    /// The leader ends the tiering, because the topic no longer wants it, or because its log has begun again below the log start.
    Remove {
        /// The leader's epoch.
        leader_epoch: LeaderEpoch,
        /// The log start that it knows.
        known: LogStart,
    },
    /// The bucket has the partition from this offset on, which metadata that has gone back does not know.
    Inherit(Offset),
}

impl LogStartMove {
    pub(super) fn record(&self, image: &Image) -> Option<Record> {
        let LogStartMove { topic_id, partition, change } = *self;
        let topic = image.topics.by_id(topic_id)?;
        let (epoch, current) = (topic.partition(partition)?.leader_epoch, topic.log_starts.get(&partition));
        let is_higher = |offset| current.map(|current| offset > current.offset);

        let start = match change {
            LogStartChange::Advance(start) => {
                let applies = is_higher(start.offset).unwrap_or(topic.has_remote_storage());
                (applies && start.leader_epoch == epoch).then_some(Some(start))
            }
            LogStartChange::Remove { leader_epoch, known } => {
                let has_cause = !topic.has_remote_storage() || known.leader_epoch < epoch;
                (has_cause && leader_epoch == epoch && current == Some(&known)).then_some(None)
            }
            // Without an epoch, it deletes nothing that a replica has.
            LogStartChange::Inherit(offset) => {
                is_higher(offset).unwrap_or(true).then_some(Some(LogStart { offset, leader_epoch: LeaderEpoch::NONE }))
            }
        };
        Some(Record::LogStart(LogStartRecord { topic_id, partition, start: start? }))
    }
}
