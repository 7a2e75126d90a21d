//! [`Delivery`]: sends batches to the leaders of their partitions, in order, and retries after retriable errors.
//!
//! Each leader has at most one request in flight, and each partition one batch, which keeps the order. Every partition
//! retries and expires on its own. A batch without a response is sent again with the same sequence, so the records of an
//! idempotent producer are written once, however often they are sent.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::{BrokerId, ProduceRequest};

use super::batch::{ProducerBatch, ProducerIdAndEpoch};
use super::request::{self, Outcome, Unacknowledged};
use super::sequences::{Sequences, init_producer_id};
use super::{Acks, DeliveryFailure, DeliveryReport, FailedBatch, ProducerOptions, ProducerRecord, WrittenBatch};
use crate::brokers::PATIENCE;
use crate::{ClusterClient, Error, Result, Retry, topic_name};

/// The batches of a producer that are neither written nor failed.
#[derive(Debug)]
pub(super) struct Delivery<'a> {
    cluster: &'a ClusterClient,
    topic: &'a str,
    options: ProducerOptions,
    /// `None` unless the producer is idempotent.
    sequences: Option<Sequences>,
    /// No queue is empty between two steps.
    queues: BTreeMap<i32, Queue>,
    /// The leaders that have a request in flight, and its start.
    in_flight: BTreeMap<BrokerId, Instant>,
    events: FuturesUnordered<BoxFuture<'a, Event>>,
    report: DeliveryReport,
    /// The partitions that batches were written to.
    pub(super) written_to: BTreeSet<i32>,
}

/// The batches of one partition, in order.
#[derive(Debug, Default)]
struct Queue {
    batches: VecDeque<ProducerBatch>,
    /// True while an event is to come for the partition.
    is_busy: bool,
    attempts: Attempts,
}

/// The attempts to write the first batch of a queue.
#[derive(Debug, Default)]
struct Attempts {
    /// `None` before the first one.
    retry: Option<Retry>,
    has_failed: bool,
    /// True if a failed one may have reached a broker.
    was_sent: bool,
    /// True if the batch may have been written, though no response has confirmed it.
    in_doubt: bool,
}

/// The end of a wait of some partitions.
enum Event {
    Produced(BrokerId, Vec<Outcome>),
    ProducerId(Vec<i32>, Result<ProducerIdAndEpoch>),
    Refreshed(Vec<i32>),
}

impl<'a> Delivery<'a> {
    pub(super) fn new(
        cluster: &'a ClusterClient,
        topic: &'a str,
        options: ProducerOptions,
        sequences: Option<Sequences>,
    ) -> Self {
        Delivery {
            cluster,
            topic,
            options,
            sequences,
            queues: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            events: FuturesUnordered::new(),
            report: DeliveryReport::default(),
            written_to: BTreeSet::new(),
        }
    }

    pub(super) fn enqueue(&mut self, partition: i32, record: ProducerRecord) {
        ProducerBatch::enqueue(&mut self.queues.entry(partition).or_default().batches, record);
    }

    /// Makes `records` the next batch of `partition`.
    pub(super) fn push_front(&mut self, partition: i32, records: Vec<ProducerRecord>) {
        let queue = self.queues.entry(partition).or_default();
        assert!(queue.attempts.retry.is_none(), "no batch overtakes one that may have been sent");
        queue.batches.push_front(ProducerBatch::sealed(records));
    }

    pub(super) fn is_idle(&self) -> bool {
        self.queues.is_empty()
    }

    /// Returns true if a new record for `partition` would wait behind a retry, or for a leader that is slow to respond.
    pub(super) fn is_stalled(&self, partition: i32, now: Instant) -> bool {
        let mut slow = self.in_flight.iter().filter(|(_, sent_at)| now >= **sent_at + PATIENCE);
        slow.any(|(leader, _)| self.cluster.leader(self.topic, partition) == Some(*leader))
            || self.queues.get(&partition).is_some_and(|queue| queue.attempts.has_failed)
    }

    /// Removes the unsent records that wait in partitions without a leader, though any partition would do.
    pub(super) fn take_stranded(&mut self) -> Vec<ProducerRecord> {
        let mut stranded = Vec::new();
        for (partition, queue) in &mut self.queues {
            if !queue.is_busy && self.cluster.leader(self.topic, *partition).is_none() {
                let unsent = queue.batches.iter_mut().skip(queue.attempts.was_sent.into());
                stranded.extend(unsent.flat_map(ProducerBatch::take_keyless));
                queue.batches.retain(|batch| batch.record_count() > 0);
            }
        }
        self.queues.retain(|_, queue| !queue.batches.is_empty());
        stranded
    }

