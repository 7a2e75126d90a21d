//! [`ShareGroup`]: a group whose members take single records, several of them from the same partition (KIP-932).
//!
//! ```text
//!   a member or a topic changes ──► group epoch ──► the assignor ──► target assignment ──► each member, at its next heartbeat
//! ```
//!
//! An assignment only spreads the members over the partitions, so none has to be given up first. The group's progress in a partition, its
//! *queue*, belongs to the partition's leader. The coordinator knows only the topics in which there may be queues.
//!
//! All but the sessions is recorded. The functions here return records, and only [`ShareGroup::apply`] changes what is recorded.
//!
//! - `heartbeat.rs`: the request, and the records by which members come, change and go.
//! - `target.rs`: the target assignment, which `assignor.rs` computes.
//! - `queues.rs`: the topics that have queues, and the work that the coordinator has for their leaders.
//!
//! Source: Kafka `ShareGroup`, and the methods of `GroupMetadataManager` for it.

mod assignor;
mod describe;
mod heartbeat;
mod queues;
mod target;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{Instant, Offset};

pub use describe::{DescribedShareGroup, DescribedShareMember};
pub use heartbeat::ShareHeartbeat;
pub use queues::{QueueChange, QueueWork};

use super::classic::Charge;
use crate::partitions::{PartitionId, Partitions};
use crate::record::{GroupEpoch, QueueTopics, ShareAssignment, ShareMember, ShareRecord, TargetEpoch};
use crate::runtime::Deadlines;
use crate::{Error, GroupState, MemberMemory, ShareConfig};

/// The memory that a group or a member takes beside its texts and partitions, in bytes.
const ENTRY_BYTES: usize = 512;

/// The memory that a topic's name takes beside its text, in bytes.
const NAME_BYTES: usize = 64;

/// A share group.
#[derive(Debug, Default)]
pub(crate) struct ShareGroup {
    recorded: Recorded,
    /// The memory of the members, with their targets and assignments.
    member_bytes: usize,
    /// The offset after the group's last record.
    end_offset: Offset,
    /// The time at which each member is removed unless it is heard of before.
    sessions: Deadlines,
    /// The offset of the metadata with which the topics were last compared; `None` once subscriptions or known topics have changed.
    checked_at: Option<Offset>,
    /// The time of the last attempt to assign.
    assigned_at: Option<Instant>,
    _charge: Charge,
}

/// The last value of each of a group's keys.
#[derive(Debug, Default, PartialEq, Eq)]
struct Recorded {
    /// `None` in a deleted group, of which only the topics are left until their queues are gone too.
    group_epoch: Option<GroupEpoch>,
    target_epoch: Option<TargetEpoch>,
    members: BTreeMap<Arc<str>, Arc<ShareMember>>,
    targets: BTreeMap<Arc<str>, Partitions>,
    currents: BTreeMap<Arc<str>, ShareAssignment>,
    topics: QueueTopics,
}

impl ShareGroup {
    /// The record that creates a group, or one in the place of a deleted one. Errors: `MemberMemoryFull`.
    pub(crate) fn decide_creation(group_id: &str, memory: &MemberMemory) -> Result<ShareRecord, Error> {
        memory.check([ENTRY_BYTES + group_id.len()], 0)?;
        Ok(ShareRecord::GroupEpoch(Some(GroupEpoch { epoch: 1, topics_hash: 0 })))
    }

    /// Applies a record. The result depends only on the last record of each key, and not on their order.
    pub(crate) fn apply(&mut self, record: ShareRecord, offset: Offset) {
        self.end_offset = offset + 1;
        let (recorded, bytes) = (&mut self.recorded, &mut self.member_bytes);
        match record {
            ShareRecord::GroupEpoch(value) => {
                self.checked_at = None;
                recorded.group_epoch = value;
            }
            ShareRecord::TargetEpoch(value) => recorded.target_epoch = value,
            ShareRecord::Member(member_id, value) => {
                self.checked_at = None;
                if value.is_none() {
                    self.sessions.set(&member_id, None);
                }
                replace(&mut recorded.members, member_id, value, bytes, |member| member_bytes(member));
            }
            ShareRecord::Target(id, value) => replace(&mut recorded.targets, id, value, bytes, partition_bytes),
            ShareRecord::Current(id, value) => {
                replace(&mut recorded.currents, id, value, bytes, |current| partition_bytes(&current.partitions));
            }
            ShareRecord::Topics(value) => {
                self.checked_at = None;
                recorded.topics = value.unwrap_or_default();
            }
        }
    }

    /// The records that delete an empty group, which must be one batch. Its topics stay recorded until their queues are deleted.
    pub(crate) fn decide_deletion(&self) -> Vec<ShareRecord> {
        let Recorded { targets, currents, topics, .. } = &self.recorded;
        let currents = currents.keys().map(|member_id| ShareRecord::Current(member_id.clone(), None));
        let targets = targets.keys().map(|member_id| ShareRecord::Target(member_id.clone(), None));
        let queues = self.decide_queue_deletion(&Vec::from_iter(topics.known.keys().copied()));
        let epochs = [ShareRecord::TargetEpoch(None), ShareRecord::GroupEpoch(None)];
        queues.into_iter().chain(currents).chain(targets).chain(epochs).collect()
    }

