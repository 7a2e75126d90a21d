//! ShareGroupHeartbeat: the request [`ShareHeartbeat`], the check of its sender, and the records by which members join, change and leave.

use std::sync::Arc;

use super::{ShareGroup, member_bytes};
use crate::group::assigned::{JOIN_EPOCH, LEAVE_EPOCH, check_request, is_blank};
use crate::group::consumer::distinct;
use crate::record::{ShareAssignment, ShareMember, ShareRecord};
use crate::{Error, MemberMemory, ShareConfig};

/// The longest member id, which is that of a UUID with hyphens.
const MEMBER_ID_LEN_MAX: usize = 36;

/// A ShareGroupHeartbeat request. What is `None` has not changed since the member's last one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareHeartbeat {
    /// The group.
    pub group_id: String,
    /// The id that the member has chosen.
    pub member_id: String,
    /// The member's epoch; 0 to join, -1 to leave.
    pub member_epoch: i32,
    /// The client's `client.rack`.
    pub rack_id: Option<String>,
    /// The request's client id; empty if it has none.
    pub client_id: String,
    /// The address of the client.
    pub client_host: String,
    /// The names of the topics that the member subscribes to.
    pub topics: Option<Vec<String>>,
}

impl ShareHeartbeat {
    /// Checks the request as far as that does not depend on the group. Errors: `InvalidHeartbeat`, `FieldTooLong`.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let has_topics = self.topics.as_ref().is_some_and(|topics| !topics.is_empty());
        let flaws = [
            (is_blank(&self.member_id), "the member id is empty"),
            (self.member_id.len() > MEMBER_ID_LEN_MAX, "the member id is longer than 36 characters"),
            (is_blank(&self.group_id), "the group id is empty"),
            (self.rack_id.as_deref().is_some_and(is_blank), "the rack id is empty"),
            (self.member_epoch == JOIN_EPOCH && !has_topics, "a member that joins needs a subscription"),
            (self.member_epoch < LEAVE_EPOCH, "the member epoch is below -1"),
        ];
        let ids = [&self.group_id, &self.client_id, &self.client_host].into_iter().chain(&self.rack_id);
        check_request(&flaws, ids.chain(self.topics.iter().flatten()).map(String::len))
    }

    /// The member as it is after this request.
    fn member(&self, known: Option<&ShareMember>) -> ShareMember {
        let known = known.cloned().unwrap_or_default();
        let names = |names: &Vec<String>| distinct(names.iter().map(|name| name.as_str().into()));
        ShareMember {
            rack_id: self.rack_id.as_deref().map(Arc::from).or(known.rack_id),
            client_id: self.client_id.as_str().into(),
            client_host: self.client_host.as_str().into(),
            topics: self.topics.as_ref().map_or(known.topics, names),
        }
    }
}

impl ShareGroup {
    /// Checks the sender of a heartbeat. Errors: `UnknownMember`, `FencedMemberEpoch`.
    pub(crate) fn check_sender(&self, request: &ShareHeartbeat) -> Result<(), Error> {
        let current = self.current(&request.member_id);
        match request.member_epoch {
            JOIN_EPOCH => Ok(()),
            _ if !self.recorded.members.contains_key(request.member_id.as_str()) => Err(Error::UnknownMember),
            epoch if [LEAVE_EPOCH, current.epoch, current.previous_epoch].contains(&epoch) => Ok(()),
            _ => Err(Error::FencedMemberEpoch { current: current.epoch }),
        }
    }

    /// The records after which the group has the member as `request` describes it; none if it has. Errors: `GroupFull`, `MemberMemoryFull`.
    pub(crate) fn decide_member(
        &self,
        request: &ShareHeartbeat,
        config: &ShareConfig,
        memory: &MemberMemory,
    ) -> Result<Vec<ShareRecord>, Error> {
        let known = self.recorded.members.get(request.member_id.as_str()).map(Arc::as_ref);
        let member = request.member(known);
        match known {
            Some(known) if *known == member => return Ok(Vec::new()),
            None if self.member_count() >= config.members_max => return Err(Error::GroupFull),
            _ => {}
        }
        memory.check([member_bytes(&member)], known.map_or(0, member_bytes))?;
        let is_change = known.is_none_or(|known| known.topics != member.topics);
        let mut records = vec![ShareRecord::Member(request.member_id.as_str().into(), Some(Arc::new(member)))];
        records.extend(is_change.then(|| ShareRecord::GroupEpoch(Some(self.next_epoch()))));
        Ok(records)
    }

    /// The record that gives the sender of `request` its target and the target's epoch, unless it has both.
    pub(crate) fn decide_current(&self, request: &ShareHeartbeat) -> Option<ShareRecord> {
        let (member_id, epoch) = (request.member_id.as_str(), self.assignment_epoch());
        (self.current(member_id).epoch != epoch).then(|| {
            // The member keeps the epoch that it has named until a response reaches it, however many are lost.
            let (previous_epoch, assigned) = (request.member_epoch, self.target(member_id).clone());
            let next = ShareAssignment { epoch, previous_epoch, assigned, ..ShareAssignment::default() };
            ShareRecord::Current(member_id.into(), Some(next))
        })
    }

    /// The records that remove members of the group. The epoch comes first, so that they may be appended in several batches.
    pub(crate) fn decide_departure(&self, member_ids: &[Arc<str>]) -> Vec<ShareRecord> {
        let epoch = (!member_ids.is_empty()).then(|| ShareRecord::GroupEpoch(Some(self.next_epoch())));
        epoch.into_iter().chain(member_ids.iter().flat_map(Self::tombstones_of)).collect()
    }
}
