//! The few things that a log does for a tiered partition. Its log start offset is the partition's *local* start, and an eviction is
//! a deletion to it like any other.

use std::ops::Range;

use ottla_base::{Offset, Timestamp};
use ottla_records::Header;

use super::Log;
use crate::error::Result;
use crate::formats::marker::Marker;
use crate::formats::survey::Survey;
use crate::producers::Producers;
use crate::{Access, LogReader, ReadRequest, Retention};

/// The first offset on disk. The records before it may be in the bucket, so readers take the partition's log start offset instead.
///
/// Only storage, replication and eviction may name it: `tests/tidy` has the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalStart(Offset);

impl LocalStart {
    /// Its place in the log.
    #[inline]
    pub fn offset(self) -> Offset {
        self.0
    }
}

impl LogReader {
    /// The first offset on disk.
    #[inline]
    pub fn local_start(&self) -> LocalStart {
        LocalStart(self.log_start_offset())
    }

    /// The offsets of the segments that no longer grow, each with its size, the oldest first.
    pub fn closed_segments(&self) -> Vec<(Range<Offset>, u64)> {
        let segments = self.shared.segments.load();
        segments
            .windows(2)
            .map(|pair| (pair[0].base_offset()..pair[1].base_offset(), pair[0].published().size))
            .collect()
    }

    /// The end of the closed segments up to `end` that have reached a limit of `lag`; of all if it has none. Blocks. Errors: `Disk`.
    ///
    /// Source: Kafka `RemoteLogManager.RLMCopyTask.candidateLogSegments`.
    pub fn end_beyond_lag(&self, lag: Retention, end: Offset, now: Timestamp) -> Result<Offset> {
        let segments = self.shared.segments.load_full();
        let (mut reached, mut bytes_behind) =
            (Offset::ZERO, segments.iter().map(|it| it.published().size).sum::<u64>());
        for pair in segments.windows(2).take_while(|pair| pair[1].base_offset() <= end) {
            bytes_behind = bytes_behind.saturating_sub(pair[0].published().size);
            let is_due = match lag.ms {
                _ if lag.bytes.is_some_and(|bytes| bytes_behind >= bytes) => true,
                // A timestamp in the future must not hold the copy up.
                Some(ms @ 1..) => pair[0].largest_timestamp(self.environment())?.is_none_or(|(newest, _)| {
                    u64::try_from(now.0.saturating_sub(newest.0)).ok().is_none_or(|age| age >= ms)
                }),
                Some(0) => true,
                None => lag.bytes.is_none(),
            };
            if !is_due {
                break;
            }
            reached = pair[1].base_offset();
        }
        Ok(reached)
    }

    /// The size of the segments that begin at `offset` or later.
    pub fn bytes_of_segments_from(&self, offset: Offset) -> u64 {
        let segments = self.shared.segments.load();
        segments.iter().filter(|it| it.base_offset() >= offset).map(|it| it.published().size).sum()
    }

    /// Notes the CRC of the batch before `end`, durably, ahead of an eviction up to there. Blocks. Errors: those of [`LogReader::read`].
    pub fn note_last_evicted(&self, end: Offset) -> Result<()> {
        let request =
            ReadRequest { from: end + -1, up_to: end, bytes_max: 1, at_least_one_batch: true, access: Access::Copy };
        let crc = Header::read(&self.read(request)?.bytes)?.crc;
        let first = self.shared.segments.load()[0].clone();
        let disk = &*self.environment().disk;

        // A crash may take the log start back to the first segment.
        let needed = first.base_offset()..end;
        let is_void = |marker: &Marker| matches!(marker, Marker::LastEvicted { end, .. } if !needed.contains(end));
        Marker::remove_all(disk, first.directory(), is_void)?;
        Marker::LastEvicted { end, crc }.create(disk, first.directory())?;
        Ok(disk.sync_dir(first.directory())?)
    }

    /// The CRC of the batch before the log start offset, if this log has evicted that. Blocks. Errors: `Disk`.
    pub fn last_evicted(&self) -> Result<Option<u32>> {
        let first = self.shared.segments.load()[0].clone();
        let start = self.log_start_offset();
        let notes = Survey::read(&*self.environment().disk, first.directory())?.last_evicted;
        Ok(notes.into_iter().find(|(end, _)| *end == start).map(|(_, crc)| crc))
    }

    /// True if a segment is wholly below the log start offset.
    pub fn has_segment_below_start(&self) -> bool {
        self.shared.segments.load().get(1).is_some_and(|second| second.base_offset() <= self.log_start_offset())
    }
}

impl Log {
    /// The first offset on disk.
    #[inline]
    pub fn local_start(&self) -> LocalStart {
        LocalStart(self.log_start_offset())
    }

    /// True if the log was last noted to have evicted records.
    pub fn has_evicted(&self) -> bool {
        self.has_evicted
    }

    /// Changes [`Log::has_evicted`], durably. Errors: `Disk`.
    pub fn set_has_evicted(&mut self, has_evicted: bool) -> Result<()> {
        if has_evicted == self.has_evicted {
            return Ok(());
        }

        if has_evicted {
            Marker::Evicted.create(self.disk(), &self.directory)?;
        } else {
            Marker::Evicted.remove(self.disk(), &self.directory)?;
        }
        self.disk().sync_dir(&self.directory)?;
        self.has_evicted = has_evicted;
        Ok(())
    }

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
