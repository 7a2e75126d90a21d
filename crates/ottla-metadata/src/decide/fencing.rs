//! Brokers that become able to lead, and those that no longer are: unfencing, fencing, lost directories, and a stop.

use ottla_base::{BrokerEpoch, BrokerId, DirectoryId, Generation, LeaderEpoch, Offset, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use super::brokers::current;
use super::election::{Change, change_partitions_of};
use super::skipped_ids::skip_logged_epoch;
use super::{Context, Decide, Decision, require_level_2};
use crate::{Broker, BrokerRegistrationChangeRecord, Error, Image, LogPosition, Partition, PartitionRecord, Record};

/// A registered broker has caught up with the metadata, and is ready to lead and follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnfenceBroker {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The offset up to which the broker has applied the metadata.
    pub metadata_offset: Offset,
    /// The generation of the metadata that the broker has applied.
    #[serde(default)]
    pub generation: Option<Generation>,
    /// The state of the broker's replicas: of each whose partition has no leader, and of each that is not sound. One that is not named is
    /// sound if it is in ISR or ELR, and has an unknown position otherwise.
    #[serde(default)]
    pub replicas: Vec<ReplicaReport>,
}

/// An unfenced broker names the log ends of replicas whose partitions have lost their leader since. The controller needs them if no sound
/// in-sync replica returns. A follower that has lost records says so in the same way, so that it is not elected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportReplicas {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The replicas. Where the partition has a leader, or had another one since the report, only [lacking](ReplicaCondition::Lacking)
    /// replicas count.
    pub replicas: Vec<ReplicaReport>,
}

/// The state of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
    /// The partition's leader epoch when the report was made. Under another one the log may have changed, so that its position no longer
    /// counts.
    pub leader_epoch: LeaderEpoch,
    /// The end of the replica's log.
    pub position: LogPosition,
    /// The condition of the replica's log.
    pub condition: ReplicaCondition,
}

impl ReplicaReport {
    /// A sound replica whose log ends at `position`, while the partition has `leader_epoch`.
    pub fn at(
        topic_id: TopicId,
        partition: PartitionIndex,
        leader_epoch: LeaderEpoch,
        position: LogPosition,
    ) -> ReplicaReport {
        ReplicaReport { topic_id, partition, leader_epoch, position, condition: ReplicaCondition::Sound }
    }
}

/// The condition of a replica's log after a start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaCondition {
    /// The log has everything that was acknowledged while the replica was in sync.
    Sound,
    /// The log probably has that too, but it is corrupt somewhere, or shows what either a crash or a loss leaves behind.
    Suspect,
    /// Records are missing: the log was created anew, or has gaps or damage below the durable offset.
    Lacking,
}

/// The controller has lost contact with a broker: the broker no longer leads any partition, and leaves every ISR that has another active
/// member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceBroker {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the registration to fence.
    pub broker_epoch: BrokerEpoch,
}

/// A broker has lost log directories: replicas there lead no partition, and leave every ISR that has another active member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfflineDirectories {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The directories that failed.
    pub offline: Vec<DirectoryId>,
}

/// A broker is about to stop and hands over its leaderships. It stays in sync until it is fenced, and may ask again: a successor may have
/// come for what it still leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShutDownBroker {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
}

impl Decide for UnfenceBroker {
    type Response = Result<(), Error>;

