//! Control records, which the broker itself writes between the records of a partition. Each takes one offset; consumers skip them.
//!
//! ```text
//! key    version i16 = 0 | type i16              value of an end-transaction marker    version i16 = 0 | coordinator epoch i32
//! ```
//!
//! Versions: key 0, end-transaction marker 0. A later version may only add fields, so unknown versions are read as 0.

use ottla_base::{ProducerEpoch, ProducerId, Timestamp};
use thiserror::Error;

use crate::{Batch, BatchBuilder, Compression, Header, NO_SEQUENCE, Record};

const VERSION: i16 = 0;

/// The most bytes that a marker's batch may decompress to. Brokers do not compress markers.
const DECODED_BYTES_MAX: usize = 4096;

/// The type of a control record. Source: Kafka `ControlRecordType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControlRecordType {
    /// The end of an aborted transaction.
    Abort,
    /// The end of a committed transaction.
    Commit,
    /// A type that does not concern a partition's log, or that a later version added. Readers ignore it.
    Other(i16),
}

/// The result of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionResult {
    /// Aborted: `read_committed` consumers skip its records.
    Abort,
    /// Committed: all consumers see its records.
    Commit,
}

/// An error in a control record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum InvalidControlRecord {
    /// Key or value is missing, or shorter than its version demands.
    #[error("control record is truncated")]
    Truncated,
    /// The version is negative.
    #[error("control record has version {0}")]
    Version(i16),
    /// The record is not an end-transaction marker.
    #[error("control record is not an end-transaction marker")]
    NoMarker(ControlRecordType),
}

impl ControlRecordType {
    /// Reads the key of a control record.
    pub fn parse(key: &[u8]) -> Result<ControlRecordType, InvalidControlRecord> {
        let (_, rest) = read_version(key)?;
        let record_type = rest.first_chunk().ok_or(InvalidControlRecord::Truncated)?;
        Ok(match i16::from_be_bytes(*record_type) {
            0 => ControlRecordType::Abort,
            1 => ControlRecordType::Commit,
            other => ControlRecordType::Other(other),
        })
    }
}

/// The record that ends a producer's transaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTxnMarker {
    /// The result of the transaction.
    pub result: TransactionResult,
    /// The epoch of the transaction coordinator that wrote the marker; markers of an older epoch are fenced.
    pub coordinator_epoch: i32,
}

impl EndTxnMarker {
    /// The producer id of a *producer reset*: an abort marker after which a log knows no earlier producer. It ends the
    /// records of a mirror, whose producer ids are another cluster's. It counts with or without its record, and consumers
    /// get it without: librdkafka commits past a control record that it has prefetched, and so skips the records before it.
    pub const PRODUCER_RESET: ProducerId = ProducerId(i64::MAX);

    /// True if `header` is that of a [producer reset](EndTxnMarker::PRODUCER_RESET).
    pub fn is_producer_reset(header: &Header) -> bool {
        header.producer_id == EndTxnMarker::PRODUCER_RESET
            && (header.attributes.is_control() || header.record_count == 0)
    }

    /// The producer reset of `header` without its record. It is no control batch: with `read_committed`, aiokafka and
    /// kafka-python fail at an empty one.
    pub fn empty_reset(header: &Header) -> Batch {
        let attributes = header.attributes.with_control(false).with_transactional(false);
        Batch::without_records(&Header { attributes, ..*header })
    }

    /// The batch that ends the transaction of (`producer_id`, `producer_epoch`).
    pub fn to_batch(self, producer_id: ProducerId, producer_epoch: ProducerEpoch, timestamp: Timestamp) -> Batch {
        let record_type: i16 = match self.result {
            TransactionResult::Abort => 0,
            TransactionResult::Commit => 1,
        };
        let key = [VERSION.to_be_bytes(), record_type.to_be_bytes()].concat();
        let value = [&VERSION.to_be_bytes()[..], &self.coordinator_epoch.to_be_bytes()].concat();
        let mut builder = BatchBuilder::new(Compression::None)
            .producer(producer_id, producer_epoch, NO_SEQUENCE)
            .transactional()
            .control();
        builder.append(timestamp, Some(&key), Some(&value));
        builder.build()
    }

