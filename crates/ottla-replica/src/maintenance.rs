//! Upkeep of a partition that no request asks for: checkpoints, retention, compaction, producer expiry and flushes.
//!
//! Each replica compacts its own log, and only records below its high watermark. Compaction rests while the replica
//! moves to another directory, because the move has the log's [token](ottla_storage::FileToken).

use std::sync::Arc;

use ottla_base::{Offset, Timestamp};
use ottla_storage::{
    Compaction, CompactionOptions, CompactionReason, CompactionStep, Deletion, DirectoryFailure, Expired, Log,
    RecoveryPoint, SwapError, disk,
};
use parking_lot::MutexGuard;

use crate::partition::{ReplicaRole, State};
use crate::{AckLevel, Error, Partition};

impl Partition {
    /// The point from which recovery would have to start, for the checkpoint.
    pub fn recovery_point(&self) -> RecoveryPoint {
        self.lock().log.recovery_point()
    }

    /// Tells the log that `point` is in the checkpoint, durably. Errors: `Deleted`, `Log`.
    pub fn on_checkpointed(&self, point: RecoveryPoint) -> Result<(), Error> {
        let _folder = self.lock_folder()?;
        let checkpointed = self.lock().log.on_checkpointed(point);
        checkpointed.map_err(|error| self.on_log_error(error))
    }

    /// Removes segments from the log that have outlived their retention, and the state of producers that have been silent for too long.
    /// A follower removes only what its leader has removed: the leader may go by another clock, and nobody could tell the loss of a record
    /// from its end. Records that queues still need are left: see `queue/retention.rs`. A tiered partition
    /// has a retention of its own: see `tier/`.
    ///
    /// The segments' files are renamed before this returns; the caller deletes them later. Errors: `Deleted`, `Log`.
    pub fn retain(&self, now: Timestamp) -> Result<Deletion, Error> {
        let (config, mut unexpired_from) = (&self.config().log, Offset::ZERO);
        if let Some(retention_ms) = config.retention_ms.filter(|_| config.delete_old_segments)
            && self.leader_epoch().is_ok()
        {
            self.log().check_time_indexes(retention_ms, now);
            unexpired_from = self.queue.unexpired_from(self, retention_ms, now);
        }
        self.lock().log.expire_producers(now);
        self.delete_segments(|log, end| log.expired(end, unexpired_from, now), now)
    }

    /// Like [`Partition::retain`], but removes nothing by age. For a node whose clock may be wrong.
    pub fn retain_by_size(&self, now: Timestamp) -> Result<Deletion, Error> {
        self.delete_segments(|log, end| log.expired_by_size(end), now)
    }

    /// Like [`Partition::retain`], but only for the segments below the log start. Whoever deletes some records expects to find the others,
    /// however old their timestamps are, until retention has its turn.
    pub fn trim_to_log_start(&self, now: Timestamp) -> Result<Deletion, Error> {
        self.delete_segments(|log, end| Ok(log.expired_below_log_start(end)), now)
    }

    /// `as_leader` gets the offset below which segments may be deleted.
    fn delete_segments(
        &self,
        as_leader: impl FnOnce(&mut Log, Offset) -> ottla_storage::Result<Expired>,
        now: Timestamp,
    ) -> Result<Deletion, Error> {
        // This takes the lock of the due index, which comes before the others.
        let unique_window_from = self.queue.unique_window_from(self, now);
        let kept_by_age = self.kept_after_promotion(now).unwrap_or(Offset::MAX).min(unique_window_from);
        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        self.note_evictions(&mut state.log);
        let deleted = self.take_expired(&mut state, as_leader, kept_by_age, now);
        *self.losses.lock() = state.log.losses();
        self.publish_progress(state);
        let deleted = deleted.map(|deletion| deletion.expiring_below(self.tier.start()));
        let renamed = deleted.and_then(|deletion| deletion.rename().map(|()| deletion));
        renamed.map_err(|error| self.on_log_error(error))
    }

    /// Releases the lock for the syncs that segments need before their deletion if they have only just rolled.
    fn take_expired(
        &self,
        state: &mut MutexGuard<'_, State>,
        as_leader: impl FnOnce(&mut Log, Offset) -> ottla_storage::Result<Expired>,
        kept_by_age: Offset,
        now: Timestamp,
    ) -> ottla_storage::Result<Deletion> {
        let is_leader = matches!(state.replica_role, ReplicaRole::Lead(_));
        let limit =
            |state: &State| if is_leader { self.deletable_end(state, kept_by_age) } else { self.high_watermark() };

        let end = limit(state);
        roll_if_all_deleted(&mut state.log, now)?;
        let mut expired =
            if is_leader { as_leader(&mut state.log, end)? } else { state.log.expired_below_log_start(end) };

        if state.log.is_unsettled_below(expired.end) {
            let lock = || MutexGuard::map(self.lock(), |state| &mut state.log);
            MutexGuard::unlocked(state, || Log::settle_below(lock, expired.end))?;
            // A backup may have pinned the segments meanwhile.
            expired.end = expired.end.min(limit(state));
        }
        state.log.delete(expired)
    }

    /// The offset below which nobody needs a leader's records.
    fn deletable_end(&self, state: &State, kept_by_age: Offset) -> Offset {
        let kept_from = match self.is_tiered() {
            true => Offset::ZERO,
            false => self.queue.kept_from(self).min(kept_by_age).min(state.kept_for_mirror()),
        };
        self.high_watermark().min(kept_from.max(state.log.local_start().offset())).min(state.kept_for_backup())
    }

