//! Deleting the records before an offset (KIP-107), so that neither a crash nor another leader brings them back.
//!
//! ```text
//!   leader:     delete_records ──► log start ──► checkpoint ──► durable log start ──► low watermark ──► response
//!                                      │ Fetch                                              ▲ Fetch
//!   followers:                     log start ──► checkpoint ──► durable log start ──────────┘
//! ```
//!
//! The *low watermark* is the least durable log start of the replicas that could lead next. Others join the ISR only once they have it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{Offset, OffsetWatch, Wait};
use ottla_metadata::LogStart;
use ottla_storage::LogStartReason;
use parking_lot::MutexGuard;

use crate::partition::State;
use crate::{Error, Partition};

impl Partition {
    /// Moves the log start to `offset`, or to the high watermark without one. Readers no longer get the records before it. Returns a wait
    /// for the low watermark to follow, which is interrupted if the leadership ends. May block.
    ///
    /// Errors: those of [`Partition::check_deletion`], and `LogStartNotRecorded`. Source: Kafka `Partition.deleteRecordsOnLeader`.
    pub fn delete_records(self: &Arc<Self>, offset: Option<Offset>) -> Result<Wait, Error> {
        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        let offset = self.new_log_start(&mut state, offset)?.offset;
        if self.is_tiered() && self.recorded_start().is_none_or(|recorded| recorded.offset < offset) {
            return Err(Error::LogStartNotRecorded);
        }

        let low_watermark = state.leader().ok_or(Error::NotLeader)?.low_watermark().clone();
        // The wait must not miss the end of the leadership, once the lock is released.
        let wait = low_watermark.wait(offset.max(self.log().confirmed_log_start()));
        self.advance_local_start(state, offset, LogStartReason::DeleteRecords)?;
        Ok(wait)
    }

    /// The log start that [`Partition::delete_records`] would make. The caller has that of a tiered partition recorded first.
    ///
    /// Errors: `NotLeader`, `Deleted`, `DirectoryOffline`, `OnlyCompacted`, `Mirrored`, `OffsetOutOfRange` above the high watermark, and
    /// `OffsetNotAvailable` while a new leader does not know that yet, `BucketUnavailable` while the log start is in doubt.
    pub fn check_deletion(&self, offset: Option<Offset>) -> Result<LogStart, Error> {
        self.new_log_start(&mut self.lock(), offset)
    }

    fn new_log_start(&self, state: &mut State, offset: Option<Offset>) -> Result<LogStart, Error> {
        let (leader_epoch, config) = (self.leader_epoch()?, self.config());
        if config.rules.is_compacted && !config.log.delete_old_segments {
            return Err(Error::OnlyCompacted);
        }
        if self.is_start_in_doubt() && !self.evicted_offsets().is_empty() {
            return Err(Error::BucketUnavailable("it may have records that the metadata has forgotten".to_owned()));
        }
        let high_watermark = state.high_watermark;
        let leader = state.leader().ok_or(Error::NotLeader)?;
        leader.assignment().writer.admit_client()?;
        if high_watermark < offset.unwrap_or(Offset::MAX).min(leader.epoch_start()) {
            return Err(Error::OffsetNotAvailable { high_watermark, epoch_start: leader.epoch_start() });
        }

        let (offset, available) = (offset.unwrap_or(high_watermark), self.log_start_offset()..high_watermark);
        if offset > high_watermark {
            return Err(ottla_storage::Error::OffsetOutOfRange { offset, available }.into());
        }
        Ok(LogStart { offset, leader_epoch })
    }

    /// Moves the start of the log itself, which must not pass the high watermark. Releases the lock.
    pub(crate) fn advance_local_start(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        offset: Offset,
        reason: LogStartReason,
    ) -> Result<(), Error> {
        let (high_watermark, fetches) = (state.high_watermark, state.leader().and_then(|it| it.log_end().cloned()));
        let has_moved = state.log.advance_log_start_offset(offset, high_watermark, reason)?;
        self.publish_and_flush(state);
        if has_moved {
            self.faults.on_corruption_removed();
            // Followers that wait for records get their answer now, and with it the new log start.
            fetches.iter().for_each(OffsetWatch::interrupt);
        }
        Ok(())
    }

    /// The log start that a crash does not take back.
    pub fn durable_log_start(&self) -> Offset {
        self.log().local_start().offset().min(self.checkpointed_log_start())
    }

    /// The log start to write to the checkpoint now. Takes the partition's lock.
    pub fn log_start_to_checkpoint(&self) -> Offset {
        let mut state = self.lock();
        let offset = self.safe_log_start();
        state.log.begin_log_start_checkpoint(offset);
        offset
    }

    /// Notes that the checkpoint durably has `offset`. Returns true if it had another one before.
    pub fn on_log_start_checkpointed(&self, offset: Offset) -> bool {
        let mut state = self.lock();
        state.log.on_log_start_checkpointed(offset);
        let has_moved = self.checkpointed_log_start.swap(offset.0, Ordering::AcqRel) != offset.0;
        if has_moved {
            self.publish_progress(state);
        }
        has_moved
    }

    /// True if the checkpoint should have another log start.
    pub(crate) fn is_log_start_unsaved(&self) -> bool {
        self.safe_log_start() != self.checkpointed_log_start()
    }

    /// The log start, but not past the durable offset: after a power cut the log may end there, and the checkpoint would hide the records
    /// that are appended next.
    fn safe_log_start(&self) -> Offset {
        self.log().local_start().offset().min(self.log().durable_offset().max(self.checkpointed_log_start()))
    }

    fn checkpointed_log_start(&self) -> Offset {
        Offset(self.checkpointed_log_start.load(Ordering::Acquire))
    }
}
