//! [`Local`]: the requests to this cluster about the topics that a mirror is copying.
//!
//! They all refer to one image. Its leader epochs fence each ListOffsets, and a promotion raises them. So a high
//! watermark never covers records of clients, and a commit cannot skip those, however late it arrives.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::{Admin, ByPartition, Error, TopicPartition};
use ottla_base::{CollectMap as _, PartitionIndex, Uuid};
use ottla_client::{Rejection, Topics, group_id, topic_name};
use ottla_metadata::{Image, Mirror, Topic, TopicMirror, TopicState};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{BrokerId, MetadataResponse, OffsetCommitRequest, StrBytes};

use super::fetch::Position;
use super::listing::{ListedGroups, Query};
use crate::context::Context;
use crate::queries::{self, LogEnd, Target};

const COMMIT_VERSIONS: RangeInclusive<i16> = 5..=8;

/// The most groups that are written at a time, and the time for each.
const WRITES_MAX: usize = 32;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// This cluster, as one mirror sees it at one time.
pub(crate) struct Local<'a> {
    context: &'a Context,
    admin: Arc<Admin>,
    metadata: MetadataResponse,
    mirror_id: Uuid,
    image: Arc<Image>,
}

/// The positions that one group is to get.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) group: String,
    pub(super) method: Method,
    pub(super) presence: Presence,
    pub(super) positions: ByPartition<Position>,
}

/// The request that stores a group's positions.
#[derive(Clone, Copy, Debug)]
pub(super) enum Method {
    Commit,
    ResetQueues,
    /// Leaves the queues that exist as they are.
    CreateQueues,
}

/// The state in which a group was found here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    Listed,
    /// No coordinator has listed it.
    Unlisted,
    /// It has had members, and has neither members nor offsets now. It is deleted first, or it would seem to be in use again.
    Leftover,
}