    /// Reads the marker in a control batch. Errors: the first record is another control record, or cannot be read.
    pub fn of(batch: &Batch) -> Result<EndTxnMarker, InvalidControlRecord> {
        match batch.records(DECODED_BYTES_MAX).next() {
            Some(Ok(record)) => EndTxnMarker::parse(&record),
            _ => Err(InvalidControlRecord::Truncated),
        }
    }

    /// Reads the marker in a record of a control batch. Errors: another control record, or a damaged one.
    pub fn parse(record: &Record) -> Result<EndTxnMarker, InvalidControlRecord> {
        let key = record.key.as_deref().ok_or(InvalidControlRecord::Truncated)?;
        let result = match ControlRecordType::parse(key)? {
            ControlRecordType::Abort => TransactionResult::Abort,
            ControlRecordType::Commit => TransactionResult::Commit,
            other @ ControlRecordType::Other(_) => return Err(InvalidControlRecord::NoMarker(other)),
        };
        let value = record.value.as_deref().ok_or(InvalidControlRecord::Truncated)?;
        let (_, rest) = read_version(value)?;
        let coordinator_epoch = rest.first_chunk().ok_or(InvalidControlRecord::Truncated)?;
        Ok(EndTxnMarker { result, coordinator_epoch: i32::from_be_bytes(*coordinator_epoch) })
    }
}

fn read_version(bytes: &[u8]) -> Result<(i16, &[u8]), InvalidControlRecord> {
    let (version, rest) = bytes.split_first_chunk().ok_or(InvalidControlRecord::Truncated)?;
    match i16::from_be_bytes(*version) {
        version if version < 0 => Err(InvalidControlRecord::Version(version)),
        version => Ok((version, rest)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn marker_record(result: TransactionResult) -> Record {
        let marker = EndTxnMarker { result, coordinator_epoch: 7 };
        let batch = marker.to_batch(ProducerId(1), ProducerEpoch(2), Timestamp(3));
        assert!(batch.header().attributes.is_control() && batch.header().attributes.is_transactional());
        assert_eq!(batch.header().base_sequence, NO_SEQUENCE);
        batch.records(0).next().unwrap().unwrap()
    }

    #[test]
    fn end_transaction_markers_round_trip() {
        for result in [TransactionResult::Abort, TransactionResult::Commit] {
            let marker = EndTxnMarker::parse(&marker_record(result)).unwrap();
            assert_eq!(marker, EndTxnMarker { result, coordinator_epoch: 7 });
        }
    }

    #[test]
    fn markers_of_later_versions_are_read() {
        let mut record = marker_record(TransactionResult::Commit);
        record.key = Some(Bytes::from_static(&[0, 1, 0, 1, 9, 9]));
        record.value = Some(Bytes::from_static(&[0, 4, 0, 0, 0, 8, 1, 2, 3]));
        assert_eq!(EndTxnMarker::parse(&record).unwrap().coordinator_epoch, 8);
    }

    #[test]
    fn damaged_control_records_give_distinct_errors() {
        assert_eq!(ControlRecordType::parse(&[0, 0, 0]), Err(InvalidControlRecord::Truncated));
        assert_eq!(ControlRecordType::parse(&[0xff, 0xff, 0, 0]), Err(InvalidControlRecord::Version(-1)));
        assert_eq!(ControlRecordType::parse(&[0, 0, 0, 5]), Ok(ControlRecordType::Other(5)));

        let mut record = marker_record(TransactionResult::Commit);
        record.value = Some(Bytes::from_static(&[0, 0, 0]));
        assert_eq!(EndTxnMarker::parse(&record), Err(InvalidControlRecord::Truncated));
        record.key = Some(Bytes::from_static(&[0, 0, 0, 2]));
        assert_eq!(EndTxnMarker::parse(&record), Err(InvalidControlRecord::NoMarker(ControlRecordType::Other(2))));
        record.key = None;
        assert_eq!(EndTxnMarker::parse(&record), Err(InvalidControlRecord::Truncated));
    }
}
