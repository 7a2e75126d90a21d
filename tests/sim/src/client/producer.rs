//! [`Producer`]: sends bursts of batches, with up to five in flight for each partition, as real clients do.
//!
//! An idempotent producer retries unacknowledged batches in order, with their sequence numbers, until it knows the outcome of each;
//! sometimes it dies instead. A producer without a producer id sends each batch once. If an outcome remains unknown, the producer continues
//! as a new process in the history.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use history::Process;
use ottla_base::{Clock, Entropy, ProducerEpoch, ProducerId};
use ottla_net::{CallError, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse};
use ottla_records::{BatchBuilder, increment_sequence};

use super::{ClientContext, LeaderConnection, messages, value};
use crate::journal::{Event, PartitionId, SentRecord};
use crate::options::{ProducerPlan, Promise};

/// The maximum number of batches in flight for each partition. A broker remembers the sequences of as many (KIP-98).
const IN_FLIGHT_MAX: u64 = 5;

/// The maximum number of partitions in one burst.
const PARTITIONS_MAX: u64 = 3;

/// A client that writes records.
pub(crate) struct Producer {
    context: ClientContext,
    plan: ProducerPlan,
    process: Process,
    identity: Option<Identity>,
}

/// The producer id and sequence numbers of an idempotent producer.
struct Identity {
    producer_id: ProducerId,
    producer_epoch: ProducerEpoch,
    next_sequences: BTreeMap<PartitionId, i32>,
    /// Partitions in which a batch of this producer id was acknowledged.
    acknowledged_in: BTreeSet<PartitionId>,
    /// The number of power cuts before this producer id was assigned. A later one may have removed batches that were not on disk.
    power_cuts: usize,
}

/// One batch of a burst.
struct Outgoing {
    partition: PartitionId,
    records: Bytes,
    sent: Vec<SentRecord>,
    acknowledged: bool,
}

/// The outcome of sending a batch once.
enum BatchOutcome {
    Acknowledged(i64),
    /// The batch was not sent, or the error is retriable.
    Open,
    /// No response arrived.
    Lost,
    Refused(ErrorCode),
}

impl Producer {
    pub(crate) fn new(context: ClientContext, plan: ProducerPlan) -> Producer {
        let process = context.journal.new_process();
        Producer { context, plan, process, identity: None }
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.context.address()
    }

    pub(crate) async fn run(mut self) {
        loop {
            let was_healed = self.context.is_healed();
            let was_served = self.burst().await;
            if was_healed && was_served {
                return;
            }
            let rest_ms = u64::try_from(self.plan.rest_max.as_millis()).expect("a short time");
            timer::sleep(Duration::from_millis(self.context.entropy.below(rest_ms + 1))).await;
        }
    }

    /// Sends one burst. Returns true if every batch was acknowledged or, with acks=0, sent.
    async fn burst(&mut self) -> bool {
        if self.plan.is_idempotent && self.identity.is_none() {
            self.identity = self.new_identity().await;
            if self.identity.is_none() {
                return false;
            }
        }
        let mut requests = self.draw_burst();
        let sent = |requests: &[Vec<Outgoing>]| -> Vec<SentRecord> {
            requests.iter().flatten().flat_map(|batch| &batch.sent).copied().collect()
        };
        let begun = self.context.journal.elapsed();
        self.context.journal.event(self.process, Event::SendBegun { sent: sent(&requests) });
        let is_settled = match self.plan.is_idempotent {
            true => self.send_until_known(&mut requests).await,
            false => self.send_once(&mut requests).await,
        };
        let acks = self.plan.acks;
        self.context.journal.event(self.process, Event::SendEnded { sent: sent(&requests), acks, begun });
        let is_acknowledged = requests.iter().flatten().all(|batch| batch.acknowledged);
        if !is_acknowledged {
            // Late requests of this burst may still be executed, even after later ones.
            self.process = self.context.journal.new_process();
            self.identity = None;
            self.context.cluster.close();
        }
        is_acknowledged || (acks == 0 && is_settled)
    }