impl<'a> Local<'a> {
    /// Looks up the brokers, and takes the current image.
    pub(crate) async fn now(context: &'a Context, mirror: &Mirror) -> Result<Local<'a>, Problem> {
        let admin = context.local(&mirror.name);
        let metadata =
            admin.client().metadata(Topics::None).await.map_err(|error| failure("list the brokers", error))?;
        Ok(Local { context, admin, metadata, mirror_id: mirror.mirror_id, image: context.cluster.image() })
    }

    /// The topic with this name, if the mirror is copying it.
    pub(crate) fn topic(&self, name: &str) -> Option<(&Topic, &TopicMirror)> {
        let topic = self.image.topics.by_name(name)?;
        let copy = topic.mirror.as_deref()?;
        if copy.topic.mirror_id != self.mirror_id || copy.topic.state != TopicState::Mirroring {
            return None;
        }
        Some((&**topic, copy))
    }

    /// The high watermarks of those of `partitions` whose leaders respond.
    pub(crate) async fn high_watermarks(&self, partitions: &[TopicPartition]) -> ByPartition<i64> {
        self.list_offsets(partitions, LogEnd::HighWatermark).await
    }

    /// The log start offsets of those of `partitions` whose leaders respond.
    pub(super) async fn log_starts(&self, partitions: &[TopicPartition]) -> ByPartition<i64> {
        self.list_offsets(partitions, LogEnd::Start).await
    }

    /// The groups here.
    pub(super) async fn list_groups(&self, query: Query<'_>) -> ListedGroups {
        ListedGroups::fetch(self.admin.client(), &self.metadata, Query { requires_stable: false, ..query }).await
    }

    /// Carries out `writes`, and returns a problem for each that has failed.
    pub(super) async fn write_all(&self, writes: Vec<Write>) -> Vec<Problem> {
        let writes = Vec::from_iter(writes.into_iter().map(|write| self.write_in_time(write)));
        let results: Vec<_> = stream::iter(writes).buffer_unordered(WRITES_MAX).collect().await;

        let mut problems = Vec::from_iter(results.into_iter().filter_map(Result::err));
        problems.sort();
        problems
    }

    async fn write_in_time(&self, write: Write) -> Result<(), Problem> {
        let action = format!("store the offsets of group {}", write.group);
        let written = match timer::timeout(WRITE_TIMEOUT, self.write(write)).await {
            Ok(written) => written,
            Err(_) => Err(Rejection::from(ErrorCode::RequestTimedOut).into()),
        };
        written.map_err(|error| failure(&action, error))
    }

    async fn write(&self, write: Write) -> Result<(), Error> {
        let Write { group, method, presence, mut positions } = write;

        // A group that was in use is not listed either while its coordinator is down or moves.
        if presence == Presence::Unlisted && !self.admin.group_membership(&group).await?.is_dead() {
            return Err(Rejection::from(ErrorCode::CoordinatorLoadInProgress).into());
        }

        positions.retain(|partition, _| self.is_still_mirroring(&partition.topic));
        if positions.is_empty() {
            return Ok(());
        }

        if presence == Presence::Leftover {
            self.delete_leftover(&group).await?;
        }

        let offsets = positions.iter().map(|(name, it)| (name.clone(), it.offset)).collect_map();
        match method {
            Method::Commit => self.commit(&group, positions).await,
            Method::ResetQueues => self.admin.alter_share_offsets(&group, &offsets).await,
            Method::CreateQueues => self.admin.begin_share_offsets(&group, &offsets).await,
        }
    }

    async fn delete_leftover(&self, group: &str) -> Result<(), Error> {
        if !self.admin.committed_offsets(group).await?.is_empty() {
            return Err(Rejection::from(ErrorCode::NonEmptyGroup).into());
        }
        self.admin.delete_group(group).await?.map_or(Ok(()), |rejection| Err(rejection.into()))
    }

    fn is_still_mirroring(&self, name: &str) -> bool {
        let image = self.context.cluster.image();
        let current = self.topic(name).and_then(|(topic, _)| image.topics.by_id(topic.topic_id));
        current.is_some_and(|topic| topic.mirror_state() == Some(TopicState::Mirroring))
    }

    /// Commits without leader epochs: those of the source mean nothing here, and a consumer could wait for them.
    async fn commit(&self, group: &str, positions: ByPartition<Position>) -> Result<(), Error> {
        let mut topics: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (name, position) in positions {
            let partition = OffsetCommitRequestPartition::default()
                .with_partition_index(name.partition)
                .with_committed_offset(position.offset)
                .with_committed_leader_epoch(-1)
                .with_committed_metadata(Some(StrBytes::from_string(position.metadata)));
            topics.entry(name.topic).or_default().push(partition);
        }

        let topics = topics.into_iter().map(|(name, partitions)| {
            OffsetCommitRequestTopic::default().with_name(topic_name(&name)).with_partitions(partitions)
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(group_id(group))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(topics.collect());

        let client = self.admin.client();
        let coordinator = client.connection(&client.coordinator(group, WRITE_TIMEOUT).await?).await?;
        let response = coordinator.call(COMMIT_VERSIONS, &request).await?;

        for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
            Rejection::check(partition.error_code, None)?;
        }
        Ok(())
    }

    async fn list_offsets(&self, partitions: &[TopicPartition], end: LogEnd) -> ByPartition<i64> {
        let mut by_leader: BTreeMap<BrokerId, Vec<Target<'_>>> = BTreeMap::new();
        for name in partitions {
            let Some((topic, _)) = self.topic(&name.topic) else { continue };
            let Some(partition) = topic.partition(PartitionIndex(name.partition)) else { continue };
            let Some(leader) = partition.leader else { continue };

            let target = Target { topic: &name.topic, partition: name.partition, leader_epoch: partition.leader_epoch };
            by_leader.entry(BrokerId(leader.0)).or_default().push(target);
        }

        let calls = Vec::from_iter(by_leader.into_iter().map(|(leader, targets)| self.list_at(leader, targets, end)));
        join_all(calls).await.into_iter().flatten().flatten().collect_map()
    }

    async fn list_at(&self, leader: BrokerId, targets: Vec<Target<'_>>, end: LogEnd) -> Option<ByPartition<i64>> {
        let broker = self.admin.client().broker(leader).await.ok()??;
        let offsets = queries::offsets(&broker, &targets, end).await.ok()?;

        let names = targets.iter().map(|target| TopicPartition::new(target.topic, target.partition));
        Some(names.zip(offsets).filter_map(|(name, offset)| Some((name, offset.ok()?.0))).collect_map())
    }
}

/// The problem of an `action` that has failed in this cluster.
pub(super) fn failure(action: &str, error: impl Display) -> Problem {
    Problem::new(ProblemKind::Other, format!("failed to {action} in this cluster: {error}"))
}
