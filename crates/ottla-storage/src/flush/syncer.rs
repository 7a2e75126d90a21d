//! [`Syncer`]: the I/O of a flush. It journals what [`route`] chooses, and syncs the files of the other logs.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_base::{Clock, Instant};
use parking_lot::Mutex;

use super::FlushPlan;
use super::route::{self, Route};
use super::trial::Trials;
use crate::disk::{self, Disk, FileSystem};
use crate::journal::{Journal, Tail};

/// The least time from the start of a flush that has journaled small batches of several logs to the start of the next.
/// Many writers then share each sync even on a fast disk, while a lone writer and full batches never wait.
const GROUP_COMMIT_INTERVAL: Duration = Duration::from_millis(1);

/// The time after the journal's last use for which segments are assumed to have many unsynced pages.
const JOURNAL_BUSY: Duration = Duration::from_secs(1);

/// The time after a flush within which the next one is expected.
const IN_USE_FOR: Duration = Duration::from_secs(1);

/// The longest time that syncs of single files may be expected to take in one flush.
const ONE_BY_ONE_MAX: Duration = Duration::from_millis(50);

/// The syncs of a log that has rolled: two segments and their directory.
const SYNCS_OF_ROLL: usize = 3;

/// The disk of a flusher, and what its last flushes have shown.
pub(super) struct Syncer {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) file_system: Arc<dyn FileSystem>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) journal: OnceLock<Journal>,
    pub(super) history: Mutex<History>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct History {
    /// The start of the last flush.
    began_at: Instant,
    /// The end of the last flush that has ended.
    ended_at: Option<Instant>,
    /// The least time from its start to that of the next one.
    interval: Duration,
    trials: Trials,
    /// True if the last flush counts for them.
    is_measured: bool,
    /// The start and the duration of the last sync of the journal.
    journal_sync: Option<(Instant, Duration)>,
}

impl Syncer {
    /// The time for which the next flush should wait for more requests.
    pub(super) fn delay(&self) -> Duration {
        let History { began_at, interval, .. } = *self.history.lock();
        interval.saturating_sub(self.clock.now().since(began_at))
    }

    /// True if a flush has ended a moment ago.
    pub(super) fn is_in_use(&self) -> bool {
        let ended_at = self.history.lock().ended_at;
        ended_at.is_some_and(|ended_at| self.clock.now().since(ended_at) < IN_USE_FOR)
    }

    /// Begins a flush: journals those of `plans` for which that is the better route, and marks their tickets.
    pub(super) fn journal_tails(&self, plans: &mut [FlushPlan]) -> disk::Result<()> {
        let now = self.clock.now();
        let mut history = *self.history.lock();
        let short: Vec<_> = plans.iter().filter_map(route::short_tails).collect();
        let tails: Vec<_> = short.iter().copied().flatten().collect();
        let bytes = tails.iter().map(|tail| tail.len()).sum();
        let has_roll = tails.iter().any(|tail| tail.has_new_names);
        let route = route::choose(plans.len(), short.len(), bytes, now.since(history.began_at), has_roll);
        history.began_at = now;
        history.is_measured = route == Route::Either;
        history.interval = Duration::ZERO;
        if (route == Route::Journal || (route == Route::Either && history.trials.uses_journal()))
            && let Some(journal) = self.journal.get()
            && journal.append(&tails, now)?
        {
            if route == Route::Journal && short.len() > 1 {
                history.interval = GROUP_COMMIT_INTERVAL;
            }
            history.journal_sync = Some((now, self.clock.now().since(now)));
            plans.iter_mut().for_each(|plan| plan.ticket.is_journaled = route::short_tails(plan).is_some());
        }
        *self.history.lock() = history;
        Ok(())
    }

    /// Ends the flush: syncs the files of the plans that were not journaled.
    pub(super) fn sync_files(&self, plans: &[FlushPlan]) -> disk::Result<()> {
        let history = *self.history.lock();
        let synced = self.sync_directly(plans, &history);

        let now = self.clock.now();
        let mut updated = self.history.lock();
        updated.ended_at = Some(now);
        if history.is_measured {
            let bytes = plans.iter().flat_map(|plan| &plan.tails).map(Tail::len).sum();
            let idle = history.ended_at.map_or(Duration::ZERO, |ended_at| history.began_at.since(ended_at));
            updated.trials.record(bytes, now.since(history.began_at), idle);
        }
        synced
    }

    fn sync_directly(&self, plans: &[FlushPlan], history: &History) -> disk::Result<()> {
        let direct: Vec<_> = plans.iter().filter(|plan| !plan.ticket.is_journaled).collect();
        let files: Vec<_> = direct.iter().flat_map(|plan| &plan.files).cloned().collect();
        let folders: BTreeSet<_> = direct.iter().flat_map(|plan| &plan.directories).cloned().collect();
        let (folders, disk) = (Vec::from_iter(folders), &*self.disk);
        let syncs = files.len() + folders.len();
        if syncs <= 1 {
            return disk::sync_each(disk, &files, &folders);
        }
        // A sync of the file system would also write the pages of all journaled logs, while acks wait.
        let are_few = |(at, took): (Instant, Duration)| {
            history.began_at.since(at) < JOURNAL_BUSY
                && direct.len() <= route::DIRECT_LOGS_MAX
                && took * syncs as u32 <= ONE_BY_ONE_MAX
        };
        let is_one_roll = direct.len() == 1 && syncs <= SYNCS_OF_ROLL;
        if is_one_roll || history.journal_sync.is_some_and(are_few) {
            disk::start_write_back(&files);
            return disk::sync_each(disk, &files, &folders);
        }
        disk::sync_together(disk, &*self.file_system, &files, &folders)
    }
}
