//! [`ConsumerGroup`]: a group whose coordinator assigns the partitions, and moves them one member at a time (KIP-848).
//!
//! ```text
//!   a member or a topic changes ──► group epoch ──► the assignor ──► target assignment, with that epoch
//!
//!   each member, at its heartbeats:   gives up what its target lacks ──► gets the target's epoch ──► gets what others have given up
//!                                              Unrevoked                                         Unreleased ──► Stable
//! ```
//!
//! All of that is recorded. The functions here return records, and only [`ConsumerGroup::apply`] changes what is recorded. A heartbeat that
//! changes nothing costs a few lookups, however large the group is.
//!
//! - `heartbeat.rs`: the request, and who may send it. `members.rs`: members come, change and go.
//! - `target.rs`: topics, and the target assignment. `reconcile.rs`: a member's way to its target.
//! - `classic_members.rs`: members that speak the classic protocol. `migration.rs`: a classic group becomes a consumer group, and back.
//!
//! Source: Kafka `ConsumerGroup`, `CurrentAssignmentBuilder` and the newer half of `GroupMetadataManager`.

mod classic_members;
mod describe;
mod heartbeat;
mod index;
mod members;
mod migration;
mod offsets;
mod reconcile;
mod target;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{Instant, Offset, Timestamp};

pub use describe::{DescribedConsumer, DescribedConsumerGroup, DescribedPartitions};
pub use heartbeat::{ConsumerHeartbeat, ConsumerReply};
pub(crate) use heartbeat::{JOIN_EPOCH, LEAVE_EPOCH, PAUSE_EPOCH};
pub(crate) use members::distinct;
pub(crate) use migration::upgrade;
pub(crate) use target::Hash;

use super::classic::{Charge, millis};
use crate::partitions::Partitions;
use crate::record::{
    ConsumerMember, ConsumerRecord, CurrentAssignment, GroupEpoch, Progress, ResolvedExpression, TargetEpoch,
};
use crate::runtime::Deadlines;
use crate::{ConsumerConfig, GroupState, MemberMemory};
use index::Index;

/// A consumer group.
#[derive(Debug, Default)]
pub(crate) struct ConsumerGroup {
    recorded: Recorded,
    index: Index,
    /// The offset after the group's last record, not counting those of its offsets.
    end_offset: Offset,
    /// The time at which each member is removed unless it is heard of before.
    sessions: Deadlines,
    /// The time by which a member must have given up partitions, or a classic one must have joined or synced.
    rebalances: Deadlines,
    /// The members that have not said yet that they read what they were told, each with the time until which that is awaited.
    unconfirmed: BTreeMap<Arc<str>, Instant>,
    /// The time at which this node took the group over, unless the group began here.
    loaded_at: Option<Instant>,
    /// The offset of the metadata with which the hash of the topics was last compared; `None` once subscriptions have changed.
    checked_at: Option<Offset>,
    /// The offset of the metadata and the time at which each regular expression was last matched.
    matched_at: BTreeMap<Arc<str>, (Offset, Instant)>,
    /// The time of the last attempt to assign.
    assigned_at: Option<Instant>,
    /// The group epoch at which the group was found too large for a classic group's record.
    too_large_at: Option<i32>,
    _charge: Charge,
}

/// The last value of each of a group's keys.
#[derive(Debug, Default, PartialEq, Eq)]
struct Recorded {
    group_epoch: Option<GroupEpoch>,
    target_epoch: Option<TargetEpoch>,
    members: BTreeMap<Arc<str>, Arc<ConsumerMember>>,
    targets: BTreeMap<Arc<str>, Partitions>,
    currents: BTreeMap<Arc<str>, CurrentAssignment>,
    expressions: BTreeMap<Arc<str>, ResolvedExpression>,
}

impl ConsumerGroup {
    /// Applies a record. The result depends only on the last record of each key, and not on their order.
    pub(crate) fn apply(&mut self, record: ConsumerRecord, offset: Offset) {
        self.end_offset = offset + 1;
        let (recorded, index) = (&mut self.recorded, &mut self.index);
        match record {
            ConsumerRecord::GroupEpoch(value) => recorded.group_epoch = value,
            ConsumerRecord::TargetEpoch(value) => recorded.target_epoch = value,
            ConsumerRecord::Member(member_id, value) => {
                self.checked_at = None;
                if value.is_none() {
                    self.sessions.set(&member_id, None);
                    self.rebalances.set(&member_id, None);
                    self.unconfirmed.remove(&member_id);
                }
                index.replace(&mut recorded.members, member_id, value);
                if recorded.members.is_empty() {
                    // As in a new group, the next member does not wait for the assignment interval.
                    self.assigned_at = None;
                }
            }
            ConsumerRecord::Target(member_id, value) => index.replace(&mut recorded.targets, member_id, value),
            ConsumerRecord::Current(member_id, value) => index.replace(&mut recorded.currents, member_id, value),
            ConsumerRecord::Expression(expression, value) => {
                self.checked_at = None;
                self.matched_at.remove(&expression);
                index.replace(&mut recorded.expressions, expression, value);
            }
        }
    }

