//! The requests of a producer and a consumer. They are raw, because client libraries cost time to start, and hide offsets that jump.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use bytes::Bytes;
use ottla_base::{Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{
    FindCoordinatorRequest, GroupId, InitProducerIdRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
    StrBytes,
};
use ottla_records::BatchBuilder;
use testkit::{Client, requests, wait};

const INIT_PRODUCER_ID_VERSION: i16 = 4;
const FIND_COORDINATOR_VERSION: i16 = 2;
const OFFSET_COMMIT_VERSION: i16 = 7;
const OFFSET_FETCH_VERSION: i16 = 5;

/// The timestamp with which ListOffsets asks for the log start offset.
const EARLIEST: i64 = -2;
const FETCH_BYTES_MAX: i32 = 4 << 20;
const GROUP: StrBytes = StrBytes::from_static_str("readers");

/// The longest wait for a node that may be suspended.
const PATIENCE: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Duration = Duration::from_millis(20);

/// A topic's name and a partition's number.
pub(super) type Partition = (&'static str, i32);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) timestamp: Timestamp,
    pub(super) key: Bytes,
    pub(super) value: Bytes,
}

/// Repeats `attempt` until it succeeds. Errors: its last one, after [`wait::TIMEOUT`].
pub(super) fn retry<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let began_at = wait::now();
    loop {
        match attempt() {
            Err(_) if began_at.elapsed() < wait::TIMEOUT => wait::observe(RETRY_BACKOFF, || None::<()>),
            outcome => return outcome,
        };
    }
}

/// A client that finds leaders and coordinators through one broker.
#[derive(Clone, Copy)]
pub(super) struct Wire {
    pub(super) bootstrap: SocketAddr,
}

impl Wire {
    /// Writes `record` with `acks=all`, and returns its offset. The producer is idempotent, so a retry adds no duplicate.
    pub(super) fn produce(self, partition: Partition, record: &Record) -> Result<i64> {
        let producer_id = retry(|| self.new_producer_id())?;
        let mut batch = BatchBuilder::default().producer(producer_id, ProducerEpoch(0), 0);
        batch.append(record.timestamp, Some(&record.key[..]), Some(&record.value[..]));
        let request = requests::produce(partition.0, partition.1, batch.build().bytes(), -1);

        let (error_code, offset) = retry(|| {
            let response = self.leader(partition)?.call(requests::PRODUCE_VERSION, &request)?;
            let result = &response.responses[0].partition_responses[0];
            if ErrorCode::from_code(result.error_code).is_some_and(ErrorCode::is_retriable) {
                check(result.error_code)?;
            }
            Ok((result.error_code, result.base_offset))
        })?;
        check(error_code).context("the record is rejected")?;
        Ok(offset)
    }

    fn new_producer_id(self) -> Result<ProducerId> {
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let response = Client::connect(self.bootstrap)?.call(INIT_PRODUCER_ID_VERSION, &request)?;
        check(response.error_code).context("get a producer id")?;
        Ok(ProducerId(response.producer_id.0))
    }

    /// The log start offset. It makes one attempt.
    pub(super) fn log_start_offset(self, partition: Partition) -> Result<i64> {
        let request = requests::list_offsets(partition.0, partition.1, EARLIEST);
        let response = self.leader(partition)?.call(requests::LIST_OFFSETS_VERSION, &request)?;
        let result = &response.topics[0].partitions[0];
        check(result.error_code)?;
        Ok(result.offset)
    }

    /// The records from `start` on, by their offsets, read until `end` is reached.
    pub(super) fn consume(self, partition: Partition, start: i64, end: i64) -> Result<BTreeMap<i64, Record>> {
        let mut records = BTreeMap::new();
        let mut position = start;
        while position < end {
            for batch in ottla_records::batches(retry(|| self.fetch(partition, position))?) {
                let batch = batch?;
                for record in batch.records(1 << 24) {
                    let ottla_records::Record { offset, timestamp, key, value, .. } = record?;
                    let record = Record { timestamp, key: key.unwrap_or_default(), value: value.unwrap_or_default() };
                    ensure!(records.insert(offset.0, record).is_none(), "offset {} is served twice", offset.0);
                }
                position = batch.header().next_offset().0;
            }
        }
        Ok(records)
    }

    fn fetch(self, partition: Partition, offset: i64) -> Result<Bytes> {
        let request = requests::fetch(partition.0, partition.1, Offset(offset), FETCH_BYTES_MAX, 0);
        let response = self.leader(partition)?.call(requests::FETCH_VERSION, &request)?;
        let result = &response.responses[0].partitions[0];
        check(result.error_code)?;
        result.records.clone().filter(|bytes| !bytes.is_empty()).with_context(|| format!("no record at {offset}"))
    }

    fn leader(self, (topic, number): Partition) -> Result<Client> {
        let topics = vec![MetadataRequestTopic::default().with_name(Some(requests::topic_name(topic)))];
        let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
        let response = Client::connect(self.bootstrap)?.call(requests::METADATA_VERSION, &request)?;

        let partition = response.topics[0].partitions.iter().find(|it| it.partition_index == number);
        let leader_id = partition.context("the partition does not exist")?.leader_id;
        let leader = response.brokers.iter().find(|it| it.node_id == leader_id).context("there is no leader")?;
        connect(&leader.host, leader.port)
    }

    /// Commits the group's offset in `partition`. The group reads no other partition.
    pub(super) fn commit(self, (topic, number): Partition, offset: i64) -> Result<()> {
        let partition =
            OffsetCommitRequestPartition::default().with_partition_index(number).with_committed_offset(offset);
        let topic =
            OffsetCommitRequestTopic::default().with_name(requests::topic_name(topic)).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default().with_group_id(GroupId(GROUP)).with_topics(vec![topic]);
        retry(|| {
            let response = self.coordinator()?.call(OFFSET_COMMIT_VERSION, &request)?;
            check(response.topics[0].partitions[0].error_code).context("commit an offset")
        })
    }

    /// The group's committed offset, if it has one.
    pub(super) fn committed_offset(self) -> Result<Option<i64>> {
        let request = OffsetFetchRequest::default().with_group_id(GroupId(GROUP)).with_topics(None);
        retry(|| {
            let response = self.coordinator()?.call(OFFSET_FETCH_VERSION, &request)?;
            check(response.error_code).context("fetch the committed offset")?;
            Ok(response.topics.first().map(|topic| topic.partitions[0].committed_offset))
        })
    }

    fn coordinator(self) -> Result<Client> {
        let request = FindCoordinatorRequest::default().with_key(GROUP);
        let response = Client::connect(self.bootstrap)?.call(FIND_COORDINATOR_VERSION, &request)?;
        check(response.error_code).context("find the coordinator")?;
        connect(&response.host, response.port)
    }
}

fn connect(host: &str, port: i32) -> Result<Client> {
    let address = SocketAddr::new(host.parse::<IpAddr>()?, u16::try_from(port)?);
    Client::connect_within(address, PATIENCE)
}

fn check(error_code: i16) -> Result<()> {
    match ErrorCode::from_code(error_code) {
        Some(ErrorCode::None) => Ok(()),
        Some(error) => Err(anyhow!("{error}")),
        None => Err(anyhow!("error {error_code}")),
    }
}