    async fn new_identity(&mut self) -> Option<Identity> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(None)
            .with_transaction_timeout_ms(60_000)
            .with_producer_id(ottla_protocol::messages::ProducerId(-1))
            .with_producer_epoch(-1);
        let response_timeout = self.plan.response_timeout;
        let answer = self.context.cluster.call(messages::INIT_PRODUCER_ID, &request, response_timeout).await;
        let Ok(response) = answer else {
            self.context.cluster.back_off().await;
            return None;
        };
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => {
                let producer_id = ProducerId(response.producer_id.0);
                self.context.monitor.check_producer_id(producer_id);
                let producer_epoch = ProducerEpoch(response.producer_epoch);
                let power_cuts = self.context.journal.power_cut_count();
                self.context.journal.trace(format_args!("{} is producer {producer_id}", self.process));
                Some(Identity {
                    producer_id,
                    producer_epoch,
                    next_sequences: BTreeMap::new(),
                    acknowledged_in: BTreeSet::new(),
                    power_cuts,
                })
            }
            Some(code) if code.is_retriable() => {
                self.context.cluster.back_off().await;
                None
            }
            code => {
                self.context.journal.violation(format_args!("InitProducerId is answered {code:?}"));
                None
            }
        }
    }

    /// Creates some requests, each with one batch for the same partitions.
    fn draw_burst(&mut self) -> Vec<Vec<Outgoing>> {
        let mut partitions = self.context.partitions();
        let count = 1 + self.context.entropy.below(PARTITIONS_MAX.min(partitions.len() as u64));
        let mut chosen = Vec::new();
        for _ in 0..count {
            chosen.push(partitions.swap_remove(self.context.entropy.below(partitions.len() as u64) as usize));
        }
        let requests = 1 + self.context.entropy.below(IN_FLIGHT_MAX);
        (0..requests).map(|_| chosen.iter().map(|partition| self.draw_batch(*partition)).collect()).collect()
    }

    fn draw_batch(&mut self, partition: PartitionId) -> Outgoing {
        let ClientContext { journal, entropy, clock, .. } = &self.context;
        let count = 1 + entropy.below(self.plan.batch_records_max);
        let mut builder = BatchBuilder::new(self.plan.compression);
        if let Some(identity) = &mut self.identity {
            let next = identity.next_sequences.entry(partition).or_insert(0);
            builder = builder.producer(identity.producer_id, identity.producer_epoch, *next);
            *next = increment_sequence(*next, i32::try_from(count).expect("batches are small"));
        }
        let key = journal.key(partition);
        let mut sent = Vec::new();
        for _ in 0..count {
            let value = journal.new_value(partition);
            let len = 8 + entropy.below(self.plan.record_bytes_max);
            value::append(&mut builder, clock.wall(), value.0, len, entropy);
            sent.push(SentRecord { partition, key, value, offset: None });
        }
        Outgoing { partition, records: builder.build().bytes(), sent, acknowledged: false }
    }

    /// Sends each request once. Returns true if nothing is known to have failed.
    async fn send_once(&mut self, requests: &mut [Vec<Outgoing>]) -> bool {
        let leaders = self.connect(requests).await;
        if self.plan.acks == 0 {
            return self.send_without_answer(&leaders, requests).await;
        }
        let outcomes = self.send_all(&leaders, requests).await;
        !self.apply_outcomes(requests, outcomes)
    }

    async fn send_without_answer(&self, leaders: &[LeaderConnection], requests: &[Vec<Outgoing>]) -> bool {
        let mut sent = 0;
        for request in requests {
            for LeaderConnection { client, led, .. } in leaders {
                let batches: Vec<_> = request.iter().filter(|batch| led.contains_key(&batch.partition)).collect();
                let request = self.request(&batches);
                if client.send(messages::PRODUCE, &request, self.plan.response_timeout).await.is_err() {
                    return false;
                }
                sent += batches.len();
            }
        }
        sent == requests.iter().flatten().count()
    }

    /// Retries until every batch is acknowledged. Returns false if the producer gives up or the sequence is broken.
    async fn send_until_known(&mut self, requests: &mut [Vec<Outgoing>]) -> bool {
        let mut tries_left = if self.context.entropy.one_in(25) { 1 } else { u64::MAX };
        while requests.iter().flatten().any(|batch| !batch.acknowledged) {
            if tries_left == 0 {
                self.context.journal.trace(format_args!("{} dies", self.process));
                return false;
            }
            tries_left -= 1;
            let leaders = self.connect(requests).await;
            let pipelined = self.pipelined(requests);
            let outcomes = self.send_all(&leaders, &requests[..pipelined]).await;
            let is_over = self.apply_outcomes(&mut requests[..pipelined], outcomes);
            if is_over {
                return false;
            }
            if requests.iter().flatten().any(|batch| !batch.acknowledged) {
                self.context.cluster.back_off().await;
            }
        }
        true
    }

    /// Connects to the leaders of all partitions that have an open batch.
    async fn connect(&mut self, requests: &[Vec<Outgoing>]) -> Vec<LeaderConnection> {
        let open = requests.iter().flatten().filter(|batch| !batch.acknowledged).map(|batch| batch.partition);
        let open: BTreeSet<_> = open.collect();
        self.context.connect_to_leaders(&Vec::from_iter(open)).await
    }

    /// The number of requests that may be in flight together. A broker accepts any first sequence from a producer that it does not know
    /// (KIP-360). Until a batch of each partition is acknowledged, requests are sent one by one; otherwise a batch could be appended
    /// although the one before it was rejected. Where records are deleted that never ends: as in Kafka, a new replica does not know the
    /// producers whose batches lie before its log start offset.
    fn pipelined(&self, requests: &[Vec<Outgoing>]) -> usize {
        let is_known = |batch: &Outgoing| {
            let may_be_forgotten = self.context.journal.promise(batch.partition) == Promise::Trimmed
                && self.context.topics[batch.partition.topic].is_replicated;
            !may_be_forgotten
                && self.identity.as_ref().is_some_and(|identity| identity.acknowledged_in.contains(&batch.partition))
        };
        match requests.iter().flatten().all(is_known) {
            true => requests.len(),
            false => requests.iter().take_while(|request| request.iter().all(|batch| batch.acknowledged)).count() + 1,
        }
    }

    /// Applies the outcomes to the batches. Returns true if a partition's sequence is broken in a way that a retry cannot repair.
    fn apply_outcomes(&mut self, requests: &mut [Vec<Outgoing>], outcomes: Vec<Vec<BatchOutcome>>) -> bool {
        // A batch after one that was not appended is out of sequence; a retry of both repairs that.
        let mut held_up = Vec::new();
        let mut is_over = false;
        for (batch, outcome) in requests.iter_mut().flatten().zip(outcomes.into_iter().flatten()) {
            match outcome {
                _ if batch.acknowledged => {}
                BatchOutcome::Acknowledged(base_offset) => {
                    batch.acknowledge(base_offset);
                    if self.plan.acks == -1 {
                        for (offset, sent) in (base_offset..).zip(&batch.sent) {
                            self.context.journal.acknowledge(batch.partition, offset, sent.value);
                        }
                    }
                    if let Some(identity) = &mut self.identity {
                        identity.acknowledged_in.insert(batch.partition);
                    }
                }
                BatchOutcome::Open => {
                    self.context.doubt_leader(batch.partition);
                    held_up.push(batch.partition);
                }
                BatchOutcome::Lost => {
                    self.context.leave_leader(batch.partition);
                    held_up.push(batch.partition);
                }
                BatchOutcome::Refused(ErrorCode::OutOfOrderSequenceNumber) if held_up.contains(&batch.partition) => {}
                BatchOutcome::Refused(code) => {
                    self.on_refusal(batch.partition, code);
                    is_over = true;
                }
            }
        }
        is_over
    }

    /// Sends all requests at once, in their order. Returns the outcome of each batch of each request.
    async fn send_all(&self, leaders: &[LeaderConnection], requests: &[Vec<Outgoing>]) -> Vec<Vec<BatchOutcome>> {
        join_all(requests.iter().map(|request| self.send(leaders, request))).await
    }

    /// Sends the open batches of one request, each to the leader of its partition.
    async fn send(&self, leaders: &[LeaderConnection], request: &[Outgoing]) -> Vec<BatchOutcome> {
        let parts = leaders.iter().map(|LeaderConnection { client, led, .. }| async move {
            let open = request.iter().filter(|batch| !batch.acknowledged && led.contains_key(&batch.partition));
            let open: Vec<_> = open.collect();
            if open.is_empty() {
                return Vec::new();
            }
            let answer = client.call(messages::PRODUCE, &self.request(&open), self.plan.response_timeout).await;
            open.iter().map(|batch| batch.partition).zip(outcomes(open.len(), answer)).collect()
        });
        let mut outcomes: BTreeMap<_, _> = join_all(parts).await.into_iter().flatten().collect();
        request.iter().map(|batch| outcomes.remove(&batch.partition).unwrap_or(BatchOutcome::Open)).collect()
    }

    fn request(&self, batches: &[&Outgoing]) -> ProduceRequest {
        let batches: Vec<_> = batches
            .iter()
            .map(|batch| (self.context.topic_of(batch.partition), batch.partition.partition, batch.records.clone()))
            .collect();
        let timeout_ms = i32::try_from(self.plan.response_timeout.as_millis()).expect("a short time");
        messages::produce(&batches, self.plan.acks, timeout_ms)
    }

    /// Handles an error that a retry cannot repair. The error is a violation unless a power cut or a new leader may have removed earlier
    /// batches of the sequence.
    fn on_refusal(&self, partition: PartitionId, code: ErrorCode) {
        let journal = &self.context.journal;
        let is_sequence = matches!(code, ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId);
        let is_promised = self.plan.acks == -1 && journal.promise(partition) != Promise::Cached;
        let was_dark = self.identity.as_ref().is_some_and(|identity| journal.power_cut_count() > identity.power_cuts);
        let is_replicated = self.context.topics[partition.topic].is_replicated;
        if is_sequence && (was_dark || is_replicated) && !is_promised {
            journal.trace(format_args!("{} has lost its sequence in {partition}", self.process));
        } else if is_sequence {
            journal
                .sign_of_loss(partition, format_args!("{} has lost its sequence in {partition}: {code}", self.process));
        } else {
            journal.violation(format_args!("{}: a batch for {partition} is refused: {code}", self.process));
        }
    }
}

impl Outgoing {
    fn acknowledge(&mut self, base_offset: i64) {
        self.acknowledged = true;
        for (offset, sent) in (base_offset..).zip(&mut self.sent) {
            sent.offset = Some(offset);
        }
    }
}

/// The outcomes of the `count` batches of one request.
fn outcomes(count: usize, answer: Result<ProduceResponse, CallError>) -> Vec<BatchOutcome> {
    let Ok(response) = answer else {
        return (0..count).map(|_| BatchOutcome::Lost).collect();
    };
    let mut answered = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let mut outcome = || {
        let Some(partition) = answered.next() else { return BatchOutcome::Refused(ErrorCode::UnknownServerError) };
        match ErrorCode::from_code(partition.error_code) {
            Some(ErrorCode::None) => BatchOutcome::Acknowledged(partition.base_offset),
            Some(code) if code.is_retriable() => BatchOutcome::Open,
            code => BatchOutcome::Refused(code.unwrap_or(ErrorCode::UnknownServerError)),
        }
    };
    (0..count).map(|_| outcome()).collect()
}
