//! [`LogOutline`]: the facts about a log with which derived data is compared, taken at one moment.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset};

use super::Log;
use super::epochs::LeaderEpochs;
use crate::LogReader;

/// The place, the offsets and the leader epochs of a log.
#[derive(Debug)]
pub struct LogOutline {
    pub(crate) reader: LogReader,
    pub(crate) directory: Arc<Path>,
    pub(crate) generation: u64,
    pub(crate) refetch_count: u64,
    pub(crate) offsets: Range<Offset>,
    /// The size in bytes, if the log is a compacted one.
    pub(crate) compacted_size: Option<u64>,
    epochs: LeaderEpochs,
}

impl LogOutline {
    /// The outline of the log as it is now. Does no I/O.
    pub fn of(log: &Log) -> LogOutline {
        let reader = log.reader();
        LogOutline {
            directory: log.directory.clone(),
            generation: reader.generation(),
            refetch_count: log.refetch_count,
            offsets: log.log_start_offset()..log.log_end_offset(),
            compacted_size: log.config.compaction.map(|_| log.size_in_bytes()),
            epochs: log.epochs.clone(),
            reader,
        }
    }

    /// True if the offset before `end` is within the log, and in `leader_epoch`.
    pub(crate) fn has_record_before(&self, end: Offset, leader_epoch: LeaderEpoch) -> bool {
        let last = end + -1;
        self.offsets.contains(&last) && self.epochs.epoch_at(last).unwrap_or(LeaderEpoch::NONE) == leader_epoch
    }
}
