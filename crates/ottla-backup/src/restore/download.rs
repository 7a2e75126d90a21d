//! Fills the logs that a restore places on this broker. Every replica downloads its own, so none is ever the only copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_base::{DirectoryId, Offset, PartitionIndex};
use ottla_metadata::{Restore, RestoreScope};
use ottla_net::{Backoff, timer};
use ottla_records::TransactionResult;
use ottla_storage::{LogConfig, LogDirectory, LogEnvironment, RestoreKey, RestoredLog, RestoringLog, disk};

use super::decisions::committing_producers;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, PartitionKey, Root};
use crate::messages::Download;
use crate::scan::{Blocks, scan};
use crate::{points, steps};

const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// The segments that the logs keep open, and the logs that are closed at a time.
const OPEN_SEGMENTS_MAX: usize = 16;
const PARALLEL_CLOSES: usize = 4;

/// A replica that this broker gets.
struct Target {
    source: PartitionKey,
    key: RestoreKey,
    directory: Arc<LogDirectory>,
    config: LogConfig,
}

/// An unfinished log.
struct Filling {
    log: RestoringLog,
    directory: Arc<LogDirectory>,
    /// The end of its last block, which may lie beyond its last batch.
    reached: Offset,
    /// True if the point is known to lack some of its records.
    may_skip: bool,
}

struct Downloader {
    context: Arc<Context>,
    restore: Restore,
    /// They stay open across failures of the store, because reopening one reads all of it.
    logs: BTreeMap<PartitionKey, Filling>,
}

/// The offsets of `archive` that `restore` downloads.
pub(super) fn downloaded(restore: &Restore, archive: &Archive) -> Range<Offset> {
    (if restore.keeps_tiers() { archive.local_start() } else { archive.offsets.start })..archive.offsets.end
}

/// Downloads until all logs are ready.
pub(crate) async fn download(context: Arc<Context>, restore: Restore) {
    context.restore.lock().download = Download { restore_id: restore.id, ..Download::default() };
    tracing::info!(point = restore.root.number, "restoring from the backup");
    let (mut downloader, mut backoff) =
        (Downloader { context, restore, logs: BTreeMap::new() }, Backoff::new(RETRY_MIN, RETRY_MAX));
    let mut reported = None;
    while let Err(error) = Box::pin(downloader.attempt()).await {
        if let Error::Damaged { key, .. } = &error
            && reported.as_ref() != Some(key)
            && Box::pin(downloader.report_damage(key)).await.is_ok()
        {
            reported = Some(key.clone());
        }
        downloader.update(|download| {
            if download.delay.replace(error.to_string()).is_none() {
                tracing::warn!(code = "restore-failed", %error, "failed to download a restore point; retrying");
            }
            download.is_stuck = error.is_problem() && !matches!(error, Error::Store(_));
        });
        backoff.wait().await;
    }

    let context = &downloader.context;
    let ready_in = context.image().brokers.get(context.broker_id()).map(|broker| broker.broker_epoch);
    downloader
        .update(|it| *it = Download { ready_in, done_bytes: it.total_bytes, delay: None, is_stuck: false, ..*it });
}

impl Downloader {
    async fn attempt(&mut self) -> Result<()> {
        let context = self.context.clone();
        let root = context.bucket()?.same_root(self.restore.root).await?;
        let targets = self.targets(&root)?;
        let directories = BTreeMap::from_iter(targets.iter().map(|it| (it.directory.id(), it.directory.clone())));
        let archives = targets.iter().filter_map(|it| root.contents.archives.get(&it.source));
        let total_bytes: u64 = archives.map(|it| it.bytes_from(downloaded(&self.restore, it).start)).sum();
        self.open(&root, targets, &directories).await?;

        let wanted = BTreeMap::from_iter(self.logs.iter().map(|(key, filling)| (*key, filling.reached..Offset::MAX)));
        let left =
            wanted.iter().filter_map(|(key, left)| Some(root.contents.archives.get(key)?.bytes_from(left.start)));
        let done_bytes = total_bytes.saturating_sub(left.sum());
        self.update(|it| (it.done_bytes, it.total_bytes) = (done_bytes, total_bytes));
        let mut spans = scan(&context, &root.contents, wanted, &self.restore.skipped).await?;
        while let Some(blocks) = spans.try_next().await? {
            self.append(blocks).await?;
        }

        self.close(&root).await?;
        context.on_worker(move || directories.values().try_for_each(|it| it.sync_restored())).await.map_err(Error::log)
    }

