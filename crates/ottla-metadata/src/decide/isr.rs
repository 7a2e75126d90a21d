//! AlterPartition: a leader changes its ISR by compare-and-set.

use ottla_base::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use super::brokers::current;
use super::election::Change;
use super::settings::write_caching;
use super::{Context, Decide, Decision};
use crate::{Error, LeaderRecoveryState, Partition, PartitionChangeRecord, Record};

/// A leader proposes changes of partitions that it leads. Each partition succeeds or fails by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterPartition {
    /// The leader.
    pub broker_id: BrokerId,
    /// The epoch of the leader's registration.
    pub broker_epoch: BrokerEpoch,
    /// The changes.
    pub partitions: Vec<PartitionAlteration>,
}

/// One partition of [`AlterPartition`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionAlteration {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
    /// The leader epoch of the sender.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the proposal was decided on.
    pub partition_epoch: PartitionEpoch,
    /// The new ISR, including the leader.
    pub isr: Vec<IsrMember>,
    /// [`LeaderRecoveryState::Recovered`] once the leader has recovered from an unclean election.
    pub recovery_state: LeaderRecoveryState,
    /// True if replicas now count by their data on disk: the durable offset of every ISR member has reached the high watermark. This is
    /// refused while the partition has eligible leader replicas. False changes nothing; acks become cached only by the settings, in the
    /// entry that changes them.
    pub make_durable: bool,
    /// The member of the new ISR that is to lead instead, because it has records that the leader may have lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<BrokerId>,
}

/// A member of a proposed ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsrMember {
    /// The broker.
    pub broker_id: BrokerId,
    /// The broker epoch in which the member fetched.
    pub broker_epoch: BrokerEpoch,
}

impl Decide for AlterPartition {
    /// One result for each partition, in the order of the request, or an error for the whole request if the sender has been superseded. The
    /// leader takes the new state from the metadata, where it comes in order with all other changes.
    type Response = Result<Vec<Result<(), Error>>, Error>;

    /// Source: Kafka `ReplicationControlManager.alterPartition` and `validateAlterPartitionData`.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        if let Err(error) = current(context, self.broker_id, self.broker_epoch) {
            return Decision::unchanged(Err(error));
        }
        // If a request names a partition twice, the second change is decided on the result of the first. The image changes in place, so
        // that a topic's list of partitions is copied once.
        let mut image = context.image.clone();
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(self.partitions.len());
        for alteration in &self.partitions {
            let context = Context { image: &image, ..*context };
            let altered = self.alter(&context, alteration);
            results.push(altered.map(|record| {
                image.apply_record(&record);
                records.push(record);
            }));
        }
        Decision { records, response: Ok(results) }
    }
}

impl AlterPartition {
    fn alter(&self, context: &Context<'_>, alteration: &PartitionAlteration) -> Result<Record, Error> {
        let topic_id = alteration.topic_id;
        let topic = context.image.topics.by_id(topic_id).ok_or(Error::UnknownTopicId { topic_id })?;
        let index = alteration.partition;
        let partition = topic.partition(index).ok_or(Error::UnknownPartition { partition: index })?;
        self.check_epochs(partition, alteration)?;
        check_isr(context, partition, alteration, self.broker_id)?;
        if alteration.make_durable && write_caching(context.image, context.defaults, &topic.configs) {
            return Err(Error::AcksAreCached);
        }

        let mut change = Change::of(context, topic, index, partition);
        let in_isr = |id: &&BrokerId| alteration.isr.iter().any(|member| member.broker_id == **id);
        change.set_isr(partition.replicas.iter().filter(in_isr).copied().collect());
        change.prefer(alteration.successor);
        if alteration.make_durable {
            change.set_durable_acks(true);
        }
        if alteration.recovery_state == LeaderRecoveryState::Recovered {
            change.set_recovered();
        }
        // Every accepted proposal begins a partition epoch, even if it changes nothing. Otherwise an earlier one, which the leader has
        // given up, could still be accepted after it.
        let record = change.build(context.image).unwrap_or_else(|| PartitionChangeRecord::of(topic_id, index));
        // The leader does not know what an eligible replica has on disk, and after a power cut that one would still be eligible.
        if alteration.make_durable && !partition.changed_by(&record).elr.is_empty() {
            return Err(Error::AcksAreCached);
        }
        Ok(Record::PartitionChange(record))
    }

    fn check_epochs(&self, partition: &Partition, alteration: &PartitionAlteration) -> Result<(), Error> {
        let (named, current) = (alteration.leader_epoch, partition.leader_epoch);
        if named > current || alteration.partition_epoch > partition.partition_epoch {
            return Err(Error::NewerThanController);
        }
        if named < current {
            return Err(Error::FencedLeaderEpoch { named, current });
        }
        if partition.leader != Some(self.broker_id) {
            return Err(Error::NotLeader { broker_id: self.broker_id });
        }
        let (named, current) = (alteration.partition_epoch, partition.partition_epoch);
        if named < current { Err(Error::StalePartitionEpoch { named, current }) } else { Ok(()) }
    }
}

fn check_isr(
    context: &Context<'_>,
    partition: &Partition,
    alteration: &PartitionAlteration,
    leader: BrokerId,
) -> Result<(), Error> {
    let members = &alteration.isr;
    let is_twice = |n: usize| members[..n].iter().any(|other| other.broker_id == members[n].broker_id);
    let has_leader = members.iter().any(|member| member.broker_id == leader);
    let is_assigned = members.iter().all(|member| partition.replicas.contains(&member.broker_id));
    if !has_leader || !is_assigned || (0..members.len()).any(is_twice) {
        return Err(Error::InvalidIsr);
    }
    if alteration.recovery_state == LeaderRecoveryState::Recovering
        && (members.len() > 1 || partition.recovery_state == LeaderRecoveryState::Recovered)
    {
        return Err(Error::InvalidIsr);
    }
    let may_join = |member: &IsrMember| {
        let broker = context.image.brokers.get(member.broker_id)?;
        let directory = partition.directory_of(member.broker_id)?;
        Some(member.broker_epoch == broker.broker_epoch && broker.may_join(directory))
    };
    let is_new = |member: &&IsrMember| !partition.isr.contains(&member.broker_id);
    match members.iter().filter(is_new).find(|member| may_join(member) != Some(true)) {
        Some(member) => Err(Error::IneligibleReplica { broker_id: member.broker_id }),
        None => Ok(()),
    }
}
