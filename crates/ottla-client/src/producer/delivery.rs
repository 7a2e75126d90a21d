//! [`Delivery`]: sends batches to the leaders of their partitions, in order, and retries after retriable errors.
//!
//! Each partition has at most one batch in flight, which keeps the order. A batch without a response is sent again with the same sequence,
//! so the records of an idempotent producer are written once, however often they are sent.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use futures_util::future::join_all;
use ottla_net::timer;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::messages::{BrokerId, ProduceRequest};
use ottla_protocol::{ApiKey, ErrorCode};

use super::batch::ProducerBatch;
use super::{Acks, DeliveryFailure, DeliveryReport, FailedBatch, Producer, WrittenBatch};
use crate::{BrokerError, ClusterError, Error, Rejection, Result, Retry, Topics, topic_name};

/// From the first version with record batches to the last that names topics and leaves transactions to the client.
pub(super) const VERSIONS: RangeInclusive<i16> = 3..=11;

/// The batches of each partition, in order.
pub(super) type Queues = BTreeMap<i32, VecDeque<ProducerBatch>>;

/// The state of one [`Producer::send`].
pub(super) struct Delivery<'p, 'a> {
    producer: &'p mut Producer<'a>,
    /// The batches that are neither written nor failed. No queue is empty between two rounds.
    queues: Queues,
    /// Partitions whose first batch may have been written, though no response has confirmed it.
    in_doubt: BTreeSet<i32>,
    report: DeliveryReport,
}

/// The outcome of sending the first batch of some partitions: its base offset, if that is known.
type Outcome = (Vec<i32>, Result<Option<i64>, Unacknowledged>);

/// The reason that an attempt was not acknowledged.
struct Unacknowledged {
    error: Error,
    /// True if the batch may have been written nevertheless.
    in_doubt: bool,
    /// The index in the batch of the record that caused the failure, if the broker named one.
    invalid_record: Option<usize>,
}

impl<'p, 'a> Delivery<'p, 'a> {
    pub(super) fn new(producer: &'p mut Producer<'a>, queues: Queues) -> Self {
        Delivery { producer, queues, in_doubt: BTreeSet::new(), report: DeliveryReport::default() }
    }

    /// Sends rounds of requests until every batch is written or has failed, and reports after each round.
    pub(super) async fn run(mut self, mut on_report: impl FnMut(DeliveryReport)) {
        let (cluster, topic) = (self.producer.cluster, [self.producer.topic]);
        let mut retry = Retry::within(cluster.timeout());
        while !self.queues.is_empty() {
            let round = self.send_round(&retry).await;
            on_report(std::mem::take(&mut self.report));
            match round {
                Ok(()) => retry = Retry::within(cluster.timeout()),
                Err(error) if !retry.pause().await => self.expire(error),
                // A failed refresh is ignored, because the next round reports the error.
                Err(_) => drop(timer::timeout(retry.remaining(), cluster.metadata(Topics::Named(&topic))).await),
            }
        }
        on_report(self.report);
    }

    /// Sends the first batch of each partition, in one request for each leader. Errors: the last one after which a batch is to be retried.
    async fn send_round(&mut self, retry: &Retry) -> Result<()> {
        let cluster = self.producer.cluster;
        let partitions: Vec<i32> = self.queues.keys().copied().collect();
        if let Some(sequences) = &mut self.producer.sequences {
            let reset = timer::timeout(retry.remaining(), sequences.reset_unknown(cluster, &partitions)).await;
            reset.map_err(|_| Error::TimedOut { awaited: "a producer id" })??;
        }
        let by_leader = cluster.by_leader(self.producer.topic, partitions);
        let outcomes = join_all(by_leader.into_iter().map(|(leader, led)| self.send(leader, led, retry))).await;
        let mut round = Ok(());
        for (partitions, outcome) in outcomes.into_iter().flatten() {
            let failure = match outcome {
                Ok(base_offset) => {
                    partitions.into_iter().for_each(|partition| self.on_written(partition, base_offset));
                    continue;
                }
                Err(failure) => failure,
            };
            if failure.in_doubt {
                self.in_doubt.extend(&partitions);
            }
            match failure.error.is_retriable() {
                true => round = Err(failure.error),
                false => self.on_failed(&partitions, failure),
            }
        }
        self.queues.retain(|_, queue| !queue.is_empty());
        round
    }

    /// Sends the first batch of each of `partitions` to `leader`. Each of them is in exactly one outcome.
    async fn send(&self, leader: Option<BrokerId>, partitions: Vec<i32>, retry: &Retry) -> Vec<Outcome> {
        match self.call(leader, &partitions, retry).await {
            Ok(None) => vec![(partitions, Ok(None))],
            Ok(Some(responses)) => {
                let responses: BTreeMap<i32, _> = responses.iter().map(|response| (response.index, response)).collect();
                let outcome = |partition| (vec![partition], acknowledgement(responses.get(&partition).copied()));
                partitions.into_iter().map(outcome).collect()
            }
            Err(error) => {
                let in_doubt = matches!(
                    error,
                    Error::Cluster(ClusterError::Broker(BrokerError::Call { api: ApiKey::Produce, .. }))
                );
                vec![(partitions, Err(Unacknowledged { error, in_doubt, invalid_record: None }))]
            }
        }
    }

