//! The start offsets of share groups, through Kafka's APIs for them.

use std::ops::RangeInclusive;

use bytes::Bytes;
use ottla_client::{group_id, topic_name};
use ottla_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use ottla_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ottla_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest,
};
use ottla_protocol::{ApiKey, ErrorCode, tags};

use crate::partition::by_topic;
use crate::{Admin, ByPartition, Error, Rejection, Result, TopicPartition};

const DESCRIBE_VERSIONS: RangeInclusive<i16> = 0..=1;

const CHANGE_VERSIONS: RangeInclusive<i16> = 0..=0;

/// The progress of a share group in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareOffset {
    /// The partition.
    pub name: TopicPartition,
    /// All records before this offset are finished; `None` if the leader is unavailable.
    pub start_offset: Option<i64>,
    /// The leader's epoch, if it is known.
    pub leader_epoch: Option<i32>,
    /// The number of unfinished records that are due, if it is known.
    pub lag: Option<i64>,
}

impl Admin {
    /// The progress of `group` in each partition in which it has begun, or may have: one whose leader is unavailable has no offset. The
    /// list is sorted, and empty if the group does not exist.
    pub async fn share_offsets(&self, group: &str) -> Result<Vec<ShareOffset>> {
        let wanted = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group_id(group)).with_topics(None);
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![wanted]);
        self.retrying(|| async {
            let response = self.connect_to_group_coordinator(group).await?.call(DESCRIBE_VERSIONS, &request).await?;
            let described = response.groups.first().ok_or(Error::InvalidResponse(ApiKey::DescribeShareGroupOffsets))?;
            if described.error_code != ErrorCode::GroupIdNotFound.code() {
                Rejection::check(described.error_code, described.error_message.as_ref())?;
            }
            let mut offsets = Vec::new();
            for topic in &described.topics {
                for partition in &topic.partitions {
                    let is_known = partition.error_code == ErrorCode::None.code();
                    if is_known && partition.start_offset < 0 {
                        continue;
                    }
                    offsets.push(ShareOffset {
                        name: TopicPartition::new(topic.topic_name.as_str(), partition.partition_index),
                        start_offset: is_known.then_some(partition.start_offset),
                        leader_epoch: Some(partition.leader_epoch).filter(|epoch| is_known && *epoch >= 0),
                        lag: Some(partition.lag).filter(|lag| is_known && *lag >= 0),
                    });
                }
            }
            offsets.sort_by(|one, other| one.name.cmp(&other.name));
            Ok(offsets)
        })
        .await
    }

    /// Makes `group` begin anew at `offsets`, and creates it if necessary. Errors: [`Error::ActiveGroup`], or else the first rejection;
    /// other partitions may have been reset.
    pub async fn alter_share_offsets(&self, group: &str, offsets: &ByPartition<i64>) -> Result<()> {
        self.send_alteration(group, &alteration(group, offsets)).await
    }

    /// Makes `group` begin at `offsets` in those partitions in which it has not begun, even if it has members.
    pub async fn begin_share_offsets(&self, group: &str, offsets: &ByPartition<i64>) -> Result<()> {
        let request = alteration(group, offsets).with_unknown_tagged_field(tags::ONLY_MISSING_OFFSETS, Bytes::new());
        self.send_alteration(group, &request).await
    }

    async fn send_alteration(&self, group: &str, request: &AlterShareGroupOffsetsRequest) -> Result<()> {
        self.retrying(|| async {
            let response = self.connect_to_group_coordinator(group).await?.call(CHANGE_VERSIONS, request).await?;
            Rejection::check(response.error_code, response.error_message.as_ref())?;
            for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
                // The caller has just seen the topic, so a coordinator that does not know it is only behind.
                if partition.error_code == ErrorCode::UnknownTopicOrPartition.code() {
                    return Err(Error::no_leader());
                }
                Rejection::check(partition.error_code, partition.error_message.as_ref())?;
            }
            Ok(())
        })
        .await
        .map_err(|error| of_group(error, group))
    }

    /// Deletes the progress of `group` in `topics`, and returns the rejection of each, if any. Errors: [`Error::ActiveGroup`],
    /// [`Error::UnknownGroup`].
    pub async fn delete_share_offsets(
        &self,
        group: &str,
        topics: &[String],
    ) -> Result<Vec<(String, Option<Rejection>)>> {
        let topic = |topic: &String| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(topic_name(topic));
        let request = DeleteShareGroupOffsetsRequest::default()
            .with_group_id(group_id(group))
            .with_topics(topics.iter().map(topic).collect());
        self.retrying(|| async {
            let response = self.connect_to_group_coordinator(group).await?.call(CHANGE_VERSIONS, &request).await?;
            Rejection::check(response.error_code, response.error_message.as_ref())?;
            let topics = response.responses.iter();
            Ok(topics
                .map(|it| (it.topic_name.to_string(), Rejection::of(it.error_code, it.error_message.as_ref())))
                .collect())
        })
        .await
        .map_err(|error| match error.code() {
            Some(ErrorCode::GroupIdNotFound) => Error::UnknownGroup(group.to_owned()),
            _ => of_group(error, group),
        })
    }
}

fn alteration(group: &str, offsets: &ByPartition<i64>) -> AlterShareGroupOffsetsRequest {
    let topic = |(topic, indexes): (String, Vec<i32>)| {
        let partition = |index| {
            let offset = offsets[&TopicPartition::new(&topic, index)];
            AlterShareGroupOffsetsRequestPartition::default().with_partition_index(index).with_start_offset(offset)
        };
        let partitions = indexes.into_iter().map(partition).collect();
        AlterShareGroupOffsetsRequestTopic::default().with_topic_name(topic_name(&topic)).with_partitions(partitions)
    };
    AlterShareGroupOffsetsRequest::default()
        .with_group_id(group_id(group))
        .with_topics(by_topic(offsets.keys()).into_iter().map(topic).collect())
}

fn of_group(error: Error, group: &str) -> Error {
    if error.code() == Some(ErrorCode::NonEmptyGroup) { Error::ActiveGroup(group.to_owned()) } else { error }
}
