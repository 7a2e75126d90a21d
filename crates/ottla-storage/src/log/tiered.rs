//! The few things that a log does for a tiered partition. Its log start offset is the partition's *local* start, and an eviction is
//! a deletion to it like any other.

use std::ops::Range;

use ottla_base::Offset;

use super::Log;
use crate::LogReader;
use crate::error::Result;
use crate::producers::Producers;

impl LogReader {
    /// The offsets of the segments that no longer grow, each with its size, the oldest first.
    pub fn closed_segments(&self) -> Vec<(Range<Offset>, u64)> {
        let segments = self.shared.segments.load();
        segments
            .windows(2)
            .map(|pair| (pair[0].base_offset()..pair[1].base_offset(), pair[0].published().size))
            .collect()
    }

    /// The size of the segments that begin at `offset` or later.
    pub fn bytes_of_segments_from(&self, offset: Offset) -> u64 {
        let segments = self.shared.segments.load();
        segments.iter().filter(|it| it.base_offset() >= offset).map(|it| it.published().size).sum()
    }

    /// True if a segment is wholly below the log start offset.
    pub fn has_segment_below_start(&self) -> bool {
        self.shared.segments.load().get(1).is_some_and(|second| second.base_offset() <= self.log_start_offset())
    }
}

impl Log {
    /// A snapshot of the producers whose last batches a copy of this log would lack.
    pub fn producers_below_start(&self) -> Vec<u8> {
        self.producers.below(self.log_start_offset()).to_snapshot()
    }

    /// Takes the [producers](Log::producers_below_start) of a log that starts at `start`, durably, so that their retries are
    /// recognized. It does nothing unless this log is empty and starts there too. Errors: `Disk`.
    pub fn inherit_producers(&mut self, start: Offset, snapshot: &[u8]) -> Result<()> {
        let is_new = self.active.base_offset() == start && self.log_end_offset() == start;
        let Some(producers) = Producers::from_snapshot(snapshot).filter(|_| is_new) else { return Ok(()) };

        let producers = producers.below(start);
        self.write_snapshot_at(start, &producers)?;
        self.producers = producers;
        Ok(())
    }
}
