//! The file `.recovery_points.tmp`: a hidden copy of `recovery-point-offset-checkpoint`.
//!
//! Whoever removes or restores a partition's files tends to do the same to the checkpoints, which are the evidence that the
//! log was longer. This copy may lag behind, but it is lowered first, so it never names records that were removed on purpose.
//!
//! It has the [format of the checkpoints](checkpoint_file). Its suffix makes an older version, which would not keep it
//! current, remove it at startup.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, Offset, TopicPartition};

use super::{LogDirectory, ReplaceError};
use crate::disk::read_file;
use crate::formats::checkpoint_file::{self, CHECKPOINT_LEN_MAX};

pub(super) const FILE_NAME: &str = ".recovery_points.tmp";

type Offsets = BTreeMap<TopicPartition, Offset>;

/// The spare of the recovery points of one log directory. Its methods block.
#[derive(Debug)]
pub struct SpareRecoveryPoints {
    /// `None` if the file is unreadable, and after a failed write.
    on_file: Option<Offsets>,
}

impl SpareRecoveryPoints {
    /// Reads the file of `directory`.
    pub fn read(directory: &LogDirectory) -> SpareRecoveryPoints {
        let read = read_file(&*directory.disk, &directory.path.join(FILE_NAME), CHECKPOINT_LEN_MAX);
        let on_file = read.ok().and_then(|bytes| checkpoint_file::decode_offsets(&bytes.unwrap_or_default()).ok());
        SpareRecoveryPoints { on_file }
    }

    /// Raises the checkpointed `offsets` to those of the spare. Returns true if the checkpoint was behind.
    pub fn apply(&self, offsets: &mut Offsets) -> bool {
        let mut has_raised = false;
        for (partition, spare) in self.on_file.iter().flatten() {
            if offsets.get(partition) < Some(spare) {
                offsets.insert(partition.clone(), *spare);
                has_raised = true;
            }
        }
        has_raised
    }

    /// Makes sure, durably, that the spare is not ahead of the `offsets` that are about to be checkpointed.
    pub fn lower_to(&mut self, directory: &LogDirectory, offsets: &Offsets) -> Result<(), ReplaceError> {
        let Some(on_file) = &self.on_file else { return self.write(directory, &Offsets::new()) };
        if on_file.iter().all(|(partition, spare)| offsets.get(partition) >= Some(spare)) {
            return Ok(());
        }

        // No entry rises, or a crash before the checkpoint's write would make that look outdated.
        let lowered = on_file.iter().filter_map(|(name, spare)| Some((name.clone(), *offsets.get(name)?.min(spare))));
        self.write(directory, &lowered.collect_map())
    }

    /// Gives the spare the checkpointed `offsets`, durably.
    pub fn write(&mut self, directory: &LogDirectory, offsets: &Offsets) -> Result<(), ReplaceError> {
        if self.on_file.as_ref() == Some(offsets) {
            return Ok(());
        }

        self.on_file = None;
        directory.replace_file(FILE_NAME, &checkpoint_file::encode_offsets(offsets))?;
        self.on_file = Some(offsets.clone());
        Ok(())
    }
}
