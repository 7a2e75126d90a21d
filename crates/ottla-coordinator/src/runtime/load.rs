//! Loading of a state machine: applies its partition's records from the first to the last.

use ottla_base::{LeaderEpoch, Offset};
use ottla_records::{Batch, EndTxnMarker, batches};

use super::{Journal, PartitionWriter, Producer, ReadError, StateMachine};
use crate::record::DecodeError;

/// Limit of a batch's decoded size in bytes, far above the size of any batch that a broker writes to the partition.
const DECODED_BYTES_MAX: usize = 128 << 20;

/// Number of skipped records that a [`LoadReport`] lists one by one.
const SKIPPED_LISTED_MAX: usize = 100;

/// The counts of a load, and the records that it skipped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoadReport {
    /// Number of records that were applied.
    pub record_count: usize,
    /// Number of records that this broker does not understand.
    pub skipped_count: usize,
    /// The first hundred of the skipped records.
    pub skipped: Vec<SkippedRecord>,
}

/// A record that a load has skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedRecord {
    /// The record's offset.
    pub offset: Offset,
    /// The cause for which it could not be decoded.
    pub reason: DecodeError,
}

/// The cause for which a shard could not be loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The log could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The records of a batch could not be read.
    #[error("the batch at offset {base_offset}: {error}")]
    Records {
        /// The batch's first offset.
        base_offset: Offset,
        /// The decoding error.
        error: ottla_records::RecordsError,
    },
}

impl<W: PartitionWriter> Journal<W> {
    /// Applies the whole log of the partition that `writer` writes to, and which this node leads in `leader_epoch`. Records that `machine`
    /// does not understand are skipped, and the report lists them.
    pub(crate) fn load(
        mut writer: W,
        leader_epoch: LeaderEpoch,
        machine: &mut impl StateMachine,
    ) -> Result<(Journal<W>, LoadReport), LoadError> {
        let mut report = LoadReport::default();
        let mut end_offset = Offset::ZERO;
        loop {
            let read_from = end_offset;
            for batch in batches(writer.read(read_from)?) {
                let batch = batch.map_err(ReadError::from)?;
                replay(&batch, end_offset, machine, &mut report)?;
                let header = batch.header();
                end_offset = end_offset.max(header.base_offset + i64::from(header.last_offset_delta) + 1);
            }
            if end_offset == read_from {
                return Ok((Journal { writer, leader_epoch, end_offset }, report));
            }
        }
    }
}

/// Applies the records of `batch` from offset `from` on.
fn replay<M: StateMachine>(
    batch: &Batch,
    from: Offset,
    machine: &mut M,
    report: &mut LoadReport,
) -> Result<(), LoadError> {
    let header = batch.header();
    let producer = Producer { id: header.producer_id, epoch: header.producer_epoch };
    for record in batch.records(DECODED_BYTES_MAX) {
        let record = record.map_err(|error| LoadError::Records { base_offset: header.base_offset, error })?;
        if record.offset < from {
            continue;
        }
        if header.attributes.is_control() {
            if let Ok(marker) = EndTxnMarker::parse(&record) {
                machine.apply_marker(producer.id, marker.result);
            }
            continue;
        }
        let applied = M::decode(record.key.as_deref(), record.value.as_deref()).and_then(|decoded| {
            if header.attributes.is_transactional() {
                return machine.apply_pending(decoded, record.offset, producer);
            }
            machine.apply(decoded, record.offset);
            Ok(())
        });
        report.note(record.offset, applied);
    }
    Ok(())
}

impl LoadReport {
    fn note(&mut self, offset: Offset, applied: Result<(), DecodeError>) {
        let Err(reason) = applied else {
            self.record_count += 1;
            return;
        };
        self.skipped_count += 1;
        if self.skipped.len() < SKIPPED_LISTED_MAX {
            self.skipped.push(SkippedRecord { offset, reason });
        }
    }
}
