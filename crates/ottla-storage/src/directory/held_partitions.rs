//! The file `.held_partitions`: the partitions of a log directory, by topic id.
//!
//! The checkpoints know only names. If a directory is of another topic than the metadata says, this tells whether the topic was
//! created again while the node was down, or an operator has put a deleted topic's directory in its successor's place.
//!
//! It has the [format of the checkpoints](checkpoint_file), with topic ids as topics. Each offset is a spare of the
//! [log start marker](log_start_marker), which goes back in time with a partition's directory that is replaced by its backup.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::{LogDirectory, ReplaceError};
use crate::disk::{self, read_file};
use crate::formats::checkpoint_file::{self, CHECKPOINT_LEN_MAX};
use crate::formats::log_start_marker;

pub(super) const FILE_NAME: &str = ".held_partitions";

/// Partitions whose logs a log directory has had, each with the offset below which its segments were deleted.
pub type HeldPartitions = BTreeMap<(TopicId, PartitionIndex), Offset>;

impl LogDirectory {
    /// Empty without a valid file.
    pub fn read_held_partitions(&self) -> HeldPartitions {
        let bytes = read_file(&*self.disk, &self.path.join(FILE_NAME), CHECKPOINT_LEN_MAX).ok().flatten();
        let entries = checkpoint_file::decode_offsets(&bytes.unwrap_or_default()).unwrap_or_default();
        let held = entries
            .iter()
            .filter_map(|(key, offset)| Some(((TopicId(key.topic.as_str().parse().ok()?), key.partition), *offset)));
        held.collect_map()
    }

    /// Replaces the file, durably.
    pub fn write_held_partitions(&self, held: &HeldPartitions) -> Result<(), ReplaceError> {
        let entries = held.iter().filter_map(|((topic_id, partition), offset)| {
            Some((TopicPartition::new(TopicName::new(topic_id.0.to_string().as_str()).ok()?, *partition), *offset))
        });
        self.replace_file(FILE_NAME, &checkpoint_file::encode_offsets(&entries.collect_map()))
    }

    /// The offset below which the segments of `partition` are durably deleted; `None` during a deletion.
    pub fn read_deleted_end(&self, partition: &TopicPartition) -> Option<Offset> {
        let entries = self.disk.list(&self.partition_path(partition)).ok()?;
        let finished = entries.iter().filter(|entry| !log_start_marker::is_deleting(&entry.name));
        finished.filter_map(|entry| log_start_marker::offset_of(&entry.name)).max()
    }

    /// Tells the unopened log of `partition` that its segments below `offset` were deleted, so that it sets aside those that are back.
    pub fn restore_deleted_end(&self, partition: &TopicPartition, offset: Offset) -> disk::Result<()> {
        let folder = self.partition_path(partition);
        let is_marked = |entry: &disk::Entry| log_start_marker::offset_of(&entry.name) >= Some(offset);
        if self.disk.list(&folder)?.iter().any(is_marked) {
            return Ok(());
        }

        if !log_start_marker::move_to(&*self.disk, &folder, offset)? {
            log_start_marker::create(&*self.disk, &folder, offset)?;
        }
        self.disk.sync_dir(&folder)
    }
}
