//! [`Checkpoints`]: the checkpointed offsets of all partitions of a log directory, by partition name.
//!
//! If a topic is deleted and created again, the names of its partitions pass to new logs. The offsets of the old log must never be
//! applied to the new one: the old log start offset would hide records, and the old recovery point and high watermark would vouch for
//! records that no sync has covered. So the entries of a name are removed, durably, before a log of that name is created. Offsets are
//! gathered under the same lock under which they are written, so that no outdated offsets are written later.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::task::Wake;

use ottla_base::{Offset, TopicPartition};
use ottla_replica::Partition;
use ottla_storage::directory::log_start_limits::LogStartLimits;
use ottla_storage::directory::spare_recovery_points::SpareRecoveryPoints;
use ottla_storage::disk::{self, Open};
use ottla_storage::{Checkpoint, CheckpointError, DirectoryFailure, LogDirectory, ReplaceError};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// One offset for each partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, Offset>;

const ALL: [Checkpoint; 3] = [Checkpoint::RecoveryPoint, Checkpoint::LogStartOffset, Checkpoint::HighWatermark];

/// An empty file that outlasts the loss of all partitions with their checkpoints. It follows the first recovery point.
pub(crate) const USED_FILE: &str = ".has_had_logs";

/// The checkpoint files of one log directory. Reading and writing them blocks.
#[derive(Debug)]
pub(crate) struct Checkpoints {
    directory: Arc<LogDirectory>,
    /// Locked while a file is written.
    files: Mutex<BTreeMap<Checkpoint, CheckpointFile>>,
    /// Partitions whose log exists and could not be opened: their entries stay as they are. This is never locked while waiting for the
    /// disk, because partitions of other directories are looked up here, too, and must not wait for a disk that hangs.
    unopened: Mutex<BTreeSet<TopicPartition>>,
    /// Partitions that are about to move here. Their entries stay as they are, too.
    arriving: Mutex<BTreeSet<TopicPartition>>,
    were_lost: bool,
}

/// The content of one checkpoint file.
#[derive(Debug, Default)]
struct CheckpointFile {
    offsets: Offsets,
    /// True if the file may hold other offsets, as after a failed write.
    is_in_doubt: bool,
    /// Only the log start offsets have them.
    limits: Option<LogStartLimits>,
    /// The log start offsets above zero that the start has found without limits, and that have not changed since.
    unconfirmed: Offsets,
    /// Only the recovery points have one.
    spare: Option<SpareRecoveryPoints>,
    /// True once this run has created [`USED_FILE`].
    is_use_marked: bool,
}

/// The signal of partitions, which know no runtime, that a log start should be checkpointed.
#[derive(Debug, Default)]
pub(super) struct LogStartSignal(pub(super) Notify);

impl Wake for LogStartSignal {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

impl Checkpoints {
    /// Reads the checkpoint files. A corrupt one is ignored. A failed read takes the directory offline, so that the file
    /// is not overwritten; no log may be opened then.
    pub(crate) fn read(directory: Arc<LogDirectory>) -> Checkpoints {
        let read = |checkpoint| {
            let mut offsets = directory.read_checkpoint(checkpoint).unwrap_or_else(|error| {
                if let CheckpointError::Disk(error) = error {
                    directory.health().fail(DirectoryFailure::Disk(error));
                } else {
                    tracing::warn!(code = "checkpoint-invalid", %error, "ignored invalid checkpoint");
                }
                Offsets::new()
            });
            let limits = (checkpoint == Checkpoint::LogStartOffset).then(|| LogStartLimits::read(&directory));
            let has_lowered = limits.as_ref().is_some_and(|limits| limits.apply(&directory, &mut offsets));
            let lacks_limits = limits.as_ref().is_some_and(|limits| !limits.are_known());
            let mut unconfirmed = if lacks_limits { offsets.clone() } else { Offsets::new() };
            unconfirmed.retain(|_, offset| *offset > Offset::ZERO);
            let is_in_doubt = has_lowered || !unconfirmed.is_empty();
            (checkpoint, CheckpointFile { offsets, is_in_doubt, limits, unconfirmed, ..CheckpointFile::default() })
        };
        let mut files = BTreeMap::from(ALL.map(read));
        let recovery_points = files.entry(Checkpoint::RecoveryPoint).or_default();
        // Being in doubt, the file is written before the first log is created. So no crash leaves logs without it.
        recovery_points.is_in_doubt = recovery_points.offsets.is_empty() && lacks_recovery_points(&directory);
        let spare = recovery_points.spare.insert(SpareRecoveryPoints::read(&directory));
        if spare.apply(&mut recovery_points.offsets) {
            tracing::warn!(
                code = "checkpoint-invalid",
                directory = %directory.path().display(),
                "recovery points are missing or outdated; using their spare"
            );
            recovery_points.is_in_doubt = true;
        }

        let were_lost = recovery_points.is_in_doubt && has_had_logs(&directory);
        let files = Mutex::new(files);
        Checkpoints { directory, files, unopened: Mutex::default(), arriving: Mutex::default(), were_lost }
    }

