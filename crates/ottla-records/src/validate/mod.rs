//! [`validate`]: everything that a leader checks before it appends a batch, and the rewrites that it may have to make. It assigns no
//! offsets and does not check producer state: the log does both. Source: Kafka `ProduceRequest.validateRecords`,
//! `UnifiedLog.analyzeAndValidateRecords` and `LogValidator`.
//!
//! It is stricter than Kafka in three ways. Every length within a record is checked in compressed batches too, so that consumers never read
//! a malformed record. Offset deltas that are not consecutive are renumbered in uncompressed batches too. And the size of decompressed
//! records is limited.

mod error;
mod rules;
mod scan;
mod walk_records;

use bytes::Bytes;
use ottla_base::{Offset, ProducerId, Timestamp};
use parking_lot::{Mutex, MutexGuard};

pub use self::error::{RecordError, RecordErrorCause, ValidationError};
pub use self::rules::{Origin, Rules};
pub use self::scan::{RecordRef, scan_records};
use self::walk_records::{RecordSummary, RecordWalk, renumber};
use crate::compression::{Decoder, decompress_bytes};
use crate::walk::{SliceCursor, StreamCursor};
use crate::{Batch, Compression, DecompressError, HEADER_LEN, Header, RecordFault, TimestampType, compress};

/// A batch that may be appended. Its offsets are still the producer's.
#[derive(Clone, Debug)]
pub struct Validated {
    /// The batch to store, except for its base offset and leader epoch.
    pub batch: Batch,
    /// The largest timestamp of a record, -1 if none has one; the time of the append in a LogAppendTime topic. Equal to the header's.
    pub max_timestamp: Timestamp,
    /// The offset delta of the first record with that timestamp. Kafka's time index has the batch's last offset instead.
    pub offset_delta_of_max_timestamp: i32,
    /// The time of the append, in a LogAppendTime topic.
    pub log_append_time: Option<Timestamp>,
}

impl Validated {
    /// The same batch of a LogAppendTime topic, with another time of the append. Computes the CRC again.
    #[must_use]
    pub fn appended_at(&self, time: Timestamp) -> Validated {
        let mut batch = self.batch.clone();
        batch.set_max_timestamp(TimestampType::LogAppendTime, time);
        Validated { batch, max_timestamp: time, offset_delta_of_max_timestamp: 0, log_append_time: Some(time) }
    }
}

/// The ratio of the time to compress bytes to the time to decode them.
const COMPRESSION_EFFORT: usize = 16;

/// The most bytes to which any number of batches may be decompressed as a whole at the same time. Larger ones take turns.
const SHARED_BYTES_MAX: usize = 16 << 20;

/// Held while a batch is encoded again whose decompressed records take more than [`SHARED_BYTES_MAX`]. That takes seconds, so without it
/// the memory of many such batches would add up.
static LARGE_BATCH: Mutex<()> = Mutex::new(());

/// Checks that `bytes` are one batch that `rules` allow, and returns the batch to store.
///
/// The records are stored unchanged unless the topic has another codec, or the records' offset deltas are not consecutive. A wrong max
/// timestamp or another timestamp type changes the header and its CRC, and copies nothing. Uncompressed records are checked in place
/// without allocating; compressed ones are decompressed through a small buffer.
///
/// Errors: see [`ValidationError`]; no record of the batch may then be appended.
pub fn validate(bytes: Bytes, rules: &Rules, now: Timestamp) -> Result<Validated, ValidationError> {
    let batch = Batch::parse(bytes)?;
    let source = check_batch(&batch, rules)?;
    let summary = check_contents(&batch, source, rules, now)?;
    let target = target_compression(batch.header(), source, rules);
    let (mut batch, summary) =
        check_records(batch, source, target, summary, rules, now).map_err(|error| match error {
            ValidationError::DecodedTooLarge { limit } if limit < rules.decoded_bytes_max => {
                ValidationError::EffortExceeded
            }
            error => error,
        })?;

    let (max_timestamp, offset_delta_of_max_timestamp, log_append_time) = match rules.timestamp_type {
        TimestampType::CreateTime => (summary.max_timestamp, summary.offset_delta_of_max_timestamp, None),
        TimestampType::LogAppendTime => (now, 0, Some(now)),
    };
    batch.set_max_timestamp(rules.timestamp_type, max_timestamp);
    check_size(&batch, rules)?;
    let (size, limit) = (batch.size_in_bytes(), rules.segment_bytes);
    if size > limit {
        return Err(ValidationError::LargerThanSegment { size, limit });
    }
    Ok(Validated { batch, max_timestamp, offset_delta_of_max_timestamp, log_append_time })
}

/// Makes the checks that come before the CRC, in Kafka's order. Returns the codec.
fn check_batch(batch: &Batch, rules: &Rules) -> Result<Compression, ValidationError> {
    let header = batch.header();
    let compression = header.attributes.compression()?;
    if compression == Compression::Zstd && !rules.zstd_is_allowed {
        return Err(ValidationError::ZstdNotAllowed);
    }
    if rules.origin == Origin::Client && header.base_offset != Offset::ZERO {
        return Err(ValidationError::BaseOffset(header.base_offset));
    }
    check_size(batch, rules)?;
    Ok(compression)
}

