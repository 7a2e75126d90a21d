//! [`Coordinator`]: a client's view of one group's coordinator. It sends each request once and records the result.

use std::collections::BTreeMap;
use std::time::Duration;

use history::Outcome;
use history::groups::{CommitNumber, Generation, Group, GroupAction, JoinResponse, Membership, SyncResponse};
use ottla_base::Entropy;
use ottla_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use ottla_protocol::{ErrorCode, Request};

use super::messages::{Actor, Assignment, Commit, PROTOCOLS, Versions};
use super::{TopicPartition, messages};
use crate::client::{ClientContext, messages as client_messages};
use crate::group_ledger::{CommitMetadata, GroupLedger};
use crate::group_options::APPLICATION;

/// Time limit for responses that do not depend on other clients.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Time by which the response to a rebalance may exceed the rebalance timeout.
const JOIN_SLACK: Duration = Duration::from_secs(6);

/// Recorded times are cut to milliseconds, so a retention may appear shorter by this.
const CLOCK_GRAIN: Duration = Duration::from_millis(2);

/// The topic with the records of groups.
const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The maximum length of committed metadata.
const METADATA_LEN_MAX: u64 = 40;

/// Reasons why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// No response arrived.
    NoAnswer,
    /// The coordinator is away or not ready.
    NotNow,
    MemberIdRequired(String),
    UnknownMember,
    FencedInstance,
    IllegalGeneration,
    RebalanceInProgress,
}

/// The identity under which a member sends requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberIdentity {
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) generation: i32,
}

/// A successful response to JoinGroup.
#[derive(Clone, Debug)]
pub(crate) struct JoinResult {
    pub(crate) member_id: String,
    pub(crate) generation: i32,
    pub(crate) protocol: String,
    /// The members to assign partitions to, if this member has to do that.
    pub(crate) to_assign: Option<Vec<String>>,
}

/// The coordinator of one group.
pub(crate) struct Coordinator {
    pub(crate) context: ClientContext,
    pub(crate) ledger: GroupLedger,
    pub(crate) versions: Versions,
    name: String,
    group: Group,
    /// The coordinator's node, if it is known.
    node: Option<usize>,
    /// Minimum retention of this client's commits; `None` if it is unknown.
    retention_min: Option<Duration>,
}

impl Coordinator {
    pub(crate) fn new(
        context: ClientContext,
        ledger: GroupLedger,
        versions: Versions,
        group: &str,
        retention_min: Option<Duration>,
    ) -> Coordinator {
        let name = group.to_owned();
        let group = ledger.group(group);
        Coordinator { context, ledger, versions, name, group, node: None, retention_min }
    }

    /// Sends later requests about another group.
    pub(crate) fn set_group(&mut self, group: &str) {
        if self.name != group {
            self.node = None;
        }
        self.name = group.to_owned();
        self.group = self.ledger.group(group);
    }

    fn record(&self, begun: Duration, outcome: Outcome, action: GroupAction) {
        self.ledger.record(&self.context.name, self.group, begun, outcome, action);
    }

    /// Pauses before a retry.
    pub(crate) async fn back_off(&self) {
        self.context.cluster.back_off().await;
    }

    fn actor<'a>(name: &'a str, identity: &'a MemberIdentity) -> Actor<'a> {
        let MemberIdentity { member_id, instance_id, generation } = identity;
        Actor { group: name, member_id, instance_id: instance_id.as_deref(), generation: *generation }
    }

    async fn ask<R: Request>(&mut self, version: i16, request: &R, within: Duration) -> Result<R::Response, Refusal> {
        let node = self.find().await?;
        let answer = self.context.cluster.call_node(node, version, request, within).await;
        answer.map_err(|_| {
            self.node = None;
            Refusal::NoAnswer
        })
    }

