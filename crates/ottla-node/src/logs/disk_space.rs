//! [`DiskSpaceMonitor`]: monitors the disks of the log directories while they are full, warns about them, and notices when space is freed.
//!
//! A failed write, or a measurement that finds too little space, starts the monitoring of one directory. Its space is measured every second
//! until the disk is no longer full; then the reconciler retries the partitions that it could not open. While no disk is full, nothing runs
//! here.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Clock, Lane, Timestamp, Workers};
use ottla_net::{TaskScope, offload, timer};
use ottla_replica::Replicas;
use ottla_storage::{DiskSpace, FullDisk};
use tokio::sync::{Notify, watch};

use super::{DirectoryLogs, NodeLogs};
use crate::environment::Environment;

/// The interval between measurements of a full disk.
const INTERVAL: Duration = Duration::from_secs(1);

/// The least time between two warnings about one full disk, in milliseconds.
const WARNING_INTERVAL_MS: u64 = 60_000;

/// The longest time that [`DiskSpaceMonitor::measure`] waits for the disks.
const MEASUREMENT_MAX: Duration = Duration::from_millis(500);

/// Number of topics that a warning names, the largest first.
const TOPICS_SHOWN: usize = 3;

/// The monitor of the disks of all log directories.
pub(crate) struct DiskSpaceMonitor {
    logs: Arc<NodeLogs>,
    replicas: Arc<Replicas>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
    /// The number of times that a full disk has regained space.
    regained: watch::Sender<u64>,
}

impl DiskSpaceMonitor {
    /// Starts the monitor, in tasks of `scope`.
    pub(super) fn start(
        logs: Arc<NodeLogs>,
        replicas: Arc<Replicas>,
        environment: &Environment,
        scope: &TaskScope,
    ) -> Arc<DiskSpaceMonitor> {
        let Environment { clock, workers, .. } = environment.clone();
        let this = Arc::new(DiskSpaceMonitor { logs, replicas, clock, workers, regained: watch::Sender::new(0) });
        for logs in this.logs.all() {
            let full = Arc::new(Notify::new());
            let notified = full.clone();
            logs.directory().health().on_full_disk(Arc::new(move || notified.notify_one()));
            scope.spawn(this.clone().watch(logs.clone(), full));
        }
        this
    }

    /// Changes each time that a full disk regains space.
    pub(crate) fn regained(&self) -> watch::Receiver<u64> {
        self.regained.subscribe()
    }

    /// Updates the measurements of all disks. Does not wait for a disk that hangs.
    pub(crate) async fn measure(&self) {
        let all = join_all(self.logs.all().iter().map(|logs| self.measure_one(logs)));
        let _ = timer::timeout(MEASUREMENT_MAX, all).await;
    }

    async fn measure_one(&self, logs: &Arc<DirectoryLogs>) -> DiskSpace {
        let (directory, now) = (logs.directory().clone(), self.clock.wall());
        let measured = offload(&*self.workers, Lane::Background, move || {
            directory.health().measure_disk_space(&**directory.file_system(), now)
        });
        // If the measurement fails, the previous one stands.
        measured.await.unwrap_or_else(|_| logs.directory().health().room())
    }

    /// Monitors one directory's disk each time that `full` is notified. Ends when the directory is offline.
    async fn watch(self: Arc<Self>, logs: Arc<DirectoryLogs>, full: Arc<Notify>) {
        let mut warned_at: Option<Timestamp> = None;
        loop {
            full.notified().await;
            let mut has_warned = false;
            while let DiskSpace { full: Some(full), space, .. } = self.measure_one(&logs).await {
                let now = self.clock.wall();
                let is_due = warned_at.is_none_or(|at| now.0.abs_diff(at.0) >= WARNING_INTERVAL_MS);
                // The warning is repeated only while writes are still being rejected.
                if is_due && (!has_warned || warned_at.is_some_and(|at| full.refused_at > at)) {
                    self.warn(&logs, &full, space.map_or(0, |space| space.free));
                    (warned_at, has_warned) = (Some(now), true);
                }
                timer::sleep(INTERVAL).await;
                if logs.directory().health().failure().is_some() {
                    return;
                }
            }
            self.regained.send_modify(|count| *count += 1);
            if has_warned {
                let free = logs.directory().health().room().space.map(|space| mebibytes(space.free));
                tracing::info!(
                    directory = %logs.directory().path().display(),
                    free,
                    "disk space is available again; accepting writes"
                );
            }
        }
    }

    fn warn(&self, logs: &DirectoryLogs, full: &FullDisk, free: u64) {
        let sizes = logs.topic_sizes(&self.replicas);
        let shown = sizes.iter().filter(|(bytes, _)| *bytes > 0).take(TOPICS_SHOWN);
        let largest: Vec<_> = shown.map(|(bytes, topic)| format!("{topic} {}", mebibytes(*bytes))).collect();
        let topics = mebibytes(sizes.iter().map(|(bytes, _)| bytes).sum());
        let cause = full.cause.as_ref().map(tracing::field::display);
        tracing::warn!(
            code = "disk-full",
            directory = %logs.directory().path().display(),
            free = mebibytes(free),
            min_free = mebibytes(logs.directory().health().room().kept_free()),
            topics,
            largest = (!largest.is_empty()).then(|| largest.join(", ")),
            error = cause,
            "disk is full; rejecting writes until space is freed"
        );
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}
