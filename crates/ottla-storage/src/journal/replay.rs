//! Replay: writes the journal of the previous run into the segments, before their logs are opened.
//!
//! It can be repeated at any time, because the markers admit only entries whose bytes still belong where they were. It overwrites bytes
//! that look right too: pages that a failed sync has dropped look clean to the kernel.
//!
//! The journal may go only after a replay without errors. By then each partition that may lack records is durably
//! suspect, entries that have lost their place are in a stray directory, and a corrupt journal's files are renamed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ottla_base::{CollectMap as _, Offset, SeededEntropy, TopicPartition, memory};

use super::runs::{Checksum, Overlap, Runs};
use super::scan::{LocatedGroup, Scan};
use super::targets::{Targets, was_deleted};
use super::{Journal, group, paths};
use crate::directory::journal_files::{JournalId, id_in_files};
use crate::disk::file_by_name::FileByName;
use crate::disk::{self, Cause, Disk, File, Open, atomic_write, ensure_dir, sync_together};
use crate::formats::file_names::{self, LOG};
use crate::formats::journal_marker::LogId;
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::stray_notes::REASON;
use crate::formats::truncation_file::read_truncation;
use crate::segment::fingerprint::restore_fingerprints;
use crate::{Checkpoint, DirectoryFailure, Error, LogDirectory, PartitionFolder, mark_lacking};

/// The bytes that are collected before they are written. Each segment is then opened once for many entries.
const COLLECTED_MAX: usize = 32 << 20;

/// The outcome of a replay.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Replayed {
    /// The bytes that were written to segments.
    pub bytes: u64,
    /// True if a group that had been synced is damaged or missing. Any log of the directory may then lack
    /// acknowledged records, so the directory is [marked](LogDirectory::is_old_copy).
    pub is_damaged: bool,
    /// The stray directories with entries whose marker, segment or directory is missing.
    pub set_aside: BTreeSet<PathBuf>,
    /// The partitions that may lack a part of the journal because of an error. Their logs must not be opened, and the journal must stay.
    pub failed: BTreeMap<TopicPartition, disk::Error>,
    /// The error that has ended the replay for all partitions. The journal must stay, even if there are none.
    pub error: Option<disk::Error>,
}

impl Journal {
    /// Writes the journal that the previous run has left in `directory`, if any, into the segments of `partitions`, and syncs them. None of
    /// their logs may be open. A failed sync takes the directory offline.
    pub fn replay(directory: &LogDirectory, partitions: &[TopicPartition]) -> Replayed {
        replay(directory, partitions).unwrap_or_else(|error| Replayed {
            failed: partitions.iter().map(|partition| (partition.clone(), error.clone())).collect_map(),
            error: Some(error),
            ..Replayed::default()
        })
    }
}

fn replay(directory: &LogDirectory, partitions: &[TopicPartition]) -> disk::Result<Replayed> {
    let disk = &**directory.disk();
    let named = directory.journal_id();
    let mut scan = named.map_or(Ok(Scan::default()), |id| Scan::run(disk, &paths(directory), id))?;
    // A journal that the manifest does not name is either left over from its removal, or the manifest was lost.
    let in_files = if scan.groups.is_empty() { id_in_files(disk, directory.path())? } else { None };
    let Some(id) = in_files.or(named) else {
        if has_only_partitions_left(directory, partitions)? {
            directory.mark_old_copy()?;
        }
        return Ok(Replayed::default());
    };
    if Some(id) != named {
        scan.groups = Scan::run(disk, &paths(directory), id)?.groups;
    }
    let targets = Targets::list(directory, partitions)?;
    let mut replay = Replay {
        directory,
        disk,
        id,
        targets: &targets,
        written: BTreeMap::new(),
        suspects: BTreeSet::new(),
        strays: BTreeMap::new(),
        has_unexplained_entries: false,
        outcome: Replayed { is_damaged: scan.is_damaged, failed: targets.failed.clone(), ..Replayed::default() },
    };
    replay.place_groups(scan.groups)?;
    replay.sync()?;
    replay.mark_lackings(partitions);
    // The journal is newer than the files around it, as under an unpacked backup, and does not have all that they lack.
    let is_overwritten = Some(id) != named && !replay.suspects.is_empty();
    if replay.outcome.is_damaged || is_overwritten {
        directory.mark_old_copy()?;
    }
    if replay.has_unexplained_entries {
        tracing::warn!(
            code = "journal-corrupt",
            directory = %directory.path().display(),
            "journal has records of an unknown partition; keeping its files"
        );
    }
    if (replay.outcome.is_damaged || replay.has_unexplained_entries) && replay.outcome.failed.is_empty() {
        replay.keep_files()?;
    }
    Ok(replay.outcome)
}

