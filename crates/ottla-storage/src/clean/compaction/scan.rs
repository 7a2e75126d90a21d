//! [`Chunk`]: the batches that one step of a compaction reads. All are checked, because a rewritten batch gets a new CRC, which would
//! make damage look sound, and because a damaged key would remove the records of another.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_base::{CollectMap as _, Offset, ProducerId};
use ottla_records::{Batch, DecodedBatch, EndTxnMarker, Header, TransactionResult, batches};

use crate::error::{Error, Result};
use crate::producers::interrupted::RESTORED_EPOCH;
use crate::{AbortedTxn, Access, LogReader, Read, ReadRequest};

/// Limit in bytes for the decompressed records of one batch. Appending a batch has decompressed it before.
const DECODED_BYTES_MAX: usize = 1 << 30;

/// Consecutive batches of one segment.
pub(super) struct Chunk {
    pub(super) batches: Vec<Batch>,
    pub(super) bytes: u64,
    /// The offset at which the next chunk begins.
    pub(super) end_offset: Offset,
    /// The aborted transactions that have batches here, by their producer and the offset of their marker.
    aborted: BTreeMap<(ProducerId, Offset), AbortedTxn>,
}

impl Chunk {
    /// Reads the first batches of `offsets`, which end with a segment. Errors: those of [`LogReader::read`].
    pub(super) fn read(reader: &LogReader, offsets: Range<Offset>, bytes_max: usize) -> Result<Chunk> {
        let Range { start: from, end: up_to } = offsets;
        if from > up_to {
            return Err(Error::OffsetOutOfRange { offset: from, available: up_to..up_to });
        }
        let request = ReadRequest { from, up_to, bytes_max, at_least_one_batch: true, access: Access::Copy };
        let (Read { bytes, .. }, aborted) = reader.read_with_aborted(request).inspect_err(|_| reader.probe(from))?;
        let batches: Vec<Batch> = batches(bytes.clone()).collect::<Result<_, _>>()?;
        let mut end_offset = None;
        for batch in &batches {
            let header = batch.header();
            let is_in_order = end_offset.is_none_or(|end| end <= header.base_offset) && header.next_offset() <= up_to;
            if !is_in_order || !batch.crc_is_valid() {
                return Err(Error::CorruptBatch { offset: end_offset.unwrap_or(from) });
            }
            end_offset = Some(header.next_offset());
        }
        let end_offset = end_offset.unwrap_or(up_to);
        let aborted =
            aborted.into_iter().map(|aborted| ((aborted.producer_id, aborted.last_offset), aborted)).collect_map();
        let chunk = Chunk { batches, bytes: bytes.len() as u64, end_offset, aborted };
        match chunk.batches.iter().find(|batch| chunk.contradicts_index(batch)) {
            Some(batch) => Err(unreadable(batch)),
            None => Ok(chunk),
        }
    }

    /// True if the transaction index, which has no checksum, calls `batch` aborted although it cannot be.
    fn contradicts_index(&self, batch: &Batch) -> bool {
        let attributes = batch.header().attributes;
        let is_commit = || EndTxnMarker::of(batch).is_ok_and(|marker| marker.result == TransactionResult::Commit);
        self.aborted_transaction(batch.header()).is_some()
            && if attributes.is_control() { is_commit() } else { !attributes.is_transactional() }
    }

    /// The aborted transaction that the batch of `header` belongs to, as records or as its marker.
    pub(super) fn aborted_transaction(&self, header: &Header) -> Option<AbortedTxn> {
        let later = (header.producer_id, header.base_offset)..=(header.producer_id, Offset::MAX);
        let (_, next) = self.aborted.range(later).next()?;
        (next.first_offset <= header.base_offset).then_some(*next)
    }
}

/// True if the marker of `aborted` stands in for a lost one, which may have been a commit.
pub(super) fn has_restored_marker(reader: &LogReader, aborted: &AbortedTxn) -> Result<bool> {
    let from = aborted.last_offset;
    let request = ReadRequest { from, up_to: from + 1, bytes_max: 0, at_least_one_batch: true, access: Access::Copy };
    let Some(batch) = batches(reader.read(request)?.bytes).next() else { return Ok(false) };
    Ok(EndTxnMarker::of(&batch?).is_ok_and(|marker| marker.coordinator_epoch == RESTORED_EPOCH))
}

pub(super) fn decode(batch: &Batch) -> Result<DecodedBatch> {
    DecodedBatch::new(batch, DECODED_BYTES_MAX).map_err(|_| unreadable(batch))
}

pub(super) fn unreadable(batch: &Batch) -> Error {
    Error::CorruptBatch { offset: batch.header().base_offset }
}
