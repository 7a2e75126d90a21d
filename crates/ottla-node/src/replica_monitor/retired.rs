//! [`RetiredVerifier`]: deletes each replica that a reassignment has removed from this broker once a single member of
//! the ISR has all its records intact. If none has, it reports the replica, and keeps asking.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, Lane, Workers};
use ottla_metadata::{Image, Partition as PartitionImage, Topic, accepts_unclean_losses};
use ottla_net::{offload, timer};
use ottla_settings::{LiveSettings, TopicSettings};
use ottla_storage::{Coverage, Inventory, Result, RetiredCursor, RetiredReplica, StrayDeletion};
use tokio::sync::watch;

use super::remaining_replicas::RemainingReplicas;
use crate::logs::{DirectoryLogs, NodeLogs};

/// The pause while no comparison can make progress.
const INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a step of about 1 MiB, which leaves the disks some time for clients.
const STEP_PAUSE: Duration = Duration::from_millis(5);

/// The failed attempts in a row after which a replica is reported. The first may have started a repair.
const FAILURES_MAX: u32 = 5;

/// The verifier of one node.
pub(super) struct RetiredVerifier {
    pub(super) logs: Arc<NodeLogs>,
    pub(super) remaining: RemainingReplicas,
    pub(super) published: watch::Receiver<Arc<Image>>,
    pub(super) settings: LiveSettings,
    pub(super) workers: Arc<dyn Workers>,
}

/// A retired replica, and the state of its verification.
struct Pending {
    logs: Arc<DirectoryLogs>,
    replica: RetiredReplica,
    cursors: BTreeMap<BrokerId, RetiredCursor>,
    failures: u32,
    due_at: timer::Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Advanced,
    Waiting,
    /// The other replica lacks records that may have been acknowledged.
    Lacking,
    Ended,
}

/// The differences that are no loss.
#[derive(Clone, Copy)]
struct Excuses {
    retention: bool,
    compaction: bool,
    /// Differences above the high watermark.
    unacknowledged: bool,
    /// Differences at any offset, because the topic accepts unclean elections.
    divergence: bool,
}

impl Pending {
    fn new(logs: &Arc<DirectoryLogs>, replica: RetiredReplica) -> Pending {
        Pending { logs: logs.clone(), replica, cursors: BTreeMap::new(), failures: 0, due_at: timer::now() }
    }
}

impl RetiredVerifier {
    pub(super) async fn run(self) {
        let mut all = self.resume().await;
        loop {
            for logs in self.logs.all() {
                for replica in logs.take_retired() {
                    all.insert(replica.path().to_owned(), Pending::new(logs, replica));
                }
            }
            let image = self.published.borrow().clone();
            let mut pause = INTERVAL;
            for (path, mut pending) in std::mem::take(&mut all) {
                match self.step_if_due(&image, &mut pending).await {
                    Step::Advanced => pause = STEP_PAUSE,
                    Step::Waiting | Step::Lacking => {}
                    Step::Ended => continue,
                }
                all.insert(path, pending);
            }
            timer::sleep(pause).await;
        }
    }

    /// The replicas from before the restart.
    async fn resume(&self) -> BTreeMap<PathBuf, Pending> {
        let mut all = BTreeMap::new();
        for logs in self.logs.all() {
            let directory = logs.directory().clone();
            let found = offload(&*self.workers, Lane::Background, move || RetiredReplica::list(&directory)).await;
            for replica in found.unwrap_or_default() {
                all.insert(replica.path().to_owned(), Pending::new(logs, replica));
            }
        }
        all
    }

    async fn step_if_due(&self, image: &Image, pending: &mut Pending) -> Step {
        if timer::now() < pending.due_at || pending.logs.directory().health().failure().is_some() {
            return Step::Waiting;
        }
        let step = self.step(image, pending).await.unwrap_or_else(|error| {
            let path = pending.replica.path().display();
            tracing::debug!(%path, %error, "failed to verify a retired replica; retrying");
            Step::Waiting
        });
        match step {
            Step::Advanced => pending.failures = 0,
            Step::Waiting | Step::Lacking => pending.due_at = timer::now() + INTERVAL,
            Step::Ended => {
                // The journal may have the records too.
                pending.logs.on_records_deleted();
                if let Some(local) = self.remaining.local(pending.replica.retirement()) {
                    local.remove_repair_source(pending.replica.path());
                }
            }
        }
        step
    }

    async fn step(&self, image: &Image, pending: &mut Pending) -> Result<Step> {
        if !self.on_disk(pending, RetiredReplica::exists).await? {
            return Ok(Step::Ended);
        }
        let Some((topic, partition)) = find(image, &pending.replica) else {
            if image.has_deleted(pending.replica.retirement().topic_id) {
                self.on_disk(pending, |replica| replica.delete(StrayDeletion::TopicDeleted)).await?;
            } else {
                self.on_disk(pending, RetiredReplica::unmark).await?;
            }
            return Ok(Step::Ended);
        };
        if let Some(local) = self.remaining.local(pending.replica.retirement()) {
            local.add_repair_source(pending.replica.records());
        }
        if !is_same_history(partition, &pending.replica) {
            self.on_disk(pending, RetiredReplica::report_pending_losses).await?;
        }
        if image.is_deletion_paused() || self.settings.get().storage.deletion_paused {
            return Ok(Step::Waiting);
        }
        self.compare_with_isr(image, topic, partition, pending).await
    }

