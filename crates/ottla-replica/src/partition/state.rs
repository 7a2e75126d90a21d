//! [`State`]: what a partition's lock protects.

use ottla_base::{LeaderEpoch, Offset, PartitionEpoch, Timestamp};
use ottla_storage::Log;

use crate::AckLevel;
use crate::follower::Following;
use crate::leader::Leader;
use crate::leader::follower_state::LogProgress;

pub(crate) struct State {
    pub(crate) log: Log,
    pub(crate) replica_role: ReplicaRole,
    /// The first offset that does not count yet on every in-sync replica, as far as this replica knows.
    pub(crate) high_watermark: Offset,
    /// The checkpointed high watermark, which is above the log's end if that has lost records.
    pub(crate) checkpointed_high_watermark: Offset,
    /// True from a start after a crash until another replica has confirmed that the log is not outdated.
    pub(crate) may_be_outdated: bool,
    /// The leader epoch of the first role since the log was opened.
    pub(crate) first_epoch: Option<LeaderEpoch>,
    /// The last leader epoch whose leader was not known to have all acknowledged records.
    pub(crate) unclean_epoch: Option<LeaderEpoch>,
    /// The topic's own `unclean.leader.election.enable`.
    pub(crate) accepts_unclean_losses: bool,
    /// The partition epoch of the metadata in force.
    pub(crate) partition_epoch: PartitionEpoch,
    /// The ack level in the metadata.
    pub(crate) assigned_ack_level: AckLevel,
    /// The ack level in force, which is stricter while acks are about to become durable.
    pub(crate) ack_level: AckLevel,
    /// See [`Partition::set_sealed`](crate::Partition::set_sealed).
    pub(crate) is_sealed: bool,
    /// See [`Partition::close_to_appends`](crate::Partition::close_to_appends).
    pub(crate) is_closed_to_appends: bool,
    /// True while a copy in another directory takes the place of the log. Appends wait for the lock of the folder meanwhile.
    pub(crate) is_switching: bool,
    /// In a mirrored partition, the offset below which the source is known to have deleted its records.
    pub(crate) source_log_start: Offset,
    /// In a mirrored partition, the high watermark and the time at which the source was last seen to have its cleanup policy.
    pub(crate) confirmed_policy: Option<(Offset, Timestamp)>,
    /// The offset of the last fetched records that found no room, and the time at which they first did, under whichever leader.
    pub(crate) refused: Option<(Offset, Timestamp)>,
}

/// The part that this replica takes in the partition.
pub(crate) enum ReplicaRole {
    Lead(Leader),
    Follow(Following),
    None,
}

impl State {
    /// The progress of the log.
    pub(crate) fn progress(&self) -> LogProgress {
        LogProgress { end: self.log.log_end_offset(), durable: self.log.durable_offset() }
    }

    /// The leader's state, if this node leads the partition.
    pub(crate) fn leader(&mut self) -> Option<&mut Leader> {
        match &mut self.replica_role {
            ReplicaRole::Lead(leader) => Some(leader),
            ReplicaRole::Follow(_) | ReplicaRole::None => None,
        }
    }
}
