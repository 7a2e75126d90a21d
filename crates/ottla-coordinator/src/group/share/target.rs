//! The partitions that a share group can assign, and the target assignment that follows from them.

use std::collections::BTreeSet;

use ottla_base::{PartitionIndex, TopicId};

use super::{ShareGroup, assignor, partition_bytes};
use crate::group::consumer::Hash;
use crate::partitions::{PartitionId, Partitions};
use crate::record::ShareRecord;
use crate::{Error, MemberMemory, Now, ShareConfig, Topics};

impl ShareGroup {
    /// The names of the topics that any member subscribes to.
    pub(crate) fn subscribed(&self) -> BTreeSet<&str> {
        self.recorded.members.values().flat_map(|member| member.topics.iter()).map(|name| &**name).collect()
    }

    /// The record that calls for a new assignment, if there are other partitions to assign or another way to do it. `epoch_before` is the
    /// group epoch at the beginning of the operation.
    pub(crate) fn decide_epoch(
        &self,
        topics: &dyn Topics,
        config: &ShareConfig,
        epoch_before: i32,
    ) -> Option<ShareRecord> {
        let mut hash = Hash::default();
        for (_, topic_id, partition_count) in self.assignable(topics) {
            hash.add(&topic_id.0.0);
            hash.add(&partition_count.to_be_bytes());
            hash.add(&[u8::from(config.has_priorities) | (u8::from(config.assigns_all_partitions) << 1)]);
        }
        self.decide_hash(hash.0, self.group_epoch().epoch != epoch_before)
    }

    /// The records of the target assignment for the group's epoch. Errors: `MemberMemoryFull`.
    pub(crate) fn decide_target(
        &self,
        topics: &dyn Topics,
        config: &ShareConfig,
        memory: &MemberMemory,
        now: Now,
    ) -> Result<Vec<ShareRecord>, Error> {
        let targets = self.assign(topics, config);
        // Each target is going to be a member's current assignment too.
        let twice = |target| 2 * partition_bytes(target);
        memory.check(targets.iter().map(twice), self.recorded.targets.values().map(twice).sum())?;
        Ok(self.target_records(self.recorded.members.keys().zip(targets), now.wall))
    }

    /// The target of each member, in the order of their ids. Members with one subscription share all its partitions. Otherwise each topic
    /// is shared out by itself, so that every member has a partition of each of its topics; priorities between topics need that.
    fn assign(&self, topics: &dyn Topics, config: &ShareConfig) -> Vec<Partitions> {
        let (members, assignable) = (Vec::from_iter(&self.recorded.members), self.assignable(topics));
        let previous = |at: &usize| self.target(members[*at].0);
        let is_uniform = members.windows(2).all(|pair| pair[0].1.topics == pair[1].1.topics);
        let pool_size = if is_uniform && !config.has_priorities { assignable.len().max(1) } else { 1 };
        let mut targets = vec![Partitions::new(); members.len()];
        for pool in assignable.chunks(pool_size) {
            let subscribes = |at: &usize| members[*at].1.topics.binary_search_by(|it| (**it).cmp(pool[0].0)).is_ok();
            let subscribers = Vec::from_iter((0..members.len()).filter(subscribes));
            let partitions = pool.iter().flat_map(|&(_, id, count)| (0..count).map(move |it| (id, PartitionIndex(it))));
            let partitions: Vec<PartitionId> = BTreeSet::from_iter(partitions).into_iter().collect();
            let shares = match config.assigns_all_partitions {
                true => vec![Partitions::from_iter(partitions); subscribers.len()],
                false => assignor::assign(&partitions, &Vec::from_iter(subscribers.iter().map(previous))),
            };
            subscribers.iter().zip(shares).for_each(|(at, share)| targets[*at].extend(share));
        }
        targets
    }

    /// The name, the id and the number of partitions of each subscribed topic that the group knows.
    fn assignable(&self, topics: &dyn Topics) -> Vec<(&str, TopicId, i32)> {
        let known = |name| {
            let (topic_id, _) = topics.find(name)?;
            Some((name, topic_id, self.own.topics.known.get(&topic_id)?.partition_count))
        };
        self.subscribed().into_iter().filter_map(known).collect()
    }
}
