//! The move of a replica to another log directory of its node (KIP-113). The partition keeps its role, its readers and its waits.
//!
//! ```text
//!   begin_move ──► copy, copy, … ──► begin_switch ──► [ the last records ► commit ] ──► the switch is dropped
//!                                                       appends wait, reads go on
//! ```
//!
//! The copy follows the log as a follower does its leader, through truncations and deletions. Compaction rests meanwhile: it could remove
//! a tombstone that the copy still needs. Nearly all methods block. The locks are taken in the order move, folder, state.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use ottla_base::{Offset, Timestamp};
use ottla_storage::disk::sync_each;
use ottla_storage::{
    Access, Condition, FileToken, FutureLog, Log, LogDirectory, LogReader, LogStartReason, ReadRequest,
    TruncationReason,
};
use parking_lot::{Mutex, MutexGuard};

use crate::follower::{append, diverging_offset};
use crate::leader::replication::find_divergence;
use crate::log_dir_binding::LogDirBinding;
use crate::partition::State;
use crate::{Durability, Error, Partition};

/// The most bytes that are copied at once, apart from a batch that is larger.
const STEP_BYTES_MAX: usize = 1 << 20;

/// The bytes after which the copy is synced. More would delay the syncs that producers of the same disk wait for.
const UNSYNCED_BYTES_MAX: usize = 16 << 20;

/// A partition's move, if it has one.
#[derive(Default)]
pub(crate) struct Moving {
    copy: Mutex<Option<LogCopy>>,
    /// The copy for those who must not wait for a disk.
    published: ArcSwapOption<FutureReplica>,
}

struct LogCopy {
    future: FutureLog,
    /// Keeps compactions away from the original.
    token: FileToken,
    /// The last generation of the original in which the copy was found not to diverge from it.
    generation: u64,
    unsynced_bytes: usize,
}

/// The copy of a replica that moves.
#[derive(Debug)]
pub struct FutureReplica {
    /// The directory that it moves to.
    pub directory: Arc<LogDirectory>,
    /// The records that are there already.
    pub log: LogReader,
}

/// The result of [`Partition::copy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStep {
    /// So many bytes were copied, and there are more.
    Behind(usize),
    /// So many bytes were copied, and only those are left that were appended meanwhile.
    CaughtUp(usize),
    /// Nothing can be copied now: the move was cancelled, or the replica has no role or lacks records itself.
    Idle,
}

/// A replica whose copy has all records, and which takes no more until this is dropped.
pub struct Switch<'a> {
    partition: &'a Arc<Partition>,
    _folder: MutexGuard<'a, ()>,
    copy: MutexGuard<'a, Option<LogCopy>>,
}

impl Partition {
    /// The copy, if the replica is moving.
    pub fn future(&self) -> Option<Arc<FutureReplica>> {
        self.moving.published.load_full()
    }

    /// Begins a move to `directory`, durably, in place of one to elsewhere. If the replica is there already, that only cancels the other
    /// move. Errors: `Deleted`, `DirectoryOffline`, `SegmentsMissing`, `SegmentsNotLoaded`, `Log`.
    pub fn begin_move(&self, directory: &Arc<LogDirectory>, now: Timestamp) -> Result<(), Error> {
        let mut copy = self.moving.copy.lock();
        self.has_role()?;
        if copy.as_ref().is_some_and(|copy| copy.future.directory().id() == directory.id()) {
            return Ok(());
        }
        if self.is_in(directory) {
            self.discard(&mut copy);
            return Ok(());
        }
        if self.lock().log.has_reported_gap() {
            return Err(Error::SegmentsMissing);
        }
        self.lock_folder().and_then(|_folder| self.check_all_loaded())?;
        check_takes(directory, 1, now)?;

        let (name, config) = ((self.topic_partition(), self.topic_id()), self.config().log.clone());
        let mut future = FutureLog::create(self.log(), name, config, directory.clone(), now)?;
        self.discard(&mut copy);
        // A swap of compacted segments ends first, and the next one finds its token revoked.
        let _folder = self.lock_folder();
        let token = FileToken::seize(&mut self.lock().log);
        let published = FutureReplica { directory: directory.clone(), log: future.log().reader() };
        self.moving.published.store(Some(Arc::new(published)));
        *copy = Some(LogCopy { future, token, generation: self.log().generation(), unsynced_bytes: 0 });
        Ok(())
    }

    /// Ends the move, if there is one, and removes the copy. If the original may have lost records, the copy is set aside.
    pub fn cancel_move(&self) {
        self.discard(&mut self.moving.copy.lock());
    }

    /// Copies the next records, about `bytes_max` at most. Errors, after which the move is to be cancelled: `Deleted`,
    /// `DirectoryOffline`, `Log`.
    pub fn copy(&self, bytes_max: usize, now: Timestamp) -> Result<CopyStep, Error> {
        let mut copy = self.moving.copy.lock();
        copy.as_mut().map_or(Ok(CopyStep::Idle), |copy| copy.step(self, bytes_max.min(STEP_BYTES_MAX), now))
    }

