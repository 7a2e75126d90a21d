//! [`StreamsGroup`]: the threads of a Kafka Streams application, among which the coordinator assigns tasks (KIP-1071).
//!
//! ```text
//!   the first member's topology + the topics ──► layout: the tasks, and the internal topics that are missing
//!
//!   a member, a topic or the number of standbys changes ──► group epoch ──► the assignor ──► target assignment, with that epoch
//! ```
//!
//! Members reach their targets as those of a consumer group do. A task is active in one member at most, and a process holds it once at
//! most, in either role. The functions here return records, and only [`StreamsGroup::apply`] changes what is recorded.
//!
//! - `heartbeat.rs`: the request, and the check of its sender. `reply.rs`: the response. `members.rs`: members come, change and go.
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

use ottla_base::{Instant, Offset, Timestamp};

pub use describe::{DescribedStreamsGroup, DescribedStreamsMember};
pub use endpoints::{EndpointPartitions, Endpoints};
pub use heartbeat::{ChangelogOffsets, StreamsHeartbeat};
use layout::Layout;
pub use reply::{StatusCode, StreamsReply, StreamsStatus};
use sizes::Size;

use super::classic::{Charge, millis};
use super::consumer::JOIN_EPOCH;
use crate::record::{CurrentTasks, Progress, StreamsEpoch, StreamsMember, StreamsRecord, TargetEpoch, Topology};
use crate::runtime::Deadlines;
use crate::tasks::{Role, Task, Tasks};
use crate::{GroupState, MemberMemory, StreamsConfig};

/// The epoch of a new group and of its empty assignment. A member that waits for the first real one has it, because 0 means joining.
const FIRST_EPOCH: i32 = 1;

/// A streams group.
#[derive(Debug, Default)]
pub(crate) struct StreamsGroup {
    recorded: Recorded,
    /// The members that may be running each task. It follows from the current assignments.
    holders: BTreeMap<Task, BTreeMap<Arc<str>, Role>>,
    /// The offset after the group's last record, not counting those of its offsets.
    end_offset: Offset,
    /// The time at which each member is removed unless it is heard of before.
    sessions: Deadlines,
    /// The time by which a member must have given up tasks.
    rebalances: Deadlines,
    /// The members that have not reported yet that they run what they were told, each with the time until which that is awaited.
    unconfirmed: BTreeMap<Arc<str>, Instant>,
    /// The last offsets that each member has reported to this node.
    changelog_offsets: BTreeMap<Arc<str>, ChangelogOffsets>,
    /// The layout, and the offset of the metadata with which it was last compared.
    layout: Option<(Layout, Offset)>,
    /// The directory for interactive queries, unless a change has outdated it.
    endpoints: Option<Arc<Endpoints>>,
    /// The time until which a group that was empty waits for more members.
    delayed_until: Option<Instant>,
    /// The time of the last attempt to assign.
    assigned_at: Option<Instant>,
    /// The first member that has asked all to shut down. As in Kafka, a failover forgets it.
    shutdown_by: Option<Arc<str>>,
    /// The memory of `recorded` and `changelog_offsets`.
    bytes: usize,
    _charge: Charge,
}

/// The last value of each of a group's keys.
#[derive(Debug, Default, PartialEq, Eq)]
struct Recorded {
    group_epoch: Option<StreamsEpoch>,
    target_epoch: Option<TargetEpoch>,
    topology: Option<Arc<Topology>>,
    members: BTreeMap<Arc<str>, Arc<StreamsMember>>,
    targets: BTreeMap<Arc<str>, Tasks>,
    currents: BTreeMap<Arc<str>, CurrentTasks>,
}

impl StreamsGroup {
    /// Applies a record. The result depends only on the last record of each key, and not on their order.
    pub(crate) fn apply(&mut self, record: StreamsRecord, offset: Offset) {
        self.end_offset = offset + 1;
        self.endpoints = None;
        match record {
            StreamsRecord::GroupEpoch(value) => self.recorded.group_epoch = value,
            StreamsRecord::TargetEpoch(value) => self.recorded.target_epoch = value,
            StreamsRecord::Topology(value) => {
                self.bytes = self.bytes + value.bytes() - self.recorded.topology.bytes();
                self.recorded.topology = value;
                self.layout = None;
            }
            StreamsRecord::Member(member_id, value) => {
                if value.is_none() {
                    self.sessions.set(&member_id, None);
                    self.rebalances.set(&member_id, None);
                    self.unconfirmed.remove(&member_id);
                    sizes::replace(&mut self.bytes, &mut self.changelog_offsets, member_id.clone(), None);
                }
                sizes::replace(&mut self.bytes, &mut self.recorded.members, member_id, value);
            }
            StreamsRecord::Target(member_id, value) => {
                sizes::replace(&mut self.bytes, &mut self.recorded.targets, member_id, value);
            }
            StreamsRecord::Current(member_id, value) => {
                self.replace_holdings(&member_id, value.as_ref());
                sizes::replace(&mut self.bytes, &mut self.recorded.currents, member_id, value);
            }
        }
    }

