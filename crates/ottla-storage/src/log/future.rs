//! [`FutureLog`]: the copy of a log that moves to another directory (KIP-113). Its owner fills it as a follower would. `handover.rs` has
//! the order of the last steps.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{DirectoryId, Offset, Timestamp, TopicId, TopicPartition};

use super::{Log, LogOpenOptions};
use crate::clean::compaction::CleanerCheckpoint;
use crate::directory::removal::remove_log_folder;
use crate::disk;
use crate::error::{Error, Result};
use crate::formats::fingerprint::Fingerprints;
use crate::formats::marker::Marker;
use crate::formats::survey::Survey;
use crate::handover;
use crate::producers::snapshot_file;
use crate::set_aside::{SetAside, cut_files};
use crate::{DirectoryFailure, FileToken, LogConfig, LogDirectory, LogReader, PartitionFolder, RecoveryReport};

/// The copy of a log in another directory.
#[derive(Debug)]
pub struct FutureLog {
    log: Log,
    directory: Arc<LogDirectory>,
    partition: TopicPartition,
    /// The present path of its folder.
    folder: PathBuf,
    /// The folder of the original.
    source: PathBuf,
}

impl FutureLog {
    /// Creates an empty copy of `original` in `directory`, durably.
    pub fn create(
        original: &LogReader,
        (partition, topic_id): (&TopicPartition, TopicId),
        config: LogConfig,
        directory: Arc<LogDirectory>,
        now: Timestamp,
    ) -> Result<FutureLog> {
        let environment = original.environment();
        let folder = directory.path().join(PartitionFolder::future_name(partition, &*environment.entropy));
        environment.disk.create_dir(&folder)?;
        let options = LogOpenOptions {
            config,
            topic_id: Some(topic_id),
            log_start_offset: original.log_start_offset(),
            recovery_point: Offset::ZERO,
            was_clean: false,
            now,
        };
        let create = || -> Result<Log> {
            let (mut log, _) = Log::open(environment, &folder, options)?;
            Marker::Unfinished(original.log_end_offset()).create(log.disk(), &folder)?;
            log.dirty_files.mark_folder();
            log.sync_now().map(|()| log)
        };
        let log = create().inspect_err(|_| _ = remove_log_folder(&*environment.disk, &folder))?;
        let source = original.shared.segments.load()[0].directory().to_owned();
        Ok(FutureLog { log, directory, partition: partition.clone(), folder, source })
    }

    /// The copy.
    pub fn log(&mut self) -> &mut Log {
        &mut self.log
    }

    /// The directory that the copy is in.
    pub fn directory(&self) -> &Arc<LogDirectory> {
        &self.directory
    }

    /// Marks the folder as the copy of one in the directory `source`, durably.
    pub fn mark(&self, source: DirectoryId) -> Result<()> {
        Ok(handover::mark(self.log.disk(), &self.folder, source)?)
    }

    /// Takes over what the batches of `original`, which ends at the same offset, do not tell: the producers of deleted ones, how far
    /// they are compacted, and the copy epoch.
    pub fn take_state(&mut self, original: &Log) {
        self.log.producers.clone_from(&original.producers);
        self.log.compacted = original.compacted;
        self.log.copy_epoch = original.copy_epoch;
    }

