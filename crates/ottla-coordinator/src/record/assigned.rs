//! [`GroupRecord`]: the records that consumer, share and streams groups have in common. Each kind has schemas of its own for them.
//!
//! All values have version 0, which is flexible. Each record says everything about its key, so that a group is the same whichever earlier
//! records compaction has removed.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::BufMut;
use ottla_base::Timestamp;
use ottla_protocol::fields::{FieldError, Reader};

use super::ClassicMember;
use super::codec::{end, put_end, put_i32s};

/// The facts that a member has sent about itself. Its type stands for the kind of its group.
pub trait GroupMember: Debug + Default + Eq {
    /// The partitions or tasks that a member is to have.
    type Target: Clone + Debug + Default + Eq;
    /// The partitions or tasks that a member holds.
    type Held: Clone + Debug + Default + Eq;
    /// The content of [`GroupRecord::Topics`].
    type Topics: Clone + Debug + Eq;

    /// The group epoch until one is recorded.
    const FIRST_GROUP_EPOCH: i32;
    /// The epoch of the target assignment until one is recorded.
    const FIRST_TARGET_EPOCH: i32;

    /// The time that the member may take to give up partitions or tasks.
    fn rebalance_timeout_ms(&self) -> i32;

    /// The member's JoinGroup request, if it speaks the classic protocol.
    fn classic(&self) -> Option<&ClassicMember> {
        None
    }
}

/// A record of a group whose coordinator assigns, without the group's id. One without a value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupRecord<M: GroupMember> {
    /// Kafka's …GroupMetadata.
    GroupEpoch(Option<GroupEpoch>),
    /// Kafka's …GroupMemberMetadata, of a member id.
    Member(Arc<str>, Option<Arc<M>>),
    /// Kafka's …GroupTargetAssignmentMetadata.
    TargetEpoch(Option<TargetEpoch>),
    /// Kafka's …GroupTargetAssignmentMember, of a member id.
    Target(Arc<str>, Option<M::Target>),
    /// Kafka's …GroupCurrentMemberAssignment, of a member id.
    Current(Arc<str>, Option<CurrentAssignment<M::Held>>),
    /// The record about topics that only this kind of group has.
    Topics(M::Topics),
}

/// The version of everything that a group's assignment depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupEpoch {
    /// The group epoch.
    pub epoch: i32,
    /// A hash of the ids and sizes of the group's topics, and of their racks where those matter.
    pub topics_hash: i64,
    /// In a streams group, the topology's epoch if all its topics exist with the right sizes; else -1.
    pub validated_topology_epoch: i32,
    /// In a streams group, the number of standbys of each task with state; else 0.
    pub standby_replicas: usize,
}

impl GroupEpoch {
    pub(crate) fn new(epoch: i32, topics_hash: i64) -> GroupEpoch {
        GroupEpoch { epoch, topics_hash, validated_topology_epoch: -1, standby_replicas: 0 }
    }
}

/// The version of a group's target assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetEpoch {
    /// The group epoch for which the assignment was computed.
    pub epoch: i32,
    /// The time at which it was computed, or at which the group lost its last member.
    pub timestamp: Timestamp,
}

/// The position of a member on the way to its target assignment. The default is that of one that has just joined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentAssignment<H> {
    /// The member epoch: that of the last target assignment for which the member has given up all that it had to.
    pub epoch: i32,
    /// The earliest epoch that the member may still have, if responses were lost.
    pub previous_epoch: i32,
    /// The thing that the member waits for.
    pub progress: Progress,
    /// The partitions that the member may read, or the tasks that it may run.
    pub assigned: H,
    /// Those that it is told to give up, and may still use.
    pub revoking: H,
}

/// The state of a [`CurrentAssignment`], with Kafka's numbers for consumer groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    /// The member has all partitions of its epoch.
    #[default]
    Stable = 0,
    /// The member has to give up partitions before it gets the next epoch.
    Unrevoked = 1,
    /// The member waits for partitions that others still have.
    Unreleased = 2,
}

pub(super) fn put_target_epoch(out: &mut Vec<u8>, value: &TargetEpoch) {
    out.put_i32(value.epoch);
    put_end(out, Some(value.timestamp.0.to_be_bytes().to_vec()));
}

pub(super) fn target_epoch(reader: &mut Reader<'_>) -> Result<TargetEpoch, FieldError> {
    Ok(TargetEpoch { epoch: reader.i32()?, timestamp: Timestamp(end(reader)?.map_or(Ok(0), |mut it| it.i64())?) })
}

/// Ends the struct of a topic or subtopology: its partition numbers, and the member epoch from which each has been held.
pub(super) fn put_indexes(out: &mut Vec<u8>, indexes: &[i32], epochs: Option<Vec<i32>>) {
    put_i32s(out, indexes);
    let field = epochs.map(|epochs| {
        let mut field = Vec::new();
        put_i32s(&mut field, &epochs);
        field
    });
    put_end(out, field);
}

/// Reads partition numbers with their epochs. Those without one of their own get `member_epoch`.
pub(super) fn indexes(reader: &mut Reader<'_>, member_epoch: i32) -> Result<Vec<(i32, i32)>, FieldError> {
    let indexes = reader.array(Reader::i32)?;
    let epochs = end(reader)?.map_or(Ok(Vec::new()), |mut field| field.array(Reader::i32))?;
    Ok(indexes.into_iter().zip(epochs.into_iter().chain(std::iter::repeat(member_epoch))).collect())
}
