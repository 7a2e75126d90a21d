//! JoinGroup: the request [`JoinGroup`] asks for a place in the next generation, and [`JoinedGroup`] is the response.
//!
//! Source: Kafka `GroupMetadataManager.classicGroupJoinToClassicGroup`; KIP-345 (static members), KIP-394 (a member id is required),
//! KIP-814 (static leaders skip the assignment).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::member::size_in_memory;
use super::{ClassicGroup, Context, Effects, Member, PendingMember, Phase, Protocol};
use crate::group::shard::Ticket;
use crate::record::STRING_LEN_MAX;
use crate::{Config, Error};

/// Time for which a new member's join may stay parked: the member cannot send heartbeats, and its client may be gone without the broker
/// noticing.
const NEW_MEMBER_JOIN_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Number of allotted member ids of one group that may wait for their members. Kafka has no such bound.
const PENDING_MEMBERS_MAX: usize = 10_000;

/// Number of protocols that a member may name, since each is looked up among those of every other member. Kafka has no such bound, and
/// clients name a handful.
const PROTOCOLS_MAX: usize = 100;

/// A JoinGroup request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinGroup {
    /// The group.
    pub group_id: String,
    /// The member id that the coordinator allotted, or empty.
    pub member_id: String,
    /// The `group.instance.id` of a static member (KIP-345).
    pub group_instance_id: Option<String>,
    /// The request's client id; empty if it has none.
    pub client_id: String,
    /// The address of the client.
    pub client_host: String,
    /// The time that the member may be silent before it is removed.
    pub session_timeout_ms: i32,
    /// The time that the member may take to join a rebalance. Version 0 has no such field and means the session timeout.
    pub rebalance_timeout_ms: i32,
    /// The protocol type, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The protocols, the preferred first. Their metadata is copied.
    pub protocols: Vec<Protocol>,
    /// True from version 4 on: a new dynamic member first gets a member id, with which it joins again (KIP-394).
    pub requires_known_member_id: bool,
    /// True from version 9 on: a static leader that restarts may be told to keep the current assignment (KIP-814).
    pub can_skip_assignment: bool,
}

/// The response to a join, which tells a member of its generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedGroup {
    /// The member's id.
    pub member_id: Arc<str>,
    /// The generation.
    pub generation_id: i32,
    /// The protocol type, such as `consumer` or `connect`.
    pub protocol_type: Option<Arc<str>>,
    /// The protocol that was chosen.
    pub protocol_name: Option<Arc<str>>,
    /// The member id of the leader, which computes the assignment.
    pub leader: Arc<str>,
    /// All members if this one is the leader, which computes the assignment or may look at them; else empty.
    pub members: Vec<JoinedMember>,
    /// True if the leader is to keep the current assignment instead of computing a new one.
    pub skip_assignment: bool,
}

/// A member, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// The member id.
    pub member_id: Arc<str>,
    /// The `group.instance.id` of a static member.
    pub group_instance_id: Option<Arc<str>>,
    /// The metadata that the member sent for the chosen protocol.
    pub metadata: Bytes,
}

impl JoinGroup {
    /// Checks the request as far as that does not depend on the group. Errors: `EmptyGroupId`, `InvalidSessionTimeout`,
    /// `InconsistentProtocol`, `FieldTooLong`.
    pub(crate) fn check(&self, config: &Config) -> Result<(), Error> {
        if self.group_id.is_empty() {
            return Err(Error::EmptyGroupId);
        }
        if !(config.session_timeout_min..=config.session_timeout_max)
            .contains(&super::member::millis(self.session_timeout_ms))
        {
            return Err(Error::InvalidSessionTimeout { session_timeout_ms: self.session_timeout_ms });
        }
        if self.protocols.len() > PROTOCOLS_MAX {
            return Err(Error::InconsistentProtocol);
        }
        // A member id is a client id or a group instance id with a UUID, and must fit too.
        let instance_id = self.group_instance_id.as_deref().unwrap_or_default();
        let fields = [
            ("group id", self.group_id.len()),
            ("group instance id", instance_id.len() + 64),
            ("client id", self.client_id.len() + 64),
            ("client host", self.client_host.len()),
            ("protocol type", self.protocol_type.len()),
        ];
        let protocols = self.protocols.iter().map(|protocol| ("protocol name", protocol.name.len()));
        match fields.into_iter().chain(protocols).find(|(_, len)| *len > STRING_LEN_MAX) {
            Some((field, _)) => Err(Error::FieldTooLong { field }),
            None => Ok(()),
        }
    }