    fn replace_holdings(&mut self, member_id: &Arc<str>, next: Option<&CurrentTasks>) {
        let before = self.recorded.currents.get(member_id);
        for task in before.into_iter().flat_map(|it| it.assigned.keys().chain(it.revoking.keys())) {
            let Some(holders) = self.holders.get_mut(task) else { continue };
            holders.remove(member_id);
            if holders.is_empty() {
                self.holders.remove(task);
            }
        }

        // A task that is becoming a standby is in both, and still counts as active.
        for (task, (role, _)) in next.into_iter().flat_map(|it| it.assigned.iter().chain(&it.revoking)) {
            self.holders.entry(task.clone()).or_default().insert(member_id.clone(), *role);
        }
    }

    /// The tombstones of all records.
    pub(crate) fn tombstones(&self) -> Vec<StreamsRecord> {
        let Recorded { members, targets, currents, .. } = &self.recorded;
        let currents = currents.keys().map(|member_id| StreamsRecord::Current(member_id.clone(), None));
        let targets = targets.keys().map(|member_id| StreamsRecord::Target(member_id.clone(), None));
        let members = members.keys().map(|member_id| StreamsRecord::Member(member_id.clone(), None));
        let own = [StreamsRecord::TargetEpoch(None), StreamsRecord::Topology(None), StreamsRecord::GroupEpoch(None)];
        currents.chain(targets).chain(members).chain(own).collect()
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
        let validated = Some(self.group_epoch().validated_topology_epoch);
        if self.is_empty() {
            GroupState::Empty
        } else if self.recorded.topology.as_ref().map(|topology| topology.epoch) != validated {
            GroupState::NotReady
        } else if self.is_assignment_stale() {
            GroupState::Assigning
        } else if self.recorded.members.keys().all(|member_id| self.has_arrived(member_id)) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// The group epoch, with the facts that it stands for.
    pub(crate) fn group_epoch(&self) -> StreamsEpoch {
        let first =
            StreamsEpoch { epoch: FIRST_EPOCH, topics_hash: 0, validated_topology_epoch: -1, standby_replicas: 0 };
        self.recorded.group_epoch.unwrap_or(first)
    }

    fn next_epoch(&self) -> StreamsEpoch {
        let current = self.group_epoch();
        StreamsEpoch { epoch: current.epoch.checked_add(1).unwrap_or(FIRST_EPOCH), ..current }
    }

    fn assignment_epoch(&self) -> i32 {
        self.recorded.target_epoch.map_or(FIRST_EPOCH, |target| target.epoch)
    }

    fn is_assignment_stale(&self) -> bool {
        self.group_epoch().epoch != self.assignment_epoch()
    }

    /// True if the member has its tasks of the last target assignment, and no others.
    fn has_arrived(&self, member_id: &str) -> bool {
        let current = self.current(member_id);
        current.progress == Progress::Stable && current.epoch == self.assignment_epoch()
    }

    /// The position of a member. One that has just joined has epoch 0 and no tasks.
    fn current(&self, member_id: &str) -> &CurrentTasks {
        const NEW: &CurrentTasks = &CurrentTasks {
            epoch: JOIN_EPOCH,
            previous_epoch: JOIN_EPOCH,
            progress: Progress::Stable,
            assigned: BTreeMap::new(),
            revoking: BTreeMap::new(),
        };
        self.recorded.currents.get(member_id).unwrap_or(NEW)
    }

    /// The tasks that a member is to have.
    fn target(&self, member_id: &str) -> &Tasks {
        const NONE: &Tasks = &Tasks::new();
        self.recorded.targets.get(member_id).unwrap_or(NONE)
    }

    /// Starts a member's session anew, if the group has the member.
    pub(crate) fn renew_session(&mut self, member_id: &str, config: &StreamsConfig, now: Instant) {
        if let Some((member_id, _)) = self.recorded.members.get_key_value(member_id) {
            self.sessions.set(member_id, Some(now + config.session_timeout));
        }
    }

    /// Starts a member's rebalance timeout if it has tasks to give up, and ends it otherwise.
    pub(crate) fn time_revocation(&mut self, member_id: &str, now: Instant) {
        let is_revoking = !self.current(member_id).revoking.is_empty();
        if let Some((member_id, member)) = self.recorded.members.get_key_value(member_id) {
            self.rebalances.set(member_id, is_revoking.then(|| now + millis(member.rebalance_timeout_ms)));
        }
    }

    /// Gives every member its full timeouts, because this node does not know when it was last heard of.
    pub(crate) fn on_loaded(&mut self, config: &StreamsConfig, now: Instant) {
        for member_id in Vec::from_iter(self.recorded.members.keys().cloned()) {
            self.renew_session(&member_id, config, now);
            self.time_revocation(&member_id, now);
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
        self._charge = memory.charge(self.bytes);
    }

    /// Asserts that a group that was loaded from the log equals this one, and that no task is held where it must not be.
    #[cfg(test)]
    pub(crate) fn assert_same(&self, loaded: &StreamsGroup) {
        assert_eq!(self.recorded, loaded.recorded);
        assert_eq!(self.holders, loaded.holders);
        assert!(self.recorded.members.keys().all(|member_id| self.sessions.has(member_id)), "a member has a session");
        for (task, holders) in &self.holders {
            assert!(
                holders.iter().all(|(member_id, role)| self.is_free(task, *role, member_id)),
                "{task:?}: {holders:?}"
            );
        }
    }
}