    /// Has the backup upload the records of the object with `key` again, for the points to come.
    async fn report_damage(&self, key: &str) -> Result<()> {
        if let RestoreScope::Topic { .. } = self.restore.scope {
            let bucket = self.context.bucket()?;
            let damage = points::damage_of(bucket, &bucket.same_root(self.restore.root).await?, key).await?;
            steps::hurry(&self.context, damage).await;
        }
        Ok(())
    }

    fn update(&self, change: impl FnOnce(&mut Download)) {
        change(&mut self.context.restore.lock().download);
    }

    fn targets(&self, root: &Root) -> Result<Vec<Target>> {
        let (context, mut targets) = (&self.context, Vec::new());
        for topic in self.restore.topics(&root.image()?) {
            let config = (context.parts.log_config)(&context.settings_of(&topic.source));
            for (partition, replicas) in (0..).map(PartitionIndex).zip(&topic.placement) {
                let Some((_, id)) = replicas.iter().find(|(broker_id, _)| *broker_id == context.broker_id()) else {
                    continue;
                };
                let directory =
                    context.parts.log_dirs.all().iter().find(|it| it.id() == *id && it.health().failure().is_none());
                targets.push(Target {
                    source: PartitionKey(topic.source.topic_id, partition),
                    key: RestoreKey { restore_id: self.restore.id, topic_id: topic.topic_id, partition },
                    directory: directory
                        .cloned()
                        .ok_or_else(|| Error::Rejected("a log directory is offline or was replaced".into()))?,
                    config: config.clone(),
                });
            }
        }
        Ok(targets)
    }

    /// Opens the logs that are neither open nor finished.
    async fn open(
        &mut self,
        root: &Root,
        mut targets: Vec<Target>,
        directories: &BTreeMap<DirectoryId, Arc<LogDirectory>>,
    ) -> Result<()> {
        for directory in directories.values() {
            let directory = directory.clone();
            let listed = self.context.on_worker(move || directory.restored_logs());
            let listed = listed.await.map_err(Error::log)?;
            let finished = BTreeSet::from_iter(listed.iter().filter(|log| log.offsets.is_some()).map(|log| log.key));
            targets.retain(|target| !finished.contains(&target.key) && !self.logs.contains_key(&target.source));
        }

        let Some(disk) = targets.first().map(|target| target.directory.disk().clone()) else { return Ok(()) };
        let environment = LogEnvironment::new(disk, self.context.parts.scope.entropy().clone(), OPEN_SEGMENTS_MAX);
        for Target { source, key, directory, config } in targets {
            let archive = root.contents.archives.get(&source);
            let offsets = archive.map(|it| downloaded(&self.restore, it)).unwrap_or_default();
            let has_missing = archive.and_then(|it| it.tier.as_ref()).is_some_and(|tier| !tier.missing.is_empty());
            let may_skip = has_missing || !self.restore.skipped.is_empty();
            let (place, environment, now) = (directory.clone(), environment.clone(), self.restore.began_at);
            let opened =
                self.context.on_worker(move || RestoringLog::open(place, environment, key, config, offsets, now));
            let log = opened.await.map_err(Error::log)?;
            self.logs.insert(source, Filling { reached: log.next_offset(), log, directory, may_skip });
        }
        Ok(())
    }

