//! [`OldCopyGuard`]: keeps an old copy of all of a broker's disks from passing for the newest.
//!
//! No file on such disks shows what they lack, so the metadata has to: it gets the broker's start counter, and the controller
//! rejects a lower one. A quorum recovery admits it, and the broker then reports the loss.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, Incarnation, Lane, Offset, Timestamp, Workers};
use ottla_metadata::Image;
use ottla_net::{offload, timer};
use ottla_storage::manifest::Runs;
use ottla_storage::{LogDirectory, disk};
use tokio::sync::watch;

use crate::context::NodeContext;
use crate::logs::Storage;
use crate::quorum::Quorum;

/// The largest ISR that is *thin*: one accident may well put all its members on old copies.
const THIN_ISR_MAX: usize = 2;

/// The time between two raises of the start counter while partitions with a thin ISR take records.
const RAISE_INTERVAL: Duration = Duration::from_secs(5);

/// The time that a shutdown waits for the metadata to have the last start counter.
const REPORT_MAX: Duration = Duration::from_secs(3);

const FOUND_LATE: &str = "another controller has seen newer disks of this broker than the recovered metadata: restart it, \
     and it reports the records that it may lack";

/// The guard of one run of the broker.
#[derive(Clone)]
pub(super) struct OldCopyGuard {
    broker_id: BrokerId,
    incarnation: Incarnation,
    storage: Arc<Storage>,
    images: watch::Receiver<Arc<Image>>,
    workers: Arc<dyn Workers>,
    /// Empty on a node that no other node can reach.
    runs: Vec<(Arc<LogDirectory>, Runs)>,
}

impl OldCopyGuard {
    /// Notes this run in the log directories. The broker registers only afterwards.
    pub(super) async fn begin(context: &NodeContext, quorum: &Quorum, storage: &Arc<Storage>) -> OldCopyGuard {
        let (incarnation, start_counter) = (quorum.incarnation, storage.directories.first_start_counter());
        let directories = if quorum.peers.is_some() { storage.directories.data().to_vec() } else { Vec::new() };
        let note = move |directory: Arc<LogDirectory>| {
            let runs = directory.manifest().header.runs.clone().followed_by(incarnation, start_counter);
            write_runs(&directory, &runs);
            (directory, runs)
        };

        let workers = context.environment.workers.clone();
        let runs = offload(&*workers, Lane::Background, move || directories.into_iter().map(note).collect()).await;
        let (broker_id, storage, images) = (context.node_id, storage.clone(), quorum.images());
        OldCopyGuard { broker_id, incarnation, storage, images, workers, runs }
    }

    /// Marks the directories that `image` shows to be old copies, durably, before their logs are opened. Blocks.
    pub(super) fn mark_old_copies(&mut self, image: &Image, now: Timestamp) -> disk::Result<()> {
        let old_copies = self.old_copies(image);
        let Some(highest) = old_copies.iter().map(|(_, seen)| *seen).max() else { return Ok(()) };
        for (directory, _) in old_copies {
            let path = directory.path().display();
            tracing::warn!(code = "log-dir-outdated", directory = %path, "log directory is older than the cluster has seen it");
            directory.mark_old_copy()?;
        }

        // The next start must not report the loss again, and the original disks lack whatever the copies take from now on.
        let lifted = self.storage.directories.lift_start_counter(highest, now)?;
        for (directory, runs) in &mut self.runs {
            *runs = Runs::default().followed_by(self.incarnation, lifted);
            write_runs(directory, runs);
        }
        Ok(())
    }

    /// Resolves with a message for the operator if the broker turns out to run on an old copy. Only a start skips offsets.
    pub(super) async fn found_late(&self) -> &'static str {
        let found = self.images.clone().wait_for(|image| !self.old_copies(image).is_empty()).await.is_ok();
        if !found {
            return std::future::pending().await;
        }

        let (replicas, image) = (self.storage.replicas.all(), self.images.borrow().clone());
        let old_copies = self.old_copies(&image);
        let report = move || {
            for replica in replicas.iter().filter(|replica| old_copies.iter().any(|(it, _)| replica.is_in(it))) {
                if let Err(error) = replica.report_loss_at_recovery() {
                    tracing::debug!(%error, partition = %replica.topic_partition(), "failed to record a loss");
                }
            }
        };
        offload(&*self.workers, Lane::Background, report).await;
        FOUND_LATE
    }

    /// Raises the start counter whenever partitions with a thin ISR have taken records. No other replica may miss those.
    pub(super) async fn follow_thin_partitions(self) {
        let mut reported = self.ends_of_thin_partitions();
        loop {
            timer::sleep(RAISE_INTERVAL).await;
            let ends = self.ends_of_thin_partitions();
            if ends != reported {
                self.storage.directories.request_raise();
                reported = ends;
            }
        }
    }

    /// Raises the start counter at a shutdown, which outdates every copy from this run.
    pub(super) async fn end(&self) {
        if !self.has_other_nodes() {
            return;
        }

        let (before, mut images) = (self.storage.directories.start_counter(), self.images.clone());
        self.storage.directories.request_raise();
        let is_reported =
            |image: &Arc<Image>| image.brokers.get(self.broker_id).is_none_or(|it| it.start_counter > before);
        _ = timer::timeout(REPORT_MAX, images.wait_for(is_reported)).await;
    }

    /// The directories that have not reached a state that the cluster has seen, with the highest such counter.
    fn old_copies(&self, image: &Image) -> Vec<(Arc<LogDirectory>, u64)> {
        let starts = image.recovered_starts();
        let missed = |(directory, runs): &(Arc<LogDirectory>, Runs)| {
            let own = starts.iter().filter(|seen| seen.directory == directory.id());
            let missed = own.filter(|seen| !runs.have_reached(seen.incarnation, seen.start_counter));
            Some((directory.clone(), missed.map(|seen| seen.start_counter).max()?))
        };
        self.runs.iter().filter_map(missed).collect()
    }

    fn ends_of_thin_partitions(&self) -> Vec<Offset> {
        if !self.has_other_nodes() {
            return Vec::new();
        }

        let (image, mut replicas) = (self.images.borrow().clone(), self.storage.replicas.all());
        replicas.retain(|replica| {
            image
                .partition(replica.topic_id(), replica.topic_partition().partition)
                .is_some_and(|it| it.isr.len() <= THIN_ISR_MAX)
        });
        replicas.iter().map(|replica| replica.high_watermark()).collect()
    }

    /// The metadata of a single node goes back with its disks.
    fn has_other_nodes(&self) -> bool {
        let image = self.images.borrow();
        let brokers = image.brokers.iter().map(|broker| &broker.broker_id);
        !self.runs.is_empty() && brokers.chain(image.controllers.keys()).any(|id| *id != self.broker_id)
    }
}

/// After a failure, the next write of the manifest has them. A missing run would be taken for a lost one.
fn write_runs(directory: &LogDirectory, runs: &Runs) {
    directory.amend_manifest(|manifest| manifest.header.runs = runs.clone());
    if let Err(error) = directory.update_manifest(|_| ()) {
        tracing::debug!(%error, "failed to note the run in a log directory");
    }
}
