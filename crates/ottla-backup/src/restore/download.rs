//! Fills the logs that a restore places on this broker. Every replica downloads its own, so none is ever the only copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_base::{DirectoryId, Offset, PartitionIndex, ProducerId, Timestamp};
use ottla_metadata::{Restore, RestoreScope};
use ottla_net::{Backoff, timer};
use ottla_storage::{LogConfig, LogDirectory, LogEnvironment, RestoreKey, RestoringLog};
use parking_lot::{MappedMutexGuard, MutexGuard};

use super::decisions::committing_producers;
use super::filling::Filling;
use super::space::{self, Demand, downloaded};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{PartitionKey, Root};
use crate::messages::Download;
use crate::scan::{Blocks, scan};
use crate::{points, steps};

const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// The time between two looks at the disks, beside those before each write.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// The segments that the logs keep open, and the logs that are closed at a time.
const OPEN_SEGMENTS_MAX: usize = 16;
const PARALLEL_CLOSES: usize = 4;

/// The unfinished logs, by their partition in the point.
type Logs = BTreeMap<PartitionKey, Filling>;

/// A replica that this broker gets.
struct Target {
    source: PartitionKey,
    key: RestoreKey,
    directory: Arc<LogDirectory>,
    config: LogConfig,
}

struct Downloader {
    context: Arc<Context>,
    restore: Restore,
    /// They stay open across failures of the store, because reopening one reads all of it.
    logs: Logs,
    /// The key of the last damaged object that the backup was told of.
    reported: Option<String>,
}

/// Downloads until all logs are ready. The restore of a topic then still watches the disks, until it is dropped.
pub(crate) async fn download(context: Arc<Context>, restore: Restore) {
    context.restore.lock().begin(restore.id);
    tracing::info!(point = restore.root.number, "restoring from the backup");

    let downloader = Downloader { context: context.clone(), restore, logs: Logs::new(), reported: None };
    if downloader.is_of_topic() {
        tokio::join!(biased; Box::pin(downloader.run()), watch_disks(&context));
    } else {
        Box::pin(downloader.run()).await;
    }
}

/// Producers also fill the disks while the restore waits for the store, or for other brokers.
async fn watch_disks(context: &Context) {
    while leave_headroom(context, &Demand::new()).await.is_ok() {
        timer::sleep(WATCH_INTERVAL).await;
    }
}

/// Checks that the `next` bytes leave producers enough space. The first failure is final: the coordinator then cancels the restore.
async fn leave_headroom(context: &Context, next: &Demand) -> Result<()> {
    let disks = space::own_disks(context).await;
    let state = &mut *context.restore.lock();
    if let Some(shortage) = disks.iter().find_map(|disk| space::shortage(disk, &state.demand, next)) {
        state.download.shortage.get_or_insert(shortage);
    }
    state.download.shortage.clone().map_or(Ok(()), |shortage| Err(Error::Rejected(shortage)))
}

impl Downloader {
    async fn run(mut self) {
        let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
        while let Err(error) = Box::pin(self.attempt()).await {
            Box::pin(self.on_failure(&error)).await;
            backoff.wait().await;
        }

        let broker_epoch = self.context.image().brokers.get(self.context.broker_id()).map(|it| it.broker_epoch);
        self.progress().on_ready(broker_epoch);
    }

    async fn attempt(&mut self) -> Result<()> {
        let root = self.context.bucket()?.same_root(self.restore.root).await?;
        let targets = self.targets(&root)?;
        let directories = BTreeMap::from_iter(targets.iter().map(|it| (it.directory.id(), it.directory.clone())));
        self.open(&root, targets, &directories).await?;
        self.note_sizes(&root)?;

        let wanted = self.logs.iter().map(|(key, filling)| (*key, filling.reached()..Offset::MAX)).collect();
        let mut spans = scan(&self.context, &root.contents, wanted, &self.restore.skipped).await?;
        while let Some(blocks) = spans.try_next().await? {
            self.append(blocks).await?;
        }

        self.close(&root).await?;
        let sync = move || directories.values().try_for_each(|directory| directory.sync_restored());
        self.context.on_worker(sync).await.map_err(Error::log)
    }

    async fn on_failure(&mut self, error: &Error) {
        if let Error::Damaged { key, .. } = error
            && self.is_of_topic()
            && self.reported.as_ref() != Some(key)
            && self.report_damage(key).await.is_ok()
        {
            self.reported = Some(key.clone());
        }

        let mut progress = self.progress();
        if progress.delay.is_none() {
            tracing::warn!(code = "restore-failed", %error, "failed to download a restore point; retrying");
        }
        progress.delay = Some(error.to_string());
        progress.is_stuck = needs_operator(error);
    }

    /// Has the backup upload the records of the object with `key` again, for the points to come.
    async fn report_damage(&self, key: &str) -> Result<()> {
        let bucket = self.context.bucket()?;
        let root = bucket.same_root(self.restore.root).await?;
        let damage = points::damage_of(bucket, &root, key).await?;
        steps::hurry(&self.context, damage).await;
        Ok(())
    }

    fn is_of_topic(&self) -> bool {
        matches!(self.restore.scope, RestoreScope::Topic { .. })
    }

