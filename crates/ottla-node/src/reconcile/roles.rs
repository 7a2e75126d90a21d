//! Turns a partition's metadata into the role of this node's replica, and gives the replica that role.

use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId, Clock, DirectoryId, PartitionIndex, TopicPartition};
use ottla_broker::Coordinators;
use ottla_broker::topics::internal::{is_client_state, is_internal_in};
use ottla_metadata::{
    Broker, Defaults, Image, LeaderRecoveryState, Partition as PartitionImage, Topic, TopicState,
    accepts_unclean_losses, effective_min_isr,
};
use ottla_replica::{AckLevel, AssignedReplica, Assignment, Partition, Writer};

use super::adoption::is_adoption;
use crate::replication::Fetchers;

/// Gives replicas of this node their roles.
#[derive(Debug)]
pub(super) struct Roles {
    pub(super) broker_id: BrokerId,
    pub(super) defaults: Defaults,
    pub(super) coordinators: Arc<Coordinators>,
    pub(super) clock: Arc<dyn Clock>,
    /// `None` on a node that follows no leader.
    pub(super) fetchers: Option<Fetchers>,
}

impl Roles {
    /// Makes `replica` a leader, a follower or neither, as `partition` in `image` says. It may have that role already.
    pub(super) fn take(&self, replica: &Arc<Partition>, image: &Image, topic: &Topic, partition: &PartitionImage) {
        let writer = writer(topic, replica.topic_partition().partition);
        let assignment = assignment(image, &self.defaults, topic, partition, self.broker_id, writer);
        let is_counted_on = partition.isr.iter().chain(&partition.elr).any(|id| *id == self.broker_id);
        if partition.leader.is_some() && !is_counted_on {
            replica.discard_damaged(partition.leader_epoch);
        }
        // An election from before the migration has left no epoch.
        let is_unclean = assignment.is_recovering && partition.leader.is_some();
        if let Some(epoch) = is_unclean.then_some(partition.leader_epoch).or(partition.unclean_epoch) {
            replica.on_unclean_election(epoch);
        }
        let is_elected = is_unclean && partition.leader == Some(self.broker_id);
        let has_recovered = is_elected && self.recover(replica, topic, partition);

        seal(replica, image, topic);
        set_markers(replica, topic);
        replica.set_recorded_start(topic.log_starts.get(&replica.topic_partition().partition).copied());
        replica.apply_role(&assignment, self.clock.now());
        // Without the epoch, only the recovery state tells a returning follower of the election.
        if has_recovered && partition.unclean_epoch == Some(partition.leader_epoch) {
            replica.on_recovered();
        }
        if partition.leader == Some(self.broker_id) {
            self.unfollow(replica);
            if is_internal_in(image, topic.name.as_str()) {
                self.coordinators.lead(replica, partition.leader_epoch);
            }
        } else {
            self.coordinators.leave(replica.topic_partition());
            if let Some(fetchers) = &self.fetchers {
                fetchers
                    .follow(replica, partition.leader.and_then(|leader| image.brokers.get(leader)).map(Arc::as_ref));
            }
        }
    }

    /// Prepares the log of `replica` to lead after an unclean election. Returns true if this call has done so.
    fn recover(&self, replica: &Partition, topic: &Topic, partition: &PartitionImage) -> bool {
        // A mirror copies the lost end again, with its markers.
        if topic.is_mirrored() {
            return true;
        }

        let (epoch, now) = (partition.leader_epoch, self.clock.wall());
        replica.skip_lost_end(epoch, now);
        if replica.leader_epoch().is_ok_and(|led| led == epoch) {
            return false;
        }
        // A sole replica has ended the transactions of its losses at startup.
        partition.replicas.len() == 1 || replica.abort_open_transactions(epoch, now).is_ok()
    }

