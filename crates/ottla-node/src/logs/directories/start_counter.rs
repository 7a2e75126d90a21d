//! Raises the start counter of a running node, so that the cluster can tell older copies of its disks.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, Timestamp, Workers};
use ottla_net::{TaskScope, offload, timer};
use ottla_storage::{LogDirectory, disk};
use tokio::sync::{oneshot, watch};

use super::LogDirectories;

/// The longest time between two raises.
const COUNT_INTERVAL: Duration = Duration::from_secs(600);

/// The step by which a registered node raises the start counter. A rejected start adds only one, so an old copy of the disks does not catch
/// up by being restarted again and again.
pub(super) const COUNT_STEP: u64 = 1_000_000;

impl LogDirectories {
    /// The number of times that the node has started on these directories. It is larger than in every earlier start that had one of them.
    pub(crate) fn start_counter(&self) -> u64 {
        self.metadata.start_counter()
    }

    /// The highest start counter when they were opened.
    pub(crate) fn first_start_counter(&self) -> u64 {
        self.opened_with
    }

    /// Has the start counter raised and reported before its time.
    pub(crate) fn request_raise(&self) {
        self.raise_requested.notify_one();
    }

    /// Raises the start counter above `seen`, and above that of any other copy of the disks. Returns it. Blocks.
    pub(crate) fn lift_start_counter(&self, seen: u64, now: Timestamp) -> disk::Result<u64> {
        let lifted = counter_at(now).max(seen.saturating_add(COUNT_STEP));
        raise_start_counters(&Vec::from_iter(self.all().cloned()), lifted)?;
        self.request_raise();
        Ok(lifted)
    }

    /// Raises the start counter once the cluster has `accepted` this process, and then every [`COUNT_INTERVAL`] and on request.
    /// Returns the counter as it is on disk.
    ///
    /// A restore repeats the counters of the disks that it has abandoned, so the time `restored_at` lifts them above those.
    pub(crate) fn keep_raising_start_counter(
        &self,
        restored_at: Option<Timestamp>,
        accepted: oneshot::Receiver<()>,
        workers: Arc<dyn Workers>,
        scope: &TaskScope,
    ) -> watch::Receiver<u64> {
        let (counted, start_counter) = watch::channel(self.start_counter());
        let directories: Vec<_> = self.all().cloned().collect();
        let (floor, requested) = (restored_at.map_or(0, counter_at), self.raise_requested.clone());
        scope.spawn(async move {
            let Ok(()) = accepted.await else { return };
            loop {
                let reached = directories.iter().map(|it| it.start_counter()).min().unwrap_or(0);
                let (next, directories) = (reached.max(*counted.borrow()).max(floor) + COUNT_STEP, directories.clone());
                let raise = move || raise_start_counters(&directories, next);
                if let Err(error) = offload(&*workers, Lane::Background, raise).await {
                    tracing::warn!(code = "start-counter-write-failed", %error, "failed to write the start counter");
                    timer::sleep(COUNT_INTERVAL).await;
                    continue;
                }

                counted.send_replace(next);
                _ = timer::timeout(COUNT_INTERVAL, requested.notified()).await;
            }
        });
        start_counter
    }
}

/// Raises the start counters to `next`, and has each directory note those that the others have reached.
fn raise_start_counters(directories: &[Arc<LogDirectory>], next: u64) -> disk::Result<()> {
    let raised = directories.iter().try_for_each(|directory| directory.raise_start_counter(next));
    note_start_counters(directories);
    raised
}

/// A start counter above those that nodes have reached by counting until `time`.
fn counter_at(time: Timestamp) -> u64 {
    u64::try_from(time.0 / 1000).unwrap_or(0) * COUNT_STEP
}

pub(super) fn note_start_counters(directories: &[Arc<LogDirectory>]) {
    for directory in directories {
        if let Err(error) = directory.note_siblings(directories) {
            tracing::debug!(%error, "failed to note the start counters of the other log directories");
        }
    }
}