    /// Deals with segments that another program has removed or changed, and notes what the next start must know. Blocks.
    /// Errors: the log cannot continue, and the caller takes the log directory offline.
    pub fn check_segments(&self) -> disk::Result<()> {
        let log = self.log();
        log.check_active_segment()?;
        log.probe_shortened_segments();
        if !log.has_displaced_closed_segments() && !log.needs_fingerprint_check() && !log.has_unstored_damage() {
            return Ok(());
        }

        let Ok(_folder) = self.lock_folder() else { return Ok(()) };
        // A move may have replaced the log until now.
        let log = self.log();
        log.restore_closed_segments()?;
        match log.store_damage() {
            Err(error) if error.is_no_space() || error.is_out_of_descriptors() => {}
            stored => stored?,
        }
        log.check_fingerprints()
    }

    /// Requests a flush if appended records are not durable yet.
    pub fn flush(self: &Arc<Self>) {
        let state = self.lock();
        let is_dirty = state.log.durable_offset() < state.log.log_end_offset();
        drop(state);
        if is_dirty {
            self.request_flush();
        }
    }

    /// Like [`Partition::flush`], for records that nobody waits for. It shortens recovery.
    pub fn flush_in_background(&self) {
        let mut state = self.lock();
        let has_own_flushes = state.ack_level == AckLevel::Durable && !matches!(state.replica_role, ReplicaRole::None);
        if !has_own_flushes && state.log.durable_offset() < state.log.log_end_offset() {
            state.log.defer_flush();
        }
        self.request_background_flush(&state);
    }

    /// Closes the active segment if its records have waited long enough for compaction, or, with `stays_small`, if it
    /// has outgrown the rest of the log. Returns true if it did. Blocks. Errors: those of [`Partition::leader_epoch`]
    /// for a replica without a role, `Log`.
    pub fn roll_for_compaction(&self, stays_small: bool, now: Timestamp) -> Result<bool, Error> {
        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        self.replica_epoch()?;
        let log = &mut state.log;
        let rolled =
            log.roll_if_overdue(now).and_then(|rolled| Ok(rolled || (stays_small && log.roll_if_outgrown(now)?)));
        if log.has_unsynced_closed_segment() {
            log.defer_flush();
        }
        self.request_background_flush(&state);
        drop(state);
        rolled.map_err(|error| self.on_log_error(error))
    }

    /// Returns the compaction that is due, if there is one. Blocks. Errors: as for [`Partition::roll_for_compaction`].
    pub fn plan_compaction(&self, mut options: CompactionOptions) -> Result<Option<Compaction>, Error> {
        if self.kept_after_promotion(options.now).is_some() {
            return Ok(None);
        }
        if let Some(config) = self.config().log.compaction.filter(|config| config.lag_ms_min > 0) {
            self.log().check_time_indexes(config.lag_ms_min, options.now);
        }

        let mut state = self.lock();
        self.replica_epoch()?;
        let mut end = state.high_watermark.min(state.compaction_end());
        if self.is_mirrored() && options.reason == CompactionReason::CleanupPolicy {
            let Some((confirmed_end, confirmed_at)) = state.confirmed_policy else { return Ok(None) };
            (end, options.now) = (end.min(confirmed_end), options.now.min(confirmed_at));
        }
        Ok(state.log.plan_compaction(end, options)?)
    }

    /// Takes the next step of `compaction`, or ends it if it is of no use any more. Blocks, but holds the partition's
    /// lock only for moments. Errors, which end the compaction: `Log`.
    pub fn compact(&self, compaction: &mut Compaction) -> Result<(), Error> {
        let step = compaction.next_step();
        // A partition that is deleted has no role either.
        let _folder = (step == CompactionStep::Swap).then(|| self.lock_folder());
        if self.replica_epoch().is_err() {
            compaction.abandon();
            return Ok(());
        }
        match step {
            CompactionStep::Work => match compaction.work() {
                Err(error) if self.replica_epoch().is_ok() && !compaction.was_overtaken(&self.lock().log, &error) => {
                    Err(error.into())
                }
                _ => Ok(()),
            },
            CompactionStep::Swap => {
                let swapped = compaction.swap(|| MutexGuard::map(self.lock(), |state| &mut state.log));
                swapped.map_err(|error| self.on_swap_error(error))
            }
            CompactionStep::Done => Ok(()),
        }
    }

    fn on_swap_error(&self, error: SwapError) -> Error {
        if let SwapError::Unfinished(cause) = &error {
            self.fail_directory(DirectoryFailure::Disk(cause.clone()));
        }
        let (SwapError::Harmless(cause) | SwapError::Unfinished(cause)) = error;
        self.on_log_error(cause.into())
    }
}

/// Closes the active segment if it has only deleted records, so that it can be removed. If there is no room for that, older segments go
/// first.
fn roll_if_all_deleted(log: &mut Log, now: Timestamp) -> ottla_storage::Result<()> {
    if log.local_start().offset() < log.log_end_offset() || log.corrupt_at().is_some() {
        return Ok(());
    }
    match log.roll_without_sync(now) {
        Err(error) if error.is_no_space() && log.segment_count() > 1 => Ok(()),
        rolled => rolled,
    }
}
