//! [`ValidationError`]: the reasons for refusing a batch, by cause. Each variant names the Kafka error that clients get for it; the server
//! does the mapping.

use ottla_base::{Offset, ProducerId, Timestamp};
use thiserror::Error;

use crate::{Malformed, QueueHeaderFault, RecordFault, UnknownCompression};

/// The reason for refusing a batch.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ValidationError {
    /// The bytes do not contain a whole batch (INVALID_RECORD).
    #[error("no record batch in {0} bytes")]
    NoBatch(usize),
    /// Another batch or other bytes follow the batch (INVALID_RECORD).
    #[error("{0} bytes follow the record batch")]
    MoreThanOneBatch(usize),
    /// The batch has another format than v2 (INVALID_RECORD).
    #[error("record batch has magic {0}, not 2")]
    Magic(i8),
    /// The batch's length is shorter than a header (CORRUPT_MESSAGE).
    #[error("record batch length {0} is shorter than a header")]
    Length(i32),
    /// The base offset of a producer's batch is not 0 (INVALID_RECORD).
    #[error("base offset is {0}, not 0")]
    BaseOffset(Offset),
    /// The last offset delta is not one less than the record count, or there are no records (INVALID_RECORD).
    #[error("record count {record_count} does not fit last offset delta {last_offset_delta}")]
    RecordCount {
        /// The record count in the header.
        record_count: i32,
        /// The last record's offset minus the base offset.
        last_offset_delta: i32,
    },
    /// A client sent control records (INVALID_RECORD).
    #[error("clients are not allowed to write control records")]
    ControlBatch,
    /// The batch claims to [have entry IDs](crate::Header::has_entry_ids), which only XADD may choose (INVALID_RECORD).
    #[error("clients are not allowed to write the IDs of Redis entries")]
    EntryIds,
    /// The batch has a producer id, but a negative base sequence (INVALID_RECORD).
    #[error("base sequence {base_sequence} of producer {producer_id} is negative")]
    NegativeSequence {
        /// The producer.
        producer_id: ProducerId,
        /// The base sequence.
        base_sequence: i32,
    },
    /// The bytes have changed since the producer computed the CRC (CORRUPT_MESSAGE).
    #[error("crc is {computed:#010x}, not {stored:#010x}")]
    Crc {
        /// The CRC in the header.
        stored: u32,
        /// The CRC of the bytes.
        computed: u32,
    },
    /// The batch is larger than `max.message.bytes`, as it was sent or after recompression (MESSAGE_TOO_LARGE).
    #[error("record batch of {size} bytes is larger than max.message.bytes, {limit}")]
    TooLarge {
        /// The batch's size, in bytes.
        size: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The batch is larger than a segment (RECORD_LIST_TOO_LARGE).
    #[error("record batch of {size} bytes is larger than segment.bytes, {limit}")]
    LargerThanSegment {
        /// The batch's size, in bytes.
        size: usize,
        /// The size of a segment, in bytes.
        limit: usize,
    },
    /// The records decode to more bytes than allowed (MESSAGE_TOO_LARGE, to which producers respond with smaller batches).
    #[error("records decompress to more than {limit} bytes")]
    DecodedTooLarge {
        /// The limit for decoded records, in bytes.
        limit: usize,
    },
    /// Validation would take more than [`Rules::effort_max`](crate::Rules::effort_max). The caller validates the batch again on a worker,
    /// without that limit; clients never see this error.
    #[error("records take long to decode, or to compress")]
    EffortExceeded,
    /// The batch has an unknown codec (INVALID_RECORD).
    #[error(transparent)]
    UnknownCompression(#[from] UnknownCompression),
    /// The batch is compressed with zstd, but the request's version is older than zstd (UNSUPPORTED_COMPRESSION_TYPE).
    #[error("zstd is allowed from produce version 7 on")]
    ZstdNotAllowed,
    /// The CRC is right, but a record is malformed (INVALID_RECORD).
    #[error("record {index}: {fault}")]
    Record {
        /// The index in the batch, from 0.
        index: i32,
        /// The error in the record.
        fault: RecordFault,
    },
    /// A producer set the timestamp type LogAppendTime, which only the leader may do (INVALID_TIMESTAMP).
    #[error("producers are not allowed to set timestamp type LogAppendTime")]
    LogAppendTimeFromProducer,
    /// Records are refused, at least one of them for its timestamp (INVALID_TIMESTAMP, with these record errors).
    #[error("timestamps of records are out of range")]
    InvalidTimestamp(Vec<RecordError>),
    /// Records are refused, none of them for its timestamp (INVALID_RECORD, with these record errors).
    #[error("records are not acceptable")]
    InvalidRecords(Vec<RecordError>),
}

/// The refusal of one record of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordError {
    /// The index in the batch, from 0.
    pub index: i32,
    /// The reason for refusing the record.
    pub cause: RecordErrorCause,
}

/// The reason for refusing a well-formed record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RecordErrorCause {
    /// The record has no key, which a compacted topic needs.
    #[error("compacted topic cannot accept message without key")]
    MissingKey,
    /// The timestamp is too far from the leader's clock.
    #[error("timestamp {timestamp} is out of range: it should be within [{earliest}, {latest}]")]
    Timestamp {
        /// The record's timestamp.
        timestamp: Timestamp,
        /// The earliest allowed timestamp.
        earliest: Timestamp,
        /// The latest allowed timestamp.
        latest: Timestamp,
    },
    /// A header for queues is not acceptable, in a topic with `queue.headers=true`.
    #[error(transparent)]
    QueueHeader(QueueHeaderFault),
}

impl From<Malformed> for ValidationError {
    fn from(malformed: Malformed) -> ValidationError {
        match malformed {
            Malformed::Truncated { have, .. } => ValidationError::NoBatch(have),
            Malformed::Length(length) => ValidationError::Length(length),
            Malformed::Magic(magic) => ValidationError::Magic(magic),
            Malformed::TrailingBytes(count) => ValidationError::MoreThanOneBatch(count),
        }
    }
}
