//! ConsumerGroupHeartbeat: the request [`ConsumerHeartbeat`], the check of its sender, and the response [`ConsumerReply`].

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Instant;

use super::ConsumerGroup;
use super::members::distinct;
use crate::group::assigned::{JOIN_EPOCH, PAUSE_EPOCH, check_request, is_blank};
use crate::partitions::Partitions;
use crate::record::ConsumerMember;
use crate::{ConsumerConfig, Error};

/// A ConsumerGroupHeartbeat request. What is `None` has not changed since the member's last one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerHeartbeat {
    /// The group.
    pub group_id: String,
    /// The member. Before version 1, a member joins without an id and gets one.
    pub member_id: String,
    /// True from version 1 on: members choose their ids themselves (KIP-1082).
    pub requires_member_id: bool,
    /// The member's epoch; 0 to join, -1 to leave, -2 for a static member that will be back.
    pub member_epoch: i32,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// The client's `client.rack`.
    pub rack_id: Option<String>,
    /// The request's client id; empty if it has none.
    pub client_id: String,
    /// The address of the client.
    pub client_host: String,
    /// The time that the member may take to give up partitions.
    pub rebalance_timeout_ms: Option<i32>,
    /// The names of the topics that the member subscribes to.
    pub topics: Option<Vec<String>>,
    /// A regular expression for further topics, which the caller has found valid; empty for none.
    pub expression: Option<String>,
    /// The name of the assignor that the member prefers.
    pub assignor: Option<String>,
    /// The partitions that the member reads.
    pub owned: Option<Partitions>,
}

/// The response to a [`ConsumerHeartbeat`], or to a [`ShareHeartbeat`](crate::ShareHeartbeat).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerReply {
    /// The member's id.
    pub member_id: Arc<str>,
    /// The member's epoch.
    pub member_epoch: i32,
    /// The time until the member's next heartbeat; zero if it has left.
    pub heartbeat_interval: Duration,
    /// The partitions that the member may read, unless it has confirmed them.
    pub assignment: Option<Partitions>,
}

impl ConsumerHeartbeat {
    /// Checks the request as far as that does not depend on the group. Errors: `InvalidHeartbeat`, `FieldTooLong`, `UnsupportedAssignor`.
    pub(crate) fn check(&self, config: &ConsumerConfig) -> Result<(), Error> {
        let joins = self.member_epoch == JOIN_EPOCH;
        let flaws = [
            (is_blank(&self.member_id) && (self.requires_member_id || !joins), "the member id is empty"),
            (is_blank(&self.group_id), "the group id is empty"),
            (self.instance_id.as_deref().is_some_and(is_blank), "the instance id is empty"),
            (self.rack_id.as_deref().is_some_and(is_blank), "the rack id is empty"),
            (joins && self.rebalance_timeout_ms.is_none(), "a member that joins needs a rebalance timeout"),
            (
                joins && self.owned.as_ref().is_none_or(|it| !it.is_empty()),
                "a member joins with an empty list of partitions",
            ),
            (joins && self.topics.is_none() && self.expression.is_none(), "a member that joins needs a subscription"),
            (
                self.member_epoch == PAUSE_EPOCH && self.instance_id.is_none(),
                "only a static member leaves with epoch -2",
            ),
            (self.member_epoch < PAUSE_EPOCH, "the member epoch is below -2"),
        ];
        let ids = [&self.group_id, &self.member_id, &self.client_id, &self.client_host];
        let optional = [&self.instance_id, &self.rack_id, &self.expression, &self.assignor].into_iter().flatten();
        check_request(&flaws, optional.chain(ids).chain(self.topics.iter().flatten()).map(String::len))?;
        match &self.assignor {
            Some(name) if config.assignors.iter().all(|assignor| assignor.name() != name) => {
                let supported: Vec<_> = config.assignors.iter().map(|assignor| assignor.name()).collect();
                Err(Error::UnsupportedAssignor { name: name.clone(), supported: supported.join(", ") })
            }
            _ => Ok(()),
        }
    }

