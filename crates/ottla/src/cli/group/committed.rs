//! Fetches and commits the offsets of groups.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_client::BrokerClient;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest, StrBytes};

use super::group_id;
use crate::cli::connect::Session;
use crate::cli::consumer_protocol::Partitions;
use crate::cli::refusal::Refusal;
use crate::cli::topic::topic_name;

/// From the first version that can return all offsets of a group to the last that is about a single group.
const FETCH_VERSIONS: RangeInclusive<i16> = 2..=7;

/// From the first version that brokers still serve to the last before the newer group protocol.
const COMMIT_VERSIONS: RangeInclusive<i16> = 2..=8;

/// A value for each partition, by topic and partition.
pub(in crate::cli) type ByPartition<T> = BTreeMap<(String, i32), T>;

/// The identity of the member that commits offsets.
#[derive(Debug, Clone)]
pub(in crate::cli) struct Identity {
    pub(in crate::cli) generation_id: i32,
    pub(in crate::cli) member_id: StrBytes,
}

impl Identity {
    /// The identity of a client that is no member. The coordinator accepts it only if the group has no members.
    pub(in crate::cli) fn of_no_member() -> Identity {
        Identity { generation_id: -1, member_id: StrBytes::default() }
    }
}

/// The offsets that `group` has committed for `partitions`, or for all partitions if that is `None`. Partitions without a committed offset
/// are left out.
///
/// A consumer names its partitions, and is refused for now while a transaction is about to change their offsets. A report on all
/// partitions is not: in a group that always has a transaction open, it would never be made.
pub(in crate::cli) async fn fetch(
    coordinator: &BrokerClient,
    group: &str,
    partitions: Option<&Partitions>,
) -> anyhow::Result<ByPartition<i64>> {
    let topic = |(topic, partitions): (&String, &Vec<i32>)| {
        OffsetFetchRequestTopic::default().with_name(topic_name(topic)).with_partition_indexes(partitions.clone())
    };
    let request = OffsetFetchRequest::default()
        .with_group_id(group_id(group))
        .with_topics(partitions.map(|partitions| partitions.iter().map(topic).collect()))
        .with_require_stable(partitions.is_some());
    let response = coordinator.call(FETCH_VERSIONS, &request).await?;
    Refusal::check(response.error_code, None)?;
    let mut committed = ByPartition::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            Refusal::check(partition.error_code, None)?;
            if partition.committed_offset >= 0 {
                committed.insert((topic.name.to_string(), partition.partition_index), partition.committed_offset);
            }
        }
    }
    Ok(committed)
}

/// All offsets that `group` has committed, from its current coordinator.
pub(in crate::cli) async fn all(session: &Session, group: &str) -> anyhow::Result<ByPartition<i64>> {
    session.retrying(async || fetch(&session.coordinator(group).await?, group, None).await).await
}

/// Commits `offsets`, each that of the next record to read. They are durable when this returns. Errors: the first refusal, of any
/// partition; the offsets of other partitions may have been committed.
pub(in crate::cli) async fn commit(
    coordinator: &BrokerClient,
    group: &str,
    identity: &Identity,
    offsets: &ByPartition<i64>,
) -> anyhow::Result<()> {
    let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
    for ((topic, partition), offset) in offsets {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(*partition)
            .with_committed_offset(*offset)
            .with_committed_metadata(Some(StrBytes::default()));
        topics.entry(topic).or_default().push(partition);
    }
    let topic = |(topic, partitions)| {
        OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(partitions)
    };
    let request = OffsetCommitRequest::default()
        .with_group_id(group_id(group))
        .with_generation_id_or_member_epoch(identity.generation_id)
        .with_member_id(identity.member_id.clone())
        .with_topics(topics.into_iter().map(topic).collect());
    let response = coordinator.call(COMMIT_VERSIONS, &request).await?;
    for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
        Refusal::check(partition.error_code, None)?;
    }
    Ok(())
}