    /// The tombstones of all records.
    pub(crate) fn tombstones(&self) -> Vec<ConsumerRecord> {
        let Recorded { members, targets, currents, expressions, .. } = &self.recorded;
        let currents = currents.keys().map(|member_id| ConsumerRecord::Current(member_id.clone(), None));
        let targets = targets.keys().map(|member_id| ConsumerRecord::Target(member_id.clone(), None));
        let members = members.keys().map(|member_id| ConsumerRecord::Member(member_id.clone(), None));
        let expressions = expressions.keys().map(|text| ConsumerRecord::Expression(text.clone(), None));
        let epochs = [ConsumerRecord::TargetEpoch(None), ConsumerRecord::GroupEpoch(None)];
        currents.chain(targets).chain(members).chain(expressions).chain(epochs).collect()
    }

    /// True if the log has no record of the group any more.
    pub(crate) fn is_deleted(&self) -> bool {
        self.recorded == Recorded::default()
    }

    /// The offset after the last record that the members' assignments depend on.
    pub(crate) fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// True if the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.recorded.members.is_empty()
    }

    /// The time at which the group lost its last member, if it has none.
    pub(crate) fn empty_since(&self) -> Option<Timestamp> {
        self.recorded.target_epoch.filter(|_| self.is_empty()).map(|target| target.timestamp)
    }

    /// Its state.
    pub(crate) fn state(&self) -> GroupState {
        if self.is_empty() {
            GroupState::Empty
        } else if self.is_assignment_stale() {
            GroupState::Assigning
        } else if self.is_reconciled() {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// The group epoch, with the hash of its topics.
    pub(crate) fn group_epoch(&self) -> GroupEpoch {
        self.recorded.group_epoch.unwrap_or_default()
    }

    fn assignment_epoch(&self) -> i32 {
        self.recorded.target_epoch.map_or(0, |target| target.epoch)
    }

    fn is_assignment_stale(&self) -> bool {
        self.group_epoch().epoch != self.assignment_epoch()
    }

    /// True if every member has the partitions of the last target assignment, and no others.
    fn is_reconciled(&self) -> bool {
        self.index.stable_epochs.get(&self.assignment_epoch()) == self.recorded.members.len()
    }

    /// The epoch after the group's. Epochs are only compared for equality, so they may begin anew.
    fn next_epoch(&self) -> GroupEpoch {
        let current = self.group_epoch();
        GroupEpoch { epoch: current.epoch.checked_add(1).unwrap_or(1), ..current }
    }

    /// Where a member stands. One that has just joined has epoch 0 and no partitions.
    fn current(&self, member_id: &str) -> &CurrentAssignment {
        const NEW: &CurrentAssignment = &CurrentAssignment {
            epoch: JOIN_EPOCH,
            previous_epoch: JOIN_EPOCH,
            progress: Progress::Stable,
            assigned: BTreeMap::new(),
            revoking: BTreeMap::new(),
        };
        self.recorded.currents.get(member_id).unwrap_or(NEW)
    }

    /// The partitions that a member is to have.
    fn target(&self, member_id: &str) -> &Partitions {
        const NONE: &Partitions = &Partitions::new();
        self.recorded.targets.get(member_id).unwrap_or(NONE)
    }

    /// Starts a member's session anew, if the group has the member.
    pub(crate) fn renew_session(&mut self, member_id: &str, config: &ConsumerConfig, now: Instant) {
        if let Some((member_id, member)) = self.recorded.members.get_key_value(member_id) {
            let timeout = member.classic.as_ref().map_or(config.session_timeout, |it| millis(it.session_timeout_ms));
            self.sessions.set(member_id, Some(now + timeout));
        }
    }

    /// Gives a member its rebalance timeout from `since` on; with `None` it has done what it had to.
    pub(crate) fn time_rebalance(&mut self, member_id: &str, since: Option<Instant>) {
        if let Some((member_id, member)) = self.recorded.members.get_key_value(member_id) {
            self.rebalances.set(member_id, since.map(|since| since + millis(member.rebalance_timeout_ms)));
        }
    }

    /// Takes over a group that was loaded from the log.
    pub(crate) fn on_loaded(&mut self, config: &ConsumerConfig, now: Instant) {
        self.loaded_at = Some(now);
        self.start_timeouts(config, now);
    }

    /// Gives every member its full timeouts, because this node does not know when it was last heard of.
    pub(crate) fn start_timeouts(&mut self, config: &ConsumerConfig, now: Instant) {
        for member_id in self.recorded.members.keys().cloned().collect::<Vec<_>>() {
            self.renew_session(&member_id, config, now);
            let is_revoking = !self.current(&member_id).revoking.is_empty();
            self.time_rebalance(&member_id, is_revoking.then_some(now));
        }
    }

    /// The earliest time at which a member is to be removed.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.sessions.next().into_iter().chain(self.rebalances.next()).min()
    }

    /// The members whose time is up.
    pub(crate) fn overdue(&self, now: Instant) -> Vec<Arc<str>> {
        self.sessions.due(now).chain(self.rebalances.due(now)).cloned().collect()
    }

    /// Takes the memory for what the group has now from `memory`.
    pub(crate) fn recharge(&mut self, memory: &MemberMemory) {
        self._charge = memory.charge(self.index.bytes);
    }

    /// Asserts that a group that was loaded from the log equals this one, and that no partition has two owners.
    #[cfg(test)]
    pub(crate) fn assert_same(&self, loaded: &ConsumerGroup) {
        assert_eq!(self.recorded, loaded.recorded);
        assert_eq!(self.index, loaded.index);
        let held = self.recorded.currents.values().map(|current| current.assigned.len() + current.revoking.len());
        assert_eq!(held.sum::<usize>(), self.index.owners.len(), "a partition has one owner");
        assert!(self.recorded.members.keys().all(|member_id| self.sessions.has(member_id)), "a member has a session");
    }
}