    /// Tells the coordinators of the unclean elections and adoptions between two versions of a topic.
    pub(super) fn announce_unclean_elections(&self, older: &Topic, newer: &Topic) {
        for (old, (index, new)) in older.partitions.iter().zip(newer.indexed_partitions()) {
            let is_election = new.leader.is_some() && new.leader_epoch != old.leader_epoch;
            let is_recovering = new.recovery_state == LeaderRecoveryState::Recovering;
            let is_unclean = (is_election && is_recovering) || new.unclean_epoch != old.unclean_epoch;
            if (is_unclean && new.replicas.len() > 1) || is_adoption(old, new) {
                self.coordinators.on_unclean_election(TopicPartition::new(newer.name.clone(), index));
            }
        }
    }

    /// Stops `replica`, because its partition is deleted or reassigned.
    pub(super) fn end(&self, replica: &Partition) {
        self.unfollow(replica);
        replica.delete();
    }

    fn unfollow(&self, replica: &Partition) {
        if let Some(fetchers) = &self.fetchers {
            fetchers.unfollow(replica);
        }
    }
}

/// The role of `broker_id` for a `partition` of `topic`, which are both in `image`.
fn assignment(
    image: &Image,
    defaults: &Defaults,
    topic: &Topic,
    partition: &PartitionImage,
    broker_id: BrokerId,
    writer: Writer,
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
        accepts_unclean_losses: accepts_unclean_losses(topic),
        is_recovering: partition.recovery_state == LeaderRecoveryState::Recovering,
        writer,
    }
}

/// Keeps records out of `replica` while a restore is about to remove its topic.
pub(super) fn seal(replica: &Partition, image: &Image, topic: &Topic) {
    replica.set_sealed(image.is_sealed(topic) && !is_client_state(topic.name.as_str()));
}

/// Tells `replica` the offsets that promotions have taken in it.
fn set_markers(replica: &Partition, topic: &Topic) {
    if let Some(mirror) = &topic.mirror {
        let index = replica.topic_partition().partition;
        replica.set_promotion_markers(mirror.partition(index).markers(), mirror.unlisted_resets_end(index));
    }
}

fn writer(topic: &Topic, index: PartitionIndex) -> Writer {
    let Some(mirror) = &topic.mirror else { return Writer::Clients };
    let copy = mirror.partition(index);
    match (mirror.topic.state, copy.stop_epoch, &copy.end) {
        (TopicState::Mirroring, ..) => Writer::Mirror,
        (TopicState::Promoted(_), Some(stop_epoch), Some(end)) => Writer::Promoted {
            stop_epoch,
            mirrored_end: end.mirrored_end,
            writable_from: end.writable_from,
            keep_ms: mirror.topic.keep_ms,
        },
        (_, Some(stop_epoch), _) => Writer::Promotion { stop_epoch },
        // The partition was added after the promotion.
        (_, None, _) => Writer::Clients,
    }
}

/// True if the roles of replicas can differ between two images though their partitions do not: a leader counts a replica by its broker's
/// registration, and `min.insync.replicas` may be the cluster's.
pub(super) fn may_change_roles(older: &Image, newer: &Image) -> bool {
    let uncounted = |broker: &Arc<Broker>| Broker { start_counter: 0, ..Broker::clone(broker) };
    let are_brokers_alike =
        older.brokers == newer.brokers || older.brokers.iter().map(uncounted).eq(newer.brokers.iter().map(uncounted));
    !are_brokers_alike || !configs_of_replicas(older).eq(configs_of_replicas(newer))
}

/// True if the settings differ only by a reserved schema id or a logout, which concern no replica.
pub(super) fn is_only_bookkeeping(older: &Image, newer: &Image) -> bool {
    (older.schema_id_min(), older.console_logouts()) != (newer.schema_id_min(), newer.console_logouts())
        && older.features == newer.features
        && !may_change_roles(older, newer)
}

/// The dynamic settings of brokers, without those that change with each new schema and each logout.
fn configs_of_replicas(image: &Image) -> impl Iterator<Item = (&Option<BrokerId>, (&String, &String))> {
    let all = image.broker_configs.iter().flat_map(|(owner, configs)| configs.iter().map(move |it| (owner, it)));
    all.filter(|(_, (name, _))| {
        ![ottla_metadata::SCHEMA_ID_MIN, ottla_metadata::CONSOLE_LOGOUTS].contains(&name.as_str())
    })
}
