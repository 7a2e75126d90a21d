//! Replay: writes the journal of the previous run into the segments, before their logs are opened.
//!
//! It can be repeated at any time, because the markers admit only entries whose bytes still belong where they were. It overwrites bytes
//! that look right too: pages that a failed sync has dropped look clean to the kernel.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_base::{Offset, TopicPartition};

use super::group::{self, Entry, Header, PAGE};
use super::marker::{LogId, Marker};
use super::{Journal, JournalId, paths};
use crate::disk::file_by_name::FileByName;
use crate::disk::{self, File, Open, sync_together};
use crate::formats::file_names::{self, LOG};
use crate::{DirectoryFailure, LogDirectory};

/// The bytes that are collected before they are written. Each segment is then opened once for many entries.
const COLLECTED_MAX: usize = 32 << 20;

/// The outcome of a replay.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Replayed {
    /// The bytes that were written to segments.
    pub bytes: u64,
    /// True if a group that had been synced is damaged or missing. Any log of the directory may then lack acknowledged records.
    pub is_damaged: bool,
    /// The partitions that may lack a part of the journal because of an error. Their logs must not be opened, and the journal must stay.
    pub failed: BTreeMap<TopicPartition, disk::Error>,
}

/// An intact group in one of the files.
struct Found {
    header: Header,
    file: Arc<dyn File>,
    position: u64,
}

impl Journal {
    /// Writes the journal that the previous run has left in `directory`, if any, into the segments of `partitions`, and syncs them. None of
    /// their logs may be open. A failed sync takes the directory offline.
    pub fn replay(directory: &LogDirectory, partitions: &[TopicPartition]) -> Replayed {
        let Some(id) = directory.journal_id() else { return Replayed::default() };
        let mut replay = Replay::new(directory, partitions);
        if let Err(error) = replay.run(id) {
            replay.outcome.failed = partitions.iter().map(|partition| (partition.clone(), error.clone())).collect();
        }
        replay.outcome
    }
}

/// Consecutive bytes of a segment, with the position of the first.
type Run = (u64, Vec<u8>);

struct Replay<'a> {
    directory: &'a LogDirectory,
    /// The partitions that admit the entries of each log id, from a base offset on.
    targets: BTreeMap<LogId, Vec<(&'a TopicPartition, Offset)>>,
    /// The bytes that are still to be written to each segment.
    collected: BTreeMap<(LogId, Offset), Vec<Run>>,
    collected_bytes: usize,
    written: BTreeSet<PathBuf>,
    outcome: Replayed,
}

impl<'a> Replay<'a> {
    fn new(directory: &'a LogDirectory, partitions: &'a [TopicPartition]) -> Replay<'a> {
        let (mut targets, mut outcome) = (BTreeMap::<_, Vec<_>>::new(), Replayed::default());
        for partition in partitions {
            match Marker::list(&**directory.disk(), &directory.partition_path(partition)) {
                Ok(markers) => {
                    markers.iter().for_each(|it| targets.entry(it.log_id).or_default().push((partition, it.from)))
                }
                Err(error) => _ = outcome.failed.insert(partition.clone(), error),
            }
        }
        Replay { directory, targets, collected: BTreeMap::new(), collected_bytes: 0, written: BTreeSet::new(), outcome }
    }

    fn run(&mut self, id: JournalId) -> disk::Result<()> {
        let mut buffer = Vec::new();
        for Found { header, file, position } in self.find_needed_groups(id)? {
            if group::read(&*file, position, id, &mut buffer)? != Some(header) {
                self.outcome.is_damaged = true;
                continue;
            }
            group::entries(&buffer).for_each(|entry| self.collect(&entry));
            if self.collected_bytes >= COLLECTED_MAX {
                self.write_collected();
            }
        }
        self.write_collected();
        self.sync()
    }

    /// Returns the groups that the newest one calls needed, in order. A group is synced before the next is written, so only the newest can
    /// be torn, and one that is missing before it is damage.
    fn find_needed_groups(&mut self, id: JournalId) -> disk::Result<Vec<Found>> {
        let mut groups = Vec::new();
        for path in paths(self.directory.path()) {
            match self.directory.disk().open(&path, Open::Read) {
                Err(error) if error.is_not_found() => self.outcome.is_damaged = true,
                file => self.scan(&file?, id, &mut groups)?,
            }
        }
        // A write that has failed for lack of disk space can leave a second group with the same sequence number.
        groups.sort_by_key(|found| found.header);
        let Some(newest) = groups.last().map(|found| found.header) else { return Ok(groups) };
        groups.retain(|found| found.header.sequence >= newest.first_needed);
        let sequences: BTreeSet<_> = groups.iter().map(|found| found.header.sequence).collect();
        self.outcome.is_damaged |= !sequences.into_iter().eq(newest.first_needed..=newest.sequence);
        Ok(groups)
    }

    fn scan(&mut self, file: &Arc<dyn File>, id: JournalId, groups: &mut Vec<Found>) -> disk::Result<()> {
        let (len, mut position, mut buffer) = (file.len()?, 0, Vec::new());
        while position < len {
            let read = group::read(&**file, position, id, &mut buffer);
            self.outcome.is_damaged |= read.is_err();
            if let Ok(Some(header)) = read {
                groups.push(Found { header, file: file.clone(), position });
                position += (buffer.len() as u64).next_multiple_of(PAGE);
            } else {
                position += PAGE;
            }
        }
        Ok(())
    }

    fn collect(&mut self, entry: &Entry<'_>) {
        let runs = self.collected.entry((entry.log_id, entry.base_offset)).or_default();
        match runs.last_mut() {
            Some((start, run)) if *start + run.len() as u64 == entry.position => run.extend_from_slice(entry.bytes),
            _ => runs.push((entry.position, entry.bytes.to_vec())),
        }
        self.collected_bytes += entry.bytes.len();
    }

    fn write_collected(&mut self) {
        self.collected_bytes = 0;
        for ((log_id, base_offset), runs) in std::mem::take(&mut self.collected) {
            let targets = self.targets.get(&log_id).into_iter().flatten();
            for (partition, _) in targets.filter(|(_, from)| base_offset >= *from) {
                let path = file_names::path(&self.directory.partition_path(partition), base_offset, LOG);
                let written = self.directory.ballast().with_room(|| {
                    let file = self.directory.disk().open(&path, Open::Write)?;
                    runs.iter().try_for_each(|(position, run)| file.write_all_at(&[IoSlice::new(run)], *position))
                });
                match written {
                    Ok(()) => {
                        self.outcome.bytes += runs.iter().map(|(_, run)| run.len() as u64).sum::<u64>();
                        self.written.insert(path);
                    }
                    // Retention has deleted the segment.
                    Err(error) if error.is_not_found() => {}
                    Err(error) => _ = self.outcome.failed.insert((*partition).clone(), error),
                }
            }
        }
    }

    /// Syncs the segments, and the names that the replay has gone by: if only the process has crashed, a deletion may not be durable yet.
    fn sync(&self) -> disk::Result<()> {
        let disk = self.directory.disk();
        let files: Vec<_> =
            self.written.iter().map(|path| FileByName::open_when_used(disk.clone(), path.clone())).collect();
        let folders = self.targets.values().flatten().map(|(partition, _)| self.directory.partition_path(partition));
        let folders: Vec<_> = folders.chain([self.directory.path().to_owned()]).collect();
        sync_together(&**disk, &**self.directory.file_system(), &files, &folders).inspect_err(|error| {
            if !error.is_out_of_descriptors() {
                self.directory.health().fail(DirectoryFailure::SyncFailed(error.clone()));
            }
        })
    }
}
