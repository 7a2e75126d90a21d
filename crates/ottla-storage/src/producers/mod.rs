//! [`Producers`]: the state of a log's idempotent and transactional producers, and its `.snapshot` files.
//!
//! It decides whether an idempotent producer's batch is new, a duplicate or out of order (KIP-98), and tracks the first unstable offset,
//! at which the earliest undecided transaction begins. The state depends only on the batches' headers and the control records, in the
//! order of the log: replaying the log rebuilds it, and a snapshot only saves replaying from the beginning.
//!
//! Source: Kafka `ProducerStateManager`, `ProducerAppendInfo`, `ProducerStateEntry`.

mod active;
pub(crate) mod interrupted;
pub(crate) mod replay;
mod snapshot;
pub(crate) mod snapshot_file;

pub use active::ActiveProducer;
pub use snapshot::SnapshotEntry;

use std::collections::BTreeMap;

use ottla_base::{Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{EndTxnMarker, Header, NO_SEQUENCE, TransactionResult, increment_sequence};

use crate::error::{Error, Result};
use crate::index::txn::AbortedTxn;

/// The number of a producer's last batches that are kept to detect duplicates: the largest `max.in.flight.requests.per.connection` of an
/// idempotent producer.
const WINDOW: usize = 5;

/// The producers of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Producers {
    producers: BTreeMap<ProducerId, Producer>,
    /// The open transactions, by the offset of their first record.
    open: BTreeMap<Offset, ProducerId>,
    /// The offsets of the markers that ended transactions, by the offset of the transaction's first record. A transaction stays unstable
    /// until the high watermark has passed its marker.
    ended: BTreeMap<Offset, Offset>,
}

/// The state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Producer {
    epoch: ProducerEpoch,
    /// The last batches of this epoch, oldest first, at most [`WINDOW`].
    batches: Vec<AppendedBatch>,
    last_timestamp: Timestamp,
    coordinator_epoch: i32,
    /// The offset of the first record of the open transaction.
    transaction: Option<Offset>,
}

/// A batch that a producer appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AppendedBatch {
    last_sequence: i32,
    pub(crate) last_offset: Offset,
    offset_delta: i32,
    /// The largest timestamp of its records.
    pub(crate) timestamp: Timestamp,
}

impl AppendedBatch {
    /// The offset of the batch's first record.
    pub(crate) fn base_offset(&self) -> Offset {
        self.last_offset + -i64::from(self.offset_delta)
    }

    fn first_sequence(&self) -> i32 {
        increment_sequence(self.last_sequence, -self.offset_delta)
    }

    fn is_repeated_by(&self, header: &Header) -> bool {
        self.first_sequence() == header.base_sequence && self.last_sequence == header.last_sequence()
    }
}

impl Producer {
    fn new(epoch: ProducerEpoch) -> Producer {
        Producer {
            epoch,
            batches: Vec::new(),
            last_timestamp: Timestamp::NONE,
            coordinator_epoch: -1,
            transaction: None,
        }
    }

    fn last_sequence(&self) -> i32 {
        self.batches.last().map_or(NO_SEQUENCE, |batch| batch.last_sequence)
    }

    fn set_epoch(&mut self, epoch: ProducerEpoch) {
        if self.epoch != epoch {
            self.epoch = epoch;
            self.batches.clear();
        }
    }

    fn push(&mut self, batch: AppendedBatch) {
        if self.batches.len() == WINDOW {
            self.batches.remove(0);
        }
        self.batches.push(batch);
    }
}

impl Producers {
    /// The state that the remembered batches below `end` make, without their transactions.
    pub(crate) fn below(&self, end: Offset) -> Producers {
        let mut producers = self.producers.clone();
        producers.retain(|_, producer| {
            producer.batches.retain(|batch| batch.last_offset < end);
            producer.transaction = None;
            !producer.batches.is_empty()
        });
        Producers { producers, ..Producers::default() }
    }

    /// Checks a data batch before its append. Returns `None` if it may be appended, and the original batch if it is a duplicate. Batches
    /// without a producer id always pass, and so does any sequence of a producer that is unknown or has expired. The offsets that a
    /// coordinator writes for a producer have no sequence.
    ///
    /// Errors: `InvalidProducerEpoch`, `OutOfOrderSequence`, `InvalidTxnState`.
    pub(crate) fn check(&self, header: &Header) -> Result<Option<AppendedBatch>> {
        let Some(producer) = self.producers.get(&header.producer_id) else {
            return Ok(None);
        };
        check_epoch(producer, header)?;
        if header.base_sequence == NO_SEQUENCE {
            return Ok(None);
        }
        let expected = if header.producer_epoch == producer.epoch {
            if let Some(original) = producer.batches.iter().find(|batch| batch.is_repeated_by(header)) {
                return Ok(Some(*original));
            }
            increment_sequence(producer.last_sequence(), 1)
        } else {
            0
        };
        if header.base_sequence != expected {
            return Err(Error::OutOfOrderSequence {
                producer_id: header.producer_id,
                producer_epoch: header.producer_epoch,
                found: header.base_sequence,
                expected,
            });
        }
        if producer.transaction.is_some() && !header.attributes.is_transactional() {
            return Err(Error::InvalidTxnState { producer_id: header.producer_id });
        }
        Ok(None)
    }

