//! [`Membership`]: a member of a classic group, as a state machine without I/O. It returns the next request to send, and takes the
//! responses.
//!
//! ```text
//!             JoinGroup                SyncGroup
//!  Unjoined ────────────► Joined ──────────────────► Stable
//!     ▲                     │  the leader assigns      │  Heartbeat, OffsetCommit
//!     │                     ▼                          ▼
//!     └──────── the group rebalances, or has removed this member
//! ```
//!
//! It does not know which broker coordinates the group. Source: Kafka `AbstractCoordinator` with the eager rebalance protocol: a member's
//! partitions are revoked before it rejoins.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_protocol::ErrorCode;
use ottla_protocol::consumer::{Assignment, Partitions, Subscription};
use ottla_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_protocol::messages::join_group_response::JoinGroupResponseMember;
use ottla_protocol::messages::leave_group_request::MemberIdentity;
use ottla_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, StrBytes, SyncGroupRequest,
    SyncGroupResponse,
};

use super::range::{self, Subscriber};
use crate::group_offsets::Identity;
use crate::{Rejection, group_id};

/// Time for which the coordinator keeps a silent member: Kafka's `session.timeout.ms`.
const SESSION_TIMEOUT: Duration = Duration::from_secs(45);

/// Time for which the other members wait for this one in a rebalance. Kafka's `max.poll.interval.ms`.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);

/// The protocol type, which all members of a group must have in common.
const PROTOCOL_TYPE: StrBytes = StrBytes::from_static_str("consumer");

/// The assignor that all of Kafka's clients have.
const ASSIGNOR: StrBytes = StrBytes::from_static_str("range");

/// A member that reads one topic.
#[derive(Debug)]
pub(super) struct Membership {
    group: String,
    topic: String,
    /// Empty until the coordinator has assigned one.
    member_id: StrBytes,
    generation_id: i32,
    /// True if a member assigns the partitions. In a group of KIP-848 the coordinator does.
    has_leader: bool,
    state: State,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    Unjoined,
    /// In a generation whose partitions are not assigned yet. The leader, which has to assign them, has the list of members.
    Joined {
        to_assign: Option<Vec<Subscriber>>,
    },
    Stable {
        partitions: Vec<i32>,
    },
}

/// The next step of a member.
#[derive(Debug, PartialEq)]
pub(super) enum Next {
    /// Send this request, and pass the response to [`Membership::on_joined`].
    Join(JoinGroupRequest),
    /// Look up the partition counts of these topics, and pass them to [`Membership::assign`].
    Assign(BTreeSet<String>),
    /// Send this request, and pass the response to [`Membership::on_synced`].
    Sync(SyncGroupRequest),
    /// Consume these partitions of the topic, and send heartbeats, while [`Membership::is_stable`] is true.
    Consume(Vec<i32>),
}

impl Membership {
    /// A member that reads `topic` and has yet to join `group`.
    pub(super) fn new(group: &str, topic: &str) -> Membership {
        Membership {
            group: group.to_owned(),
            topic: topic.to_owned(),
            member_id: StrBytes::default(),
            generation_id: -1,
            has_leader: true,
            state: State::Unjoined,
        }
    }

    pub(super) fn next(&self) -> Next {
        match &self.state {
            State::Unjoined => Next::Join(self.join_request()),
            State::Joined { to_assign: Some(members) } => {
                Next::Assign(members.iter().flat_map(|member| member.topics.iter().cloned()).collect())
            }
            State::Joined { to_assign: None } => Next::Sync(self.sync_request(Vec::new())),
            State::Stable { partitions } => Next::Consume(partitions.clone()),
        }
    }

    /// Returns true while the member has an assignment, even one without partitions, and no response has ended it.
    pub(super) fn is_stable(&self) -> bool {
        matches!(self.state, State::Stable { .. })
    }

    /// Returns true if an assignment may lack partitions that other members have yet to revoke, as in a group of KIP-848.
    pub(super) fn is_assigned_incrementally(&self) -> bool {
        !self.has_leader
    }

    /// The identity that the member's commits carry.
    pub(super) fn identity(&self) -> Identity {
        Identity { generation_id: self.generation_id, member_id: self.member_id.clone() }
    }

    /// Takes the response to a JoinGroup. Errors: a rejection that rejoining does not resolve.
    pub(super) fn on_joined(&mut self, response: &JoinGroupResponse) -> Result<(), Rejection> {
        if let Some(rejection) = Rejection::of(response.error_code, None) {
            if rejection.code() == Some(ErrorCode::MemberIdRequired) {
                // The member joins again, with this id (KIP-394).
                self.member_id = response.member_id.clone();
                return Ok(());
            }
            return self.on_rejection(rejection);
        }
        self.member_id = response.member_id.clone();
        self.generation_id = response.generation_id;
        self.has_leader = !response.leader.is_empty();
        let is_leader = response.leader == response.member_id && !response.skip_assignment;
        let to_assign = is_leader.then(|| response.members.iter().map(subscriber).collect());
        self.state = State::Joined { to_assign };
        Ok(())
    }

