//! [`AssignedGroup`]: the members and epochs of a group whose coordinator computes the assignment: a consumer, share or streams group.
//!
//! ```text
//!   a member or a topic changes ──► group epoch ──► the assignor ──► target assignment, with that epoch ──► each member's current one
//! ```
//!
//! All of that is recorded. The functions here return records, and only the `apply` of each kind changes what is recorded.
//!
//! - `heartbeat.rs`: the epochs and checks of a request. `members.rs`: members pause and leave. `timeouts.rs`: their deadlines.
//! - `target.rs`: the time and the records of a new target assignment.

mod heartbeat;
mod members;
mod target;
mod timeouts;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{Instant, Offset, Timestamp};

pub(crate) use heartbeat::{JOIN_EPOCH, LEAVE_EPOCH, PAUSE_EPOCH, check_request, is_blank};

use super::classic::Charge;
use crate::record::{CurrentAssignment, GroupEpoch, GroupMember, Progress, TargetEpoch};
use crate::runtime::Deadlines;

/// A group with members of type `M`. `S` is the state that only its kind has.
#[derive(Debug, Default)]
pub(crate) struct AssignedGroup<M: GroupMember, S> {
    pub(super) recorded: Recorded<M>,
    pub(super) own: S,
    /// The offset after the group's last record, not counting those of its offsets.
    pub(super) end_offset: Offset,
    /// The time at which each member is removed unless it is heard of before.
    sessions: Deadlines,
    /// The time by which a member must have given up partitions or tasks, or a classic one must have joined or synced.
    pub(super) rebalances: Deadlines,
    /// The members that have not said yet that they have what they were told, each with the time until which that is awaited.
    pub(super) unconfirmed: BTreeMap<Arc<str>, Instant>,
    /// The offset of the metadata with which the subscribed topics were last compared; `None` once subscriptions have changed.
    pub(super) checked_at: Option<Offset>,
    /// The time of the last attempt to assign.
    pub(super) assigned_at: Option<Instant>,
    /// The assignments of a member that has no record of them, which are empty.
    unrecorded: (M::Target, CurrentAssignment<M::Held>),
    pub(super) _charge: Charge,
}

/// The last value of each of a group's keys, except those about its topics.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Recorded<M: GroupMember> {
    pub(super) group_epoch: Option<GroupEpoch>,
    pub(super) target_epoch: Option<TargetEpoch>,
    pub(super) members: BTreeMap<Arc<str>, Arc<M>>,
    pub(super) targets: BTreeMap<Arc<str>, M::Target>,
    pub(super) currents: BTreeMap<Arc<str>, CurrentAssignment<M::Held>>,
}

impl<M: GroupMember, S> AssignedGroup<M, S> {
    /// The offset after the last record that the members' assignments depend on.
    pub(crate) fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// True if the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.recorded.members.is_empty()
    }

    pub(crate) fn member_count(&self) -> usize {
        self.recorded.members.len()
    }

    /// The time at which the group lost its last member, if it has none.
    pub(crate) fn empty_since(&self) -> Option<Timestamp> {
        self.recorded.target_epoch.filter(|_| self.is_empty()).map(|target| target.timestamp)
    }

    /// The group epoch, with the facts that it stands for.
    pub(crate) fn group_epoch(&self) -> GroupEpoch {
        self.recorded.group_epoch.unwrap_or(GroupEpoch::new(M::FIRST_GROUP_EPOCH, 0))
    }

    /// The epoch after the group's. Epochs are only compared for equality, so they may begin anew.
    pub(super) fn next_epoch(&self) -> GroupEpoch {
        let current = self.group_epoch();
        GroupEpoch { epoch: current.epoch.checked_add(1).unwrap_or(1), ..current }
    }

    /// The group epoch for which the target assignment was computed.
    pub(super) fn assignment_epoch(&self) -> i32 {
        self.recorded.target_epoch.map_or(M::FIRST_TARGET_EPOCH, |target| target.epoch)
    }

    /// The assignment epoch that clients see. An empty group has nothing to assign, so its assignment is up to date.
    pub(super) fn described_assignment_epoch(&self) -> i32 {
        if self.is_empty() { self.group_epoch().epoch } else { self.assignment_epoch() }
    }

    pub(super) fn is_assignment_stale(&self) -> bool {
        self.group_epoch().epoch != self.assignment_epoch()
    }

    pub(crate) fn member(&self, member_id: &str) -> Option<&Arc<M>> {
        self.recorded.members.get(member_id)
    }

    /// The partitions or tasks that a member is to have.
    pub(super) fn target(&self, member_id: &str) -> &M::Target {
        self.recorded.targets.get(member_id).unwrap_or(&self.unrecorded.0)
    }

    /// The position of a member. One that has just joined has epoch 0 and holds nothing.
    pub(super) fn current(&self, member_id: &str) -> &CurrentAssignment<M::Held> {
        self.recorded.currents.get(member_id).unwrap_or(&self.unrecorded.1)
    }

    /// True if the member has its part of the last target assignment, and nothing else.
    pub(super) fn has_arrived(&self, member_id: &str) -> bool {
        let current = self.current(member_id);
        current.progress == Progress::Stable && current.epoch == self.assignment_epoch()
    }

    /// Asserts that a group that was loaded from the log has the same members and epochs as this one.
    #[cfg(test)]
    pub(super) fn assert_same_members(&self, loaded: &Self) {
        assert_eq!(self.recorded, loaded.recorded);
        assert!(self.recorded.members.keys().all(|member_id| self.sessions.has(member_id)), "a member has a session");
    }
}

/// Replaces or removes a member's entry in `map`, and keeps `bytes`, the sum of the entries' sizes, up to date.
pub(super) fn replace<T>(
    bytes: &mut usize,
    map: &mut BTreeMap<Arc<str>, T>,
    member_id: Arc<str>,
    value: Option<T>,
    size: impl Fn(&str, &T) -> usize,
) {
    let size = |value: Option<&T>| value.map_or(0, |value| size(&member_id, value));
    *bytes = *bytes + size(value.as_ref()) - size(map.get(&member_id));
    match value {
        Some(value) => map.insert(member_id, value),
        None => map.remove(&member_id),
    };
}