/// True if logs have used a journal, and all files are gone that would tell whether they still need it.
fn has_only_partitions_left(directory: &LogDirectory, partitions: &[TopicPartition]) -> disk::Result<bool> {
    let manifest = directory.manifest();
    let has_rows = !manifest.header.has_lost_recovery_points || !manifest.rows.is_empty();
    if directory.clean_shutdown().is_some() || has_rows {
        return Ok(false);
    }

    Ok(partitions.iter().any(|partition| directory.survey(partition).is_ok_and(|survey| !survey.journal.is_empty())))
}

struct Replay<'a> {
    directory: &'a LogDirectory,
    disk: &'a dyn Disk,
    id: JournalId,
    targets: &'a Targets,
    written: BTreeMap<PathBuf, Vec<Checksum>>,
    suspects: BTreeSet<&'a TopicPartition>,
    /// The stray directory of each log of which something was set aside.
    strays: BTreeMap<LogId, PathBuf>,
    /// True if entries have no directory, and nothing tells if it was deleted or lost.
    has_unexplained_entries: bool,
    outcome: Replayed,
}

impl<'a> Replay<'a> {
    fn place_groups(&mut self, groups: Vec<LocatedGroup>) -> disk::Result<()> {
        let mut collected = BTreeMap::<_, Runs>::new();
        let mut collected_bytes = 0;
        let mut buffer = Vec::new();
        for LocatedGroup { header, file, position } in groups {
            if group::read(&*file, position, self.id, &mut buffer)? != Some(header) {
                self.outcome.is_damaged = true;
                continue;
            }
            for entry in group::entries(&buffer) {
                collected.entry((entry.log_id, entry.base_offset)).or_default().push(&entry);
            }
            collected_bytes += buffer.len();
            if collected_bytes >= memory::scaled(COLLECTED_MAX) {
                self.place(std::mem::take(&mut collected))?;
                collected_bytes = 0;
            }
        }
        self.place(collected)
    }

    fn place(&mut self, collected: BTreeMap<(LogId, Offset), Runs>) -> disk::Result<()> {
        let is_named = self.directory.journal_id() == Some(self.id);
        for (segment @ (log_id, base_offset), runs) in collected {
            let Some(targets) = self.targets.marked.get(&log_id) else {
                self.place_unmarked(segment, &runs)?;
                continue;
            };
            for target in targets.iter().filter(|target| base_offset >= target.from) {
                let may_overwrite = is_named && !target.is_ambiguous;
                if let Err(error) = self.place_in(&target.partition, segment, &runs, may_overwrite) {
                    self.outcome.failed.insert(target.partition.clone(), error);
                }
            }
        }
        Ok(())
    }

