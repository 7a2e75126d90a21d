//! [`Isolation`]: Kafka's `isolation.level`. [`AbortedTransactions`]: filters out the records of aborted transactions.

use std::collections::{BTreeSet, VecDeque};
use std::ops::ControlFlow;

use ottla_protocol::messages::fetch_response::AbortedTransaction;
use ottla_records::{ControlRecordType, Excerpt, Header, excerpts};

use crate::offsets::Position;

/// More bytes than the key of a transaction marker has.
const MARKER_BYTES_MAX: usize = 64;

/// Kafka's `isolation.level`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    /// All records, including those of open and aborted transactions.
    ReadUncommitted,
    /// Committed and non-transactional records, up to the last stable offset.
    ReadCommitted,
}

impl Isolation {
    /// The number of the isolation level in a request.
    pub fn level(self) -> i8 {
        match self {
            Isolation::ReadUncommitted => 0,
            Isolation::ReadCommitted => 1,
        }
    }

    /// The position up to which a consumer can read.
    pub fn end(self) -> Position {
        match self {
            Isolation::ReadUncommitted => Position::End,
            Isolation::ReadCommitted => Position::StableEnd,
        }
    }
}

/// The aborted transactions in a leader's response for one partition. Source: Kafka `CompletedFetch`.
#[derive(Debug)]
pub struct AbortedTransactions {
    /// First offset and producer id of the transactions that begin after the current batch, by first offset.
    upcoming: VecDeque<(i64, i64)>,
    /// Producers whose current transaction was aborted later on.
    open: BTreeSet<i64>,
}

impl AbortedTransactions {
    /// Takes the aborted transactions that a response lists, in any order.
    pub fn new(listed: &[AbortedTransaction]) -> AbortedTransactions {
        let mut upcoming: Vec<(i64, i64)> =
            listed.iter().map(|aborted| (aborted.first_offset, aborted.producer_id.0)).collect();
        upcoming.sort_unstable();
        AbortedTransactions { upcoming: upcoming.into(), open: BTreeSet::new() }
    }

    /// Returns true if the records of the batch with `header` belong to an aborted transaction. Batches must be passed in order.
    pub fn hides(&mut self, header: &Header, payload: &[u8]) -> bool {
        while let Some((first_offset, producer_id)) = self.upcoming.front().copied()
            && first_offset <= header.last_offset().0
        {
            self.upcoming.pop_front();
            self.open.insert(producer_id);
        }
        if is_abort(header, payload) {
            self.open.remove(&header.producer_id.0);
        }
        header.attributes.is_transactional() && self.open.contains(&header.producer_id.0)
    }
}

fn is_abort(header: &Header, payload: &[u8]) -> bool {
    let mut is_abort = false;
    let read_first = |marker: &Excerpt<'_>| {
        is_abort = marker.key.is_some_and(|key| ControlRecordType::parse(key.bytes) == Ok(ControlRecordType::Abort));
        ControlFlow::Break(())
    };
    header.attributes.is_control() && excerpts(header, payload, MARKER_BYTES_MAX, read_first).is_ok() && is_abort
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
    use ottla_records::{Batch, BatchBuilder, Compression, EndTxnMarker, TransactionResult};

    const EPOCH: ProducerEpoch = ProducerEpoch(0);

    /// A batch of one record, which belongs to a transaction if there is a producer.
    fn record(offset: i64, producer_id: Option<i64>) -> Batch {
        let mut batch = BatchBuilder::new(Compression::None).position(Offset(offset), LeaderEpoch(0));
        if let Some(producer_id) = producer_id {
            batch = batch.producer(ProducerId(producer_id), EPOCH, 0).transactional();
        }
        batch.append(Timestamp(0), None, Some(b"x"));
        batch.build()
    }

    fn marker(offset: i64, producer_id: i64, result: TransactionResult) -> Batch {
        let marker = EndTxnMarker { result, coordinator_epoch: 0 };
        marker.to_batch(ProducerId(producer_id), EPOCH, Timestamp(0)).with_position(Offset(offset), LeaderEpoch(0))
    }

    fn named(aborted: &[(i64, i64)]) -> Vec<AbortedTransaction> {
        let transaction = |(first_offset, producer_id): &(i64, i64)| {
            AbortedTransaction::default().with_first_offset(*first_offset).with_producer_id((*producer_id).into())
        };
        aborted.iter().map(transaction).collect()
    }

    /// The offsets of the records that are hidden.
    fn hidden(aborted: &[(i64, i64)], batches: &[Batch]) -> Vec<i64> {
        let mut aborted = AbortedTransactions::new(&named(aborted));
        let hidden = batches
            .iter()
            .filter(|batch| aborted.hides(batch.header(), batch.payload()) && !batch.header().attributes.is_control());
        hidden.map(|batch| batch.header().base_offset.0).collect()
    }

    #[test]
    fn records_of_an_aborted_transaction_are_hidden_and_no_others() {
        let batches = [
            record(0, Some(1)),
            record(1, Some(2)),
            record(2, None),
            record(3, Some(1)),
            marker(4, 2, TransactionResult::Commit),
            marker(5, 1, TransactionResult::Abort),
        ];
        assert_eq!(hidden(&[(0, 1)], &batches), [0, 3]);
        assert_eq!(hidden(&[], &batches), [0; 0]);
    }

    #[test]
    fn a_producer_that_aborts_may_commit_its_next_transaction_and_abort_the_one_after() {
        let abort = |offset| marker(offset, 1, TransactionResult::Abort);
        let batches = [
            record(0, Some(1)),
            abort(1),
            record(2, Some(1)),
            marker(3, 1, TransactionResult::Commit),
            record(4, Some(1)),
            abort(5),
        ];
        assert_eq!(hidden(&[(4, 1), (0, 1)], &batches), [0, 4]);
    }
}
