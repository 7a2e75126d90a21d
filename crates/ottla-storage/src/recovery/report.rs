//! [`RecoveryReport`]: the findings from opening a log.

use std::ops::Range;
use std::path::PathBuf;

use ottla_base::Offset;

use crate::formats::condition::Condition;

/// Findings from opening a log. The caller reports them, and handles a suspect replica and corruption.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// True if the folder had no segments, so that a new log was created.
    pub created: bool,
    /// Offset ranges of durable records whose files are missing, ascending. The log continues without them. A crash during
    /// [`Log::truncate_fully_and_start_at`](crate::Log::truncate_fully_and_start_at) also leaves such ranges; those records were removed on
    /// purpose.
    pub missing: Vec<Range<Offset>>,
    /// The base offsets of segments that belong to another state of the log, and hide records of an earlier segment.
    pub(crate) covered: Vec<Offset>,
    /// The bytes above the recovery point that were cut off, because they do not form whole batches.
    pub cut: Option<Cut>,
    /// The first unreadable offset below the recovery point. Nothing was cut off; the log ends there and refuses appends.
    pub corrupt_at: Option<Offset>,
    /// True if no bytes follow `corrupt_at`: the last files are missing, and none is damaged.
    pub ends_early: bool,
    /// The condition that recovery wrote to `partition.metadata` before it removed the evidence.
    pub(crate) marked: Condition,
}

/// Damaged bytes at a log's end that recovery cut off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    /// The log end offset after the cut.
    pub at: Offset,
    /// The number of bytes that were cut off, those of later segments included.
    pub bytes: u64,
    /// True if a whole batch was behind the damaged one, so that acknowledged records may be missing: the replica is *suspect*.
    pub suspect: bool,
    /// The first of the files in which the bytes were saved. `None` if the disk had no room, or all bytes were zeros.
    pub kept_in: Option<PathBuf>,
}
