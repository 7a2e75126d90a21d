//! [`TransactionMetrics`]: the state of transactional ids, for the metrics.

use std::sync::Arc;
use std::time::Duration;

use ottla_coordinator::{Tally, TransactionState};

use super::TransactionCoordinator;
use crate::Broker;

/// The longest wait for a shard's lock. Its holder is quicker unless the disk hangs, and then the shard's ids are left out.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(1);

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

impl Broker {
    /// The transactional ids that this node coordinates. Those of a shard that is loading, or blocked by a disk, are left out.
    pub fn transaction_metrics(&self) -> TransactionMetrics {
        let shards = &self.coordinators().transactions;
        let now = self.clock().wall();
        let (mut counts, mut oldest_ms) = (TransactionState::ALL.map(|state| (state, 0)), 0);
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
