//! [`Skipped`]: the offsets that a partition has skipped after it lost its end. The length of a stream leaves them out.
//!
//! Only the log itself shows them on every replica. They are so many that a few reads find them.

use std::ops::Range;

use ottla_base::Offset;

use super::Entries;
use super::cache::PROBE_BYTES;
use crate::{Error, Log};

/// The distance between two probes: a quarter of the fewest offsets that a log skips if it does not know its end.
const PROBE_OFFSETS: i64 = 25_000_000;

/// The wide ranges without entries that probes have found.
#[derive(Debug, Default)]
pub(super) struct Skipped {
    probed_to: Offset,
    found: Vec<Range<Offset>>,
}

impl Entries {
    /// The number of skipped offsets behind the first entry, which is at `first`.
    pub(super) fn count_skipped(&mut self, log: &mut dyn Log, first: Offset) -> Result<i64, Error> {
        self.skipped.found.retain(|offsets| offsets.start > first);
        let end = self.head.records_end.min(self.offsets.end);
        loop {
            let probed_to = self.skipped.probed_to.max(first);
            let probe = probed_to + PROBE_OFFSETS;
            if probe >= end {
                break;
            }
            let next = self.next(log, probe..end, PROBE_BYTES)?.map_or(end, |entry| entry.offset);
            if next - probe >= PROBE_OFFSETS {
                let start = self.end_of_entries(log, probed_to..probe)?;
                self.skipped.found.push(start..next);
            }
            self.skipped.probed_to = next;
        }
        let count = |it: &Range<Offset>| self.count_kept(it.clone()) - self.count_promotion_markers(it.clone());
        Ok(self.skipped.found.iter().map(count).sum())
    }

    /// The offset after the last entry in `offsets`. This bisects, because reading backward takes small steps.
    fn end_of_entries(&mut self, log: &mut dyn Log, mut offsets: Range<Offset>) -> Result<Offset, Error> {
        while !offsets.is_empty() {
            let middle = offsets.start + (offsets.end - offsets.start) / 2;
            match self.next(log, middle..offsets.end, PROBE_BYTES)? {
                Some(entry) => offsets.start = entry.offset + 1,
                None => offsets.end = middle,
            }
        }
        Ok(offsets.start)
    }
}
