//! [`Producer`]: one transactional producer, from its InitProducerId until it is fenced or dies.
//!
//! It retries requests to coordinators until they are answered, and commits only when every record and offset is acknowledged. After an
//! abortable error, or if it gives up a batch, it aborts and goes on with a new epoch. Any other error ends it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use history::{Action, MicroOp, Offset, Outcome, Process, Send, SentOffset, Value};
use ottla_base::{Clock, Entropy};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::ProduceRequest;
use ottla_protocol::messages::produce_response::PartitionProduceResponse;

use super::courier::{Courier, ProducerRequest, error_code};
use super::{Ledger, Protocol, Session, Subject, TOPIC, draw_span, find_coordinator, group_name, offset_key};
use crate::client::ClientContext;
use crate::journal::PartitionId;
use crate::transaction_options::ApplicationPlan;

/// The pause after CONCURRENT_TRANSACTIONS, as in Kafka's Java client.
const CONCURRENT_BACKOFF: Duration = Duration::from_millis(20);

/// The place of a producer in its application.
#[derive(Clone, Debug)]
pub(super) struct Role {
    /// The partition for which it commits offsets.
    pub(super) partition: i32,
    /// The number of the group in which it commits them. With the partition, it makes the transactional id.
    pub(super) group: u32,
    /// `transaction.timeout.ms`.
    pub(super) timeout: Duration,
    /// Its number among the application's producers.
    pub(super) number: u32,
    /// The number of the newest producer that has got an epoch for the transactional id.
    pub(super) newest: Arc<AtomicU32>,
}

/// The reason why a producer has ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum Exit {
    /// It has committed a transaction after the last fault.
    Served,
    /// It was fenced, or has died.
    Ended,
}

/// The reasons why a transaction cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The producer must abort it.
    Abortable,
    /// The producer must end.
    Fatal,
}

/// The way in which a producer means to end a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Intent {
    Commit,
    /// It commits at about the time at which the coordinator aborts.
    CommitLate,
    Abort,
    /// It dies.
    Abandon,
}

/// The records of a transaction for one partition that are sent together.
struct Batch {
    partition: i32,
    sends: Vec<Send>,
}

/// Everything that a transaction writes: rounds of batches for different partitions, one after the other, and then perhaps an offset.
struct Transaction {
    rounds: Vec<Vec<Batch>>,
    offset: Option<SentOffset>,
}

/// A producer with its own connections.
pub(super) struct Producer {
    context: ClientContext,
    ledger: Ledger,
    courier: Courier,
    plan: ApplicationPlan,
    role: Role,
    session: Session,
    /// Its process in the history. Each InitProducerId begins a new one.
    process: Process,
    next_sequences: BTreeMap<i32, i32>,
    coordinators: BTreeMap<Subject, usize>,
}

impl Producer {
    pub(super) fn new(
        context: ClientContext,
        ledger: Ledger,
        courier: Courier,
        plan: ApplicationPlan,
        role: Role,
    ) -> Producer {
        let session = Session::new(&format!("id-{}-{}", role.partition, role.group));
        let (process, next_sequences, coordinators) = (Process(0), BTreeMap::new(), BTreeMap::new());
        Producer { context, ledger, courier, plan, role, session, process, next_sequences, coordinators }
    }

    /// Runs transactions. After the last fault, it commits one and often leaves another open.
    pub(super) async fn run(mut self) -> Exit {
        loop {
            let was_healed = self.context.is_healed();
            let intent = match self.context.entropy.below(40) {
                _ if was_healed => Intent::Commit,
                0 => Intent::CommitLate,
                1..3 => Intent::Abandon,
                3..13 => Intent::Abort,
                _ => Intent::Commit,
            };
            match self.transact(intent).await {
                Err(_) => return Exit::Ended,
                Ok(Outcome::Ok) if was_healed => break,
                Ok(_) if self.context.entropy.one_in(2) => {}
                Ok(_) => timer::sleep(draw_span(&self.context.entropy, self.plan.rest_max)).await,
            }
        }
        if self.context.entropy.one_in(3) {
            _ = self.transact(Intent::Abandon).await;
        }
        Exit::Served
    }

    /// Gets a producer id and an epoch, or the next epoch. The coordinator aborts what is open.
    pub(super) async fn take_epoch(&mut self) -> Result<(), Failure> {
        let response = self.ask(self.subject(), Protocol::INIT, self.session.init(self.role.timeout)).await?;
        self.process = self.context.journal.new_process();
        self.set_epoch(response.producer_id.0, response.producer_epoch);
        Ok(())
    }

    fn set_epoch(&mut self, producer_id: i64, producer_epoch: i16) {
        (self.session.producer_id, self.session.producer_epoch) = (producer_id, producer_epoch);
        self.next_sequences.clear();
        self.context.journal.trace(format_args!("{} is {}: {:?}", self.context.name, self.process, self.session));
    }

