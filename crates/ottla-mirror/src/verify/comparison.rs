//! [`Comparison`]: the state of one partition's comparison. Its caller reads what the current [`Stage`] needs.
//!
//! ```text
//!   here:        |=========================|------- records of clients, after a promotion
//!   source:  |---|=========================|------------ not copied yet
//!                ▲ compared, side by side  ▲ searched for the keys of lone records, one side at a time
//! ```

use std::ops::Range;

use ottla_admin::mirrors::{DIFFERENCES_MAX, Difference, DifferenceKind, StepFindings};
use serde::{Deserialize, Serialize};

use super::Fault;
use super::keys::Keys;
use super::window::{Entry, Outcome, Side, Window};

/// The part of a pass that is under way. A topic that is not compacted has only the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// It needs a window of each side.
    Compare,
    /// It needs the side's high watermark.
    FindEnd(Side),
    /// It needs a window of the side.
    Search(Side),
}

/// The progress in one partition.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Comparison {
    partition: i32,
    /// The offsets that both sides have.
    offsets: Range<i64>,
    stage: Stage,
    /// The offsets that the stage has yet to read.
    rest: Range<i64>,
    /// `None` unless the topic is compacted.
    keys: Option<Keys>,
}

impl Comparison {
    /// Begins to compare logs with the offsets `here` and `source`. Adds those that only one has to `findings`.
    pub(super) fn new(
        partition: i32,
        here: Range<i64>,
        source: Range<i64>,
        is_compacted: bool,
        findings: &mut StepFindings,
    ) -> Comparison {
        let offsets = here.start.max(source.start)..here.end.min(source.end);
        let keys = is_compacted.then(Keys::new);
        let comparison = Comparison { partition, rest: offsets.clone(), offsets, stage: Stage::Compare, keys };
        findings.not_kept = len(source.start..here.start.min(source.end));
        findings.not_copied = len(here.end.max(source.start)..source.end);
        if source.end < here.end {
            comparison.report(source.end, DifferenceKind::SourceEnds, findings);
        }
        comparison
    }

    /// The same, for a caller that never sends the state, and so can afford a larger one.
    pub(super) fn held_in_memory(mut self) -> Comparison {
        self.keys.iter_mut().for_each(|keys| keys.is_in_memory = true);
        self
    }

    pub(super) fn partition(&self) -> i32 {
        self.partition
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.keys.is_some()
    }

    /// The offset from which the next windows are fetched.
    pub(super) fn next_offset(&self) -> i64 {
        self.rest.start
    }

    /// Leaves the stages that are done, and returns the first that is not; `None` at the end.
    pub(super) fn next_stage(&mut self, findings: &mut StepFindings) -> Result<Option<Stage>, Fault> {
        loop {
            self.stage = match self.stage {
                Stage::Compare | Stage::Search(_) if !self.rest.is_empty() => return Ok(Some(self.stage)),
                Stage::FindEnd(side) if self.keys.as_ref().is_some_and(|keys| keys.is_lacking(side)) => {
                    return Ok(Some(self.stage));
                }
                Stage::Compare => Stage::FindEnd(Side::Here),
                Stage::FindEnd(Side::Here) | Stage::Search(Side::Here) => Stage::FindEnd(Side::Source),
                Stage::FindEnd(Side::Source) | Stage::Search(Side::Source) => {
                    if !self.end_pass(findings)? {
                        return Ok(None);
                    }
                    self.rest = self.offsets.clone();
                    Stage::Compare
                }
            };
        }
    }

    /// Compares the offsets that both windows cover. Blocks.
    pub(super) fn compare(
        &mut self,
        mut here: Window,
        mut source: Window,
        findings: &mut StepFindings,
    ) -> Result<(), Fault> {
        let Some(offsets) =
            self.advance(here.offsets.start.max(source.offsets.start), here.offsets.end.min(source.offsets.end))
        else {
            return Ok(());
        };
        while let Some(offset) = here.next_offset().into_iter().chain(source.next_offset()).min() {
            if offset >= offsets.end {
                break;
            }
            let needs_keys = self.keys.as_ref().is_some_and(|keys| !keys.is_empty());
            if (!needs_keys && here.skip_same_batch(&mut source)) || here.open_at(offset)? || source.open_at(offset)? {
                continue;
            }
            let entries = (here.take_at(offset)?, source.take_at(offset)?);
            if offset >= offsets.start {
                self.on_offset(entries, findings);
            }
        }
        if self.is_first_pass() {
            findings.compared += len(offsets);
        }
        Ok(())
    }

