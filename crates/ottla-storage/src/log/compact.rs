//! The log's part in compaction: it tells when one is due, and takes in the compacted segments. `clean/compaction` does the work between
//! these, without the log. Source: Kafka `LogCleanerManager.cleanableOffsets`, `grabFilthiestCompactedLog`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{Offset, Timestamp};

use super::Log;
use crate::clean::compaction::{CleanerCheckpoint, Filter};
use crate::clean::is_older;
use crate::error::Result;
use crate::producers::snapshot_file;
use crate::segment::{Segment, segments_from};
use crate::{Compaction, CompactionConfig, CompactionOptions, CompactionReason, FileToken};

/// The size from which on [`Log::roll_if_outgrown`] closes an active segment, and the same for one that has had no record for a while.
const OUTGROWN_BYTES: u64 = 256 << 10;
const OUTGROWN_AT_REST_BYTES: u64 = 4 << 10;
const REST_MS: u64 = 10_000;

/// The bytes below the log start offset that are worth a rewrite, unless segments are smaller than four times this.
const TRIMMED_BYTES_MIN: u32 = 1 << 20;

impl Log {
    /// Closes the active segment if the cleaner has work in it: its first record has waited for
    /// `max.compaction.lag.ms`, or it is mostly trimmed. Returns true if it did.
    pub fn roll_if_overdue(&mut self, now: Timestamp) -> Result<bool> {
        let is_overdue = match self.config.compaction {
            Some(config) => self.is_overdue(&self.active, &config, now)?,
            None => self.active.base_offset() < self.log_start_offset() && self.is_mostly_trimmed()?,
        };
        if is_overdue {
            self.roll_without_sync(now)?;
        }
        Ok(is_overdue)
    }

    /// Closes the active segment of a compacted log if it is larger than all others together, so that the log's size follows the number
    /// of its keys and not `segment.bytes`. Returns true if it did.
    pub fn roll_if_outgrown(&mut self, now: Timestamp) -> Result<bool> {
        let size = self.active.published().size;
        if self.config.compaction.is_none() || size < OUTGROWN_AT_REST_BYTES || 2 * size <= self.size_in_bytes() {
            return Ok(false);
        }
        if size < OUTGROWN_BYTES && self.has_younger_record(&self.active, REST_MS, now)? {
            return Ok(false);
        }
        self.roll_without_sync(now).map(|()| true)
    }

    /// True if a closed segment cannot be compacted before it is synced.
    pub fn has_unsynced_closed_segment(&self) -> bool {
        let segments = self.segments();
        self.durable_offset() < self.active.base_offset()
            || segments.iter().nth_back(1).is_some_and(|last| self.is_unsynced(last))
    }

    /// The end of the part of the log that a follower may keep if it cuts off the records from `offset` on. That is nothing if these have
    /// replaced older ones in a compaction, as an unclean election can bring about: the leader may still have the older ones.
    pub fn independent_end(&self, offset: Offset) -> Offset {
        if offset < self.compacted.first_dirty { offset.min(self.segments()[0].base_offset()) } else { offset }
    }

