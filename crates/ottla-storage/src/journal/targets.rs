//! [`Targets`]: the partitions that a journal's entries belong to, and the signs of a fault in their directories.
//!
//! Most entries that no marker admits were voided on purpose. A fault leaves one of these signs:
//!
//! | lost | sign |
//! |---|---|
//! | a marker | the directory has none, although a truncation only renames it |
//! | a segment | it is not before all others, or has left its index behind, unlike one that retention has deleted |
//! | a directory | the manifest names the partition, and no directory has its name, not even one deleted just now |

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ottla_base::{Offset, TopicPartition};

use crate::directory::shared_files::separate_partition;
use crate::disk::{self, Disk};
use crate::formats::file_names::{DELETED, LOG, OFFSET_INDEX, offset_of};
use crate::formats::journal_marker::{LogId, Marker};
use crate::formats::survey::Survey;
use crate::{Checkpoint, LogDirectory, PartitionFolder};

/// The markers of a log directory.
#[derive(Default)]
pub(super) struct Targets {
    /// The log ids that any directory has a marker of, each with those of the replayed partitions that have it.
    pub(super) marked: BTreeMap<LogId, Vec<Target>>,
    /// The replayed partitions without a marker.
    pub(super) unmarked: Vec<TopicPartition>,
    /// The partitions whose directory has disappeared.
    pub(super) missing: Vec<TopicPartition>,
    /// False if the manifest is lost too, so that any directory may have disappeared.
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
    /// Lists the markers for a replay into `partitions`, and gives those their own copies of shared files.
    pub(super) fn list(directory: &LogDirectory, partitions: &[TopicPartition]) -> disk::Result<Targets> {
        let disk = &**directory.disk();
        let replayed: BTreeSet<_> = partitions.iter().collect();
        let manifest = directory.manifest();
        let mut targets = Targets { knows_missing: !manifest.header.has_lost_recovery_points, ..Targets::default() };
        let mut missing: BTreeSet<_> = manifest.offsets(Checkpoint::RecoveryPoint).map(|(name, _)| name).collect();
        for entry in disk.list(directory.path())?.iter().filter(|entry| entry.is_dir) {
            let Some(kind) = PartitionFolder::parse(&entry.name) else { continue };
            let holder = match &kind {
                PartitionFolder::Live(partition) => Some(partition.clone()),
                _ if manifest.header.deleted.contains(&entry.name) => None,
                _ => PartitionFolder::deleted_partition(&entry.name),
            };
            holder.iter().for_each(|partition| _ = missing.remove(partition));

            let survey = Survey::read(disk, &directory.path().join(&entry.name));
            for marker in survey.iter().flat_map(|survey| &survey.journal) {
                targets.marked.entry(marker.log_id).or_default();
            }
            if let PartitionFolder::Live(partition) = kind
                && replayed.contains(&partition)
            {
                let separated = survey.and_then(|survey| separate_partition(disk, &survey).map(|()| survey.journal));
                targets.add(partition, separated);
            }
        }
        targets.missing = missing.into_iter().cloned().collect();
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