    /// Checks a marker that is to end the transaction of the producer in `header`, before its append.
    ///
    /// Errors: `InvalidProducerEpoch`, `CoordinatorFenced`.
    pub(crate) fn check_marker(&self, header: &Header, marker: &EndTxnMarker) -> Result<()> {
        let Some(producer) = self.producers.get(&header.producer_id) else {
            return Ok(());
        };
        check_epoch(producer, header)?;
        if marker.coordinator_epoch < producer.coordinator_epoch {
            return Err(Error::CoordinatorFenced {
                producer_id: header.producer_id,
                found: marker.coordinator_epoch,
                current: producer.coordinator_epoch,
            });
        }
        Ok(())
    }

    fn on_batch(&mut self, header: &Header) {
        if header.producer_id == ProducerId::NONE {
            return;
        }
        let producer = self.producers.entry(header.producer_id).or_insert_with(|| Producer::new(header.producer_epoch));
        producer.set_epoch(header.producer_epoch);
        producer.last_timestamp = header.max_timestamp;
        producer.push(AppendedBatch {
            last_sequence: header.last_sequence(),
            last_offset: header.last_offset(),
            offset_delta: header.last_offset_delta,
            timestamp: header.max_timestamp,
        });
        if header.attributes.is_transactional() && producer.transaction.is_none() {
            producer.transaction = Some(header.base_offset);
            self.open.insert(header.base_offset, header.producer_id);
        }
    }

    /// Updates the state after a batch was appended. `marker` is the content of a control batch that ends a transaction.
    pub(crate) fn on_appended(&mut self, header: &Header, marker: Option<EndTxnMarker>) {
        match marker {
            _ if EndTxnMarker::is_producer_reset(header) => self.reset(),
            Some(marker) => self.on_marker(header, &marker),
            None if header.attributes.is_control() => {}
            None => self.on_batch(header),
        }
    }

    /// Returns the transaction that a marker at the offset in `header` would abort; `None` if it commits or the producer has none open.
    pub(crate) fn would_abort(&self, header: &Header, marker: &EndTxnMarker) -> Option<AbortedTxn> {
        if marker.result == TransactionResult::Commit {
            return None;
        }
        let producer_id = header.producer_id;
        let first_offset = self.producers.get(&producer_id)?.transaction?;
        let last_offset = header.last_offset();
        let mut still_open = self.open.keys().filter(|open| **open != first_offset);
        let last_stable_offset = still_open.next().copied().unwrap_or(last_offset + 1);
        Some(AbortedTxn { producer_id, first_offset, last_offset, last_stable_offset })
    }

    fn on_marker(&mut self, header: &Header, marker: &EndTxnMarker) {
        let producer = self.producers.entry(header.producer_id).or_insert_with(|| Producer::new(header.producer_epoch));
        producer.set_epoch(header.producer_epoch);
        producer.last_timestamp = header.max_timestamp;
        producer.coordinator_epoch = marker.coordinator_epoch;
        if let Some(first_offset) = producer.transaction.take() {
            self.open.remove(&first_offset);
            self.ended.insert(first_offset, header.last_offset());
        }
    }

    /// Forgets all producers. Their ended transactions stay unstable until the high watermark has passed the markers.
    fn reset(&mut self) {
        self.producers.clear();
        self.open.clear();
    }

