//! The file `.recovery_points`: a hidden copy of `recovery-point-offset-checkpoint`.
//!
//! Whoever removes or restores a partition's files tends to do the same to the checkpoints, which are the evidence that the
//! log was longer. This copy may lag behind, but it is lowered first, so it never names records that were removed on purpose.
//!
//! It has the [format of the checkpoints](checkpoint_file). An older version [removes it](SpareFile).

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, Offset, TopicPartition};

use super::spare_file::SpareFile;
use super::{LogDirectory, ReplaceError};
use crate::disk;
use crate::formats::checkpoint_file;

pub(super) const FILE_NAME: &str = ".recovery_points";

type Offsets = BTreeMap<TopicPartition, Offset>;

/// The spare of the recovery points of one log directory. Its methods block.
#[derive(Debug)]
pub struct SpareRecoveryPoints {
    file: SpareFile,
    /// `None` if the file is unreadable, and after a failed write.
    on_file: Option<Offsets>,
}

impl SpareRecoveryPoints {
    /// Reads the file of `directory`.
    pub fn read(directory: &LogDirectory) -> SpareRecoveryPoints {
        let file = SpareFile::find(directory, FILE_NAME);
        let on_file = file
            .read(directory)
            .ok()
            .and_then(|bytes| checkpoint_file::decode_offsets(&bytes.unwrap_or_default()).ok());
        SpareRecoveryPoints { file, on_file }
    }

    /// Gives the file its permanent name. No older version may use the directory afterwards.
    pub fn make_permanent(&mut self, directory: &LogDirectory) -> disk::Result<()> {
        self.file.make_permanent(directory)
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

    /// True if a partition has records by the checkpointed `offsets`, and none by the spare.
    pub fn lacks_any(&self, offsets: &Offsets) -> bool {
        let is_known = |name| self.on_file.as_ref().and_then(|spare| spare.get(name)) > Some(&Offset::ZERO);
        offsets.iter().any(|(name, offset)| *offset > Offset::ZERO && !is_known(name))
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
        self.file.replace(directory, &checkpoint_file::encode_offsets(offsets))?;
        self.on_file = Some(offsets.clone());
        Ok(())
    }
}
