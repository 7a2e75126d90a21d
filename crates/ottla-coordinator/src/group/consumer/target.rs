//! The topics of a group, and the target assignment that follows from them.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Instant, PartitionIndex, TopicId};

use super::ConsumerGroup;
use super::index::Indexed;
use crate::assignor::{self, Assignor};
use crate::partitions::Partitions;
use crate::record::{ConsumerMember, ConsumerRecord, ResolvedExpression};
use crate::{ConsumerConfig, Error, MemberMemory, Now, Topics};

/// The shortest time between two searches for the topics of one regular expression, each of which looks at all topics.
const MATCH_INTERVAL: Duration = Duration::from_secs(1);

impl ConsumerGroup {
    /// True if the member has a regular expression whose topics are not known yet.
    pub(crate) fn is_unmatched(&self, member: &ConsumerMember) -> bool {
        member.expression.as_ref().is_some_and(|expression| !self.own.expressions.contains_key(expression))
    }

    /// The member's regular expression, if it may match other topics than are recorded and it is time to look.
    pub(crate) fn expression_due(&self, member_id: &str, topics: &dyn Topics, now: Instant) -> Option<Arc<str>> {
        let is_due = |expression: &Arc<str>| {
            let last = self.own.matched_at.get(expression);
            last.is_none_or(|(offset, at)| *offset != topics.metadata_offset() && now >= *at + MATCH_INTERVAL)
        };
        self.member(member_id)?.expression.clone().filter(is_due)
    }

    /// The records after which `expression` stands for the topics that it matches and that pass `may_describe`. Errors: `MemberMemoryFull`.
    pub(crate) fn decide_expression(
        &self,
        expression: &Arc<str>,
        topics: &dyn Topics,
        may_describe: &dyn Fn(&str) -> bool,
        memory: &MemberMemory,
        now: Now,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        let mut names = topics.matching(expression);
        names.retain(|name| may_describe(name));
        names.sort();
        let known = self.own.expressions.get(expression);
        // The deletion of a topic has raised the epoch already, through the hash of the topics.
        if known.is_some_and(|known| known.topics.iter().filter(|name| topics.find(name).is_some()).eq(&names)) {
            return Ok(Vec::new());
        }
        // A new expression that matches nothing changes the assignment only if its members have partitions of an earlier one.
        let has_target = |(member_id, member): (&Arc<str>, &Arc<ConsumerMember>)| {
            member.expression.as_ref() == Some(expression)
                && self.subscribed_target(member_id, topics).len() < self.target(member_id).len()
        };
        let is_change = known.is_some() || !names.is_empty() || self.recorded.members.iter().any(has_target);
        let resolved =
            ResolvedExpression { topics: names, metadata_offset: topics.metadata_offset(), timestamp: now.wall };
        memory.check([resolved.bytes(expression)], known.map_or(0, |known| known.bytes(expression)))?;
        let epoch = is_change.then(|| ConsumerRecord::GroupEpoch(Some(self.next_epoch())));
        Ok([ConsumerRecord::Topics((expression.clone(), Some(resolved)))].into_iter().chain(epoch).collect())
    }

    /// Notes that the records of [`ConsumerGroup::decide_expression`] are applied.
    pub(crate) fn on_matched(&mut self, expression: Arc<str>, topics: &dyn Topics, now: Instant) {
        self.own.matched_at.insert(expression, (topics.metadata_offset(), now));
    }

    /// The tombstones of the expressions that no member has any more. They come before [`ConsumerGroup::decide_topics`].
    pub(crate) fn decide_unused_expressions(&self) -> Vec<ConsumerRecord> {
        let unused = self.own.expressions.keys().filter(|it| self.own.index.expressions.get(*it) == 0);
        unused.map(|expression| ConsumerRecord::Topics((expression.clone(), None))).collect()
    }

    /// The record that calls for a new assignment, if a subscribed topic has been created, grown, moved to other racks or deleted.
    /// `epoch_before` is the group epoch at the beginning of the operation.
    pub(crate) fn decide_topics(&self, topics: &dyn Topics, epoch_before: Option<i32>) -> Option<ConsumerRecord> {
        let topics_hash = hash_topics(topics, self.own.index.topics.keys(), self.own.index.racked_count > 0);
        self.decide_hash(topics_hash, self.is_raised_since(epoch_before))
    }

    /// True if the group epoch is no longer `epoch_before`, and has no target assignment yet.
    pub(crate) fn is_raised_since(&self, epoch_before: Option<i32>) -> bool {
        self.is_assignment_stale() && Some(self.group_epoch().epoch) != epoch_before
    }

