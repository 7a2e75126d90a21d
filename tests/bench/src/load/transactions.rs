//! [`Transactions`]: producers on one node that commit transactions of 100 records of 100 B, each to a partition of its
//! own.
//!
//! They send librdkafka's requests: AddPartitionsToTxn, Produce and EndTxn.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hdrhistogram::Histogram;
use ottla_base::{ProducerEpoch, ProducerId};
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_protocol::messages::{
    self, AddPartitionsToTxnRequest, EndTxnRequest, FindCoordinatorRequest, StrBytes, TransactionalId,
};
use ottla_records::BatchBuilder;
use testkit::Client;
use testkit::requests::{self, PRODUCE_VERSION};

use super::consumer::FIND_COORDINATOR_VERSION;
use super::{ACK_LATENCY, Driver, join, producer};
use crate::batches;
use crate::cluster::{Cluster, PATIENCE};
use crate::meter::Meter;
use crate::metric::{Metric, Round, latency_histogram, nanoseconds};
use crate::topic::Topic;

const RECORDS: i32 = 100;
const VERSION: i16 = 3;
const TRANSACTION_KEY_TYPE: i8 = 1;

/// The error while the markers of the previous transaction are being written, and the pause of clients before they
/// retry.
const CONCURRENT_TRANSACTIONS: i16 = 51;
const BACKOFF: Duration = Duration::from_millis(20);

pub(super) struct Transactions<'c> {
    cluster: &'c Cluster,
    producers: Vec<Producer>,
}

struct Producer {
    client: Client,
    topic: String,
    partition: i32,
    transactional_id: TransactionalId,
    id: (ProducerId, ProducerEpoch),
    next_sequence: i32,
}

impl<'c> Transactions<'c> {
    pub(super) fn new(topic: &Topic<'c>, count: usize) -> Result<Transactions<'c>> {
        let producers =
            (0..count as i32).map(|partition| Producer::connect(topic, partition)).collect::<Result<_>>()?;
        Ok(Transactions { cluster: topic.cluster, producers })
    }
}

impl Driver for Transactions<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let (latency, mut usage) = meter.measure(&self.cluster.pids(), || {
            let end = Instant::now() + Duration::from_secs_f64(seconds);
            thread::scope(|scope| {
                let threads: Vec<_> = self.producers.iter_mut().map(|it| scope.spawn(move || it.run(end))).collect();
                threads.into_iter().try_fold(latency_histogram(), |all, thread| Ok(all + join(thread)?))
            })
        })?;
        usage.add_count(Metric::RecordsPerS, Metric::CpuUsPerRecord, latency.len() * RECORDS as u64);
        usage.add_latency(ACK_LATENCY, &latency);
        Ok(usage.round)
    }
}

impl Producer {
    fn connect(topic: &Topic<'_>, partition: i32) -> Result<Producer> {
        let mut client = topic.cluster.connect(0)?;
        let name = StrBytes::from_string(format!("{}-{partition}", topic.name));
        // This creates the coordinators' topic.
        let find = FindCoordinatorRequest::default().with_key(name.clone()).with_key_type(TRANSACTION_KEY_TYPE);
        client.call(FIND_COORDINATOR_VERSION, &find)?;
        let transactional_id = TransactionalId(name);
        let id = producer::init_producer_id(&mut client, Some(transactional_id.clone()))?;
        Ok(Producer { client, topic: topic.name.clone(), partition, transactional_id, id, next_sequence: 0 })
    }

    /// Commits transactions until `end`, and returns their durations.
    fn run(&mut self, end: Instant) -> Result<Histogram<u64>> {
        let mut latency = latency_histogram();
        while latency.is_empty() || Instant::now() < end {
            let began_at = Instant::now();
            while !self.add_partition()? {
                ensure!(began_at.elapsed() < PATIENCE, "the previous transaction does not complete");
                thread::sleep(BACKOFF);
            }
            self.produce()?;
            self.commit()?;
            latency.saturating_record(nanoseconds(began_at.elapsed()));
        }
        Ok(latency)
    }

    /// Returns false if the previous transaction is not complete yet.
    fn add_partition(&mut self) -> Result<bool> {
        let topic = AddPartitionsToTxnTopic::default().with_name(requests::topic_name(&self.topic));
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transactional_id.clone())
            .with_v3_and_below_producer_id(messages::ProducerId(self.id.0.0))
            .with_v3_and_below_producer_epoch(self.id.1.0)
            .with_v3_and_below_topics(vec![topic.with_partitions(vec![self.partition])]);
        let topics = self.client.call(VERSION, &request)?.results_by_topic_v3_and_below;
        let code = topics.iter().flat_map(|topic| &topic.results_by_partition).map(|it| it.partition_error_code).next();
        ensure!(matches!(code, Some(0 | CONCURRENT_TRANSACTIONS)), "add a partition: error {code:?}");
        Ok(code == Some(0))
    }

    fn produce(&mut self) -> Result<()> {
        let mut batch = BatchBuilder::default().producer(self.id.0, self.id.1, self.next_sequence).transactional();
        let now = batches::now()?;
        (0..RECORDS).for_each(|_| batch.append(now, None, Some(&[b'v'; 100])));
        self.next_sequence += RECORDS;
        let request = requests::produce(&self.topic, self.partition, batch.build().bytes(), -1)
            .with_transactional_id(Some(self.transactional_id.clone()));
        producer::check(&self.client.call(PRODUCE_VERSION, &request)?, 1)
    }

    fn commit(&mut self) -> Result<()> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id.clone())
            .with_producer_id(messages::ProducerId(self.id.0.0))
            .with_producer_epoch(self.id.1.0)
            .with_committed(true);
        let code = self.client.call(VERSION, &request)?.error_code;
        ensure!(code == 0, "commit: error {code}");
        Ok(())
    }
}
