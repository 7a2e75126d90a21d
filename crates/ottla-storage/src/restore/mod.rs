//! [`RestoringLog`]: a log that is filled from a backup, beside the partitions of its log directory.
//!
//! **This shapes names on disk.** It lies in `<restore id>.<topic id>.<partition>.restore`, and continues there after a restart. Once
//! it is whole and durable, its name also has its log start offset and its log end offset. It is only a copy of the backup, so it is
//! discarded at any doubt.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use ottla_base::{LeaderEpoch, Offset, ProducerId, Timestamp};
use ottla_records::{EndTxnMarker, TransactionResult, batches};

use crate::directory::restored_log::{RestoreKey, RestoredLog, SUFFIX};
use crate::formats::file_names;
use crate::producers::interrupted::Evidence;
use crate::{
    DirectoryFailure, Log, LogConfig, LogDirectory, LogEnvironment, LogOpenOptions, RecoveryReport, Result, disk,
};

/// The bytes after which a log is synced, so that they do not pile up before the syncs of live partitions.
const UNSYNCED_BYTES_MAX: usize = 128 << 20;

/// An unfinished log. All its methods block. After an error, the caller [discards](RestoringLog::discard) it.
#[derive(Debug)]
pub struct RestoringLog {
    directory: Arc<LogDirectory>,
    environment: Arc<LogEnvironment>,
    path: PathBuf,
    options: LogOpenOptions,
    /// The offsets in the backup.
    offsets: Range<Offset>,
    /// `None` until the first batch, which may begin below the log start offset.
    log: Option<Box<Log>>,
    unsynced_bytes: usize,
}

impl RestoringLog {
    /// Begins or continues the log that is to get `offsets`. All replicas pass the same `now`, and so get the same batches.
    pub fn open(
        directory: Arc<LogDirectory>,
        environment: Arc<LogEnvironment>,
        RestoreKey { restore_id, topic_id, partition }: RestoreKey,
        config: LogConfig,
        offsets: Range<Offset>,
        now: Timestamp,
    ) -> Result<RestoringLog> {
        let path = directory.path().join(format!("{restore_id}.{topic_id}.{partition}{SUFFIX}"));
        let options = LogOpenOptions {
            config: LogConfig { producer_id_expiration_ms: i64::MAX.unsigned_abs(), ..config },
            topic_id: Some(topic_id),
            log_start_offset: offsets.start,
            recovery_point: Offset::ZERO,
            was_clean: false,
            now,
        };
        let mut this = RestoringLog { directory, environment, path, options, offsets, log: None, unsynced_bytes: 0 };

        if this.directory.disk().entry(&this.path)?.is_some() {
            this.log = this.reopen();
            if this.log.is_none() {
                this.directory.discard_restored(&this.path)?;
            }
        }
        Ok(this)
    }

    fn reopen(&self) -> Option<Box<Log>> {
        let files = self.directory.disk().list(&self.path).ok()?;
        let first = files.iter().filter_map(|file| file_names::offset_of(&file.name, file_names::LOG)).min()?;
        let options = LogOpenOptions { log_start_offset: first, ..self.options.clone() };
        let (log, report) = Log::open(&self.environment, &self.path, options).ok()?;
        (first <= self.offsets.start && report == RecoveryReport::default()).then(|| Box::new(log))
    }

    /// The first offset that it lacks.
    pub fn next_offset(&self) -> Offset {
        self.log.as_ref().map_or(Offset::ZERO, |log| log.log_end_offset()).max(self.offsets.start)
    }

    /// Appends those batches of `bytes` that it lacks, and checks their CRCs. Errors: those of [`Log::append_replicated`].
    pub fn append(&mut self, mut bytes: Bytes) -> Result<()> {
        let (now, mut end) = (self.options.now, self.next_offset());
        self.unsynced_bytes += bytes.len();

        let mut run_len = 0;
        for batch in batches(bytes.clone()) {
            let header = *batch?.header();
            if run_len == 0 && header.next_offset() <= end {
                bytes.advance(header.size_in_bytes());
                continue;
            }
            let log = self.log_from(header.base_offset)?;
            // No segment can span such a gap, which lost files may have left.
            if header.last_offset() - end > i64::from(i32::MAX) {
                log.append_replicated(bytes.split_to(std::mem::take(&mut run_len)), now)?;
                log.append_empty_batches(header.base_offset, header.leader_epoch, now)?;
            }
            (end, run_len) = (header.next_offset(), run_len + header.size_in_bytes());
        }

        let Some(log) = &mut self.log else { return Ok(()) };
        log.append_replicated(bytes, now)?;
        if self.unsynced_bytes >= UNSYNCED_BYTES_MAX {
            self.unsynced_bytes = 0;
            log.sync_now()?;
        }
        Ok(())
    }