    fn progress(&self) -> MappedMutexGuard<'_, Download> {
        MutexGuard::map(self.context.restore.lock(), |state| &mut state.download)
    }

    fn targets(&self, root: &Root) -> Result<Vec<Target>> {
        let own_id = self.context.broker_id();
        let mut targets = Vec::new();
        for topic in self.restore.topics(&root.image()?) {
            let config = (self.context.parts.log_config)(&self.context.settings_of(&topic.source));
            for (partition, replicas) in (0..).map(PartitionIndex).zip(&topic.placement) {
                let Some((_, directory_id)) = replicas.iter().find(|(broker_id, _)| *broker_id == own_id) else {
                    continue;
                };
                targets.push(Target {
                    source: PartitionKey(topic.source.topic_id, partition),
                    key: RestoreKey { restore_id: self.restore.id, topic_id: topic.topic_id, partition },
                    directory: self.directory(*directory_id)?,
                    config: config.clone(),
                });
            }
        }
        Ok(targets)
    }

    fn directory(&self, directory_id: DirectoryId) -> Result<Arc<LogDirectory>> {
        let mut directories = self.context.parts.log_dirs.all().iter();
        let online = directories.find(|it| it.id() == directory_id && it.health().failure().is_none());
        online.cloned().ok_or_else(|| Error::Rejected("a log directory is offline or was replaced".to_owned()))
    }

    /// Opens the logs that are neither open nor finished.
    async fn open(
        &mut self,
        root: &Root,
        mut targets: Vec<Target>,
        directories: &BTreeMap<DirectoryId, Arc<LogDirectory>>,
    ) -> Result<()> {
        let mut finished = BTreeSet::new();
        for directory in directories.values() {
            let directory = directory.clone();
            let listed = self.context.on_worker(move || directory.restored_logs()).await.map_err(Error::log)?;
            finished.extend(listed.iter().filter(|log| log.offsets.is_some()).map(|log| log.key));
        }
        targets.retain(|target| !finished.contains(&target.key) && !self.logs.contains_key(&target.source));

        let Some(first) = targets.first() else { return Ok(()) };
        let entropy = self.context.parts.scope.entropy().clone();
        let environment = LogEnvironment::new(first.directory.disk().clone(), entropy, OPEN_SEGMENTS_MAX);
        for target in targets {
            let source = target.source;
            let filling = self.open_log(root, target, environment.clone()).await?;
            self.logs.insert(source, filling);
        }
        Ok(())
    }

    async fn open_log(&self, root: &Root, target: Target, environment: Arc<LogEnvironment>) -> Result<Filling> {
        let Target { source, key, directory, config } = target;
        let archive = root.contents.archives.get(&source);
        let offsets = archive.map(|archive| downloaded(&self.restore, archive)).unwrap_or_default();
        let may_skip = archive.is_some_and(|archive| archive.has_missing()) || !self.restore.skipped.is_empty();

        let now = self.restore.began_at;
        let open = move || {
            let log = RestoringLog::open(directory.clone(), environment, key, config, offsets, now);
            Ok(Filling::new(log.map_err(Error::log)?, directory, may_skip))
        };
        self.context.on_worker(open).await
    }

    /// Notes what this broker gets in all, and how much of that its logs have.
    fn note_sizes(&self, root: &Root) -> Result<()> {
        let demand = space::demands(root, &self.restore)?.remove(&self.context.broker_id()).unwrap_or_default();
        let mut left_bytes = 0;
        for (key, filling) in &self.logs {
            left_bytes += root.contents.archives.get(key).map_or(0, |archive| archive.bytes_from(filling.reached()));
        }

        let mut state = self.context.restore.lock();
        state.download.total_bytes = demand.values().sum();
        state.download.done_bytes = state.download.total_bytes.saturating_sub(left_bytes);
        state.demand = demand;
        Ok(())
    }

    async fn append(&mut self, blocks: Blocks) -> Result<()> {
        let mut next = Demand::new();
        for (block, _) in &blocks {
            *next.entry(self.logs[&block.partition].directory_id()).or_default() += block.bytes;
        }
        if self.is_of_topic() {
            leave_headroom(&self.context, &next).await?;
        }

        // The worker owns the logs meanwhile.
        let mut logs = std::mem::take(&mut self.logs);
        let now = self.context.parts.clock.wall();
        let work = move || (append_all(&mut logs, blocks, now), logs);
        let (appended, logs) = self.context.on_worker(work).await;
        self.logs = logs;

        appended?;
        self.progress().on_progress(next.values().sum());
        Ok(())
    }

    async fn close(&mut self, root: &Root) -> Result<()> {
        let committing = self.committing(root).await?.map(Arc::new);
        let logs = std::mem::take(&mut self.logs);
        let close = |(key, filling): (PartitionKey, Filling)| {
            let end = root.contents.archives.get(&key).map_or(Offset::ZERO, |archive| archive.offsets.end);
            let committing = committing.clone();
            self.context.on_worker(move || filling.finish(end, committing.as_deref()))
        };

        // All have to end before an error counts: the next attempt must not open a log that a worker still has.
        let results: Vec<_> = stream::iter(logs).map(close).buffer_unordered(PARALLEL_CLOSES).collect().await;
        results.into_iter().collect()
    }

    /// The producers whose open transactions the logs commit; `None` if their coordinators are restored too, and end them.
    async fn committing(&self, root: &Root) -> Result<Option<BTreeSet<ProducerId>>> {
        if !self.is_of_topic() {
            return Ok(None);
        }
        if !self.logs.values().any(Filling::has_open_transaction) {
            return Ok(Some(BTreeSet::new()));
        }
        committing_producers(&self.context, root, &self.restore.skipped).await.map(Some)
    }
}

/// Blocks.
fn append_all(logs: &mut Logs, blocks: Blocks, now: Timestamp) -> Result<()> {
    for (block, bytes) in blocks {
        let filling = logs.get_mut(&block.partition).expect("only the blocks of open logs are read");
        filling.admit(bytes.len(), now)?;
        if let Err(error) = filling.append(&block, bytes) {
            logs.remove(&block.partition);
            return Err(error);
        }
    }
    Ok(())
}

/// True if retries alone will not end `error`.
pub(super) fn needs_operator(error: &Error) -> bool {
    error.is_problem() && !matches!(error, Error::Store(_))
}