    /// The coordinator's node. Asks for it if it is unknown.
    async fn find(&mut self) -> Result<usize, Refusal> {
        if let Some(node) = self.node {
            return Ok(node);
        }
        let request = messages::find_coordinator(self.versions.find, &self.name);
        let answer = self.context.cluster.call(self.versions.find, &request, RESPONSE_TIMEOUT).await;
        let response = answer.map_err(|_| Refusal::NoAnswer)?;
        let (code, host, port) = match response.coordinators.first() {
            Some(coordinator) => (coordinator.error_code, &coordinator.host, coordinator.port),
            None => (response.error_code, &response.host, response.port),
        };
        let address = format!("{}:{port}", &**host);
        self.check_error_code(code, "FindCoordinator")?;
        self.node = self.context.cluster.node_at(host, port);
        self.node.ok_or_else(|| {
            self.context.journal.violation(format_args!("the coordinator is at {address}, where no node is"));
            Refusal::NotNow
        })
    }

    /// The number of the coordinator's run, if it is known now: the leader epoch of the partition that has the group's records. A new
    /// coordinator has a new one, even on the same node.
    pub(crate) async fn run_number(&mut self) -> Option<u32> {
        let node = self.find().await.ok()?;
        let request = client_messages::metadata(OFFSETS_TOPIC);
        let answer = self.context.cluster.call_node(node, client_messages::METADATA, &request, RESPONSE_TIMEOUT).await;
        let response = answer.ok()?;
        let partitions = &response.topics.first()?.partitions;
        let index = messages::partition_of(&self.name, i32::try_from(partitions.len()).ok()?);
        let partition = partitions.iter().find(|partition| Some(partition.partition_index) == index)?;
        u32::try_from(partition.leader_epoch).ok()
    }

    /// Maps an error code to the client's reaction, and reports errors that the coordinator must not return.
    fn check_error_code(&mut self, code: i16, what: &str) -> Result<(), Refusal> {
        let code = ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
        let is_streams = self.name == APPLICATION;
        let refusal = match code {
            ErrorCode::None => return Ok(()),
            ErrorCode::UnknownMemberId => Refusal::UnknownMember,
            ErrorCode::FencedInstanceId => Refusal::FencedInstance,
            ErrorCode::IllegalGeneration => Refusal::IllegalGeneration,
            ErrorCode::RebalanceInProgress => Refusal::RebalanceInProgress,
            ErrorCode::GroupIdNotFound if is_streams => Refusal::UnknownMember,
            ErrorCode::UnreleasedInstanceId if is_streams => Refusal::FencedInstance,
            ErrorCode::FencedMemberEpoch | ErrorCode::StaleMemberEpoch if is_streams => Refusal::IllegalGeneration,
            // A node that stops or has a full disk answers with these codes.
            ErrorCode::BrokerNotAvailable | ErrorCode::KafkaStorageError => Refusal::NotNow,
            code if code.is_retriable() => Refusal::NotNow,
            code => {
                self.context.journal.violation(format_args!("{}: {what} is answered {code}", self.context.name));
                Refusal::NotNow
            }
        };
        if refusal == Refusal::NotNow {
            self.node = None;
            self.context.journal.trace(format_args!("{}: {what} is answered {code}", self.context.name));
        }
        Err(refusal)
    }

