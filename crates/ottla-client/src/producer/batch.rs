//! [`ProducerBatch`]: records for one partition that are sent as one batch.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{BatchBuilder, Compression};

/// Largest size of a batch before it is compressed, in bytes, unless one record is larger. It is below the default of `max.message.bytes`.
const BATCH_BYTES_MAX: usize = 1_000_000;

/// Upper bounds of the encoded size of a record besides its key, value and headers, and of a header besides its name and value, in bytes.
const RECORD_OVERHEAD: usize = 32;
const HEADER_OVERHEAD: usize = 10;

/// A record to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerRecord {
    /// The caller's number for the record, by which a [`DeliveryReport`](super::DeliveryReport) refers to it. It is not sent.
    pub id: u64,
    /// The partition; `None` leaves the choice to the producer.
    pub partition: Option<i32>,
    /// The create time.
    pub timestamp: Timestamp,
    /// The key.
    pub key: Option<Bytes>,
    /// The value; `None` for a tombstone.
    pub value: Option<Bytes>,
    /// The names and values of the headers. Records with the same headers can share them.
    pub headers: Arc<[(String, Option<Bytes>)]>,
}

/// The id and epoch of an idempotent producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProducerIdAndEpoch {
    pub(super) id: ProducerId,
    pub(super) epoch: ProducerEpoch,
}

/// The records of one batch, at least one.
#[derive(Debug)]
pub(super) struct ProducerBatch {
    records: Vec<ProducerRecord>,
    size: usize,
    is_sealed: bool,
}

impl ProducerBatch {
    /// A batch of exactly `records`.
    pub(super) fn sealed(records: Vec<ProducerRecord>) -> ProducerBatch {
        ProducerBatch { size: records.iter().map(ProducerRecord::size).sum(), records, is_sealed: true }
    }

    /// Appends `record` to the last batch of `queue`, or to a new one if that is full or sealed.
    pub(super) fn enqueue(queue: &mut VecDeque<ProducerBatch>, record: ProducerRecord) {
        let size = record.size();
        match queue.back_mut().filter(|last| !last.is_sealed && last.size + size <= BATCH_BYTES_MAX) {
            Some(last) => {
                last.records.push(record);
                last.size += size;
            }
            None => queue.push_back(ProducerBatch { records: vec![record], size, is_sealed: false }),
        }
    }

    /// Keeps further records out of the batch. A retry must have the same records as the first attempt.
    pub(super) fn seal(&mut self) {
        self.is_sealed = true;
    }

    /// Removes the records that name neither a key nor a partition. The caller drops the batch if none is left.
    pub(super) fn take_keyless(&mut self) -> Vec<ProducerRecord> {
        let keyless = Vec::from_iter(self.records.extract_if(.., |it| it.key.is_none() && it.partition.is_none()));
        self.size -= keyless.iter().map(ProducerRecord::size).sum::<usize>();
        keyless
    }

    pub(super) fn record_count(&self) -> usize {
        self.records.len()
    }

    pub(super) fn record_ids(&self) -> Vec<u64> {
        self.records.iter().map(|record| record.id).collect()
    }

    /// Splits a batch of at least two records in half.
    pub(super) fn split(mut self) -> [ProducerBatch; 2] {
        assert!(self.records.len() >= 2, "a batch has at least one record");
        let second = self.records.split_off(self.records.len() / 2);
        [self.records, second].map(ProducerBatch::sealed)
    }

    /// Encodes the batch, with a producer and base sequence if it is idempotent. The same arguments always give the same bytes.
    pub(super) fn encode(&self, compression: Compression, producer: Option<(ProducerIdAndEpoch, i32)>) -> Bytes {
        let mut batch = BatchBuilder::new(compression);
        if let Some((producer, base_sequence)) = producer {
            batch = batch.producer(producer.id, producer.epoch, base_sequence);
        }
        self.build(batch)
    }

    /// Like [`ProducerBatch::encode`], for an uncompressed batch in a transaction.
    pub(super) fn encode_transactional(&self, producer: ProducerIdAndEpoch, base_sequence: i32) -> Bytes {
        self.build(
            BatchBuilder::new(Compression::None).producer(producer.id, producer.epoch, base_sequence).transactional(),
        )
    }

    fn build(&self, mut batch: BatchBuilder) -> Bytes {
        let mut headers = Vec::new();
        for record in &self.records {
            headers.clear();
            headers.extend(record.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())));
            batch.append_with_headers(record.timestamp, record.key.as_deref(), record.value.as_deref(), &headers);
        }
        batch.build().bytes()
    }
}

impl ProducerRecord {
    /// An upper bound of the encoded size, in bytes.
    fn size(&self) -> usize {
        let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + len(value) + HEADER_OVERHEAD).sum();
        len(&self.key) + len(&self.value) + headers + RECORD_OVERHEAD
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_records::Batch;

    /// The batches of records with values of these sizes and ids from 1.
    fn queue(sizes: &[usize]) -> VecDeque<ProducerBatch> {
        let mut queue = VecDeque::new();
        for (id, size) in (1..).zip(sizes) {
            let (key, value) = (Some("k".into()), Some(vec![b'x'; *size].into()));
            let headers = [("source".to_owned(), Some("test".into()))].into();
            let record = ProducerRecord { id, partition: None, timestamp: Timestamp(7), key, value, headers };
            ProducerBatch::enqueue(&mut queue, record);
        }
        queue
    }

    #[test]
    fn a_batch_stays_below_the_default_size_limit_unless_one_record_exceeds_it() {
        let ids: Vec<_> =
            queue(&[400_000, 400_000, 400_000, 2_000_000]).iter().map(ProducerBatch::record_ids).collect();
        assert_eq!(ids, [vec![1, 2], vec![3], vec![4]]);
    }

    #[test]
    fn a_batch_carries_keys_values_headers_and_sequence() {
        let producer = ProducerIdAndEpoch { id: ProducerId(8), epoch: ProducerEpoch(2) };
        let batch = Batch::parse(queue(&[1, 2, 3])[0].encode(Compression::Lz4, Some((producer, 40)))).unwrap();
        let header = batch.header();
        assert_eq!(
            (header.producer_id, header.producer_epoch, header.base_sequence),
            (producer.id, producer.epoch, 40)
        );
        let records: Vec<_> = batch.records(1 << 20).map(Result::unwrap).collect();
        assert_eq!(records.len(), 3);
        assert_eq!(records[1].value.as_deref(), Some(&b"xx"[..]));
        assert_eq!(records[1].key.as_deref(), Some(&b"k"[..]));
        assert_eq!(records[2].headers.len(), 1);
        assert_eq!(records[2].headers[0].key, "source");
        assert_eq!(records[2].timestamp, Timestamp(7));
    }

    #[test]
    fn a_split_keeps_the_order_of_the_records() {
        let halves = queue(&[1, 2, 3]).pop_front().unwrap().split();
        assert_eq!(halves.map(|half| half.record_ids()), [vec![1], vec![2, 3]]);
    }
}
