//! The journal of a log directory: its replay before the logs are opened, and its removal after they are closed.

use std::slice;

use anyhow::ensure;
use ottla_base::TopicPartition;
use ottla_storage::Journal;

use super::DirectoryLogs;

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
        *self.replayed.lock() = replayed;
    }

    /// Retries the replay for `partition` if it has failed at startup. The log must not be opened after an error.
    pub(super) fn finish_replay(&self, partition: &TopicPartition) -> ottla_storage::Result<()> {
        if !self.replayed.lock().failed.contains_key(partition) {
            return Ok(());
        }
        let mut retried = Journal::replay(&self.directory, slice::from_ref(partition));
        if let Some(error) = retried.failed.remove(partition) {
            return Err(error.into());
        }
        let mut replayed = self.replayed.lock();
        replayed.failed.remove(partition);
        replayed.is_damaged |= retried.is_damaged;
        Ok(())
    }

    /// Removes the journal, after all logs were closed. Errors: it is still needed, or the directory is offline or full.
    pub(crate) fn close_journal(&self) -> anyhow::Result<()> {
        let unreplayed = self.replayed.lock().failed.len();
        ensure!(unreplayed == 0, "the journal could not be replayed into {unreplayed} partitions");
        match self.flusher.journal() {
            Some(journal) => Ok(journal.close()?),
            None => Ok(Journal::discard(&self.directory)?),
        }
    }
}