    /// The last stable offset, below which `read_committed` consumers may read: the first offset of the earliest transaction that is open,
    /// or whose marker the high watermark has not passed. Without such a transaction it is the high watermark.
    pub(crate) fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        self.ended.retain(|_, marker| *marker >= high_watermark);
        let open = self.open.keys().next().copied().unwrap_or(high_watermark);
        let ended = self.ended.keys().next().copied().unwrap_or(high_watermark);
        high_watermark.min(open).min(ended)
    }

    /// The timestamp of the last batch of the transaction that has been open for the longest.
    pub(crate) fn oldest_transaction_timestamp(&self) -> Option<Timestamp> {
        Some(self.producers.get(self.open.values().next()?)?.last_timestamp)
    }

    /// Removes producers that have no open transaction and have appended nothing for `expiration_ms`.
    pub(crate) fn expire(&mut self, now: Timestamp, expiration_ms: u64) {
        let is_old = |timestamp: Timestamp| {
            u64::try_from(now.0.saturating_sub(timestamp.0)).is_ok_and(|age_ms| age_ms >= expiration_ms)
        };
        self.producers.retain(|_, producer| producer.transaction.is_some() || !is_old(producer.last_timestamp));
    }

    /// The last offsets of the batches by which duplicates are detected.
    pub(crate) fn remembered_batches(&self) -> impl Iterator<Item = Offset> {
        self.producers.values().flat_map(|producer| &producer.batches).map(|batch| batch.last_offset)
    }

    /// This state without the producers that `later` has forgotten.
    pub(crate) fn of_those_in(mut self, later: &Producers) -> Producers {
        self.producers.retain(|producer_id, _| later.producers.contains_key(producer_id));
        self
    }

    /// The producers whose epoch stands only in a marker.
    pub(crate) fn known_by_markers(&self) -> impl Iterator<Item = (ProducerId, ProducerEpoch)> {
        let without_batches = self.producers.iter().filter(|(_, producer)| producer.batches.is_empty());
        without_batches.map(|(producer_id, producer)| (*producer_id, producer.epoch))
    }

    /// The number of known producers.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.producers.len()
    }

    /// Removes all producers and transactions.
    pub(crate) fn clear(&mut self) {
        *self = Producers::default();
    }
}