    /// Joins the group with the member id and instance id of `identity`.
    pub(crate) async fn join(
        &mut self,
        identity: &MemberIdentity,
        timeouts: (Duration, Duration),
        protocols: &[usize],
    ) -> Result<JoinResult, Refusal> {
        let topics: Vec<_> = self.context.topics.iter().map(|topic| topic.name.clone()).collect();
        let ms = |time: Duration| i32::try_from(time.as_millis()).expect("a short time");
        let timeouts_ms = (ms(timeouts.0), ms(timeouts.1));
        let version = self.versions.join;
        let request = messages::join(version, Self::actor(&self.name, identity), timeouts_ms, protocols, &topics);
        let incarnation = self.run_number().await;
        let begun = self.context.journal.elapsed();
        let answer = self.ask(version, &request, timeouts.1 + JOIN_SLACK).await?;
        if ErrorCode::from_code(answer.error_code) == Some(ErrorCode::MemberIdRequired) {
            return Err(Refusal::MemberIdRequired(answer.member_id.to_string()));
        }
        let judged = self.check_error_code(answer.error_code, "JoinGroup");
        self.record_if_expelled(begun, identity, &judged);
        judged?;
        let (member, leader) = (self.ledger.member(&answer.member_id), self.ledger.member(&answer.leader));
        let protocol = answer.protocol_name.as_deref().unwrap_or_default();
        let place = PROTOCOLS.iter().position(|name| *name == protocol);
        if !place.is_some_and(|place| protocols.contains(&place)) {
            let who = &self.context.name;
            self.context.journal.violation(format_args!("{who} is to speak {protocol:?}, which it does not"));
        }
        // If the coordinator was replaced between request and response, the response may come from either run.
        let incarnation = if self.run_number().await == incarnation { incarnation } else { None };
        let membership = Membership { member, generation: Generation(answer.generation_id) };
        let joined = JoinResponse { membership, leader, protocol: place.unwrap_or(usize::MAX) as u32, incarnation };
        self.record(begun, Outcome::Ok, GroupAction::Join(joined));
        let members: Vec<_> = answer.members.iter().map(|member| member.member_id.to_string()).collect();
        let is_leader = *answer.leader == *answer.member_id;
        if is_leader && !members.contains(&answer.member_id.to_string()) {
            self.context
                .journal
                .violation(format_args!("{} leads {members:?}, and is not among them", self.context.name));
        }
        Ok(JoinResult {
            member_id: answer.member_id.to_string(),
            generation: answer.generation_id,
            protocol: protocol.to_owned(),
            to_assign: (is_leader && !answer.skip_assignment).then_some(members),
        })
    }

    /// Sends the leader's assignments, or none, and returns the partitions that the member owns.
    pub(crate) async fn sync(
        &mut self,
        identity: &MemberIdentity,
        timeouts: (Duration, Duration),
        protocol: &str,
        assignments: &[(String, bytes::Bytes)],
    ) -> Result<Vec<TopicPartition>, Refusal> {
        let version = self.versions.sync;
        let request = messages::sync(version, Self::actor(&self.name, identity), Some(protocol), assignments);
        let begun = self.context.journal.elapsed();
        let answer = self.ask(version, &request, timeouts.1 + JOIN_SLACK).await?;
        let judged = self.check_error_code(answer.error_code, "SyncGroup");
        self.record_if_expelled(begun, identity, &judged);
        judged?;
        let received = answer.protocol_name.as_deref();
        if received.is_some_and(|received| received != protocol) {
            let who = &self.context.name;
            self.context.journal.violation(format_args!("{who} has joined for {protocol}, and syncs for {received:?}"));
        }
        let assignment = Assignment::decode(answer.assignment.clone());
        if assignment.is_none() && !answer.assignment.is_empty() {
            self.context
                .journal
                .violation(format_args!("{} is given an assignment that nobody made", self.context.name));
        }
        let number = assignment.as_ref().map(|assignment| assignment.number);
        let topic_partitions = assignment.map(|assignment| assignment.topic_partitions).unwrap_or_default();
        let timeout = timeouts.0.min(timeouts.1).as_nanos();
        let synced = SyncResponse {
            membership: self.membership(identity),
            assignment: number,
            keys: topic_partitions.iter().map(|topic_partition| topic_partition.key).collect(),
            timeout_ns: u64::try_from(timeout).expect("a short time"),
        };
        self.record(begun, Outcome::Ok, GroupAction::Sync(synced));
        Ok(topic_partitions)
    }

    pub(crate) fn membership(&self, identity: &MemberIdentity) -> Membership {
        Membership { member: self.ledger.member(&identity.member_id), generation: Generation(identity.generation) }
    }

    pub(crate) async fn heartbeat(&mut self, identity: &MemberIdentity) -> Result<(), Refusal> {
        let version = self.versions.heartbeat;
        let request = messages::heartbeat(version, Self::actor(&self.name, identity));
        let begun = self.context.journal.elapsed();
        let answer = self.ask(version, &request, RESPONSE_TIMEOUT).await?;
        let judged = self.check_error_code(answer.error_code, "Heartbeat");
        if judged.is_ok() {
            self.record(begun, Outcome::Ok, GroupAction::Heartbeat(self.membership(identity)));
        }
        self.record_if_expelled(begun, identity, &judged);
        judged
    }

