//! The placement of a new partition's replicas, and the partition's initial state.

use std::collections::BTreeMap;

use ottla_base::{BrokerId, DirectoryId, PartitionIndex, TopicId};

use super::{Context, cordons};
use crate::{Error, Image, InvalidAssignment, Partition, PartitionRecord};

/// Places the replicas of new partitions one partition after the other, and picks the log directory of each replica. It leaves out
/// the brokers that are cordoned.
pub(super) struct Placer<'a> {
    image: &'a Image,
    /// The brokers that can lead.
    unfenced: Vec<BrokerId>,
    fenced: Vec<BrokerId>,
    /// The rack of each of `unfenced`.
    racks: Vec<Option<&'a str>>,
    /// Number of new replicas of each of `unfenced` that follow each other one, by the slots of leader and follower.
    followers: BTreeMap<(usize, usize), usize>,
    /// The random start of the striping, so that small topics do not all lie on the first broker.
    start: usize,
    shift: usize,
    /// Number of replicas in each directory. Counted when the first broker with several directories is met.
    load: Option<BTreeMap<DirectoryId, usize>>,
}

impl<'a> Placer<'a> {
    pub(super) fn new(context: &Context<'a>) -> Placer<'a> {
        let open = || context.image.brokers.iter().filter(|b| !cordons::is_cordoned(context.image, b.broker_id));
        let with = |able: bool| open().filter(move |b| b.may_lead() == able).map(|b| b.broker_id);
        let (unfenced, fenced): (Vec<_>, Vec<_>) = (with(true).collect(), with(false).collect());
        let draw = |bound: usize| context.entropy.below(bound.max(1) as u64) as usize;
        let (start, shift) = (draw(unfenced.len()), draw(unfenced.len()));
        let rack = |id: &BrokerId| context.image.brokers.get(*id).and_then(|broker| broker.rack.as_deref());
        let (racks, followers) = (unfenced.iter().map(rack).collect(), BTreeMap::new());
        Placer { image: context.image, unfenced, fenced, racks, followers, start, shift, load: None }
    }

    /// The number of brokers that can lead.
    pub(super) fn unfenced(&self) -> usize {
        self.unfenced.len()
    }

    /// The number of brokers, with those that are fenced.
    pub(super) fn registered(&self) -> usize {
        self.unfenced.len() + self.fenced.len()
    }

    /// Checks that `factor` replicas can be placed. Errors: `TooFewBrokers`, `AllBrokersFenced`, `TooFewUncordoned`. Source: Kafka
    /// `StripedReplicaPlacer.place`.
    pub(super) fn check(&self, factor: usize) -> Result<(), Error> {
        let registered = self.registered();
        let error = if factor > registered {
            Error::TooFewBrokers { factor, registered }
        } else if self.unfenced.is_empty() {
            Error::AllBrokersFenced
        } else {
            return Ok(());
        };
        Err(cordons::blame(self.image).unwrap_or(error))
    }

    /// The replicas of the partition `index`. Leaders go round the unfenced brokers. Each follower is in the rack that has the fewest
    /// replicas of the partition, and there it is the broker that follows this leader least often, so that others share the load when a
    /// leader fails. Fenced brokers are used only if there are not enough others.
    pub(super) fn place(&mut self, index: PartitionIndex, factor: usize) -> Vec<BrokerId> {
        let (count, index) = (self.unfenced.len(), index.0 as usize);
        let leader = (self.start + index) % count;
        let mut slots = vec![leader];
        while slots.len() < factor.min(count) {
            let others = (0..count - 1).map(|n| (leader + 1 + (self.shift + index / count + n) % (count - 1)) % count);
            let in_rack = |slot: usize| slots.iter().filter(|other| self.racks[**other] == self.racks[slot]).count();
            let times = |slot: usize| self.followers.get(&(leader, slot)).copied().unwrap_or(0);
            let next = others.filter(|slot| !slots.contains(slot)).min_by_key(|slot| (in_rack(*slot), times(*slot)));
            let next = next.expect("fewer slots are taken than there are");
            *self.followers.entry((leader, next)).or_default() += 1;
            slots.push(next);
        }
        let unfenced = slots.into_iter().map(|slot| self.unfenced[slot]);
        unfenced.chain(self.fenced.iter().copied()).take(factor).collect()
    }

    /// The record of a new partition on `replicas`. The replicas that can lead form the ISR, and the first of them is the leader.
    ///
    /// Errors: [`InvalidAssignment::AllFenced`].
    pub(super) fn partition(
        &mut self,
        topic_id: TopicId,
        partition: PartitionIndex,
        replicas: Vec<BrokerId>,
        durable_acks: bool,
    ) -> Result<PartitionRecord, InvalidAssignment> {
        let directories: Vec<_> = replicas.iter().map(|broker_id| self.pick_directory(*broker_id)).collect();
        let pairs = replicas.iter().zip(&directories);
        let isr: Vec<_> = pairs.filter(|(id, dir)| self.image.may_join(**id, **dir)).map(|(id, _)| *id).collect();
        if isr.is_empty() {
            return Err(InvalidAssignment::AllFenced { partition });
        }
        let state = Partition { durable_acks, ..Partition::new(replicas, directories, isr) };
        Ok(PartitionRecord { topic_id, partition, state })
    }

    /// The broker's online directory with the fewest replicas, or the zero [`DirectoryId`] if all its directories are offline.
    pub(super) fn pick_directory(&mut self, broker_id: BrokerId) -> DirectoryId {
        let directories = self.image.brokers.get(broker_id).map_or(&[][..], |broker| &broker.directories);
        if let [only] = directories {
            return *only;
        }
        let image = self.image;
        let load = self.load.get_or_insert_with(|| count_replicas(image));
        let load_of = |directory: &DirectoryId| load.get(directory).copied().unwrap_or(0);
        let Some(picked) = directories.iter().copied().min_by_key(load_of) else {
            return DirectoryId(ottla_base::Uuid::ZERO);
        };
        *load.entry(picked).or_default() += 1;
        picked
    }
}

fn count_replicas(image: &Image) -> BTreeMap<DirectoryId, usize> {
    let mut load = BTreeMap::new();
    let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.flat_map(|partition| &partition.directories).for_each(|dir| *load.entry(*dir).or_default() += 1);
    load
}

/// Checks one partition of a manual assignment. Source: Kafka `ReplicationControlManager.validateManualPartitionAssignment`.
pub(super) fn check_assignment(
    image: &Image,
    replicas: &[BrokerId],
    factor: Option<usize>,
) -> Result<(), InvalidAssignment> {
    if replicas.is_empty() {
        return Err(InvalidAssignment::NoReplicas);
    }
    for (n, broker_id) in replicas.iter().copied().enumerate() {
        if image.brokers.get(broker_id).is_none() {
            return Err(InvalidAssignment::UnknownBroker { broker_id });
        }
        if replicas[..n].contains(&broker_id) {
            return Err(InvalidAssignment::DuplicateBroker { broker_id });
        }
    }
    match factor {
        Some(expected) if expected != replicas.len() => {
            Err(InvalidAssignment::ReplicationFactor { found: replicas.len(), expected })
        }
        _ => Ok(()),
    }
}