    /// The memory that a member takes for the request.
    fn size_in_memory(&self) -> usize {
        size_in_memory(&self.client_id, self.group_instance_id.as_deref(), &self.protocols)
    }

    /// A copy of the protocols that does not share the request's buffer.
    pub(crate) fn copy_protocols(&self) -> Arc<[Protocol]> {
        let copy =
            |own: &Protocol| Protocol { name: own.name.clone(), metadata: Bytes::copy_from_slice(&own.metadata) };
        self.protocols.iter().map(copy).collect()
    }
}

impl ClassicGroup {
    /// Handles a join. `new_member_id` is the id for a member that has none yet. An error leaves the group unchanged; otherwise `ticket` is
    /// parked, or among the completions.
    pub(crate) fn join(
        &mut self,
        request: &JoinGroup,
        new_member_id: Arc<str>,
        ticket: Ticket,
        context: Context<'_>,
        effects: &mut Effects,
    ) -> Result<(), Error> {
        let known = self.member_of(request);
        if !self.has_room_for(known, context.config) {
            // A member that rejoins too late for the last place is removed.
            self.remove_member(&request.member_id, effects);
            effects.complete_join(ticket, Err(Error::GroupFull));
            self.complete_join_if_all_joined(context, effects);
            return Ok(());
        }
        if !self.supports(request) {
            return Err(Error::InconsistentProtocol);
        }
        let replaced = known.map_or(0, Member::size_in_memory);
        context.config.member_memory.check([request.size_in_memory()], replaced)?;
        match &request.group_instance_id {
            _ if !request.member_id.is_empty() => self.rejoin(request, ticket, context, effects),
            Some(instance_id) => {
                match self.static_members.get(instance_id.as_str()).cloned() {
                    Some(holder) => self.replace_static(request, &holder, new_member_id, ticket, context, effects),
                    None => self.add_member(request, new_member_id, ticket, context, effects),
                }
                Ok(())
            }
            None if request.requires_known_member_id => {
                self.allot_member_id(request, new_member_id, ticket, context, effects)
            }
            None => {
                self.add_member(request, new_member_id, ticket, context, effects);
                Ok(())
            }
        }
    }

    /// The member that has sent the request. A static member that has restarted does not know its id.
    fn member_of(&self, request: &JoinGroup) -> Option<&Member> {
        let member_id = match &request.group_instance_id {
            Some(instance_id) if request.member_id.is_empty() => &**self.static_members.get(instance_id.as_str())?,
            _ => request.member_id.as_str(),
        };
        self.members.get(member_id).map(Arc::as_ref)
    }

    /// True if the group has a place for `member`, which is `None` if it is new. While a rebalance is prepared, only the members that have
    /// joined it count, so that the last to rejoin are left out.
    fn has_room_for(&self, member: Option<&Member>, config: &Config) -> bool {
        match self.phase {
            Phase::Empty => true,
            Phase::PreparingRebalance(_) => {
                let has_joined = member.is_some_and(|member| member.awaiting_join.is_some());
                has_joined || self.joined_count() < config.members_max
            }
            Phase::CompletingRebalance | Phase::Stable => member.is_some() || self.members.len() < config.members_max,
        }
    }

    fn allot_member_id(
        &mut self,
        request: &JoinGroup,
        member_id: Arc<str>,
        ticket: Ticket,
        context: Context<'_>,
        effects: &mut Effects,
    ) -> Result<(), Error> {
        if self.pending_members.len() >= PENDING_MEMBERS_MAX {
            return Err(Error::GroupFull);
        }
        effects.complete_join(ticket, Err(Error::MemberIdRequired { member_id: member_id.to_string() }));
        let deadline = context.now.monotonic + super::member::millis(request.session_timeout_ms);
        let _charge = context.config.member_memory.charge(size_in_memory(&member_id, None, &[]));
        self.pending_members.insert(member_id, PendingMember { deadline, _charge });
        Ok(())
    }

