//! [`Cache`]: the parts of the log that were last read, as encoded entries. It knows nothing of deletions and trimming.

use std::collections::VecDeque;
use std::ops::Range;

use ottla_base::Offset;
use ottla_records::{RecordsError, TimestampType};

use super::Position;
use crate::format::{self, Decoder};
use crate::{EntryId, Error, Log, Protocol, Writer};

/// The size of a read for a single entry.
pub(super) const PROBE_BYTES: usize = 8 << 10;

/// The size of a read for consecutive entries.
pub(super) const SCAN_BYTES: usize = 64 << 10;

/// The most that a chunk may grow beyond the size of its read, as a factor. A batch may be far larger, and compressed.
const GROWTH_MAX: usize = 4;

const CHUNKS_MAX: usize = 16;
const BYTES_MAX: usize = 1 << 20;

/// The most offsets by which one read goes backward.
const BACKWARD_STEP_MAX: i64 = 4096;

#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The one last used comes first.
    chunks: VecDeque<Chunk>,
    /// The number of offsets that the next backward read tries to cover.
    backward_step: i64,
}

/// All records of some consecutive offsets.
#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) offsets: Range<Offset>,
    slots: Box<[Slot]>,
    encoded: Box<[u8]>,
}

#[derive(Debug)]
struct Slot {
    position: Position,
    /// The end of the entry in [`Chunk::encoded`].
    end: usize,
}

impl Cache {
    /// A chunk that has `offsets.start`. If it must be read, it ends at `offsets.end` at the latest.
    pub(super) fn forward(
        &mut self,
        log: &mut dyn Log,
        offsets: Range<Offset>,
        read_bytes: usize,
    ) -> Result<&Chunk, Error> {
        if !self.bring_to_front(offsets.start) {
            self.push(Chunk::read(log, offsets, read_bytes)?);
        }
        Ok(&self.chunks[0])
    }

    /// A chunk that has the last of `offsets`. The log only reads forward, so this guesses where to begin.
    pub(super) fn backward(&mut self, log: &mut dyn Log, offsets: Range<Offset>) -> Result<&Chunk, Error> {
        while !self.bring_to_front(offsets.end + -1) {
            let step = self.backward_step.max(1);
            let chunk = Chunk::read(log, offsets.start.max(offsets.end + -step)..offsets.end, SCAN_BYTES)?;
            let covered = chunk.offsets.end - chunk.offsets.start;
            self.backward_step =
                if chunk.offsets.end == offsets.end { (covered * 2).min(BACKWARD_STEP_MAX) } else { covered / 2 };
            self.push(chunk);
        }
        Ok(&self.chunks[0])
    }

    /// The encoded entry at `offset`, which is that of a record in the chunk last returned.
    pub(super) fn encoded(&self, offset: Offset) -> &[u8] {
        let chunk = &self.chunks[0];
        let index = chunk.index_of(offset);
        let start = index.checked_sub(1).map_or(0, |previous| chunk.slots[previous].end);
        &chunk.encoded[start..chunk.slots[index].end]
    }

    /// The offset of the cached record with the greatest ID up to `id`.
    pub(super) fn nearest(&self, id: EntryId) -> Option<Offset> {
        let last_up_to = |chunk: &Chunk| {
            let count = chunk.slots.partition_point(|slot| slot.position.id <= id);
            chunk.slots[..count].last().map(|slot| slot.position)
        };
        self.chunks.iter().filter_map(last_up_to).max_by_key(|position| position.id).map(|position| position.offset)
    }

    /// Drops chunks until the cache is within its bounds, or has only `kept_min`.
    pub(super) fn shrink(&mut self, kept_min: usize) {
        let bytes = |chunks: &VecDeque<Chunk>| -> usize {
            chunks.iter().map(|chunk| chunk.encoded.len() + size_of_val(&*chunk.slots)).sum()
        };
        while self.chunks.len() > kept_min && (self.chunks.len() > CHUNKS_MAX || bytes(&self.chunks) > BYTES_MAX) {
            self.chunks.pop_back();
        }
    }

    fn push(&mut self, chunk: Chunk) {
        self.chunks.push_front(chunk);
        self.shrink(1);
    }

    /// Returns false if no chunk has `offset`.
    fn bring_to_front(&mut self, offset: Offset) -> bool {
        let Some(index) = self.chunks.iter().position(|chunk| chunk.offsets.contains(&offset)) else {
            return false;
        };
        (0..index).rev().for_each(|earlier| self.chunks.swap(earlier, earlier + 1));
        true
    }
}

impl Chunk {
    /// The first record from `offset` on.
    pub(super) fn first_from(&self, offset: Offset) -> Option<Position> {
        self.slots.get(self.index_of(offset)).map(|slot| slot.position)
    }

    /// The last record below `end`.
    pub(super) fn last_below(&self, end: Offset) -> Option<Position> {
        self.slots[..self.index_of(end)].last().map(|slot| slot.position)
    }

    /// The number of records below `offset`.
    fn index_of(&self, offset: Offset) -> usize {
        let without_gaps = (offset - self.offsets.start) as usize;
        match self.slots.get(without_gaps) {
            Some(slot) if slot.position.offset == offset => without_gaps,
            _ => self.slots.partition_point(|slot| slot.position.offset < offset),
        }
    }

    /// Reads the first of `offsets`, and as many more as fit.
    fn read(log: &mut dyn Log, offsets: Range<Offset>, read_bytes: usize) -> Result<Chunk, Error> {
        let window = log.read(offsets.start, read_bytes)?;
        let (topic_id, mut decoder) = (log.topic_id().to_string(), Decoder::new());
        let (mut slots, mut encoded) = (Vec::new(), Writer::new(Protocol::Resp2));
        let (mut next, mut end) = (offsets.start, window.end.clamp(offsets.start + 1, offsets.end));
        'batches: for batch in &window.batches {
            let header = batch.header();
            if header.base_offset >= end {
                break;
            }
            let is_append_time = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
            for record in batch.records(log.decoded_bytes_max()) {
                let record = match record {
                    Ok(record) if record.offset < next => continue,
                    Ok(record) if record.offset >= end => break 'batches,
                    Ok(record) if encoded.len() < read_bytes * GROWTH_MAX => record,
                    Err(error) if slots.is_empty() => {
                        return Err(unreadable(header.base_offset, &error));
                    }
                    // The entries so far are of use, and the next read deals with the rest.
                    Ok(_) | Err(_) => {
                        end = next;
                        break 'batches;
                    }
                };
                let id = format::id_of(&record, is_append_time.then_some(header.max_timestamp), &topic_id);
                decoder.write_entry(id, &record, &mut encoded);
                slots.push(Slot { position: Position { offset: record.offset, id }, end: encoded.len() });
                next = record.offset + 1;
            }
        }
        Ok(Chunk { offsets: offsets.start..end, slots: slots.into(), encoded: encoded.into_vec().into() })
    }
}

pub(super) fn unreadable(base_offset: Offset, error: &RecordsError) -> Error {
    Error::new(format!("ERR cannot decode the batch at offset {base_offset}: {error}"))
}
