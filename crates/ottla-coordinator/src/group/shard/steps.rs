//! [`Steps`]: the steps that make up an operation on a consumer group.
//!
//! Each step decides on what the one before has applied. The group is sound after every step, so an operation that fails halfway undoes
//! nothing: the next heartbeat goes on from there.

use std::sync::Arc;

use super::GroupShard;
use crate::group::classic::Context;
use crate::group::consumer::ConsumerGroup;
use crate::partitions::Partitions;
use crate::record::{ConsumerMember, ConsumerRecord, Record};
use crate::{AppendError, ConsumerConfig, Error, Now, PartitionWriter, Topics};

/// An operation on a consumer group, with the settings and the topics at its beginning.
pub(super) struct Steps<'a, W> {
    pub(super) shard: &'a mut GroupShard<W>,
    pub(super) group_id: &'a str,
    pub(super) config: ConsumerConfig,
    pub(super) topics: Box<dyn Topics>,
    pub(super) now: Now,
    /// The group epoch at the beginning, if there was a consumer group.
    epoch_before: Option<i32>,
}

impl<'a, W: PartitionWriter> Steps<'a, W> {
    pub(super) fn new(shard: &'a mut GroupShard<W>, group_id: &'a str, now: Now) -> Steps<'a, W> {
        let (config, topics) = (shard.config.cluster.consumer_config(group_id), shard.config.cluster.topics());
        let epoch_before = shard.consumer_group(group_id).ok().map(|group| group.group_epoch().epoch);
        Steps { shard, group_id, config, topics, now, epoch_before }
    }

    /// Runs `operation` on a consumer group that exists.
    pub(super) fn run<R>(
        shard: &'a mut GroupShard<W>,
        group_id: &'a str,
        now: Now,
        operation: impl FnOnce(&mut Self) -> R,
    ) -> R {
        let mut steps = Steps::new(shard, group_id, now);
        let result = operation(&mut steps);
        steps.finish();
        result
    }

    /// Ends the operation, and tells the shard the group's next deadline.
    pub(super) fn finish(self) {
        if let Some((group_id, group)) = self.shard.groups.get_key_value(self.group_id) {
            self.shard.deadlines.set(group_id, group.next_deadline());
        }
    }

    pub(super) fn group(&self) -> &ConsumerGroup {
        self.shard.consumer_group(self.group_id).expect("the operation has found or made the group")
    }

    pub(super) fn group_mut(&mut self) -> &mut ConsumerGroup {
        self.shard.groups.consumer_mut(self.group_id).expect("the operation has found or made the group")
    }

    /// Adds a member or changes it, and renews its session even if the change is refused.
    pub(super) fn put_member(&mut self, member_id: &Arc<str>, member: ConsumerMember) -> Result<(), Error> {
        let records = self.group().decide_member(member_id, member, &self.config, &self.shard.config.member_memory);
        let result = records.and_then(|records| self.append(records));
        self.renew_session(member_id);
        result
    }

    /// Notes that a static member has stopped.
    pub(super) fn pause(&mut self, member_id: &Arc<str>) -> Result<(), Error> {
        self.append(vec![self.group().decide_pause(member_id)])?;
        self.group_mut().time_rebalance(member_id, None);
        Ok(())
    }

    /// Removes members. Their partitions are assigned anew at the next heartbeat.
    pub(super) fn remove(&mut self, member_ids: &[Arc<str>]) -> Result<(), Error> {
        if member_ids.is_empty() {
            return Ok(());
        }
        self.append_in_parts(self.group().decide_removal(member_ids, self.now.wall))?;
        if !self.downgrade() {
            // The members have left whether or not this can be recorded, and the next heartbeat checks again.
            let _ = self.check_topics();
        }
        Ok(())
    }

    /// Finds the topics of the member's regular expression, if that is due.
    pub(super) fn match_expression(
        &mut self,
        member_id: &str,
        may_describe: &dyn Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let (group, topics, now) = (self.group(), &*self.topics, self.now);
        let Some(expression) = group.expression_due(member_id, topics, now.monotonic) else { return Ok(()) };
        self.append(group.decide_expression(
            &expression,
            topics,
            may_describe,
            &self.shard.config.member_memory,
            now,
        )?)?;
        self.change(|group, _, topics| group.on_matched(expression, topics, now.monotonic));
        self.check_topics()
    }

    /// Computes a new target assignment, if the members or their topics have changed and it is time. `member_id` has sent the request.
    pub(super) fn assign(&mut self, member_id: &str) -> Result<(), Error> {
        if !self.group().member(member_id).is_some_and(|member| self.group().is_unmatched(member)) {
            self.check_topics()?;
        } else if self.group().is_raised_since(self.epoch_before) {
            // This epoch covers the named topics. Those of the new expression are not known before `match_expression`.
            self.record_topics()?;
        }
        let now = self.now;
        if !self.change(|group, config, _| group.begin_assignment(Some(config.assignment_interval), now.monotonic)) {
            return Ok(());
        }
        self.append_in_parts(self.group().decide_target(
            &*self.topics,
            &self.config,
            &self.shard.config.member_memory,
            now,
        )?)
    }

    /// Raises the group epoch if the subscribed topics have changed.
    pub(super) fn check_topics(&mut self) -> Result<(), Error> {
        if self.group().are_topics_unchecked(&*self.topics) {
            self.append_in_parts(self.group().decide_unused_expressions())?;
            self.record_topics()?;
            self.change(|group, _, topics| group.on_topics_checked(topics));
        }
        Ok(())
    }

    fn record_topics(&mut self) -> Result<(), Error> {
        self.append(self.group().decide_topics(&*self.topics, self.epoch_before).into_iter().collect())
    }

    /// Returns true if the member is to lose partitions, and has to confirm its assignment first.
    pub(super) fn awaits_confirmation(&mut self, member_id: &Arc<str>, owned: Option<&Partitions>) -> bool {
        let now = self.now.monotonic;
        self.change(|group, _, topics| group.awaits_confirmation(member_id, owned, topics, now))
    }

    /// Takes a member as far towards its target as it can go. Returns true if the partitions that it may read have changed.
    pub(super) fn reconcile(
        &mut self,
        member_id: &Arc<str>,
        owned: Option<&Partitions>,
        named_epoch: Option<i32>,
    ) -> Result<bool, Error> {
        let step = self.group().reconcile(member_id, owned, named_epoch, &*self.topics);
        let Some((next, is_new)) = step else { return Ok(false) };
        self.append(vec![ConsumerRecord::Current(member_id.clone(), Some(next))])?;
        let now = self.now.monotonic;
        self.group_mut().time_revocation(member_id, now);
        Ok(is_new)
    }

    /// True if only classic members are left, and the settings let them become a classic group.
    pub(super) fn may_downgrade(&self) -> bool {
        self.config.may_downgrade && self.group().fits_classic_group(self.shard.config.members_max)
    }

    /// Makes a classic group of this one, if it may and that can be recorded. Returns true if it has; no step may follow
    /// then. As in Kafka, the generation is the group epoch from before this operation.
    pub(super) fn downgrade(&mut self) -> bool {
        let Some(generation_id) = self.epoch_before else { return false };
        let group = self.group();
        let now = self.now;
        let metadata = self.may_downgrade().then(|| group.downgraded(generation_id, &*self.topics, now.wall));
        let Some(metadata) = metadata.flatten() else { return false };
        let inheritance = group.inheritance(&*self.topics);
        let group_id = Arc::<str>::from(self.group_id);
        let mut records = Record::of_consumers(&group_id, group.tombstones());
        records.push(Record::GroupMetadata { group_id, value: Some(metadata) });
        if let Err(error) = self.shard.append(records, now) {
            if error == AppendError::TooLarge {
                self.group_mut().on_too_large();
            }
            return false;
        }
        let context = Context { config: &self.shard.config, now };
        let classic = &mut self.shard.groups.get_mut(self.group_id).expect("its record has just been applied").classic;
        classic.on_downgraded(inheritance, context);
        true
    }

    pub(super) fn renew_session(&mut self, member_id: &str) {
        let now = self.now.monotonic;
        self.change(|group, config, _| group.renew_session(member_id, config.session_timeout, now));
    }

    /// Begins the timeouts of a group that has just been made, and takes its memory.
    pub(super) fn start_timeouts(&mut self) {
        let now = self.now.monotonic;
        self.change(|group, config, _| group.start_timeouts(config.session_timeout, now));
        self.recharge();
    }

    /// Changes what the group has only in memory.
    fn change<R>(&mut self, change: impl FnOnce(&mut ConsumerGroup, &ConsumerConfig, &dyn Topics) -> R) -> R {
        let group = self.shard.groups.consumer_mut(self.group_id).expect("the operation has found or made the group");
        change(group, &self.config, &*self.topics)
    }

    fn append(&mut self, records: Vec<ConsumerRecord>) -> Result<(), Error> {
        self.write(records, GroupShard::append)
    }

    fn append_in_parts(&mut self, records: Vec<ConsumerRecord>) -> Result<(), Error> {
        self.write(records, GroupShard::append_in_parts)
    }

    fn write(
        &mut self,
        records: Vec<ConsumerRecord>,
        append: impl FnOnce(&mut GroupShard<W>, Vec<Record>, Now) -> Result<(), AppendError>,
    ) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        let result = append(self.shard, Record::of_consumers(&self.group_id.into(), records), self.now);
        self.recharge();
        Ok(result?)
    }

    fn recharge(&mut self) {
        let memory = self.shard.config.member_memory.clone();
        self.group_mut().recharge(&memory);
    }
}
