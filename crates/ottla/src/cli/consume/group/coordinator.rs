//! [`Coordinator`]: a client of the group's current coordinator, on a connection that only this member uses.

use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_client::{BrokerClient, ClusterError, Retry};
use ottla_protocol::Request;
use ottla_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, ListGroupsRequest, StrBytes,
    SyncGroupRequest, SyncGroupResponse,
};

use crate::cli::connect::Session;
use crate::cli::refusal::Refusal;

/// Begins with the first version that assigns a member id before joining. Fields that later ones add keep their defaults.
const JOIN_VERSIONS: RangeInclusive<i16> = 4..=9;
const SYNC_VERSIONS: RangeInclusive<i16> = 0..=5;
const HEARTBEAT_VERSIONS: RangeInclusive<i16> = 0..=4;

/// Begins with the first version that has a list of members.
const LEAVE_VERSIONS: RangeInclusive<i16> = 3..=5;

/// Begins with the first version that can filter by state.
const LIST_VERSIONS: RangeInclusive<i16> = 4..=5;

/// Time that a request may wait for a rebalance. It is longer than Kafka's `max.poll.interval.ms`, the time for which a coordinator waits
/// for members of other clients.
const REBALANCE_MAX: Duration = Duration::from_secs(6 * 60);

/// The broker that a member's requests go to.
pub(super) struct Coordinator<'a> {
    session: &'a Session,
    group: &'a str,
    /// `None` if the coordinator has to be looked up first.
    connection: Option<BrokerClient>,
}

impl<'a> Coordinator<'a> {
    /// The coordinator of `group`, which is looked up with the first request.
    pub(super) fn new(session: &'a Session, group: &'a str) -> Coordinator<'a> {
        Coordinator { session, group, connection: None }
    }

    /// Sends a JoinGroup, which takes until the other members have joined. Permanent refusals stay in the response, for the membership to
    /// handle.
    pub(super) async fn join(&mut self, request: &JoinGroupRequest) -> anyhow::Result<JoinGroupResponse> {
        self.rebalance(JOIN_VERSIONS, request, |response| response.error_code).await
    }

    /// Sends a SyncGroup, which takes until the leader has assigned the partitions. Refusals are handled as in [`Coordinator::join`].
    pub(super) async fn sync(&mut self, request: &SyncGroupRequest) -> anyhow::Result<SyncGroupResponse> {
        self.rebalance(SYNC_VERSIONS, request, |response| response.error_code).await
    }

    /// Sends a heartbeat. Errors: the coordinator's refusal, among others.
    pub(super) async fn heartbeat(&mut self, request: &HeartbeatRequest) -> anyhow::Result<()> {
        let heartbeat = async |coordinator: &BrokerClient| {
            let response = coordinator.call(HEARTBEAT_VERSIONS, request).await?;
            Ok(Refusal::check(response.error_code, None)?)
        };
        self.attempt(heartbeat).await
    }

    /// Leaves the group. Errors: the coordinator's refusal, among others.
    pub(super) async fn leave(&mut self, request: &LeaveGroupRequest) -> anyhow::Result<()> {
        let leave = async |coordinator: &BrokerClient| {
            let response = coordinator.call(LEAVE_VERSIONS, request).await?;
            Ok(Refusal::check(response.error_code, None)?)
        };
        self.attempt(leave).await
    }

    /// Returns true while partitions move between the members of a group of KIP-848. ConsumerGroupDescribe would need rights to the topics
    /// of all members.
    pub(super) async fn is_reconciling(&mut self) -> anyhow::Result<bool> {
        let states = ["Assigning", "Reconciling"].map(StrBytes::from_static_str);
        let (group, request) = (self.group, ListGroupsRequest::default().with_states_filter(states.into()));
        let list = async |coordinator: &BrokerClient| {
            let response = coordinator.call(LIST_VERSIONS, &request).await?;
            Refusal::check(response.error_code, None)?;
            Ok(response.groups.iter().any(|listed| listed.group_id.as_str() == group))
        };
        self.attempt(list).await
    }

    /// Repeats `operation` until it succeeds, at a newly looked up coordinator after each transient error. Errors: a permanent refusal, or
    /// a transient error after the session's timeout.
    pub(super) async fn attempt<T>(
        &mut self,
        mut operation: impl AsyncFnMut(&BrokerClient) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut retry = None;
        loop {
            match self.try_once(&mut operation).await {
                // The timeout begins with the first failure: a request that waits for other members may have waited for minutes before it.
                Err(error) if self.session.is_transient(&error) => {
                    let retry = retry.get_or_insert_with(|| Retry::within(self.session.timeout));
                    if !retry.pause().await {
                        return Err(error);
                    }
                }
                outcome => return outcome,
            }
        }
    }

    /// Sends a request that waits for a rebalance, and repeats it after a transient refusal. Permanent refusals stay in the response.
    async fn rebalance<R: Request>(
        &mut self,
        versions: RangeInclusive<i16>,
        request: &R,
        error_code: impl Fn(&R::Response) -> i16,
    ) -> anyhow::Result<R::Response> {
        let call = async |coordinator: &BrokerClient| {
            let response = coordinator.call_within(REBALANCE_MAX, versions.clone(), request).await?;
            match Refusal::of(error_code(&response), None) {
                Some(refusal) if refusal.is_transient() => Err(refusal.into()),
                _ => Ok(response),
            }
        };
        self.attempt(call).await
    }

    /// Runs `operation` once. The connection is kept only once it has responded: if the future is dropped before that, the outstanding
    /// response would hold up all later requests.
    async fn try_once<T>(
        &mut self,
        operation: &mut impl AsyncFnMut(&BrokerClient) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let outcome = operation(&connection).await;
        let is_transient = outcome.as_ref().is_err_and(|error| self.session.is_transient(error));
        self.connection = (!is_transient).then_some(connection);
        outcome
    }

    async fn connect(&self) -> anyhow::Result<BrokerClient> {
        let endpoint = self.session.coordinator_endpoint(self.group).await?;
        Ok(self.session.cluster.dedicated_connection(&endpoint).await.map_err(ClusterError::from)?)
    }
}
