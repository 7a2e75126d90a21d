//! [`Staging`]: copies the intact batches of a stray into a new log, which gets its own indexes, epochs and producers.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_base::{Entropy, LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};

use super::{STEP_BYTES, StagedLog, StraySource};
use crate::directory::removal::remove_log_folder;
use crate::error::Result;
use crate::{Log, LogConfig, LogDirectory, LogEnvironment, LogOpenOptions, PartitionFolder};

/// An unfinished copy. Its directory is named as a deleted one, so that a start removes it.
pub struct Staging {
    directory: Arc<LogDirectory>,
    source: StraySource,
    log: Log,
    unfinished: PathBuf,
    staged: StagedLog,
}

impl Staging {
    /// Begins a copy of `source`, which is to lead `partition` in `leader_epoch`. Errors: `Disk`.
    pub fn begin(
        directory: Arc<LogDirectory>,
        mut source: StraySource,
        (partition, topic_id): (&TopicPartition, TopicId),
        leader_epoch: LeaderEpoch,
        entropy: Arc<dyn Entropy>,
        now: Timestamp,
    ) -> Result<Staging> {
        let path = directory.path().join(PartitionFolder::stray_name(partition, &*entropy));
        let unfinished = PartitionFolder::deleted_stray(&path);
        let start = source.content().offsets.start;
        let options = LogOpenOptions {
            config: LogConfig::default(),
            topic_id: Some(topic_id),
            // The log start may lie inside the first batch.
            log_start_offset: source.peek()?.map_or(start, |(header, _)| header.base_offset.min(start)),
            recovery_point: Offset::ZERO,
            was_clean: false,
            now,
        };
        directory.disk().create_dir(&unfinished)?;
        let environment = LogEnvironment::new(directory.disk().clone(), entropy, 4);
        let (log, _) = Log::open(&environment, &unfinished, options)?;
        let staged = StagedLog {
            path,
            source: source.path.strip_prefix(directory.path()).unwrap_or(&source.path).to_owned(),
            topic_id,
            partition: partition.partition,
            leader_epoch,
            offsets: start..start,
        };
        Ok(Staging { directory, source, log, unfinished, staged })
    }

    /// Copies some more batches. After the last one it returns the log, which is durable then. After an error, the
    /// caller abandons the copy.
    pub fn step(&mut self, now: Timestamp) -> Result<Option<StagedLog>> {
        let step_end = self.source.content().bytes + STEP_BYTES;
        while self.source.content().bytes < step_end {
            let Some((_, bytes)) = self.source.peek()? else { return self.finish().map(Some) };
            self.directory.space_guard().admit(bytes.len(), now)?;
            self.log.append_replicated(bytes, now)?;
            self.source.consume();
        }
        self.log.sync_now()?;
        Ok(None)
    }

    /// The number of transactions that the copied batches leave open.
    pub fn open_transactions(&self) -> usize {
        self.log.active_producers().iter().filter(|producer| producer.transaction.is_some()).count()
    }

    /// Removes the copy, if it is unfinished.
    pub fn abandon(self) {
        let _ = remove_log_folder(&**self.directory.disk(), &self.unfinished);
    }

    fn finish(&mut self) -> Result<StagedLog> {
        // A replay takes a directory without a marker for one that has lost it.
        self.log.join_journal();
        self.log.close()?;
        self.staged.offsets.end = self.log.log_end_offset();
        self.directory.add_staged(&self.unfinished, self.staged.clone())?;
        Ok(self.staged.clone())
    }
}
