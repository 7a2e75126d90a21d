//! [`Targets`]: the partitions that a journal's entries belong to, and the signs of a fault in their directories.
//!
//! Most entries that no marker admits were voided on purpose. A fault leaves one of these signs:
//!
//! | lost | sign |
//! |---|---|
//! | a marker | the directory has none, although a truncation only renames it |
//! | a segment | it is not before all others, or has left its index behind, unlike one that retention has deleted |
//! | a directory | the checkpoint names the partition, and no directory has its name, not even a deleted one |

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ottla_base::{Offset, TopicPartition};

use super::marker::{LogId, Marker};
use crate::disk::{self, Disk};
use crate::formats::file_names::{DELETED, LOG, OFFSET_INDEX, offset_of};
use crate::{Checkpoint, CheckpointError, LogDirectory, PartitionFolder};

/// The markers of a log directory.
#[derive(Default)]
pub(super) struct Targets {
    /// The log ids that any directory has a marker of, each with those of the replayed partitions that have it.
    pub(super) marked: BTreeMap<LogId, Vec<Target>>,
    /// The replayed partitions without a marker.
    pub(super) unmarked: Vec<TopicPartition>,
    /// The partitions whose directory has disappeared.
    pub(super) missing: Vec<TopicPartition>,
    /// False if the checkpoint is missing or corrupt too, so that any directory may have disappeared.
    pub(super) knows_missing: bool,
    /// The replayed partitions whose directory cannot be listed.
    pub(super) failed: BTreeMap<TopicPartition, disk::Error>,
}

/// A partition that admits the entries of a log id.
pub(super) struct Target {
    pub(super) partition: TopicPartition,
    pub(super) from: Offset,
    /// True if it has several markers, as after files were copied into it. Any of them may be outdated.
    pub(super) is_ambiguous: bool,
}

impl Targets {
    /// Lists the markers for a replay into `partitions`.
    pub(super) fn list(directory: &LogDirectory, partitions: &[TopicPartition]) -> disk::Result<Targets> {
        let disk = &**directory.disk();
        let replayed: BTreeSet<_> = partitions.iter().collect();
        let checkpoint = match directory.read_checkpoint(Checkpoint::RecoveryPoint) {
            Ok(offsets) => disk.entry(&directory.path().join(Checkpoint::RecoveryPoint.file_name()))?.map(|_| offsets),
            Err(CheckpointError::Malformed { .. }) => None,
            Err(CheckpointError::Disk(error)) => return Err(error),
        };
        let mut targets = Targets { knows_missing: checkpoint.is_some(), ..Targets::default() };
        let mut missing = checkpoint.unwrap_or_default();
        for entry in disk.list(directory.path())?.iter().filter(|entry| entry.is_dir) {
            let Some(kind) = PartitionFolder::parse(&entry.name) else { continue };
            let name = entry.name.rsplit_once('.').filter(|_| kind == PartitionFolder::Delete);
            if let Some(PartitionFolder::Live(partition)) = PartitionFolder::parse(name.map_or(&entry.name, |it| it.0))
            {
                missing.remove(&partition);
            }
            let markers = Marker::list(disk, &directory.path().join(&entry.name));
            markers.iter().flatten().for_each(|marker| _ = targets.marked.entry(marker.log_id).or_default());
            if let PartitionFolder::Live(partition) = kind
                && replayed.contains(&partition)
            {
                targets.add(partition, markers);
            }
        }
        targets.missing = missing.into_keys().collect();
        Ok(targets)
    }

    fn add(&mut self, partition: TopicPartition, markers: disk::Result<Vec<Marker>>) {
        match markers {
            Err(error) => _ = self.failed.insert(partition, error),
            Ok(markers) if markers.is_empty() => self.unmarked.push(partition),
            Ok(markers) => {
                for Marker { log_id, from } in &markers {
                    let target = Target { partition: partition.clone(), from: *from, is_ambiguous: markers.len() > 1 };
                    self.marked.entry(*log_id).or_default().push(target);
                }
            }
        }
    }
}

/// True if retention has deleted the segment at `base_offset`, which is not in `folder`.
pub(super) fn was_deleted(disk: &dyn Disk, folder: &Path, base_offset: Offset) -> disk::Result<bool> {
    let entries = disk.list(folder)?;
    let has = |suffix: &str| entries.iter().any(|entry| offset_of(&entry.name, suffix) == Some(base_offset));
    let first = entries.iter().find_map(|entry| offset_of(&entry.name, LOG));
    Ok(has(&[LOG, DELETED].concat()) || (first.is_some_and(|first| first > base_offset) && !has(OFFSET_INDEX)))
}
