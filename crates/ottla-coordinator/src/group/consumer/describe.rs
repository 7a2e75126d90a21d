//! The views of a consumer group that ConsumerGroupDescribe and ListGroups return.

use std::sync::Arc;

use ottla_base::TopicId;

use super::ConsumerGroup;
use crate::group::classic::CONSUMER;
use crate::partitions::by_topic;
use crate::record::{ConsumerMember, CurrentAssignment};
use crate::{Assignor, ConsumerConfig, GroupState, ListedGroup, Topics};

/// A consumer group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumerGroup {
    /// Its state.
    pub state: GroupState,
    /// The group epoch.
    pub group_epoch: i32,
    /// The group epoch for which the target assignment was computed.
    pub assignment_epoch: i32,
    /// The assignor that most members prefer.
    pub assignor: Assignor,
    /// The members.
    pub members: Vec<DescribedConsumer>,
}

/// A member of a described consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumer {
    /// The member id.
    pub member_id: Arc<str>,
    /// The member epoch.
    pub member_epoch: i32,
    /// What the member has said of itself.
    pub member: Arc<ConsumerMember>,
    /// The partitions that it owns, including those that it has not finished revoking.
    pub assignment: Vec<DescribedPartitions>,
    /// The partitions that it is to have.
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
    /// The group as ListGroups returns it.
    pub(crate) fn list(&self, group_id: &Arc<str>) -> ListedGroup {
        let (group_id, protocol_type) = (group_id.clone(), CONSUMER.into());
        ListedGroup { group_id, group_type: "consumer", protocol_type, state: self.state() }
    }

    pub(crate) fn member_count(&self) -> usize {
        self.recorded.members.len()
    }

    /// The group as ConsumerGroupDescribe returns it. Topics that no longer exist are left out.
    pub(crate) fn describe(&self, topics: &dyn Topics, config: &ConsumerConfig) -> DescribedConsumerGroup {
        let topic =
            |(topic_id, indexes)| Some(DescribedPartitions { topic_id, topic: topics.name_of(topic_id)?, indexes });
        let member = |(member_id, member): (&Arc<str>, &Arc<ConsumerMember>)| DescribedConsumer {
            member_id: member_id.clone(),
            member_epoch: self.current(member_id).epoch,
            member: member.clone(),
            assignment: owned(self.current(member_id)).into_iter().filter_map(topic).collect(),
            target: by_topic(self.target(member_id)).into_iter().filter_map(topic).collect(),
        };
        DescribedConsumerGroup {
            state: self.state(),
            group_epoch: self.group_epoch().epoch,
            assignment_epoch: self.assignment_epoch(),
            assignor: self.assignor(config),
            members: self.recorded.members.iter().map(member).collect(),
        }
    }
}

fn owned(current: &CurrentAssignment) -> Vec<(TopicId, Vec<i32>)> {
    let mut partitions: Vec<_> = current.assigned.keys().chain(current.revoking.keys()).collect();
    partitions.sort_by_key(|(topic_id, _)| *topic_id);
    by_topic(partitions)
}
