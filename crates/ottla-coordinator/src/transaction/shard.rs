//! [`TransactionShard`]: the transactional ids of one partition of `__transaction_state`, and the only path by which they change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Instant, LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicPartition};
use ottla_records::TransactionResult;

use super::TransactionState::{Complete, Empty, Ongoing, Prepare};
use super::decide::IdSource;
use super::transactions::{Entry, Transactions, size_in_bytes};
use super::{
    AddPartitions, EndTransaction, InitProducer, NewProducerId, Tally, Transaction, TransactionError,
    TransactionVersion,
};
use crate::record::{STRING_LEN_MAX, TransactionRecord};
use crate::runtime::{Deadlines, Journal, RETRY_DELAY};
use crate::{AppendError, LoadError, LoadReport, Now, PartitionWriter, Producer};

/// Time for which the record of a completion waits for the producer's next transaction, so that one append and one sync serve both.
/// Nothing depends on that record: without it, the next coordinator writes the markers again.
pub(super) const COMPLETION_DELAY: Duration = Duration::from_millis(200);

/// The broker settings that concern transactions.
#[derive(Clone, Debug)]
pub struct TransactionConfig {
    /// The longest timeout that a producer may ask for: `transaction.max.timeout.ms`.
    pub timeout_max: Duration,
    /// Time for which an idle id is kept: `transactional.id.expiration.ms`.
    pub expiration: Duration,
    /// Interval between two searches for expired ids: `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiration_check_interval: Duration,
    /// The most memory of the ids of all shards, in bytes. A load takes more if it must.
    pub memory_bytes_max: usize,
    /// The sums over all shards of the node.
    pub tally: Arc<Tally>,
}

/// The result of an operation. The caller sends it to no client before the partition's high watermark has reached `wait_for`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Reply<R> {
    /// The operation's response.
    pub response: Result<R, TransactionError>,
    /// The end offset of the records that the response depends on. Those of other ids do not delay it.
    pub wait_for: Offset,
}

/// A transaction that is decided. Once the high watermark has reached `wait_for`, and no sooner, the caller writes a marker to each
/// partition, and then calls [`TransactionShard::complete`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The transactional id.
    pub transactional_id: Arc<str>,
    /// The producer id and epoch of the markers.
    pub producer: Producer,
    /// The result.
    pub result: TransactionResult,
    /// `V2` if the markers' epoch is above the transaction's.
    pub version: TransactionVersion,
    /// The partitions.
    pub partitions: Vec<TopicPartition>,
    /// The offset after the prepare record.
    pub wait_for: Offset,
}

/// The transactional ids of one partition of `__transaction_state`, on the node that leads it.
///
/// The caller guards it with one lock, and calls [`TransactionShard::on_time`] at [`TransactionShard::next_deadline`]. After that and
/// after each request it calls [`TransactionShard::take_endings`].
#[derive(Debug)]
pub struct TransactionShard<W> {
    pub(super) journal: Journal<W>,
    config: TransactionConfig,
    transactions: Transactions,
    /// The timeouts of ongoing transactions, and the times at which completions are recorded and prepared ones resumed after a load.
    deadlines: Deadlines,
    next_expiry: Instant,
    endings: Vec<Ending>,
    /// The ids that expire as soon as their transaction is complete: see [`TransactionShard::on_records_lost`].
    outdated: BTreeSet<Arc<str>>,
    producer_id_min: ProducerId,
}