    /// Runs one transaction and returns its outcome. Errors: the producer must end.
    async fn transact(&mut self, intent: Intent) -> Result<Outcome, Failure> {
        let mut transaction = self.draw_transaction();
        let event = self.ledger.invoke(self.process, transaction.action());
        self.courier.begin(self.process, event);
        let written = self.write(&mut transaction).await;
        // A transaction whose commit was never asked for has failed, whatever becomes of its abort.
        let (outcome, result) = match (written, intent) {
            (Err(failure), _) => (Outcome::Fail, Err(failure)),
            (Ok(()), Intent::Abandon) => (Outcome::Fail, Err(Failure::Fatal)),
            (Ok(()), Intent::Abort) => (Outcome::Fail, self.end(false).await),
            (Ok(()), Intent::Commit) => self.commit().await,
            (Ok(()), Intent::CommitLate) => {
                timer::sleep(self.role.timeout * 3 / 4 + draw_span(&self.context.entropy, self.role.timeout / 2)).await;
                self.commit().await
            }
        };
        self.ledger.complete(self.process, outcome, transaction.action());
        match result {
            Err(Failure::Abortable) if outcome == Outcome::Fail => self.recover().await.map(|()| outcome),
            result => result.map(|()| outcome),
        }
    }

    fn draw_transaction(&self) -> Transaction {
        let ClientContext { journal, entropy, .. } = &self.context;
        let batch = |partition: PartitionId| {
            let send = |_| Send { key: journal.key(partition), value: journal.new_value(partition), offset: None };
            Batch { partition: partition.partition, sends: (0..1 + entropy.below(2)).map(send).collect() }
        };
        let round = |_| {
            let partitions = self.context.partitions();
            let certain = partitions[entropy.below(partitions.len() as u64) as usize];
            partitions.into_iter().filter(|it| *it == certain || entropy.one_in(3)).map(batch).collect()
        };
        let rounds = (0..1 + entropy.below(2)).map(round).collect();
        let key = offset_key(self.role.group, self.role.partition);
        Transaction {
            rounds,
            offset: entropy.one_in(2).then(|| SentOffset { key, value: Value(journal.new_number()) }),
        }
    }

    async fn write(&mut self, transaction: &mut Transaction) -> Result<(), Failure> {
        let mut added = BTreeSet::new();
        for round in &mut transaction.rounds {
            let new: Vec<_> = round.iter().map(|batch| batch.partition).filter(|it| added.insert(*it)).collect();
            if !self.plan.protocol.is_newer() && !new.is_empty() {
                self.ask(self.subject(), Protocol::ADD, self.session.add_partitions(TOPIC, new)).await?;
            }
            self.produce(round).await?;
        }
        let Some(SentOffset { value, .. }) = transaction.offset else { return Ok(()) };
        let group = group_name(self.role.group);
        if !self.plan.protocol.is_newer() {
            self.ask(self.subject(), Protocol::ADD, self.session.add_offsets(&group)).await?;
        }
        let mut request = self.session.commit_offset(&group, (TOPIC, self.role.partition), value.0.cast_signed());
        if self.plan.commits_metadata {
            let commit = &mut request.topics[0].partitions[0];
            (commit.committed_offset, commit.committed_metadata) = (0, Some(value.0.to_string().into()));
        }
        self.ask(Subject::Group(group), self.plan.protocol.offset_commit, request).await.map(drop)
    }

    /// Sends `batches` until all are acknowledged, or until it gives up, as after `delivery.timeout.ms`.
    async fn produce(&mut self, batches: &mut [Batch]) -> Result<(), Failure> {
        let mut open: BTreeMap<i32, Bytes> =
            batches.iter().map(|batch| (batch.partition, self.encode(batch))).collect();
        let tries = if self.context.entropy.one_in(3) { 1 } else { 30 };
        for _ in 0..tries {
            for answer in self.produce_once(&open).await {
                match error_code(answer.error_code) {
                    ErrorCode::None => {
                        open.remove(&answer.index);
                        let batch = batches.iter_mut().filter(|batch| batch.partition == answer.index);
                        let sends = batch.flat_map(|batch| &mut batch.sends);
                        let partition = PartitionId { topic: 0, partition: answer.index };
                        for (offset, send) in (answer.base_offset..).zip(sends) {
                            send.offset = Some(Offset(offset));
                            self.context.journal.acknowledge(partition, offset, send.value);
                        }
                    }
                    code if is_retriable(code) => {}
                    // The coordinator may have aborted a transaction that timed out (KIP-588).
                    ErrorCode::InvalidProducerEpoch | ErrorCode::InvalidTxnState => return Err(Failure::Abortable),
                    code @ (ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId) => {
                        let partition = PartitionId { topic: 0, partition: answer.index };
                        self.context.journal.sign_of_loss(partition, format_args!("{partition} returns {code}"));
                        return Err(Failure::Fatal);
                    }
                    code => return Err(self.failure::<ProduceRequest>(code)),
                }
            }
            if open.is_empty() {
                return Ok(());
            }
            open.keys().for_each(|partition| self.context.cluster.doubt_leader(TOPIC, *partition));
            self.context.cluster.back_off().await;
        }
        Err(Failure::Abortable)
    }

