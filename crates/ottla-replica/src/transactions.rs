//! Transactions in a partition that this node leads: the guards under which they begin, and the markers that end them.
//!
//! A transaction that begins after its marker would never end. So the leader takes a [`TransactionGuard`] *before* it asks the coordinator
//! whether the transaction has this partition. A marker breaks the guard, and the first batch is appended only under a whole one (KIP-890).
//!
//! A marker that comes late would end the producer's *next* transaction. In the newer generation of the protocol its epoch gives it away
//! (KIP-1228). In both, a broker that gives up on a request begins a new [`MarkerRound`], and the markers of earlier rounds are refused.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_base::{BrokerEpoch, BrokerId, LeaderEpoch, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{EndTxnMarker, Header, Origin, Rules, TransactionResult, validate};
use ottla_storage::{Error as LogError, Log};

use crate::leader::Leader;
use crate::partition::{ReplicaRole, State};
use crate::{AppendResult, Error, ExplicitIds, Partition, RequiredAcks};

/// The most transactions that are about to begin in one partition. Only those that a coordinator has refused stay for long.
const BEGINNINGS_MAX: usize = 1000;

/// The end of a transaction, as its coordinator tells it to the partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    /// The producer.
    pub producer_id: ProducerId,
    /// The producer's epoch from this marker on.
    pub producer_epoch: ProducerEpoch,
    /// The result of the transaction.
    pub result: TransactionResult,
    /// The leader epoch of the coordinator's partition of `__transaction_state`.
    pub coordinator_epoch: i32,
    /// True if the epoch was raised to end the transaction (`transaction.version` 2). The marker then never ends a transaction of its own
    /// epoch, which is the next one.
    pub has_raised_epoch: bool,
}

/// The terms on which a marker is appended. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MarkerTerms {
    /// The leader epoch that the partition must have.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The broker that has sent the marker, and its round.
    pub sender: Option<(BrokerId, MarkerRound)>,
}

/// The time in a broker's life between two requests with markers that it has given up on. Later rounds are larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkerRound {
    /// The run of the broker.
    pub broker_epoch: BrokerEpoch,
    /// The number of the round in that run.
    pub number: u64,
}

/// The proof that no marker has ended a producer's transaction in a partition since the guard was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionGuard {
    leader_epoch: LeaderEpoch,
    /// The number of the [`PendingTransaction`]; `None` if the transaction was open already.
    beginning: Option<u64>,
}

impl TransactionGuard {
    /// True if the transaction has no batch in the partition yet, so that its coordinator must be asked.
    pub fn needs_coordinator(&self) -> bool {
        self.beginning.is_some()
    }
}

impl Partition {
    /// Takes a guard for the producer's transaction. If the log does not know the producer, the transaction cannot begin with a sequence
    /// above `sequence_max` from now on: a batch must not overtake one that its producer has to send again.
    ///
    /// Errors: `NotLeader`, `Deleted`, `DirectoryOffline`.
    pub fn guard_transaction(
        &self,
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        sequence_max: i32,
    ) -> Result<TransactionGuard, Error> {
        let mut state = self.lock();
        let leader_epoch = self.leader_epoch()?;
        let State { log, replica_role: ReplicaRole::Lead(leader), .. } = &mut *state else {
            return Err(Error::NotLeader);
        };
        let producer = (producer_id, producer_epoch);
        let beginning = (!is_open(log, producer)).then(|| leader.transactions.expect(producer, sequence_max));
        Ok(TransactionGuard { leader_epoch, beginning })
    }

    /// True if the producer has a transaction of this epoch open here, so that its coordinator need not be asked.
    pub fn is_in_transaction(&self, producer_id: ProducerId, producer_epoch: ProducerEpoch) -> bool {
        is_open(&self.lock().log, (producer_id, producer_epoch))
    }

    /// Checks that a transactional batch of the producer may be appended now: its transaction is open, or `guard` is whole. A coordinator
    /// of groups calls this under the lock under which it also appends markers, and then [`Partition::append_as_coordinator`].
    ///
    /// Errors: `NotLeader`, `NoTransaction`, and the log's `InvalidProducerEpoch`.
    pub fn check_transaction(
        &self,
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        guard: Option<&TransactionGuard>,
    ) -> Result<(), Error> {
        let State { log, replica_role: ReplicaRole::Lead(leader), .. } = &*self.lock() else {
            return Err(Error::NotLeader);
        };
        check_guard(leader, log, (producer_id, producer_epoch), guard).map(drop)
    }