impl<W: PartitionWriter> TransactionShard<W> {
    /// Loads the shard whose partition `writer` writes to. This node leads the partition in `leader_epoch`. Reads the whole log, so the
    /// caller runs it on a worker and holds no lock. `now` returns the time at which the load is over.
    ///
    /// Ongoing transactions keep the time that they have left. Prepared ones are due at once.
    pub fn load(
        writer: W,
        leader_epoch: LeaderEpoch,
        config: TransactionConfig,
        now: impl FnOnce() -> Now,
    ) -> Result<(TransactionShard<W>, LoadReport), LoadError> {
        let mut transactions = Transactions::new(config.tally.clone());
        let (journal, report) = Journal::load(writer, leader_epoch, &mut transactions)?;
        let now = now();
        let mut deadlines = Deadlines::default();
        for (id, Entry { transaction, .. }) in transactions.iter() {
            match transaction.state {
                Ongoing => deadlines.set(id, Some(timeout_of(transaction, now))),
                Prepare(_) => deadlines.set(id, Some(now.monotonic)),
                Empty | Complete(_) => {}
            }
        }
        let next_expiry = now.monotonic + config.expiration_check_interval;
        let shard = TransactionShard {
            journal,
            config,
            transactions,
            deadlines,
            next_expiry,
            endings: Vec::new(),
            outdated: BTreeSet::new(),
            producer_id_min: ProducerId(0),
        };
        Ok((shard, report))
    }

    /// Issues no more epochs of the producer ids below `id_min`, because a restore may have lost their newest ones.
    /// Their producers cannot commit, and get a new id with their next epoch.
    pub fn retire_producer_ids(&mut self, id_min: ProducerId) {
        self.producer_id_min = id_min;
    }

    /// Expires the ids whose last record may be among those that the log has lost below `lost_end`, so that their next
    /// producers get new producer ids. With an epoch that was issued before, partitions would drop new batches as
    /// duplicates. Their ongoing transactions time out at once.
    ///
    /// Returns the ids whose commit markers are not written again: with one epoch for all transactions, they could commit
    /// a later one. If they were never written, the transaction hangs until an operator decides.
    pub fn on_records_lost(&mut self, lost_end: Offset, now: Now) -> Vec<Arc<str>> {
        let outdated = self.transactions.iter().filter(|(_, entry)| entry.end_offset < lost_end);
        self.outdated = outdated.map(|(id, _)| id.clone()).collect();

        let mut abandoned = Vec::new();
        for id in self.outdated.clone() {
            let Ok(last) = self.get(&id) else { continue };
            match (last.state, last.version) {
                (Ongoing, _) => self.deadlines.set(&id, Some(now.monotonic)),
                (Prepare(TransactionResult::Commit), TransactionVersion::V1) => {
                    self.complete(&id, now);
                    abandoned.push(id);
                }
                (Empty | Prepare(_) | Complete(_), _) => {}
            }
        }

        self.expire_outdated(now);
        abandoned
    }

    /// Aborts the transaction of `id` and fences its producer, if it is ongoing and `must_abort`. Errors: `Append`.
    pub fn abort_if(
        &mut self,
        id: &Arc<str>,
        must_abort: impl FnOnce(&Transaction) -> bool,
        now: Now,
    ) -> Result<(), TransactionError> {
        match self.get(id) {
            Ok(last) if last.state == Ongoing && must_abort(last) => self.change(id, self.aborted(id, last, now), now),
            _ => Ok(()),
        }
    }

    /// InitProducerId. Returns the id and epoch of the producer, and fences all others of the transactional id.
    ///
    /// Errors: `InvalidId`, `InvalidTimeout`, `Fenced`, `NoProducerId`, `MemoryFull`, `Append`; `Concurrent`, also after an ongoing
    /// transaction has been aborted.
    pub fn init_producer(
        &mut self,
        id: &Arc<str>,
        request: InitProducer,
        new_id: NewProducerId<'_>,
        now: Now,
    ) -> Reply<Producer> {
        self.reply(id, |shard| {
            if !(1..=shard.config.timeout_max.as_millis() as i64).contains(&request.timeout_ms.into()) {
                return Err(TransactionError::InvalidTimeout);
            }
            shard.expire_outdated(now);
            if shard.outdated.contains(id) && shard.get(id)?.state.is_idle() {
                return Err(TransactionError::Concurrent);
            }
            let ids = IdSource { new_id, id_min: shard.producer_id_min };
            let next = request.decide(shard.get(id).ok(), ids, now.wall)?;
            let response = if next.state == Empty { Ok(next.producer) } else { Err(TransactionError::Concurrent) };
            shard.change(id, next, now).and(response)
        })
    }

