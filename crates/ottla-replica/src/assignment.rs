//! [`Assignment`]: the metadata of a partition as far as its replicas need it.

use ottla_base::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch};

use crate::Writer;

/// The step that a replica must have completed for a record before the record counts towards the high watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckLevel {
    /// The record is durable: it survives a power cut on that replica.
    Durable,
    /// The record is in the replica's page cache, as in Kafka (`write.caching=true`).
    Appended,
}

/// The metadata of a partition that this node has a replica of. All fields come from one image: a leader that took a smaller
/// `min.insync.replicas` before the ISR that belongs to it could acknowledge records that the next leader does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// This node.
    pub broker_id: BrokerId,
    /// The leader, if there is one.
    pub leader: Option<BrokerId>,
    /// The epoch of the leader, which is written into every appended batch.
    pub leader_epoch: LeaderEpoch,
    /// The number of changes of the partition's metadata so far.
    pub partition_epoch: PartitionEpoch,
    /// All replicas, that of this node included.
    pub replicas: Vec<AssignedReplica>,
    /// The effective `min.insync.replicas`: at least 1, and at most the number of replicas.
    pub min_in_sync_replicas: usize,
    /// The step after which a record counts on a replica, from the partition's `durable_acks` flag.
    pub ack_level: AckLevel,
    /// The topic's own `unclean.leader.election.enable`: the operator accepts that followers truncate acknowledged records.
    pub accepts_unclean_losses: bool,
    /// True from an election without a sound replica until the leader's next proposal of an ISR. The leader may have gaps.
    pub is_recovering: bool,
    /// The one kind of writer that the leader accepts.
    pub writer: Writer,
}

/// One replica of an [`Assignment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssignedReplica {
    /// The broker that has the replica.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// True if the replica is in the ISR.
    pub is_in_sync: bool,
    /// True if the replica is out of the ISR and may still be elected (KIP-966).
    pub is_eligible: bool,
    /// True if the replica may stay in the ISR: its broker is unfenced, and its log directory online.
    pub is_active: bool,
    /// True if the replica may join the ISR: it is active, and its broker is not about to stop.
    pub may_join: bool,
    /// True while a reassignment adds the replica.
    pub is_added: bool,
}

impl Assignment {
    /// True if a reassignment in progress adds the replica on `broker_id`.
    pub(crate) fn is_added(&self, broker_id: BrokerId) -> bool {
        self.replicas.iter().any(|replica| replica.broker_id == broker_id && replica.is_added)
    }

    /// The number of replicas in the ISR.
    pub(crate) fn in_sync_count(&self) -> usize {
        self.replicas.iter().filter(|replica| replica.is_in_sync).count()
    }

    /// True if the ISR is large enough for `acks=all`, and its leader is not about to stop.
    pub(crate) fn has_enough_in_sync(&self) -> bool {
        let leader_stays = self.replicas.iter().any(|it| Some(it.broker_id) == self.leader && it.may_join);
        leader_stays && self.in_sync_count() >= self.min_in_sync_replicas
    }

    /// True if the replica on `broker_id` may be elected cleanly. Its log then has the leader's history.
    pub(crate) fn may_lead(&self, broker_id: BrokerId) -> bool {
        self.replicas.iter().any(|it| it.broker_id == broker_id && (it.is_in_sync || it.is_eligible))
    }

    /// The replica of this node. Panics if it has none.
    pub(crate) fn own_replica(&self) -> &AssignedReplica {
        let own = self.replicas.iter().find(|replica| replica.broker_id == self.broker_id);
        own.expect("a node has a role only for partitions that are assigned to it")
    }
}
