//! Records that the partition has lost, or may have: missing files, and elections without a sound replica.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_storage::disk::Cause;

use crate::partition::State;
use crate::{Error, Partition};

impl Partition {
    /// The offsets whose records this replica has lost and replication has not repaired, until an operator
    /// acknowledges them. Does not take the partition's lock.
    pub fn losses(&self) -> Vec<Range<Offset>> {
        self.losses.lock().clone()
    }

    /// See [`Log::unreported_losses`](ottla_storage::Log::unreported_losses). Blocks. Errors: `Deleted`, `Log`.
    pub fn unreported_losses(&self) -> Result<Vec<Range<Offset>>, Error> {
        let _folder = self.lock_folder()?;
        self.with_log(|log| log.unreported_losses()).map_err(|error| self.on_log_error(error))
    }

    /// Reports a loss that another replica has found, unless this one reports some of its offsets or has acknowledged them.
    /// Blocks. Errors: `Deleted`, `Log`.
    pub fn inherit_loss(self: &Arc<Self>, offsets: Range<Offset>) -> Result<(), Error> {
        if self.losses().iter().any(|own| own.start < offsets.end && offsets.start < own.end) {
            return Ok(());
        }

        let _folder = self.lock_folder()?;
        let inherited = self.with_log(|log| log.inherit_loss(offsets));
        if inherited.map_err(|error| self.on_log_error(error))? {
            self.with_log(|log| *self.losses.lock() = log.losses());
            self.request_flush();
        }
        Ok(())
    }

    /// Reports the offsets that this leader has issued since the last recovery, because its disk has turned out to be an old
    /// copy: the original may have had other records there. Blocks. Errors: `Deleted`, `Log`.
    pub fn report_loss_at_recovery(self: &Arc<Self>) -> Result<(), Error> {
        let Ok(epoch) = self.leader_epoch() else { return Ok(()) };
        let is_replicated = self.lock().leader().is_some_and(|leader| leader.assignment().replicas.len() > 1);
        let (from, end) = self.with_log(|log| (log.end_before_recovery(epoch), log.log_end_offset()));

        // A sole replica reports what lies beyond its end at the next start.
        from.map_or(Ok(()), |from| self.inherit_loss(from..end + i64::from(is_replicated)))
    }

    /// Acknowledges [`Partition::losses`] durably, and returns them. Blocks. Errors: `Deleted`, `SegmentsNotLoaded`,
    /// `Log`.
    pub fn acknowledge_losses(&self) -> Result<Vec<Range<Offset>>, Error> {
        let _folder = self.lock_folder()?;
        self.check_all_loaded()?;
        let losses = self.losses();
        let sync = self.lock().log.acknowledge_losses();
        sync.and_then(|sync| sync()).map_err(|error| self.on_log_error(error))?;
        self.with_log(|log| *self.losses.lock() = log.losses());
        Ok(losses)
    }

    /// See [`Log::check_all_loaded`](ottla_storage::Log::check_all_loaded). The caller holds the folder's lock.
    pub(crate) fn check_all_loaded(&self) -> Result<(), Error> {
        self.with_log(|log| log.check_all_loaded()).map_err(|error| match error.cause() {
            Cause::NotLoaded => Error::SegmentsNotLoaded,
            _ => self.on_log_error(error.into()),
        })
    }

    /// Notes that the leader of `epoch` was not known to have all acknowledged records. The caller does this before it
    /// applies the role of that epoch or a later one.
    pub fn on_unclean_election(&self, epoch: LeaderEpoch) {
        let mut state = self.lock();
        state.unclean_epoch = state.unclean_epoch.max(Some(epoch));
    }

    /// The offset from which on the last unclean election may have lost records that another replica had. `None` if
    /// there was none, or this node does not lead the partition.
    pub fn lost_by_election_from(&self) -> Option<Offset> {
        let mut state = self.lock();
        let is_replicated = state.leader()?.assignment().replicas.len() > 1;
        if !is_replicated {
            return None;
        }
        Some(state.log.end_offset_before(state.unclean_epoch?))
    }

    /// The offset from which on the log may have other records than in `epoch`, if there was an unclean election since.
    pub fn diverged_since(&self, epoch: LeaderEpoch) -> Option<Offset> {
        let state = self.lock();
        (state.unclean_epoch? > epoch).then(|| state.log.end_offset_before(LeaderEpoch(epoch.0 + 1)))
    }

    /// Skips the offsets of an end that no replica has any more. The caller does this before this replica leads in the
    /// `epoch` of an unclean election. Blocks.
    pub fn skip_lost_end(&self, epoch: LeaderEpoch, now: Timestamp) {
        let Ok(_folder) = self.lock_folder() else { return };
        let mut state = self.lock();
        let skipped = state.log.skip_lost_end(epoch, now);
        state.high_watermark = state.high_watermark.max(state.log.local_start().offset());
        drop(state);
        if let Err(error) = skipped {
            drop(self.on_log_error(error));
        }
    }

    /// See [`ottla_storage::Log::abort_open_transactions`]. The caller does this once, before this replica leads in the
    /// `epoch` of an unclean election. Blocks. Errors: `Deleted`, `Log`.
    pub fn abort_open_transactions(&self, epoch: LeaderEpoch, now: Timestamp) -> Result<(), Error> {
        let _folder = self.lock_folder()?;
        let aborted = self.with_log(|log| {
            let aborted = log.abort_open_transactions(epoch, now);
            *self.losses.lock() = log.losses();
            aborted
        });
        aborted.map_err(|error| self.on_log_error(error))
    }

    /// Has this leader report that it has recovered from its unclean election. Until then its next election counts as
    /// unclean too, even after an ordinary restart.
    pub fn on_recovered(&self) {
        if let Some(leader) = self.lock().leader() {
            leader.on_recovered();
        }
    }

    /// Ends the doubt about a replica that is in sync, and reports the losses that remain. Returns true if there is
    /// anything to flush.
    pub(crate) fn on_in_sync(&self, state: &mut State) -> ottla_storage::Result<bool> {
        let unclean_epoch = state.unclean_epoch.filter(|epoch| Some(*epoch) > state.first_epoch);
        let has_settled = state.log.settle_losses(unclean_epoch)?;
        if has_settled {
            let losses = state.log.losses();
            let known = std::mem::replace(&mut *self.losses.lock(), losses.clone());
            for lost in losses.iter().filter(|lost| !known.contains(lost)) {
                tracing::error!(
                    code = "segments-missing",
                    partition = %self.topic_partition(),
                    from = lost.start.0,
                    to = lost.end.0,
                    "no replica has supplied the missing records"
                );
            }
        }
        Ok(state.log.on_in_sync()? || has_settled)
    }
}

impl State {
    /// The end of the records that must not be truncated without an alarm.
    ///
    /// A replica learns of an acknowledgement late, and checkpoints it later still. That is harmless while each leader
    /// has all acknowledged records. Any record from before an unclean election may have been acknowledged.
    pub(crate) fn acknowledged_end(&self) -> Offset {
        let in_doubt = self.unclean_epoch.map_or(Offset::ZERO, |epoch| self.log.end_offset_before(epoch));
        self.high_watermark.max(self.checkpointed_high_watermark).max(in_doubt)
    }
}
