//! The journal of a log directory: its replay before the logs are opened, and its removal after they are closed.

use std::collections::BTreeMap;

use anyhow::ensure;
use ottla_base::{Instant, TopicPartition};
use ottla_storage::{Journal, Replayed, disk};

use super::DirectoryLogs;

/// The pause before the retry of a replay, as a multiple of the time that the last attempt took. Each reads the whole journal.
const RETRY_PAUSE_FACTOR: u32 = 4;

/// The outcome of the journal's replays so far: see [`Replayed`].
#[derive(Debug, Default)]
pub(super) struct ReplayState {
    error: Option<disk::Error>,
    failed: BTreeMap<TopicPartition, disk::Error>,
    /// `None` while a replay is running.
    retry_at: Option<Instant>,
}

impl DirectoryLogs {
    /// Replays the journal of the previous run into the directories of `partitions`, and starts a new one. If a partition cannot take its
    /// part, the old journal stays as it is, and this run has none.
    pub(crate) fn start_journal(&self, partitions: &[TopicPartition]) {
        let (directory, began_at) = (self.directory.path().display(), self.clock.now());
        let replayed = Journal::replay(&self.directory, partitions);
        if replayed.bytes > 0 {
            let took_ms = self.clock.now().since(began_at).as_millis();
            tracing::info!(%directory, bytes = replayed.bytes, took_ms, "replayed journal");
        }
        let first_failed = replayed.failed.first_key_value();
        match first_failed.map(|(_, error)| error).or(replayed.error.as_ref()) {
            None => self.flusher.use_journal(Journal::start(&self.directory, self.journal_bytes, &*self.entropy)),
            Some(error) => tracing::error!(
                code = "journal-replay-failed",
                %directory,
                partition = first_failed.map(|(partition, _)| tracing::field::display(partition)),
                partitions = replayed.failed.len(),
                %error,
                "failed to replay journal; keeping it, and syncing segments directly until the next restart"
            ),
        }
        self.on_replayed(replayed, began_at);
    }

    /// Checks that `partition` has its part of the journal, and retries the replay if not. The log must not be opened after an error.
    pub(super) fn finish_replay(&self, partition: &TopicPartition) -> ottla_storage::Result<()> {
        let (now, mut replay) = (self.clock.now(), self.replay.lock());
        let may_retry = replay.failed.contains_key(partition) && self.directory.health().failure().is_none();
        if replay.retry_at.take_if(|at| may_retry && *at <= now).is_some() {
            let failed: Vec<_> = replay.failed.keys().cloned().collect();
            drop(replay);
            self.on_replayed(Journal::replay(&self.directory, &failed), now);
            replay = self.replay.lock();
        }
        replay.failed.get(partition).map_or(Ok(()), |error| Err(error.clone().into()))
    }

    fn on_replayed(&self, replayed: Replayed, began_at: Instant) {
        if replayed.is_damaged {
            tracing::error!(
                code = "journal-corrupt",
                directory = %self.directory.path().display(),
                "journal is corrupt or missing after an unclean shutdown; acknowledged records may be lost on this broker"
            );
        }
        for path in &replayed.set_aside {
            tracing::error!(
                code = "journal-records-set-aside",
                path = %path.display(),
                "set aside records of the journal that could not be matched to a segment"
            );
        }
        let (now, mut replay) = (self.clock.now(), self.replay.lock());
        replay.error = replayed.error;
        replay.failed = replayed.failed;
        replay.retry_at = Some(now + now.since(began_at) * RETRY_PAUSE_FACTOR);
    }

    /// Has the journal erased soon, because it may have copies of records that were just deleted.
    pub(crate) fn on_records_deleted(&self) {
        self.deletions.notify_one();
    }

    /// Waits until records were deleted since the last call.
    pub(crate) async fn records_deleted(&self) {
        self.deletions.notified().await;
    }

    /// Removes the journal, after all logs were closed. Errors: it is still needed, or the directory is offline or full.
    pub(crate) fn close_journal(&self) -> anyhow::Result<()> {
        let unreplayed = self.replay.lock().failed.len();
        ensure!(unreplayed == 0, "the journal could not be replayed into {unreplayed} partitions");
        self.replay.lock().error.clone().map_or(Ok(()), Err)?;
        match self.flusher.journal() {
            Some(journal) => Ok(journal.close()?),
            None => Ok(Journal::discard(&self.directory)?),
        }
    }
}