    /// Takes the number of partitions of each topic in [`Next::Assign`]; topics that do not exist are left out. Returns the request that
    /// assigns partitions to all members.
    pub(super) fn assign(&self, partition_counts: &BTreeMap<String, i32>) -> SyncGroupRequest {
        let State::Joined { to_assign: Some(members) } = &self.state else { unreachable!("only a leader assigns") };
        let assigned = range::assign(members, partition_counts);
        let for_member = |(member_id, partitions): (String, Partitions)| {
            let partitions: Vec<_> = partitions.into_iter().map(|(topic, indexes)| (topic.into(), indexes)).collect();
            SyncGroupRequestAssignment::default()
                .with_member_id(StrBytes::from_string(member_id))
                .with_assignment(Assignment::encode(0, &partitions))
        };
        self.sync_request(assigned.into_iter().map(for_member).collect())
    }

    /// Takes the response to a SyncGroup. Errors: as in [`on_joined`](Membership::on_joined).
    pub(super) fn on_synced(&mut self, response: &SyncGroupResponse) -> Result<(), Rejection> {
        if let Some(rejection) = Rejection::of(response.error_code, None) {
            return self.on_rejection(rejection);
        }
        // An assignment that cannot be parsed, as of a leader with another protocol, counts as one without partitions.
        let mut assigned = Assignment::partitions_of(&response.assignment).unwrap_or_default();
        self.state = State::Stable { partitions: assigned.remove(&self.topic).unwrap_or_default() };
        Ok(())
    }

    /// Takes a rejection by the coordinator: the member has lost its partitions and has to rejoin. Errors: the rejection, if rejoining does
    /// not resolve it.
    pub(super) fn on_rejection(&mut self, rejection: Rejection) -> Result<(), Rejection> {
        match rejection.code() {
            Some(ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration) => {}
            Some(ErrorCode::UnknownMemberId) => self.member_id = StrBytes::default(),
            _ => return Err(rejection),
        }
        self.rejoin();
        Ok(())
    }

    /// Revokes the partitions, so that the next step is to rejoin.
    pub(super) fn rejoin(&mut self) {
        self.state = State::Unjoined;
    }

    pub(super) fn heartbeat_request(&self) -> HeartbeatRequest {
        HeartbeatRequest::default()
            .with_group_id(group_id(&self.group))
            .with_generation_id(self.generation_id)
            .with_member_id(self.member_id.clone())
    }

    /// The request to leave the group; `None` if this member never had an id.
    pub(super) fn leave_request(&self) -> Option<LeaveGroupRequest> {
        let member = MemberIdentity::default().with_member_id(self.member_id.clone());
        let request = LeaveGroupRequest::default().with_group_id(group_id(&self.group)).with_members(vec![member]);
        (!self.member_id.is_empty()).then_some(request)
    }

    fn join_request(&self) -> JoinGroupRequest {
        let protocol =
            JoinGroupRequestProtocol::default().with_name(ASSIGNOR).with_metadata(Subscription::encode(&[&self.topic]));
        JoinGroupRequest::default()
            .with_group_id(group_id(&self.group))
            .with_session_timeout_ms(ms(SESSION_TIMEOUT))
            .with_rebalance_timeout_ms(ms(REBALANCE_TIMEOUT))
            .with_member_id(self.member_id.clone())
            .with_protocol_type(PROTOCOL_TYPE)
            .with_protocols(vec![protocol])
    }

    fn sync_request(&self, assignments: Vec<SyncGroupRequestAssignment>) -> SyncGroupRequest {
        SyncGroupRequest::default()
            .with_group_id(group_id(&self.group))
            .with_generation_id(self.generation_id)
            .with_member_id(self.member_id.clone())
            .with_protocol_type(Some(PROTOCOL_TYPE))
            .with_protocol_name(Some(ASSIGNOR))
            .with_assignments(assignments)
    }
}

fn subscriber(member: &JoinGroupResponseMember) -> Subscriber {
    Subscriber {
        member_id: member.member_id.to_string(),
        group_instance_id: member.group_instance_id.as_ref().map(|id| id.to_string()),
        topics: Subscription::topics_of(&member.metadata).unwrap_or_default(),
    }
}