    /// The broker becomes the leader of each partition that has none and that it may lead.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let broker = match current(context, self.broker_id, self.broker_epoch) {
            Ok(broker) => broker,
            Err(error) => return Decision::unchanged(Err(error)),
        };
        let is_same_log = self.generation == context.image.generation_id();
        let (applied, required) = (if is_same_log { self.metadata_offset.0 } else { -1 }, self.broker_epoch.0);
        if applied < required {
            return Decision::unchanged(Err(Error::NotCaughtUp { applied, required }));
        }
        if !broker.fenced {
            return Decision::unchanged(Ok(()));
        }
        let reports = Reports::new(context.image, &self.replicas);
        // At level 1 the only replica leads whatever it has.
        let unnamed = (context.image.metadata_level() < 2).then_some(LogPosition::NONE);
        let mut records = vec![registration_change(broker, |change| change.fenced = Some(false))];
        let after = context.image.apply(&records, context.image.metadata_offset);
        records.extend(change_partitions_of(context, &after, self.broker_id, |topic, index, partition, change| {
            let report = reports.get(topic.topic_id, index);
            let position = report.filter(|r| r.leader_epoch == partition.leader_epoch).map(|r| r.position);
            let condition = report.map_or(ReplicaCondition::Sound, |r| r.condition);
            take_back(partition, self.broker_id, position.or(unnamed), condition, change);
        }));
        reports.skip_logged_epochs(context.image, &mut records);
        Decision { records, response: Ok(()) }
    }
}

impl Decide for ReportReplicas {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        if let Err(error) = require_level_2(context).and_then(|()| current(context, self.broker_id, self.broker_epoch))
        {
            return Decision::unchanged(Err(error));
        }
        let reports = Reports::new(context.image, &self.replicas);
        let mut records =
            change_partitions_of(context, context.image, self.broker_id, |topic, index, partition, change| {
                let Some(report) = reports.get(topic.topic_id, index) else { return };
                let is_current = report.leader_epoch == partition.leader_epoch;
                let counts = match report.condition {
                    // An earlier report of the leader is the one with which it was elected.
                    ReplicaCondition::Lacking => is_current || partition.leader != Some(self.broker_id),
                    ReplicaCondition::Sound | ReplicaCondition::Suspect => is_current && partition.leader.is_none(),
                };
                if counts {
                    let position = is_current.then_some(report.position);
                    take_back(partition, self.broker_id, position, report.condition, change);
                }
            });
        reports.skip_logged_epochs(context.image, &mut records);
        Decision { records, response: Ok(()) }
    }
}

/// The reports of one request, sorted.
struct Reports(Vec<ReplicaReport>);

impl Reports {
    fn new(image: &Image, replicas: &[ReplicaReport]) -> Reports {
        let mut sorted = replicas.to_vec();
        sorted.sort_unstable_by_key(|report| (report.topic_id, report.partition));
        sorted.dedup_by_key(|report| (report.topic_id, report.partition));

        if image.was_recovered() {
            for report in &mut sorted {
                if report.condition == ReplicaCondition::Lacking && report.position == LogPosition::NONE {
                    report.position = LogPosition::MISSING;
                }
            }
        }
        Reports(sorted)
    }

    /// Adds records that raise the leader epochs which a recovery has left below those in the reported logs.
    fn skip_logged_epochs(&self, image: &Image, records: &mut Vec<Record>) {
        if !image.was_recovered() {
            return;
        }

        let after = image.apply(records, image.metadata_offset);
        for &ReplicaReport { topic_id, partition, position, .. } in &self.0 {
            if let Some((old, new)) = image.partition(topic_id, partition).zip(after.partition(topic_id, partition))
                && old.isr.is_empty()
                && old.leader_epoch <= position.leader_epoch
            {
                let state = skip_logged_epoch(new, position.leader_epoch);
                records.push(Record::Partition(PartitionRecord { topic_id, partition, state }));
            }
        }
    }

    fn get(&self, topic_id: TopicId, partition: PartitionIndex) -> Option<&ReplicaReport> {
        let key = (topic_id, partition);
        let found = self.0.binary_search_by_key(&key, |report| (report.topic_id, report.partition));
        found.ok().map(|at| &self.0[at])
    }
}

