//! Replicas that cannot do their part though their broker runs, and leave their partition to the others.

use std::collections::BTreeSet;

use ottla_base::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use super::brokers::current;
use super::elect_leaders::find;
use super::election::{Change, may_join};
use super::settings::effective_min_isr;
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX};
use crate::{Error, PartitionChangeRecord, Record};

/// A broker takes replicas out of their ISRs, and hands over those that lead. Where the other replicas cannot do without one, nothing
/// changes, and the broker asks again later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResignReplicas {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The replicas.
    pub replicas: Vec<Resignation>,
}

/// One replica of [`ResignReplicas`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resignation {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
    /// The partition's leader epoch, as the broker knows it. In a later one the resignation does not count.
    pub leader_epoch: LeaderEpoch,
    /// The reason. Its name between nodes cannot change.
    #[serde(rename = "hindrance")]
    pub fault: ReplicaFault,
}

/// The reason why a replica resigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaFault {
    /// The replica takes no records: its disk is full, or its log cannot be opened. It leaves if the others are enough for `acks=all`.
    Unwritable,
    /// The replica has damaged records. It leaves ISR and ELR if another one can lead. A new leader epoch begins, in which the leader knows
    /// nothing of the replica's log: only then may the replica give up records, or the leader could take it back for what it had.
    Damaged,
}

impl Decide for ResignReplicas {
    /// The number of replicas that have resigned.
    type Response = Result<usize, Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        if let Err(error) = current(context, self.broker_id, self.broker_epoch) {
            return Decision::unchanged(Err(error));
        }
        let mut named = BTreeSet::new();
        let distinct = self.replicas.iter().filter(|replica| named.insert((replica.topic_id, replica.partition)));
        let changes = distinct.filter_map(|replica| resign(context, self.broker_id, replica));
        let records: Vec<_> = changes.take(RECORDS_PER_REQUEST_MAX).map(Record::PartitionChange).collect();
        Decision { response: Ok(records.len()), records }
    }
}

fn resign(context: &Context<'_>, broker_id: BrokerId, resignation: &Resignation) -> Option<PartitionChangeRecord> {
    let Resignation { topic_id, partition: index, leader_epoch, fault } = *resignation;
    let (topic, partition) = find(context, topic_id, index).ok()?;
    let others =
        partition.isr.iter().filter(|id| **id != broker_id && may_join(context.image, partition, **id)).count();
    if partition.leader_epoch != leader_epoch || partition.leader.is_none() || others == 0 {
        return None;
    }
    let mut change = Change::of(context, topic, index, partition);
    match fault {
        ReplicaFault::Unwritable if others < effective_min_isr(context.image, context.defaults, topic, partition) => {
            None
        }
        ReplicaFault::Unwritable => {
            change.leave_isr(broker_id);
            change.build(context.image)
        }
        ReplicaFault::Damaged => {
            change.remove_from_isr_and_elr(broker_id);
            let record = change.build(context.image).unwrap_or_else(|| PartitionChangeRecord::of(topic_id, index));
            // A record that names the leader begins an epoch, even if the leader is the same.
            Some(PartitionChangeRecord { leader: record.leader.or(Some(partition.leader)), ..record })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Cluster, roles};

    fn three_replicas() -> Cluster {
        let mut cluster = Cluster::of(3);
        cluster.create_on("t", &[0, 1, 2], &[("min.insync.replicas", "2")]);
        cluster
    }

    fn request(cluster: &Cluster, broker_id: i32, fault: ReplicaFault) -> ResignReplicas {
        let topic_id = cluster.image.topics.by_name("t").expect("it exists").topic_id;
        let leader_epoch = cluster.partition("t").leader_epoch;
        let replicas = vec![Resignation { topic_id, partition: PartitionIndex(0), leader_epoch, fault }; 2];
        ResignReplicas { broker_id: BrokerId(broker_id), broker_epoch: cluster.broker_epoch(broker_id), replicas }
    }

    #[test]
    fn a_replica_without_room_leaves_only_if_the_others_can_acknowledge() {
        let mut cluster = three_replicas();
        assert_eq!(cluster.submit(&request(&cluster, 0, ReplicaFault::Unwritable)), Ok(1));
        assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1, 2], vec![]));
        for broker_id in 0..3 {
            assert_eq!(cluster.submit(&request(&cluster, broker_id, ReplicaFault::Unwritable)), Ok(0));
        }
    }

    #[test]
    fn a_damaged_replica_leaves_in_a_new_epoch_unless_it_is_the_last() {
        let mut cluster = three_replicas();
        let of_follower = request(&cluster, 2, ReplicaFault::Damaged);
        assert_eq!(cluster.submit(&of_follower), Ok(1));
        assert_eq!(roles(cluster.partition("t")), (Some(0), vec![0, 1], vec![]));
        assert_eq!(cluster.submit(&of_follower), Ok(0), "its epoch is over");

        assert_eq!(cluster.submit(&request(&cluster, 0, ReplicaFault::Damaged)), Ok(1));
        assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]), "it is not eligible either");
        assert_eq!(cluster.submit(&request(&cluster, 1, ReplicaFault::Damaged)), Ok(0));
    }
}
