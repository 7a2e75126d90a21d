//! The reads of a due index. They leave out records below the log start, and those from the high watermark on: after a restart it may be
//! below the end of the index for a while.

use std::ops::{Bound, Range, RangeInclusive};

use ottla_base::{Delayed, DueKey, Lookahead, Offset, Prioritized, Timestamp};

use super::DueIndex;
use super::entry::{Marked, in_log_order};
use super::keys;
use super::section::{Unreadable, interleaved};
use crate::error::Result;

impl DueIndex {
    /// The first `marks_max` marks from the offset `from` on, and the first `due_max` keys above `after`.
    ///
    /// Errors: `InvalidFile` and `Disk`. If a run is damaged, the index is no longer ready, and [`DueIndex::prepare`] drops the run.
    pub fn look_ahead(
        &mut self,
        (from, marks_max): (Offset, usize),
        (after, due_max): (DueKey, usize),
        high_watermark: Offset,
    ) -> Result<Lookahead> {
        let (offsets, after) = (self.visible(high_watermark), after.max(keys::BEFORE_DUE_TIMES));
        let marks = self.marks(from.max(offsets.start)..offsets.end, marks_max.saturating_add(1));
        let found = marks.and_then(|marks| Ok((marks, self.due_keys(after, &offsets, due_max)?)));
        let (mut marks, due) = found.map_err(|unreadable| self.on_unreadable(unreadable))?;
        let marks_end = marks.get(marks_max).map_or(offsets.end, |(offset, _)| *offset);
        marks.truncate(marks_max);
        Ok(Lookahead { marks, marks_end, due, index_end: offsets.end })
    }

    /// The delayed records from the offset `from` on whose keys are above `after`. Errors: as for [`DueIndex::look_ahead`].
    pub fn delayed_after(&mut self, after: DueKey, from: Offset, high_watermark: Offset) -> Result<Delayed> {
        let visible = self.visible(high_watermark);
        let tally = self.tally(after.max(keys::BEFORE_DUE_TIMES), &(from.max(visible.start)..visible.end));
        let (count, lowest) = tally.map_err(|unreadable| self.on_unreadable(unreadable))?;
        Ok(Delayed { count, first_offset: (count > 0).then_some(lowest) })
    }

    /// The first `count` records with `priority` from the offset `from` on. Errors: as for [`DueIndex::look_ahead`].
    pub fn prioritized(
        &mut self,
        priority: u8,
        from: Offset,
        count: usize,
        high_watermark: Offset,
    ) -> Result<Prioritized> {
        let (at, visible) = (keys::of_priority(priority), self.visible(high_watermark));
        let found = self.due_keys(keys::before(at, from), &visible, count.saturating_add(1));
        let found = found.map_err(|unreadable| self.on_unreadable(unreadable))?;
        let mut offsets = Vec::from_iter(found.into_iter().take_while(|key| key.at == at).map(|key| key.offset));
        let end = offsets.get(count).copied().unwrap_or(visible.end);
        offsets.truncate(count);
        Ok(Prioritized { offsets, end })
    }

    /// The number of records with one of `priorities` among `offsets`. Errors: as for [`DueIndex::look_ahead`].
    pub fn count_prioritized(&mut self, priorities: RangeInclusive<u8>, offsets: Range<Offset>) -> Result<u64> {
        let (first, last) = (keys::of_priority(*priorities.start()), keys::of_priority(*priorities.end()));
        let with_later = self.tally(keys::before(first, Offset::ZERO), &offsets);
        let count = with_later.and_then(|(all, _)| Ok(all - self.tally(DueKey::last_due_at(last), &offsets)?.0));
        count.map_err(|unreadable| self.on_unreadable(unreadable))
    }

