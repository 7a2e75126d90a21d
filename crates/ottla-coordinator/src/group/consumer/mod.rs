//! [`ConsumerGroup`]: a group whose coordinator assigns the partitions, and moves them one member at a time (KIP-848).
//!
//! ```text
//!   a member or a topic changes ──► group epoch ──► the assignor ──► target assignment, with that epoch
//!
//!   each member, at its heartbeats:   gives up what its target lacks ──► gets the target's epoch ──► gets what others have given up
//!                                              Unrevoked                                         Unreleased ──► Stable
//! ```
//!
//! `assigned/` has the members and epochs. A heartbeat that changes nothing costs a few lookups, however large the group is.
//!
//! - `heartbeat.rs`: the request, and who may send it. `members.rs`: members come and change.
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

use ottla_base::{Instant, Offset};

pub(crate) use describe::described;
pub use describe::{DescribedConsumer, DescribedConsumerGroup, DescribedPartitions};
pub use heartbeat::{ConsumerHeartbeat, ConsumerReply};
pub(crate) use members::distinct;
pub(crate) use migration::upgrade;
pub(crate) use target::Hash;

use super::assigned::{AssignedGroup, Recorded};
use crate::record::{ConsumerMember, ConsumerRecord, ResolvedExpression};
use crate::{ConsumerConfig, GroupState, MemberMemory};
use index::Index;

/// A consumer group.
pub(crate) type ConsumerGroup = AssignedGroup<ConsumerMember, ConsumerState>;

/// The state that only a consumer group has.
#[derive(Debug, Default)]
pub(crate) struct ConsumerState {
    /// The recorded topics of each regular expression.
    expressions: BTreeMap<Arc<str>, ResolvedExpression>,
    index: Index,
    /// The time at which this node took the group over, unless the group began here.
    loaded_at: Option<Instant>,
    /// The offset of the metadata and the time at which each regular expression was last matched.
    matched_at: BTreeMap<Arc<str>, (Offset, Instant)>,
    /// The group epoch at which the group was found too large for a classic group's record.
    too_large_at: Option<i32>,
}

impl ConsumerGroup {
    /// Applies a record. The result depends only on the last record of each key, and not on their order.
    pub(crate) fn apply(&mut self, record: ConsumerRecord, offset: Offset) {
        self.end_offset = offset + 1;
        match record {
            ConsumerRecord::GroupEpoch(value) => self.recorded.group_epoch = value,
            ConsumerRecord::TargetEpoch(value) => self.recorded.target_epoch = value,
            ConsumerRecord::Member(member_id, value) => {
                self.checked_at = None;
                if value.is_none() {
                    self.end_timeouts(&member_id);
                }
                self.own.index.replace(&mut self.recorded.members, member_id, value);
                if self.is_empty() {
                    // As in a new group, the next member does not wait for the assignment interval.
                    self.assigned_at = None;
                }
            }
            ConsumerRecord::Target(id, value) => self.own.index.replace(&mut self.recorded.targets, id, value),
            ConsumerRecord::Current(id, value) => self.own.index.replace(&mut self.recorded.currents, id, value),
            ConsumerRecord::Topics((expression, value)) => {
                self.checked_at = None;
                self.own.matched_at.remove(&expression);
                self.own.index.replace(&mut self.own.expressions, expression, value);
            }
        }
    }

    /// The tombstones of all records.
    pub(crate) fn tombstones(&self) -> Vec<ConsumerRecord> {
        let expressions = self.own.expressions.keys().map(|text| ConsumerRecord::Topics((text.clone(), None)));
        let epochs = [ConsumerRecord::TargetEpoch(None), ConsumerRecord::GroupEpoch(None)];
        self.member_tombstones().chain(expressions).chain(epochs).collect()
    }

    /// True if the log has no record of the group any more.
    pub(crate) fn is_deleted(&self) -> bool {
        self.recorded == Recorded::default() && self.own.expressions.is_empty()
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

    /// True if every member has the partitions of the last target assignment, and no others.
    fn is_reconciled(&self) -> bool {
        self.own.index.stable_epochs.get(&self.assignment_epoch()) == self.recorded.members.len()
    }

    /// Takes over a group that was loaded from the log.
    pub(crate) fn on_loaded(&mut self, config: &ConsumerConfig, now: Instant) {
        self.own.loaded_at = Some(now);
        self.start_timeouts(config.session_timeout, now);
    }

    /// Takes the memory for what the group has now from `memory`.
    pub(crate) fn recharge(&mut self, memory: &MemberMemory) {
        self._charge = memory.charge(self.own.index.bytes);
    }

    /// Asserts that a group that was loaded from the log equals this one, and that no partition has two owners.
    #[cfg(test)]
    pub(crate) fn assert_same(&self, loaded: &ConsumerGroup) {
        self.assert_same_members(loaded);
        assert_eq!(self.own.expressions, loaded.own.expressions);
        assert_eq!(self.own.index, loaded.own.index);
        let held = self.recorded.currents.values().map(|current| current.assigned.len() + current.revoking.len());
        assert_eq!(held.sum::<usize>(), self.own.index.owners.len(), "a partition has one owner");
    }
}
