//! [`AuditTopic`]: writes one stream of this broker's audit log to its partition of `audit.log.topic`, whichever broker
//! leads that.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{BrokerId, ClockDoubt, PartitionIndex, TopicName};
use ottla_coordinator::PartitionId;
use ottla_metadata::{CreateTopics, Error, NewTopic};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::ProduceRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_records::BatchBuilder;
use ottla_replica::{Partition, ProduceOptions, RequiredAcks};
use ottla_security::audit::Stream;

use crate::cluster::inter_broker::InterBroker;
use crate::error::Failure;
use crate::internal_append::InternalAppender;
use crate::topics::creation::TopicCreator;
use crate::{BrokerConfig, Partitions, wire};

/// The time for each step of a write.
const TIMEOUT_MS: i32 = 10_000;
const TIMEOUT: Duration = Duration::from_millis(TIMEOUT_MS as u64);

const PRODUCE_VERSION: i16 = 9;

/// Writes one stream of the audit log to a topic.
pub struct AuditTopic {
    pub(crate) name: TopicName,
    pub(crate) stream: Stream,
    pub(crate) config: BrokerConfig,
    pub(crate) brokers: InterBroker,
    pub(crate) partitions: Partitions,
    pub(crate) topic_creator: Arc<TopicCreator>,
    pub(crate) appender: InternalAppender,
}

impl AuditTopic {
    /// Creates the topic if it is missing, and appends `lines` with `acks=all`. After an error they may be there all
    /// the same.
    pub async fn append(&self, lines: &[String]) -> Result<(), String> {
        let appended = self.try_append(lines).await;
        appended.map_err(|Failure { code, message, .. }| {
            format!("topic {}: {}", self.name, message.as_deref().unwrap_or(code.name()))
        })
    }

    async fn try_append(&self, lines: &[String]) -> Result<(), Failure> {
        if self.brokers.cluster.image().topics.by_name(self.name.as_str()).is_none() {
            self.create().await?;
        }
        if lines.is_empty() {
            return Ok(());
        }
        let mut batch = BatchBuilder::default();
        let now = self.appender.clock.wall();
        lines.iter().for_each(|line| batch.append(now, None, Some(line.as_bytes())));
        let batch = batch.build().bytes();
        let (id, leader) = self.leader().ok_or(ErrorCode::LeaderNotAvailable)?;
        if leader == self.brokers.cluster.broker_id() {
            return self.append_here(id.1, batch).await;
        }
        tokio::select! {
            biased;
            sent = self.send(leader, id.1, batch) => sent,
            () = self.brokers.cluster.leader_is_gone(id, leader) => Err(ErrorCode::NotLeaderOrFollower.into()),
        }
    }

    async fn create(&self) -> Result<(), Failure> {
        let bytes = self.config.at_startup().authorization.audit_log_retention_bytes;
        let configs = [
            ("cleanup.policy", "delete".to_owned()),
            ("max.message.bytes", (1 << 20).to_string()),
            ("retention.bytes", bytes.to_string()),
            ("retention.ms", "-1".to_owned()),
            ("segment.bytes", (bytes / 4).min(1 << 30).to_string()),
        ];
        let topic = NewTopic {
            name: self.name.clone(),
            partitions: 2,
            replication_factor: -1,
            assignments: Vec::new(),
            configs: configs.map(|(name, value)| (name.to_owned(), value)).into(),
        };
        match self
            .topic_creator
            .create(CreateTopics { topics: vec![topic], validate_only: false }, TIMEOUT)
            .await?
            .pop()
        {
            Some(Ok(_) | Err(Error::TopicExists { .. })) | None => Ok(()),
            Some(Err(error)) => Err(error.into()),
        }
    }

    /// The partition of the stream, and its leader. An operator may have created the topic with one partition for both.
    fn leader(&self) -> Option<(PartitionId, BrokerId)> {
        let image = self.brokers.cluster.image();
        let topic = image.topics.by_name(self.name.as_str())?;
        let (index, partition) = topic.indexed_partitions().take(self.stream as usize + 1).last()?;
        Some(((topic.topic_id, index), partition.leader?))
    }

    async fn append_here(&self, index: PartitionIndex, batch: Bytes) -> Result<(), Failure> {
        let append = move |partition: &Arc<Partition>, now| {
            let acks = RequiredAcks::InSyncReplicas;
            partition.append(
                batch,
                &ProduceOptions { acks, zstd_is_allowed: true, may_block: true, now, doubt: ClockDoubt::NONE },
            )
        };
        self.appender.append(self.partitions.get(self.name.as_str(), index)?, TIMEOUT, append).await.map(drop)
    }

    async fn send(&self, leader: BrokerId, index: PartitionIndex, batch: Bytes) -> Result<(), Failure> {
        let connection =
            self.brokers.connection(leader, "audit", TIMEOUT).await.map_err(|error| unreachable(leader, error))?;
        let data = PartitionProduceData::default().with_index(index.0).with_records(Some(batch));
        let topic = TopicProduceData::default().with_name(wire::topic_name(&self.name)).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![topic]);
        let response =
            connection.call(PRODUCE_VERSION, &request, TIMEOUT).await.map_err(|error| unreachable(leader, error))?;
        let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
        match result.and_then(|result| ErrorCode::from_code(result.error_code)) {
            Some(ErrorCode::None) => Ok(()),
            code => {
                let message = result.and_then(|result| result.error_message.as_ref()).map(ToString::to_string);
                Err(Failure { message, ..code.unwrap_or(ErrorCode::UnknownServerError).into() })
            }
        }
    }
}

fn unreachable(leader: BrokerId, error: impl std::fmt::Display) -> Failure {
    Failure::new(ErrorCode::NetworkException, format!("its leader, broker {leader}, did not respond: {error}"))
}
