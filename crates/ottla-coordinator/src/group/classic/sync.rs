//! SyncGroup: the leader sends the assignment, and the other members wait for theirs. A sync renews the session, even if it is late or
//! repeated.
//!
//! Source: Kafka `classicGroupSyncToClassicGroup`; for the renewal of the session `GroupCoordinator.doSyncGroup` of Kafka 3.

use std::sync::Arc;

use bytes::Bytes;

use super::{ClassicGroup, Context, Effects, Phase};
use crate::Error;
use crate::group::shard::Ticket;

/// A SyncGroup request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncGroup {
    /// The group.
    pub group_id: String,
    /// The member.
    pub member_id: String,
    /// The `group.instance.id` of a static member.
    pub group_instance_id: Option<String>,
    /// The generation that the member has joined.
    pub generation_id: i32,
    /// The protocol type that the member expects, from version 5 on (KIP-559).
    pub protocol_type: Option<String>,
    /// The protocol that the member expects, from version 5 on.
    pub protocol_name: Option<String>,
    /// The leader's assignment for each member id; the bytes are copied. A member that is left out gets an empty assignment.
    pub assignments: Vec<(String, Bytes)>,
}

/// The response to a sync: a member's assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncedGroup {
    /// The protocol type, such as `consumer` or `connect`.
    pub protocol_type: Option<Arc<str>>,
    /// The protocol.
    pub protocol_name: Option<Arc<str>>,
    /// The assignment that the leader computed for the member.
    pub assignment: Bytes,
}

impl ClassicGroup {
    /// Handles a sync. An error leaves the group unchanged; otherwise `ticket` is parked, or among the completions.
    pub(crate) fn sync(
        &mut self,
        request: &SyncGroup,
        ticket: Ticket,
        context: Context<'_>,
        effects: &mut Effects,
    ) -> Result<(), Error> {
        let member_id = request.member_id.as_str();
        self.check_generation(member_id, request.group_instance_id.as_deref(), request.generation_id)?;
        let protocol_name = request.protocol_name.as_deref();
        let is_inherited = protocol_name.is_some_and(|name| self.is_inherited_protocol(member_id, name));
        if differs(request.protocol_type.as_deref(), self.protocol_type.as_deref())
            || (differs(protocol_name, self.protocol_name.as_deref()) && !is_inherited)
        {
            return Err(Error::InconsistentProtocol);
        }
        match self.phase {
            Phase::Empty => Err(Error::UnknownMember),
            Phase::PreparingRebalance(_) => Err(Error::RebalanceInProgress),
            Phase::CompletingRebalance => {
                if self.is_leader(member_id) {
                    let sizes = request.assignments.iter().map(|(_, assignment)| assignment.len());
                    let replaced = self.members.values().map(|member| member.assignment.len()).sum();
                    context.config.member_memory.check(sizes, replaced)?;
                }
                self.member_mut(member_id).park_sync(ticket, effects);
                self.remove_pending_sync(member_id);
                if self.is_leader(member_id) {
                    self.assign(request, context, effects);
                }
                Ok(())
            }
            Phase::Stable => {
                self.remove_pending_sync(member_id);
                self.member_mut(member_id).renew_session(context.now.monotonic);
                let mut synced = self.synced(member_id);
                if is_inherited {
                    synced.protocol_name = protocol_name.map(Arc::from);
                }
                effects.complete_sync(ticket, Ok(synced));
                Ok(())
            }
        }
    }

    /// Stores the leader's assignments, makes the group stable, and completes the parked syncs.
    fn assign(&mut self, request: &SyncGroup, context: Context<'_>, effects: &mut Effects) {
        for member in self.members_mut() {
            member.assignment = Bytes::new();
        }
        for (member_id, assignment) in &request.assignments {
            if self.members.contains_key(member_id.as_str()) {
                self.member_mut(member_id).assignment = Bytes::copy_from_slice(assignment);
            }
        }
        self.members_mut().for_each(|member| member.recharge(&context.config.member_memory));
        self.phase = Phase::Stable;
        self.state_timestamp = Some(context.now.wall);
        effects.persist = true;
        let member_ids: Vec<_> = self.members.keys().cloned().collect();
        for member_id in member_ids {
            if let Some(ticket) = self.member_mut(&member_id).awaiting_sync.take() {
                effects.complete_sync(ticket, Ok(self.synced(&member_id)));
                self.member_mut(&member_id).renew_session(context.now.monotonic);
            }
        }
    }

    fn synced(&self, member_id: &str) -> SyncedGroup {
        SyncedGroup {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            assignment: self.members[member_id].assignment.clone(),
        }
    }
}

/// True if both are present and differ.
fn differs(expected: Option<&str>, own: Option<&str>) -> bool {
    expected.zip(own).is_some_and(|(expected, own)| expected != own)
}
