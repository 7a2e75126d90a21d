//! [`DeliveryReport`]: the outcome of sending records.

use crate::Error;

/// The outcome of [`Producer::send`](super::Producer::send). Each record is either counted as written or named in one failure.
#[derive(Debug, Default)]
#[must_use = "records may have failed"]
pub struct DeliveryReport {
    /// The number of records that were acknowledged; with `acks=0`, sent.
    pub written: u64,
    /// The batches of those records.
    pub batches: Vec<WrittenBatch>,
    /// The failures, in the order in which they occurred.
    pub failures: Vec<DeliveryFailure>,
}

/// A batch that was acknowledged.
#[derive(Debug, PartialEq, Eq)]
pub struct WrittenBatch {
    /// The partition.
    pub partition: i32,
    /// The offset of the first record; `None` if the broker has not told it.
    pub base_offset: Option<i64>,
    /// The [`id`](super::ProducerRecord::id) of each record, in order.
    pub record_ids: Vec<u64>,
}

/// Batches that failed with the same error.
#[derive(Debug)]
pub struct DeliveryFailure {
    /// The error; after a timeout, that of the last attempt.
    pub error: Error,
    /// True if the error is retriable, and the batches expired because retries made no progress for the client's timeout.
    pub timed_out: bool,
    /// The batches.
    pub batches: Vec<FailedBatch>,
}

/// A batch that was not acknowledged.
#[derive(Debug, PartialEq, Eq)]
pub struct FailedBatch {
    /// The partition.
    pub partition: i32,
    /// The [`id`](super::ProducerRecord::id) of each record, in order; at least one.
    pub record_ids: Vec<u64>,
    /// The id of the record that caused the failure, if the broker named one.
    pub invalid_record_id: Option<u64>,
    /// True if the batch may have been written nevertheless.
    pub in_doubt: bool,
}
