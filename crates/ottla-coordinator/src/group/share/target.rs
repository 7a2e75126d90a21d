//! The partitions that a share group can assign, and the target assignment that follows from them.

use std::collections::BTreeSet;

use ottla_base::{Instant, PartitionIndex, TopicId};

use super::{ShareGroup, assignor, partition_bytes};
use crate::group::consumer::Hash;
use crate::partitions::{PartitionId, Partitions};
use crate::record::{GroupEpoch, ShareRecord, TargetEpoch};
use crate::{Error, MemberMemory, Now, ShareConfig, Topics};

impl ShareGroup {
    /// True if the subscriptions, the known topics or the metadata have changed since [`ShareGroup::on_topics_checked`].
    pub(crate) fn are_topics_unchecked(&self, topics: &dyn Topics) -> bool {
        self.checked_at != Some(topics.metadata_offset())
    }

    /// The names of the topics that any member subscribes to.
    pub(crate) fn subscribed(&self) -> BTreeSet<&str> {
        self.recorded.members.values().flat_map(|member| member.topics.iter()).map(|name| &**name).collect()
    }

    /// The record that calls for a new assignment, if there are other partitions to assign or another way to do it. `epoch_before` is the
    /// group epoch at the beginning of the operation, which raises it only once, as in Kafka.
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
        let is_raised = self.group_epoch().epoch != epoch_before;
        let changed =
            GroupEpoch { topics_hash: hash.0, ..if is_raised { self.group_epoch() } else { self.next_epoch() } };
        (hash.0 != self.group_epoch().topics_hash).then_some(ShareRecord::GroupEpoch(Some(changed)))
    }

    /// Notes that the record of [`ShareGroup::decide_epoch`] is applied.
    pub(crate) fn on_topics_checked(&mut self, topics: &dyn Topics) {
        self.checked_at = Some(topics.metadata_offset());
    }

    /// Returns true if a target assignment is to be computed now, and notes the attempt. Changes within one `share.assignment.interval.ms`
    /// share an assignment, unless it `is_urgent`: a member that has just named its topics would idle until its next heartbeat.
    pub(crate) fn begin_assignment(&mut self, is_urgent: bool, config: &ShareConfig, now: Instant) -> bool {
        let is_time = is_urgent || self.assigned_at.is_none_or(|at| now >= at + config.assignment_interval);
        let is_due = is_time && self.group_epoch().epoch != self.assignment_epoch();
        if is_due {
            self.assigned_at = Some(now);
        }
        is_due
    }

    /// The records of the target assignment for the group's epoch. The epoch comes last, so that they may be appended in several batches.
    /// Errors: `MemberMemoryFull`.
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
        let changed =
            self.recorded.members.keys().zip(targets).filter(|(id, it)| self.recorded.targets.get(*id) != Some(it));
        let records = changed.map(|(id, target)| ShareRecord::Target(id.clone(), Some(target)));
        let epoch = TargetEpoch { epoch: self.group_epoch().epoch, timestamp: now.wall };
        Ok(records.chain([ShareRecord::TargetEpoch(Some(epoch))]).collect())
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
            Some((name, topic_id, self.recorded.topics.known.get(&topic_id)?.partition_count))
        };
        self.subscribed().into_iter().filter_map(known).collect()
    }
}
