//! [`View`]: one partition of a Fetch response, decoded.

use std::collections::BTreeSet;

use history::Value;
use ottla_base::{LeaderEpoch, ProducerId};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::FetchResponse;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_records::{Batch, EndTxnMarker, Malformed, TransactionResult, batches};

use super::value;

/// More than any batch of the simulation decompresses to.
const DECODED_BYTES_MAX: usize = 16 << 20;

/// One partition of a Fetch response.
#[derive(Clone, Debug)]
pub struct View {
    /// The partition's error code.
    pub error: ErrorCode,
    /// The log start offset.
    pub log_start_offset: i64,
    /// The last stable offset, up to which `read_committed` consumers read.
    pub last_stable_offset: i64,
    /// The high watermark.
    pub high_watermark: i64,
    /// The complete batches, in order.
    pub batches: Vec<BatchView>,
    /// The first offset and the producer of each aborted transaction among them, for `read_committed`.
    pub aborted: Vec<(i64, ProducerId)>,
    /// A description of damaged bytes, if there are any.
    pub damage: Option<String>,
}

/// One batch.
#[derive(Clone, Debug)]
pub struct BatchView {
    /// The offset of its first record.
    pub base_offset: i64,
    /// The offset of its last record.
    pub last_offset: i64,
    /// The epoch of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
    /// The producer that wrote it.
    pub producer_id: ProducerId,
    /// The end of a transaction, if the batch is a marker. It has no records then.
    pub marker: Option<TransactionResult>,
    /// The offset and number of each record.
    pub records: Vec<(i64, Value)>,
}

impl View {
    /// The records from offset `position` on.
    pub fn records_from(&self, position: i64) -> impl Iterator<Item = (i64, Value)> {
        let records = self.batches.iter().flat_map(|batch| &batch.records).copied();
        records.filter(move |(offset, _)| *offset >= position)
    }

    /// The same without those of aborted transactions. As in Kafka's clients, a producer's batches are left out from the first offset of
    /// such a transaction to the next marker that aborts.
    pub fn committed_from(&self, position: i64) -> Vec<(i64, Value)> {
        let mut ahead = self.aborted.clone();
        let mut aborting = BTreeSet::new();
        let mut records = Vec::new();
        for batch in &self.batches {
            aborting
                .extend(ahead.extract_if(.., |(first, _)| *first <= batch.last_offset).map(|(_, producer)| producer));
            if batch.marker == Some(TransactionResult::Abort) {
                aborting.remove(&batch.producer_id);
            } else if !aborting.contains(&batch.producer_id) {
                records.extend(batch.records.iter().filter(|(offset, _)| *offset >= position));
            }
        }
        records
    }

    /// The offset after the last batch, if there is any.
    pub fn end_offset(&self) -> Option<i64> {
        self.batches.last().map(|batch| batch.last_offset + 1)
    }
}

/// Decodes the partitions of `response`, in their order.
pub fn views(response: &FetchResponse) -> Vec<View> {
    response.responses.iter().flat_map(|topic| &topic.partitions).map(view).collect()
}

fn view(data: &PartitionData) -> View {
    let mut view = View {
        error: ErrorCode::from_code(data.error_code).unwrap_or(ErrorCode::UnknownServerError),
        log_start_offset: data.log_start_offset,
        last_stable_offset: data.last_stable_offset,
        high_watermark: data.high_watermark,
        batches: Vec::new(),
        aborted: data
            .aborted_transactions
            .iter()
            .flatten()
            .map(|it| (it.first_offset, ProducerId(it.producer_id.0)))
            .collect(),
        damage: None,
    };
    for batch in batches(data.records.clone().unwrap_or_default()) {
        match batch {
            Ok(batch) if !batch.crc_is_valid() => view.damage = Some("a batch with a wrong checksum".to_owned()),
            Ok(batch) => match batch_view(&batch) {
                Ok(batch) => view.batches.push(batch),
                Err(damage) => view.damage = Some(damage),
            },
            // The last batch of a response may be cut.
            Err(Malformed::Truncated { .. }) => {}
            Err(error) => view.damage = Some(error.to_string()),
        }
    }
    view
}

pub(crate) fn batch_view(batch: &Batch) -> Result<BatchView, String> {
    let header = batch.header();
    let (marker, records) = match header.attributes.is_control() {
        _ if EndTxnMarker::is_producer_reset(header) && header.record_count == 0 => {
            (Some(TransactionResult::Abort), Vec::new())
        }
        true => (Some(EndTxnMarker::of(batch).map_err(|error| error.to_string())?.result), Vec::new()),
        false => (None, records(batch)?),
    };
    Ok(BatchView {
        base_offset: header.base_offset.0,
        last_offset: header.last_offset().0,
        leader_epoch: header.leader_epoch,
        producer_id: header.producer_id,
        marker,
        records,
    })
}

fn records(batch: &Batch) -> Result<Vec<(i64, Value)>, String> {
    let numbered = batch.records(DECODED_BYTES_MAX).map(|record| {
        let record = record.map_err(|error| error.to_string())?;
        let number = value::number(record.value.as_ref()).ok_or("a record that nobody can have sent")?;
        Ok((record.offset.0, Value(number)))
    });
    numbered.collect()
}