    /// Sends one Produce request, and returns by the deadline of `retry`. With `acks=0` there is no response.
    async fn call(
        &self,
        leader: Option<BrokerId>,
        partitions: &[i32],
        retry: &Retry,
    ) -> Result<Option<Vec<PartitionProduceResponse>>> {
        let connected = timer::timeout(retry.remaining(), self.producer.cluster.leader_connection(leader)).await;
        let broker = connected.map_err(|_| Error::TimedOut { awaited: "a connection to the partition's leader" })??;
        let request = self.request(partitions);
        if self.producer.options.acks == Acks::None {
            broker.send(VERSIONS, &request).await?;
            return Ok(None);
        }
        let response = broker.call_within(retry.remaining(), VERSIONS, &request).await?;
        Ok(Some(response.responses.into_iter().flat_map(|topic| topic.partition_responses).collect()))
    }

    fn request(&self, partitions: &[i32]) -> ProduceRequest {
        let Producer { cluster, topic, options, sequences, .. } = &*self.producer;
        let data = partitions.iter().map(|partition| {
            let sequence = sequences.as_ref().map(|sequences| sequences.next(*partition));
            let records = self.queues[partition][0].encode(options.compression, sequence);
            PartitionProduceData::default().with_index(*partition).with_records(Some(records))
        });
        let topic = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(data.collect());
        let acks = match options.acks {
            Acks::All => -1,
            Acks::Leader => 1,
            Acks::None => 0,
        };
        ProduceRequest::default().with_acks(acks).with_timeout_ms(cluster.timeout_ms()).with_topic_data(vec![topic])
    }

    fn on_written(&mut self, partition: i32, base_offset: Option<i64>) {
        let record_ids = self.pop(partition).record_ids();
        let record_count = record_ids.len();
        self.in_doubt.remove(&partition);
        if let Some(sequences) = &mut self.producer.sequences {
            sequences.on_written(partition, record_count);
        }
        self.producer.written_to.insert(partition);
        self.report.written += record_count as u64;
        self.report.batches.push(WrittenBatch { partition, base_offset, record_ids });
    }

    /// Fails the first batch of each of `partitions`. A batch that is too large for the topic is split instead, and sent again.
    fn on_failed(&mut self, partitions: &[i32], failure: Unacknowledged) {
        let mut batches = Vec::new();
        for &partition in partitions {
            let (batch, in_doubt) = (self.pop(partition), self.take_doubt(partition));
            if failure.error.code() == Some(ErrorCode::MessageTooLarge) && batch.record_count() > 1 {
                let queue = self.queues.entry(partition).or_default();
                batch.split().into_iter().rev().for_each(|half| queue.push_front(half));
                continue;
            }
            let record_ids = batch.record_ids();
            let invalid_record_id = failure.invalid_record.and_then(|index| record_ids.get(index).copied());
            batches.push(FailedBatch { partition, record_ids, invalid_record_id, in_doubt });
        }
        if !batches.is_empty() {
            self.report.failures.push(DeliveryFailure { error: failure.error, timed_out: false, batches });
        }
    }

    /// Fails all remaining batches.
    fn expire(&mut self, error: Error) {
        let mut batches = Vec::new();
        for (partition, queue) in std::mem::take(&mut self.queues) {
            for batch in queue {
                // Only the first batch can be in doubt: the others were never sent.
                let in_doubt = self.take_doubt(partition);
                batches.push(FailedBatch {
                    partition,
                    record_ids: batch.record_ids(),
                    invalid_record_id: None,
                    in_doubt,
                });
            }
        }
        self.report.failures.push(DeliveryFailure { error, timed_out: true, batches });
    }

    fn pop(&mut self, partition: i32) -> ProducerBatch {
        self.queues.get_mut(&partition).and_then(VecDeque::pop_front).expect("a batch was sent for the partition")
    }

    /// Returns true if the failed batch of `partition` may have been written, which leaves the partition's next sequence unknown.
    fn take_doubt(&mut self, partition: i32) -> bool {
        let in_doubt = self.in_doubt.remove(&partition);
        if let Some(sequences) = self.producer.sequences.as_mut().filter(|_| in_doubt) {
            sequences.on_failed_in_doubt(partition);
        }
        in_doubt
    }
}

/// Interprets the response for one partition.
fn acknowledgement(response: Option<&PartitionProduceResponse>) -> Result<Option<i64>, Unacknowledged> {
    let Some(response) = response else {
        let error = Error::IncompleteResponse { api: ApiKey::Produce };
        return Err(Unacknowledged { error, in_doubt: true, invalid_record: None });
    };
    let Some(rejection) = Rejection::of(response.error_code, response.error_message.as_ref()) else {
        return Ok(Some(response.base_offset));
    };
    if rejection.code() == Some(ErrorCode::DuplicateSequenceNumber) {
        // The batch was written before, and the response was lost.
        return Ok(None);
    }
    let record_error = response.record_errors.first();
    Err(Unacknowledged {
        in_doubt: response.base_offset >= 0
            || matches!(rejection.code(), Some(ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend)),
        invalid_record: record_error.and_then(|record| usize::try_from(record.batch_index).ok()),
        error: rejection.with_detail(record_error.and_then(|record| record.batch_index_error_message.as_ref())).into(),
    })
}
