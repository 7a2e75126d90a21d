//! An entry of the metadata log as a record batch, whose offset is the entry's index. **This shapes bytes on disk.**

use std::io;

use bytes::Bytes;
use ottla_base::LeaderEpoch;
use ottla_records::{Batch, BatchBuilder};

use super::encoding::{decode_entry, encode_entry};
use super::log_store::offset_of;
use super::types::Entry;

/// Limit of a decoded record. An entry's value is never compressed, so its batch is the limit.
const RECORD_BYTES_MAX: usize = i32::MAX as usize;

pub(super) fn encode_batch(entry: &Entry, now: ottla_base::Timestamp) -> Batch {
    let mut value = Vec::new();
    encode_entry(entry, &mut value);
    // The leader epoch is for Kafka's tools only; the term itself is in the entry.
    let term = LeaderEpoch(i32::try_from(entry.log_id.committed_leader_id().term).unwrap_or(i32::MAX));
    let mut builder = BatchBuilder::default().position(offset_of(&entry.log_id), term);
    builder.append(now, None, Some(&value));
    builder.build()
}

/// The error of bytes that are not those that were written, unlike that of a disk that fails or of an entry of a newer version.
pub(super) fn damaged(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

pub(crate) fn decode_batch(batch: &Batch) -> io::Result<Entry> {
    let index = batch.header().base_offset.0 as u64;
    let invalid = |reason: String| io::Error::other(format!("metadata log, entry {index}: {reason}"));
    if !batch.crc_is_valid() {
        return Err(damaged(format!("metadata log, entry {index}: checksum mismatch")));
    }
    let record = batch.records(RECORD_BYTES_MAX).next().ok_or_else(|| invalid("its batch is empty".to_owned()))?;
    let value = record.map_err(|error| invalid(error.to_string()))?.value.unwrap_or_else(Bytes::new);
    decode_entry(index, &value).map_err(|error| invalid(error.to_string()))
}