    /// Continues at `offset`, and reports the records before it as lost. The transactions that may have ended among them are aborted.
    pub fn skip_to(&mut self, offset: Offset) -> Result<()> {
        let now = self.options.now;
        let log = self.log_from(self.offsets.start)?;
        let (gap, epoch) = (log.log_end_offset()..offset, log.latest_epoch().unwrap_or(LeaderEpoch(0)));
        log.inherit_loss(gap.clone())?;
        log.sync_now()?;
        log.restore_markers(&Evidence::default(), gap, epoch, now)?;
        log.append_empty_batches(offset, epoch, now)
    }

    /// True if its batches leave a transaction open.
    pub fn has_open_transaction(&self) -> bool {
        self.log.as_ref().is_some_and(|log| log.oldest_transaction_timestamp().is_some())
    }

    /// Ends the open transactions with `result_of` their producers, and resets the producers. For a topic that no coordinator knows.
    pub fn end_transactions(&mut self, result_of: impl Fn(ProducerId) -> TransactionResult) -> Result<()> {
        let now = self.options.now;
        let log = self.whole_log()?;
        let (producers, epoch) = (log.active_producers(), log.latest_epoch().unwrap_or(LeaderEpoch(0)));
        for open in producers.iter().filter(|producer| producer.transaction.is_some()) {
            let marker =
                EndTxnMarker { result: result_of(open.producer_id), coordinator_epoch: open.coordinator_epoch.max(0) };
            let batch = marker.to_batch(open.producer_id, open.producer_epoch, now);
            log.append_replicated(batch.with_position(log.log_end_offset(), epoch).bytes(), now)?;
        }
        if producers.is_empty() { Ok(()) } else { log.append_producer_reset(epoch, now) }
    }

    /// Closes the log, which has all its batches, and marks it as finished. [`LogDirectory::sync_restored`] has to follow.
    pub fn finish(&mut self) -> Result<()> {
        let log = self.whole_log()?;
        // A replay takes a directory without a marker for one that has lost it.
        log.join_journal();
        log.close()?;
        let end = log.log_end_offset();

        self.log = None;
        let finished = self.path.with_extension(format!("{}.{end}{SUFFIX}", self.offsets.start));
        Ok(self.directory.disk().rename(&self.path, &finished)?)
    }

    /// Removes the log. After a failed sync, the page cache may have bytes that the disk lacks.
    pub fn discard(&mut self) -> disk::Result<()> {
        self.log = None;
        self.directory.discard_restored(&self.path)
    }

    /// The log, which ends where the backup does even if that is in a gap.
    fn whole_log(&mut self) -> Result<&mut Log> {
        let (Range { start, end }, now) = (self.offsets.clone(), self.options.now);
        let log = self.log_from(start)?;
        log.append_empty_batches(end, log.latest_epoch().unwrap_or(LeaderEpoch(0)), now)?;
        Ok(log)
    }

    fn log_from(&mut self, base_offset: Offset) -> Result<&mut Log> {
        let log = match self.log.take() {
            Some(log) => log,
            None => {
                self.directory.disk().create_dir(&self.path)?;
                let log_start_offset = base_offset.min(self.offsets.start);
                let options = LogOpenOptions { log_start_offset, ..self.options.clone() };
                Box::new(Log::open(&self.environment, &self.path, options)?.0)
            }
        };
        Ok(self.log.insert(log))
    }
}

impl LogDirectory {
    /// The logs of all restores that are neither installed nor discarded.
    pub fn restored_logs(&self) -> disk::Result<Vec<RestoredLog>> {
        Ok(self
            .disk()
            .list(self.path())?
            .iter()
            .filter_map(|entry| RestoredLog::parse(self.path(), &entry.name))
            .collect())
    }

    /// Makes the names of those logs durable. After an error, the directory has failed.
    pub fn sync_restored(&self) -> disk::Result<()> {
        self.sync_names().inspect_err(|error| self.health().fail(DirectoryFailure::SyncFailed(error.clone())))
    }

    /// Removes the log of a restore at `path`, if there is one.
    pub fn discard_restored(&self, path: &Path) -> disk::Result<()> {
        let disk = self.disk();
        if disk.entry(path)?.is_none() {
            return Ok(());
        }

        // Without its first segment, no later start continues it.
        let mut files = disk.list(path)?;
        files.sort_by_key(|file| file_names::offset_of(&file.name, file_names::LOG).unwrap_or(Offset::MAX));
        for (index, file) in files.iter().enumerate() {
            disk.remove_file(&path.join(&file.name))?;
            if index == 0 {
                disk.sync_dir(path)?;
            }
        }
        disk.remove_dir(path)
    }
}

#[cfg(test)]
mod tests;