    /// True if the member says everything, as it does when it joins and after an error. It then wants to hear everything.
    pub(crate) fn is_full(&self) -> bool {
        let has_subscription = self.topics.is_some() || self.expression.is_some();
        self.rebalance_timeout_ms.is_some() && has_subscription && self.owned.is_some()
    }

    /// The member as it is after this request. One that joins keeps nothing of `known`.
    pub(crate) fn member(&self, known: Option<&ConsumerMember>) -> ConsumerMember {
        let known = known.filter(|_| self.member_epoch != JOIN_EPOCH).cloned().unwrap_or_default();
        let text = |text: &Option<String>| text.as_deref().map(Arc::<str>::from);
        ConsumerMember {
            instance_id: text(&self.instance_id).or(known.instance_id),
            rack_id: text(&self.rack_id).or(known.rack_id),
            client_id: self.client_id.as_str().into(),
            client_host: self.client_host.as_str().into(),
            topics: self
                .topics
                .as_ref()
                .map_or(known.topics, |it| distinct(it.iter().map(|name| name.as_str().into()))),
            expression: text(&self.expression).or(known.expression).filter(|expression| !expression.is_empty()),
            rebalance_timeout_ms: self.rebalance_timeout_ms.unwrap_or(known.rebalance_timeout_ms),
            assignor: text(&self.assignor).or(known.assignor),
            classic: None,
        }
    }
}

impl ConsumerGroup {
    /// Checks the sender of a heartbeat. Errors: `UnreleasedInstance` if it joins; else `UnknownMember`, `FencedInstance`,
    /// `FencedMemberEpoch`.
    pub(crate) fn check_sender(&self, request: &ConsumerHeartbeat) -> Result<(), Error> {
        let (member_id, instance_id) = (request.member_id.as_str(), request.instance_id.as_deref());
        if request.member_epoch == JOIN_EPOCH {
            // A classic member does not say that it stops, so its successor takes its place as in a classic group.
            let is_running = |holder: &&Arc<str>| {
                ***holder != *member_id && !self.is_classic(holder) && self.current(holder).epoch != PAUSE_EPOCH
            };
            return self.holder_of(instance_id).filter(is_running).map_or(Ok(()), |_| Err(Error::UnreleasedInstance));
        }
        if self.find_member(member_id, instance_id)?.classic.is_some() {
            return Err(Error::UnknownMember);
        }
        let current = self.current(member_id);
        let has_missed_response = || {
            let holds = |it| current.assigned.contains_key(it) || current.revoking.contains_key(it);
            (current.previous_epoch..current.epoch).contains(&request.member_epoch)
                && current.epoch != PAUSE_EPOCH
                && request.owned.as_ref().is_none_or(|owned| owned.iter().all(holds))
        };
        if request.member_epoch < 0 || request.member_epoch == current.epoch || has_missed_response() {
            Ok(())
        } else {
            Err(Error::FencedMemberEpoch { current: current.epoch })
        }
    }

    /// The response to a member's heartbeat. Its interval is never shortened to speed up a rebalance: librdkafka takes it as the timeout of
    /// the next heartbeat, whose response may queue behind slow commits.
    ///
    /// The assignment is repeated until the member has confirmed it, because librdkafka does not ask for it after a timeout. A new
    /// coordinator does not know what was confirmed, and repeats it to every member for the length of a session.
    pub(crate) fn reply(
        &self,
        member_id: Arc<str>,
        is_told: bool,
        config: &ConsumerConfig,
        now: Instant,
    ) -> ConsumerReply {
        let current = self.current(&member_id);
        let is_unconfirmed = self.unconfirmed.contains_key(&member_id) || !current.revoking.is_empty();
        let is_new_here = self.own.loaded_at.is_some_and(|loaded_at| now < loaded_at + config.session_timeout);
        let assignment = (is_told || is_unconfirmed || is_new_here).then(|| current.assigned.keys().copied().collect());
        ConsumerReply {
            member_id,
            member_epoch: current.epoch,
            heartbeat_interval: config.heartbeat_interval,
            assignment,
        }
    }
}