/// Checks the CRC and what comes after it, in Kafka's order. Walks the records if they are uncompressed, and returns their summary.
///
/// Records are walked block by block, each right after its CRC was computed, so that they are still in the first-level cache: the walk has
/// to wait for each record's length. Errors in records are returned last, after the CRC has proved right.
fn check_contents(
    batch: &Batch,
    source: Compression,
    rules: &Rules,
    now: Timestamp,
) -> Result<Option<RecordSummary>, ValidationError> {
    let header = batch.header();
    let mut walk =
        (source == Compression::None).then(|| RecordWalk::new(SliceCursor::new(batch.payload()), header, rules, now));
    let computed = batch.computed_crc_by_blocks(|until| walk.iter_mut().for_each(|walk| walk.advance(until)));
    if computed != header.crc {
        return Err(ValidationError::Crc { stored: header.crc, computed });
    }
    check_counts(header)?;
    if rules.origin == Origin::Client {
        check_client(header)?;
    }
    walk.map(RecordWalk::finish).transpose()
}

fn check_size(batch: &Batch, rules: &Rules) -> Result<(), ValidationError> {
    let (size, limit) = (batch.size_in_bytes(), rules.max_message_bytes);
    if size > limit { Err(ValidationError::TooLarge { size, limit }) } else { Ok(()) }
}

fn check_counts(header: &Header) -> Result<(), ValidationError> {
    let Header { record_count, last_offset_delta, .. } = *header;
    if record_count > 0 && last_offset_delta == record_count - 1 {
        Ok(())
    } else {
        Err(ValidationError::RecordCount { record_count, last_offset_delta })
    }
}

fn check_client(header: &Header) -> Result<(), ValidationError> {
    let Header { producer_id, base_sequence, attributes, .. } = *header;
    if attributes.is_control() {
        return Err(ValidationError::ControlBatch);
    }
    if header.has_entry_ids() {
        return Err(ValidationError::EntryIds);
    }
    if producer_id > ProducerId::NONE && base_sequence < 0 {
        return Err(ValidationError::NegativeSequence { producer_id, base_sequence });
    }
    if attributes.timestamp_type() == TimestampType::LogAppendTime {
        return Err(ValidationError::LogAppendTimeFromProducer);
    }
    Ok(())
}

/// The codec to store the batch with. Control records keep theirs, whatever the topic's codec.
fn target_compression(header: &Header, source: Compression, rules: &Rules) -> Compression {
    if header.attributes.is_control() { source } else { rules.compression.unwrap_or(source) }
}

/// Walks the records if there is no `summary` of them yet, and encodes them again if they cannot be stored unchanged.
fn check_records(
    batch: Batch,
    source: Compression,
    target: Compression,
    summary: Option<RecordSummary>,
    rules: &Rules,
    now: Timestamp,
) -> Result<(Batch, RecordSummary), ValidationError> {
    let decoded_bytes_max = rules.decoded_bytes_max.min(rules.effort_max);
    if source == target && source != Compression::None {
        let decoder = Decoder::new(source, batch.payload(), decoded_bytes_max).map_err(decoding_error)?;
        let summary = RecordWalk::new(StreamCursor::new(decoder), batch.header(), rules, now).finish()?;
        if summary.offsets_are_consecutive {
            return Ok((batch, summary));
        }
    }
    let (_turn, raw) = decompress_whole(&batch, source, decoded_bytes_max).map_err(decoding_error)?;
    if target != Compression::None && raw.len() > rules.effort_max / COMPRESSION_EFFORT {
        return Err(ValidationError::EffortExceeded);
    }
    let summary = match summary {
        Some(summary) => summary,
        None => RecordWalk::new(SliceCursor::new(&raw), batch.header(), rules, now).finish()?,
    };
    let batch = match (summary.offsets_are_consecutive, source == target) {
        (true, true) => batch,
        (true, false) => encode(batch.header(), target, &raw),
        (false, _) => {
            let renumbered = renumber(&raw, batch.header().record_count).expect("the records were walked");
            encode(batch.header(), target, &renumbered)
        }
    };
    Ok((batch, summary))
}

/// Returns the records of `batch` uncompressed. If they are large, the guard must be kept for as long as they are.
fn decompress_whole(
    batch: &Batch,
    source: Compression,
    decoded_bytes_max: usize,
) -> Result<(Option<MutexGuard<'static, ()>>, Bytes), DecompressError> {
    let decompress = |bytes_max| decompress_bytes(source, batch.payload_bytes(), bytes_max);
    match decompress(decoded_bytes_max.min(SHARED_BYTES_MAX)) {
        Err(DecompressError::TooLarge { limit }) if limit < decoded_bytes_max => {
            let turn = LARGE_BATCH.lock();
            Ok((Some(turn), decompress(decoded_bytes_max)?))
        }
        raw => Ok((None, raw?)),
    }
}

/// Makes a batch of `header` and the uncompressed records `raw`, compressed with `compression`.
fn encode(header: &Header, compression: Compression, raw: &[u8]) -> Batch {
    let attributes = header.attributes.with_compression(compression);
    let mut buffer = Vec::with_capacity(HEADER_LEN + raw.len());
    buffer.resize(HEADER_LEN, 0);
    compress(compression, raw, &mut buffer);
    Batch::assemble(Header { attributes, ..*header }, buffer)
}

fn decoding_error(error: DecompressError) -> ValidationError {
    record_error(0, error.into())
}

fn record_error(index: i32, fault: RecordFault) -> ValidationError {
    match fault {
        RecordFault::Decompress(DecompressError::TooLarge { limit }) => ValidationError::DecodedTooLarge { limit },
        fault => ValidationError::Record { index, fault },
    }
}

#[cfg(test)]
mod tests;
