//! XTRIM, and MAXLEN and MINID of XADD. They move the trim point, and the caller then moves the log start.
//!
//! MAXLEN counts entries, but transaction markers and aborted records take offsets too. So the offsets that it keeps are searched for such
//! *gaps*, once. The stream's own appends have none and need no search.
//!
//! A search that takes too long is continued by the next command, and nothing is trimmed until it ends. Only if it has met no gap at all
//! does it assume that there are none, so that a large topic without transactions is trimmed at once.

use std::ops::Range;

use ottla_base::Offset;

use super::Entries;
use super::cache::{PROBE_BYTES, unreadable};
use crate::command::op::{Threshold, Trim};
use crate::limits::GAPS_MAX;
use crate::ranges::Ranges;
use crate::{Error, Log};

/// `~` trims to multiples of this many offsets, as Redis trims whole nodes of this many entries. Most XADDs then change no stored state.
const APPROXIMATE_OFFSETS: i64 = 100;

/// The most bytes that one command reads to find gaps.
const SEARCH_BYTES_MAX: usize = 64 << 20;
const SEARCH_READ_BYTES: usize = 1 << 20;

/// The offsets that are known to have no record that readers see.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    searched: Range<Offset>,
    /// The part of `searched` whose search has begun and not ended, and the MAXLEN that needs it.
    unfinished: Range<Offset>,
    unfinished_for: i64,
    /// Some may be noted later than they are: see [`join_gaps`].
    found: Ranges,
}

impl Entries {
    /// XTRIM. Returns the number by which the stream has become shorter.
    pub(crate) fn trim(&mut self, log: &mut dyn Log, trim: &Trim) -> Result<i64, Error> {
        let length = self.summary(log)?.length;
        let point = self.find_trim_point(log, trim, Offset::MAX)?;
        if point <= self.offsets.start {
            return Ok(0);
        }

        // All reads come first, so that a command that fails has trimmed nothing.
        let first_kept = self.next(log, point..self.offsets.end, PROBE_BYTES)?;
        let length_kept = self.length_from(log, first_kept)?;
        self.trim_to(point);
        self.first = first_kept;
        Ok(length - length_kept)
    }

    /// Trims as if the stream ended at `end`, which is above all deleted offsets.
    pub(super) fn trim_below(&mut self, log: &mut dyn Log, trim: &Trim, end: Offset) -> Result<(), Error> {
        let point = self.find_trim_point(log, trim, end)?;
        self.trim_to(point);
        Ok(())
    }

    fn trim_to(&mut self, point: Offset) {
        if point > self.offsets.start {
            self.head.trim_point = point;
            self.is_head_changed = true;
            self.move_start(point);
        }
    }

    /// The offset below which [`Entries::trim_below`] removes the entries.
    fn find_trim_point(&mut self, log: &mut dyn Log, trim: &Trim, end: Offset) -> Result<Offset, Error> {
        self.trim_rejection(log, trim)?.map_or(Ok(()), Err)?;
        self.catch_up(log)?;
        let (start, end) = (self.offsets.start, end.min(self.head.records_end).min(self.offsets.end));
        let mut point = match trim.threshold {
            Threshold::MaxLen(length) => {
                if self.length_below(end) > length {
                    self.find_gaps(log, length, end)?;
                }
                self.offset_after(self.length_below(end).saturating_sub(length))
            }
            Threshold::MinId(id) => self.seek(log, id)?.map_or(end, |first| first.offset),
        };
        if !matches!(trim.threshold, Threshold::MaxLen(0)) {
            point = self.stop_at_losses(log, point.min(end))?;
        }
        if let Some(limit) = trim.limit.filter(|&limit| limit < point - start) {
            point = point.min(self.offset_after(limit));
        }
        if trim.is_approximate && point < end {
            point.0 -= point.0 % APPROXIMATE_OFFSETS;
        }
        Ok(point.min(end))
    }

    /// Lowers the trim `point` to a loss, unless an entry behind that is trimmed too. Only such an entry proves that the lost ones are
    /// below the threshold.
    fn stop_at_losses(&mut self, log: &mut dyn Log, mut point: Offset) -> Result<Offset, Error> {
        let mut losses = log.losses();
        losses.sort_by_key(|lost| lost.start);

        for lost in losses.into_iter().rev() {
            let first_lost = lost.start.max(self.offsets.start);
            if first_lost < lost.end.min(point) && self.next(log, lost.end..point, PROBE_BYTES)?.is_none() {
                point = first_lost;
            }
        }
        Ok(point)
    }

    /// The number of entries below `end`, and of the gaps that have not been found.
    fn length_below(&self, end: Offset) -> i64 {
        end - self.offsets.start - self.deleted.offset_count() - self.gaps.found.offset_count()
    }

    /// The offset of the entry that follows the first `count`. It is past deleted records, so that trimming frees their disk space.
    fn offset_after(&self, mut count: i64) -> Offset {
        let (mut offset, missing) = (self.offsets.start, [&self.deleted, &self.gaps.found]);
        loop {
            while let Some(range) = missing.iter().find_map(|ranges| ranges.around(offset)) {
                offset = range.end;
            }
            if count <= 0 {
                return offset;
            }
            let next_missing = missing.iter().filter_map(|ranges| ranges.starting_in(offset..offset + count).next());
            let step = next_missing.map(|range| range.start - offset).min().unwrap_or(count);
            (offset, count) = (offset + step, count - step);
        }
    }