    fn encode(&mut self, batch: &Batch) -> Bytes {
        let next = self.next_sequences.entry(batch.partition).or_default();
        let bytes = self.session.batch(*next, self.context.clock.wall(), batch.sends.iter().map(|send| send.value.0));
        *next += i32::try_from(batch.sends.len()).expect("batches are small");
        bytes
    }

    /// Sends one request to each leader of `open`, all at once. Returns the responses that have arrived.
    async fn produce_once(&mut self, open: &BTreeMap<i32, Bytes>) -> Vec<PartitionProduceResponse> {
        let partitions: Vec<_> = open.keys().map(|partition| PartitionId { topic: 0, partition: *partition }).collect();
        let leaders = self.context.connect_to_leaders(&partitions).await;
        let this = &*self;
        let responses = join_all(leaders.iter().map(|leader| async move {
            let batches = leader.led.keys().map(|led| (led.partition, open[&led.partition].clone())).collect();
            let request = this.session.produce((TOPIC, this.context.cluster.topic_id(TOPIC)), batches);
            this.courier.send(&this.context, (leader.node, &leader.client), this.plan.protocol.produce, &request).await
        }));
        let mut answers = Vec::new();
        for (leader, response) in leaders.iter().zip(responses.await) {
            match response {
                Some(response) => answers.extend(response.responses.into_iter().flat_map(|it| it.partition_responses)),
                None => self.context.cluster.close_node(leader.node),
            }
        }
        answers
    }

    async fn commit(&mut self) -> (Outcome, Result<(), Failure>) {
        let is_zombie = self.role.newest.load(Ordering::Relaxed) > self.role.number;
        self.courier.take_doubt();
        match self.end(true).await {
            Ok(()) => {
                if is_zombie {
                    self.context
                        .journal
                        .sign_of_lost_transactions(format_args!("{} commits after it was fenced", self.context.name));
                }
                (Outcome::Ok, Ok(()))
            }
            Err(failure) if self.courier.take_doubt() => (Outcome::Info, Err(failure)),
            Err(failure) => (Outcome::Fail, Err(failure)),
        }
    }

    async fn end(&mut self, commits: bool) -> Result<(), Failure> {
        let response = self.ask(self.subject(), self.plan.protocol.end, self.session.end(commits)).await?;
        if self.plan.protocol.is_newer() {
            self.set_epoch(response.producer_id.0, response.producer_epoch);
        }
        Ok(())
    }

    /// Aborts after an error. A new epoch resets the sequence numbers, which a batch that was given up has left in doubt.
    async fn recover(&mut self) -> Result<(), Failure> {
        self.end(false).await?;
        match self.plan.protocol.is_newer() {
            true => Ok(()),
            false => self.take_epoch().await,
        }
    }

    fn subject(&self) -> Subject {
        Subject::Transaction(self.session.transactional_id.clone())
    }

    /// Sends a request to the coordinator of `subject`, until it succeeds or a retry cannot help.
    async fn ask<R: ProducerRequest>(
        &mut self,
        subject: Subject,
        version: i16,
        request: R,
    ) -> Result<R::Response, Failure> {
        loop {
            if let Some(response) = self.ask_once(&subject, version, &request).await {
                match R::error(&response) {
                    ErrorCode::None => return Ok(response),
                    ErrorCode::ConcurrentTransactions => {
                        timer::sleep(CONCURRENT_BACKOFF + draw_span(&self.context.entropy, CONCURRENT_BACKOFF * 4))
                            .await;
                        continue;
                    }
                    code if is_retriable(code) => {}
                    code => return Err(self.failure::<R>(code)),
                }
            }
            self.coordinators.remove(&subject);
            self.context.cluster.back_off().await;
        }
    }

    async fn ask_once<R: ProducerRequest>(
        &mut self,
        subject: &Subject,
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        let node = match self.coordinators.get(subject) {
            Some(node) => *node,
            None => find_coordinator(&mut self.context.cluster, subject).await?,
        };
        self.coordinators.insert(subject.clone(), node);
        let client = self.context.cluster.connect(node).await?;
        let response = self.courier.send(&self.context, (node, &client), version, request).await;
        if response.is_none() {
            self.context.cluster.close_node(node);
        }
        response
    }

    /// The consequence of an error that a retry cannot repair. Only a timeout, a successor or a late request may cause one.
    fn failure<R: ProducerRequest>(&self, code: ErrorCode) -> Failure {
        match code {
            ErrorCode::TransactionAbortable => return Failure::Abortable,
            ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch | ErrorCode::InvalidTxnState => {}
            ErrorCode::InvalidProducerIdMapping => {
                self.context.journal.sign_of_expired_id(format_args!("{} receives {code}", self.context.name));
            }
            _ => self.context.journal.violation(format_args!("{}: {:?} is answered {code}", self.context.name, R::KEY)),
        }
        Failure::Fatal
    }
}

impl Transaction {
    fn action(&self) -> Action {
        let sends = self.rounds.iter().flatten().flat_map(|batch| &batch.sends).copied().map(MicroOp::Send);
        Action::Txn(sends.chain(self.offset.map(MicroOp::SendOffset)).collect())
    }
}

fn is_retriable(code: ErrorCode) -> bool {
    code.is_retriable() || code == ErrorCode::ConcurrentTransactions
}
