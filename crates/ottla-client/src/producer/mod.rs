//! [`Producer`]: writes records to one topic.
//!
//! `partitioner.rs` and `batch.rs` sort records into batches, `delivery.rs` schedules and retries these, `request.rs`
//! sends them, and `sequences.rs` makes the retries idempotent. `transactional/` has [`TransactionalProducer`], which
//! writes to many topics at once.

mod batch;
mod delivery;
mod partitioner;
mod report;
mod request;
mod sequences;
mod transactional;

use std::time::Duration;

use ottla_net::timer::{self, Instant};
use ottla_protocol::messages::ApiVersionsRequest;
use ottla_records::Compression;

pub use self::batch::ProducerRecord;
use self::delivery::Delivery;
use self::partitioner::partition_of;
pub use self::partitioner::partition_of_key;
pub use self::report::{DeliveryFailure, DeliveryReport, FailedBatch, WrittenBatch};
use self::sequences::Sequences;
pub use self::transactional::{AfterRejection, Committed, TopicRecords, TransactionalProducer};
use crate::{ClusterClient, Result};

/// Time to wait for a topic that the broker creates automatically.
const CREATION_MAX: Duration = Duration::from_secs(5);

/// The interval at which a producer that avoids partitions without a leader checks if they have one again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Kafka's `acks`: the replicas that must have a record before it counts as written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acks {
    /// All in-sync replicas.
    All,
    /// The leader.
    Leader,
    /// None: the broker sends no response, and a loss goes unnoticed.
    None,
}

/// The options of a [`Producer`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerOptions {
    /// Kafka's `acks`.
    pub acks: Acks,
    /// Kafka's `enable.idempotence`. As in Kafka's producers, it takes effect only with [`Acks::All`].
    pub enable_idempotence: bool,
    /// Kafka's `compression.type`.
    pub compression: Compression,
}

impl Default for ProducerOptions {
    fn default() -> ProducerOptions {
        ProducerOptions { acks: Acks::All, enable_idempotence: true, compression: Compression::None }
    }
}

/// A producer of one topic. It has no background task: records travel only while one of its futures is polled.
#[derive(Debug)]
pub struct Producer<'a> {
    cluster: &'a ClusterClient,
    topic: &'a str,
    options: ProducerOptions,
    /// At least 1.
    partition_count: i32,
    /// Chooses the partition of records without a key (KIP-480).
    turn: usize,
    /// True if the turn passes with each call, and not with each record.
    is_sticky: bool,
    recheck_at: Instant,
    delivery: Delivery<'a>,
}

