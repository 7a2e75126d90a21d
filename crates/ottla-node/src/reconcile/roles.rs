//! Turns a partition's metadata into the role of this node's replica, and gives the replica that role.

use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId, Clock, DirectoryId};
use ottla_metadata::{Broker, Defaults, Image, Partition as PartitionImage, Topic, effective_min_isr};
use ottla_net::transport::Endpoint;
use ottla_peer::{LeaderAddress, ProgressReports, Replication};
use ottla_replica::{AckLevel, AssignedReplica, Assignment, Partition};
use ottla_server::Coordinators;

/// Gives replicas of this node their roles.
#[derive(Debug)]
pub(crate) struct Roles {
    pub(crate) broker_id: BrokerId,
    pub(crate) defaults: Defaults,
    pub(crate) coordinators: Arc<Coordinators>,
    pub(crate) clock: Arc<dyn Clock>,
    /// `None` on a node that is the whole cluster.
    pub(crate) following: Option<Following>,
}

/// The way to the leaders of partitions that this node follows.
#[derive(Debug)]
pub(crate) struct Following {
    pub(crate) replication: Replication,
    pub(crate) progress: ProgressReports,
    /// The name of the listener that brokers use among themselves.
    pub(crate) listener: String,
}

impl Roles {
    /// Makes `replica` what `image` says of its `partition`: a leader, a follower, or neither. It may have that role already.
    pub(crate) fn take(&self, replica: &Arc<Partition>, image: &Image, topic: &Topic, partition: &PartitionImage) {
        let assignment = assignment(image, &self.defaults, topic, partition, self.broker_id);
        let is_counted_on = partition.isr.iter().chain(&partition.elr).any(|id| *id == self.broker_id);
        if partition.leader.is_some() && !is_counted_on {
            replica.give_up_damaged(partition.leader_epoch);
        }
        replica.apply_role(&assignment, self.clock.now());
        if partition.leader == Some(self.broker_id) {
            self.unfollow(replica);
            self.coordinators.lead(replica, partition.leader_epoch);
        } else {
            self.coordinators.leave(replica.topic_partition());
            self.follow(replica, image, partition);
        }
    }

    /// Ends whatever `replica` does, because its partition is deleted or assigned to others.
    pub(crate) fn end(&self, replica: &Partition) {
        self.unfollow(replica);
        replica.delete();
    }

    fn follow(&self, replica: &Arc<Partition>, image: &Image, partition: &PartitionImage) {
        let Some(following) = &self.following else { return };
        let leader = partition.leader.and_then(|leader| image.brokers.get(leader));
        match leader.and_then(|leader| following.address(leader)) {
            Some(leader) => {
                following.replication.follow(replica, &leader);
                following.progress.follow(replica, &leader);
            }
            None => following.replication.unfollow(replica),
        }
    }

    fn unfollow(&self, replica: &Partition) {
        if let Some(following) = &self.following {
            following.replication.unfollow(replica);
        }
    }
}

impl Following {
    fn address(&self, leader: &Broker) -> Option<LeaderAddress> {
        let listener = leader.listener(&self.listener)?;
        Some(LeaderAddress { broker_id: leader.broker_id, endpoint: Endpoint::new(&listener.host, listener.port) })
    }
}

/// The role of `broker_id` for a `partition` of `topic`, which are both in `image`.
fn assignment(
    image: &Image,
    defaults: &Defaults,
    topic: &Topic,
    partition: &PartitionImage,
    broker_id: BrokerId,
) -> Assignment {
    let replica = |(id, directory): (&BrokerId, &DirectoryId)| AssignedReplica {
        broker_id: *id,
        broker_epoch: image.brokers.get(*id).map_or(BrokerEpoch(-1), |broker| broker.broker_epoch),
        is_in_sync: partition.isr.contains(id),
        is_eligible: partition.elr.contains(id),
        is_active: image.is_active(*id, *directory),
        may_join: image.may_join(*id, *directory),
        is_added: partition.adding.contains(id),
    };
    Assignment {
        broker_id,
        leader: partition.leader,
        leader_epoch: partition.leader_epoch,
        partition_epoch: partition.partition_epoch,
        replicas: partition.replicas.iter().zip(&partition.directories).map(replica).collect(),
        min_in_sync_replicas: effective_min_isr(image, defaults, topic, partition),
        ack_level: if partition.durable_acks { AckLevel::Durable } else { AckLevel::Appended },
    }
}

/// True if the roles of replicas can differ between two images though their partitions do not: a leader counts a replica by its broker's
/// registration, and `min.insync.replicas` may be the cluster's.
pub(crate) fn surroundings_differ(older: &Image, newer: &Image) -> bool {
    older.brokers != newer.brokers || older.broker_configs != newer.broker_configs
}
