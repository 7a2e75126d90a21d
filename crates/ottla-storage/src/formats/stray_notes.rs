//! The small files that say why the records in a stray directory were set aside. **This shapes bytes on disk.**

use std::fmt;
use std::path::Path;

use crate::disk::{self, Disk};

pub(crate) const REASON: &str = "reason";
pub(crate) const UNVERIFIED: &str = "unverified";
pub(crate) const COPY_REASON: &[u8] = b"the copy of an unfinished move, whose original may have lost records\n";

/// The reason for which records leave a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetAsideReason {
    /// The leader does not have the records.
    Diverged,
    /// The follower fetches the records again, because its log is corrupt or has missed tombstones.
    Refetched,
    /// The leader has evicted their offsets, so only the bucket can tell if it has had the same records.
    Evicted,
    /// Recovery has truncated them together with missing ones, and there is no other replica.
    BehindLoss,
    /// Their segments lie within the offsets of another one.
    Overlapping,
    /// Their segments are copies from before a compaction, whose tombstones may have expired.
    Outdated,
    /// Their files were put back after the log start had passed them.
    ReturnedLate,
    /// They are below the log start of a leader that may have had outdated settings, or other records.
    DeletedByLeader,
    /// The whole log lies below a checkpointed log start offset, which may not be its own.
    BelowLogStart,
    /// Some of them may be another log's.
    Unverified,
}

impl fmt::Display for SetAsideReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SetAsideReason::Diverged => "acknowledged records that the leader does not have",
            SetAsideReason::Refetched => "records of a corrupt or incomplete replica that are not re-replicated yet",
            SetAsideReason::Evicted => "acknowledged records that a tiered partition does not have in the bucket",
            SetAsideReason::BehindLoss => "records that log recovery found behind missing or corrupt ones",
            SetAsideReason::Overlapping => "segments that overlap another one, such as copies from before a compaction",
            SetAsideReason::Outdated => "segments from before a compaction, which may hold deleted or aborted records",
            SetAsideReason::ReturnedLate => "missing segments that were put back below the log start offset",
            SetAsideReason::DeletedByLeader => "records below the log start of a restored or unclean leader",
            SetAsideReason::Unverified => "records of a replica with a segment that may be another log's",
            SetAsideReason::BelowLogStart => "a log that ends below its checkpointed log start offset",
        })
    }
}

/// Any follower that was away for long has such records, and the bucket almost always has them too. So they are no health problem yet.
pub(crate) fn awaits_bucket(disk: &dyn Disk, path: &Path) -> bool {
    read_reason(disk, path) == SetAsideReason::Evicted.to_string()
        && disk.entry(&path.join(UNVERIFIED)).is_ok_and(|entry| entry.is_some())
}

/// The text in the file [`REASON`] of the directory at `path`; empty if it cannot be read.
pub(crate) fn read_reason(disk: &dyn Disk, path: &Path) -> String {
    let bytes = disk::read_file(disk, &path.join(REASON), 256).unwrap_or_default().unwrap_or_default();
    String::from_utf8_lossy(bytes.trim_ascii()).into_owned()
}
