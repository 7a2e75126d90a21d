//! The file `.held_partitions`: the partitions of a log directory, by topic id.
//!
//! The checkpoints know only names. If a directory is of another topic than the metadata says, this tells whether the topic was
//! created again while the node was down, or an operator has put a deleted topic's directory in its successor's place.
//!
//! It has the [format of the checkpoints](checkpoint_file), with topic ids as topics, and offsets of zero.

use std::collections::BTreeSet;

use ottla_base::{CollectMap as _, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::{LogDirectory, ReplaceError};
use crate::disk::read_file;
use crate::formats::checkpoint_file::{self, CHECKPOINT_LEN_MAX};

pub(super) const FILE_NAME: &str = ".held_partitions";

/// Partitions whose logs a log directory has had.
pub type HeldPartitions = BTreeSet<(TopicId, PartitionIndex)>;

impl LogDirectory {
    /// Empty without a valid file.
    pub fn read_held_partitions(&self) -> HeldPartitions {
        let bytes = read_file(&*self.disk, &self.path.join(FILE_NAME), CHECKPOINT_LEN_MAX).ok().flatten();
        let entries = checkpoint_file::decode_offsets(&bytes.unwrap_or_default()).unwrap_or_default();
        entries.keys().filter_map(|key| Some((TopicId(key.topic.as_str().parse().ok()?), key.partition))).collect()
    }

    /// Replaces the file, durably.
    pub fn write_held_partitions(&self, held: &HeldPartitions) -> Result<(), ReplaceError> {
        let entries = held.iter().filter_map(|(topic_id, partition)| {
            Some((TopicPartition::new(TopicName::new(topic_id.0.to_string().as_str()).ok()?, *partition), Offset::ZERO))
        });
        self.replace_file(FILE_NAME, &checkpoint_file::encode_offsets(&entries.collect_map()))
    }
}
