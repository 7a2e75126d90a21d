//! The records by which members join and change.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::ConsumerGroup;
use super::index::Indexed;
use crate::record::{ConsumerMember, ConsumerRecord};
use crate::{ConsumerConfig, Error, MemberMemory};

impl ConsumerGroup {
    /// The member with this id, which must hold the group instance id if there is one. Errors: `UnknownMember`, `FencedInstance`.
    pub(crate) fn find_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<&ConsumerMember, Error> {
        if instance_id.is_some() && **self.holder_of(instance_id).ok_or(Error::UnknownMember)? != *member_id {
            return Err(Error::FencedInstance);
        }
        self.member(member_id).map(Arc::as_ref).ok_or(Error::UnknownMember)
    }

    /// The id of the member that has a group instance id.
    pub(super) fn holder_of(&self, instance_id: Option<&str>) -> Option<&Arc<str>> {
        self.own.index.instances.get(instance_id?)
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
        let mut records: Vec<_> = predecessor.into_iter().flat_map(Self::tombstones_of).collect();
        records.push(ConsumerRecord::Member(member_id.clone(), Some(member)));
        if let Some(predecessor) = predecessor {
            records.push(ConsumerRecord::Target(member_id.clone(), Some(self.target(predecessor).clone())));
            records.push(ConsumerRecord::Current(member_id.clone(), Some(self.current(predecessor).clone())));
        }
        records.extend((!is_alike).then(|| ConsumerRecord::GroupEpoch(Some(self.next_epoch()))));
        Ok(records)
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
