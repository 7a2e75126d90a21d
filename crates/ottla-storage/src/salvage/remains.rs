//! [`Remains`]: the corrupt bytes of lost batches, as evidence about transaction markers.
//!
//! Most corruption is a few bits in one batch. Without this evidence, it would put every open transaction in doubt.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::ProducerId;
use ottla_records::{CRC_COVERED_FROM, Header, NO_SEQUENCE, TransactionResult};

use crate::disk::{self, File};
use crate::formats::batch_walk::{BatchWalk, LOOKUP_CHUNK, read_range};
use crate::producers::interrupted::OpenTransaction;

/// The size of a marker's batch. Compaction changes it only if the transaction has no records left.
const MARKER_LEN: usize = 78;

/// The positions of fields in a batch, and of the key in a marker's.
const CRC: Range<usize> = 17..21;
const LAST_OFFSET_DELTA: Range<usize> = 23..27;
const PRODUCER_ID: Range<usize> = 43..51;
const KEY: Range<usize> = 66..70;

const ABORT_KEY: [u8; 4] = [0, 0, 0, 0];
const COMMIT_KEY: [u8; 4] = [0, 0, 0, 1];

/// The batches that corrupt bytes have been.
#[derive(Clone, Copy, Debug)]
pub(super) enum Remains {
    /// None of them was a marker.
    Records,
    /// The marker of this transaction.
    Marker(OpenTransaction, TransactionResult),
    Unreadable,
}

impl Remains {
    /// Examines `bytes` of `file`, which have held `offset_count` offsets.
    pub(super) fn examine(
        file: &Arc<dyn File>,
        bytes: Range<u64>,
        offset_count: i64,
        open: &[OpenTransaction],
    ) -> disk::Result<Remains> {
        let first = read_range(&**file, bytes.start..bytes.end.min(bytes.start + MARKER_LEN as u64 + 1))?;
        if offset_count == 1
            && first.len() == MARKER_LEN
            && let Some(marker) = as_marker(&first, open)
        {
            return Ok(marker);
        }
        // A marker has one offset, so a batch with more offsets or more bytes is none.
        let is_one_data_batch = match i32::try_from(offset_count - 1) {
            Ok(0) => first.len() > MARKER_LEN,
            Ok(delta) => first.get(LAST_OFFSET_DELTA) == Some(&delta.to_be_bytes()),
            Err(_) => false,
        };
        if is_one_data_batch || are_data_batches(file, bytes, offset_count)? {
            return Ok(Remains::Records);
        }
        Ok(Remains::Unreadable)
    }
}

fn as_marker(bytes: &[u8], open: &[OpenTransaction]) -> Option<Remains> {
    // If the corruption is in the producer id or the result, their true values restore the CRC.
    let mut candidate = bytes.to_vec();
    for transaction in open {
        for (key, result) in [(ABORT_KEY, TransactionResult::Abort), (COMMIT_KEY, TransactionResult::Commit)] {
            candidate[PRODUCER_ID].copy_from_slice(&transaction.producer_id.0.to_be_bytes());
            candidate[KEY].copy_from_slice(&key);
            if crc32c::crc32c(&candidate[CRC_COVERED_FROM..]).to_be_bytes() == bytes[CRC] {
                return Some(Remains::Marker(*transaction, result));
            }
        }
    }

    // Other bytes are corrupt. The producer id counts only if the fields on both of its sides are intact.
    let header = Header::read(bytes).ok()?;
    let transaction = open.iter().find(|it| it.producer_id == header.producer_id)?;
    let is_identified = header.attributes.is_control()
        && header.max_timestamp == header.base_timestamp
        && header.producer_epoch == transaction.producer_epoch
        && header.base_sequence == NO_SEQUENCE;
    // The key of an abort proves nothing, because zeroed bytes look the same.
    (is_identified && bytes[KEY] == COMMIT_KEY).then_some(Remains::Marker(*transaction, TransactionResult::Commit))
}

/// True if the headers account for all bytes and offsets, and none can be a marker's.
fn are_data_batches(file: &Arc<dyn File>, bytes: Range<u64>, offset_count: i64) -> disk::Result<bool> {
    // Between intact batches, offsets without a header were compacted. At the end of a file, they may be cut off.
    let is_enclosed = bytes.end < file.len()?;
    let mut walk = BatchWalk::new(file.clone(), bytes.start, bytes.end, LOOKUP_CHUNK);
    let mut counted = 0;
    while let Some(found) = walk.next()? {
        let Ok(found) = found else { return Ok(false) };
        let header = found.header;
        let has_transactional_records = header.attributes.is_transactional()
            && !header.attributes.is_control()
            && header.base_sequence != NO_SEQUENCE;
        if header.size_in_bytes() == MARKER_LEN && header.producer_id != ProducerId::NONE && !has_transactional_records
        {
            return Ok(false);
        }
        counted += i64::from(header.last_offset_delta) + 1;
    }
    Ok(is_enclosed || counted == offset_count)
}
