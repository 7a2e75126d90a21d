//! [`AuditTopic`]: writes one stream of this broker's audit log to its partition of `audit.log.topic`, whichever broker leads that.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, Lane, PartitionIndex, TopicName};
use ottla_metadata::{CreateTopics, Error, Image, NewTopic};
use ottla_net::{Client, offload, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::ProduceRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_records::BatchBuilder;
use ottla_replica::{ProduceOptions, RequiredAcks};
use ottla_security::audit::Stream;

use crate::error::Failure;
use crate::partitions::acknowledged;
use crate::{Broker, wire};
use bytes::Bytes;

/// The time for each step of a write.
const TIMEOUT_MS: i32 = 10_000;
const TIMEOUT: Duration = Duration::from_millis(TIMEOUT_MS as u64);

/// The time for which a former leader may still confirm a write, which would otherwise be repeated.
const FAREWELL_MAX: Duration = Duration::from_secs(1);

const PRODUCE_VERSION: i16 = 9;

/// Writes one stream of the audit log to a topic.
#[derive(Debug)]
pub struct AuditTopic {
    broker: Arc<Broker>,
    name: TopicName,
    stream: Stream,
    /// The connection of the last write, if that has succeeded.
    connection: Option<(BrokerId, Client)>,
}

impl AuditTopic {
    /// The writer of `stream`; `None` if the settings name no topic.
    pub fn new(broker: Arc<Broker>, stream: Stream) -> Option<AuditTopic> {
        let name = TopicName::new(broker.settings().authorization.audit_log_topic.as_ref()?).ok()?;
        Some(AuditTopic { broker, name, stream, connection: None })
    }

    /// Creates the topic if it is missing, and appends `lines` with `acks=all`. After an error they may be there all the same.
    pub async fn append(&mut self, lines: &[String]) -> Result<(), String> {
        let appended = self.try_append(lines).await;
        appended.map_err(|Failure { code, message, .. }| {
            format!("topic {}: {}", self.name, message.as_deref().unwrap_or(code.name()))
        })
    }

    async fn try_append(&mut self, lines: &[String]) -> Result<(), Failure> {
        if self.broker.image().topics.by_name(self.name.as_str()).is_none() {
            self.create().await?;
        }
        if lines.is_empty() {
            return Ok(());
        }
        let (mut batch, now) = (BatchBuilder::default(), self.broker.clock().wall());
        lines.iter().for_each(|line| batch.append(now, None, Some(line.as_bytes())));
        let batch = batch.build().bytes();
        match self.leader().ok_or(ErrorCode::LeaderNotAvailable)? {
            (index, leader) if leader == self.broker.broker_id() => self.append_here(index, batch).await,
            (index, leader) => {
                let deposed = self.deposed(leader, index);
                tokio::select! {
                    biased;
                    sent = self.send(leader, index, batch) => sent,
                    () = deposed => Err(ErrorCode::NotLeaderOrFollower.into()),
                }
            }
        }
    }

    async fn create(&self) -> Result<(), Failure> {
        let bytes = self.broker.settings().authorization.audit_log_retention_bytes;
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
            .broker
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
    fn leader(&self) -> Option<(PartitionIndex, BrokerId)> {
        let image = self.broker.image();
        let (index, partition) =
            image.topics.by_name(self.name.as_str())?.indexed_partitions().take(self.stream as usize + 1).last()?;
        Some((index, partition.leader?))
    }

    /// Resolves once `leader` has lost the partition, and has had the time to respond unless it is silent.
    fn deposed(&self, leader: BrokerId, index: PartitionIndex) -> impl Future<Output = ()> + use<> {
        let broker = self.broker.clone();
        let name = self.name.clone();
        let current = move |image: &Image| image.topics.by_name(name.as_str())?.partition(index)?.leader;
        async move {
            broker.cluster.published().satisfies(move |image| current(image) != Some(leader)).await;
            timer::sleep(FAREWELL_MAX).await;
        }
    }

    async fn append_here(&self, index: PartitionIndex, batch: Bytes) -> Result<(), Failure> {
        let partition = self.broker.partitions.get(self.name.as_str(), index)?;
        crate::streams::await_load(&self.broker, &partition).await;
        let (appending, now) = (partition.clone(), self.broker.clock().wall());
        let options =
            ProduceOptions { acks: RequiredAcks::InSyncReplicas, zstd_is_allowed: true, may_block: true, now };
        let appended =
            offload(&**self.broker.workers(), Lane::Append, move || appending.append(batch, &options)).await?;
        timer::timeout(TIMEOUT, acknowledged(&partition, &appended)).await.map_err(|_| ErrorCode::RequestTimedOut)?
    }

    async fn send(&mut self, leader: BrokerId, index: PartitionIndex, batch: Bytes) -> Result<(), Failure> {
        let client = match self.connection.take() {
            Some((to, client)) if to == leader && !client.is_closed() => client,
            _ => self
                .broker
                .inter_broker
                .connect(leader, "audit", TIMEOUT)
                .await
                .map_err(|error| unreachable(leader, error))?,
        };
        let data = PartitionProduceData::default().with_index(index.0).with_records(Some(batch));
        let topic = TopicProduceData::default().with_name(wire::topic_name(&self.name)).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![topic]);
        let response =
            client.call(PRODUCE_VERSION, &request, TIMEOUT).await.map_err(|error| unreachable(leader, error))?;
        self.connection = Some((leader, client));
        let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
        match result.and_then(|result| ErrorCode::from_code(result.error_code)) {
            Some(ErrorCode::None) => Ok(()),
            code => Err(code.unwrap_or(ErrorCode::UnknownServerError).into()),
        }
    }
}

fn unreachable(leader: BrokerId, error: impl std::fmt::Display) -> Failure {
    Failure::new(ErrorCode::NetworkException, format!("its leader, broker {leader}, did not respond: {error}"))
}