    /// Stops appends and copies the last records from `source` to `target`. `None` if that cannot be done now, or is not the move any
    /// more. Errors: as for [`Partition::copy`].
    pub fn begin_switch(
        self: &Arc<Self>,
        source: &LogDirectory,
        target: &FutureReplica,
        now: Timestamp,
    ) -> Result<Option<Switch<'_>>, Error> {
        let mut copy = self.moving.copy.lock();
        let is_same = self.future().is_some_and(|current| std::ptr::eq(&*current, target));
        let Some(LogCopy { future, .. }) = copy.as_mut().filter(|_| is_same) else { return Ok(None) };
        // As much as possible is synced while appends still go on.
        future.mark(source.id())?;
        future.log().sync_now()?;
        self.sync_in(source)?;

        let mut switch = Switch { partition: self, _folder: self.lock_folder()?, copy };
        self.check_all_loaded()?;
        self.lock().is_switching = true;
        // Records are acknowledged as soon as the log goes on in the copy, when a crash would still bring the original back.
        self.sync_in(source)?;
        loop {
            match switch.copy().step(self, STEP_BYTES_MAX, now)? {
                CopyStep::Behind(_) => {}
                CopyStep::CaughtUp(_) => return Ok(Some(switch)),
                CopyStep::Idle => return Ok(None),
            }
        }
    }

    /// Takes the lock at a time when the log takes records. Errors: `WouldBlock` unless `may_block`, `Deleted`.
    pub(crate) fn lock_for_append(&self, may_block: bool) -> Result<MutexGuard<'_, State>, Error> {
        match self.lock() {
            state if !state.is_switching => return Ok(state),
            _ if !may_block => return Err(Error::WouldBlock),
            _ => {}
        }
        let _folder = self.lock_folder()?;
        Ok(self.lock())
    }

    /// Makes the log durable on the caller's thread.
    fn sync_in(self: &Arc<Self>, directory: &LogDirectory) -> Result<(), Error> {
        let Some(plan) = self.with_log(Log::begin_flush) else { return Ok(()) };
        let synced = sync_each(&**directory.disk(), &plan.files, &plan.directories);
        let synced = synced.map_err(|error| self.on_log_error(ottla_storage::Error::Sync(error)));
        // This plan has replaced the flusher's, if it had one. It is left to the flusher to say what is durable.
        self.request_flush();
        synced
    }

    /// True if the replica leads or follows. Errors: `Deleted`, `DirectoryOffline`.
    fn has_role(&self) -> Result<bool, Error> {
        match self.replica_epoch() {
            Err(Error::NotLeader) => Ok(false),
            epoch => epoch.map(|_| true),
        }
    }

    fn discard(&self, copy: &mut Option<LogCopy>) {
        self.moving.published.store(None);
        // The next start finds the copy in a directory that is offline.
        let copy = copy.take().filter(|copy| copy.future.directory().health().failure().is_none());
        if let Some(Err(error)) = copy.map(|copy| self.dispose_of(copy.future)) {
            tracing::error!(
                code = "delete-failed",
                partition = %self.topic_partition(),
                %error,
                "failed to remove the future replica of a cancelled move"
            );
        }
    }

    fn dispose_of(&self, mut future: FutureLog) -> ottla_storage::Result<()> {
        let copied = future.log().local_start().offset()..future.log().log_end_offset();
        let is_needed = !copied.is_empty() && self.may_have_lost_below(copied.end);
        if !is_needed {
            if copied.is_empty() || future.has_taken_name() || !self.is_only_replica() {
                return Ok(future.discard()?);
            }
            return future.hold(self.log().log_end_offset()).map(|held| self.add_set_aside(held));
        }

        let aside = future.set_aside()?;
        tracing::warn!(
            code = "replica-move-failed",
            partition = %self.topic_partition(),
            copy = %aside.display(),
            "kept the copy of an unfinished move, because its original may have lost records"
        );
        Ok(())
    }

    /// True if this replica is in service and has no peer, so that damage that no read has found yet would be final.
    pub fn is_only_replica(&self) -> bool {
        self.has_role().is_ok() && !self.log().is_checked()
    }

    /// True if records below `end` may be missing, corrupt or offline here, so that a copy of them must be kept.
    pub fn may_have_lost_below(&self, end: Offset) -> bool {
        match self.has_role() {
            Err(error) => !matches!(error, Error::Deleted),
            Ok(_) => {
                self.log().damaged_from().is_some_and(|from| from < end)
                    || self.losses().iter().any(|lost| lost.start < end)
                    || !is_whole(&self.lock().log).unwrap_or(false)
            }
        }
    }
}