    /// Writes `runs` into their segment, or sets them aside.
    fn place_in(
        &mut self,
        partition: &'a TopicPartition,
        (log_id, base_offset): (LogId, Offset),
        runs: &Runs,
        may_overwrite: bool,
    ) -> disk::Result<()> {
        let folder = self.directory.partition_path(partition);
        let path = file_names::path(&folder, base_offset, LOG);
        let reason = match self.disk.entry(&path)? {
            None if was_deleted(self.disk, &folder, base_offset)? => return Ok(()),
            None if may_overwrite && runs.begin_segment() && self.is_new_segment(partition, base_offset)? => {
                self.directory.ballast().with_room(|| self.disk.open(&path, Open::CreateIfMissing))?;
                return self.restore(&folder, base_offset, runs);
            }
            None => {
                // The checkpoints may be older than the segment.
                let log_start = self.directory.manifest().offset(Checkpoint::LogStartOffset, partition);
                let first = base_offset.max(log_start.unwrap_or_default());
                let loss = Loss { offsets: first..first + 1, state: LossState::Pending };
                self.directory.ballast().with_room(|| loss.create(self.disk, &folder))?;
                "the journal had records for a missing segment"
            }
            Some(_) if may_overwrite || runs.overlap(self.disk, &path)? == Overlap::Complete => {
                return self.restore(&folder, base_offset, runs);
            }
            Some(_) => {
                self.record_lost_end(partition, base_offset, runs)?;
                "the journal had records that may be outdated, and that the segment lacks"
            }
        };
        self.suspects.insert(partition);
        self.set_aside(partition, log_id, runs, reason)
    }

    /// True if a roll has begun the segment at `base_offset`, and nothing shows that its name was ever durable. The journal then has all of
    /// its durable records. Otherwise somebody has removed it, perhaps with records that were synced directly.
    fn is_new_segment(&self, partition: &TopicPartition, base_offset: Offset) -> disk::Result<bool> {
        let survey = self.directory.survey(partition)?;
        let checkpointed = self.directory.manifest().offset(Checkpoint::RecoveryPoint, partition).unwrap_or_default();
        let recovery_point = read_truncation(self.disk, &survey)?.map_or(checkpointed, |it| it.min(checkpointed));

        let follows_another = survey.offsets_of(LOG).any(|other| other < base_offset);
        Ok(follows_another && survey.flushed.iter().chain([&recovery_point]).all(|end| *end <= base_offset))
    }

    /// Writes `runs` into their segment. If they have its first batches, the crash may also have lost the files that vouch for those.
    fn restore(&mut self, folder: &Path, base_offset: Offset, runs: &Runs) -> disk::Result<()> {
        self.write(file_names::path(folder, base_offset, LOG), runs)?;
        let fingerprint = || restore_fingerprints(self.disk, folder, base_offset, |position| runs.contain(position));
        self.directory.ballast().with_room(fingerprint)
    }

    /// Sets `runs` aside if their marker may have been lost. They change no segment, because their owner is a guess.
    fn place_unmarked(&mut self, (log_id, base_offset): (LogId, Offset), runs: &Runs) -> disk::Result<()> {
        let targets = self.targets;
        let mut owner = None;
        for partition in &targets.unmarked {
            let path = file_names::path(&self.directory.partition_path(partition), base_offset, LOG);
            match runs.overlap(self.disk, &path)? {
                // The bytes may be only in the page cache.
                Overlap::Complete => self.write(path, runs)?,
                Overlap::Incomplete => {
                    self.record_lost_end(partition, base_offset, runs)?;
                    self.suspects.insert(partition);
                    owner = Some(partition);
                }
                Overlap::Unrelated => {}
            }
        }
        let reason = "the journal had records without a marker or directory; they may belong to another partition";
        match (owner.or(targets.missing.first()), self.strays.get(&log_id)) {
            (Some(partition), _) => self.set_aside(partition, log_id, runs, reason),
            (None, Some(stray)) => runs.write_apart(self.disk, stray),
            (None, None) => {
                self.has_unexplained_entries |= !targets.knows_missing;
                Ok(())
            }
        }
    }