    /// True if the log has no record of the group any more.
    pub(crate) fn is_gone(&self) -> bool {
        self.recorded == Recorded::default()
    }

    /// True if the group is deleted, and waits for the deletion of its queues.
    pub(crate) fn is_dead(&self) -> bool {
        self.recorded.group_epoch.is_none()
    }

    /// True if the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.recorded.members.is_empty()
    }

    pub(crate) fn member_count(&self) -> usize {
        self.recorded.members.len()
    }

    /// The offset after the group's last record.
    pub(crate) fn end_offset(&self) -> Offset {
        self.end_offset
    }

    fn state(&self) -> GroupState {
        match (self.is_dead(), self.is_empty()) {
            (true, _) => GroupState::Dead,
            (false, true) => GroupState::Empty,
            (false, false) => GroupState::Stable,
        }
    }

    /// The group epoch, with the hash of its topics.
    pub(crate) fn group_epoch(&self) -> GroupEpoch {
        self.recorded.group_epoch.unwrap_or_default()
    }

    /// The epoch after the group's. Epochs are only compared for equality, so they may begin anew.
    fn next_epoch(&self) -> GroupEpoch {
        let current = self.group_epoch();
        GroupEpoch { epoch: current.epoch.checked_add(1).unwrap_or(1), ..current }
    }

    fn assignment_epoch(&self) -> i32 {
        self.recorded.target_epoch.map_or(1, |target| target.epoch)
    }

    /// The assignment that a member was last told. One that has just joined has epoch 0 and no partitions.
    pub(crate) fn current(&self, member_id: &str) -> &ShareAssignment {
        const NEW: &ShareAssignment = &ShareAssignment { epoch: 0, previous_epoch: 0, partitions: Partitions::new() };
        self.recorded.currents.get(member_id).unwrap_or(NEW)
    }

    /// The partitions that a member is to have.
    fn target(&self, member_id: &str) -> &Partitions {
        const NONE: &Partitions = &Partitions::new();
        self.recorded.targets.get(member_id).unwrap_or(NONE)
    }

    /// Starts a member's session anew, if the group has the member.
    pub(crate) fn renew_session(&mut self, member_id: &str, config: &ShareConfig, now: Instant) {
        if let Some((member_id, _)) = self.recorded.members.get_key_value(member_id) {
            self.sessions.set(member_id, Some(now + config.session_timeout));
        }
    }

    /// Gives every member a full session, because this node does not know when it was last heard of.
    pub(crate) fn on_loaded(&mut self, config: &ShareConfig, now: Instant) {
        for member_id in self.recorded.members.keys() {
            self.sessions.set(member_id, Some(now + config.session_timeout));
        }
    }

    /// The earliest time at which a member is to be removed.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.sessions.next()
    }

    /// The members whose sessions are over.
    pub(crate) fn overdue(&self, now: Instant) -> Vec<Arc<str>> {
        self.sessions.due(now).cloned().collect()
    }

    /// Takes the memory for what the group has now from `memory`. A share group never expires, so one without members counts too.
    pub(crate) fn recharge(&mut self, group_id: &str, memory: &MemberMemory) {
        let bytes = ENTRY_BYTES + group_id.len() + self.member_bytes + topic_bytes(&self.recorded.topics);
        self._charge = memory.charge(bytes);
    }

    /// Asserts that a group that was loaded from the log equals this one.
    #[cfg(test)]
    pub(crate) fn assert_same(&self, loaded: &ShareGroup) {
        assert_eq!((&self.recorded, self.member_bytes), (&loaded.recorded, loaded.member_bytes));
        assert!(self.recorded.members.keys().all(|member_id| self.sessions.has(member_id)), "a member has a session");
    }
}

/// Replaces or removes a member's entry in `map`, and keeps `bytes` up to date.
fn replace<T>(
    map: &mut BTreeMap<Arc<str>, T>,
    member_id: Arc<str>,
    value: Option<T>,
    bytes: &mut usize,
    size: impl Fn(&T) -> usize,
) {
    *bytes += value.as_ref().map_or(0, &size);
    let replaced = match value {
        Some(value) => map.insert(member_id, value),
        None => map.remove(&member_id),
    };
    *bytes -= replaced.as_ref().map_or(0, &size);
}

fn member_bytes(member: &ShareMember) -> usize {
    let texts = member.rack_id.iter().chain([&member.client_id, &member.client_host]).chain(member.topics.iter());
    ENTRY_BYTES + texts.map(|text| NAME_BYTES + text.len()).sum::<usize>()
}

/// The nodes of a set may be half empty.
fn partition_bytes(partitions: &Partitions) -> usize {
    2 * size_of::<PartitionId>() * partitions.len()
}

fn topic_bytes(topics: &QueueTopics) -> usize {
    let names = topics.known.values().map(|topic| &topic.name).chain(topics.deleting.values());
    names.map(|name| NAME_BYTES + name.len()).sum()
}