impl LogCopy {
    fn step(&mut self, original: &Partition, bytes_max: usize, now: Timestamp) -> Result<CopyStep, Error> {
        let Some(offsets) = self.align(original, now)? else { return Ok(CopyStep::Idle) };
        let from = self.future.log().log_end_offset();
        let request =
            ReadRequest { from, up_to: offsets.end, bytes_max, at_least_one_batch: true, access: Access::Copy };
        let read = original.log().strict().read(request);
        if original.log().generation() != self.generation || original.log().local_start().offset() > from {
            return Ok(CopyStep::Behind(0));
        }
        let records = read.map_err(|error| original.on_read_error(from, error))?.bytes;
        let bytes = records.len();
        check_takes(self.future.directory(), bytes, now)?;
        let log = self.future.log();
        append(log, records, now)?;
        log.advance_log_start_offset(offsets.start, Offset::MAX, LogStartReason::Original)?;
        self.unsynced_bytes += bytes;
        if self.unsynced_bytes >= UNSYNCED_BYTES_MAX {
            self.unsynced_bytes = 0;
            log.sync_now()?;
        }
        Ok(match bytes {
            _ if log.log_end_offset() == offsets.end => CopyStep::CaughtUp(bytes),
            0 => CopyStep::Idle,
            _ => CopyStep::Behind(bytes),
        })
    }

    /// Removes the records from the copy that the original no longer has, and returns the original's offsets. `None` if it cannot be
    /// copied now.
    fn align(&mut self, original: &Partition, now: Timestamp) -> Result<Option<Range<Offset>>, Error> {
        let copy = self.future.log();
        loop {
            let state = original.lock();
            if !original.has_role()? || !is_whole(&state.log)? {
                return Ok(None);
            }
            let (offsets, generation) =
                (state.log.local_start().offset()..state.log.log_end_offset(), state.log.generation());
            let (start, end) = (copy.local_start().offset(), copy.log_end_offset());
            let last_epoch = copy.epoch_at(end + -1).filter(|_| start < end && generation != self.generation);
            let divergence = find_divergence(&state.log, end, last_epoch);
            // A compacted log may have been fetched anew, with other gaps, which no epoch shows.
            let is_in_doubt = last_epoch.is_some() && state.log.config().compaction.is_some();
            drop(state);
            let covers_start = (start..end).contains(&offsets.start) || (start, end) == (offsets.start, offsets.start);
            let is_usable = covers_start && !is_in_doubt;
            match divergence {
                Ok(None) if is_usable => {
                    self.generation = generation;
                    return Ok(Some(offsets));
                }
                Ok(Some(divergence)) if is_usable => {
                    copy.truncate_to(
                        copy.independent_end(diverging_offset(copy, end, divergence)),
                        TruncationReason::OutdatedCopy,
                        now,
                    )?;
                }
                _ => copy.truncate_fully_and_start_at(offsets.start, TruncationReason::OutdatedCopy, now)?,
            }
        }
    }
}

impl Switch<'_> {
    /// Gives the copy the partition's name and has the partition go on in it, with the new directory's `durability`. The caller has put
    /// the partition into the checkpoints there. Before it drops the switch, it deletes the original and confirms the copy.
    ///
    /// Errors, which leave the partition where it is: as for [`Partition::copy`].
    pub fn commit(&mut self, durability: Durability, now: Timestamp) -> Result<(), Error> {
        let partition = self.partition;
        let future = &mut self.copy().future;
        future.take_state(&partition.lock().log);
        let log = future.take_name(now)?;
        let mut state = partition.lock();
        partition.replica_epoch()?;
        if !is_whole(&state.log)? {
            return Err(ottla_storage::Error::Corruption { at: state.log.whole_up_to() }.into());
        }
        state.log.continue_in(log, &self.copy().token);
        partition.binding.store(LogDirBinding::new(Arc::downgrade(partition), durability));
        partition.moving.published.store(None);
        drop(state);
        *self.copy = None;
        Ok(())
    }

    fn copy(&mut self) -> &mut LogCopy {
        self.copy.as_mut().expect("a switch is committed once")
    }
}

impl Drop for Switch<'_> {
    fn drop(&mut self) {
        let mut state = self.partition.lock();
        state.is_switching = false;
        self.partition.publish_and_flush(state);
    }
}

impl fmt::Debug for Switch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Switch({})", self.partition.topic_partition())
    }
}

/// False while the log lacks records that it will get from another replica. Errors: `Corruption` if some cannot be
/// read: a copy would give up those behind them.
fn is_whole(log: &Log) -> ottla_storage::Result<bool> {
    log.corrupt_at().map_or(Ok(log.condition() == Condition::Sound), |at| Err(ottla_storage::Error::Corruption { at }))
}

/// Checks that `directory` is in service and has room for `bytes`.
fn check_takes(directory: &LogDirectory, bytes: usize, now: Timestamp) -> Result<(), Error> {
    match directory.health().failure() {
        Some(failure) => Err(Error::DirectoryOffline(failure)),
        None => directory.space_guard().admit(bytes, now).map_err(|error| Error::Log(error.into())),
    }
}
