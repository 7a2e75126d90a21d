//! [`TransactionMetrics`]: the state of transactional ids, for the metrics.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Timestamp;
use ottla_coordinator::{Tally, TransactionState};

use super::{TransactionCoordinator, Transactions};

/// The longest wait for a shard's lock. Its holder is quicker unless the disk hangs, and then the shard's ids are left
/// out.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(1);

/// The time after the longest timeout from which on an open transaction counts as late. It is Kafka's.
const LATE_TRANSACTION_MARGIN: Duration = Duration::from_secs(5 * 60);

/// The state of the transactional ids that this node coordinates.
#[derive(Clone, Debug)]
pub struct TransactionMetrics {
    /// Kafka's name of each state, and the number of ids in it.
    pub states: [(&'static str, usize); 6],
    /// The age of the oldest transaction that is not complete; zero if there is none.
    pub oldest: Duration,
    /// The memory of the ids, and the counts of ended transactions.
    pub tally: Arc<Tally>,
}

impl Transactions {
    /// The number of partitions that this node leads in which a transaction is open that its coordinator should have
    /// ended long ago. Those of a mirrored partition are its source's.
    pub fn partitions_with_late_transactions(&self) -> usize {
        let late = self.config.at_startup().transactions.transaction_max_timeout + LATE_TRANSACTION_MARGIN;
        let since = Timestamp(self.clock.wall().0.saturating_sub_unsigned(late.as_millis() as u64));
        let partitions = self.partitions.replicas().all();
        let own = partitions.iter().filter(|it| it.leader_epoch().is_ok() && !it.is_mirrored());
        own.filter(|it| it.has_transaction_idle_since(since)).count()
    }

    /// The transactional ids that this node coordinates. Those of a shard that is loading, or blocked by a disk, are
    /// left out.
    pub fn metrics(&self) -> TransactionMetrics {
        let shards = &self.coordinators.transactions;
        let now = self.clock.wall();
        let mut counts = TransactionState::ALL.map(|state| (state, 0));
        let mut oldest_ms = 0;
        for hosted in shards.all() {
            hosted.inspect(LOCK_WAIT_MAX, |TransactionCoordinator { shard, .. }| {
                for (_, transaction) in shard.iter() {
                    counts.iter_mut().for_each(|(state, count)| *count += usize::from(*state == transaction.state));
                    if !transaction.state.is_idle() {
                        oldest_ms = now.0.saturating_sub(transaction.started_at.0).max(oldest_ms);
                    }
                }
            });
        }
        TransactionMetrics {
            states: counts.map(|(state, count)| (state.as_str(), count)),
            oldest: Duration::from_millis(oldest_ms.unsigned_abs()),
            tally: shards.shared().config.tally.clone(),
        }
    }
}
