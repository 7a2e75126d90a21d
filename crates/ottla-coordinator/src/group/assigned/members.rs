//! The check of a member's epoch, and the records by which members pause and leave.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_base::Timestamp;

use super::{AssignedGroup, PAUSE_EPOCH, Recorded};
use crate::Error;
use crate::record::{CurrentAssignment, GroupMember, GroupRecord, TargetEpoch};

impl<M: GroupMember, S> AssignedGroup<M, S> {
    /// Checks that the group has the member, in this epoch. Errors: `UnknownMember`, `StaleMemberEpoch`; `IllegalGeneration` for a classic
    /// member.
    pub(crate) fn check_epoch(&self, member_id: &str, epoch: i32) -> Result<(), Error> {
        let member = self.member(member_id).ok_or(Error::UnknownMember)?;
        match self.current(member_id).epoch {
            current if current == epoch && epoch >= 0 => Ok(()),
            current if member.classic().is_some() => Err(Error::IllegalGeneration { current }),
            current => Err(Error::StaleMemberEpoch { current }),
        }
    }

    /// The record of a static member that stops. It uses nothing any more, so what it was to give up is free.
    pub(crate) fn decide_pause(&self, member_id: &Arc<str>) -> GroupRecord<M> {
        let current = self.current(member_id).clone();
        let paused = CurrentAssignment { epoch: PAUSE_EPOCH, revoking: M::Held::default(), ..current };
        GroupRecord::Current(member_id.clone(), Some(paused))
    }

    /// The records that remove members of a group with offsets. The epoch comes first, so that they may be appended in several batches.
    pub(crate) fn decide_removal(&self, member_ids: &[Arc<str>], now: Timestamp) -> Vec<GroupRecord<M>> {
        let member_ids = BTreeSet::from_iter(member_ids);
        if member_ids.is_empty() {
            return Vec::new();
        }

        let mut records = vec![GroupRecord::GroupEpoch(Some(self.next_epoch()))];
        if member_ids.len() == self.member_count() {
            // The retention of the group's offsets counts from now.
            records
                .push(GroupRecord::TargetEpoch(Some(TargetEpoch { epoch: self.assignment_epoch(), timestamp: now })));
        }
        records.extend(member_ids.into_iter().flat_map(Self::tombstones_of));
        records
    }

    /// The tombstones of one member's records.
    pub(crate) fn tombstones_of(member_id: &Arc<str>) -> [GroupRecord<M>; 3] {
        let id = || member_id.clone();
        [GroupRecord::Current(id(), None), GroupRecord::Target(id(), None), GroupRecord::Member(id(), None)]
    }

    /// The tombstones of all members' records.
    pub(crate) fn member_tombstones(&self) -> impl Iterator<Item = GroupRecord<M>> {
        let Recorded { members, targets, currents, .. } = &self.recorded;
        let currents = currents.keys().map(|member_id| GroupRecord::Current(member_id.clone(), None));
        let targets = targets.keys().map(|member_id| GroupRecord::Target(member_id.clone(), None));
        let members = members.keys().map(|member_id| GroupRecord::Member(member_id.clone(), None));
        currents.chain(targets).chain(members)
    }
}
