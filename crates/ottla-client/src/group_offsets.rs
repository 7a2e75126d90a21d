//! Fetches and commits the offsets of groups.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_protocol::consumer::Partitions;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest, StrBytes};

use crate::offsets::EpochOffset;
use crate::{BrokerClient, Rejection, Result, group_id, topic_name};

/// From the first version that can return all offsets of a group to the last that is about a single group.
const FETCH_VERSIONS: RangeInclusive<i16> = 2..=7;

/// From the first version that brokers still serve to the last before the newer group protocol.
const COMMIT_VERSIONS: RangeInclusive<i16> = 2..=8;

/// A value for each partition, by topic and partition.
pub type ByPartition<T> = BTreeMap<(String, i32), T>;

/// The identity of the member that commits offsets.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The generation of the group.
    pub generation_id: i32,
    /// The id that the coordinator assigned to the member.
    pub member_id: StrBytes,
}

impl Identity {
    /// The identity of a client that is not a member. The coordinator accepts it only if the group has no members.
    pub fn of_no_member() -> Identity {
        Identity { generation_id: -1, member_id: StrBytes::default() }
    }
}

/// The offsets that `group` has committed for `partitions`, or for all partitions if that is `None`. Partitions without a committed offset
/// are left out.
///
/// A request for named partitions requires stable offsets: it fails with `UNSTABLE_OFFSET_COMMIT` while a transaction is about to change
/// them. A request for all partitions does not, because it would never succeed in a group that always has a transaction open.
pub async fn fetch(
    coordinator: &BrokerClient,
    group: &str,
    partitions: Option<&Partitions>,
) -> Result<ByPartition<EpochOffset>> {
    let topic = |(topic, partitions): (&String, &Vec<i32>)| {
        OffsetFetchRequestTopic::default().with_name(topic_name(topic)).with_partition_indexes(partitions.clone())
    };
    let request = OffsetFetchRequest::default()
        .with_group_id(group_id(group))
        .with_topics(partitions.map(|partitions| partitions.iter().map(topic).collect()))
        .with_require_stable(partitions.is_some());
    let response = coordinator.call(FETCH_VERSIONS, &request).await?;
    Rejection::check(response.error_code, None)?;
    let mut committed = ByPartition::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            Rejection::check(partition.error_code, None)?;
            if partition.committed_offset >= 0 {
                let offset = EpochOffset::from_wire(partition.committed_offset, partition.committed_leader_epoch);
                committed.insert((topic.name.to_string(), partition.partition_index), offset);
            }
        }
    }
    Ok(committed)
}

/// Commits `offsets`, each that of the next record to read, with the leader epoch of the record before it. They are durable when this
/// returns. Errors: the first rejection, of any partition; the offsets of other partitions may have been committed.
pub async fn commit(
    coordinator: &BrokerClient,
    group: &str,
    identity: &Identity,
    offsets: &ByPartition<EpochOffset>,
) -> Result<()> {
    let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
    for ((topic, partition), EpochOffset { offset, leader_epoch }) in offsets {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(*partition)
            .with_committed_offset(*offset)
            .with_committed_leader_epoch(leader_epoch.unwrap_or(-1))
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
        Rejection::check(partition.error_code, None)?;
    }
    Ok(())
}
