//! XRANGE, XREVRANGE and XREAD.

use ottla_base::Offset;

use super::cache::SCAN_BYTES;
use super::{Entries, Position};
use crate::command::op::Range;
use crate::limits::{check_reply, read_bytes_max, reply_bytes_max};
use crate::{EntryId, Error, Log, Writer};

impl Entries {
    /// XRANGE and XREVRANGE.
    pub(crate) fn write_range(&mut self, log: &mut dyn Log, range: &Range, out: &mut Writer) -> Result<(), Error> {
        if range.count == 0 {
            out.null_array();
        } else if range.is_reverse {
            self.write_backward(log, range, out)?;
        } else {
            let from = self.seek(log, range.first)?.map_or(self.offsets.end, |first| first.offset);
            let bounds = Bounds { last_id: range.last, count: range.count, bytes: reply_bytes_max() };
            self.write_forward(log, from, &bounds, out, |_| ())?;
        }
        check_reply(out.len())
    }

    /// Writes the array of XREAD or XREADGROUP: at most `count` entries from `first` on. Calls `on_entry` for each.
    pub(crate) fn write_from(
        &mut self,
        log: &mut dyn Log,
        first: Position,
        count: usize,
        out: &mut Writer,
        on_entry: impl FnMut(Position),
    ) -> Result<(), Error> {
        self.write_forward(
            log,
            first.offset,
            &Bounds { last_id: EntryId::MAX, count, bytes: read_bytes_max() },
            out,
            on_entry,
        )
    }

    fn write_forward(
        &mut self,
        log: &mut dyn Log,
        mut from: Offset,
        bounds: &Bounds,
        out: &mut Writer,
        mut on_entry: impl FnMut(Position),
    ) -> Result<(), Error> {
        let (array_start, mut count) = (out.len(), 0);
        while count < bounds.count
            && out.len() <= bounds.bytes
            && let Some(entry) = self.next(log, from..self.offsets.end, SCAN_BYTES)?
            && entry.id <= bounds.last_id
        {
            out.raw(self.cache.encoded(entry.offset));
            on_entry(entry);
            (from, count) = (entry.offset + 1, count + 1);
        }
        out.array_since(array_start, count);
        Ok(())
    }

    fn write_backward(&mut self, log: &mut dyn Log, range: &Range, out: &mut Writer) -> Result<(), Error> {
        let mut end = self.first_after(log, range.last)?.map_or(self.offsets.end, |after| after.offset);
        let (array_start, mut count) = (out.len(), 0);
        while count < range.count
            && out.len() <= reply_bytes_max()
            && let Some(entry) = self.previous(log, self.offsets.start..end)?
            && entry.id >= range.first
        {
            out.raw(self.cache.encoded(entry.offset));
            (end, count) = (entry.offset, count + 1);
        }
        out.array_since(array_start, count);
        Ok(())
    }
}

/// The limits at which an array of entries ends.
struct Bounds {
    last_id: EntryId,
    count: usize,
    /// The array ends with the entry that exceeds this size of the reply.
    bytes: usize,
}
