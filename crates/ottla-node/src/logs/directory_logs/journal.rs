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
    pub(super) is_damaged: bool,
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
        if replayed.is_damaged {
            tracing::error!(
                code = "journal-corrupt",
                %directory,
                "journal is corrupt or missing after an unclean shutdown; acknowledged records may be lost on this broker"
            );
        }
        match replayed.failed.first_key_value() {
            None => self.flusher.use_journal(Journal::start(&self.directory, self.journal_bytes, &*self.entropy)),
            Some((partition, error)) => tracing::error!(
                code = "journal-replay-failed",
                %directory,
                %partition,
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
        let (now, mut replay) = (self.clock.now(), self.replay.lock());
        replay.is_damaged |= replayed.is_damaged;
        replay.failed = replayed.failed;
        replay.retry_at = Some(now + now.since(began_at) * RETRY_PAUSE_FACTOR);
    }

    /// Removes the journal, after all logs were closed. Errors: it is still needed, or the directory is offline or full.
    pub(crate) fn close_journal(&self) -> anyhow::Result<()> {
        let unreplayed = self.replay.lock().failed.len();
        ensure!(unreplayed == 0, "the journal could not be replayed into {unreplayed} partitions");
        match self.flusher.journal() {
            Some(journal) => Ok(journal.close()?),
            None => Ok(Journal::discard(&self.directory)?),
        }
    }
}
