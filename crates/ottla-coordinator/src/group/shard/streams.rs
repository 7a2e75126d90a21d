//! The operations on streams groups: StreamsGroupHeartbeat, StreamsGroupDescribe, and the timeouts of members.
//!
//! Each step decides on what the one before has applied. The group is sound after every step, so an operation that fails halfway undoes
//! nothing: the next heartbeat goes on from there.

use std::sync::Arc;

use super::{GroupShard, Outcome};
use crate::group::assigned::{JOIN_EPOCH, LEAVE_EPOCH, PAUSE_EPOCH};
use crate::group::streams::StreamsGroup;
use crate::group::{Group, Kind};
use crate::record::{Record, StreamsRecord};
use crate::{DescribedStreamsGroup, Error, Now, PartitionWriter, StreamsConfig, StreamsHeartbeat, StreamsReply};

impl<W: PartitionWriter> GroupShard<W> {
    /// StreamsGroupHeartbeat. A member that joins creates the group, or makes a streams group of a classic one without members.
    ///
    /// Errors: `InvalidHeartbeat`, `InvalidTopology`, `FieldTooLong`, `OtherGroupType`, `GroupFull`, `MemberMemoryFull`,
    /// `UnreleasedInstance`, `UnknownMember`, `FencedInstance`, `FencedMemberEpoch`, `Append`; for a member that leaves also
    /// `GroupNotFound`.
    pub fn streams_heartbeat(&mut self, request: &StreamsHeartbeat, now: Now) -> Outcome<Result<StreamsReply, Error>> {
        let result = self.try_streams_heartbeat(request, now);
        self.finish_streams_operation(&request.group_id);
        let own_end = self.streams_group(&request.group_id).ok().map(StreamsGroup::end_offset);
        self.heartbeat_outcome(result, own_end, Vec::new())
    }

    fn try_streams_heartbeat(&mut self, request: &StreamsHeartbeat, now: Now) -> Result<StreamsReply, Error> {
        request.check()?;
        let group_id = request.group_id.as_str();
        match (self.streams_group(group_id), request.member_epoch) {
            (Ok(group), _) => group.check_sender(request)?,
            (Err(_), JOIN_EPOCH) => {}
            // The group has been deleted while the member was silent. The member can join again.
            (Err(Error::GroupNotFound), 1..) => return Err(Error::UnknownMember),
            (Err(error), _) => return Err(error),
        }
        if let LEAVE_EPOCH | PAUSE_EPOCH = request.member_epoch {
            return self.leave_streams_group(request, now);
        }

        let config = self.config.cluster.streams_config(group_id);
        let epoch_before = self.put_streams_member(request, &config, now)?;
        self.assign_tasks(group_id, &config, epoch_before, now)?;
        let has_moved = self.reconcile_tasks(request, &config, now)?;
        Ok(self.streams_group_mut(group_id).reply(request, has_moved, &config, now.monotonic))
    }

    /// Adds the sender of `request` or changes it, and renews its session even if the change is rejected. Returns the earlier group epoch.
    fn put_streams_member(
        &mut self,
        request: &StreamsHeartbeat,
        config: &StreamsConfig,
        now: Now,
    ) -> Result<i32, Error> {
        let (group_id, memory) = (Arc::<str>::from(request.group_id.as_str()), self.config.member_memory.clone());
        if let Some(group) = self.groups.streams_mut(&group_id) {
            group.renew_session(&request.member_id, config.session_timeout, now.monotonic);
        }

        let new = StreamsGroup::default();
        let (group, mut records) = match self.groups.get(&group_id).map(Group::kind) {
            Some(Kind::Streams(group)) => (group, Vec::new()),
            None => (&new, Vec::new()),
            // The offsets stay.
            Some(Kind::Classic(classic)) if classic.is_empty() => (&new, vec![Record::group_tombstone(&group_id)]),
            Some(Kind::Classic(_) | Kind::Consumer(_) | Kind::Share(_)) => return Err(Error::OtherGroupType),
        };
        let (was_empty, epoch_before) = (group.is_empty(), group.group_epoch().epoch);
        records.extend(Record::of_streams(&group_id, group.decide_member(request, config, &memory)?));
        self.append(records, now)?;

        let group = self.streams_group_mut(&group_id);
        if was_empty {
            group.on_first_member(config, now.monotonic);
        }
        if request.member_epoch == JOIN_EPOCH {
            group.renew_session(&request.member_id, config.session_timeout, now.monotonic);
            group.time_revocation(&request.member_id, now.monotonic);
        }
        group.on_heartbeat(request, &memory);
        Ok(epoch_before)
    }

