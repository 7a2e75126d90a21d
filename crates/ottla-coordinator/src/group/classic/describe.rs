//! The views of a group that DescribeGroups and ListGroups return.

use std::sync::Arc;

use bytes::Bytes;

use super::{ClassicGroup, Member, Phase};

/// The state of a group, by Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{}", self.as_str())]
pub enum GroupState {
    /// The group has no members, but may have offsets.
    Empty,
    /// Members are joining.
    PreparingRebalance,
    /// The leader is computing the assignment.
    CompletingRebalance,
    /// A consumer group has changed, and its coordinator has not assigned the partitions anew yet.
    Assigning,
    /// Members of a consumer group are giving up partitions, or waiting for some.
    Reconciling,
    /// Topics of a streams group are missing, or have the wrong number of partitions.
    NotReady,
    /// Every member has its assignment.
    Stable,
    /// A share group is deleted, but not all its queues yet. DescribeGroups below version 6 also reports this if there is no such group.
    Dead,
}

impl GroupState {
    /// The name of the state in Kafka's protocol.
    pub fn as_str(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Assigning => "Assigning",
            GroupState::Reconciling => "Reconciling",
            GroupState::NotReady => "NotReady",
            GroupState::Stable => "Stable",
            GroupState::Dead => "Dead",
        }
    }
}

/// A group as ListGroups returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedGroup {
    /// The group id.
    pub group_id: Arc<str>,
    /// Kafka's name of the group's type: `classic`, `consumer`, `share` or `streams`.
    pub group_type: &'static str,
    /// The protocol type; empty for a group that only commits offsets.
    pub protocol_type: Arc<str>,
    /// Its state.
    pub state: GroupState,
}

/// A group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedGroup {
    /// Its state.
    pub state: GroupState,
    /// The protocol type; empty for a group that only commits offsets.
    pub protocol_type: Arc<str>,
    /// The chosen protocol if the group is stable; else empty.
    pub protocol_name: Arc<str>,
    /// The members.
    pub members: Vec<DescribedMember>,
}

/// A member of a described group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// The member id.
    pub member_id: Arc<str>,
    /// The `group.instance.id` of a static member.
    pub group_instance_id: Option<Arc<str>>,
    /// The client's `client.id`.
    pub client_id: Arc<str>,
    /// The address of the client.
    pub client_host: Arc<str>,
    /// The metadata that the member sent for the chosen protocol if the group is stable; else empty.
    pub metadata: Bytes,
    /// The assignment that the leader computed for the member.
    pub assignment: Bytes,
}

impl ClassicGroup {
    /// Its state.
    pub(crate) fn state(&self) -> GroupState {
        match self.phase {
            Phase::Empty => GroupState::Empty,
            Phase::PreparingRebalance(_) => GroupState::PreparingRebalance,
            Phase::CompletingRebalance => GroupState::CompletingRebalance,
            Phase::Stable => GroupState::Stable,
        }
    }

    /// The group as ListGroups returns it.
    pub(crate) fn list(&self, group_id: &Arc<str>) -> ListedGroup {
        let protocol_type = self.protocol_type.clone().unwrap_or_default();
        ListedGroup { group_id: group_id.clone(), group_type: "classic", protocol_type, state: self.state() }
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    /// The group as DescribeGroups returns it.
    pub(crate) fn describe(&self) -> DescribedGroup {
        let protocol_name = self.protocol_name.clone().filter(|_| self.phase == Phase::Stable).unwrap_or_default();
        let member = |(member_id, member): (&Arc<str>, &Arc<Member>)| DescribedMember {
            member_id: member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            metadata: member.metadata(&protocol_name).cloned().unwrap_or_default(),
            assignment: member.assignment.clone(),
        };
        DescribedGroup {
            state: self.state(),
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            members: self.members.iter().map(member).collect(),
            protocol_name,
        }
    }
}
