//! The operations on the members of share groups: ShareGroupHeartbeat, ShareGroupDescribe, and the end of sessions.
//!
//! A heartbeat consists of steps, each of which decides on what the one before has applied. The group is sound after every step, so a
//! heartbeat that fails halfway undoes nothing: the next one goes on from there.

use std::time::Duration;

use super::{GroupShard, Outcome};
use crate::group::assigned::{JOIN_EPOCH, LEAVE_EPOCH};
use crate::group::share::ShareGroup;
use crate::record::{Record, ShareMember, ShareRecord};
use crate::{ConsumerReply, DescribedConsumerGroup, Error, Now, PartitionWriter, ShareConfig, ShareHeartbeat, Topics};

impl<W: PartitionWriter> GroupShard<W> {
    /// ShareGroupHeartbeat. A member that joins creates the group, and gets its partitions at once.
    ///
    /// Errors: `InvalidHeartbeat`, `FieldTooLong`, `OtherGroupType`, `GroupFull`, `MemberMemoryFull`, `UnknownMember`, `FencedMemberEpoch`,
    /// `Append`; for a member that leaves also `GroupNotFound`.
    pub fn share_heartbeat(&mut self, request: &ShareHeartbeat, now: Now) -> Outcome<Result<ConsumerReply, Error>> {
        let result = self.try_share_heartbeat(request, now);
        self.set_deadline(&request.group_id);
        let own_end = self.share_group(&request.group_id).ok().map(ShareGroup::end_offset);
        self.heartbeat_outcome(result, own_end, Vec::new())
    }

    fn try_share_heartbeat(&mut self, request: &ShareHeartbeat, now: Now) -> Result<ConsumerReply, Error> {
        request.check()?;
        let group_id = request.group_id.as_str();
        match (self.share_group(group_id), request.member_epoch) {
            (_, JOIN_EPOCH) => self.create_share_group(group_id, now)?,
            // The group has been deleted while the member was silent. The member can join again.
            (Err(Error::GroupNotFound), 1..) => return Err(Error::UnknownMember),
            (group, _) => group?.check_sender(request)?,
        }
        if request.member_epoch != LEAVE_EPOCH {
            return self.keep_share_member(request, now);
        }
        let member_id = request.member_id.as_str();
        self.append_share_parts(group_id, self.share_group(group_id)?.decide_departure(&[member_id.into()]), now)?;
        let (member_id, heartbeat_interval) = (member_id.into(), Duration::ZERO);
        Ok(ConsumerReply { member_id, member_epoch: LEAVE_EPOCH, heartbeat_interval, assignment: None })
    }

    /// The heartbeat of a member that joins or stays.
    fn keep_share_member(&mut self, request: &ShareHeartbeat, now: Now) -> Result<ConsumerReply, Error> {
        let (group_id, member_id) = (request.group_id.as_str(), request.member_id.as_str());
        let (config, topics) = (self.config.cluster.share_config(group_id), self.config.cluster.topics());
        let (group, memory) = (self.share_group(group_id)?, self.config.member_memory.clone());
        let epoch_before = group.group_epoch().epoch;
        let has_missed_response = request.member_epoch != group.current(member_id).epoch;

        let put = group.decide_member(request, &config, &memory).and_then(|it| self.append_share(group_id, it, now));
        self.share_group_mut(group_id).renew_session(member_id, config.session_timeout, now.monotonic);
        put?;
        self.check_share_topics(group_id, &*topics, &config, epoch_before, now)?;
        // A member that has just named its topics does not wait for the interval, or it would idle until its next heartbeat.
        let interval = request.topics.is_none().then_some(config.assignment_interval);
        if self.share_group_mut(group_id).begin_assignment(interval, now.monotonic) {
            let records = self.share_group(group_id)?.decide_target(&*topics, &config, &memory, now)?;
            self.append_share_parts(group_id, records, now)?;
        }

        let group = self.share_group(group_id)?;
        let next = group.decide_current(request);
        let is_change = matches!(&next, Some(ShareRecord::Current(_, Some(next))) if next.assigned != group.current(member_id).assigned);
        self.append_share(group_id, next, now)?;
        let current = self.share_group(group_id)?.current(member_id);
        let is_told = is_change || has_missed_response || request.topics.is_some();
        Ok(ConsumerReply {
            member_id: member_id.into(),
            member_epoch: current.epoch,
            heartbeat_interval: config.heartbeat_interval,
            assignment: is_told.then(|| current.assigned.clone()),
        })
    }

