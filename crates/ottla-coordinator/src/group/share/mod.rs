//! [`ShareGroup`]: a group whose members take single records, several of them from the same partition (KIP-932).
//!
//! An assignment only spreads the members over the partitions, so none has to be given up first. The group's progress in a partition, its
//! *queue*, belongs to the partition's leader. The coordinator knows only the topics in which there may be queues.
//!
//! - `../assigned/`: the members and epochs.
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

use ottla_base::Offset;

pub use heartbeat::ShareHeartbeat;
pub use queues::{QueueChange, QueueWork};

use super::assigned::{AssignedGroup, Recorded, replace};
use crate::partitions::{PartitionId, Partitions};
use crate::record::{GroupEpoch, QueueTopics, ShareMember, ShareRecord};
use crate::{Error, GroupState, MemberMemory};

/// The memory that a group or a member takes beside its texts and partitions, in bytes.
const ENTRY_BYTES: usize = 512;

/// The memory that a topic's name takes beside its text, in bytes.
const NAME_BYTES: usize = 64;

/// A share group.
pub(crate) type ShareGroup = AssignedGroup<ShareMember, ShareState>;

/// The state that only a share group has.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ShareState {
    /// The recorded topics. They are all that is left of a deleted group, until their queues are gone too.
    topics: QueueTopics,
    /// The memory of the members, with their targets and assignments.
    member_bytes: usize,
}

impl ShareGroup {
    /// The record that creates a group, or one in the place of a deleted one. Errors: `MemberMemoryFull`.
    pub(crate) fn decide_creation(group_id: &str, memory: &MemberMemory) -> Result<ShareRecord, Error> {
        memory.check([ENTRY_BYTES + group_id.len()], 0)?;
        Ok(ShareRecord::GroupEpoch(Some(GroupEpoch::new(1, 0))))
    }

    /// Applies a record. The result depends only on the last record of each key, and not on their order.
    pub(crate) fn apply(&mut self, record: ShareRecord, offset: Offset) {
        self.end_offset = offset + 1;
        if let ShareRecord::Member(member_id, None) = &record {
            self.end_timeouts(member_id);
        }

        let (recorded, bytes) = (&mut self.recorded, &mut self.own.member_bytes);
        match record {
            ShareRecord::GroupEpoch(value) => {
                self.checked_at = None;
                recorded.group_epoch = value;
            }
            ShareRecord::TargetEpoch(value) => recorded.target_epoch = value,
            ShareRecord::Member(id, value) => {
                self.checked_at = None;
                replace(bytes, &mut recorded.members, id, value, |_, member| member_bytes(member));
            }
            ShareRecord::Target(id, value) => {
                replace(bytes, &mut recorded.targets, id, value, |_, it| partition_bytes(it))
            }
            ShareRecord::Current(id, value) => {
                replace(bytes, &mut recorded.currents, id, value, |_, current| partition_bytes(&current.assigned));
            }
            ShareRecord::Topics(value) => {
                self.checked_at = None;
                self.own.topics = value.unwrap_or_default();
            }
        }
    }

    /// The records that delete an empty group, which must be one batch. Its topics stay recorded until their queues are deleted.
    pub(crate) fn decide_deletion(&self) -> Vec<ShareRecord> {
        let queues = self.decide_queue_deletion(&Vec::from_iter(self.own.topics.known.keys().copied()));
        let epochs = [ShareRecord::TargetEpoch(None), ShareRecord::GroupEpoch(None)];
        queues.into_iter().chain(self.member_tombstones()).chain(epochs).collect()
    }

    /// True if the log has no record of the group any more.
    pub(crate) fn is_gone(&self) -> bool {
        self.recorded == Recorded::default() && self.own.topics == QueueTopics::default()
    }

    /// True if the group is deleted, and waits for the deletion of its queues.
    pub(crate) fn is_dead(&self) -> bool {
        self.recorded.group_epoch.is_none()
    }

    pub(crate) fn state(&self) -> GroupState {
        match (self.is_dead(), self.is_empty()) {
            (true, _) => GroupState::Dead,
            (false, true) => GroupState::Empty,
            (false, false) => GroupState::Stable,
        }
    }

    /// Takes the memory for what the group has now from `memory`. A share group never expires, so one without members counts too.
    pub(crate) fn recharge(&mut self, group_id: &str, memory: &MemberMemory) {
        let bytes = ENTRY_BYTES + group_id.len() + self.own.member_bytes + topic_bytes(&self.own.topics);
        self._charge = memory.charge(bytes);
    }

    /// Asserts that a group that was loaded from the log equals this one.
    #[cfg(test)]
    pub(crate) fn assert_same(&self, loaded: &ShareGroup) {
        self.assert_same_members(loaded);
        assert_eq!(self.own, loaded.own);
    }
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