    /// Returns the compaction that is due, unless a [token](crate::FileToken) of the log exists. Errors: `CorruptBatch`, `Disk`.
    pub fn plan_compaction(
        &mut self,
        high_watermark: Offset,
        mut options: CompactionOptions,
    ) -> Result<Option<Compaction>> {
        // An operator may have tried to fill a loss with another log's files, here or on another replica.
        let awaits_operator = options.reason == CompactionReason::CleanupPolicy && !self.losses().is_empty();
        if awaits_operator || !self.unverified_segments().is_empty() {
            return Ok(None);
        }
        // The missing files may yet be put back, in the place of restored markers and with the values of deleted keys.
        options.removes_tombstones &= self.losses().is_empty();
        if self.config.compaction.is_some() && self.losses().iter().any(|it| self.has_restored_marker_at(it.start)) {
            return Ok(None);
        }

        let Some(token) = FileToken::try_acquire(self) else { return Ok(None) };
        let config = match (options.reason, self.config.compaction) {
            (CompactionReason::BelowLogStart, None) => return self.plan_rewrite(token, high_watermark, &options),
            (CompactionReason::CleanupPolicy | CompactionReason::CoordinatorState, Some(config)) => config,
            // The policy has changed since the caller chose the reason.
            (CompactionReason::BelowLogStart, Some(_))
            | (CompactionReason::CleanupPolicy | CompactionReason::CoordinatorState, None) => return Ok(None),
        };

        let mut segments = self.cleanable_segments(high_watermark, config.lag_ms_min, options.now)?;
        segments.truncate(self.due_segment_count(&segments, &config, &options)?);
        let first_dirty = self.compacted.first_dirty.max(self.log_start_offset());
        let Some(end) = segments.last().map(|last| last.published().end_offset) else { return Ok(None) };
        self.journaling.void_below(&*self.environment.disk, &self.directory, end)?;
        // The producers count as they were at the end of these segments, because their later batches may still be lost.
        let at_end =
            snapshot_file::read(self.disk(), &self.directory, end)?.map(|then| then.of_those_in(&self.producers));
        let filter = Filter::new(at_end.as_ref().unwrap_or(&self.producers), first_dirty, &config, &options);
        Ok(Some(Compaction::new(self, token, segments, first_dirty, Some(filter), &options)))
    }

    /// Plans a compaction of the first segment that removes only the batches below the log start offset.
    fn plan_rewrite(
        &mut self,
        token: FileToken,
        high_watermark: Offset,
        options: &CompactionOptions,
    ) -> Result<Option<Compaction>> {
        let Some(first) = self.cleanable_segments(high_watermark, 0, options.now)?.into_iter().next() else {
            return Ok(None);
        };
        if !self.is_mostly_trimmed()? {
            return Ok(None);
        }
        let end = first.published().end_offset;
        self.journaling.void_below(&*self.environment.disk, &self.directory, end)?;
        Ok(Some(Compaction::new(self, token, vec![first], end, None, options)))
    }

    /// True if the segment of the log start offset has more bytes below that offset than the whole log has above it.
    /// A rewrite then frees more than it copies.
    fn is_mostly_trimmed(&self) -> Result<bool> {
        let start = self.log_start_offset();
        if self.reader().confirmed_log_start() < start {
            return Ok(false);
        }
        let segments = self.segments();
        let kept = segments_from(&segments, start);
        let total: u64 = kept.iter().map(|segment| segment.published().size).sum();
        let trimmed_min = u64::from(TRIMMED_BYTES_MIN.min(self.config.segment_bytes / 4)).max(total / 2);
        let first = &kept[0];
        if !self.config.rewrites_trimmed || first.base_offset() >= start || first.published().size <= trimmed_min {
            return Ok(false);
        }
        let file = first.file(self.disk(), &self.environment.segment_cache)?;
        Ok(first.find(self.disk(), &file, start)?.is_some_and(|batch| batch.position > trimmed_min))
    }

    /// The closed and synced segments whose records are decided and old enough. They also lie below the checkpointed recovery point,
    /// because recovery expects a batch to end there.
    fn cleanable_segments(
        &mut self,
        high_watermark: Offset,
        lag_ms_min: u64,
        now: Timestamp,
    ) -> Result<Vec<Arc<Segment>>> {
        let end =
            self.last_stable_offset(high_watermark).min(self.checkpoints.recovery_point_min()).min(self.whole_up_to());
        // A compaction needs the snapshot at the end of its segments.
        let end = self.deferred.first_snapshot().map_or(end, |unwritten| end.min(unwritten + -1));
        let segments = self.segments();
        let (_active, closed) =
            segments_from(&segments, self.log_start_offset()).split_last().expect("a log has a segment");
        let mut cleanable = Vec::new();
        for segment in closed.iter().take_while(|it| it.published().end_offset <= end && !self.is_unsynced(it)) {
            let may_be_young = lag_ms_min > 0 && segment.published().end_offset > self.compacted.first_dirty;
            if may_be_young && self.has_younger_record(segment, lag_ms_min, now)? {
                break;
            }
            cleanable.push(segment.clone());
        }
        Ok(cleanable)
    }

