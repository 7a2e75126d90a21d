//! Describes a group with its lag.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use super::{GroupType, Member};
use crate::offsets::OffsetSpec;
use crate::partition::by_topic;
use crate::queues::ShareOffset;
use crate::reports::{Delay, LagPoint};
use crate::{Admin, ByPartition, Result, TopicPartition};

/// A group with its members and its lag.
#[derive(Debug, Serialize, JsonSchema)]
pub struct GroupDescription {
    /// The group's id.
    pub group: String,
    /// Kafka's name of the group's state.
    pub state: String,
    /// The rebalance protocol.
    pub group_type: GroupType,
    /// `consumer`, or the type of other members, such as `connect`.
    pub protocol_type: String,
    /// The protocol that the members agreed on: for consumers, the assignor.
    pub protocol: String,
    /// The sum over all partitions; if the lag of one is unknown, a lower bound, and `None` instead of 0.
    pub lag: Option<i64>,
    /// The lag in time, in the worst partition. Only Ottla's brokers report it.
    #[serde(flatten)]
    pub delay: Delay,
    /// The lag at each change, as long as the coordinator remembers it.
    #[serde(skip)]
    pub history: Vec<LagPoint>,
    /// The partitions that are assigned or have a committed offset, sorted.
    pub partitions: Vec<PartitionLag>,
    /// The members, sorted by id.
    pub members: Vec<Member>,
    /// The reason for which a streams group runs no task, with its remedy.
    #[serde(skip)]
    pub obstacle: Option<String>,
}

/// The progress of a group in one partition.
#[derive(Debug, Serialize, JsonSchema)]
pub struct PartitionLag {
    /// The partition.
    #[serde(flatten)]
    pub name: TopicPartition,
    /// `None` if the group has committed no offset. In a share group it is the start offset, before which all records are finished.
    pub committed_offset: Option<i64>,
    /// The high watermark; `None` if the leader is unavailable.
    pub end_offset: Option<i64>,
    /// The distance between the two offsets, if both are known. In a share group it is the number of unfinished records that are due.
    pub lag: Option<i64>,
    /// The lag in time.
    #[serde(flatten)]
    pub delay: Delay,
    /// The member to which the partition is assigned; `None` in a share group.
    pub member_id: Option<String>,
}

impl Admin {
    /// Describes a group. One of an unknown type has [`GroupType::Other`] and no members. Errors:
    /// [`Error::UnknownGroup`](crate::Error::UnknownGroup).
    pub async fn describe_group(&self, group: &str) -> Result<GroupDescription> {
        let mut membership = self.group_membership(group).await?;
        if membership.is_dead() {
            membership.state = self.group(group).await?.state;
            membership.group_type = GroupType::Other;
        }
        let mut partitions = match membership.group_type {
            GroupType::Share => self.share_group_lag(group).await?,
            _ => self.group_lag(group, &membership.members).await?,
        };
        let report = self.group_report(group).await.unwrap_or_default();
        let measured = report.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|(partition, lag)| (TopicPartition::new(&topic.topic, *partition), *lag))
        });
        let measured = ByPartition::from_iter(measured);
        for partition in &mut partitions {
            let Some(lag) = measured.get(&partition.name) else { continue };
            partition.delay = Delay::from(*lag);
            partition.lag = partition.lag.map(|offsets| offsets - lag.markers.min(offsets.max(0)));
            // Without a leader, the coordinator may still have a replica.
            partition.lag = partition.lag.or(lag.known_records().filter(|_| partition.committed_offset.is_some()));
        }
        let delay = match membership.group_type {
            GroupType::Share => self.share_group_delay(group).await,
            _ => report.lag().map(Delay::from),
        };
        Ok(GroupDescription {
            group: group.to_owned(),
            state: membership.state,
            group_type: membership.group_type,
            protocol_type: membership.protocol_type,
            protocol: membership.protocol,
            lag: total_lag(&partitions),
            delay: delay.unwrap_or_default(),
            history: report.history.into_iter().map(LagPoint::from).collect(),
            partitions,
            members: membership.members,
            obstacle: membership.obstacle,
        })
    }

    /// The lag of `group` in each partition that is assigned to one of its `members` or has a committed offset, sorted.
    pub async fn group_lag(&self, group: &str, members: &[Member]) -> Result<Vec<PartitionLag>> {
        let committed = self.committed_offsets(group).await?;
        let mut names: BTreeSet<TopicPartition> = committed.keys().cloned().collect();
        for (topic, partitions) in members.iter().flat_map(|member| &member.partitions) {
            names.extend(partitions.iter().map(|partition| TopicPartition::new(topic, *partition)));
        }
        let ends = self.available_offsets(&by_topic(&names), OffsetSpec::Latest).await?;
        let partition = |name: TopicPartition| {
            let (committed_offset, end_offset) = (committed.get(&name).copied(), ends.get(&name).copied());
            // A truncated log may end before the committed offset.
            let lag = end_offset.zip(committed_offset).map(|(end, committed)| (end - committed).max(0));
            let member_id = members.iter().find(|member| member.owns(&name)).map(|member| member.member_id.clone());
            PartitionLag { name, committed_offset, end_offset, lag, delay: Delay::default(), member_id }
        };
        Ok(names.into_iter().map(partition).collect())
    }

    async fn share_group_lag(&self, group: &str) -> Result<Vec<PartitionLag>> {
        let offsets = self.share_offsets(group).await?;
        let ends = self.available_offsets(&by_topic(offsets.iter().map(|it| &it.name)), OffsetSpec::Latest).await?;
        let partition = |ShareOffset { name, start_offset, lag, .. }| {
            let end_offset = ends.get(&name).copied();
            PartitionLag {
                name,
                committed_offset: start_offset,
                end_offset,
                lag,
                delay: Delay::default(),
                member_id: None,
            }
        };
        Ok(offsets.into_iter().map(partition).collect())
    }
}

impl PartitionLag {
    /// The one of `members` to which the partition is assigned.
    pub fn owner<'a>(&self, members: &'a [Member]) -> Option<&'a Member> {
        members.iter().find(|member| Some(&member.member_id) == self.member_id.as_ref())
    }
}

/// The sum that the coordinator reports, unless it is 0 although a partition may have unread records.
fn total_lag(partitions: &[PartitionLag]) -> Option<i64> {
    let sum = partitions.iter().filter_map(|partition| partition.lag).sum();
    // Most clients commit nothing for a partition that has never had a record.
    let is_complete = partitions.iter().all(|partition| partition.lag.is_some() || partition.end_offset == Some(0));
    (is_complete || sum > 0).then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_without_a_lag_hides_no_other_and_does_not_pass_for_read() {
        let partition = |lag, end_offset| {
            let name = TopicPartition::new("t", 0);
            PartitionLag { name, committed_offset: None, end_offset, lag, delay: Delay::default(), member_id: None }
        };
        let total = |lag, other_end| total_lag(&[partition(Some(lag), Some(9)), partition(None, other_end)]);
        assert_eq!([total(3, None), total(3, Some(5)), total(0, Some(0))], [Some(3), Some(3), Some(0)]);
        assert_eq!([total(0, None), total(0, Some(5))], [None, None]);
    }
}
