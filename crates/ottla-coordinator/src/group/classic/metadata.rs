//! Conversion of a settled [`ClassicGroup`] to the [`GroupMetadata`] of its record, and back.

use std::sync::Arc;

use ottla_base::Instant;

use super::member_memory::Charge;
use super::{ClassicGroup, Context, Effects, Member, Phase, Protocol};
use crate::record::{GroupMetadata, MemberMetadata};

impl ClassicGroup {
    /// The record of a settled group.
    pub(crate) fn metadata(&self) -> GroupMetadata {
        debug_assert!(self.is_settled(), "only a settled group is recorded");
        GroupMetadata {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation_id: self.generation_id,
            protocol_name: self.protocol_name.clone(),
            leader: self.leader.clone(),
            state_timestamp: self.state_timestamp,
            members: self.members.iter().map(|(member_id, member)| self.member_metadata(member_id, member)).collect(),
        }
    }

    /// The members with all their protocols, in any phase of the group.
    pub(crate) fn migrating_members(&self) -> Vec<(MemberMetadata, Arc<[Protocol]>)> {
        self.members.iter().map(|(id, member)| (self.member_metadata(id, member), member.protocols.clone())).collect()
    }

    /// A member with the subscription of the chosen protocol. During a rebalance it may lack that one, and then its first counts.
    fn member_metadata(&self, member_id: &Arc<str>, member: &Member) -> MemberMetadata {
        let chosen = self.protocol_name.as_deref().and_then(|name| member.metadata(name));
        MemberMetadata {
            member_id: member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms: member.session_timeout_ms,
            subscription: chosen.unwrap_or(&member.protocols[0].metadata).clone(),
            assignment: member.assignment.clone(),
        }
    }

    /// The group that a record describes. Its members' sessions count as expired until [`ClassicGroup::on_loaded`] renews them.
    pub(crate) fn from_metadata(value: GroupMetadata) -> ClassicGroup {
        let protocol_name = value.protocol_name.clone().unwrap_or_default();
        let mut group = ClassicGroup {
            phase: if value.members.is_empty() { Phase::Empty } else { Phase::Stable },
            state_timestamp: value.state_timestamp,
            protocol_type: Some(value.protocol_type).filter(|protocol_type| !protocol_type.is_empty()),
            protocol_name: value.protocol_name,
            generation_id: value.generation_id,
            leader: value.leader,
            ..ClassicGroup::default()
        };
        for member in value.members {
            if let Some(instance_id) = &member.group_instance_id {
                group.static_members.insert(instance_id.clone(), member.member_id.clone());
            }
            let protocols = [Protocol { name: protocol_name.clone(), metadata: member.subscription }];
            let loaded = Member {
                group_instance_id: member.group_instance_id,
                client_id: member.client_id,
                client_host: member.client_host,
                rebalance_timeout_ms: member.rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout_ms,
                protocols: protocols.into(),
                assignment: member.assignment,
                is_new: false,
                session_deadline: Instant::default(),
                awaiting_join: None,
                awaiting_sync: None,
                charge: Charge::default(),
            };
            group.members.insert(member.member_id, Arc::new(loaded));
        }
        group
    }

    /// Gives every member of a loaded group a full session, because this node does not know when it was last heard of. If the group has
    /// more members than `group.max.size` now allows, it rebalances, and the last members to rejoin lose their places.
    /// It also rebalances if it was recorded without a leader, as by a downgrade that left partitions unassigned.
    pub(crate) fn on_loaded(&mut self, context: Context<'_>) {
        for member in self.members_mut() {
            member.renew_session(context.now.monotonic);
            member.recharge(&context.config.member_memory);
        }
        let lacks_leader = self.leader.is_none() && !self.members.is_empty();
        if lacks_leader {
            self.leader = self.members.keys().next().cloned();
        }
        if lacks_leader || self.members.len() > context.config.members_max {
            let mut effects = Effects::default();
            self.prepare_rebalance(context, &mut effects);
            assert!(!effects.persist && effects.completions.is_empty(), "nobody of a loaded group is parked");
        }
    }
}
