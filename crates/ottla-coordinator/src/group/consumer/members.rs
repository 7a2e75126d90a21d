//! The records by which members join, change and leave.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_base::Timestamp;

use super::index::Indexed;
use super::{ConsumerGroup, PAUSE_EPOCH};
use crate::record::{ConsumerMember, ConsumerRecord, CurrentAssignment, Held, TargetEpoch};
use crate::{ConsumerConfig, Error, MemberMemory};

impl ConsumerGroup {
    /// The member with this id.
    pub(crate) fn member(&self, member_id: &str) -> Option<&Arc<ConsumerMember>> {
        self.recorded.members.get(member_id)
    }

    /// The member with this id, which must hold the group instance id if there is one. Errors: `UnknownMember`, `FencedInstance`.
    pub(crate) fn find_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<&ConsumerMember, Error> {
        if instance_id.is_some() && **self.holder_of(instance_id).ok_or(Error::UnknownMember)? != *member_id {
            return Err(Error::FencedInstance);
        }
        self.member(member_id).map(Arc::as_ref).ok_or(Error::UnknownMember)
    }

    /// The id of the member that has a group instance id.
    pub(super) fn holder_of(&self, instance_id: Option<&str>) -> Option<&Arc<str>> {
        self.index.instances.get(instance_id?)
    }

    pub(super) fn is_classic(&self, member_id: &str) -> bool {
        self.member(member_id).is_some_and(|member| member.classic.is_some())
    }

    /// The records after which the group has `member` under `member_id`; none if it has. If another member has its group instance id, it
    /// takes that one's place and partitions. Errors: `GroupFull`, `MemberMemoryFull`, and `FencedInstance` if it has a place of its own.
    pub(crate) fn decide_member(
        &self,
        member_id: &Arc<str>,
        member: ConsumerMember,
        config: &ConsumerConfig,
        memory: &MemberMemory,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        let predecessor = self.holder_of(member.instance_id.as_deref()).filter(|holder| *holder != member_id);
        if predecessor.is_some() && self.member(member_id).is_some() {
            return Err(Error::FencedInstance);
        }
        let known = self.recorded.members.get_key_value(predecessor.unwrap_or(member_id));
        match known {
            Some((_, known)) if predecessor.is_none() && **known == member => return Ok(Vec::new()),
            None if self.recorded.members.len() >= config.members_max => return Err(Error::GroupFull),
            _ => {}
        }
        let member = Arc::new(member);
        memory.check([member.bytes(member_id)], known.map_or(0, |(id, known)| known.bytes(id)))?;
        let newcomer = ConsumerMember::default();
        let before = known.map_or(&newcomer, |(_, known)| known);
        // A new expression raises the epoch once its topics are known.
        let is_alike =
            wishes(before) == wishes(&member) || (before.topics == member.topics && self.is_unmatched(&member));
        let mut records: Vec<_> = predecessor.into_iter().flat_map(tombstones).collect();
        records.push(ConsumerRecord::Member(member_id.clone(), Some(member)));
        if let Some(predecessor) = predecessor {
            records.push(ConsumerRecord::Target(member_id.clone(), Some(self.target(predecessor).clone())));
            records.push(ConsumerRecord::Current(member_id.clone(), Some(self.current(predecessor).clone())));
        }
        records.extend((!is_alike).then(|| ConsumerRecord::GroupEpoch(Some(self.next_epoch()))));
        Ok(records)
    }

    /// The record of a static member that stops. It reads nothing any more, so what it was to give up is free.
    pub(crate) fn decide_pause(&self, member_id: &Arc<str>) -> ConsumerRecord {
        let paused = CurrentAssignment { epoch: PAUSE_EPOCH, revoking: Held::new(), ..self.current(member_id).clone() };
        ConsumerRecord::Current(member_id.clone(), Some(paused))
    }

    /// The records that remove members of the group. The epoch comes first, so that they may be appended in several batches.
    pub(crate) fn decide_removal(&self, member_ids: &[Arc<str>], now: Timestamp) -> Vec<ConsumerRecord> {
        let member_ids: BTreeSet<_> = member_ids.iter().collect();
        let mut records = vec![ConsumerRecord::GroupEpoch(Some(self.next_epoch()))];
        if member_ids.len() == self.recorded.members.len() {
            // The retention of the group's offsets counts from now.
            records.push(ConsumerRecord::TargetEpoch(Some(TargetEpoch {
                epoch: self.assignment_epoch(),
                timestamp: now,
            })));
        }
        records.extend(member_ids.into_iter().flat_map(tombstones));
        records
    }
}

/// The names in ascending order, each once.
pub(crate) fn distinct(names: impl IntoIterator<Item = Arc<str>>) -> Arc<[Arc<str>]> {
    names.into_iter().collect::<BTreeSet<_>>().into_iter().collect()
}

/// Everything about a member that calls for a new target assignment. As in Kafka, its assignor only counts in the next one.
fn wishes(member: &ConsumerMember) -> (&[Arc<str>], [Option<&str>; 2]) {
    (&member.topics, [&member.expression, &member.rack_id].map(Option::as_deref))
}

fn tombstones(member_id: &Arc<str>) -> [ConsumerRecord; 3] {
    let id = || member_id.clone();
    [ConsumerRecord::Current(id(), None), ConsumerRecord::Target(id(), None), ConsumerRecord::Member(id(), None)]
}