    async fn compare_with_isr(
        &self,
        image: &Image,
        topic: &Topic,
        partition: &PartitionImage,
        pending: &mut Pending,
    ) -> Result<Step> {
        let Some(leader) = partition.leader else { return Ok(Step::Waiting) };
        let is_reported = self.on_disk(pending, RetiredReplica::is_reported).await?;
        let excuses = self.excuses(topic, partition, &pending.replica, is_reported);

        // A broker that has left the ISR may return with another log.
        pending.cursors.retain(|source, _| partition.isr.contains(source));
        let mut sources = partition.isr.clone();
        sources.sort_by_key(|id| (pending.cursors.get(id).map(|cursor| cursor.offset), *id == leader));
        for source in sources.into_iter().rev() {
            let step = self.compare(image, source, excuses, pending).await?;
            if step != Step::Lacking {
                return Ok(step);
            }
        }

        pending.failures += 1;
        if pending.failures >= FAILURES_MAX && !is_reported {
            self.on_disk(pending, RetiredReplica::report).await?;
            tracing::error!(
                code = "last-intact-replica",
                partition = %pending.replica.retirement().name,
                path = %pending.replica.path().display(),
                "keeping a reassigned replica, because no remaining one has its records intact"
            );
        }
        Ok(Step::Lacking)
    }

    fn excuses(
        &self,
        topic: &Topic,
        partition: &PartitionImage,
        replica: &RetiredReplica,
        is_reported: bool,
    ) -> Excuses {
        let (settings, _) = TopicSettings::of_existing(&self.settings.layers(), &topic.configs);
        let retirement = replica.retirement();
        let is_same_history = is_same_history(partition, replica);
        let divergence = accepts_unclean_losses(topic) && !retirement.was_in_sync;
        Excuses {
            retention: is_same_history || divergence,
            // The gap that a salvage of the reported damage leaves would pass for compaction.
            compaction: is_same_history && settings.cleanup_policy.compact && !is_reported,
            unacknowledged: is_same_history && !is_reported,
            divergence,
        }
    }

    /// Takes one step of the comparison with one replica, and ends the retirement after the last.
    async fn compare(&self, image: &Image, source: BrokerId, excuses: Excuses, pending: &mut Pending) -> Result<Step> {
        let retirement = pending.replica.retirement().clone();
        let mut cursor = pending.cursors.get(&source).copied().unwrap_or_default();
        cursor.offset = cursor.offset.max(retirement.acknowledged.start);
        let Some(inventory) = self.remaining.inventory(image, source, &retirement, cursor.offset).await else {
            return Ok(Step::Waiting);
        };
        let mut has_skipped = false;
        if excuses.retention
            && let Inventory::DeletedBelow(log_start) = inventory
        {
            (cursor.offset, has_skipped) = (log_start, true);
        }

        let compare = move |replica: &RetiredReplica| {
            let coverage = replica.compare(&mut cursor, &inventory, excuses.compaction)?;
            Ok((coverage, cursor))
        };
        let (coverage, cursor) = self.on_disk(pending, compare).await?;
        pending.cursors.insert(source, cursor);

        let may_differ = excuses.divergence || (excuses.unacknowledged && cursor.offset >= retirement.acknowledged.end);
        let end = match coverage {
            Coverage::Unfinished => return Ok(Step::Advanced),
            Coverage::Different if has_skipped => return Ok(Step::Advanced),
            Coverage::Complete => RetiredReplica::release,
            Coverage::Different if may_differ && retirement.was_in_sync => RetiredReplica::release,
            // Its high watermark may be outdated.
            Coverage::Different if may_differ => RetiredReplica::leave_to_operator,
            Coverage::Different | Coverage::Unreadable => return Ok(Step::Lacking),
        };
        if self.on_disk(pending, end).await? {
            return Ok(Step::Ended);
        }

        // It stays for its unacknowledged losses, but its broker may be removed.
        if source != self.remaining.broker_id {
            let losses = self.on_disk(pending, RetiredReplica::losses).await?;
            let partition = (retirement.topic_id, retirement.name.partition);
            self.remaining.repairs.report_losses(image, source, partition, losses).await;
        }
        Ok(Step::Waiting)
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        pending: &Pending,
        job: impl FnOnce(&RetiredReplica) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let replica = pending.replica.clone();
        offload(&*self.workers, Lane::Background, move || job(&replica)).await
    }
}

/// False after an unclean election, whose leader may never have had the records of `replica`.
fn is_same_history(partition: &PartitionImage, replica: &RetiredReplica) -> bool {
    partition.unclean_epoch.is_none_or(|epoch| epoch <= replica.retirement().leader_epoch)
}

fn find<'a>(image: &'a Image, replica: &RetiredReplica) -> Option<(&'a Topic, &'a PartitionImage)> {
    let retirement = replica.retirement();
    let topic = image.topics.by_id(retirement.topic_id).filter(|topic| topic.name == retirement.name.topic)?;
    Some((topic, topic.partition(retirement.name.partition)?))
}
