//! Retention: deletes whole segments at the beginning of a log, by age, by size, and below the log start offset.
//!
//! Only inactive segments below the high watermark are deleted. The log start offset moves at once, and the files are removed later, so
//! that a read under way can finish. Source: Kafka `UnifiedLog.deleteOldSegments`.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Offset, Timestamp};

use crate::disk::{Disk, remove_if_there};
use crate::error::{Error, Result};
use crate::formats::file_names::{DELETED, LOG, OFFSET_INDEX, SNAPSHOT, TIME_INDEX, TXN_INDEX, path};
use crate::formats::log_start_marker;
use crate::log::{Log, LogStartReason};
use crate::producers::snapshot_file;
use crate::segment::Segment;
use crate::set_aside::cut_files;

/// The files of segments that were taken out of their log. Until [`Deletion::rename`] has run, a crash brings the segments back.
#[derive(Debug)]
#[must_use = "the files stay where they are until they are removed"]
pub struct Deletion {
    disk: Arc<dyn Disk>,
    directory: Arc<Path>,
    /// The files of each segment except its producer snapshot, the `.log` file first; the oldest segment first.
    segments: Vec<Vec<PathBuf>>,
    /// The segments' producer snapshots.
    snapshots: Vec<PathBuf>,
    /// The total size of the segments' `.log` files, in bytes.
    bytes: u64,
    /// The base offset of the first segment that is kept.
    kept_from: Offset,
    /// The offset below which `.cut` files go too.
    expired_below: Offset,
    /// The reason for the deletion of the newest of the segments.
    reason: Reason,
    /// The time to keep the renamed files for readers that still use them (`file.delete.delay.ms`).
    pub delay: Duration,
}

/// The reason that retention deletes a segment. If several apply, it is the first in the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The segment lies below the log start offset.
    BelowLogStart,
    /// All records of the segment are older than `retention.ms`.
    TooOld {
        /// `retention.ms`.
        retention_ms: u64,
    },
    /// The segments after it hold at least `retention.bytes` without it.
    TooMany {
        /// `retention.bytes`.
        retention_bytes: u64,
    },
}

/// The first segments of a log, which are due for [deletion](Log::delete).
#[derive(Clone, Copy, Debug)]
pub struct Expired {
    /// The offset by which they end. A caller may lower it.
    pub end: Offset,
    reason: Reason,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::BelowLogStart => f.write_str("below the log start offset"),
            Reason::TooOld { retention_ms } => write!(f, "older than retention.ms={retention_ms}"),
            Reason::TooMany { retention_bytes } => write!(f, "beyond retention.bytes={retention_bytes}"),
        }
    }
}

impl Deletion {
    /// Returns true if there is nothing to delete.
    pub fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// The number of segments to delete.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// The total size of the segments' `.log` files, in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The base offset of the first segment that is kept.
    pub fn kept_from(&self) -> Offset {
        self.kept_from
    }

    /// The reason for the deletion of the newest of the segments.
    pub fn reason(&self) -> Reason {
        self.reason
    }

    /// Keeps the `.cut` files from `log_start_offset` on. The segments there are only evicted, and the bucket has no such files.
    pub fn expiring_below(self, log_start_offset: Offset) -> Deletion {
        Deletion { expired_below: log_start_offset, ..self }
    }

    /// Adds the suffix `.deleted` to the files' names, durably: a crash no longer brings the segments back. Blocks; needs no lock.
    pub fn rename(&self) -> Result<()> {
        if self.is_empty() {
            return Ok(());
        }
        // The first kept segment is made durable before anything is deleted: after a crash a log without any segment would start from
        // scratch, and only the snapshot still has the producers' state from the deleted segments.
        snapshot_file::sync(&*self.disk, &self.directory, self.kept_from)?;
        log_start_marker::begin_deletion(&*self.disk, &self.directory, self.kept_from)?;
        self.disk.sync_dir(&self.directory)?;
        cut_files::remove_below(&*self.disk, &self.directory, self.expired_below.min(self.kept_from))?;
        for files in &self.segments {
            for file in files {
                self.rename_if_there(file)?;
                if is_log(file) {
                    // One sync per segment, so that no crash leaves a gap between segments. The `.log` file is renamed before its indexes:
                    // if it came back without its transaction index, its aborted transactions would be read as committed.
                    self.disk.sync_dir(&self.directory)?;
                }
            }
        }
        // The snapshots are renamed last: if a crash brings some segments back, the first of them needs the snapshot at its base offset.
        self.snapshots.iter().try_for_each(|snapshot| self.rename_if_there(snapshot))?;
        log_start_marker::finish_deletion(&*self.disk, &self.directory)?;
        self.disk.sync_dir(&self.directory)?;
        Ok(())
    }