    /// The last record with `id`, or in rare cases with another id of the same hash. Errors: as for [`DueIndex::look_ahead`].
    pub fn last_with_id(&mut self, id: &[u8], high_watermark: Offset) -> Result<Option<Offset>> {
        let (at, mut unsearched) = (keys::of_id(id), self.visible(high_watermark));
        let mut last = None;
        // Keys can only be read forwards, and an id may have been used often. So every other step halves the range.
        let mut search = || {
            while let Some(next) = self.first_with(at, unsearched.clone())? {
                let middle = next + 1 + (unsearched.end - next) / 2;
                let later = self.first_with(at, middle..unsearched.end)?;
                last = later.or(Some(next));
                unsearched = later.map_or(next + 1..middle.min(unsearched.end), |later| later + 1..unsearched.end);
            }
            Ok(last)
        };
        search().map_err(|unreadable| self.on_unreadable(unreadable))
    }

    /// The first record among `offsets` that has a key with `at`.
    pub(super) fn first_with(&self, at: Timestamp, offsets: Range<Offset>) -> Result<Option<Offset>, Unreadable> {
        let after = keys::before(at, offsets.start);
        let runs = self.runs.iter().filter(|run| run.span.end > offsets.start && run.span.start < offsets.end);
        let firsts = runs.filter_map(|run| run.due.after(after, Offset::ZERO..Offset::MAX).next());
        for first in firsts.chain(self.tail_keys(after, &(Offset::ZERO..Offset::MAX)).next().map(Ok)) {
            let first = first?;
            if first.at == at {
                return Ok(Some(first.offset).filter(|offset| offsets.contains(offset)));
            }
        }
        Ok(None)
    }

    /// Returns true if a record with a unique id has the timestamp `time` or a later one.
    pub fn has_unique_id_since(&self, time: Timestamp) -> bool {
        self.ids.has_sighting_since(time)
    }

    fn visible(&self, high_watermark: Offset) -> Range<Offset> {
        self.log.log_start_offset()..self.end().min(high_watermark)
    }

    /// The number and the lowest offset of the keys above `after`.
    fn tally(&self, after: DueKey, offsets: &Range<Offset>) -> Result<(u64, Offset), Unreadable> {
        let in_tail = self.tail_keys(after, offsets).map(|key| Ok((1, key.offset)));
        let in_runs = self.runs.iter().map(|run| run.due.tally(after, offsets));
        in_runs.chain(in_tail).try_fold((0, Offset::MAX), |(count, lowest), tally| {
            tally.map(|(more, offset)| (count + more, lowest.min(offset)))
        })
    }

    fn marks(&self, offsets: Range<Offset>, count_max: usize) -> Result<Vec<Marked>, Unreadable> {
        let runs = &self.runs[self.runs.partition_point(|run| run.span.end <= offsets.start)..];
        let in_runs = runs.iter().flat_map(|run| run.marks.after(in_log_order(offsets.start + -1), offsets.clone()));
        let tail = &self.tail.marks[self.tail.marks.partition_point(|(offset, _)| *offset < offsets.start)..];
        let in_tail = tail.iter().take_while(|(offset, _)| *offset < offsets.end).map(|marked| Ok(*marked));
        in_runs.chain(in_tail).take(count_max).collect()
    }

    fn tail_keys(&self, after: DueKey, offsets: &Range<Offset>) -> impl Iterator<Item = DueKey> {
        let keys = self.tail.due.range((Bound::Excluded(after), Bound::Unbounded));
        keys.copied().filter(move |key| offsets.contains(&key.offset))
    }

    /// Merges the keys of the runs and of the tail.
    fn due_keys(&self, after: DueKey, offsets: &Range<Offset>, count_max: usize) -> Result<Vec<DueKey>, Unreadable> {
        let mut lists: Vec<Box<dyn Iterator<Item = _>>> = vec![Box::new(self.tail_keys(after, offsets).map(Ok))];
        for run in &self.runs {
            lists.push(Box::new(run.due.after(after, offsets.clone())));
        }
        interleaved(lists).take(count_max).collect()
    }
}
