//! The operations on consumer groups: ConsumerGroupHeartbeat, ConsumerGroupDescribe, and the classic requests of their members.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Uuid;

use super::steps::Steps;
use super::{Completions, GroupShard, ItemResults, Outcome};
use crate::group::assigned::{JOIN_EPOCH, LEAVE_EPOCH, PAUSE_EPOCH};
use crate::group::classic::{ClassicGroup, Effects};
use crate::group::consumer::{self, ConsumerGroup};
use crate::group::{Group, Kind};
use crate::record::Record;
use crate::{
    ConsumerHeartbeat, ConsumerReply, DescribedConsumerGroup, Error, GroupState, Heartbeat, JoinGroup, JoinedGroup,
    LeaveGroup, Now, PartitionWriter, SyncGroup, SyncedGroup,
};

impl<W: PartitionWriter> GroupShard<W> {
    /// ConsumerGroupHeartbeat. A regular expression stands for the topics whose names pass `may_describe`.
    ///
    /// A member that joins creates the group, or makes a consumer group of a classic one. Errors: `InvalidHeartbeat`, `FieldTooLong`,
    /// `UnsupportedAssignor`, `CannotUpgrade`, `GroupFull`, `MemberMemoryFull`, `UnreleasedInstance`, `UnknownMember`, `FencedInstance`,
    /// `FencedMemberEpoch`, `Append`; `OtherGroupType` for a share or streams group; for a member that leaves also `GroupNotFound`.
    pub fn consumer_heartbeat(
        &mut self,
        request: &ConsumerHeartbeat,
        may_describe: &dyn Fn(&str) -> bool,
        now: Now,
    ) -> Outcome<Result<ConsumerReply, Error>> {
        let mut completed = Completions::new();
        let member_id = match request.member_id.trim() {
            "" => Uuid::random(&*self.entropy).to_string().into(),
            _ => Arc::from(request.member_id.as_str()),
        };
        let mut steps = Steps::new(self, &request.group_id, now);
        let result = request.check(&steps.config).and_then(|()| {
            steps.shard.check_not_shared(&request.group_id)?;
            if steps.shard.streams_group(&request.group_id).is_ok() {
                return Err(Error::OtherGroupType);
            }
            match (steps.shard.consumer_group(&request.group_id), request.member_epoch) {
                (Ok(_), _) => {}
                (Err(_), JOIN_EPOCH) => completed = upgrade(&mut steps)?,
                (Err(error), LEAVE_EPOCH | PAUSE_EPOCH) => return Err(error),
                // The group has been deleted or has become a classic one while the member was silent. The member can join again.
                (Err(_), _) => return Err(Error::UnknownMember),
            }
            heartbeat(&mut steps, member_id, request, may_describe)
        });
        steps.finish();
        let own_end = self.consumer_group(&request.group_id).ok().map(ConsumerGroup::end_offset);
        self.heartbeat_outcome(result, own_end, completed)
    }

    /// ConsumerGroupDescribe. Errors: `GroupNotFound`, `OtherGroupType`.
    pub fn describe_consumer_group(&self, group_id: &str) -> Outcome<Result<DescribedConsumerGroup, Error>> {
        let cluster = &self.config.cluster;
        let describe = |group: &ConsumerGroup| group.describe(&*cluster.topics(), &cluster.consumer_config(group_id));
        self.outcome(self.consumer_group(group_id).map(describe), Vec::new())
    }

    /// Checks the member that an OffsetFetch names. Only consumer and streams groups do. Errors: `UnknownMember`, `StaleMemberEpoch`,
    /// `IllegalGeneration`.
    pub fn check_fetching_member(&self, group_id: &str, member_id: Option<&str>, epoch: i32) -> Result<(), Error> {
        let named = self.groups.get(group_id).filter(|_| member_id.is_some() || epoch >= 0);
        match named.map(Group::kind) {
            Some(Kind::Consumer(group)) => group.check_epoch(member_id.unwrap_or_default(), epoch),
            Some(Kind::Streams(group)) => group.check_epoch(member_id.unwrap_or_default(), epoch),
            Some(Kind::Classic(_) | Kind::Share(_)) | None => Ok(()),
        }
    }

    /// Errors: `GroupNotFound`, `OtherGroupType`.
    pub(super) fn consumer_group(&self, group_id: &str) -> Result<&ConsumerGroup, Error> {
        self.groups.get(group_id).ok_or(Error::GroupNotFound)?.consumer.as_deref().ok_or(Error::OtherGroupType)
    }

    /// True for a consumer group with members. Classic requests go to such a group, and otherwise to the classic one.
    pub(super) fn has_consumers(&self, group_id: &str) -> bool {
        self.consumer_group(group_id).is_ok_and(|group| !group.is_empty())
    }

    /// JoinGroup of a member of a consumer group.
    pub(super) fn join_consumers(&mut self, request: &JoinGroup, now: Now) -> Result<JoinedGroup, Error> {
        Steps::run(self, &request.group_id, now, |steps| {
            steps.group().admit(request, &steps.config)?;
            let is_static = request.group_instance_id.is_some();
            let new_member_id = Uuid::random(&*steps.shard.entropy).to_string();
            let member_id: Arc<str> = match request.member_id.as_str() {
                "" if request.requires_known_member_id && !is_static => {
                    return Err(Error::MemberIdRequired { member_id: new_member_id });
                }
                "" => new_member_id.into(),
                member_id => member_id.into(),
            };
            let (member, owned) = steps.group().check_join(request, &*steps.topics)?;
            steps.put_member(&member_id, member)?;
            if is_static && steps.may_downgrade() {
                // The member has replaced the last one of the newer protocol.
                steps.check_topics()?;
                if steps.group().state() != GroupState::Assigning {
                    steps.reconcile(&member_id, Some(&owned), None)?;
                }
                let joined = steps.group().joined(member_id.clone(), request);
                if steps.downgrade() {
                    return Ok(joined);
                }
            }
            steps.assign(&member_id)?;
            steps.reconcile(&member_id, Some(&owned), None)?;
            steps.group_mut().time_rebalance(&member_id, Some(now.monotonic));
            Ok(steps.group().joined(member_id, request))
        })
    }