    /// Appends `marker`, as [`Partition::append`] does for [`RequiredAcks::InSyncReplicas`], and breaks the producer's guards. The topic's
    /// limits and the disk's reserve do not hold it up.
    ///
    /// Errors: those of [`Partition::append`], with `NotLeader` if `terms` are not met, and the log's `InvalidProducerEpoch` and
    /// `CoordinatorFenced`.
    pub fn append_marker(
        self: &Arc<Self>,
        marker: &Marker,
        terms: MarkerTerms,
        may_block: bool,
        now: Timestamp,
    ) -> Result<AppendResult, Error> {
        let Marker { producer_id, producer_epoch, result, coordinator_epoch, .. } = *marker;
        let batch = EndTxnMarker { result, coordinator_epoch }.to_batch(producer_id, producer_epoch, now);
        let timestamp_type = self.config().rules.timestamp_type;
        let validated =
            validate(batch.bytes(), &Rules { origin: Origin::Coordinator, timestamp_type, ..Rules::default() }, now)?;
        self.append_validated(
            &validated,
            RequiredAcks::InSyncReplicas,
            Admission::Marker(marker, terms),
            may_block,
            now,
        )
    }

    /// True if the oldest open transaction has had no batch since `time`. Takes no lock.
    pub fn has_transaction_idle_since(&self, time: Timestamp) -> bool {
        self.oldest_transaction_ms.load(Ordering::Relaxed) < time.0
    }
}

/// A producer in one of its epochs.
type Producer = (ProducerId, ProducerEpoch);

/// A leader's knowledge of transactions that is not in the log. It ends with the leader epoch, and so do all guards.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    beginnings: BTreeMap<Producer, PendingTransaction>,
    next_number: u64,
    /// The latest round in which each broker has written a marker.
    rounds: BTreeMap<BrokerId, MarkerRound>,
}

/// A transaction whose first batch is expected.
#[derive(Clone, Copy, Debug)]
struct PendingTransaction {
    number: u64,
    sequence_max: i32,
}

impl Transactions {
    /// Expects the first batch of a transaction, and returns the number of its beginning.
    fn expect(&mut self, producer: Producer, sequence_max: i32) -> u64 {
        if self.beginnings.len() >= BEGINNINGS_MAX {
            let oldest = self.beginnings.values().map(|beginning| beginning.number).min();
            self.beginnings.retain(|_, beginning| Some(beginning.number) != oldest);
        }
        self.next_number += 1;
        let beginning =
            self.beginnings.entry(producer).or_insert(PendingTransaction { number: self.next_number, sequence_max });
        beginning.sequence_max = beginning.sequence_max.min(sequence_max);
        beginning.number
    }

    /// Breaks the guards of the marker's producer, but for those of a transaction that the marker cannot be meant for.
    fn on_marker(&mut self, marker: &Marker, sender: Option<(BrokerId, MarkerRound)>) {
        let is_next = |epoch| marker.has_raised_epoch && epoch == marker.producer_epoch;
        self.beginnings.retain(|(producer_id, epoch), _| *producer_id != marker.producer_id || is_next(*epoch));
        self.rounds.extend(sender);
    }

    fn is_past(&self, (broker_id, round): (BrokerId, MarkerRound)) -> bool {
        self.rounds.get(&broker_id).is_some_and(|latest| round < *latest)
    }
}

