//! The file `.epoch_jumps`: the last [`EpochJump`] of each partition, outside the directory that an operator may replace.
//!
//! **This shapes bytes on disk.** Each line has a topic id, a partition, an offset and a leader epoch.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::{LogDirectory, ReplaceError};
use crate::EpochJump;
use crate::disk::read_file;
use crate::formats::checkpoint_file::CHECKPOINT_LEN_MAX;

pub(super) const FILE_NAME: &str = ".epoch_jumps";

/// The partitions that have had records since a restore or a recovery.
pub type EpochJumps = BTreeMap<(TopicId, PartitionIndex), EpochJump>;

impl LogDirectory {
    /// The valid lines of the file.
    pub fn read_epoch_jumps(&self) -> EpochJumps {
        let parse = |line: &str| {
            let [topic_id, partition, offset, epoch] = Vec::from_iter(line.split(' '))[..] else { return None };
            let jump =
                EpochJump { offset: Offset(offset.parse().ok()?), leader_epoch: LeaderEpoch(epoch.parse().ok()?) };
            Some(((TopicId(topic_id.parse().ok()?), PartitionIndex(partition.parse().ok()?)), jump))
        };
        let bytes = read_file(&*self.disk, &self.path.join(FILE_NAME), CHECKPOINT_LEN_MAX).ok().flatten();
        String::from_utf8_lossy(&bytes.unwrap_or_default()).lines().filter_map(parse).collect_map()
    }

    /// Replaces the file, durably.
    pub fn write_epoch_jumps(&self, jumps: &EpochJumps) -> Result<(), ReplaceError> {
        let lines = jumps.iter().map(|((topic_id, partition), jump)| {
            format!("{} {} {} {}\n", topic_id.0, partition.0, jump.offset, jump.leader_epoch.0)
        });
        self.replace_file(FILE_NAME, String::from_iter(lines).as_bytes())
    }
}