    /// True if the directory has had logs, and the file of their recovery points was missing, corrupt or outdated.
    pub(crate) fn were_lost(&self) -> bool {
        self.were_lost
    }

    /// The checkpointed offset of a partition, or zero if there is none.
    pub(crate) fn get(&self, checkpoint: Checkpoint, topic_partition: &TopicPartition) -> Offset {
        self.entry(checkpoint, topic_partition).unwrap_or(Offset::ZERO)
    }

    /// The checkpointed offset of a partition.
    pub(crate) fn entry(&self, checkpoint: Checkpoint, topic_partition: &TopicPartition) -> Option<Offset> {
        self.files.lock().get(&checkpoint)?.offsets.get(topic_partition).copied()
    }

    /// The checkpointed recovery points.
    pub(crate) fn recovery_points(&self) -> Offsets {
        self.files.lock().get(&Checkpoint::RecoveryPoint).map(|file| file.offsets.clone()).unwrap_or_default()
    }

    /// The checkpointed log start offset of a partition, if it may be another log's.
    pub(crate) fn unconfirmed_log_start(&self, name: &TopicPartition) -> Option<Offset> {
        self.files.lock().get(&Checkpoint::LogStartOffset)?.unconfirmed.get(name).copied()
    }

    /// Drops a log start offset that has turned out to be another log's. The next write drops it from the file.
    pub(crate) fn forget_log_start(&self, name: &TopicPartition) {
        let mut files = self.files.lock();
        let file = files.entry(Checkpoint::LogStartOffset).or_default();
        file.offsets.remove(name);
        file.unconfirmed.remove(name);
    }

    /// Returns true if the checkpoint has an entry for the partition.
    pub(crate) fn contains(&self, checkpoint: Checkpoint, topic_partition: &TopicPartition) -> bool {
        self.entry(checkpoint, topic_partition).is_some()
    }

    /// Writes the offsets that `gather` returns, durably, if they differ from those in the file. Returns true if they did. `gather` must
    /// return the offsets at the time of the call.
    pub(crate) fn replace(
        &self,
        checkpoint: Checkpoint,
        gather: impl FnOnce() -> Offsets,
    ) -> Result<bool, ReplaceError> {
        let mut files = self.files.lock();
        let file = files.entry(checkpoint).or_default();
        // This comes before `gather`: a partition that is opened meanwhile is then in both sets, and not in neither.
        let kept = &*self.unopened.lock() | &*self.arriving.lock();
        let mut offsets = gather();
        for topic_partition in &kept {
            if let Some(offset) = file.offsets.get(topic_partition) {
                offsets.entry(topic_partition.clone()).or_insert(*offset);
            }
        }
        if !file.is_in_doubt && file.offsets == offsets {
            return Ok(false);
        }
        file.write(&self.directory, checkpoint, offsets)?;

        // The spare may lag behind, but without an entry the loss of a young partition would go unnoticed.
        if let Some(spare) = file.spare.as_mut().filter(|spare| spare.lacks_any(&file.offsets)) {
            spare.write(&self.directory, &file.offsets)?;
        }
        Ok(true)
    }

    /// Brings the spare of the recovery points up to date, durably.
    pub(crate) fn write_spare(&self) -> Result<(), ReplaceError> {
        match self.files.lock().get_mut(&Checkpoint::RecoveryPoint) {
            Some(CheckpointFile { spare: Some(spare), offsets, is_in_doubt: false, .. }) => {
                spare.write(&self.directory, offsets)
            }
            _ => Ok(()),
        }
    }

    /// Takes the spares out of reach of a clean-up of temporary files. No older version may use the directory afterwards.
    pub(crate) fn make_spares_permanent(&self) -> disk::Result<()> {
        for file in self.files.lock().values_mut() {
            file.limits.iter_mut().try_for_each(|limits| limits.make_permanent(&self.directory))?;
            file.spare.iter_mut().try_for_each(|spare| spare.make_permanent(&self.directory))?;
        }
        Ok(())
    }

    /// Gives each of `names` a recovery point of zero, durably, unless it has one.
    pub(crate) fn add_new(&self, names: &[&TopicPartition]) -> Result<(), ReplaceError> {
        let mut files = self.files.lock();
        let file = files.entry(Checkpoint::RecoveryPoint).or_default();
        let mut offsets = file.offsets.clone();
        for name in names {
            offsets.entry((*name).clone()).or_default();
        }
        file.write(&self.directory, Checkpoint::RecoveryPoint, offsets)
    }

    /// Removes the partition's entry from every file, durably: a log that is created under this name has nothing to do with the old one.
    pub(crate) fn forget(&self, topic_partition: &TopicPartition) -> Result<(), ReplaceError> {
        let mut files = self.files.lock();
        self.unopened.lock().remove(topic_partition);
        for (checkpoint, file) in &mut *files {
            if file.is_in_doubt || file.offsets.contains_key(topic_partition) {
                let mut offsets = file.offsets.clone();
                offsets.remove(topic_partition);
                file.write(&self.directory, *checkpoint, offsets)?;
            }
        }
        Ok(())
    }

