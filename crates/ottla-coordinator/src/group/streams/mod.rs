//! [`StreamsGroup`]: the threads of a Kafka Streams application, among which the coordinator assigns tasks (KIP-1071).
//!
//! ```text
//!   the first member's topology + the topics ──► layout: the tasks, and the internal topics that are missing
//! ```
//!
//! Members reach their targets as those of a consumer group do. A task is active in one member at most, and a process holds it once at
//! most, in either role. `assigned/` has the members and epochs.
//!
//! - `heartbeat.rs`: the request, and the check of its sender. `reply.rs`: the response. `members.rs`: members come and change.
//! - `validation.rs`: the topologies that are accepted. `layout.rs`: their tasks and partitions.
//! - `target.rs`, `assignor.rs`: the target assignment. `reconcile.rs`: a member's way to it.
//! - `endpoints.rs`: the directory for interactive queries. `sizes.rs`: the memory of it all.
//!
//! Source: Kafka `StreamsGroup`, `InternalTopicManager` and `GroupMetadataManager.streamsGroupHeartbeat`.

pub(crate) mod assignor;
mod describe;
mod endpoints;
mod heartbeat;
mod layout;
mod members;
mod offsets;
mod reconcile;
mod reply;
mod sizes;
mod target;
mod validation;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{Instant, Offset};

pub use describe::{DescribedStreamsGroup, DescribedStreamsMember};
pub use endpoints::{EndpointPartitions, Endpoints};
pub use heartbeat::{ChangelogOffsets, StreamsHeartbeat};
use layout::Layout;
pub use reply::{StatusCode, StreamsReply, StreamsStatus};
use sizes::{Size as _, entry_bytes};

use super::assigned::{AssignedGroup, Recorded, replace};
use crate::record::{CurrentTasks, StreamsMember, StreamsRecord, Topology};
use crate::tasks::{Role, Task};
use crate::{GroupState, MemberMemory};

/// A streams group.
pub(crate) type StreamsGroup = AssignedGroup<StreamsMember, StreamsState>;

/// The state that only a streams group has.
#[derive(Debug, Default)]
pub(crate) struct StreamsState {
    /// The recorded topology.
    topology: Option<Arc<Topology>>,
    /// The members that may be running each task. It follows from the current assignments.
    holders: BTreeMap<Task, BTreeMap<Arc<str>, Role>>,
    /// The last offsets that each member has reported to this node.
    changelog_offsets: BTreeMap<Arc<str>, ChangelogOffsets>,
    /// The layout, and the offset of the metadata with which it was last compared.
    layout: Option<(Layout, Offset)>,
    /// The directory for interactive queries, unless a change has outdated it.
    endpoints: Option<Arc<Endpoints>>,
    /// The time until which a group that was empty waits for more members.
    delayed_until: Option<Instant>,
    /// The first member that has asked all to shut down. As in Kafka, a failover forgets it.
    shutdown_by: Option<Arc<str>>,
    /// The memory of the records and of `changelog_offsets`.
    bytes: usize,
}

impl StreamsGroup {
    /// Applies a record. The result depends only on the last record of each key, and not on their order.
    pub(crate) fn apply(&mut self, record: StreamsRecord, offset: Offset) {
        self.end_offset = offset + 1;
        self.own.endpoints = None;
        match record {
            StreamsRecord::GroupEpoch(value) => self.recorded.group_epoch = value,
            StreamsRecord::TargetEpoch(value) => self.recorded.target_epoch = value,
            StreamsRecord::Topics(value) => {
                self.own.bytes = self.own.bytes + value.bytes() - self.own.topology.bytes();
                self.own.topology = value;
                self.own.layout = None;
            }
            StreamsRecord::Member(member_id, value) => {
                if value.is_none() {
                    self.end_timeouts(&member_id);
                    replace(&mut self.own.bytes, &mut self.own.changelog_offsets, member_id.clone(), None, entry_bytes);
                }
                replace(&mut self.own.bytes, &mut self.recorded.members, member_id, value, entry_bytes);
            }
            StreamsRecord::Target(member_id, value) => {
                replace(&mut self.own.bytes, &mut self.recorded.targets, member_id, value, entry_bytes);
            }
            StreamsRecord::Current(member_id, value) => {
                self.replace_holdings(&member_id, value.as_ref());
                replace(&mut self.own.bytes, &mut self.recorded.currents, member_id, value, entry_bytes);
            }
        }
    }

    fn replace_holdings(&mut self, member_id: &Arc<str>, next: Option<&CurrentTasks>) {
        let before = self.recorded.currents.get(member_id);
        for task in before.into_iter().flat_map(|it| it.assigned.keys().chain(it.revoking.keys())) {
            let Some(holders) = self.own.holders.get_mut(task) else { continue };
            holders.remove(member_id);
            if holders.is_empty() {
                self.own.holders.remove(task);
            }
        }

        // A task that is becoming a standby is in both, and still counts as active.
        for (task, (role, _)) in next.into_iter().flat_map(|it| it.assigned.iter().chain(&it.revoking)) {
            self.own.holders.entry(task.clone()).or_default().insert(member_id.clone(), *role);
        }
    }

    /// The tombstones of all records.
    pub(crate) fn tombstones(&self) -> Vec<StreamsRecord> {
        let last = [StreamsRecord::TargetEpoch(None), StreamsRecord::Topics(None), StreamsRecord::GroupEpoch(None)];
        self.member_tombstones().chain(last).collect()
    }

    /// True if the log has no record of the group any more.
    pub(crate) fn is_deleted(&self) -> bool {
        self.recorded == Recorded::default() && self.own.topology.is_none()
    }

    /// Its state.
    pub(crate) fn state(&self) -> GroupState {
        let validated = Some(self.group_epoch().validated_topology_epoch);
        if self.is_empty() {
            GroupState::Empty
        } else if self.own.topology.as_ref().map(|topology| topology.epoch) != validated {
            GroupState::NotReady
        } else if self.is_assignment_stale() {
            GroupState::Assigning
        } else if self.recorded.members.keys().all(|member_id| self.has_arrived(member_id)) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Takes the memory for what the group has now from `memory`.
    pub(crate) fn recharge(&mut self, memory: &MemberMemory) {
        self._charge = memory.charge(self.own.bytes);
    }

    /// Asserts that a group that was loaded from the log equals this one, and that no task is held where it must not be.
    #[cfg(test)]
    pub(crate) fn assert_same(&self, loaded: &StreamsGroup) {
        self.assert_same_members(loaded);
        assert_eq!(self.own.topology, loaded.own.topology);
        assert_eq!(self.own.holders, loaded.own.holders);
        for (task, holders) in &self.own.holders {
            assert!(
                holders.iter().all(|(member_id, role)| self.is_free(task, *role, member_id)),
                "{task:?}: {holders:?}"
            );
        }
    }
}