    /// Computes a new target assignment, if the members, the topics or the settings have changed and it is time.
    fn assign_tasks(
        &mut self,
        group_id: &str,
        config: &StreamsConfig,
        epoch_before: i32,
        now: Now,
    ) -> Result<(), Error> {
        let topics = self.config.cluster.topics();
        let group = self.streams_group_mut(group_id);
        group.follow_topics(&*topics);
        let epoch = group.decide_epoch(config, epoch_before);
        self.append_streams(group_id, Vec::from_iter(epoch), now)?;

        let group = self.streams_group_mut(group_id);
        if group.is_delayed(now.monotonic) || !group.begin_assignment(Some(config.assignment_interval), now.monotonic) {
            return Ok(());
        }
        let records = self.streams_group(group_id)?.decide_target(&self.config.member_memory, now)?;
        self.append_streams(group_id, records, now)
    }

    /// Takes the sender of `request` as far towards its target as it can go. Returns true if the tasks that it may run have changed.
    fn reconcile_tasks(&mut self, request: &StreamsHeartbeat, config: &StreamsConfig, now: Now) -> Result<bool, Error> {
        let (group_id, member_id) = (request.group_id.as_str(), &request.member_id);
        let group = self.streams_group_mut(group_id);
        group.track_confirmation(request, false, config, now.monotonic);
        let Some(next) = group.reconcile(request, now.monotonic) else { return Ok(false) };
        let has_moved = group.is_move(member_id, &next);

        self.append_streams(group_id, vec![StreamsRecord::Current(member_id.clone(), Some(next))], now)?;
        let group = self.streams_group_mut(group_id);
        group.time_revocation(member_id, now.monotonic);
        group.track_confirmation(request, has_moved, config, now.monotonic);
        Ok(has_moved)
    }

    /// Removes the sender of `request`, or keeps the place of a static one. Its tasks are assigned anew at the next heartbeat.
    fn leave_streams_group(&mut self, request: &StreamsHeartbeat, now: Now) -> Result<StreamsReply, Error> {
        let (group_id, member_id) = (request.group_id.as_str(), &request.member_id);
        let memory = self.config.member_memory.clone();
        let group = self.streams_group_mut(group_id);
        group.on_heartbeat(request, &memory);

        let records = match request.member_epoch {
            PAUSE_EPOCH => vec![group.decide_pause(member_id)],
            _ => group.decide_removal(std::slice::from_ref(member_id), now.wall),
        };
        self.append_streams(group_id, records, now)?;
        self.streams_group_mut(group_id).time_revocation(member_id, now.monotonic);
        Ok(StreamsReply { member_epoch: request.member_epoch, ..StreamsReply::default() })
    }

    /// Removes the members of a streams group whose time is up.
    pub(super) fn expire_streams_members(&mut self, group_id: &str, now: Now) -> Result<(), Error> {
        let group = self.streams_group(group_id)?;
        let result = self.append_streams(group_id, group.decide_removal(&group.overdue(now.monotonic), now.wall), now);
        self.finish_streams_operation(group_id);
        result
    }

    /// StreamsGroupDescribe. Errors: `GroupNotFound`, `OtherGroupType`.
    pub fn describe_streams_group(&self, group_id: &str) -> Outcome<Result<DescribedStreamsGroup, Error>> {
        let described = self.streams_group(group_id).map(|group| group.describe(&*self.config.cluster.topics()));
        self.outcome(described, Vec::new())
    }

    /// Errors: `GroupNotFound`, `OtherGroupType`.
    pub(super) fn streams_group(&self, group_id: &str) -> Result<&StreamsGroup, Error> {
        self.groups.get(group_id).ok_or(Error::GroupNotFound)?.streams.as_deref().ok_or(Error::OtherGroupType)
    }

    fn streams_group_mut(&mut self, group_id: &str) -> &mut StreamsGroup {
        self.groups.streams_mut(group_id).expect("the operation has found or made the group")
    }

    fn append_streams(&mut self, group_id: &str, records: Vec<StreamsRecord>, now: Now) -> Result<(), Error> {
        if !records.is_empty() {
            self.append_in_parts(Record::of_streams(&group_id.into(), records), now)?;
        }
        Ok(())
    }

    /// Takes the group's memory, and sets its deadline.
    fn finish_streams_operation(&mut self, group_id: &str) {
        let Some(group) = self.groups.streams_mut(group_id) else { return };
        group.recharge(&self.config.member_memory);
        self.deadlines.set(&group_id.into(), group.next_deadline());
    }
}