impl<'a> Producer<'a> {
    /// Looks up `topic`, which the broker may create, and gets a producer id if the options ask for idempotence.
    ///
    /// Errors: those of [`ClusterClient::await_topic`], and the rejection of InitProducerId.
    pub async fn new(cluster: &'a ClusterClient, topic: &'a str, options: ProducerOptions) -> Result<Producer<'a>> {
        let partition_count = cluster.await_topic(topic, CREATION_MAX.min(cluster.timeout())).await?;
        let is_idempotent = options.enable_idempotence && options.acks == Acks::All;
        let sequences = if is_idempotent { Some(Sequences::init(cluster).await?) } else { None };
        let delivery = Delivery::new(cluster, topic, options, sequences);
        let recheck_at = timer::now() + RECHECK_INTERVAL;
        Ok(Producer { cluster, topic, options, partition_count, turn: 0, is_sticky: true, recheck_at, delivery })
    }

    /// Looks up the topic again, which may have got more partitions. Errors: those of [`ClusterClient::await_topic`].
    pub async fn refresh(&mut self) -> Result<()> {
        self.partition_count = self.cluster.await_topic(self.topic, Duration::ZERO).await?;
        Ok(())
    }

    /// The number of partitions that the topic had when it was last looked up. Keys are hashed over these.
    pub fn partition_count(&self) -> i32 {
        self.partition_count
    }

    /// Spreads the records without a key evenly over the partitions, also within one call. `turn` chooses the next one.
    pub fn spread(&mut self, turn: usize) {
        self.turn = turn;
        self.is_sticky = false;
    }

    /// Sends `records`, and returns when each is acknowledged or has failed. Retriable errors are retried until a
    /// partition has made no progress for the client's timeout. Each partition gets its records in order; a batch that is
    /// rejected does not stop those behind it.
    ///
    /// Records with a key go to the partition that Kafka's Java producer would choose. Those without go to one partition
    /// in each call, which has a leader if any does.
    ///
    /// If the future is dropped, the records stay queued, and the next call reports them too.
    pub async fn send(&mut self, records: Vec<ProducerRecord>) -> DeliveryReport {
        let mut total = DeliveryReport::default();
        let add = |report: DeliveryReport| {
            total.written += report.written;
            total.batches.extend(report.batches);
            total.failures.extend(report.failures);
        };
        self.send_reporting(records, add).await;
        total
    }

    /// Like [`Producer::send`], but reports results as they become known: one partition may fail while another is still being retried.
    pub async fn send_reporting(&mut self, records: Vec<ProducerRecord>, mut on_report: impl FnMut(DeliveryReport)) {
        self.enqueue(records);
        while !self.is_idle() {
            on_report(self.next_report().await);
        }
    }

    /// Queues `records` as [`Producer::send`] does, without waiting for them or for earlier ones. The caller bounds their
    /// number, and calls [`Producer::next_report`] until the producer is idle.
    pub fn enqueue(&mut self, records: Vec<ProducerRecord>) {
        let mut choices = None;
        for record in records {
            let partition = partition_of(&record, self.partition_count).unwrap_or_else(|| {
                let choices = choices.get_or_insert_with(|| self.keyless_partitions());
                let partition = choices[self.turn % choices.len()];
                self.turn = self.turn.wrapping_add(usize::from(!self.is_sticky));
                partition
            });
            self.delivery.enqueue(partition, record);
        }
        self.turn = self.turn.wrapping_add(usize::from(self.is_sticky && choices.is_some()));
    }

    /// Retries a batch of `partition` that has failed in the last report, in `parts` that are rejected separately. They
    /// keep its place ahead of later records. Panics if the partition has been served since that report.
    pub fn retry_in_parts(&mut self, partition: i32, parts: Vec<Vec<ProducerRecord>>) {
        for records in parts.into_iter().rev().filter(|records| !records.is_empty()) {
            self.delivery.push_front(partition, records);
        }
    }

    /// Returns true if every record has been reported.
    pub fn is_idle(&self) -> bool {
        self.delivery.is_idle()
    }

    /// Sends queued records until a request or a pause ends. The report may be empty. The future may be dropped.
    pub async fn next_report(&mut self) -> DeliveryReport {
        if (0..self.partition_count).any(|partition| self.cluster.leader(self.topic, partition).is_some()) {
            let stranded = self.delivery.take_stranded();
            self.enqueue(stranded);
        }
        self.delivery.step().await
    }

    /// Waits until the brokers have received everything that was sent with `acks=0`. They do not respond to such requests, but a response
    /// to a later one on the same connection shows that they have read them. With other `acks` it returns at once.
    pub async fn flush(&mut self) -> Result<()> {
        if self.options.acks == Acks::None {
            let by_leader = self.cluster.by_leader(self.topic, self.delivery.written_to.iter().copied());
            for (leader, _) in by_leader {
                let Some(leader) = leader else { continue };
                let Some(broker) = self.cluster.broker(leader).await? else { continue };
                broker.call(0..=0, &ApiVersionsRequest::default()).await?;
            }
        }
        Ok(())
    }

    /// The partitions that are best for records without a key; at least one.
    fn keyless_partitions(&mut self) -> Vec<i32> {
        let available = self.cluster.available_partitions(self.topic, self.partition_count);
        let now = timer::now();
        if available.len() < self.partition_count as usize && now >= self.recheck_at {
            self.recheck_at = now + RECHECK_INTERVAL;
            self.delivery.refresh(Vec::new(), Duration::ZERO);
        }
        let prompt =
            Vec::from_iter(available.iter().copied().filter(|partition| !self.delivery.is_stalled(*partition, now)));
        if prompt.is_empty() { available } else { prompt }
    }
}