    /// Sends what can be sent, and handles the next event. The future may be dropped.
    pub(super) async fn step(&mut self) -> DeliveryReport {
        self.dispatch();
        if self.report.failures.is_empty()
            && let Some(event) = self.events.next().await
        {
            self.on_event(event);
        }
        self.queues.retain(|_, queue| !queue.batches.is_empty());
        std::mem::take(&mut self.report)
    }

    /// Refreshes the metadata after `pause`. `partitions` wait for that.
    pub(super) fn refresh(&mut self, partitions: Vec<i32>, pause: Duration) {
        let Delivery { cluster, topic, .. } = *self;
        let within = self.occupy(&partitions);
        self.events.push(Box::pin(async move {
            timer::sleep(pause).await;
            let _ = timer::timeout(within.saturating_sub(pause), cluster.refresh(&[topic])).await;
            Event::Refreshed(partitions)
        }));
    }

    fn dispatch(&mut self) {
        let ready = self.queues.iter().filter(|(_, queue)| !queue.is_busy).map(|(partition, _)| *partition);
        let (unknown, ready): (Vec<i32>, Vec<i32>) =
            ready.partition(|partition| self.sequences.as_ref().is_some_and(|it| it.is_unknown(*partition)));
        if !unknown.is_empty() {
            self.request_producer_id(unknown);
        }
        for (leader, partitions) in self.cluster.by_leader(self.topic, ready) {
            match leader {
                Some(leader) if self.in_flight.contains_key(&leader) => {}
                Some(leader) => self.produce(leader, partitions),
                None => self.on_unsent(partitions, Error::Rejected(ErrorCode::LeaderNotAvailable.into())),
            }
        }
    }

    fn request_producer_id(&mut self, partitions: Vec<i32>) {
        let init = timer::timeout(self.occupy(&partitions), init_producer_id(self.cluster));
        self.events.push(Box::pin(async move {
            Event::ProducerId(partitions, init.await.unwrap_or(Err(Error::TimedOut { awaited: "a producer id" })))
        }));
    }

    /// Sends the first batch of each of `partitions`.
    fn produce(&mut self, leader: BrokerId, partitions: Vec<i32>) {
        let Delivery { cluster, topic, options, .. } = *self;
        let data = partitions.iter().map(|&partition| {
            let sequence = self.sequences.as_ref().map(|sequences| sequences.next(partition));
            let batch = &mut self.queue(partition).batches[0];
            batch.seal();
            let records = batch.encode(options.compression, sequence);
            PartitionProduceData::default().with_index(partition).with_records(Some(records))
        });
        let topic = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(data.collect());
        let acks = match options.acks {
            Acks::All => -1,
            Acks::Leader => 1,
            Acks::None => 0,
        };
        let request = ProduceRequest::default()
            .with_acks(acks)
            .with_timeout_ms(cluster.timeout_ms())
            .with_topic_data(vec![topic]);
        let outcomes = request::send(cluster, leader, request, self.occupy(&partitions));
        self.in_flight.insert(leader, timer::now());
        self.events.push(Box::pin(async move { Event::Produced(leader, outcomes.await) }));
    }

    /// Makes `partitions` wait for an event. Returns the time until the last of them expires.
    fn occupy(&mut self, partitions: &[i32]) -> Duration {
        partitions.iter().for_each(|partition| self.queue(*partition).is_busy = true);
        let remaining = partitions.iter().map(|partition| self.retry(*partition).remaining()).max();
        remaining.unwrap_or(self.cluster.timeout())
    }