    /// AddPartitionsToTxn. The first partition begins the transaction and its timeout.
    ///
    /// Errors: `InvalidId`, `UnknownProducer`, `Fenced`, `Concurrent`, `MemoryFull`, `Append`.
    pub fn add_partitions(&mut self, id: &Arc<str>, request: AddPartitions<'_>, now: Now) -> Reply<()> {
        self.reply(id, |shard| match request.decide(shard.get(id)?, now.wall)? {
            Some(next) => shard.change(id, next, now),
            None => Ok(()),
        })
    }

    /// Tells for each partition whether the ongoing transaction has it. Errors: `InvalidId`, `UnknownProducer`, `Fenced`, `Concurrent`.
    pub fn verify_partitions(&mut self, id: &str, request: AddPartitions<'_>) -> Reply<Vec<bool>> {
        self.reply(id, |shard| request.verify(shard.get(id)?))
    }

    /// EndTxn. Returns the id and epoch of the producer's next transaction, as soon as this one is decided.
    ///
    /// Errors: `InvalidId`, `UnknownProducer`, `Fenced`, `InvalidState`, `Concurrent`, `NoProducerId`, `Append`.
    pub fn end_transaction(
        &mut self,
        id: &Arc<str>,
        request: EndTransaction,
        new_id: NewProducerId<'_>,
        now: Now,
    ) -> Reply<Producer> {
        self.reply(id, |shard| {
            shard.fence_outdated_commit(id, request, now)?;
            let ids = IdSource { new_id, id_min: shard.producer_id_min };
            if let Some(next) = request.decide(shard.get(id)?, ids, now.wall)? {
                shard.change(id, next, now)?;
            }
            Ok(shard.get(id)?.holder())
        })
    }

    /// DescribeTransactions. Returns `None` for an unknown id. Errors: `InvalidId`.
    pub fn describe(&mut self, id: &str) -> Reply<Option<Transaction>> {
        self.reply(id, |shard| Ok(shard.get(id).ok().cloned()))
    }

