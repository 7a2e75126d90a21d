//! Compaction of a partition. Each replica compacts its own log, and only records below its high watermark. It rests while the
//! replica moves to another directory, because the move has the log's [token](ottla_storage::FileToken).

use std::sync::Arc;

use ottla_base::Timestamp;
use ottla_storage::{Compaction, CompactionOptions, CompactionStep, DirectoryFailure, SwapError};
use parking_lot::MutexGuard;

use crate::{Error, Partition};

impl Partition {
    /// Closes the active segment if its records have waited long enough for compaction, or, with `stays_small`, if it has outgrown the
    /// rest of the log. Returns true if it did. Blocks. Errors: those of [`Partition::leader_epoch`] for a replica without a role, `Log`.
    pub fn roll_for_compaction(self: &Arc<Self>, stays_small: bool, now: Timestamp) -> Result<bool, Error> {
        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        self.replica_epoch()?;
        let log = &mut state.log;
        let rolled =
            log.roll_if_overdue(now).and_then(|rolled| Ok(rolled || (stays_small && log.roll_if_outgrown(now)?)));
        let needs_flush = matches!(rolled, Ok(true)) || log.has_unsynced_closed_segment();
        drop(state);
        if needs_flush {
            self.request_flush();
        }
        rolled.map_err(|error| self.on_log_error(error))
    }

    /// Returns the compaction that is due, if there is one. Blocks. Errors: as for [`Partition::roll_for_compaction`].
    pub fn plan_compaction(&self, options: CompactionOptions) -> Result<Option<Compaction>, Error> {
        if let Some(config) = self.config().log.compaction.filter(|config| config.lag_ms_min > 0) {
            self.log().check_time_indexes(config.lag_ms_min, options.now);
        }
        let mut state = self.lock();
        self.replica_epoch()?;
        let high_watermark = state.high_watermark;
        Ok(state.log.plan_compaction(high_watermark, options)?)
    }

    /// Takes the next step of `compaction`, or ends it if it is of no use any more. Blocks, but holds the partition's lock only for
    /// moments. Errors, which end the compaction: `Log`.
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