    fn release(&mut self, partitions: &[i32]) {
        partitions.iter().for_each(|partition| self.queue(*partition).is_busy = false);
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Produced(leader, outcomes) => {
                self.in_flight.remove(&leader);
                self.on_outcomes(outcomes);
            }
            Event::ProducerId(partitions, Ok(producer)) => {
                self.sequences.as_mut().expect("the producer is idempotent").reset(&partitions, producer);
                self.release(&partitions);
            }
            Event::ProducerId(partitions, Err(error)) => self.on_unsent(partitions, error),
            Event::Refreshed(partitions) => self.release(&partitions),
        }
    }

    fn on_unsent(&mut self, partitions: Vec<i32>, error: Error) {
        self.on_outcomes(vec![(partitions, Err(error.into()))]);
    }

    fn on_outcomes(&mut self, outcomes: Vec<Outcome>) {
        let mut pauses = BTreeMap::new();
        for (partitions, outcome) in outcomes {
            self.release(&partitions);
            match outcome {
                Ok(base_offset) => partitions.into_iter().for_each(|partition| self.on_written(partition, base_offset)),
                Err(failure) => pauses.extend(self.on_unacknowledged(partitions, failure)),
            }
        }
        if let Some(pause) = pauses.values().copied().min() {
            self.refresh(pauses.into_keys().collect(), pause);
        }
    }

    fn on_written(&mut self, partition: i32, base_offset: Option<i64>) {
        let record_ids = self.pop(partition).0.record_ids();
        if let Some(sequences) = &mut self.sequences {
            sequences.on_written(partition, record_ids.len());
        }
        self.written_to.insert(partition);
        self.report.written += record_ids.len() as u64;
        self.report.batches.push(WrittenBatch { partition, base_offset, record_ids });
    }

    /// Returns those of `partitions` that are to be retried, each with its pause.
    fn on_unacknowledged(&mut self, partitions: Vec<i32>, failure: Unacknowledged) -> Vec<(i32, Duration)> {
        // A silent leader may well have replicated the batch, and without sequences the next one would write it again.
        let may_duplicate = self.sequences.is_none() && failure.in_doubt && failure.error.is_abandoned();
        let is_retriable = failure.error.is_retriable() && !may_duplicate;
        let mut pauses = Vec::new();
        let mut batches = Vec::new();
        for &partition in &partitions {
            let attempts = &mut self.queue(partition).attempts;
            attempts.has_failed = true;
            attempts.was_sent |= failure.was_sent;
            attempts.in_doubt |= failure.in_doubt;
            if !is_retriable {
                batches.extend(self.fail(partition, &failure));
            } else if let Some(pause) = self.retry(partition).next_pause() {
                pauses.push((partition, pause));
            } else {
                batches.extend(self.expire(partition));
            }
        }
        if !batches.is_empty() {
            self.report.failures.push(DeliveryFailure { error: failure.error, timed_out: is_retriable, batches });
        }
        pauses
    }

    /// Fails the first batch of `partition`. A batch that is too large for the topic is split instead, and sent again.
    fn fail(&mut self, partition: i32, failure: &Unacknowledged) -> Option<FailedBatch> {
        let (batch, Attempts { in_doubt, .. }) = self.pop(partition);
        let code = failure.error.code();
        if in_doubt || matches!(code, Some(ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId)) {
            self.forget_sequence(partition);
        }
        if code == Some(ErrorCode::MessageTooLarge) && batch.record_count() > 1 {
            batch.split().into_iter().rev().for_each(|half| self.queue(partition).batches.push_front(half));
            return None;
        }
        let record_ids = batch.record_ids();
        let invalid_record_id = failure.invalid_record.and_then(|index| record_ids.get(index).copied());
        Some(FailedBatch { partition, record_ids, invalid_record_id, in_doubt })
    }

    /// Fails all batches of `partition`. Only the first can be in doubt: the others were never sent.
    fn expire(&mut self, partition: i32) -> Vec<FailedBatch> {
        let Queue { batches, attempts, .. } = std::mem::take(self.queue(partition));
        if attempts.was_sent {
            self.forget_sequence(partition);
        }
        let failed = batches.iter().enumerate().map(|(index, batch)| FailedBatch {
            partition,
            record_ids: batch.record_ids(),
            invalid_record_id: None,
            in_doubt: attempts.in_doubt && index == 0,
        });
        failed.collect()
    }

    fn forget_sequence(&mut self, partition: i32) {
        if let Some(sequences) = &mut self.sequences {
            sequences.forget(partition);
        }
    }

    fn pop(&mut self, partition: i32) -> (ProducerBatch, Attempts) {
        let queue = self.queue(partition);
        (queue.batches.pop_front().expect("no queue is empty"), std::mem::take(&mut queue.attempts))
    }

    fn retry(&mut self, partition: i32) -> &mut Retry {
        let timeout = self.cluster.timeout();
        self.queue(partition).attempts.retry.get_or_insert_with(|| Retry::within(timeout))
    }

    fn queue(&mut self, partition: i32) -> &mut Queue {
        self.queues.get_mut(&partition).expect("the partition has batches")
    }
}
