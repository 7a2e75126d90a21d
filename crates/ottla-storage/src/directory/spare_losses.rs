//! The file `.losses`: the unacknowledged losses of a log directory, for partitions whose directory is removed with its markers.
//!
//! **This shapes bytes on disk.** Each line has a topic id, a partition, and the first and the end offset of a loss. Both are 0
//! for a [placeholder](crate::Log::mark_as_placeholder).

use std::ops::Range;

use ottla_base::{Offset, PartitionIndex, TopicId};

use super::{LogDirectory, ReplaceError};
use crate::disk::read_file;
use crate::formats::checkpoint_file::CHECKPOINT_LEN_MAX;

pub(super) const FILE_NAME: &str = ".losses";

/// One line of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpareLoss {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offsets whose records are lost.
    pub offsets: Range<Offset>,
}

impl LogDirectory {
    /// The valid lines of the file.
    pub fn read_spare_losses(&self) -> Vec<SpareLoss> {
        let bytes = read_file(&*self.disk, &self.path.join(FILE_NAME), CHECKPOINT_LEN_MAX).ok().flatten();
        String::from_utf8_lossy(&bytes.unwrap_or_default()).lines().filter_map(SpareLoss::parse).collect()
    }

    /// Replaces the file, durably.
    pub fn write_spare_losses(&self, losses: &[SpareLoss]) -> Result<(), ReplaceError> {
        self.replace_file(FILE_NAME, String::from_iter(losses.iter().map(SpareLoss::line)).as_bytes())
    }
}

impl SpareLoss {
    fn line(&self) -> String {
        format!("{} {} {} {}\n", self.topic_id.0, self.partition.0, self.offsets.start, self.offsets.end)
    }

    fn parse(line: &str) -> Option<SpareLoss> {
        let [topic_id, partition, start, end] = Vec::from_iter(line.split(' '))[..] else { return None };
        Some(SpareLoss {
            topic_id: TopicId(topic_id.parse().ok()?),
            partition: PartitionIndex(partition.parse().ok()?),
            offsets: Offset(start.parse().ok()?)..Offset(end.parse().ok()?),
        })
    }
}