    /// All ids and their states, ordered by id. They may depend on all records up to [`TransactionShard::end_offset`].
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Transaction)> {
        self.transactions.iter().map(|(id, entry)| (id, &entry.transaction))
    }

    /// The offset after the last record.
    pub fn end_offset(&self) -> Offset {
        self.journal.end_offset()
    }

    /// The transactions that have been decided since the last call.
    pub fn take_endings(&mut self) -> Vec<Ending> {
        std::mem::take(&mut self.endings)
    }

    /// Completes the transaction of an [`Ending`], whose markers are on all in-sync replicas of its partitions.
    pub fn complete(&mut self, id: &Arc<str>, now: Now) {
        let Some(Entry { transaction, end_offset, .. }) = self.transactions.get(id) else { return };
        let Prepare(result) = transaction.state else { return };
        let transaction = transaction.completed(result, now.wall);
        self.transactions.set(id, Some(Entry { transaction, end_offset: *end_offset, is_recorded: false }));
        self.deadlines.set(id, Some(now.monotonic + COMPLETION_DELAY));
    }

    /// The time at which [`TransactionShard::on_time`] has to be called next. Every other operation may change it.
    pub fn next_deadline(&self) -> Instant {
        self.deadlines.next().map_or(self.next_expiry, |deadline| deadline.min(self.next_expiry))
    }

    /// Handles the deadlines that have passed, and returns the ids whose transactions have timed out. A change that cannot be recorded is
    /// tried again a little later.
    pub fn on_time(&mut self, now: Now) -> Vec<Arc<str>> {
        self.expire_outdated(now);
        let mut timed_out = Vec::new();
        while let Some(id) = self.deadlines.pop_due(now.monotonic) {
            let Ok(last) = self.get(&id) else { continue };
            let recorded = match last.state {
                Ongoing => {
                    let next = self.aborted(&id, last, now);
                    self.record(&id, Some(next), now).map(|()| {
                        self.config.tally.on_timeout();
                        timed_out.push(id.clone());
                    })
                }
                Prepare(_) => {
                    self.hand_out(&id, now);
                    Ok(())
                }
                Empty | Complete(_) => self.record(&id, None, now),
            };
            if recorded.is_err() {
                self.deadlines.set(&id, Some(now.monotonic + RETRY_DELAY));
            }
        }
        if self.next_expiry <= now.monotonic {
            self.expire(self.idle_for(self.config.expiration, now).map(|(id, _)| id.clone()).collect(), now);
            self.next_expiry = now.monotonic + self.config.expiration_check_interval;
        }
        timed_out
    }

    fn get(&self, id: &str) -> Result<&Transaction, TransactionError> {
        self.transactions.get(id).map(|entry| &entry.transaction).ok_or(TransactionError::UnknownProducer)
    }

    fn reply<R>(&mut self, id: &str, operation: impl FnOnce(&mut Self) -> Result<R, TransactionError>) -> Reply<R> {
        let is_valid = (1..=STRING_LEN_MAX).contains(&id.len());
        let response = if is_valid { operation(self) } else { Err(TransactionError::InvalidId) };
        Reply { response, wait_for: self.transactions.get(id).map_or(self.end_offset(), |entry| entry.end_offset) }
    }

    /// Rejects a commit on a state that may have been rolled back, and aborts its transaction. The producer may mean a
    /// later transaction than the state does, or have written records that are gone. No request tells that it has not.
    fn fence_outdated_commit(
        &mut self,
        id: &Arc<str>,
        request: EndTransaction,
        now: Now,
    ) -> Result<(), TransactionError> {
        let is_outdated = request.producer.id < self.producer_id_min || self.outdated.contains(id);
        if !is_outdated || request.result == TransactionResult::Abort {
            return Ok(());
        }
        let last = self.get(id)?;
        // Any other epoch is rejected anyway, or names exactly one transaction that is decided.
        if !last.is_held_by(request.producer) {
            return Ok(());
        }
        self.abort_if(id, |_| true, now)?;
        Err(TransactionError::Fenced)
    }

    /// The state in which the coordinator has aborted the ongoing transaction `last`.
    fn aborted(&self, id: &str, last: &Transaction, now: Now) -> Transaction {
        let mut next = last.prepared(TransactionResult::Abort, TransactionVersion::V2, now.wall);
        // With this record the id no longer looks outdated to the next coordinator, which must not issue a lost epoch.
        if self.outdated.contains(id) {
            next.producer.epoch = ProducerEpoch(i16::MAX);
        }
        next
    }

    /// Records the transition that a request asks for, if there is room for it.
    fn change(&mut self, id: &Arc<str>, next: Transaction, now: Now) -> Result<(), TransactionError> {
        let replaced_bytes = self.get(id).map_or(0, |last| size_in_bytes(id, last));
        self.make_room(id, size_in_bytes(id, &next).saturating_sub(replaced_bytes), now)?;
        let state = next.state;
        self.record(id, Some(next), now)?;
        if let Prepare(result) = state {
            self.config.tally.on_decided(result);
        }
        Ok(())
    }

    /// Appends the completion that is not recorded yet, if there is one, and `next`.
    fn record(&mut self, id: &Arc<str>, next: Option<Transaction>, now: Now) -> Result<(), AppendError> {
        let last = self.transactions.get(id);
        let goes_on = last.is_some_and(|last| last.transaction.state == Ongoing);
        let completion = last.filter(|last| !last.is_recorded).map(|last| last.transaction.clone());
        let timeout = next.as_ref().filter(|next| next.state == Ongoing).map(|next| timeout_of(next, now));
        let record = |value| TransactionRecord { transactional_id: id.clone(), value: Some(value) };
        let records = completion.into_iter().chain(next).map(record).collect();
        self.journal.append(&mut self.transactions, records, now.wall)?;
        // The timeout is set once, so that a step of the wall clock cannot move it.
        if !goes_on || timeout.is_none() {
            self.deadlines.set(id, timeout);
        }
        self.hand_out(id, now);
        Ok(())
    }

    /// Hands out the transaction's [`Ending`] if it is prepared. One without partitions is complete at once.
    fn hand_out(&mut self, id: &Arc<str>, now: Now) {
        let Some(Entry { transaction, end_offset, .. }) = self.transactions.get(id) else { return };
        let Prepare(result) = transaction.state else { return };
        if transaction.partitions.is_empty() {
            return self.complete(id, now);
        }
        self.endings.push(Ending {
            transactional_id: id.clone(),
            producer: transaction.producer,
            result,
            version: transaction.version,
            partitions: transaction.partitions.iter().cloned().collect(),
            wait_for: *end_offset,
        });
    }

    /// Makes room for `bytes` more of `id`. Some frameworks take a new id for each transaction, so a full memory does not stop them: the
    /// eighth of the ids that have been idle longest expires early, but none within the longest timeout of a transaction.
    fn make_room(&mut self, id: &Arc<str>, bytes: usize, now: Now) -> Result<(), TransactionError> {
        // New ids leave the last eighth to the transactions of the others.
        let bytes_max = self.config.memory_bytes_max / 8 * if self.get(id).is_ok() { 8 } else { 7 };
        let has_room = |config: &TransactionConfig| config.tally.held_bytes() + bytes <= bytes_max;
        if bytes == 0 || has_room(&self.config) {
            return Ok(());
        }
        let mut idle: Vec<_> = self.idle_for(self.config.timeout_max, now).filter(|(other, _)| *other != id).collect();
        idle.sort_by_key(|(_, transaction)| transaction.updated_at.0);
        idle.truncate(idle.len().div_ceil(8));
        self.expire(idle.into_iter().map(|(id, _)| id.clone()).collect(), now);
        if has_room(&self.config) { Ok(()) } else { Err(TransactionError::MemoryFull) }
    }

    fn idle_for(&self, span: Duration, now: Now) -> impl Iterator<Item = (&Arc<str>, &Transaction)> {
        let latest = now.wall.0.saturating_sub(span.as_millis() as i64);
        self.iter().filter(move |(_, transaction)| transaction.state.is_idle() && transaction.updated_at.0 <= latest)
    }

    fn expire_outdated(&mut self, now: Now) {
        let idle = self.outdated.iter().filter(|id| self.get(id).is_ok_and(|it| it.state.is_idle()));
        self.expire(idle.cloned().collect(), now);
        self.outdated.retain(|id| self.transactions.get(id).is_some());
    }

    fn expire(&mut self, ids: Vec<Arc<str>>, now: Now) {
        let tombstones = ids.into_iter().map(|transactional_id| TransactionRecord { transactional_id, value: None });
        // After an error the appended tombstones hold, and the next search finds the other ids again.
        let _ = self.journal.append_in_parts(&mut self.transactions, tombstones.collect(), now.wall);
    }
}

/// The time at which an ongoing transaction is aborted. A start in the future, by the clock of another node, counts as now.
fn timeout_of(transaction: &Transaction, now: Now) -> Instant {
    let passed_ms = now.wall.0.saturating_sub(transaction.started_at.0).max(0);
    let left_ms = i64::from(transaction.timeout_ms).saturating_sub(passed_ms);
    now.monotonic + Duration::from_millis(u64::try_from(left_ms).unwrap_or(0))
}