    fn rename_if_there(&self, file: &Path) -> Result<()> {
        match self.disk.rename(file, &deleted(file)) {
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Removes the renamed files. The caller waits for `delay` first, unless the space is needed at once.
    pub fn remove(self) -> Result<()> {
        for file in self.segments.iter().flatten().chain(&self.snapshots) {
            remove_if_there(&*self.disk, &deleted(file))?;
        }
        Ok(())
    }
}

fn deleted(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(DELETED);
    name.into()
}

impl Log {
    /// Moves the log start offset forward to `offset`, for DeleteRecords or to follow the leader; records below it can no longer be read.
    /// Returns true if it moved, or was confirmed. The new value is durable once the owner has checkpointed it, and the
    /// next retention run deletes the segments below it.
    ///
    /// Errors: `OffsetOutOfRange` if `offset` is above the high watermark or the log end offset, `Disk`.
    pub fn advance_log_start_offset(
        &mut self,
        offset: Offset,
        high_watermark: Offset,
        reason: LogStartReason,
    ) -> Result<bool> {
        let available = self.log_start_offset()..high_watermark.min(self.log_end_offset());
        if offset > available.end {
            return Err(Error::OffsetOutOfRange { offset, available });
        }
        let has_confirmed = self.confirm_log_start(offset)?;
        if offset <= available.start {
            return Ok(has_confirmed);
        }
        // A capped stream does this with each append. The deletion of segments is logged at a higher level.
        tracing::debug!(directory = %self.directory().display(), offset = offset.0, ?reason, "moved the log start");
        self.set_log_start_offset(offset);
        Ok(true)
    }

    /// Takes expired segments out of the log: those below the log start offset and, if `cleanup.policy` contains `delete`, those beyond
    /// `retention.ms` or `retention.bytes`. If all records of the active segment are too old, it is rolled first, so that it can be deleted
    /// too.
    ///
    /// The caller renames and removes the files, without holding the partition's lock. Errors: `Disk`, `Sync`.
    pub fn delete_old_segments(&mut self, high_watermark: Offset, now: Timestamp) -> Result<Deletion> {
        let expired = self.expired(high_watermark, Offset::MAX, now)?;
        self.delete(expired)
    }

    /// The segments that [`Log::delete_old_segments`] would delete. The records from `unexpired_from` on are not too old, whatever
    /// their timestamps say. Errors: `Disk`.
    pub fn expired(&mut self, high_watermark: Offset, unexpired_from: Offset, now: Timestamp) -> Result<Expired> {
        let mut deletable = (self.segments_below_log_start(high_watermark), Reason::BelowLogStart);
        if let Some(retention_ms) = self.config().retention_ms.filter(|_| self.config().delete_old_segments) {
            let by_age = self.segments_too_old(high_watermark.min(unexpired_from), now, retention_ms)?;
            if by_age == self.segment_count() {
                self.roll_without_sync(now)?;
            }
            deletable = larger(deletable, (by_age, Reason::TooOld { retention_ms }));
        }
        self.with_surplus(deletable, high_watermark)
    }

    /// Like [`Log::expired`], but none by age.
    pub fn expired_by_size(&mut self, high_watermark: Offset) -> Result<Expired> {
        let below = self.segments_below_log_start(high_watermark);
        self.with_surplus((below, Reason::BelowLogStart), high_watermark)
    }

    /// The offset below which all segments are older than `retention_ms`, and end by `end`. It deletes nothing, but closes the active
    /// segment if that is among them. Errors: `Disk`.
    pub fn expired_end(&mut self, retention_ms: u64, end: Offset, now: Timestamp) -> Result<Offset> {
        let count = self.segments_too_old(end, now, retention_ms)?;
        if count == self.segment_count() {
            self.roll_without_sync(now)?;
        }
        Ok(self.base_offset_behind(count))
    }

    /// The offset below which all segments end by `end`, and are not needed for the log to have `retention_bytes`.
    pub fn surplus_end(&self, retention_bytes: u64, end: Offset) -> Offset {
        self.base_offset_behind(self.segments_too_many(end, retention_bytes))
    }

    fn base_offset_behind(&self, count: usize) -> Offset {
        self.segments()[count.min(self.segment_count() - 1)].base_offset()
    }

    /// The `deletable` segments, or more if `retention.bytes` asks for that.
    fn with_surplus(&mut self, mut deletable: (usize, Reason), high_watermark: Offset) -> Result<Expired> {
        if let Some(retention_bytes) = self.config().retention_bytes.filter(|_| self.config().delete_old_segments) {
            let by_size = self.segments_too_many(high_watermark, retention_bytes);
            deletable = larger(deletable, (by_size, Reason::TooMany { retention_bytes }));
        }

        let (count, reason) = deletable;
        let end = self.base_offset_behind(count);
        self.report_damage_below(end)?;
        Ok(Expired { end, reason })
    }

    /// Like [`Log::expired`], but only the segments below the log start offset.
    pub fn expired_below_log_start(&self, high_watermark: Offset) -> Expired {
        let end = self.base_offset_behind(self.segments_below_log_start(high_watermark));
        Expired { end, reason: Reason::BelowLogStart }
    }

    fn segments_below_log_start(&self, high_watermark: Offset) -> usize {
        let end = self.reader().confirmed_log_start().min(high_watermark);
        self.segments().iter().take_while(|segment| segment.published().end_offset <= end).count()
    }

    /// The number of segments, from the oldest on, whose records are all older than `retention_ms`.
    fn segments_too_old(&self, high_watermark: Offset, now: Timestamp, retention_ms: u64) -> Result<usize> {
        let segments = self.segments();
        for (at, segment) in segments.iter().enumerate() {
            let published = segment.published();
            let is_too_old = published.end_offset > segment.base_offset()
                && published.end_offset <= high_watermark
                && self.newest_timestamp(&segments[at..])?.is_some_and(|newest| is_older(newest, now, retention_ms));
            if !is_too_old {
                return Ok(at);
            }
        }
        Ok(segments.len())
    }

    /// The largest timestamp in the first of `segments`. If its records have none, or some are missing or cannot be
    /// read, the next segment counts too, since records that were appended earlier are not newer. `None` if no segment
    /// settles it.
    fn newest_timestamp(&self, segments: &[Arc<Segment>]) -> Result<Option<Timestamp>> {
        let mut newest = None;
        for segment in segments {
            let largest = segment.largest_timestamp(self.environment())?.map(|(timestamp, _)| timestamp);
            newest = newest.max(largest);
            let lacks_records = self.is_in_reported_gap(segment.published().end_offset + -1);
            if largest >= Some(Timestamp(0)) && !segment.has_unknown_times() && !lacks_records {
                return Ok(newest);
            }
        }
        Ok(None)
    }

    /// The number of segments, from the oldest on, that can be deleted while the rest still holds `retention_bytes`.
    fn segments_too_many(&self, high_watermark: Offset, retention_bytes: u64) -> usize {
        let mut surplus = self.size_in_bytes().saturating_sub(retention_bytes);
        let segments = self.segments();
        let deletable = segments.iter().take_while(|segment| {
            let published = segment.published();
            let is_deletable = published.end_offset <= high_watermark
                && published.size <= surplus
                && surplus > 0
                && published.end_offset > segment.base_offset();
            surplus -= if is_deletable { published.size } else { 0 };
            is_deletable
        });
        deletable.count()
    }

    /// Takes the `expired` segments out of the log. It syncs unless the log is [settled](Log::settle_below) below their end, because the
    /// snapshot there will be the only source for their producers. Errors: `Sync`.
    pub fn delete(&mut self, Expired { end, reason }: Expired) -> Result<Deletion> {
        if self.is_unsettled_below(end) {
            self.settle()?;
        }

        let segments = self.segments();
        let count = segments[1..].partition_point(|next| next.base_offset() <= end);
        let (deleted_segments, kept) = segments.split_at(count);
        let segment_files = deleted_segments.iter().map(|segment| files_of(self.directory(), segment)).collect();
        let snapshots =
            deleted_segments.iter().map(|segment| path(self.directory(), segment.base_offset(), SNAPSHOT)).collect();
        let bytes = deleted_segments.iter().map(|segment| segment.published().size).sum();
        if !deleted_segments.is_empty() {
            self.keep_segments(kept.to_vec());
        }
        Ok(Deletion {
            expired_below: Offset::MAX,
            disk: self.environment().disk.clone(),
            directory: self.directory().into(),
            segments: segment_files,
            snapshots,
            bytes,
            kept_from: kept[0].base_offset(),
            reason,
            delay: self.config().file_delete_delay,
        })
    }
}

/// Returns the argument with the larger count; the first if they are equal.
fn larger(first: (usize, Reason), second: (usize, Reason)) -> (usize, Reason) {
    if second.0 > first.0 { second } else { first }
}

/// The segment's files, the `.log` file first: if a crash leaves indexes without their `.log` file, the next start removes them.
fn files_of(directory: &Path, segment: &Segment) -> Vec<PathBuf> {
    let suffixes = [LOG, TXN_INDEX, TIME_INDEX, OFFSET_INDEX];
    suffixes.into_iter().map(|suffix| path(directory, segment.base_offset(), suffix)).collect()
}

fn is_log(file: &Path) -> bool {
    file.to_string_lossy().ends_with(LOG)
}

/// True if more than `retention_ms` have passed since `newest`.
pub(crate) fn is_older(newest: Timestamp, now: Timestamp, retention_ms: u64) -> bool {
    u64::try_from(now.0.saturating_sub(newest.0)).is_ok_and(|age_ms| age_ms > retention_ms)
}