    /// Closes the marked and complete copy, gives it the partition's name, durably, and opens it under that name. The directory's
    /// checkpoints must have its offsets. After an error it can only be discarded.
    pub fn take_name(&mut self, now: Timestamp) -> Result<Log> {
        let original = Survey::read(self.log.disk(), &self.source)?;
        Marker::remove_all(self.log.disk(), &self.folder, |marker| matches!(marker, Marker::Unfinished(_)))?;
        cut_files::copy_all(self.log.disk(), &self.source, &self.folder)?;
        Marker::LogStart(self.log.segments()[0].base_offset()).create(self.log.disk(), &self.folder)?;
        Fingerprints::mark_as_current(self.log.disk(), &self.folder);
        for loss in &original.losses {
            loss.create(self.log.disk(), &self.folder)?;
        }
        self.log.dirty_files.mark_folder();
        if !original.journal.is_empty() {
            // A replay takes a directory without a marker for one that has lost it.
            self.log.join_journal();
        }
        if self.log.compacted != CleanerCheckpoint::NONE {
            // Only closed segments count as compacted.
            self.log.roll(now)?;
            self.log.compacted.write(self.log.disk(), &self.folder)?;
        }
        if let Some(epoch) = self.log.copy_epoch {
            self.log.set_copy_epoch(epoch)?;
        }
        self.log.set_has_evicted(original.has_evicted)?;
        self.log.close()?;
        // Closing keeps a snapshot that the copy has at its end, which lacks the producers that were taken over.
        let end = self.log.log_end_offset();
        let snapshot = snapshot_file::write(self.log.disk(), &self.folder, end, &self.log.producers)?;
        self.log.dirty_files.add_file(snapshot);
        self.log.close()?;
        self.log.on_checkpointed(self.log.recovery_point())?;
        let folder = self.directory.partition_path(&self.partition);
        self.log.release_files();
        self.log.disk().rename(&self.folder, &folder)?;
        self.folder = folder;
        self.directory.sync_names()?;
        let offsets = |log: &Log| (log.log_start_offset(), log.durable_offset());
        let (log_start_offset, recovery_point) = offsets(&self.log);
        let config = self.log.config.clone();
        let topic_id = self.log.topic_id();
        let options = LogOpenOptions { config, topic_id, log_start_offset, recovery_point, was_clean: true, now };
        let (log, recovered) = Log::open(&self.log.environment, &self.folder, options)?;
        if recovered != RecoveryReport::default() || offsets(&log) != offsets(&self.log) {
            return Err(Error::invalid_file(&self.folder, "it does not read back as it was written"));
        }
        Ok(log)
    }

    /// Keeps the copy as a stray directory, durably, because the original may have lost records. Returns its path.
    pub fn set_aside(mut self) -> Result<PathBuf> {
        self.log.sync_now()?;
        Ok(self.directory.set_copy_aside(&self.folder, true, &*self.log.environment.entropy)?)
    }

    /// True once the switch has begun to put the copy in the original's place.
    pub fn has_taken_name(&self) -> bool {
        self.folder == self.directory.partition_path(&self.partition)
    }

    /// See [`LogDirectory::hold_copy`].
    pub fn hold(self, end: Offset) -> Result<SetAside> {
        Ok(self.directory.hold_copy(&self.folder, end, &*self.log.environment.entropy)?)
    }

    /// Removes the copy, durably. If it cannot get rid of the partition's name, the directory goes offline, so the caller must not hold a
    /// partition's lock.
    pub fn discard(self) -> disk::Result<()> {
        let FutureLog { log, directory, partition, mut folder, .. } = self;
        if folder == directory.partition_path(&partition) {
            // A crash must not leave a part of it under this name, perhaps without the mark.
            let renamed = directory.move_to_delete(&partition, &*log.environment.entropy);
            let renamed = renamed.and_then(|aside| directory.sync_names().map(|()| aside));
            folder = renamed.inspect_err(|error| directory.health().fail(DirectoryFailure::Disk(error.clone())))?;
        }
        remove_log_folder(log.disk(), &folder)?;
        directory.sync_names()
    }
}

impl Log {
    /// Makes everything durable on the caller's thread. For a log that no flusher knows. Errors: `Sync`.
    pub fn sync_now(&mut self) -> Result<()> {
        self.begin_flush().map_or(Ok(()), |plan| self.sync(plan)).map_err(Error::Sync)?;
        self.settle()
    }

    /// Goes on in the files of `copy`. The records are the same, and so is the generation. Readers keep their handles. Does no I/O.
    pub fn continue_in(&mut self, copy: Log, token: &FileToken) {
        assert_eq!(*token.directory(), self.directory, "the move has kept compactions away from this log");
        assert_eq!(copy.durable_offset(), self.log_end_offset(), "the copy has all records on disk");
        self.release_files();
        self.shared.segments.store(copy.segments());
        self.shared.durable_offset.set(copy.durable_offset());
        *self = Log {
            shared: self.shared.clone(),
            config: self.config.clone(),
            epochs: std::mem::take(&mut self.epochs),
            producers: std::mem::take(&mut self.producers),
            ..copy
        };
        self.shared.swaps.fetch_add(1, Ordering::SeqCst);
        self.check_invariants();
    }
}
