//! The operations on a group's members: JoinGroup, SyncGroup, Heartbeat, LeaveGroup, DescribeGroups, ListGroups, DeleteGroups.

use std::sync::Arc;

use ottla_base::Uuid;

use super::{Completions, GroupShard, ItemResults, Outcome, ParkedReply, Ticket};
use crate::group::classic::{
    ClassicGroup, Context, DescribedGroup, Effects, Heartbeat, JoinGroup, LeaveGroup, ListedGroup, SyncGroup,
};
use crate::group::{Group, Kind};
use crate::record::Record;
use crate::{Error, Now, PartitionWriter};

impl<W: PartitionWriter> GroupShard<W> {
    /// JoinGroup. The response is the completion of the returned ticket, which may already be in this [`Outcome`].
    ///
    /// A client without a member id creates the group if it does not exist, and the new group is recorded. Errors: `EmptyGroupId`,
    /// `InvalidSessionTimeout`, `FieldTooLong`, `InconsistentProtocol`, `MemberIdRequired`, `UnknownMember`, `FencedInstance`, `GroupFull`,
    /// `Append`; and from a parked join also `Superseded`, `NotCoordinator`.
    pub fn join_group(&mut self, request: &JoinGroup, now: Now) -> Outcome<Ticket> {
        let ticket = self.new_ticket();
        let completed =
            self.try_join(request, ticket, now).unwrap_or_else(|error| vec![(ticket, ParkedReply::Join(Err(error)))]);
        self.outcome(ticket, completed)
    }

    /// True if a JoinGroup goes to a classic group, which it may have to create.
    pub fn joins_classic_group(&self, group_id: &str) -> bool {
        !self.has_consumers(group_id) && self.admits_classic_members(group_id)
    }

    fn admits_classic_members(&self, group_id: &str) -> bool {
        match self.groups.get(group_id).map(Group::kind) {
            None | Some(Kind::Classic(_) | Kind::Consumer(_)) => true,
            Some(Kind::Streams(group)) => group.is_empty(),
            Some(Kind::Share(_)) => false,
        }
    }

    fn try_join(&mut self, request: &JoinGroup, ticket: Ticket, now: Now) -> Result<Completions, Error> {
        request.check(self.config())?;
        if !self.admits_classic_members(&request.group_id) {
            return Err(Error::InconsistentProtocol);
        }
        if self.has_consumers(&request.group_id) {
            let joined = self.join_consumers(request, now);
            return Ok(vec![(ticket, ParkedReply::Join(joined))]);
        }
        let (group_id, mut next, records) = match self.groups.get_key_value(&request.group_id) {
            Some((group_id, group)) if matches!(group.kind(), Kind::Classic(_)) => {
                (group_id.clone(), group.classic.clone(), Vec::new())
            }
            // A classic group takes the place of a consumer or streams group without members, and keeps its offsets.
            replaced if request.member_id.is_empty() => {
                let (group_id, group) = (Arc::<str>::from(request.group_id.as_str()), ClassicGroup::new(now));
                let mut records = replaced.map_or_else(Vec::new, |(_, replaced)| replaced.own_tombstones(&group_id));
                records.push(Record::GroupMetadata { group_id: group_id.clone(), value: Some(group.metadata()) });
                (group_id, group, records)
            }
            _ => return Err(Error::UnknownMember),
        };
        let member_id = self.new_member_id(request);
        let mut effects = Effects::default();
        let context = Context { config: self.config(), now };
        next.join(request, member_id, ticket, context, &mut effects)?;
        Ok(self.settle(&group_id, next, effects, records, now)?)
    }

