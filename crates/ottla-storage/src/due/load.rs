//! Loading a due index from the files that a restart, a truncation or a crash has left.

use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset};

use super::entry::in_log_order;
use super::run::{Run, SUFFIX};
use super::section::Unreadable;
use super::tail::Tail;
use super::unique::UniqueIds;
use super::{DueIndex, report_damage};
use crate::disk::{Disk, Entry, remove_if_there};
use crate::error::Result;
use crate::formats::own_files;
use crate::log::LogOutline;

impl DueIndex {
    /// An index that ends at the log start.
    pub(super) fn empty(outline: &LogOutline) -> DueIndex {
        DueIndex {
            log: outline.reader.clone(),
            directory: outline.directory.clone(),
            generation: outline.generation,
            log_start: outline.offsets.start,
            refetch_count: outline.refetch_count,
            runs: Vec::new(),
            tail: Tail::new(outline.offsets.start, LeaderEpoch::NONE),
            ids: UniqueIds::default(),
            damaged: None,
        }
    }

    /// Removes the index in `directory`, durably, so that it is rebuilt from the records. It must not be loaded.
    pub(crate) fn remove_files(disk: &dyn Disk, directory: &Path) -> Result<()> {
        for entry in disk.list(directory)?.iter().filter(|entry| is_run(entry)) {
            remove_if_there(disk, &directory.join(&entry.name))?;
            disk.sync_dir(directory)?;
        }
        Ok(())
    }

    /// Loads the runs that follow one another from the log start on, and removes the files of all others.
    pub(super) fn load(outline: &LogOutline) -> Result<DueIndex> {
        loop {
            let runs = keep_chain(open_runs(outline)?, outline.offsets.start)?;
            match load_ids(&runs, outline.offsets.start) {
                Ok(ids) => {
                    let empty = DueIndex::empty(outline);
                    let tail = runs.last().map_or(empty.tail, |run| Tail::new(run.span.end, run.span.leader_epoch));
                    return Ok(DueIndex { runs, tail, ids, ..empty });
                }
                Err(Unreadable { path, error }) if error.is_damage() => {
                    report_damage(&error);
                    remove_if_there(&*outline.reader.environment().disk, &path)?;
                }
                Err(Unreadable { error, .. }) => return Err(error),
            }
        }
    }
}

/// Opens the runs that fit the log, and removes the other files. An incomplete one is no surprise, because few are synced.
fn open_runs(outline: &LogOutline) -> Result<Vec<Run>> {
    let disk = &outline.reader.environment().disk;
    let mut runs = Vec::new();
    for entry in disk.list(&outline.directory)?.iter().filter(|entry| is_run(entry)) {
        let path = outline.directory.join(&entry.name);
        match Run::open(disk, &path) {
            Ok(run) if outline.has_record_before(run.span.end, run.span.leader_epoch) => runs.push(run),
            Err(error) if !error.is_damage() => return Err(error),
            Ok(_) | Err(_) => remove_if_there(&**disk, &path)?,
        }
    }
    Ok(runs)
}

/// Returns the runs that follow one another from `log_start` on, and removes the others. A merged run is preferred to its parts.
fn keep_chain(mut runs: Vec<Run>, log_start: Offset) -> Result<Vec<Arc<Run>>> {
    runs.sort_by_key(|run| (run.span.start.max(log_start), std::cmp::Reverse(run.span.end)));
    let (mut chain, mut end) = (Vec::new(), log_start);
    for run in runs {
        if run.span.start.max(log_start) == end {
            end = run.span.end;
            chain.push(Arc::new(run));
        } else {
            run.remove()?;
        }
    }
    Ok(chain)
}

/// Restores the ids that were remembered at the end of the last of `runs`.
fn load_ids(runs: &[Arc<Run>], log_start: Offset) -> Result<UniqueIds, Unreadable> {
    let mut ids = UniqueIds::default();
    let from = runs.last().map_or(log_start, |last| last.span.ids_from.max(log_start));
    let after = in_log_order(from + -1);
    for sighting in runs.iter().flat_map(|run| run.sightings.after(after, from..Offset::MAX)) {
        ids.remember(sighting?);
    }
    Ok(ids)
}

fn is_run(entry: &Entry) -> bool {
    !entry.is_dir && entry.name.ends_with(SUFFIX) && own_files::is_of_partition(&entry.name)
}
