//! [`Client`]: the requests of this world. Each is retried for a while, and returns `None` if it does not succeed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_admin::{Admin, Options};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{GroupId, InitProducerIdRequest, OffsetCommitRequest, OffsetFetchRequest, StrBytes};
use ottla_protocol::registry::{Candidate, Definition};
use testkit::requests::topic_name;

use super::record::{self, Records};
use crate::client::Connection;
use crate::client::cluster::ClusterClient;
use crate::client::messages::{self, EARLIEST, FetchTerms, Position};
use crate::client::transaction::{Subject, find_coordinator};
use crate::journal::Journal;
use crate::storage::files;
use crate::world::World;

pub(super) const GROUP: &str = "readers";

const OFFSET_COMMIT: i16 = 8;
const OFFSET_FETCH: i16 = 7;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A client that has just started, and so remembers no epochs.
pub(super) struct Client {
    pub(super) admin: Admin,
    /// True if no accident excuses a rejected record or a skipped offset.
    pub(super) is_ordinary_life: bool,
    cluster: ClusterClient,
    journal: Journal,
    patience: Duration,
}

impl Client {
    pub(super) fn new(world: &World, brokers: Vec<Connection>, patience: Duration, is_ordinary_life: bool) -> Client {
        let options = Options { timeout: patience, ..Options::new(brokers.iter().map(Connection::peer).collect()) };
        let admin = Admin::new(Arc::new(brokers[0].host().clone()), options, world.clients.clone());
        let cluster = ClusterClient::new(world.journal.clone(), brokers);
        Client { admin, is_ordinary_life, cluster, journal: world.journal.clone(), patience }
    }

    pub(super) async fn new_producer_id(&mut self) -> Option<i64> {
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        self.retry("", async |cluster| {
            let response = cluster.call(messages::INIT_PRODUCER_ID, &request, RESPONSE_TIMEOUT).await.ok()?;
            (response.error_code == 0).then_some(response.producer_id.0)
        })
        .await
    }

    /// Sends `batch` with acks=all, and returns its base offset.
    pub(super) async fn produce(&mut self, topic: &str, batch: Bytes) -> Option<i64> {
        let request = messages::produce(&[(topic, 0, batch)], -1, 4000);
        let is_ordinary_life = self.is_ordinary_life;
        let journal = self.journal.clone();
        self.retry(topic, async |cluster| {
            let response = cluster.call_leader((topic, 0), messages::PRODUCE, &request, RESPONSE_TIMEOUT).await.ok()?;
            let result = response.responses.first()?.partition_responses.first()?;
            let error = ErrorCode::from_code(result.error_code)?;

            // A real producer would give up here, however soon a retry succeeds.
            if is_ordinary_life && error != ErrorCode::None && !error.is_retriable() {
                journal.violation(format_args!("{topic} rejects a record in ordinary life: {error}"));
            }
            (error == ErrorCode::None).then_some(result.base_offset)
        })
        .await
    }

    /// Returns the error code that a Produce without records gets from `broker`.
    pub(super) async fn try_to_write(&mut self, broker: usize, topic: &str) -> Option<i16> {
        let request = messages::produce(&[(topic, 0, Bytes::new())], -1, 4000);
        self.retry("", async |cluster| {
            let response = cluster.call_node(broker, messages::PRODUCE, &request, RESPONSE_TIMEOUT).await.ok()?;
            Some(response.responses.first()?.partition_responses.first()?.error_code)
        })
        .await
    }

    pub(super) async fn commit(&mut self, topic: &str, offset: i64, number: u64) -> Option<()> {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let partitions = vec![partition.with_committed_metadata(Some(StrBytes::from_string(record::label(number))))];
        let topic = OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(partitions);
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(StrBytes::from_static_str(GROUP)))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        self.retry("", async |cluster| {
            let node = find_coordinator(cluster, &Subject::Group(GROUP.to_owned())).await?;
            let response = cluster.call_node(node, OFFSET_COMMIT, &request, RESPONSE_TIMEOUT).await.ok()?;
            (response.topics.first()?.partitions.first()?.error_code == 0).then_some(())
        })
        .await
    }

    /// The group's committed offsets, each with its metadata.
    pub(super) async fn committed(&mut self) -> Option<Vec<(i64, String)>> {
        let request =
            OffsetFetchRequest::default().with_group_id(GroupId(StrBytes::from_static_str(GROUP))).with_topics(None);
        self.retry("", async |cluster| {
            let node = find_coordinator(cluster, &Subject::Group(GROUP.to_owned())).await?;
            let response = cluster.call_node(node, OFFSET_FETCH, &request, RESPONSE_TIMEOUT).await.ok()?;
            let partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
            let offsets = partitions.map(|it| (it.committed_offset, it.metadata.unwrap_or_default().to_string()));
            (response.error_code == 0).then(|| offsets.collect())
        })
        .await
    }

    /// Registers the schema `number` in a subject of its own, and returns its id.
    pub(super) async fn register(&self, number: u64) -> Option<i32> {
        let text = format!(r#"{{"type":"record","name":"{}","fields":[]}}"#, record::label(number));
        let definition = Definition { text, ..Definition::default() };
        let candidate = Candidate { subject: format!("subject-{number}"), definition, normalize: None };
        Some(self.admin.register_schema(candidate).await.ok()?.schema.id.0)
    }

    pub(super) async fn log_start_offset(&mut self, topic: &str) -> Option<i64> {
        self.retry(topic, async |cluster| log_start_offset(cluster, topic).await).await
    }

    /// Reads a topic from its log start to its high watermark.
    pub(super) async fn read(&mut self, topic: &str) -> Option<Records> {
        self.retry(topic, async |cluster| read_once(cluster, topic).await).await
    }

    /// Looks up the leader of `topic` again after each failure.
    async fn retry<T>(&mut self, topic: &str, attempt: impl AsyncFn(&mut ClusterClient) -> Option<T>) -> Option<T> {
        let begin = timer::now();
        loop {
            let result = attempt(&mut self.cluster).await;
            if result.is_some() || begin.elapsed() >= self.patience {
                return result;
            }
            self.cluster.doubt_leader(topic, 0);
            self.cluster.back_off().await;
        }
    }
}

async fn log_start_offset(cluster: &mut ClusterClient, topic: &str) -> Option<i64> {
    let request = messages::list_offsets(topic, 0, EARLIEST);
    let response = cluster.call_leader((topic, 0), messages::LIST_OFFSETS, &request, RESPONSE_TIMEOUT).await.ok()?;
    Some(response.topics.first()?.partitions.iter().find(|it| it.error_code == 0)?.offset)
}

async fn read_once(cluster: &mut ClusterClient, topic: &str) -> Option<Records> {
    let mut offset = log_start_offset(cluster, topic).await?;
    let terms = FetchTerms { wait_ms: 0, bytes_min: 0, bytes_max: 1 << 16, is_read_committed: false };
    let mut records = Records::new();
    loop {
        let request = messages::fetch(&[(topic, 0, Position { offset, leader_epoch: -1 })], terms);
        let response = cluster.call_leader((topic, 0), messages::FETCH, &request, RESPONSE_TIMEOUT).await.ok()?;
        let data = response.responses.first()?.partitions.iter().find(|it| it.error_code == 0)?;
        if offset >= data.high_watermark {
            return Some(records);
        }

        let bytes = data.records.as_ref()?;
        records.extend(record::decode(bytes).into_iter().filter(|(_, place)| place.offset >= offset));
        offset = files::intact_batches(bytes).last()?.1.header().last_offset().0 + 1;
    }
}