    async fn append(&mut self, blocks: Blocks) -> Result<()> {
        let size: u64 = blocks.iter().map(|(block, _)| block.bytes).sum();
        let (mut logs, now) = (std::mem::take(&mut self.logs), self.context.parts.clock.wall());
        let append = move || {
            let appended = blocks.into_iter().try_for_each(|(block, bytes)| {
                let filling = logs.get_mut(&block.partition).expect("only the blocks of open logs are read");
                filling
                    .directory
                    .space_guard()
                    .admit(bytes.len(), now)
                    .map_err(|it| Error::Rejected(it.to_string()))?;
                let written = filling.write_from(block.offsets.start, |log| log.append(bytes));
                filling.reached = block.offsets.end;
                written.inspect_err(|_| drop(logs.remove(&block.partition)))
            });
            (logs, appended)
        };

        let appended;
        (self.logs, appended) = self.context.on_worker(append).await;
        appended?;
        self.update(|it| {
            (it.done_bytes, it.delay, it.is_stuck) = ((it.done_bytes + size).min(it.total_bytes), None, false)
        });
        Ok(())
    }

    async fn close(&mut self, root: &Root) -> Result<()> {
        let (context, skipped) = (&self.context, &self.restore.skipped);
        let is_single = matches!(self.restore.scope, RestoreScope::Topic { .. });
        let mut committing = Arc::new(BTreeSet::new());
        if is_single && self.logs.values().any(|filling| filling.log.has_open_transaction()) {
            committing = Arc::new(committing_producers(context, root, skipped).await?);
        }

        let close = |(key, mut filling): (PartitionKey, Filling)| {
            let end = root.contents.archives.get(&key).map_or(Offset::ZERO, |archive| archive.offsets.end);
            let committing = committing.clone();
            let result_of =
                move |id| if committing.contains(&id) { TransactionResult::Commit } else { TransactionResult::Abort };
            context.on_worker(move || {
                filling.write_from(end, |log| {
                    if is_single {
                        log.end_transactions(result_of)?;
                    }
                    log.finish()
                })
            })
        };
        // The next attempt must not open a log that a worker still has.
        let closes = stream::iter(std::mem::take(&mut self.logs)).map(close).buffer_unordered(PARALLEL_CLOSES);
        closes.collect::<Vec<_>>().await.into_iter().collect()
    }
}

impl Filling {
    /// Runs `write` on the log, which must have all records before `offset`. After an error, the caller drops it. Blocks.
    fn write_from(
        &mut self,
        offset: Offset,
        write: impl FnOnce(&mut RestoringLog) -> ottla_storage::Result<()>,
    ) -> Result<()> {
        let skipped = match self.reached {
            reached if reached >= offset => Ok(()),
            _ if self.may_skip => self.log.skip_to(offset),
            reached => {
                return Err(Error::Rejected(format!("the point lacks offsets {reached} to {offset} of a partition")));
            }
        };
        skipped.and_then(|()| write(&mut self.log)).map_err(|error| {
            if let Err(cause) = self.log.discard() {
                self.directory.health().fail(ottla_storage::DirectoryFailure::Disk(cause));
            }
            Error::log(error)
        })
    }
}

/// Discards the downloads that no restore needs any more.
pub(crate) async fn clean_up(context: Arc<Context>) {
    // A worker may still be writing for a restore that was cancelled.
    for pause in [Duration::ZERO, RETRY_MAX] {
        timer::sleep(pause).await;
        for directory in context.parts.log_dirs.all() {
            let (owned, directory) = (context.clone(), directory.clone());
            if let Err(error) = context.on_worker(move || discard_leftovers(&owned, &directory)).await {
                tracing::debug!(%error, "failed to discard the downloads of a restore");
            }
        }
    }
}

fn discard_leftovers(context: &Context, directory: &LogDirectory) -> disk::Result<()> {
    if directory.health().failure().is_some() {
        return Ok(());
    }
    // The image is at least as new as the logs.
    let (logs, image) = (directory.restored_logs()?, context.image());
    let is_needed = |RestoredLog { key, .. }: &RestoredLog| {
        let place = image.partition(key.topic_id, key.partition).and_then(|it| it.directory_of(context.broker_id()));
        let awaits_install = image.backup.restored.contains(&key.restore_id) && place == Some(directory.id());
        awaits_install || image.backup.restore.as_ref().is_some_and(|restore| restore.id == key.restore_id)
    };
    logs.iter().filter(|log| !is_needed(log)).try_for_each(|log| directory.discard_restored(&log.path))
}
