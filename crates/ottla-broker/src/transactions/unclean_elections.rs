//! Keeps a transaction from committing after an unclean election in one of its partitions.
//!
//! The new leader may lack some of its records, and has aborted the others (`ottla_storage::Log::abort_open_transactions`).

use std::collections::BTreeMap;

use ottla_base::{Instant, TopicPartition};
use ottla_coordinator::{EndTransaction, Now, Producer, Reply, Transaction};
use ottla_protocol::ErrorCode;
use ottla_records::TransactionResult;
use parking_lot::Mutex;

use super::{HOLD_MAX, Transactions, run};

/// The time at which this node has learned of the last unclean election of each partition. It outlives the shards,
/// because the lost leader may have been the coordinator too.
#[derive(Debug, Default)]
pub(crate) struct UncleanElections(Mutex<BTreeMap<TopicPartition, Instant>>);

impl UncleanElections {
    pub(crate) fn record(&self, partition: TopicPartition, now: Instant) {
        self.0.lock().insert(partition, now);
    }

    /// True if a partition of `transaction` has had an unclean election since the transaction began.
    fn have_interrupted(&self, transaction: &Transaction, now: Now) -> bool {
        // Ages are compared, so that a wall clock that is set back does not fence all later transactions.
        let age_ms = i128::from(now.wall.0.saturating_sub(transaction.started_at.0));
        let elections = self.0.lock();
        let mut times = transaction.partitions.iter().filter_map(|partition| elections.get(partition));
        times.any(|time| now.monotonic.since(*time).as_millis() as i128 <= age_ms)
    }
}

/// EndTxn. Returns the id and epoch of the producer's next transaction. Errors: those of [`run`], with PRODUCER_FENCED
/// for the commit of a transaction that an unclean election has interrupted.
pub async fn end_transaction(
    service: &Transactions,
    transactional_id: &str,
    request: EndTransaction,
) -> Result<Producer, ErrorCode> {
    let elections = &service.coordinators.transactions.shared().unclean_elections;
    let ended = run(service, transactional_id, HOLD_MAX, |shard, id, new_id, now| {
        if request.result == TransactionResult::Commit
            && let Err(error) = shard.abort_if(id, |it| elections.have_interrupted(it, now), now)
        {
            return Reply { response: Err(error), wait_for: shard.end_offset() };
        }
        shard.end_transaction(id, request, new_id, now)
    });
    ended.await
}