fn check_epoch(producer: &Producer, header: &Header) -> Result<()> {
    if header.producer_epoch >= producer.epoch {
        return Ok(());
    }
    Err(Error::InvalidProducerEpoch {
        producer_id: header.producer_id,
        found: header.producer_epoch,
        current: producer.epoch,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::LeaderEpoch;
    use ottla_records::Attributes;

    /// A stand-in for a log, which checks batches, assigns their offsets and updates the producers.
    #[derive(Default)]
    struct Log {
        producers: Producers,
        end: Offset,
    }

    fn header(producer_id: i64, epoch: i16, base_sequence: i32, records: i32) -> Header {
        Header {
            base_offset: Offset(0),
            batch_length: 100,
            leader_epoch: LeaderEpoch(0),
            crc: 0,
            attributes: Attributes::default(),
            last_offset_delta: records - 1,
            base_timestamp: Timestamp(1000),
            max_timestamp: Timestamp(1000),
            producer_id: ProducerId(producer_id),
            producer_epoch: ProducerEpoch(epoch),
            base_sequence,
            record_count: records,
        }
    }

    fn transactional(producer_id: i64, base_sequence: i32, records: i32) -> Header {
        Header {
            attributes: Attributes::default().with_transactional(true),
            ..header(producer_id, 0, base_sequence, records)
        }
    }

    impl Log {
        /// Returns the base offset of the batch, or of the original if the batch is a duplicate.
        fn append(&mut self, header: Header) -> Result<i64> {
            if let Some(original) = self.producers.check(&header)? {
                return Ok(original.base_offset().0);
            }
            let header = Header { base_offset: self.end, ..header };
            self.producers.on_batch(&header);
            self.end = header.next_offset();
            Ok(header.base_offset.0)
        }

        fn end_transaction(&mut self, producer_id: i64, result: TransactionResult) -> Result<Option<AbortedTxn>> {
            let marker = EndTxnMarker { result, coordinator_epoch: 0 };
            let header = Header { base_offset: self.end, ..transactional(producer_id, NO_SEQUENCE, 1) };
            self.producers.check_marker(&header, &marker)?;
            self.end = header.next_offset();
            let aborted = self.producers.would_abort(&header, &marker);
            self.producers.on_marker(&header, &marker);
            Ok(aborted)
        }
    }

    fn is_out_of_order(result: Result<i64>, expected: i32) -> bool {
        matches!(result, Err(Error::OutOfOrderSequence { expected: e, .. }) if e == expected)
    }

    #[test]
    fn the_last_five_batches_are_recognised_as_duplicates() {
        let mut log = Log::default();
        for n in 0..6 {
            assert_eq!(log.append(header(1, 0, n * 3, 3)).unwrap(), i64::from(n) * 3);
        }
        for n in 1..6 {
            assert_eq!(log.append(header(1, 0, n * 3, 3)).unwrap(), i64::from(n) * 3);
        }
        assert!(is_out_of_order(log.append(header(1, 0, 0, 3)), 18));
        assert_eq!(log.end, Offset(18));
    }

    #[test]
    fn a_sequence_gap_and_a_partial_duplicate_are_rejected() {
        let mut log = Log::default();
        log.append(header(1, 0, 0, 4)).unwrap();
        assert!(is_out_of_order(log.append(header(1, 0, 5, 1)), 4));
        assert!(is_out_of_order(log.append(header(1, 0, 0, 3)), 4));
    }

    #[test]
    fn an_unknown_producer_may_begin_at_any_sequence() {
        let mut log = Log::default();
        assert_eq!(log.append(header(1, 3, 77, 2)).unwrap(), 0);
        assert_eq!(log.append(header(1, 3, 79, 2)).unwrap(), 2);
    }

    #[test]
    fn a_new_epoch_begins_at_sequence_zero_and_fences_the_old_one() {
        let mut log = Log::default();
        log.append(header(1, 0, 0, 4)).unwrap();
        assert!(is_out_of_order(log.append(header(1, 1, 4, 1)), 0));
        log.append(header(1, 1, 0, 1)).unwrap();
        assert!(matches!(log.append(header(1, 0, 4, 1)), Err(Error::InvalidProducerEpoch { .. })));
    }

    #[test]
    fn sequence_numbers_wrap_within_and_between_batches() {
        let mut log = Log::default();
        log.append(header(1, 0, i32::MAX - 1, 2)).unwrap();
        assert_eq!(log.append(header(1, 0, 0, 1)).unwrap(), 2);
        log.append(header(2, 0, i32::MAX, 2)).unwrap();
        assert_eq!(log.append(header(2, 0, i32::MAX, 2)).unwrap(), 3);
        assert_eq!(log.append(header(2, 0, 1, 1)).unwrap(), 5);
    }

    #[test]
    fn the_first_open_transaction_holds_the_last_stable_offset() {
        let mut log = Log::default();
        log.append(header(9, 0, 0, 1)).unwrap();
        log.append(transactional(1, 0, 2)).unwrap();
        log.append(transactional(2, 0, 2)).unwrap();
        assert_eq!(log.producers.last_stable_offset(Offset(5)), Offset(1));

        let aborted = log.end_transaction(1, TransactionResult::Abort).unwrap().unwrap();
        assert_eq!((aborted.first_offset, aborted.last_offset), (Offset(1), Offset(5)));
        assert_eq!(aborted.last_stable_offset, Offset(3));
        assert_eq!(
            log.producers.last_stable_offset(Offset(5)),
            Offset(1),
            "the marker is not below the high watermark"
        );
        assert_eq!(log.producers.last_stable_offset(Offset(6)), Offset(3));

        assert_eq!(log.end_transaction(2, TransactionResult::Commit).unwrap(), None);
        assert_eq!(log.producers.last_stable_offset(Offset(7)), Offset(7));
    }

    #[test]
    fn a_non_transactional_batch_within_a_transaction_is_rejected() {
        let mut log = Log::default();
        log.append(transactional(1, 0, 2)).unwrap();
        assert!(matches!(log.append(header(1, 0, 2, 1)), Err(Error::InvalidTxnState { .. })));
    }

    #[test]
    fn batches_without_a_sequence_are_no_duplicates_and_are_fenced_by_their_epoch() {
        let mut log = Log::default();
        let offsets = |epoch| Header { producer_epoch: ProducerEpoch(epoch), ..transactional(1, NO_SEQUENCE, 1) };
        assert_eq!([1, 1, 2].map(|epoch| log.append(offsets(epoch)).unwrap()), [0, 1, 2]);
        assert!(matches!(log.append(offsets(1)), Err(Error::InvalidProducerEpoch { .. })));
    }

    #[test]
    fn a_marker_of_an_older_coordinator_epoch_is_rejected() {
        let mut log = Log::default();
        let header = transactional(1, NO_SEQUENCE, 1);
        let marker = |coordinator_epoch| EndTxnMarker { result: TransactionResult::Commit, coordinator_epoch };
        log.producers.on_marker(&header, &marker(4));
        assert!(log.producers.check_marker(&header, &marker(4)).is_ok());
        assert!(matches!(log.producers.check_marker(&header, &marker(3)), Err(Error::CoordinatorFenced { .. })));
    }

    #[test]
    fn a_marker_without_an_open_transaction_aborts_nothing() {
        let mut log = Log::default();
        assert_eq!(log.end_transaction(1, TransactionResult::Abort).unwrap(), None);
        assert_eq!(log.producers.last_stable_offset(Offset(1)), Offset(1));
    }

    #[test]
    fn idle_producers_expire_unless_a_transaction_is_open() {
        let mut log = Log::default();
        log.append(header(1, 0, 0, 1)).unwrap();
        log.append(transactional(2, 0, 1)).unwrap();
        log.producers.expire(Timestamp(1000 + 99), 100);
        assert_eq!(log.producers.len(), 2);
        log.producers.expire(Timestamp(1000 + 100), 100);
        assert_eq!(log.producers.len(), 1);
        assert_eq!(log.append(header(1, 0, 50, 1)).unwrap(), 2, "an expired producer may begin anywhere");
    }
}