    /// Writes the entries of a partition whose complete copy is about to take its place here, durably. They stay until
    /// [`Checkpoints::end_arrival`].
    pub(crate) fn begin_arrival(&self, partition: &Partition) -> Result<(), ReplaceError> {
        self.write_arriving(&[(partition.topic_partition(), partition)], |partition, checkpoint| match checkpoint {
            Checkpoint::RecoveryPoint => partition.log().log_end_offset(),
            Checkpoint::LogStartOffset => partition.log().local_start().offset(),
            Checkpoint::HighWatermark => partition.high_watermark(),
        })
    }

    /// Like [`Checkpoints::begin_arrival`], for adopted or restored logs with their offsets.
    pub(crate) fn begin_adoption(&self, logs: &[(&TopicPartition, &Range<Offset>)]) -> Result<(), ReplaceError> {
        self.write_arriving(logs, |offsets, checkpoint| match checkpoint {
            Checkpoint::LogStartOffset => offsets.start,
            Checkpoint::RecoveryPoint | Checkpoint::HighWatermark => offsets.end,
        })
    }

    fn write_arriving<L>(
        &self,
        logs: &[(&TopicPartition, &L)],
        offset: impl Fn(&L, Checkpoint) -> Offset,
    ) -> Result<(), ReplaceError> {
        let mut files = self.files.lock();
        self.arriving.lock().extend(logs.iter().map(|(name, _)| (*name).clone()));
        for (checkpoint, file) in &mut *files {
            let mut offsets = file.offsets.clone();
            for &(name, log) in logs {
                offsets.insert(name.clone(), offset(log, *checkpoint));
                if let Some(limits) = &mut file.limits {
                    limits.on_replaced(name);
                }
            }
            file.write(&self.directory, *checkpoint, offsets)?;
        }
        Ok(())
    }

    /// Notes that the partition is one of this directory by now, or will not become one.
    pub(crate) fn end_arrival(&self, topic_partition: &TopicPartition) {
        self.arriving.lock().remove(topic_partition);
    }

    /// Waits for a checkpoint that is being written.
    pub(crate) fn wait_until_idle(&self) {
        drop(self.files.lock());
    }

    /// Marks a partition whose log exists and cannot be opened, or removes the mark. The entries of a marked partition are kept.
    pub(crate) fn set_unopened(&self, topic_partition: &TopicPartition, is_unopened: bool) {
        let mut unopened = self.unopened.lock();
        if is_unopened {
            unopened.insert(topic_partition.clone());
        } else {
            unopened.remove(topic_partition);
        }
    }

    /// Returns true if the partition's log exists and could not be opened.
    pub(crate) fn is_unopened(&self, topic_partition: &TopicPartition) -> bool {
        self.unopened.lock().contains(topic_partition)
    }

    /// The number of partitions whose log exists and could not be opened.
    pub(crate) fn unopened_count(&self) -> usize {
        self.unopened.lock().len()
    }
}

fn has_had_logs(directory: &LogDirectory) -> bool {
    // Hidden files survive `rm -r data/*`, which makes a new directory.
    let is_marked =
        !directory.is_new() && matches!(directory.disk().entry(&directory.path().join(USED_FILE)), Ok(Some(_)));
    is_marked || directory.folders().is_ok_and(|it| !it.live.is_empty())
}

fn lacks_recovery_points(directory: &LogDirectory) -> bool {
    let path = directory.path().join(Checkpoint::RecoveryPoint.file_name());
    matches!(directory.disk().entry(&path), Ok(None))
        || matches!(directory.read_checkpoint(Checkpoint::RecoveryPoint), Err(CheckpointError::Malformed { .. }))
}

impl CheckpointFile {
    fn write(
        &mut self,
        directory: &LogDirectory,
        checkpoint: Checkpoint,
        offsets: Offsets,
    ) -> Result<(), ReplaceError> {
        self.is_in_doubt = true;
        if let Some(limits) = &mut self.limits {
            limits.permit(directory, &offsets)?;
        }
        if let Some(spare) = &mut self.spare {
            spare.lower_to(directory, &offsets)?;
        }
        directory.write_checkpoint(checkpoint, &offsets)?;
        if checkpoint == Checkpoint::RecoveryPoint && !offsets.is_empty() && !self.is_use_marked {
            // The next checkpoint makes it durable.
            self.is_use_marked =
                directory.disk().open(&directory.path().join(USED_FILE), Open::CreateIfMissing).is_ok();
        }
        self.unconfirmed.retain(|name, offset| offsets.get(name) == Some(offset));
        self.offsets = offsets;
        self.is_in_doubt = false;
        Ok(())
    }
}