    /// The number of `cleanable` segments to compact now.
    fn due_segment_count(
        &self,
        cleanable: &[Arc<Segment>],
        config: &CompactionConfig,
        options: &CompactionOptions,
    ) -> Result<usize> {
        let CleanerCheckpoint { first_dirty, delete_horizon } = self.compacted;
        if cleanable.last().is_none_or(|last| last.published().end_offset < first_dirty) {
            // The high watermark may not be known yet after a start.
            return Ok(0);
        }
        let (clean, dirty) =
            cleanable.split_at(cleanable.partition_point(|segment| segment.published().end_offset <= first_dirty));
        if let Some(first) = dirty.first() {
            let bytes =
                |segments: &[Arc<Segment>]| segments.iter().map(|s| u128::from(s.published().size)).sum::<u128>();
            let ran_out_of_memory = first.base_offset() < first_dirty;
            let is_dirty_enough = bytes(dirty) * 1_000_000 > bytes(cleanable) * u128::from(config.dirty_ppm_min);
            if ran_out_of_memory || is_dirty_enough || self.is_overdue(first, config, options.now)? {
                return Ok(cleanable.len());
            }
        }
        // Dirty segments stay out: their tombstones would get horizons, each of which has the log rewritten once more.
        let has_expired_tombstones =
            options.removes_tombstones && delete_horizon.is_some_and(|horizon| horizon <= options.now);
        Ok(if has_expired_tombstones { clean.len() } else { 0 })
    }

    fn is_overdue(&self, segment: &Arc<Segment>, config: &CompactionConfig, now: Timestamp) -> Result<bool> {
        // With the default, no record is old enough, and no file has to be opened to see that.
        if !is_older(Timestamp(0), now, config.lag_ms_max) {
            return Ok(false);
        }
        let first = segment.first_timestamp(self.disk(), &self.environment.segment_cache)?;
        Ok(first.is_some_and(|first| is_older(first, now, config.lag_ms_max)))
    }

    fn has_younger_record(&self, segment: &Arc<Segment>, age_ms: u64, now: Timestamp) -> Result<bool> {
        Ok(segment.largest_timestamp(&self.environment)?.is_some_and(|(newest, _)| !is_older(newest, now, age_ms)))
    }

    /// True if `segment` has been neither deleted, nor truncated, nor given up.
    pub(crate) fn may_compact(&self, segment: &Arc<Segment>) -> bool {
        Arc::ptr_eq(&segments_from(&self.segments(), segment.base_offset())[0], segment)
            && segment.published().end_offset <= self.whole_up_to()
    }

    /// Puts `compacted` in the place of the segments that have its offsets.
    pub(crate) fn swap_in(&mut self, compacted: Arc<Segment>) {
        let mut segments = self.segments().to_vec();
        let place_of = |offset| segments.partition_point(|segment| segment.base_offset() < offset);
        let replaced = place_of(compacted.base_offset())..place_of(compacted.published().end_offset);
        segments.splice(replaced, [compacted]);
        self.publish_segments(segments);
        self.shared.swaps.fetch_add(1, Ordering::SeqCst);
        self.check_invariants();
    }

    pub(crate) fn on_compacted(&mut self, progress: CleanerCheckpoint) {
        self.compacted = progress;
    }

    /// Makes all records count as uncompacted, durably, if those from `offset` on do not. Otherwise the records that replace them would
    /// pass for compacted, and a tombstone among them would be removed before the values that it deletes.
    pub(super) fn forget_compaction_above(&mut self, offset: Offset) -> Result<()> {
        if self.compacted.first_dirty > offset {
            CleanerCheckpoint::remove(self.disk(), &self.directory)?;
            self.compacted = CleanerCheckpoint::NONE;
        }
        Ok(())
    }
}