    fn add_member(
        &mut self,
        request: &JoinGroup,
        member_id: Arc<str>,
        ticket: Ticket,
        context: Context<'_>,
        effects: &mut Effects,
    ) {
        if let Phase::PreparingRebalance(phase) = &mut self.phase {
            phase.on_member_added();
        }
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.as_str().into());
        }
        self.leader.get_or_insert_with(|| member_id.clone());
        self.pending_members.remove(&member_id);
        let mut member = Member::of(request, context.now.monotonic + NEW_MEMBER_JOIN_TIMEOUT);
        member.recharge(&context.config.member_memory);
        member.park_join(ticket, effects);
        if let Some(instance_id) = &member.group_instance_id {
            self.static_members.insert(instance_id.clone(), member_id.clone());
        }
        self.members.insert(member_id, Arc::new(member));
        self.rebalance(context, effects);
    }

    fn rejoin(
        &mut self,
        request: &JoinGroup,
        ticket: Ticket,
        context: Context<'_>,
        effects: &mut Effects,
    ) -> Result<(), Error> {
        let member_id = request.member_id.as_str();
        if self.pending_members.contains_key(member_id) {
            // Ids are allotted to dynamic members only.
            if request.group_instance_id.is_some() {
                return Err(Error::UnknownMember);
            }
            self.add_member(request, member_id.into(), ticket, context, effects);
            return Ok(());
        }
        self.check_member(member_id, request.group_instance_id.as_deref())?;
        let is_unchanged = *self.members[member_id].protocols == *request.protocols;
        let takes_part_already = match self.phase {
            Phase::Empty | Phase::PreparingRebalance(_) => false,
            // The response to its join was lost.
            Phase::CompletingRebalance => is_unchanged,
            // The leader rejoins for reasons that the broker does not see, such as new partitions.
            Phase::Stable => is_unchanged && !self.is_leader(member_id),
        };
        if takes_part_already {
            let joined = self.joined(member_id, self.is_leader(member_id));
            effects.complete_join(ticket, Ok(joined));
        } else {
            self.update_member(member_id, request, context);
            self.member_mut(member_id).park_join(ticket, effects);
            self.rebalance(context, effects);
        }
        Ok(())
    }

    pub(super) fn update_member(&mut self, member_id: &str, request: &JoinGroup, context: Context<'_>) {
        let protocols = request.copy_protocols();
        let member = self.member_mut(member_id);
        member.protocols = protocols;
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        member.session_timeout_ms = request.session_timeout_ms;
        member.recharge(&context.config.member_memory);
    }

    /// The response that tells `member_id` of the current generation.
    pub(super) fn joined(&self, member_id: &str, with_members: bool) -> JoinedGroup {
        let protocol_name = self.protocol_name.clone().unwrap_or_default();
        let describe = |(id, member): (&Arc<str>, &Arc<Member>)| JoinedMember {
            member_id: id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            metadata: member.metadata(&protocol_name).cloned().unwrap_or_default(),
        };
        JoinedGroup {
            member_id: member_id.into(),
            generation_id: self.generation_id,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol_name.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            members: if with_members { self.members.iter().map(describe).collect() } else { Vec::new() },
            skip_assignment: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Now;
    use crate::testing::{config, joining};
    use ottla_base::{Instant, Timestamp};

    #[test]
    fn join_allots_a_bounded_number_of_member_ids() {
        let now = Now { monotonic: Instant::default(), wall: Timestamp(0) };
        let context = Context { config: &config(), now };
        let mut group = ClassicGroup::new(now);
        let mut ask = |member: usize| {
            let (member_id, mut effects) = (format!("m{member}").into(), Effects::default());
            group.join(&joining("", &["range"]), member_id, Ticket(0), context, &mut effects)
        };
        assert!((0..PENDING_MEMBERS_MAX).all(|member| ask(member) == Ok(())));
        assert_eq!(ask(PENDING_MEMBERS_MAX), Err(Error::GroupFull));
    }
}