    /// Finds the gaps among the last `length` entries below `end`. There are more offsets than that.
    fn find_gaps(&mut self, log: &mut dyn Log, length: i64, end: Offset) -> Result<(), Error> {
        let (start, mut bytes_left) = (self.offsets.start, SEARCH_BYTES_MAX);
        let is_needless = !self.gaps.unfinished.is_empty() && length < self.gaps.unfinished_for;
        if is_needless || self.gaps.searched.end < end + -length {
            self.gaps = Gaps::new(end + -length..end + -length);
        }
        self.gaps.unfinished_for = length;
        let Gaps { searched, unfinished, .. } = &self.gaps;
        let (rest, new) = (unfinished.start.max(start)..unfinished.end, searched.end..end);
        self.gaps.search(log, rest, &mut bytes_left)?;
        self.gaps.searched.end = new.start.max(end);
        self.gaps.search(log, new, &mut bytes_left)?;

        let mut step_min = 64;
        while self.gaps.searched.start > start {
            let searched_start = self.gaps.searched.start;
            let lacking = length - (self.length_below(end) - self.count_kept(start..searched_start));
            if lacking <= 0 {
                break;
            }
            let from = start.max(searched_start + -lacking.max(step_min));
            (self.gaps.searched.start, step_min) = (from, step_min * 2);
            self.gaps.search(log, from..searched_start, &mut bytes_left)?;
        }
        Ok(())
    }
}

impl Gaps {
    pub(super) fn new(without_gaps: Range<Offset>) -> Gaps {
        Gaps { searched: without_gaps, ..Gaps::default() }
    }

    /// The searched offsets after the last gap.
    pub(super) fn last_without(&self) -> Range<Offset> {
        let last_gap = self.found.starting_in(Offset::ZERO..self.searched.end).next_back();
        let unfinished = Some(self.unfinished.clone()).filter(|unfinished| !unfinished.is_empty());
        let start = last_gap.into_iter().chain(unfinished).map(|range| range.end).max();
        start.map_or(self.searched.start, |start| start.clamp(self.searched.start, self.searched.end))
            ..self.searched.end
    }

    pub(super) fn on_append(&mut self, offsets: Range<Offset>) {
        if self.searched.end == offsets.start {
            self.searched.end = offsets.end;
        }
    }

    pub(super) fn forget_below(&mut self, start: Offset) {
        self.found.retain(start..Offset::MAX, |_| ());
    }

    /// Forgets that offsets from `log_end` on were searched. Returns true if any were.
    pub(super) fn truncate(&mut self, log_end: Offset) -> bool {
        let is_beyond = self.searched.end > log_end;
        self.searched = self.searched.start.min(log_end)..self.searched.end.min(log_end);
        is_beyond
    }

    fn search(&mut self, log: &mut dyn Log, offsets: Range<Offset>, bytes_left: &mut usize) -> Result<(), Error> {
        let mut next = offsets.start;
        while next < offsets.end && *bytes_left > 0 {
            self.unfinished = next..offsets.end;
            let window = log.window(next, SEARCH_READ_BYTES)?;
            let end = window.end.clamp(next + 1, offsets.end);
            let mut on_records = |records: Range<Offset>| {
                let gap_end = records.start.min(end);
                if next < gap_end {
                    self.found.insert(next..gap_end, |_| ());
                    if self.found.range_count() > GAPS_MAX {
                        self.found = join_gaps(&self.found, gap_end);
                    }
                }
                next = next.max(records.end.min(end));
            };
            for batch in &window.batches {
                let header = batch.header();
                *bytes_left = bytes_left.saturating_sub(batch.size_in_bytes());
                if i64::from(header.record_count) == header.next_offset() - header.base_offset {
                    on_records(header.base_offset..header.next_offset());
                    continue;
                }
                for record in batch.records(log.decoded_bytes_max()) {
                    let offset = record.map_err(|error| unreadable(header.base_offset, &error))?.offset;
                    on_records(offset..offset + 1);
                }
            }
            on_records(end..end);
        }
        if next < offsets.end && self.found.range_count() > 0 {
            self.unfinished = next..offsets.end;
            return Err(Error::new(format!(
                "ERR nothing is trimmed yet, because MAXLEN reads at most {} MiB to count the entries of a topic with transactions: \
                 repeat the command to continue",
                SEARCH_BYTES_MAX >> 20
            )));
        }
        self.unfinished = Range::default();
        Ok(())
    }
}

/// Makes about half of [`GAPS_MAX`] out of `gaps`, by moving each up to a later one nearby. Their sum stays, and no offset has fewer of
/// them above it than before, so MAXLEN may keep more entries, but never fewer. None moves past `searched_end`, where more may be found.
fn join_gaps(gaps: &Ranges, searched_end: Offset) -> Ranges {
    let gaps: Vec<_> = gaps.starting_in(Offset::ZERO..Offset::MAX).collect();
    let width = (gaps[gaps.len() - 1].end - gaps[0].start) / (GAPS_MAX as i64 / 2) + 1;
    let place = |gap: &Range<Offset>| (gap.end.0 / width, gap.end <= searched_end);
    let mut joined = Ranges::default();
    for near in gaps.chunk_by(|a, b| place(a) == place(b)) {
        let (end, count) = (near[near.len() - 1].end, near.iter().map(|gap| gap.end - gap.start).sum::<i64>());
        joined.insert(end + -count..end, |_| ());
    }
    joined
}
