//! [`Session`]: the share session of a consumer with one leader, on a connection of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use ottla_protocol::messages::share_acknowledge_request::{self, AcknowledgePartition, AcknowledgeTopic};
use ottla_protocol::messages::share_fetch_request::{self, FetchPartition, FetchTopic, ForgottenTopic};
use ottla_protocol::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse, Uuid,
};
use ottla_protocol::share::RECORD_LIMIT;
use ottla_protocol::tags;

use super::acknowledge::Acknowledgement;
use super::context::Identity;
use super::{AcknowledgeType, PartitionId};
use crate::{BrokerClient, Rejection, Result};

/// The first version with an exact limit on records, and with renewal.
const VERSIONS: RangeInclusive<i16> = 2..=2;

/// The epochs that open and close a session.
const OPEN: i32 = 0;
const CLOSE: i32 = -1;

/// Replaces the client's timeout, which may be too short for a write. The callers set timeouts that fit the lock.
const CALL_TIMEOUT: Duration = Duration::from_secs(600);

/// The terms of one fetch.
#[derive(Debug, Default)]
pub(super) struct Fetch {
    pub(super) partitions: BTreeSet<PartitionId>,
    pub(super) records_max: usize,
    pub(super) bytes_max: usize,
    pub(super) wait: Duration,
    /// True if it may carry acknowledgements. It has no wait then, which would delay their outcomes.
    pub(super) is_carrier: bool,
}

/// A share session. After a request that has failed or was abandoned, it must be replaced.
#[derive(Debug)]
pub(super) struct Session {
    connection: BrokerClient,
    identity: Identity,
    /// The epoch of the next request.
    epoch: i32,
    /// The partitions that the leader fetches from.
    partitions: BTreeSet<PartitionId>,
}

impl Session {
    /// Opens a session in place of any that the member has with this broker. The member keeps its records.
    pub(super) async fn open(connection: BrokerClient, identity: Identity) -> Result<Session> {
        let mut session = Session { connection, identity, epoch: OPEN, partitions: BTreeSet::new() };
        // Only a fetch opens a session, and one without partitions acquires nothing.
        session.fetch(Fetch { records_max: 1, bytes_max: 1, ..Fetch::default() }, &[]).await?;
        Ok(session)
    }

    /// Returns false if the connection is known to be closed, and the session with it.
    pub(super) fn is_connected(&self) -> bool {
        !self.connection.is_closed()
    }

    /// Sends `batches`, which ascend, and acquires records. The future may outlive the session. Errors of partitions are
    /// in the response.
    pub(super) fn fetch(
        &mut self,
        fetch: Fetch,
        batches: &[Acknowledgement],
    ) -> impl Future<Output = Result<ShareFetchResponse>> + use<> {
        let request = self.fetch_request(fetch, batches);
        let connection = self.connection.clone();
        async move {
            let response = connection.call_within(CALL_TIMEOUT, VERSIONS, &request).await?;
            Rejection::check(response.error_code, response.error_message.as_ref())?;
            Ok(response)
        }
    }

    /// Sends `batches`, which ascend. Errors of partitions are in the response.
    pub(super) async fn acknowledge(&mut self, batches: &[Acknowledgement]) -> Result<ShareAcknowledgeResponse> {
        let epoch = self.next_epoch();
        let response =
            self.connection.call_within(CALL_TIMEOUT, VERSIONS, &self.acknowledge_request(epoch, batches)).await?;
        Rejection::check(response.error_code, response.error_message.as_ref())?;
        Ok(response)
    }

    /// Has the leader release the consumer's records. If that fails, the end of the connection does the same.
    pub(super) async fn close(self) {
        let _ = self.connection.call(VERSIONS, &self.acknowledge_request(CLOSE, &[])).await;
    }