    /// Keeps `partition` from issuing the offsets of `runs` again. Its checkpoints may be as old as its segment.
    fn record_lost_end(&self, partition: &TopicPartition, base_offset: Offset, runs: &Runs) -> disk::Result<()> {
        let folder = self.directory.partition_path(partition);
        let len = disk::file_len(self.disk, &file_names::path(&folder, base_offset, LOG))?.unwrap_or(0);
        let Some(offsets) = runs.offsets_beyond(len) else { return Ok(()) };

        let loss = Loss { offsets, state: LossState::Pending };
        self.directory.ballast().with_room(|| loss.create(self.disk, &folder))?;
        self.disk.sync_dir(&folder)
    }

    fn write(&mut self, path: PathBuf, runs: &Runs) -> disk::Result<()> {
        self.directory.ballast().with_room(|| runs.write_into(self.disk, &path))?;
        self.outcome.bytes += runs.size_in_bytes();
        self.written.entry(path).or_default().extend(runs.checksums());
        Ok(())
    }

    fn set_aside(&mut self, partition: &TopicPartition, log_id: LogId, runs: &Runs, reason: &str) -> disk::Result<()> {
        // A repeated replay arrives at the same name.
        let name = PartitionFolder::stray_name(partition, &SeededEntropy::new(self.id.0 ^ log_id.0));
        let stray = self.strays.entry(log_id).or_insert_with(|| self.directory.path().join(name));
        self.directory.ballast().with_room(|| {
            ensure_dir(self.disk, stray)?;
            atomic_write(self.disk, &stray.join(REASON), format!("{reason}\n").as_bytes())?;
            runs.write_apart(self.disk, stray)
        })?;
        self.outcome.set_aside.insert(stray.clone());
        Ok(())
    }

    /// Syncs the segments, and the names that the replay has gone by: if only the process has crashed, a deletion may not be durable yet.
    fn sync(&mut self) -> disk::Result<()> {
        let confirmed = |(path, checksums): (PathBuf, Vec<Checksum>)| {
            let has_all =
                move |file: &dyn File| checksums.iter().try_fold(true, |all, it| Ok(all && it.matches(file)?));
            FileByName::with_read_back(self.directory.disk().clone(), path, has_all)
        };
        let files: Vec<_> = std::mem::take(&mut self.written).into_iter().map(confirmed).collect();
        let folders = self.targets.marked.values().flatten().map(|it| self.directory.partition_path(&it.partition));
        let folders: Vec<_> = folders.chain([self.directory.path().to_owned()]).collect();
        sync_together(self.disk, &**self.directory.file_system(), &files, &folders).inspect_err(|error| {
            if !error.is_out_of_descriptors() {
                self.directory.health().fail(DirectoryFailure::SyncFailed(error.clone()));
            }
        })
    }

    fn mark_lackings(&mut self, partitions: &'a [TopicPartition]) {
        if self.outcome.is_damaged {
            self.suspects.extend(partitions);
        }
        for partition in &self.suspects {
            let folder = self.directory.partition_path(partition);
            if let Err(error) = self.directory.ballast().with_room(|| mark(self.disk, &folder)) {
                self.outcome.failed.insert((*partition).clone(), error);
            }
        }
    }

    /// Renames the files of a corrupt journal, durably. Its corrupt groups may still have intact batches.
    fn keep_files(&self) -> disk::Result<()> {
        for path in paths(self.directory) {
            let Some(len) = disk::file_len(self.disk, &path)?.filter(|len| *len > 0) else { continue };
            // This frees the disk space that was reserved behind the end.
            self.disk.open(&path, Open::Write)?.set_len(len)?;
            self.disk.rename(&path, &path.with_extension(format!("{:016x}.damaged", self.id.0)))?;
        }
        self.directory.sync_names()
    }
}

fn mark(disk: &dyn Disk, folder: &Path) -> disk::Result<()> {
    mark_lacking(disk, folder).map_err(|error| match error {
        Error::Disk(error) | Error::Sync(error) => error,
        _ => disk::Error::new("read the topic id of", folder, Cause::Corrupt),
    })
}