    /// Begins the search of `side`. Its compaction may have seen all records up to its `high_watermark`.
    pub(super) fn begin_search(&mut self, side: Side, high_watermark: i64) {
        let looks_back = self.keys.as_ref().is_some_and(|keys| keys.lacks_tombstone(side));
        let start = if looks_back { self.offsets.start } else { self.offsets.end };
        self.rest = start..high_watermark;
        self.stage = Stage::Search(side);
    }

    /// Searches a window of `side` for the pending keys. Blocks.
    pub(super) fn search(&mut self, side: Side, mut window: Window) -> Result<(), Fault> {
        let offsets = self.advance(window.offsets.start, window.offsets.end);
        let Some((offsets, keys)) = offsets.zip(self.keys.as_mut()) else { return Ok(()) };
        while let Some(offset) = window.next_offset().filter(|offset| *offset < offsets.end) {
            if !window.open_at(offset)?
                && let Some(entry) = window.take_at(offset)?.filter(|_| offset >= offsets.start)
            {
                keys.on_searched(side, &entry);
            }
        }
        if !keys.is_lacking(side) {
            self.rest.start = self.rest.end;
        }
        Ok(())
    }

    /// Moves past windows from `start` to `end`, and returns their offsets; `None` if a log begins later by now.
    fn advance(&mut self, start: i64, end: i64) -> Option<Range<i64>> {
        if start > self.rest.start {
            self.keys.iter_mut().for_each(|keys| keys.forget_below(start));
            self.rest.start = start;
            return None;
        }
        let end = end.min(self.rest.end);
        Some(std::mem::replace(&mut self.rest.start, end)..end)
    }

    /// Judges the records that this cluster and the source have at one offset.
    fn on_offset(&mut self, entries: (Option<Entry>, Option<Entry>), findings: &mut StepFindings) {
        let (holder, lone) = match entries {
            (Some(here), Some(source)) => {
                if !here.is_same(&source) && self.is_first_pass() {
                    self.report(here.record.offset.0, DifferenceKind::Changed, findings);
                }
                if let (Some(keys), Some(key), Some(_)) =
                    (&mut self.keys, here.compaction_key(), source.compaction_key())
                {
                    keys.on_shared(key);
                }
                return;
            }
            (Some(here), None) => (Side::Here, here),
            (None, Some(source)) => (Side::Source, source),
            (None, None) => return,
        };
        match &mut self.keys {
            Some(keys) if lone.outcome == Outcome::Committed => keys.on_lone(holder, &lone),
            // The other side may know that the transaction was aborted.
            Some(_) => {}
            None => self.report(lone.record.offset.0, missing_opposite(holder), findings),
        }
    }

    /// Reports the keys that differ. Returns true if another pass follows.
    fn end_pass(&mut self, findings: &mut StepFindings) -> Result<bool, Fault> {
        for (offset, holder) in self.keys.as_mut().map(Keys::take_differences).unwrap_or_default() {
            self.report(offset, missing_opposite(holder), findings);
        }
        self.keys.as_mut().map_or(Ok(false), Keys::begin_next_pass)
    }

    fn is_first_pass(&self) -> bool {
        self.keys.as_ref().is_none_or(Keys::is_first_pass)
    }

    fn report(&self, offset: i64, kind: DifferenceKind, findings: &mut StepFindings) {
        let difference = Difference { partition: self.partition, offset, kind };
        findings.difference_count += 1;
        findings.differences.insert(findings.differences.partition_point(|it| *it < difference), difference);
        findings.differences.truncate(DIFFERENCES_MAX);
    }
}

/// The difference of a record that only `holder` has.
fn missing_opposite(holder: Side) -> DifferenceKind {
    match holder {
        Side::Here => DifferenceKind::MissingInSource,
        Side::Source => DifferenceKind::MissingHere,
    }
}

fn len(offsets: Range<i64>) -> u64 {
    if offsets.is_empty() { 0 } else { offsets.end.abs_diff(offsets.start) }
}