    /// The records of the target assignment for the group's epoch. Errors: `MemberMemoryFull`.
    pub(crate) fn decide_target(
        &self,
        topics: &dyn Topics,
        config: &ConsumerConfig,
        memory: &MemberMemory,
        now: Now,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        // In the order of their instance ids, static members get the same ranges whenever the group begins anew.
        let mut members: Vec<_> = self.recorded.members.iter().collect();
        members.sort_by_key(|(_, member)| (member.instance_id.is_none(), member.instance_id.clone()));
        let mut subscribers = BTreeMap::<&str, Vec<usize>>::new();
        for (at, (_, member)) in members.iter().enumerate() {
            for name in self.topics_of(member) {
                let subscribers = subscribers.entry(name).or_default();
                subscribers.extend((subscribers.last() != Some(&at)).then_some(at));
            }
        }
        let topic = |(name, subscribers)| {
            let (topic_id, count) = topics.find(name)?;
            let racks = racks(topics, topic_id, count, self.own.index.racked_count > 0).collect();
            Some(assignor::Topic { topic_id, racks, subscribers })
        };
        let subscribed: Vec<_> = subscribers.into_iter().filter_map(topic).collect();
        let candidates =
            members.iter().map(|(id, it)| assignor::Member { rack: it.rack_id.as_deref(), previous: self.target(id) });
        let targets = self.assignor(config).assign(&subscribed, &candidates.collect::<Vec<_>>());

        let replaced = self.recorded.targets.iter().map(|(id, target)| target.bytes(id)).sum();
        memory.check(members.iter().zip(&targets).map(|((id, _), target)| target.bytes(id)), replaced)?;
        Ok(self.target_records(members.into_iter().map(|(id, _)| id).zip(targets), now.wall))
    }

    /// The member's target, without the topics that it has ceased to subscribe to since that was computed.
    pub(super) fn subscribed_target(&self, member_id: &str, topics: &dyn Topics) -> Cow<'_, Partitions> {
        let target = self.target(member_id);
        let Some(member) = self.member(member_id).filter(|_| self.may_target_be_outdated(member_id)) else {
            return Cow::Borrowed(target);
        };
        let subscribed: BTreeSet<_> = self.topics_of(member).filter_map(|name| Some(topics.find(name)?.0)).collect();
        Cow::Owned(target.iter().filter(|(topic_id, _)| subscribed.contains(topic_id)).copied().collect())
    }

    /// True if the target assignment may be older than the member's subscription.
    pub(super) fn may_target_be_outdated(&self, member_id: &str) -> bool {
        self.is_assignment_stale() || self.member(member_id).is_some_and(|member| self.is_unmatched(member))
    }

    /// The names of a member's topics. Some may come twice.
    pub(super) fn topics_of<'a>(&'a self, member: &'a ConsumerMember) -> impl Iterator<Item = &'a str> {
        let resolved = member.expression.as_ref().and_then(|expression| self.own.expressions.get(expression));
        member.topics.iter().chain(resolved.into_iter().flat_map(|it| &it.topics)).map(Arc::as_ref)
    }

    /// The assignor that most members prefer; in a tie the earlier one of the settings.
    pub(super) fn assignor(&self, config: &ConsumerConfig) -> Assignor {
        let votes = |assignor: &Assignor| {
            self.recorded.members.values().filter(|member| member.assignor.as_deref() == Some(assignor.name())).count()
        };
        config.assignors.iter().copied().min_by_key(|assignor| Reverse(votes(assignor))).unwrap_or(Assignor::Uniform)
    }
}

/// The hash of the topics that exist among `names`, which are in ascending order.
pub(super) fn hash_topics<'a>(
    topics: &dyn Topics,
    names: impl Iterator<Item = &'a Arc<str>>,
    do_racks_matter: bool,
) -> i64 {
    let mut hash = Hash::default();
    for (topic_id, partition_count) in names.filter_map(|name| topics.find(name)) {
        hash.add(&topic_id.0.0);
        for racks in racks(topics, topic_id, partition_count, do_racks_matter) {
            racks.iter().for_each(|rack| hash.add(rack.as_bytes()));
            hash.add(&[]);
        }
    }
    hash.0
}

/// The racks of each partition of a topic. They matter to a group only if a member has a rack.
fn racks(
    topics: &dyn Topics,
    topic_id: TopicId,
    count: i32,
    do_matter: bool,
) -> impl Iterator<Item = BTreeSet<String>> {
    (0..count)
        .map(move |index| if do_matter { topics.racks((topic_id, PartitionIndex(index))) } else { BTreeSet::new() })
}

/// A hash in the manner of FNV-1a, which is the same on every node and in every version. It is 0 for nothing.
#[derive(Default)]
pub(crate) struct Hash(pub(crate) i64);

impl Hash {
    /// Adds a field. No text has the byte that ends it.
    pub(crate) fn add(&mut self, field: &[u8]) {
        for byte in field.iter().chain(&[0xff]) {
            self.0 = (self.0 ^ i64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
    }
}