    /// SyncGroup of a member of a consumer group.
    pub(super) fn sync_consumer(&mut self, request: &SyncGroup, now: Now) -> Result<SyncedGroup, Error> {
        Steps::run(self, &request.group_id, now, |steps| {
            let synced = steps.group().sync(request, &*steps.topics)?;
            steps.renew_session(&request.member_id);
            steps.group_mut().time_rebalance(&request.member_id, None);
            Ok(synced)
        })
    }

    /// Heartbeat of a classic member of a consumer group.
    pub(super) fn classic_heartbeat(&mut self, request: &Heartbeat, now: Now) -> Result<(), Error> {
        Steps::run(self, &request.group_id, now, |steps| {
            let member_id = request.member_id.as_str();
            steps.group().check_generation(member_id, request.group_instance_id.as_deref(), request.generation_id)?;
            steps.renew_session(member_id);
            // Members of the newer protocol drive the assignment. Without them, a downgrade has failed or is not allowed.
            if steps.group().has_only_classic_members() {
                steps.assign(member_id)?;
                if steps.downgrade() {
                    return Err(Error::RebalanceInProgress);
                }
            }
            steps.group_mut().call_to_join(member_id, now.monotonic)
        })
    }

    /// LeaveGroup of members of a consumer group.
    pub(super) fn leave_consumers(&mut self, request: &LeaveGroup, now: Now) -> ItemResults {
        Steps::run(self, &request.group_id, now, |steps| {
            let found: Vec<_> = request.members.iter().map(|member| steps.group().find_leaving(member)).collect();
            steps.remove(&found.iter().flatten().cloned().collect::<Vec<_>>())?;
            Ok(found.into_iter().map(|found| found.map(drop)).collect())
        })
    }

    /// Removes the members of a consumer group whose time is up.
    pub(super) fn expire_consumers(&mut self, group_id: &str, now: Now) -> Result<(), Error> {
        Steps::run(self, group_id, now, |steps| steps.remove(&steps.group().overdue(now.monotonic)))
    }
}

fn heartbeat<W: PartitionWriter>(
    steps: &mut Steps<'_, W>,
    member_id: Arc<str>,
    request: &ConsumerHeartbeat,
    may_describe: &dyn Fn(&str) -> bool,
) -> Result<ConsumerReply, Error> {
    steps.group().check_sender(request)?;
    match request.member_epoch {
        LEAVE_EPOCH => steps.remove(std::slice::from_ref(&member_id))?,
        PAUSE_EPOCH => steps.pause(&member_id)?,
        _ => {
            let reply = stay(steps, member_id, request)?;
            // Kafka matches in the background, so members hear of the result with their next heartbeat.
            return steps.match_expression(&reply.member_id, may_describe).map(|()| reply);
        }
    }
    Ok(ConsumerReply {
        member_id,
        member_epoch: request.member_epoch,
        heartbeat_interval: Duration::ZERO,
        assignment: None,
    })
}

/// The heartbeat of a member that joins or stays.
fn stay<W: PartitionWriter>(
    steps: &mut Steps<'_, W>,
    member_id: Arc<str>,
    request: &ConsumerHeartbeat,
) -> Result<ConsumerReply, Error> {
    let (owned, now) = (request.owned.as_ref(), steps.now.monotonic);
    steps.put_member(&member_id, request.member(steps.group().member(&member_id).map(Arc::as_ref)))?;
    steps.assign(&member_id)?;
    let named_epoch = Some(request.member_epoch).filter(|epoch| *epoch != JOIN_EPOCH);
    if named_epoch.is_some() && steps.awaits_confirmation(&member_id, owned) {
        return Ok(steps.group().reply(member_id, true, &steps.config, now));
    }
    let has_missed_response = steps.group().check_epoch(&member_id, request.member_epoch).is_err();
    let is_told = steps.reconcile(&member_id, owned, named_epoch)? || request.is_full() || has_missed_response;
    if is_told {
        steps.group_mut().on_told(&member_id, owned, now);
    }
    Ok(steps.group().reply(member_id, is_told, &steps.config, now))
}

/// Makes a consumer group of a classic one, or of none. Returns the parked requests of the classic members, which are to join again.
fn upgrade<W: PartitionWriter>(steps: &mut Steps<'_, W>) -> Result<Completions, Error> {
    let known = steps.shard.groups.get(steps.group_id).map(|group| group.classic.clone());
    let group_id = Arc::<str>::from(steps.group_id);
    let tombstone = known.is_some().then(|| Record::group_tombstone(&group_id));
    let mut classic: ClassicGroup = known.unwrap_or_default();
    let records = consumer::upgrade(&classic, &*steps.topics, &steps.config, steps.now.wall)?;
    steps.shard.append(tombstone.into_iter().chain(Record::of_consumers(&group_id, records)).collect(), steps.now)?;
    steps.start_timeouts();
    let mut effects = Effects::default();
    // librdkafka would report REBALANCE_IN_PROGRESS for a join to its application. At this error all clients join again in silence.
    classic.complete_all(&Error::NotCoordinator, &mut effects);
    Ok(effects.completions)
}
