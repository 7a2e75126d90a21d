//! The decisions about mirrors.
//!
//! - `lifecycle.rs`: an operator creates, pauses, stops and deletes a mirror.
//! - `topics.rs`: the mirror creates and alters its topics.
//! - `reports.rs`: the leaders of its partitions store what their successors must know.

mod lifecycle;
mod reports;
#[cfg(test)]
mod tests;
mod topics;

use ottla_base::{PartitionIndex, TopicId, TopicName, Uuid};
use serde::{Deserialize, Serialize};

pub use lifecycle::{AlterMirror, CreateMirror, MirrorChange};
pub use reports::{CopyEvent, CopyReport, ReportCopies};
pub use topics::{AlterMirroredTopics, NewMirroredTopic, TopicsChange};

use super::Decision;
use crate::{
    Image, Mirror, MirroredPartition, MirroredPartitionRecord, MirroredTopic, MirroredTopicRecord, Record, TopicState,
};

/// The reason why the controller rejects a request about a mirror.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum MirrorError {
    /// The name or a choice is not valid.
    #[error("{0}")]
    Invalid(String),
    /// A mirror of this name has other choices.
    #[error("a mirror named '{0}' exists with other options")]
    Exists(String),
    /// No mirror has this id.
    #[error("the mirror does not exist")]
    Unknown,
    /// The mirror is promoted, or is being promoted.
    #[error("the mirror has ended, and promotion is final")]
    Ended,
    /// The topic is not one of the mirror's.
    #[error("the topic '{0}' does not belong to this mirror")]
    ForeignTopic(TopicName),
    /// Without the mirror, a topic would stay read-only for ever.
    #[error("the topic '{0}' is not promoted yet")]
    NotPromoted(TopicName),
}

fn find(image: &Image, mirror_id: Uuid) -> Result<&Mirror, MirrorError> {
    image.mirror_by_id(mirror_id).map(|mirror| &**mirror).ok_or(MirrorError::Unknown)
}

fn decision(records: Result<Vec<Record>, MirrorError>) -> Decision<Result<(), MirrorError>> {
    match records {
        Ok(records) => Decision { records, response: Ok(()) },
        Err(error) => Decision::unchanged(Err(error)),
    }
}

fn topic_record(topic_id: TopicId, topic: MirroredTopic, state: TopicState) -> Record {
    Record::MirroredTopic(MirroredTopicRecord { topic_id, state: MirroredTopic { state, ..topic } })
}

fn partition_record(topic_id: TopicId, partition: PartitionIndex, state: MirroredPartition) -> Record {
    Record::MirroredPartition(MirroredPartitionRecord { topic_id, partition, state: Box::new(state) })
}