    fn fetch_request(&mut self, fetch: Fetch, batches: &[Acknowledgement]) -> ShareFetchRequest {
        let Fetch { partitions, records_max, bytes_max, wait, .. } = fetch;
        let named = partitions.difference(&self.partitions).chain(batches.iter().map(|it| &it.partition));
        let topics = by_topic(named).into_iter().map(|(topic_id, indexes)| {
            let partitions = indexes.into_iter().map(|index| fetch_partition((topic_id, index), batches));
            FetchTopic::default().with_topic_id(topic_id).with_partitions(partitions.collect())
        });
        let forgotten = by_topic(self.partitions.difference(&partitions)).into_iter().map(|(topic_id, indexes)| {
            ForgottenTopic::default().with_topic_id(topic_id).with_partitions(Vec::from_iter(indexes))
        });
        let records_max = i32::try_from(records_max).unwrap_or(i32::MAX);
        self.partitions = partitions;
        ShareFetchRequest::default()
            .with_group_id(Some(self.identity.group_id.clone()))
            .with_member_id(Some(self.identity.member_id.clone()))
            .with_share_session_epoch(self.next_epoch())
            .with_max_wait_ms(i32::try_from(wait.as_micros().div_ceil(1000)).unwrap_or(i32::MAX))
            .with_min_bytes(1)
            .with_max_bytes(i32::try_from(bytes_max).unwrap_or(i32::MAX))
            .with_max_records(records_max)
            .with_batch_size(records_max)
            .with_share_acquire_mode(RECORD_LIMIT)
            .with_topics(topics.collect())
            .with_forgotten_topics_data(forgotten.collect())
            .with_unknown_tagged_field(tags::DELIVERY_LIMIT, Bytes::new())
            .with_unknown_tagged_field(tags::STRICT_ACKNOWLEDGEMENT, Bytes::new())
    }

    fn acknowledge_request(&self, epoch: i32, batches: &[Acknowledgement]) -> ShareAcknowledgeRequest {
        let topics = by_topic(batches.iter().map(|it| &it.partition)).into_iter().map(|(topic_id, indexes)| {
            let partitions = indexes.into_iter().map(|index| acknowledge_partition((topic_id, index), batches));
            AcknowledgeTopic::default().with_topic_id(topic_id).with_partitions(partitions.collect())
        });
        ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.identity.group_id.clone()))
            .with_member_id(Some(self.identity.member_id.clone()))
            .with_share_session_epoch(epoch)
            .with_is_renew_ack(batches.iter().any(|it| it.code == AcknowledgeType::Renew.code()))
            .with_topics(topics.collect())
            .with_unknown_tagged_field(tags::STRICT_ACKNOWLEDGEMENT, Bytes::new())
    }

    /// Source of the wrap to 1: Kafka `ShareRequestMetadata.nextEpoch`.
    fn next_epoch(&mut self) -> i32 {
        let next = self.epoch.checked_add(1).unwrap_or(1);
        std::mem::replace(&mut self.epoch, next)
    }
}

fn fetch_partition(partition: PartitionId, batches: &[Acknowledgement]) -> FetchPartition {
    let batches = batches.iter().filter(|it| it.partition == partition).map(|it| {
        share_fetch_request::AcknowledgementBatch::default()
            .with_first_offset(*it.offsets.start())
            .with_last_offset(*it.offsets.end())
            .with_acknowledge_types(vec![it.code])
            .with_unknown_tagged_fields(it.tagged_fields.clone())
    });
    FetchPartition::default().with_partition_index(partition.1).with_acknowledgement_batches(batches.collect())
}

fn acknowledge_partition(partition: PartitionId, batches: &[Acknowledgement]) -> AcknowledgePartition {
    let batches = batches.iter().filter(|it| it.partition == partition).map(|it| {
        share_acknowledge_request::AcknowledgementBatch::default()
            .with_first_offset(*it.offsets.start())
            .with_last_offset(*it.offsets.end())
            .with_acknowledge_types(vec![it.code])
            .with_unknown_tagged_fields(it.tagged_fields.clone())
    });
    AcknowledgePartition::default().with_partition_index(partition.1).with_acknowledgement_batches(batches.collect())
}

pub(super) fn by_topic<'a>(partitions: impl Iterator<Item = &'a PartitionId>) -> BTreeMap<Uuid, BTreeSet<i32>> {
    let mut topics: BTreeMap<Uuid, BTreeSet<i32>> = BTreeMap::new();
    for (topic_id, index) in partitions {
        topics.entry(*topic_id).or_default().insert(*index);
    }
    topics
}
