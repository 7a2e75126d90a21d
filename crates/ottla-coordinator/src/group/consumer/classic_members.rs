//! Members of a consumer group that speak the classic protocol.
//!
//! Such a member's generation is its member epoch, and it is never the leader. A heartbeat tells it to join whenever it can take a step
//! towards its target. The join says what it reads and takes the step, without waiting for other members, and the sync returns the result.

use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Instant;
use ottla_protocol::consumer::{Assignment, Subscription};

use super::ConsumerGroup;
use super::members::distinct;
use crate::group::assigned::JOIN_EPOCH;
use crate::group::classic::CONSUMER;
use crate::partitions::Partitions;
use crate::record::{ClassicMember, ConsumerMember, Progress};
use crate::{ConsumerConfig, Error, JoinGroup, JoinedGroup, LeavingMember, SyncGroup, SyncedGroup, Topics};

impl ConsumerGroup {
    /// Checks that the group accepts a join, before the member gets an id. Errors: `InconsistentProtocol`, `GroupFull`.
    pub(crate) fn admit(&self, request: &JoinGroup, config: &ConsumerConfig) -> Result<(), Error> {
        if !config.may_upgrade && !config.may_downgrade {
            return Err(Error::InconsistentProtocol);
        }
        let is_new =
            self.member(&request.member_id).is_none() && self.holder_of(request.group_instance_id.as_deref()).is_none();
        if is_new && self.member_count() >= config.members_max {
            return Err(Error::GroupFull);
        }
        // The classic members must be able to go on as a classic group.
        let is_common = request.protocols.iter().any(|protocol| self.is_common(&protocol.name));
        if is_common && request.protocol_type == CONSUMER { Ok(()) } else { Err(Error::InconsistentProtocol) }
    }

    /// Checks an admitted join. Returns the member that it describes, and the partitions that this reads. Errors:
    /// `UnknownMember`, `FencedInstance`, `InconsistentProtocol`.
    pub(crate) fn check_join(
        &self,
        request: &JoinGroup,
        topics: &dyn Topics,
    ) -> Result<(ConsumerMember, Partitions), Error> {
        if !request.member_id.is_empty() && request.group_instance_id.is_some() {
            self.find_member(&request.member_id, request.group_instance_id.as_deref())?;
        }
        let subscription = request.protocols.first().and_then(|it| Subscription::decode(&it.metadata).ok());
        let subscription = subscription.ok_or(Error::InconsistentProtocol)?;
        let classic =
            ClassicMember { session_timeout_ms: request.session_timeout_ms, protocols: request.copy_protocols() };
        let member = ConsumerMember {
            instance_id: request.group_instance_id.as_deref().map(Arc::from),
            rack_id: subscription.rack_id,
            client_id: request.client_id.as_str().into(),
            client_host: request.client_host.as_str().into(),
            topics: distinct(subscription.topics),
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            classic: Some(classic),
            ..ConsumerMember::default()
        };
        Ok((member, topics.identify(&subscription.owned)))
    }

    /// True if all classic members support the protocol.
    pub(super) fn is_common(&self, protocol: &str) -> bool {
        self.own.index.protocols.get(protocol) == self.own.index.classic_count
    }

    /// The response to the join of a member.
    pub(crate) fn joined(&self, member_id: Arc<str>, request: &JoinGroup) -> JoinedGroup {
        JoinedGroup {
            // The successor of a stopped static member has no epoch until it takes a step.
            generation_id: self.current(&member_id).epoch.max(JOIN_EPOCH),
            member_id,
            protocol_type: Some(CONSUMER.into()),
            protocol_name: request.protocols.first().map(|protocol| protocol.name.clone()),
            leader: Arc::default(),
            members: Vec::new(),
            skip_assignment: false,
        }
    }

    /// Checks the sender of a heartbeat or a sync. Errors: `UnknownMember`, `FencedInstance`, `IllegalGeneration`.
    pub(crate) fn check_generation(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation_id: i32,
    ) -> Result<&ClassicMember, Error> {
        let classic = self.find_member(member_id, instance_id)?.classic.as_ref().ok_or(Error::UnknownMember)?;
        self.check_epoch(member_id, generation_id).map(|()| classic)
    }

    /// The response to a sync. Errors: as [`ConsumerGroup::check_generation`], `InconsistentProtocol`, `RebalanceInProgress`.
    pub(crate) fn sync(&self, request: &SyncGroup, topics: &dyn Topics) -> Result<SyncedGroup, Error> {
        let member_id = request.member_id.as_str();
        let classic = self.check_generation(member_id, request.group_instance_id.as_deref(), request.generation_id)?;
        let is_known = |name: &str| classic.protocols.iter().any(|protocol| *protocol.name == *name);
        if request.protocol_type.as_deref().is_some_and(|it| it != CONSUMER)
            || !request.protocol_name.as_deref().is_none_or(is_known)
        {
            return Err(Error::InconsistentProtocol);
        }
        // A member that has to give up partitions learns here which ones, and then joins again by itself.
        let current = self.current(member_id);
        if current.epoch != self.assignment_epoch() && current.progress != Progress::Unrevoked {
            return Err(Error::RebalanceInProgress);
        }
        Ok(SyncedGroup {
            protocol_type: request.protocol_type.as_deref().map(Arc::from),
            protocol_name: request.protocol_name.as_deref().map(Arc::from),
            assignment: self.classic_assignment(member_id, classic, topics),
        })
    }

    /// A member's partitions, in the version of its subscription.
    pub(super) fn classic_assignment(&self, member_id: &str, classic: &ClassicMember, topics: &dyn Topics) -> Bytes {
        let version = Subscription::decode(&classic.protocols[0].metadata).map_or(0, |it| it.version);
        Assignment::encode(version, &topics.name(self.current(member_id).assigned.keys()))
    }

    /// The response to a heartbeat. Errors: `RebalanceInProgress` if the member is to join, for which it has its rebalance timeout.
    pub(crate) fn call_to_join(&mut self, member_id: &str, now: Instant) -> Result<(), Error> {
        let current = self.current(member_id);
        let can_step = match current.progress {
            _ if current.epoch != self.assignment_epoch() => true,
            Progress::Stable => false,
            Progress::Unrevoked => true,
            Progress::Unreleased => !self.awaits_release(member_id),
        };
        if can_step && !self.rebalances.has(member_id) {
            self.time_rebalance(member_id, Some(now));
        }
        if can_step { Err(Error::RebalanceInProgress) } else { Ok(()) }
    }

    /// The id of a member that LeaveGroup names. It may be of either protocol, because administrators remove members in this way. Errors:
    /// `UnknownMember`, `FencedInstance`.
    pub(crate) fn find_leaving(&self, leaving: &LeavingMember) -> Result<Arc<str>, Error> {
        let instance_id = leaving.group_instance_id.as_deref();
        match leaving.member_id.as_str() {
            "" => self.holder_of(instance_id).cloned().ok_or(Error::UnknownMember),
            member_id => self.find_member(member_id, instance_id).map(|_| member_id.into()),
        }
    }
}