    pub(crate) async fn streams_heartbeat(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<StreamsGroupHeartbeatResponse, Refusal> {
        let response = self.ask(messages::STREAMS_HEARTBEAT, request, RESPONSE_TIMEOUT).await?;
        self.check_error_code(response.error_code, "StreamsGroupHeartbeat")?;
        Ok(response)
    }

    /// Records that the coordinator has removed a member. A request without a member id cannot show that.
    fn record_if_expelled<R>(&self, begun: Duration, identity: &MemberIdentity, judged: &Result<R, Refusal>) {
        if matches!(judged, Err(Refusal::UnknownMember)) && !identity.member_id.is_empty() {
            self.record(begun, Outcome::Ok, GroupAction::Expelled(self.ledger.member(&identity.member_id)));
        }
    }

    /// Leaves the group. The member counts as gone even if the request fails.
    pub(crate) async fn leave(&mut self, identity: &MemberIdentity) -> Result<(), Refusal> {
        let version = self.versions.leave;
        let request = messages::leave(version, Self::actor(&self.name, identity));
        let begun = self.context.journal.elapsed();
        let member = self.ledger.member(&identity.member_id);
        let answer = self.ask(version, &request, RESPONSE_TIMEOUT).await;
        let judged = answer.and_then(|answer| {
            self.check_error_code(answer.error_code, "LeaveGroup")?;
            answer.members.iter().try_for_each(|member| self.check_error_code(member.error_code, "LeaveGroup"))
        });
        let outcome = if judged.is_ok() { Outcome::Ok } else { Outcome::Info };
        self.record(begun, outcome, GroupAction::Leave(member));
        judged
    }

    /// Commits a new offset for each of `topic_partitions`, as a member or for a group without members. `retention` is sent with the
    /// request.
    pub(crate) async fn commit(
        &mut self,
        identity: Option<&MemberIdentity>,
        topic_partitions: &[TopicPartition],
        retention: Option<Duration>,
    ) -> Result<(), Refusal> {
        // Only some old versions have a field for the retention.
        let version = if retention.is_some() { 4 } else { self.versions.commit };
        let commits: Vec<_> =
            topic_partitions.iter().map(|topic_partition| self.draw_commit(version, topic_partition)).collect();
        let nobody = MemberIdentity { member_id: String::new(), instance_id: None, generation: -1 };
        let actor = Self::actor(&self.name, identity.unwrap_or(&nobody));
        let retention_ms = retention.map_or(-1, |retention| retention.as_millis() as i64);
        let request = messages::commit(version, actor, &commits, retention_ms);
        let by = identity.map(|identity| self.membership(identity));
        let kept_ns = retention
            .or(self.retention_min)
            .map(|retention_min| u64::try_from((retention_min - CLOCK_GRAIN).as_nanos()).expect("less than centuries"));
        let action = |commit: &Commit| {
            let number = CommitNumber(commit.offset as u64);
            (number, GroupAction::Commit { key: commit.topic_partition.key, number, by, kept_ns })
        };
        for commit in &commits {
            let (number, action) = action(commit);
            self.ledger.begin(self.group, number, action);
        }
        let begun = self.context.journal.elapsed();
        let answer = self.ask(version, &request, RESPONSE_TIMEOUT).await;
        let codes: BTreeMap<_, _> =
            answer.iter().flat_map(|response| &response.topics).fold(BTreeMap::new(), |mut codes, topic| {
                let of_topic = topic.partitions.iter();
                codes.extend(of_topic.map(|it| ((topic.name.to_string(), it.partition_index), it.error_code)));
                codes
            });
        let refused = answer.err();
        let mut result = Ok(());
        for commit in &commits {
            let code = codes.get(&(commit.topic_partition.topic.clone(), commit.topic_partition.partition)).copied();
            let judged = match (&refused, code) {
                (Some(refusal), _) => Err(refusal.clone()),
                (None, Some(code)) => self.check_error_code(code, "OffsetCommit"),
                (None, None) => {
                    self.check_error_code(ErrorCode::UnknownServerError.code(), "OffsetCommit without a word of it")
                }
            };
            let outcome = match &judged {
                Ok(()) => Outcome::Ok,
                Err(Refusal::NoAnswer | Refusal::NotNow) => Outcome::Info,
                Err(_) => Outcome::Fail,
            };
            self.record(begun, outcome, action(commit).1);
            result = result.and(judged);
        }
        if let Some(identity) = identity {
            self.record_if_expelled(begun, identity, &result);
        }
        result
    }

    fn draw_commit(&self, version: i16, topic_partition: &TopicPartition) -> Commit {
        let entropy = &self.context.entropy;
        let leader_epoch = if version >= 6 && entropy.one_in(2) { entropy.below(9) as i32 } else { -1 };
        let metadata = "m".repeat(entropy.below(METADATA_LEN_MAX) as usize);
        let CommitNumber(number) = self.ledger.commit(CommitMetadata { metadata: metadata.clone(), leader_epoch });
        let offset = i64::try_from(number).expect("numbers count from 1");
        Commit { topic_partition: topic_partition.clone(), offset, leader_epoch, metadata }
    }

    /// Fetches the committed offsets of `topic_partitions`, and returns them in that order. With `all`, the request asks for every offset
    /// of the group.
    pub(crate) async fn fetch(
        &mut self,
        topic_partitions: &[TopicPartition],
        all: bool,
    ) -> Result<Vec<Option<CommitNumber>>, Refusal> {
        let version = self.versions.fetch;
        let request = messages::fetch(version, &self.name, (!all).then_some(topic_partitions));
        let begun = self.context.journal.elapsed();
        let answer = self.ask(version, &request, RESPONSE_TIMEOUT).await?;
        let (error_code, fetched) = messages::fetched(&answer);
        self.check_error_code(error_code, "OffsetFetch")?;
        let mut found = Vec::new();
        for topic_partition in topic_partitions {
            let it = fetched
                .iter()
                .find(|it| it.topic == topic_partition.topic && it.partition == topic_partition.partition);
            if let Some(it) = it {
                self.check_error_code(it.error_code, "OffsetFetch")?;
            } else if !all {
                self.context
                    .journal
                    .violation(format_args!("{}: OffsetFetch leaves out {topic_partition:?}", self.context.name));
            }
            let number = it.filter(|it| it.offset >= 0).map(|it| {
                let number = CommitNumber(it.offset as u64);
                let leader_epoch = if version >= 5 { Some(it.leader_epoch) } else { None };
                self.check_metadata(number, &it.metadata, leader_epoch);
                number
            });
            self.record(begun, Outcome::Ok, GroupAction::Fetch { key: topic_partition.key, found: number });
            found.push(number);
        }
        Ok(found)
    }

    /// Checks the metadata and leader epoch of a fetched commit. An unknown commit number is reported by the history's checker.
    fn check_metadata(&self, number: CommitNumber, metadata: &str, leader_epoch: Option<i32>) {
        let Some(text) = self.ledger.metadata(number) else { return };
        let leader_epoch = leader_epoch.unwrap_or(text.leader_epoch);
        let received = CommitMetadata { metadata: metadata.to_owned(), leader_epoch };
        if received != text {
            self.context
                .journal
                .violation(format_args!("{number} was committed with {text:?}, and is told with {received:?}"));
        }
    }

    /// The state of the group, and its whole description.
    pub(crate) async fn describe(&mut self) -> Result<(String, String), Refusal> {
        let answer = self.ask(messages::DESCRIBE_GROUPS, &messages::describe(&self.name), RESPONSE_TIMEOUT).await?;
        let Some(group) = answer.groups.first() else { return Err(Refusal::NotNow) };
        self.check_error_code(group.error_code, "DescribeGroups")?;
        Ok((group.group_state.to_string(), messages::description(group)))
    }
}