    /// A new member id: the group instance id, or else the client id, followed by a UUID.
    fn new_member_id(&self, request: &JoinGroup) -> Arc<str> {
        let Uuid(bytes) = Uuid::random(&*self.entropy);
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let (a, b, c, d, e) = (&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]);
        let name = request.group_instance_id.as_deref().unwrap_or(&request.client_id);
        format!("{name}-{a}-{b}-{c}-{d}-{e}").into()
    }

    /// SyncGroup. The response is the completion of the returned ticket, which may already be in this [`Outcome`].
    ///
    /// Errors: `EmptyGroupId`, `UnknownMember`, `FencedInstance`, `IllegalGeneration`, `InconsistentProtocol`, `RebalanceInProgress`,
    /// `Append` (for the leader, whose assignment is recorded); and from a parked sync also `Superseded`, `NotCoordinator`.
    ///
    /// If the assignment cannot be recorded, the group rebalances: the other members would wait for it without a word.
    pub fn sync_group(&mut self, request: &SyncGroup, now: Now) -> Outcome<Ticket> {
        let ticket = self.new_ticket();
        let completed =
            self.try_sync(request, ticket, now).unwrap_or_else(|error| vec![(ticket, ParkedReply::Sync(Err(error)))]);
        self.outcome(ticket, completed)
    }

    fn try_sync(&mut self, request: &SyncGroup, ticket: Ticket, now: Now) -> Result<Completions, Error> {
        check_group_id(&request.group_id)?;
        if self.has_consumers(&request.group_id) {
            return Ok(vec![(ticket, ParkedReply::Sync(self.sync_consumer(request, now)))]);
        }
        let sync = |classic: &mut ClassicGroup, context: Context<'_>, effects: &mut Effects| {
            classic.sync(request, ticket, context, effects)
        };
        match self.change_members(&request.group_id, now, sync).ok_or(Error::UnknownMember)? {
            Ok((result, completed)) => result.map(|()| completed),
            Err(error) => {
                let rebalanced = self.change_members(&request.group_id, now, ClassicGroup::prepare_rebalance);
                let (_, mut completed) = rebalanced.expect("the group is there")?;
                completed.push((ticket, ParkedReply::Sync(Err(error.into()))));
                Ok(completed)
            }
        }
    }

    /// Heartbeat. Errors: `EmptyGroupId`, `UnknownMember`, `FencedInstance`, `IllegalGeneration`, and `RebalanceInProgress`, which renews
    /// the session too.
    pub fn heartbeat(&mut self, request: &Heartbeat, now: Now) -> Outcome<Result<(), Error>> {
        let result = check_group_id(&request.group_id).and_then(|()| {
            if self.has_consumers(&request.group_id) {
                return self.classic_heartbeat(request, now);
            }
            let group = self.groups.get_mut(&request.group_id).ok_or(Error::UnknownMember)?;
            if group.classic.rebalance_if_topics_changed(Context { config: &self.config, now }) {
                self.deadlines.set(&request.group_id.as_str().into(), group.next_deadline());
            }
            group.classic.heartbeat(request, now)
        });
        self.outcome(result, Vec::new())
    }

    /// LeaveGroup. Returns one result for each member: `UnknownMember` or `FencedInstance` if the group has no such member. Errors, after
    /// which no member has left: `EmptyGroupId`.
    pub fn leave_group(&mut self, request: &LeaveGroup, now: Now) -> Outcome<ItemResults> {
        if let Err(error) = check_group_id(&request.group_id) {
            return self.outcome(Err(error), Vec::new());
        }
        if self.has_consumers(&request.group_id) {
            let results = self.leave_consumers(request, now);
            return self.outcome(results, Vec::new());
        }
        let leave = |classic: &mut ClassicGroup, context: Context<'_>, effects: &mut Effects| {
            classic.leave(&request.members, context, effects)
        };
        match self.change_members(&request.group_id, now, leave) {
            Some(Ok((results, completed))) => self.outcome(Ok(results), completed),
            Some(Err(error)) => self.outcome(Err(error.into()), Vec::new()),
            None => self.outcome(Ok(vec![Err(Error::UnknownMember); request.members.len()]), Vec::new()),
        }
    }

    /// DescribeGroups. Errors: `GroupNotFound`, `OtherGroupType`.
    pub fn describe_group(&self, group_id: &str) -> Outcome<Result<DescribedGroup, Error>> {
        let described = match self.groups.get(group_id).map(Group::kind) {
            Some(Kind::Classic(group)) => Ok(group.describe()),
            Some(Kind::Consumer(_) | Kind::Share(_) | Kind::Streams(_)) => Err(Error::OtherGroupType),
            None => Err(Error::GroupNotFound),
        };
        self.outcome(described, Vec::new())
    }

    /// ListGroups. Returns all groups of the shard, ordered by id.
    pub fn list_groups(&self) -> Outcome<Vec<ListedGroup>> {
        let listed = self.groups.iter().map(|(group_id, group)| group.list(group_id));
        self.outcome(listed.collect(), Vec::new())
    }

    /// DeleteGroups. Deletes the group and all its offsets. Errors: `GroupNotFound`, `NonEmptyGroup`, `Append`, after which some offsets
    /// may be deleted and the group still exists. A share group is gone once it has no [`GroupShard::deleting_queue_topics`].
    pub fn delete_group(&mut self, group_id: &str, now: Now) -> Outcome<Result<(), Error>> {
        let result = self.try_delete(group_id, now);
        self.outcome(result, Vec::new())
    }

    fn try_delete(&mut self, group_id: &str, now: Now) -> Result<(), Error> {
        let (group_id, group) = self.groups.get_key_value(group_id).ok_or(Error::GroupNotFound)?;
        if !group.is_empty() {
            return Err(Error::NonEmptyGroup);
        }
        if group.share.is_some() {
            return self.delete_share_group(&group_id.clone(), now);
        }
        let tombstones = group.tombstones(group_id);
        Ok(self.append_in_parts(tombstones, now)?)
    }
}

pub(super) fn check_group_id(group_id: &str) -> Result<(), Error> {
    if group_id.is_empty() { Err(Error::EmptyGroupId) } else { Ok(()) }
}
