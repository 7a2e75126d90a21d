//! [`Producer`]: writes records to one topic.
//!
//! `partitioner.rs` and `batch.rs` sort records into batches, `delivery.rs` sends and retries these, and `sequences.rs` makes the retries
//! idempotent. `transactional/` has [`TransactionalProducer`], which writes to many topics at once.

mod batch;
mod delivery;
mod partitioner;
mod report;
mod sequences;
mod transactional;

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_protocol::messages::ApiVersionsRequest;
use ottla_records::Compression;

use self::batch::ProducerBatch;
pub use self::batch::ProducerRecord;
use self::delivery::{Delivery, Queues};
use self::partitioner::Partitioner;
pub use self::report::{DeliveryFailure, DeliveryReport, FailedBatch, WrittenBatch};
use self::sequences::Sequences;
pub use self::transactional::{AfterRejection, Committed, TopicRecords, TransactionalProducer};
use crate::{ClusterClient, Result};

/// Time to wait for a topic that the broker creates automatically.
const CREATION_MAX: Duration = Duration::from_secs(5);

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

/// A producer of one topic. It has no background task and no buffer: the records of one [`Producer::send`] are batched together.
#[derive(Debug)]
pub struct Producer<'a> {
    cluster: &'a ClusterClient,
    topic: &'a str,
    options: ProducerOptions,
    partitioner: Partitioner,
    /// `None` unless the producer is idempotent.
    sequences: Option<Sequences>,
    /// The partitions that batches were written to.
    written_to: BTreeSet<i32>,
}

impl<'a> Producer<'a> {
    /// Looks up `topic`, which the broker may create, and gets a producer id if the options ask for idempotence.
    ///
    /// Errors: those of [`ClusterClient::await_topic`], and the rejection of InitProducerId.
    pub async fn new(cluster: &'a ClusterClient, topic: &'a str, options: ProducerOptions) -> Result<Producer<'a>> {
        let partitioner = Partitioner::new(cluster.await_topic(topic, CREATION_MAX.min(cluster.timeout())).await?);
        let is_idempotent = options.enable_idempotence && options.acks == Acks::All;
        let sequences = if is_idempotent { Some(Sequences::init(cluster).await?) } else { None };
        Ok(Producer { cluster, topic, options, partitioner, sequences, written_to: BTreeSet::new() })
    }

    /// Looks up the topic again, which may have got more partitions. Errors: those of [`ClusterClient::await_topic`].
    pub async fn refresh(&mut self) -> Result<()> {
        self.partitioner.set_partition_count(self.cluster.await_topic(self.topic, Duration::ZERO).await?);
        Ok(())
    }

    /// The number of partitions that the topic had when it was last looked up. Keys are hashed over these.
    pub fn partition_count(&self) -> i32 {
        self.partitioner.partition_count()
    }

    /// Sends `records`, and returns when each is acknowledged or has failed. Retriable errors are retried until no progress was made for
    /// the client's timeout. Each partition gets its records in order; a batch that fails does not stop those behind it.
    ///
    /// Records with a key go to the partition that Kafka's Java producer would choose. Those without go to one partition in each call.
    ///
    /// If the future is dropped, the producer must be dropped too: its sequence numbers may be behind those of the brokers.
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
    pub async fn send_reporting(&mut self, records: Vec<ProducerRecord>, on_report: impl FnMut(DeliveryReport)) {
        let mut queues = Queues::new();
        for record in records {
            let partition = record.partition.unwrap_or_else(|| self.partitioner.partition(record.key.as_deref()));
            ProducerBatch::enqueue(queues.entry(partition).or_default(), record);
        }
        self.partitioner.rotate();
        Delivery::new(self, queues).run(on_report).await;
    }

    /// Waits until the brokers have received everything that was sent with `acks=0`. They do not respond to such requests, but a response
    /// to a later one on the same connection shows that they have read them. With other `acks` it returns at once.
    pub async fn flush(&self) -> Result<()> {
        if self.options.acks == Acks::None {
            let by_leader = self.cluster.by_leader(self.topic, self.written_to.iter().copied());
            for (leader, _) in by_leader {
                let Some(leader) = leader else { continue };
                let Some(broker) = self.cluster.broker(leader).await? else { continue };
                broker.call(0..=0, &ApiVersionsRequest::default()).await?;
            }
        }
        Ok(())
    }
}
