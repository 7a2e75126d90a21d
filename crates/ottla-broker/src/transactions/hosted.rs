//! [`TransactionCoordinator`]: a shard of transactional ids with the requests that wait for it, and [`run`], by which
//! handlers reach it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Instant, memory};
use ottla_coordinator::{
    DeletedPartition, LoadError, LoadReport, NewProducerId, Now, Reply, TransactionConfig, TransactionError,
    TransactionShard,
};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_settings::BrokerSettings;
use tokio::sync::watch;

use super::Transactions;
use super::endings::{Delivery, Endings};
use super::unclean_elections::UncleanElections;
use crate::coordinators::{Coordinator, Leadership, ReplicaWriter, Unacknowledged};
use crate::error::Failure;
use crate::topics::internal::TRANSACTION_STATE;

/// The most memory of the transactional ids of a node, which is enough for some 800,000.
const MEMORY_BYTES: usize = 256 << 20;

/// The longest time that a client's request is held for the markers of the previous transaction. They take a few
/// milliseconds unless a partition has no leader, whereas clients pause for 20 to 100 ms at CONCURRENT_TRANSACTIONS.
pub const HOLD_MAX: Duration = Duration::from_secs(1);

/// The settings of a node's shards of transactional ids, and their decided transactions.
#[derive(Debug)]
pub struct TransactionSettings {
    pub(super) config: TransactionConfig,
    pub(super) endings: Arc<Endings>,
    pub(crate) unclean_elections: UncleanElections,
    read_bytes_max: usize,
}

impl TransactionSettings {
    pub(crate) fn new(settings: &BrokerSettings) -> TransactionSettings {
        let transactions = &settings.transactions;
        let config = TransactionConfig {
            timeout_max: transactions.transaction_max_timeout,
            expiration: transactions.transactional_id_expiration,
            expiration_check_interval: transactions.transaction_remove_expired_transaction_cleanup_interval,
            memory_bytes_max: memory::scaled(MEMORY_BYTES),
            tally: Arc::default(),
        };
        let read_bytes_max = transactions.transaction_state_log_load_buffer_size;
        TransactionSettings {
            config,
            endings: Arc::default(),
            unclean_elections: UncleanElections::default(),
            read_bytes_max,
        }
    }
}

/// A loaded shard of transactional ids.
pub struct TransactionCoordinator {
    /// The transactional ids and their states.
    pub shard: TransactionShard<ReplicaWriter>,
    leadership: Leadership,
    endings: Arc<Endings>,
    /// One channel for each transaction whose markers are being written. It carries nothing, and closes when they are
    /// or the shard ends.
    preparing: BTreeMap<Arc<str>, watch::Sender<()>>,
}

impl TransactionCoordinator {
    /// Completes a transaction whose markers are written, and wakes the requests that are held for it.
    pub fn complete(&mut self, transactional_id: &Arc<str>, now: Now) {
        self.shard.complete(transactional_id, now);
        self.preparing.remove(transactional_id);
    }

    /// Has the markers of the transactions written that the last operation has decided.
    fn send_endings(&mut self) {
        for ending in self.shard.take_endings() {
            let (sender, resigned) = watch::channel(());
            self.preparing.insert(ending.transactional_id.clone(), sender);
            self.endings.add([Delivery { ending, leadership: self.leadership.clone(), resigned }]);
        }
    }
}

impl Coordinator for TransactionCoordinator {
    const TOPIC: &'static str = TRANSACTION_STATE;

    type Shared = TransactionSettings;

    fn load(
        settings: &TransactionSettings,
        leadership: &Leadership,
        clock: &Arc<dyn Clock>,
    ) -> Result<(TransactionCoordinator, LoadReport), LoadError> {
        let writer = ReplicaWriter::new(leadership.partition.clone(), clock.clone(), settings.read_bytes_max);
        let now = || Now::of(&**clock);
        let (mut shard, report) =
            TransactionShard::load(writer, leadership.leader_epoch, settings.config.clone(), now)?;

        let lost_files = leadership.partition.losses().into_iter().map(|lost| lost.end);
        let lost_by_election = leadership.partition.lost_by_election_from().map(|first| first + 1);
        if let Some(lost_end) = lost_files.chain(lost_by_election).max() {
            for transactional_id in shard.on_records_lost(lost_end, now()) {
                tracing::warn!(
                    code = "transaction-state-outdated",
                    transactional_id = &*transactional_id,
                    "not repeating the markers of a commit, because later state of its producer may be lost"
                );
            }
        }

        let leadership = leadership.clone();
        let endings = settings.endings.clone();
        Ok((TransactionCoordinator { shard, leadership, endings, preparing: BTreeMap::new() }, report))
    }

    fn next_deadline(&self) -> Instant {
        self.shard.next_deadline()
    }

    fn on_time(&mut self, now: Now) {
        for transactional_id in self.shard.on_time(now) {
            tracing::info!(transactional_id = &*transactional_id, "aborted timed-out transaction");
        }
        self.send_endings();
    }

    /// A deleted partition stays in its transactions. It needs no marker, but its topic may be created again and
    /// written to meanwhile.
    fn forget_partitions(&mut self, _: &[DeletedPartition], _: Now) {}

    fn resign(self) {}
}

/// Runs `operation` on the coordinator of `transactional_id`, and returns its response once clients may see that.
///
/// The operation runs again when the previous transaction is complete, if that is within `hold_max`, and when it has
/// lacked a producer id. Errors: those of the operation, of the shard's host and of [`Leadership::acknowledged`].
pub async fn run<R>(
    service: &Transactions,
    transactional_id: &str,
    hold_max: Duration,
    operation: impl Fn(&mut TransactionShard<ReplicaWriter>, &Arc<str>, NewProducerId<'_>, Now) -> Reply<R>,
) -> Result<R, ErrorCode> {
    if transactional_id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    let hosted = service.coordinators.transactions.of_key(&service.cluster, transactional_id)?;
    let id = Arc::<str>::from(transactional_id);
    let held_until = timer::now() + hold_max;
    let producer_id_min = service.cluster.image().producer_id_min();
    let mut fetched = None;
    loop {
        let (Reply { response, wait_for }, completed) = hosted.operate(|coordinator, now| {
            coordinator.shard.retire_producer_ids(producer_id_min);
            let mut new_id = || fetched.take().or_else(|| service.producer_ids.take());
            let reply = operation(&mut coordinator.shard, &id, &mut new_id, now);
            coordinator.send_endings();
            (reply, coordinator.preparing.get(&id).map(watch::Sender::subscribe))
        })?;
        let left = held_until.saturating_duration_since(timer::now());
        match (response, completed) {
            (Err(TransactionError::NoProducerId), _) => fetched = Some(service.producer_ids.next().await?),
            (Err(TransactionError::Concurrent), Some(mut completed)) if !left.is_zero() => {
                // The next attempt tells whether the wait has ended by the completion.
                let _ = timer::timeout(left, completed.changed()).await;
            }
            (response, _) => {
                let response = hosted.leadership().acknowledged(Unacknowledged::new(response, wait_for)).await?;
                return response.map_err(|error| Failure::from(error).code);
            }
        }
    }
}
