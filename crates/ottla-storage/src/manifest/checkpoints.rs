//! [`CheckpointFiles`]: Kafka's checkpoints, which are the manifest's witnesses and its last resort. **This shapes bytes on disk.**

use std::collections::BTreeMap;
use std::path::Path;

use ottla_base::{CollectMap as _, Offset, TopicPartition};

use super::content::{Checkpoint, Manifest};
use crate::disk::{self, Disk, atomic_write_all, read_file};
use crate::formats::checkpoint_file::{self, CHECKPOINT_LEN_MAX};

pub(crate) type Offsets = BTreeMap<TopicPartition, Offset>;

/// The checkpoints in one log directory. A failed read is an error, and a corrupt file counts as missing.
#[derive(Clone, Copy)]
pub(crate) struct CheckpointFiles<'a> {
    pub(crate) disk: &'a dyn Disk,
    pub(crate) directory: &'a Path,
}

impl CheckpointFiles<'_> {
    /// Gives `manifest` the recovery points and the high watermarks.
    pub(crate) fn add_ends(self, manifest: &mut Manifest) -> disk::Result<()> {
        let recovery_points = self.read(Checkpoint::RecoveryPoint.file_name())?;
        manifest.header.has_lost_recovery_points = recovery_points.is_none();
        for (name, offset) in recovery_points.unwrap_or_default() {
            manifest.rows.entry(name).or_default().recovery_point = Some(offset);
        }

        for (name, offset) in self.read(Checkpoint::HighWatermark.file_name())?.unwrap_or_default() {
            manifest.rows.entry(name).or_default().high_watermark = Some(offset);
        }
        Ok(())
    }

    /// Gives `manifest` the log start offsets, as unconfirmed ones.
    pub(crate) fn add_log_starts(self, manifest: &mut Manifest) -> disk::Result<()> {
        for (name, offset) in self.read(Checkpoint::LogStartOffset.file_name())?.unwrap_or_default() {
            manifest.set_unconfirmed_start(name, offset);
        }
        Ok(())
    }

    /// The offsets in the file `name`; `None` if that is missing or corrupt.
    pub(crate) fn read(self, name: &str) -> disk::Result<Option<Offsets>> {
        let path = self.directory.join(name);
        let Some(bytes) = read_file(self.disk, &path, CHECKPOINT_LEN_MAX)? else { return Ok(None) };
        let decoded = checkpoint_file::decode_offsets(&bytes).inspect_err(|problem| {
            tracing::warn!(code = "checkpoint-invalid", file = %path.display(), %problem, "ignored invalid checkpoint");
        });
        Ok(decoded.ok())
    }

    /// Writes the `checkpoints` of `manifest`, durably.
    pub(super) fn write(self, manifest: &Manifest, checkpoints: &[Checkpoint]) -> disk::Result<()> {
        let file = |checkpoint: &Checkpoint| {
            let offsets = manifest.offsets(*checkpoint).map(|(name, offset)| (name.clone(), offset));
            (checkpoint.file_name().to_owned(), checkpoint_file::encode_offsets(&offsets.collect_map()))
        };
        atomic_write_all(self.disk, self.directory, &Vec::from_iter(checkpoints.iter().map(file)))
    }
}
