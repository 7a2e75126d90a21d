//! [`Cache`]: the parts of the log that were last read, as encoded entries. It knows nothing of deletions and trimming.

use std::collections::VecDeque;
use std::ops::Range;

use ottla_base::Offset;
use ottla_records::RecordsError;

use super::Position;
use super::open_batch::OpenBatch;
use crate::format::{self, Decoder};
use crate::limits::reply_bytes_max;
use crate::{EntryId, Error, Log, Protocol, Window, Writer};

/// The size of a read for a single entry.
pub(super) const PROBE_BYTES: usize = 8 << 10;

/// The size of a read for consecutive entries.
pub(super) const SCAN_BYTES: usize = 64 << 10;

/// The most that a chunk may grow beyond the size of its read, as a factor. A batch may be far larger, and compressed.
const GROWTH_MAX: usize = 4;

const CHUNKS_MAX: usize = 16;
const BYTES_MAX: usize = 1 << 20;

/// The bound on the chunks of a [held](Cache::is_held) cache. Their size is that of the largest reply.
const HELD_CHUNKS_MAX: usize = 4096;

/// The most offsets by which one read goes backward.
const BACKWARD_STEP_MAX: i64 = 4096;

/// The number of runs after which an unused open batch is dropped, although the stream is not idle.
const OPEN_RUNS_MAX: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The one last used comes first.
    chunks: VecDeque<Chunk>,
    /// The number of offsets that the next backward read tries to cover.
    backward_step: i64,
    /// The last batch that was too large for a chunk. It takes at most [`Log::decoded_bytes_max`], and is not decoded again for each chunk.
    open: Option<OpenBatch>,
    /// The number of runs since a chunk was made of it.
    open_runs: usize,
    /// True while a command waits for the bucket. Each attempt begins anew, and the broker's cache may drop what the last one has read.
    pub(super) is_held: bool,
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
            let chunk = self.read(log, offsets, read_bytes)?;
            self.push(chunk);
        }
        Ok(&self.chunks[0])
    }

    /// A chunk that has the last of `offsets`. The log only reads forward, so this guesses where to begin.
    pub(super) fn backward(&mut self, log: &mut dyn Log, offsets: Range<Offset>) -> Result<&Chunk, Error> {
        while !self.bring_to_front(offsets.end + -1) {
            let step = self.backward_step.max(1);
            let chunk = self.read(log, offsets.start.max(offsets.end + -step)..offsets.end, SCAN_BYTES)?;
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

    /// Drops an entry that alone exceeds the cache's bound, and a batch that is no longer read.
    pub(super) fn end_run(&mut self) {
        self.shrink(0);
        self.open_runs = self.open_runs.saturating_add(1);
        self.open.take_if(|_| self.open_runs > OPEN_RUNS_MAX);
    }

    /// Drops chunks until the cache is within its bounds, or has only `kept_min`.
    fn shrink(&mut self, kept_min: usize) {
        let bytes = |chunks: &VecDeque<Chunk>| -> usize {
            chunks.iter().map(|chunk| chunk.encoded.len() + size_of_val(&*chunk.slots)).sum()
        };
        let chunks_max = if self.is_held { HELD_CHUNKS_MAX } else { CHUNKS_MAX };
        let bytes_max = if self.is_held { reply_bytes_max() } else { BYTES_MAX };
        while self.chunks.len() > kept_min && (self.chunks.len() > chunks_max || bytes(&self.chunks) > bytes_max) {
            self.chunks.pop_back();
        }
    }

    /// Reads the first of `offsets`, and as many more as fit.
    fn read(&mut self, log: &mut dyn Log, offsets: Range<Offset>, read_bytes: usize) -> Result<Chunk, Error> {
        let open = self.open.take_if(|open| open.offsets.contains(&offsets.start));
        let window = match &open {
            Some(open) => Window { batches: Vec::new(), end: open.offsets.end },
            None => log.window(offsets.start, read_bytes)?,
        };
        let mut decoder = Decoder::new();
        let (mut slots, mut encoded) = (Vec::new(), Writer::new(Protocol::Resp2));
        let (mut next, end) = (offsets.start, window.end.clamp(offsets.start + 1, offsets.end));
        let (was_open, mut is_cut) = (open.is_some(), false);
        let batches = window.batches.iter().take_while(|batch| batch.header().base_offset < end);
        for mut batch in open.into_iter().chain(batches.map(|batch| OpenBatch::new(batch, log.decoded_bytes_max()))) {
            let header = batch.header;
            for record in batch.records_around(next) {
                let record = match record {
                    Ok(record) if record.offset < next => continue,
                    Ok(record) if record.offset >= end => break,
                    Ok(record) if encoded.len() < read_bytes * GROWTH_MAX => record,
                    Err(error) if slots.is_empty() => return Err(unreadable(header.base_offset, &error)),
                    // The entries so far are of use, and the next read deals with the rest.
                    Ok(_) | Err(_) => {
                        is_cut = true;
                        break;
                    }
                };
                let id = format::id_of(&record, &header);
                decoder.write_entry(id, &record, &mut encoded);
                slots.push(Slot { position: Position { offset: record.offset, id }, end: encoded.len() });
                next = record.offset + 1;
            }
            if was_open || is_cut || batch.has_mark_for(offsets.start) {
                (self.open, self.open_runs) = (Some(batch), 0);
            }
            if is_cut {
                break;
            }
        }
        let end = if is_cut { next } else { end };
        Ok(Chunk { offsets: offsets.start..end, slots: slots.into(), encoded: encoded.into_vec().into() })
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
}

pub(super) fn unreadable(base_offset: Offset, error: &RecordsError) -> Error {
    Error::new(format!("ERR cannot decode the batch at offset {base_offset}: {error}"))
}
