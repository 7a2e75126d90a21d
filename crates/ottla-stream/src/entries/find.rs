//! Finding entries by offset and by ID. IDs that are out of order, as after a return to `CreateTime`, may make a search miss, but it ends.

use std::ops::Range;

use ottla_base::Offset;

use super::cache::{PROBE_BYTES, SCAN_BYTES};
use super::{Entries, Position};
use crate::{EntryId, Error, Log, Writer};

impl Entries {
    /// The first entry.
    pub(crate) fn first(&mut self, log: &mut dyn Log) -> Result<Option<Position>, Error> {
        if self.last(log)?.is_none() {
            return Ok(None);
        }
        if !self.first.is_some_and(|first| self.is_kept(first.offset)) {
            self.first = self.next(log, self.offsets.clone(), PROBE_BYTES)?;
        }
        Ok(self.first)
    }

    /// The last entry.
    pub(crate) fn last(&mut self, log: &mut dyn Log) -> Result<Option<Position>, Error> {
        self.catch_up(log)?;
        if self.last.is_none() {
            self.last = Some(self.previous(log, self.offsets.clone())?);
        }
        Ok(self.last.flatten())
    }

    /// The first entry from `offset` on.
    pub(crate) fn first_from(&mut self, log: &mut dyn Log, offset: Offset) -> Result<Option<Position>, Error> {
        self.next(log, offset.max(self.offsets.start)..self.offsets.end, SCAN_BYTES)
    }

    /// The first entry after `id`.
    pub(crate) fn first_after(&mut self, log: &mut dyn Log, id: EntryId) -> Result<Option<Position>, Error> {
        let last = self.last(log)?;
        if last.is_some_and(|last| last.id > id || (last.id.ms == 0 && id.ms > 0))
            && let Some(next) = self.successor(log, id)?
        {
            return Ok(Some(next));
        }

        let Some(wanted) = id.next().filter(|&wanted| last.is_some_and(|last| last.id >= wanted)) else {
            return Ok(None);
        };
        let found = self.seek(log, wanted)?;
        if found.is_none() {
            // Compaction has removed the last entry. A blocked read would be woken for it again and again.
            self.drop_cache();
            self.last = None;
            self.last(log)?;
        }
        Ok(found)
    }

    /// The offset of the entry `id`. `hint` is the offset that it once had, which saves reading.
    pub(crate) fn offset_of(
        &mut self,
        log: &mut dyn Log,
        id: EntryId,
        hint: Option<Offset>,
    ) -> Result<Option<Offset>, Error> {
        if hint.is_some_and(|hint| self.is_kept(hint)) {
            return Ok(hint);
        }
        // After XSETID, the ID of a trimmed entry can come again.
        Ok(self.seek(log, id)?.filter(|found| found.id == id).map(|found| found.offset))
    }

    /// Like [`Entries::offset_of`], and writes the entry if it exists.
    pub(crate) fn write_one(
        &mut self,
        log: &mut dyn Log,
        id: EntryId,
        hint: Option<Offset>,
        out: &mut Writer,
    ) -> Result<Option<Offset>, Error> {
        let Some(offset) = self.offset_of(log, id, hint)? else {
            return Ok(None);
        };
        if self.next(log, offset..offset + 1, PROBE_BYTES)?.is_none() {
            return Ok(None);
        }
        out.raw(self.cache.encoded(offset));
        Ok(Some(offset))
    }

    /// The first entry whose ID is at least `id`. Most IDs name their offset, and readers continue where they were, so two guesses nearly
    /// always end the bisection.
    pub(super) fn seek(&mut self, log: &mut dyn Log, id: EntryId) -> Result<Option<Position>, Error> {
        if id > self.last_id(log)? {
            return Ok(None);
        }
        // A guess is tried twice: it is moved into the remaining offsets, so the second time it is the neighbour.
        let guesses = [Some(id.likely_offset()), self.cache.nearest(id)];
        let mut guesses = guesses.into_iter().flatten().flat_map(|guess| [guess, guess]);
        // Entries below `low` have smaller IDs, and those from `high` on do not.
        let Range { start: mut low, end: mut high } = self.offsets.clone();
        while low < high {
            let middle = guesses.next().map_or(low + (high - low) / 2, |guess| guess.clamp(low, high + -1));
            match self.next(log, middle..high, PROBE_BYTES)? {
                Some(found) if found.id == id => return Ok(Some(found)),
                Some(found) if found.id < id => low = found.offset + 1,
                Some(_) | None => high = self.deleted.skip_backward(middle),
            }
        }
        self.next(log, low..self.offsets.end, PROBE_BYTES)
    }

    /// The first entry in `offsets`, which are within [`Entries::offsets`]. The cache has it then.
    pub(super) fn next(
        &mut self,
        log: &mut dyn Log,
        offsets: Range<Offset>,
        read_bytes: usize,
    ) -> Result<Option<Position>, Error> {
        let mut from = self.deleted.skip_forward(offsets.start);
        while from < offsets.end {
            let chunk = self.cache.forward(log, from..self.offsets.end, read_bytes)?;
            from = match chunk.first_from(from) {
                Some(found) if found.offset >= offsets.end => break,
                Some(found) if found.offset == from => return Ok(Some(found)),
                Some(found) => self.deleted.skip_forward(found.offset),
                None => self.deleted.skip_forward(chunk.offsets.end),
            };
        }
        Ok(None)
    }

    /// The last entry in `offsets`, which are within [`Entries::offsets`]. The cache has it then.
    pub(super) fn previous(&mut self, log: &mut dyn Log, offsets: Range<Offset>) -> Result<Option<Position>, Error> {
        let mut end = self.deleted.skip_backward(offsets.end);
        while offsets.start < end {
            let chunk = self.cache.backward(log, offsets.start..end)?;
            end = match chunk.last_below(end) {
                Some(found) if found.offset + 1 == end => return Ok(Some(found)),
                Some(found) => self.deleted.skip_backward(found.offset + 1),
                None => self.deleted.skip_backward(chunk.offsets.start),
            };
        }
        Ok(None)
    }

    fn is_kept(&self, offset: Offset) -> bool {
        self.offsets.contains(&offset) && !self.deleted.contains(offset)
    }
}
