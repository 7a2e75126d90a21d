//! StreamsGroupHeartbeat: the request [`StreamsHeartbeat`], and the check of its sender.

use std::sync::Arc;

use super::{StreamsGroup, validation};
use crate::Error;
use crate::group::assigned::{JOIN_EPOCH, PAUSE_EPOCH, check_request, is_blank};
use crate::record::{Endpoint, StreamsMember, Topology};
use crate::tasks::{TaskOffsets, Tasks};

/// A StreamsGroupHeartbeat request. A field that is `None` has not changed since the member's last one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsHeartbeat {
    /// The group, which is the `application.id`.
    pub group_id: String,
    /// The id that the member has chosen.
    pub member_id: Arc<str>,
    /// The member's epoch; 0 to join, -1 to leave, -2 for a static member that will be back.
    pub member_epoch: i32,
    /// The epoch of the [`Endpoints`](super::Endpoints) that the member has.
    pub endpoints_epoch: i32,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The client's `client.rack`.
    pub rack_id: Option<Arc<str>>,
    /// The request's client id; empty if it has none.
    pub client_id: Arc<str>,
    /// The address of the client.
    pub client_host: Arc<str>,
    /// The time that the member may take to give up tasks.
    pub rebalance_timeout_ms: Option<i32>,
    /// The topology, which a member sends when it joins. The caller has checked the names of its topics.
    pub topology: Option<Arc<Topology>>,
    /// The tasks that the member runs.
    pub owned: Option<Tasks>,
    /// The id of the member's process. It counts only in a join, because the member's tasks depend on it.
    pub process_id: Option<Arc<str>>,
    /// The address for interactive queries.
    pub endpoint: Option<Endpoint>,
    /// The names and values of the client's tags.
    pub client_tags: Option<Vec<(Arc<str>, Arc<str>)>>,
    /// See [`ChangelogOffsets::offsets`].
    pub task_offsets: Option<TaskOffsets>,
    /// See [`ChangelogOffsets::end_offsets`].
    pub task_end_offsets: Option<TaskOffsets>,
    /// True if all members are to shut down.
    pub requests_shutdown: bool,
}

/// A member's report of the state that it has, which is not recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangelogOffsets {
    /// The offsets up to which it has the state of tasks, also of those that it does not run.
    pub offsets: TaskOffsets,
    /// The ends of the changelogs.
    pub end_offsets: TaskOffsets,
}

impl StreamsHeartbeat {
    /// Checks the request as far as that does not depend on the group. Errors: `InvalidHeartbeat`, `FieldTooLong`, `InvalidTopology`.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let joins = self.member_epoch == JOIN_EPOCH;
        let flaws = [
            (is_blank(&self.member_id), "the member id is empty"),
            (is_blank(&self.group_id), "the group id is empty"),
            (self.instance_id.as_deref().is_some_and(is_blank), "the instance id is empty"),
            (self.rack_id.as_deref().is_some_and(is_blank), "the rack id is empty"),
            (joins && self.rebalance_timeout_ms.is_none(), "a member that joins needs a rebalance timeout"),
            (joins && self.owned.as_ref().is_none_or(|it| !it.is_empty()), "a member joins with empty lists of tasks"),
            (joins != self.topology.is_some(), "a member sends its topology when it joins, and only then"),
            (
                self.member_epoch == PAUSE_EPOCH && self.instance_id.is_none(),
                "only a static member leaves with epoch -2",
            ),
            (self.member_epoch < PAUSE_EPOCH, "the member epoch is below -2"),
        ];

        let optional = [&self.instance_id, &self.rack_id, &self.process_id].into_iter().flatten();
        let tags = self.client_tags.iter().flatten().flat_map(|(name, value)| [name, value]);
        let texts = optional.chain(tags).chain(self.endpoint.as_ref().map(|endpoint| &endpoint.host));
        let lengths = texts.chain([&self.member_id, &self.client_id, &self.client_host]).map(|text| text.len());
        check_request(&flaws, lengths.chain([self.group_id.len()]))?;

        self.topology.as_deref().map_or(Ok(()), validation::check)
    }

    /// The member as it is after this request. One that joins keeps nothing of `known`.
    pub(super) fn member(&self, known: Option<&StreamsMember>) -> StreamsMember {
        let joining = || StreamsMember {
            topology_epoch: self.topology.as_ref().map_or(0, |topology| topology.epoch),
            process_id: self.process_id.clone().unwrap_or_else(|| self.member_id.clone()),
            ..StreamsMember::default()
        };
        let known = known.filter(|_| self.member_epoch != JOIN_EPOCH).cloned().unwrap_or_else(joining);
        StreamsMember {
            instance_id: self.instance_id.clone().or(known.instance_id),
            rack_id: self.rack_id.clone().or(known.rack_id),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms.unwrap_or(known.rebalance_timeout_ms),
            endpoint: self.endpoint.clone().or(known.endpoint),
            client_tags: self.client_tags.clone().unwrap_or(known.client_tags),
            ..known
        }
    }
}

impl StreamsGroup {
    /// Checks the sender of a heartbeat. Errors: `UnreleasedInstance` if it joins; else `UnknownMember`, `FencedInstance`,
    /// `FencedMemberEpoch`.
    pub(crate) fn check_sender(&self, request: &StreamsHeartbeat) -> Result<(), Error> {
        let predecessor = self.predecessor(request);
        if request.member_epoch == JOIN_EPOCH {
            let running = predecessor.filter(|holder| self.current(holder).epoch != PAUSE_EPOCH);
            return running.map_or(Ok(()), |_| Err(Error::UnreleasedInstance));
        }
        if predecessor.is_some() {
            return Err(Error::FencedInstance);
        }
        let member = self.recorded.members.get(&request.member_id).ok_or(Error::UnknownMember)?;
        if request.instance_id.is_some() && request.instance_id != member.instance_id {
            return Err(Error::UnknownMember);
        }

        let current = self.current(&request.member_id);
        let holds = |task| current.assigned.contains_key(task) || current.revoking.contains_key(task);
        let has_missed_response = || {
            request.member_epoch == current.previous_epoch
                && current.epoch != PAUSE_EPOCH
                && request.owned.as_ref().is_none_or(|owned| owned.keys().all(holds))
        };
        if request.member_epoch < 0 || request.member_epoch == current.epoch || has_missed_response() {
            Ok(())
        } else {
            Err(Error::FencedMemberEpoch { current: current.epoch })
        }
    }

    /// The other member that has the sender's group instance id.
    pub(super) fn predecessor(&self, request: &StreamsHeartbeat) -> Option<&Arc<str>> {
        let has_id = |member: &StreamsMember| member.instance_id == request.instance_id;
        let is_own = self.recorded.members.get(&request.member_id).is_some_and(|member| has_id(member));
        if request.instance_id.is_none() || is_own {
            return None;
        }
        self.recorded.members.iter().find(|(_, member)| has_id(member)).map(|(member_id, _)| member_id)
    }
}