fn ms(span: Duration) -> i32 {
    i32::try_from(span.as_millis()).expect("minutes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &'static str) -> StrBytes {
        StrBytes::from_static_str(text)
    }

    fn rejection(code: ErrorCode) -> Rejection {
        Rejection::of(code.code(), None).expect("an error")
    }

    fn joined(leader: &'static str, members: &[&'static str]) -> JoinGroupResponse {
        let member = |id: &&'static str| {
            JoinGroupResponseMember::default().with_member_id(text(id)).with_metadata(Subscription::encode(&["orders"]))
        };
        JoinGroupResponse::default()
            .with_generation_id(7)
            .with_leader(text(leader))
            .with_member_id(text("me"))
            .with_members(members.iter().map(member).collect())
    }

    fn synced(partitions: &[i32]) -> SyncGroupResponse {
        let partitions = [("orders".into(), partitions.to_vec())];
        SyncGroupResponse::default().with_assignment(Assignment::encode(0, &partitions))
    }

    fn unjoined() -> Membership {
        Membership::new("readers", "orders")
    }

    fn stable() -> Membership {
        let mut member = unjoined();
        member.on_joined(&joined("other", &[])).unwrap();
        member.on_synced(&synced(&[1])).unwrap();
        member
    }

    #[track_caller]
    fn join_as(member: &Membership) -> String {
        let Next::Join(request) = member.next() else { panic!("{:?}", member.next()) };
        request.member_id.to_string()
    }

    #[test]
    fn a_member_joins_with_the_id_that_it_is_given() {
        let mut member = unjoined();
        assert_eq!(join_as(&member), "");
        assert_eq!(member.leave_request(), None);
        let required =
            JoinGroupResponse::default().with_error_code(ErrorCode::MemberIdRequired.code()).with_member_id(text("me"));
        member.on_joined(&required).unwrap();
        assert_eq!(join_as(&member), "me");
        assert!(member.leave_request().is_some());
    }

    #[test]
    fn a_follower_sends_no_assignments_and_reads_its_own() {
        let mut member = unjoined();
        member.on_joined(&joined("other", &[])).unwrap();
        let Next::Sync(request) = member.next() else { panic!("{:?}", member.next()) };
        assert_eq!((request.generation_id, request.assignments.len()), (7, 0));
        assert!(!member.is_stable());
        member.on_synced(&synced(&[1, 2])).unwrap();
        assert_eq!(member.next(), Next::Consume(vec![1, 2]));
        assert_eq!((member.identity().generation_id, member.identity().member_id), (7, text("me")));
    }

    #[test]
    fn a_leader_assigns_for_all_members() {
        let mut member = unjoined();
        member.on_joined(&joined("me", &["me", "other"])).unwrap();
        assert_eq!(member.next(), Next::Assign(BTreeSet::from(["orders".to_owned()])));
        let request = member.assign(&BTreeMap::from([("orders".to_owned(), 3)]));
        let assigned: Vec<_> = request
            .assignments
            .iter()
            .map(|entry| (entry.member_id.to_string(), Assignment::partitions_of(&entry.assignment).unwrap()))
            .collect();
        let partitions = |partitions: &[i32]| Partitions::from([("orders".to_owned(), partitions.to_vec())]);
        assert_eq!(assigned, [("me".to_owned(), partitions(&[0, 1])), ("other".to_owned(), partitions(&[2]))]);
    }

    #[test]
    fn a_member_without_partitions_stays_in_the_group() {
        let mut member = unjoined();
        member.on_joined(&joined("other", &[])).unwrap();
        member.on_synced(&SyncGroupResponse::default()).unwrap();
        assert_eq!(member.next(), Next::Consume(vec![]));
    }

    #[test]
    fn a_rebalance_keeps_the_member_id() {
        for code in [ErrorCode::RebalanceInProgress, ErrorCode::IllegalGeneration] {
            let mut member = stable();
            member.on_rejection(rejection(code)).unwrap();
            assert!(!member.is_stable());
            assert_eq!(join_as(&member), "me", "{code}");
        }
    }

    #[test]
    fn an_expelled_member_joins_without_an_id() {
        let mut member = stable();
        member.on_rejection(rejection(ErrorCode::UnknownMemberId)).unwrap();
        assert_eq!(join_as(&member), "");
    }

    #[test]
    fn a_rebalance_during_sync_makes_the_member_join_again() {
        let mut member = unjoined();
        member.on_joined(&joined("other", &[])).unwrap();
        let again = SyncGroupResponse::default().with_error_code(ErrorCode::RebalanceInProgress.code());
        member.on_synced(&again).unwrap();
        assert_eq!(join_as(&member), "me");
    }

    #[test]
    fn a_rejection_that_rejoining_does_not_resolve_is_an_error() {
        let response = JoinGroupResponse::default().with_error_code(ErrorCode::InconsistentGroupProtocol.code());
        assert!(unjoined().on_joined(&response).is_err());
        let mut member = stable();
        assert!(member.on_rejection(rejection(ErrorCode::GroupAuthorizationFailed)).is_err());
        assert!(member.is_stable(), "the offsets can still be committed");
    }
}
