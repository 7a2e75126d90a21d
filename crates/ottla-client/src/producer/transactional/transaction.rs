//! [`Transaction`]: sends the batches of one transaction, with at most one in flight for each partition.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use futures_util::future::join_all;
use ottla_net::timer;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::{BrokerId, ProduceRequest, ProduceResponse};
use ottla_protocol::{ApiKey, ErrorCode};
use ottla_records::increment_sequence;

use super::{AfterRejection, Committed, TransactionalProducer};
use crate::producer::batch::ProducerBatch;
use crate::producer::request::VERSIONS;
use crate::{Error, Rejection, Result, Retry, topic_name};

/// A topic and the index of one of its partitions.
type Partition = (String, i32);

/// The batches that are still to be written. No queue is empty between two rounds.
pub(super) type Queues = BTreeMap<Partition, Queue>;

/// The batches of one partition, in order.
#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) batches: VecDeque<ProducerBatch>,
    /// True if an attempt to send the first batch has failed, and may have written it.
    in_doubt: bool,
}

/// The state of one [`TransactionalProducer::commit`].
pub(super) struct Transaction<'p, 'a> {
    producer: &'p mut TransactionalProducer<'a>,
    queues: Queues,
    after_rejection: AfterRejection,
    pub(super) outcome: Committed,
}

impl<'p, 'a> Transaction<'p, 'a> {
    pub(super) fn new(producer: &'p mut TransactionalProducer<'a>, queues: Queues, after: AfterRejection) -> Self {
        Transaction { producer, queues, after_rejection: after, outcome: Committed::default() }
    }

    /// Begins the transaction, without the topics that the ACLs deny. Returns false if nothing is left to send, and so none has begun.
    pub(super) async fn add_partitions(&mut self) -> Result<bool> {
        while !self.queues.is_empty() {
            let partitions: Vec<_> =
                self.queues.keys().map(|(topic, partition)| (topic.as_str(), *partition)).collect();
            match self.producer.coordinator.add(self.producer.identity, &partitions).await {
                Err(Error::Topic { topic, source })
                    if !source.is_retriable() && partitions.iter().any(|(name, _)| *name == topic) =>
                {
                    let denied = self.queues.extract_if(.., |(name, _), _| *name == topic);
                    let ids = denied.flat_map(|(_, queue)| queue.batches).flat_map(|batch| batch.record_ids());
                    self.outcome.rejected.extend(ids.map(|id| (id, source.clone())));
                }
                added => return added.map(|()| true),
            }
        }
        Ok(false)
    }

    /// Sends rounds of requests until every record is written, rejected or withheld.
    pub(super) async fn send(mut self) -> Result<Committed> {
        let cluster = self.producer.cluster;
        let mut retry = Retry::within(cluster.timeout());
        while !self.queues.is_empty() {
            match self.send_round().await {
                Ok(()) => retry = Retry::within(cluster.timeout()),
                Err(error) if !error.is_retriable() || !retry.pause().await => return Err(error),
                Err(_) => {
                    let topics =
                        Vec::from_iter(BTreeSet::from_iter(self.queues.keys().map(|(topic, _)| topic.as_str())));
                    let _ = timer::timeout(retry.remaining(), cluster.refresh(&topics)).await;
                }
            }
        }
        Ok(self.outcome)
    }

    /// Sends the first batch of each partition, in one request for each leader. Errors: a permanent one, or else the last retriable one.
    async fn send_round(&mut self) -> Result<()> {
        let mut by_leader: BTreeMap<_, Vec<Partition>> = BTreeMap::new();
        for partition in self.queues.keys() {
            by_leader
                .entry(self.producer.cluster.leader(&partition.0, partition.1))
                .or_default()
                .push(partition.clone());
        }
        let responses = join_all(by_leader.iter().map(|(leader, led)| self.call(*leader, led))).await;
        let mut errors = Vec::new();
        for (led, response) in by_leader.into_values().zip(responses) {
            match response.map(|response| rejections(&response)) {
                Ok(mut rejections) => {
                    for partition in led {
                        let rejection = rejections.remove(&partition);
                        let rejection = rejection.ok_or(Error::IncompleteResponse { api: ApiKey::Produce })?;
                        errors.extend(self.on_response(partition, rejection).err());
                    }
                }
                Err(error) => {
                    led.iter().for_each(|partition| self.queue(partition).in_doubt = true);
                    errors.push(error);
                }
            }
        }
        self.queues.retain(|_, queue| !queue.batches.is_empty());
        errors.into_iter().max_by_key(|error| !error.is_retriable()).map_or(Ok(()), Err)
    }