    /// Follows the changes of subscriptions and metadata, if there are any.
    fn check_share_topics(
        &mut self,
        group_id: &str,
        topics: &dyn Topics,
        config: &ShareConfig,
        epoch_before: i32,
        now: Now,
    ) -> Result<(), Error> {
        let group = self.share_group(group_id)?;
        if !group.are_topics_unchecked(topics) {
            return Ok(());
        }
        let known = group.decide_known(group.subscribed(), topics, &self.config.member_memory)?;
        self.append_share(group_id, known, now)?;
        self.append_share(group_id, self.share_group(group_id)?.decide_epoch(topics, config, epoch_before), now)?;
        self.share_group_mut(group_id).on_topics_checked(topics);
        if !self.share_group(group_id)?.queue_work(topics).is_empty() {
            self.queue_work.request(group_id);
        }
        Ok(())
    }

    /// ShareGroupDescribe. Errors: `GroupNotFound`, `OtherGroupType`.
    pub fn describe_share_group(&self, group_id: &str) -> Outcome<Result<DescribedConsumerGroup<ShareMember>, Error>> {
        let described = self.share_group(group_id).map(|group| group.describe(&*self.config.cluster.topics()));
        self.outcome(described, Vec::new())
    }

    /// Removes the members of a share group whose sessions are over.
    pub(super) fn expire_share_members(&mut self, group_id: &str, now: Now) -> Result<(), Error> {
        let group = self.share_group(group_id)?;
        self.append_share_parts(group_id, group.decide_departure(&group.overdue(now.monotonic)), now)?;
        self.set_deadline(group_id);
        Ok(())
    }

    /// Creates a share group, unless it exists. Errors: `OtherGroupType`, `MemberMemoryFull`, `Append`.
    pub(super) fn create_share_group(&mut self, group_id: &str, now: Now) -> Result<(), Error> {
        match self.share_group(group_id) {
            Ok(group) if !group.is_dead() => Ok(()),
            Ok(_) | Err(Error::GroupNotFound) => {
                self.append_share(group_id, [ShareGroup::decide_creation(group_id, &self.config.member_memory)?], now)
            }
            Err(error) => Err(error),
        }
    }

    /// Errors: `GroupNotFound`, `OtherGroupType`.
    pub(super) fn share_group(&self, group_id: &str) -> Result<&ShareGroup, Error> {
        self.groups.get(group_id).ok_or(Error::GroupNotFound)?.share.as_deref().ok_or(Error::OtherGroupType)
    }

    /// Refuses a request that no share group takes. Errors: `OtherGroupType`.
    pub(super) fn check_not_shared(&self, group_id: &str) -> Result<(), Error> {
        self.share_group(group_id).map_or(Ok(()), |_| Err(Error::OtherGroupType))
    }

    fn share_group_mut(&mut self, group_id: &str) -> &mut ShareGroup {
        self.groups.share_mut(group_id).expect("the operation has found or made the group")
    }

    fn set_deadline(&mut self, group_id: &str) {
        if let Some((group_id, group)) = self.groups.get_key_value(group_id).filter(|(_, it)| it.share.is_some()) {
            self.deadlines.set(group_id, group.next_deadline());
        }
    }

    /// Appends records of a share group as one batch.
    pub(super) fn append_share(
        &mut self,
        group_id: &str,
        records: impl IntoIterator<Item = ShareRecord>,
        now: Now,
    ) -> Result<(), Error> {
        let records = Vec::from_iter(records);
        if !records.is_empty() {
            self.append(Record::of_shares(&group_id.into(), records), now)?;
            self.recharge_share(group_id);
        }
        Ok(())
    }

    fn append_share_parts(&mut self, group_id: &str, records: Vec<ShareRecord>, now: Now) -> Result<(), Error> {
        let appended = self.append_in_parts(Record::of_shares(&group_id.into(), records), now);
        self.recharge_share(group_id);
        Ok(appended?)
    }

    fn recharge_share(&mut self, group_id: &str) {
        if let Some(group) = self.groups.share_mut(group_id) {
            group.recharge(group_id, &self.config.member_memory);
        }
    }
}