/// The condition under which a batch is appended. It is checked under the partition's lock.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Admission<'a> {
    /// None: a producer's batch outside of transactions.
    Free,
    /// The batch is that of a coordinator or a stream, which was loaded in this leader epoch.
    InEpoch(LeaderEpoch),
    /// The same, for a stream's batch whose records name their offsets.
    Explicit(LeaderEpoch, ExplicitIds),
    /// The batch is that of a task in this leader epoch, which sets the flag when it ends.
    Until(LeaderEpoch, &'a AtomicBool),
    /// The batch is a producer's within a transaction.
    Guarded(&'a TransactionGuard),
    /// The batch is a marker.
    Marker(&'a Marker, MarkerTerms),
}

impl Admission<'_> {
    /// Checks the condition for the batch of `header`.
    pub(crate) fn check(self, header: &Header, leader: &Leader, log: &Log) -> Result<(), Error> {
        let Header { producer_id, producer_epoch, base_sequence: found, .. } = *header;
        match self {
            Admission::Free => Ok(()),
            Admission::InEpoch(leader_epoch) => check_leader_epoch(leader, Some(leader_epoch)),
            Admission::Until(_, has_ended) if has_ended.load(Ordering::Acquire) => Err(Error::NotLeader),
            Admission::Until(leader_epoch, _) => check_leader_epoch(leader, Some(leader_epoch)),
            Admission::Explicit(leader_epoch, ids) => {
                check_leader_epoch(leader, Some(leader_epoch))?;
                if ids.base_offset == log.log_end_offset() { Ok(()) } else { Err(Error::LogEndMoved) }
            }
            Admission::Guarded(guard) => match check_guard(leader, log, (producer_id, producer_epoch), Some(guard))? {
                Some(PendingTransaction { sequence_max: expected, .. })
                    if found > expected && log.producer(producer_id).is_none() =>
                {
                    Err(LogError::OutOfOrderSequence { producer_id, producer_epoch, found, expected }.into())
                }
                _ => Ok(()),
            },
            Admission::Marker(marker, terms) => check_marker(leader, log, marker, terms),
        }
    }

    /// Called when the log has the batch of `header`.
    pub(crate) fn on_appended(self, header: &Header, leader: &mut Leader) {
        match self {
            Admission::Free | Admission::Until(..) => {}
            Admission::Explicit(_, ids) => leader.append_times.hold(ids.next_time_min),
            Admission::InEpoch(_) | Admission::Guarded(_) => {
                leader.transactions.beginnings.remove(&(header.producer_id, header.producer_epoch));
            }
            Admission::Marker(marker, terms) => leader.transactions.on_marker(marker, terms.sender),
        }
    }
}

fn is_open(log: &Log, (producer_id, producer_epoch): Producer) -> bool {
    log.producer(producer_id).is_some_and(|it| it.producer_epoch == producer_epoch && it.transaction.is_some())
}

fn check_leader_epoch(leader: &Leader, named: Option<LeaderEpoch>) -> Result<(), Error> {
    if named.is_none_or(|named| named == leader.assignment().leader_epoch) { Ok(()) } else { Err(Error::NotLeader) }
}

/// Checks that the producer may write in a transaction. Returns its beginning, unless it is open.
fn check_guard(
    leader: &Leader,
    log: &Log,
    producer: Producer,
    guard: Option<&TransactionGuard>,
) -> Result<Option<PendingTransaction>, Error> {
    let (producer_id, found) = producer;
    if is_open(log, producer) {
        return Ok(None);
    }
    if let Some(current) = log.producer(producer_id).map(|it| it.producer_epoch).filter(|current| *current > found) {
        return Err(LogError::InvalidProducerEpoch { producer_id, found, current }.into());
    }
    check_leader_epoch(leader, guard.map(|guard| guard.leader_epoch))?;
    match leader.transactions.beginnings.get(&producer) {
        Some(beginning) if guard.is_some_and(|guard| guard.beginning == Some(beginning.number)) => Ok(Some(*beginning)),
        _ => Err(Error::NoTransaction { producer_id }),
    }
}

fn check_marker(leader: &Leader, log: &Log, marker: &Marker, terms: MarkerTerms) -> Result<(), Error> {
    let Marker { producer_id, producer_epoch, has_raised_epoch, .. } = *marker;
    check_leader_epoch(leader, terms.leader_epoch)?;
    if terms.sender.is_some_and(|sender| leader.transactions.is_past(sender)) {
        return Err(Error::NotLeader);
    }
    // The last epoch cannot be raised.
    if has_raised_epoch && producer_epoch.0 < i16::MAX && is_open(log, (producer_id, producer_epoch)) {
        return Err(
            LogError::InvalidProducerEpoch { producer_id, found: producer_epoch, current: producer_epoch }.into()
        );
    }
    Ok(())
}