/// Decides the part that a returned replica has in its partition. A sound member of ISR or ELR stays what it is. Any other is a candidate
/// if nobody sound can lead, once its position is known: a log of unknown length must not win over a longer one, nor lose to a shorter one.
fn take_back(
    partition: &Partition,
    broker_id: BrokerId,
    position: Option<LogPosition>,
    condition: ReplicaCondition,
    change: &mut Change<'_>,
) {
    let has_all = partition.isr.contains(&broker_id) || partition.elr.contains(&broker_id);
    let mut add_candidate = |position: Option<LogPosition>| {
        if let Some(position) = position {
            change.add_candidate(broker_id, position);
        }
    };
    match condition {
        ReplicaCondition::Sound if has_all => {}
        ReplicaCondition::Sound => add_candidate(position),
        // It probably has everything that was acknowledged, but a sound one goes first.
        ReplicaCondition::Suspect if has_all && partition.durable_acks => {
            add_candidate(position.or(Some(LogPosition::UNKNOWN)));
        }
        ReplicaCondition::Suspect => {
            add_candidate(position);
            change.remove_from_isr_and_elr(broker_id);
        }
        ReplicaCondition::Lacking => {
            add_candidate(position);
            change.lose_records(broker_id);
        }
    }
}

impl Decide for FenceBroker {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let broker = match current(context, self.broker_id, self.broker_epoch) {
            Ok(broker) => broker,
            Err(error) => return Decision::unchanged(Err(error)),
        };
        if broker.fenced {
            return Decision::unchanged(Ok(()));
        }
        let mut records = vec![registration_change(broker, |change| change.fenced = Some(true))];
        let after = context.image.apply(&records, context.image.metadata_offset);
        let leave = change_partitions_of(context, &after, self.broker_id, |_, _, _, c| c.leave_isr(self.broker_id));
        records.extend(leave);
        Decision { records, response: Ok(()) }
    }
}

impl Decide for OfflineDirectories {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let broker = match current(context, self.broker_id, self.broker_epoch) {
            Ok(broker) => broker,
            Err(error) => return Decision::unchanged(Err(error)),
        };
        let online = broker.directories.iter().filter(|directory| !self.offline.contains(directory));
        let online: Vec<DirectoryId> = online.copied().collect();
        if online == broker.directories {
            return Decision::unchanged(Ok(()));
        }
        let mut records = vec![registration_change(broker, |change| change.directories = Some(online))];
        let after = context.image.apply(&records, context.image.metadata_offset);
        records.extend(change_partitions_of(context, &after, self.broker_id, |_, _, partition, change| {
            if partition.directory_of(self.broker_id).is_some_and(|dir| self.offline.contains(&dir)) {
                change.leave_isr(self.broker_id);
            }
        }));
        Decision { records, response: Ok(()) }
    }
}

impl Decide for ShutDownBroker {
    /// The number of partitions that the broker goes on leading, because nobody else can.
    type Response = Result<usize, Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let broker = match require_level_2(context).and_then(|()| current(context, self.broker_id, self.broker_epoch)) {
            Ok(broker) => broker,
            Err(error) => return Decision::unchanged(Err(error)),
        };
        let mut records = Vec::new();
        if !broker.shutting_down {
            records.push(registration_change(broker, |change| change.shutting_down = Some(true)));
        }
        let after = context.image.apply(&records, context.image.metadata_offset);
        records.extend(change_partitions_of(context, &after, self.broker_id, |_, _, _, _| {}));
        let after = context.image.apply(&records, context.image.metadata_offset);
        let partitions = after.topics.iter().flat_map(|topic| &topic.partitions);
        let led = partitions.filter(|partition| partition.leader == Some(self.broker_id)).count();
        Decision { records, response: Ok(led) }
    }
}

fn registration_change(broker: &Broker, change: impl FnOnce(&mut BrokerRegistrationChangeRecord)) -> Record {
    let mut record = BrokerRegistrationChangeRecord::of(broker.broker_id, broker.broker_epoch);
    change(&mut record);
    Record::BrokerRegistrationChange(record)
}
