//! [`DueMerge`]: replaces neighbouring runs by one, so that a query has few to look at. The index stays in use while it is written.
//!
//! It reads and writes page by page, so its memory does not grow with the runs.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_base::{DueKey, Offset};

use super::DueIndex;
use super::entry::{Entry, Sighting};
use super::limits::{PAGE_ENTRIES, RUN_ENTRIES_MAX};
use super::run::{NewRun, Run, Span};
use super::section::{Entries, Section, Unreadable, interleaved};
use crate::disk;
use crate::error::Result;

/// The fewest runs that are merged while more may follow them.
const RUNS_MIN: usize = 4;

/// A merge between [`DueIndex::begin_merge`] and [`DueIndex::finish_merge`].
#[derive(Debug)]
pub struct DueMerge {
    inputs: Vec<Arc<Run>>,
    output: NewRun,
    directory: Arc<Path>,
    outcome: Option<Result<Run, Failure>>,
}

#[derive(Debug)]
enum Failure {
    Read(Unreadable),
    Write(disk::Error),
}

impl From<disk::Error> for Failure {
    fn from(error: disk::Error) -> Failure {
        Failure::Write(error)
    }
}

impl DueIndex {
    /// The most bytes that the next merge writes; `None` if no merge is due.
    pub fn merge_bytes(&self) -> Option<usize> {
        Some(self.runs[self.runs_to_merge()?].iter().map(|run| weight(run) * Sighting::LEN).sum())
    }

    /// Creates the file of the merge that is due, if there is one. The index must be ready, and the caller must keep the log's folder in
    /// its place meanwhile. Errors: `Disk`.
    pub fn begin_merge(&self) -> Result<Option<DueMerge>> {
        let Some(inputs) = self.runs_to_merge().map(|runs| self.runs[runs].to_vec()) else { return Ok(None) };
        let (first, last) = (inputs[0].span, inputs[inputs.len() - 1].span);
        let whole = inputs.iter().filter(|run| run.span.start >= self.log_start);
        let span = Span {
            start: first.start.max(self.log_start),
            log_bytes: whole.map(|run| run.span.log_bytes).sum(),
            ..last
        };
        let output = NewRun::create(self.log.environment(), &self.directory, span)?;
        Ok(Some(DueMerge { inputs, output, directory: self.directory.clone(), outcome: None }))
    }

    /// Puts the merged run in the place of its inputs, or removes it if it has failed or they are gone. The caller must keep the log's
    /// folder in its place meanwhile. Errors: `Disk`.
    pub fn finish_merge(&mut self, merge: DueMerge) -> Result<()> {
        let DueMerge { inputs, output, directory, outcome } = merge;
        if !self.log.is_in(&directory) {
            return Ok(());
        }
        let are_inputs = |runs: &[Arc<Run>]| runs.iter().zip(&inputs).all(|(run, input)| Arc::ptr_eq(run, input));
        match (outcome, self.runs.windows(inputs.len()).position(are_inputs)) {
            (Some(Ok(merged)), Some(at)) => {
                self.runs.splice(at..at + inputs.len(), [Arc::new(merged)]);
                return Ok(inputs.iter().try_for_each(|run| run.remove())?);
            }
            (Some(Err(Failure::Write(error))), _) => {
                output.remove()?;
                return Err(error.into());
            }
            (Some(Err(Failure::Read(unreadable))), _) => drop(self.on_unreadable(unreadable)),
            (Some(Ok(_)), None) | (None, _) => {}
        }
        // An index that was loaded meanwhile may have found the complete file.
        if !self.runs.iter().any(|run| run.file.path == output.file.path) {
            output.remove()?;
        }
        Ok(())
    }

    /// Chooses runs of which the first is no larger than the others together, so that an entry is rewritten only a few times.
    fn runs_to_merge(&self) -> Option<Range<usize>> {
        let first = self.runs.first()?;
        // Queries would have to skip most of its entries.
        if self.log_start - first.span.start > first.span.end - self.log_start {
            return Some(0..1);
        }
        (0..self.runs.len()).find_map(|start| {
            let (mut end, mut total) = (start, 0);
            while let Some(sum) =
                self.runs.get(end).map(|run| total + weight(run)).filter(|sum| *sum <= RUN_ENTRIES_MAX)
            {
                (end, total) = (end + 1, sum);
            }
            let runs_min = if end == self.runs.len() { RUNS_MIN } else { 2 };
            (end - start >= runs_min && 2 * weight(&self.runs[start]) <= total).then_some(start..end)
        })
    }
}

impl DueMerge {
    /// Writes the merged run, durably: a power cut must not take both it and its inputs. Blocks, and needs no lock.
    pub fn write(&mut self) {
        self.outcome = Some(self.write_run());
    }

    fn write_run(&self) -> Result<Run, Failure> {
        let Span { start, ids_from, .. } = self.output.span;
        let marks = self.lists(|run| &run.marks, start).flatten();
        let due = interleaved(self.lists(|run| &run.due, start).collect());
        let sightings = self.lists(|run| &run.sightings, start.max(ids_from)).flatten();
        let run = self.output.write(as_input(marks), as_input(due), as_input(sightings))?;
        self.output.handle.sync_data()?;
        self.output.file.disk.sync_dir(&self.directory)?;
        Ok(run)
    }

    /// One list of each input, from the offset `from` on.
    fn lists<'a, E: Entry + 'a>(
        &'a self,
        list: fn(&Run) -> &Section<E>,
        from: Offset,
    ) -> impl Iterator<Item = Entries<'a, E>> {
        self.inputs.iter().map(move |run| list(run).after(DueKey::MIN, from..Offset::MAX))
    }
}

fn as_input<E>(entries: impl Iterator<Item = Result<E, Unreadable>>) -> impl Iterator<Item = Result<E, Failure>> {
    entries.map(|entry| entry.map_err(Failure::Read))
}

/// The size of a run for the choice of merges. An empty one counts too.
fn weight(run: &Run) -> usize {
    run.entry_count().max(PAGE_ENTRIES)
}
