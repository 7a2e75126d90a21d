//! The view of a consumer group that ConsumerGroupDescribe returns. That of a share group has the same types.

use std::sync::Arc;

use ottla_base::TopicId;

use super::ConsumerGroup;
use crate::partitions::by_topic;
use crate::record::{ConsumerMember, CurrentAssignment, Held};
use crate::{ConsumerConfig, GroupState, Topics};

/// A consumer or share group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumerGroup<M = ConsumerMember> {
    /// Its state.
    pub state: GroupState,
    /// The group epoch.
    pub group_epoch: i32,
    /// The group epoch for which the target assignment was computed.
    pub assignment_epoch: i32,
    /// The name of the assignor.
    pub assignor: &'static str,
    /// The members.
    pub members: Vec<DescribedConsumer<M>>,
}

/// A member of a described consumer or share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumer<M = ConsumerMember> {
    /// The member id.
    pub member_id: Arc<str>,
    /// The member epoch.
    pub member_epoch: i32,
    /// What the member has said of itself.
    pub member: Arc<M>,
    /// The partitions that it owns, including those that it has not finished revoking.
    pub assignment: Vec<DescribedPartitions>,
    /// The partitions that it is to have; none in a share group, whose description has no field for them.
    pub target: Vec<DescribedPartitions>,
}

/// Partitions of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedPartitions {
    /// The topic's id.
    pub topic_id: TopicId,
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partitions' indexes in ascending order, except that those being revoked come last, as in Kafka.
    pub indexes: Vec<i32>,
}

impl ConsumerGroup {
    /// The group as ConsumerGroupDescribe returns it.
    pub(crate) fn describe(&self, topics: &dyn Topics, config: &ConsumerConfig) -> DescribedConsumerGroup {
        let member = |(member_id, member): (&Arc<str>, &Arc<ConsumerMember>)| DescribedConsumer {
            member_id: member_id.clone(),
            member_epoch: self.current(member_id).epoch,
            member: member.clone(),
            assignment: described(owned(self.current(member_id)), topics),
            target: described(by_topic(self.target(member_id)), topics),
        };
        DescribedConsumerGroup {
            state: self.state(),
            group_epoch: self.group_epoch().epoch,
            assignment_epoch: self.described_assignment_epoch(),
            assignor: self.assignor(config).name(),
            members: self.recorded.members.iter().map(member).collect(),
        }
    }
}

/// Adds the names of the topics. Those that no longer exist are left out.
pub(crate) fn described(partitions: Vec<(TopicId, Vec<i32>)>, topics: &dyn Topics) -> Vec<DescribedPartitions> {
    let topic = |(topic_id, indexes)| Some(DescribedPartitions { topic_id, topic: topics.name_of(topic_id)?, indexes });
    partitions.into_iter().filter_map(topic).collect()
}

fn owned(current: &CurrentAssignment<Held>) -> Vec<(TopicId, Vec<i32>)> {
    let mut partitions: Vec<_> = current.assigned.keys().chain(current.revoking.keys()).collect();
    partitions.sort_by_key(|(topic_id, _)| *topic_id);
    by_topic(partitions)
}