    async fn call(&self, leader: Option<BrokerId>, partitions: &[Partition]) -> Result<ProduceResponse> {
        let TransactionalProducer { cluster, coordinator, identity, sequences, .. } = &*self.producer;
        let broker = cluster.leader_connection(leader).await?;
        let data = |partition: &Partition| {
            let sequence = sequences.get(partition).copied().unwrap_or(0);
            let records = self.queues[partition].batches[0].encode_transactional(*identity, sequence);
            PartitionProduceData::default().with_index(partition.1).with_records(Some(records))
        };
        let topics = partitions.chunk_by(|a, b| a.0 == b.0).map(|of_topic| {
            TopicProduceData::default()
                .with_name(topic_name(&of_topic[0].0))
                .with_partition_data(of_topic.iter().map(data).collect())
        });
        let request = ProduceRequest::default()
            .with_transactional_id(Some(coordinator.transactional_id.clone()))
            .with_acks(-1)
            .with_timeout_ms(cluster.timeout_ms())
            .with_topic_data(topics.collect());
        Ok(broker.call(VERSIONS, &request).await?)
    }

    /// Takes the response for the first batch of `partition`. A batch with an unacceptable record is split until that record is alone.
    fn on_response(&mut self, partition: Partition, rejection: Option<Rejection>) -> Result<()> {
        let queue = self.queues.get_mut(&partition).expect("a batch was sent for the partition");
        let rejection = rejection.filter(|it| it.code() != Some(ErrorCode::DuplicateSequenceNumber));
        // If the batch was written before the topic's settings changed, the broker would take its halves for duplicates.
        if let Some(source) = rejection.clone().filter(|it| queue.in_doubt || !blames_a_record(it)) {
            queue.in_doubt = true;
            return Err(Error::Partition { topic: partition.0, partition: partition.1, source });
        }
        let batch = queue.batches.pop_front().expect("a batch was sent for the partition");
        queue.in_doubt = false;
        match rejection {
            None => {
                let record_count = i32::try_from(batch.record_count()).expect("a batch counts records in 32 bits");
                let sequence = self.producer.sequences.entry(partition).or_insert(0);
                *sequence = increment_sequence(*sequence, record_count);
                self.outcome.written.extend(batch.record_ids());
            }
            Some(_) if batch.record_count() > 1 => {
                batch.split().into_iter().rev().for_each(|half| queue.batches.push_front(half));
            }
            Some(rejection) => {
                self.outcome.rejected.push((batch.record_ids()[0], rejection));
                if self.after_rejection == AfterRejection::Withhold {
                    queue.batches.clear();
                }
            }
        }
        Ok(())
    }

    fn queue(&mut self, partition: &Partition) -> &mut Queue {
        self.queues.get_mut(partition).expect("a batch was sent for the partition")
    }
}

/// The result for each partition of `response`; `None` if its batch is written.
fn rejections(response: &ProduceResponse) -> BTreeMap<Partition, Option<Rejection>> {
    let mut rejections = BTreeMap::new();
    for topic in &response.responses {
        for partition in &topic.partition_responses {
            let detail = partition.record_errors.first().and_then(|record| record.batch_index_error_message.as_ref());
            let rejection = Rejection::of(partition.error_code, partition.error_message.as_ref());
            rejections.insert((topic.name.to_string(), partition.index), rejection.map(|it| it.with_detail(detail)));
        }
    }
    rejections
}

fn blames_a_record(rejection: &Rejection) -> bool {
    matches!(
        rejection.code(),
        Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidRecord)
    )
}
