//! [`GroupCoordinator`]: a client of the group's current coordinator, on a connection that only this member uses.

use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_protocol::consumer::Partitions;
use ottla_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, ListGroupsRequest, StrBytes,
    SyncGroupRequest, SyncGroupResponse,
};
use ottla_protocol::{ErrorCode, Request};

use crate::group_offsets::{self, ByPartition, Identity};
use crate::offsets::EpochOffset;
use crate::{BrokerClient, ClusterClient, Error, Rejection, Result, Retry};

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

/// The broker that a member's requests go to. After a transient error, each request is retried at a newly looked up coordinator until the
/// client's timeout.
#[derive(Debug)]
pub(super) struct GroupCoordinator<'a> {
    cluster: &'a ClusterClient,
    group: &'a str,
    /// `None` if the coordinator has to be looked up first.
    connection: Option<BrokerClient>,
}

impl<'a> GroupCoordinator<'a> {
    /// The coordinator of `group`, which is looked up with the first request.
    pub(super) fn new(cluster: &'a ClusterClient, group: &'a str) -> GroupCoordinator<'a> {
        GroupCoordinator { cluster, group, connection: None }
    }

    /// Moves the connection to a new client of the same coordinator.
    pub(super) fn take(&mut self) -> GroupCoordinator<'a> {
        GroupCoordinator { connection: self.connection.take(), ..*self }
    }

    /// Sends a JoinGroup, which waits until the other members have joined.
    pub(super) async fn join(&mut self, request: &JoinGroupRequest) -> Result<JoinGroupResponse> {
        self.call(REBALANCE_MAX, JOIN_VERSIONS, request, |response| response.error_code).await
    }

    /// Sends a SyncGroup, which waits until the leader has assigned the partitions.
    pub(super) async fn sync(&mut self, request: &SyncGroupRequest) -> Result<SyncGroupResponse> {
        self.call(REBALANCE_MAX, SYNC_VERSIONS, request, |response| response.error_code).await
    }

    /// Sends a heartbeat. Errors: the coordinator's rejection, among others.
    pub(super) async fn heartbeat(&mut self, request: &HeartbeatRequest) -> Result<()> {
        let response = self.call(self.cluster.timeout(), HEARTBEAT_VERSIONS, request, |it| it.error_code).await?;
        Ok(Rejection::check(response.error_code, None)?)
    }

    /// Leaves the group. Errors: the coordinator's rejection, among others.
    pub(super) async fn leave(&mut self, request: &LeaveGroupRequest) -> Result<()> {
        let response = self.call(self.cluster.timeout(), LEAVE_VERSIONS, request, |it| it.error_code).await?;
        Ok(Rejection::check(response.error_code, None)?)
    }

    /// Returns true while partitions move between the members of a group of KIP-848. ConsumerGroupDescribe would need rights to the topics
    /// of all members.
    pub(super) async fn is_reconciling(&mut self) -> Result<bool> {
        let states = ["Assigning", "Reconciling"].map(StrBytes::from_static_str);
        let request = ListGroupsRequest::default().with_states_filter(states.into());
        let response = self.call(self.cluster.timeout(), LIST_VERSIONS, &request, |it| it.error_code).await?;
        Rejection::check(response.error_code, None)?;
        Ok(response.groups.iter().any(|listed| listed.group_id.as_str() == self.group))
    }

    /// Fetches the committed offsets of `partitions`; `None` while a transaction has pending offsets for them.
    pub(super) async fn stable_offsets(&mut self, partitions: &Partitions) -> Result<Option<ByPartition<EpochOffset>>> {
        let group = self.group;
        let fetch = |coordinator: BrokerClient| async move {
            match group_offsets::fetch(&coordinator, group, Some(partitions)).await {
                Err(error) if error.code() == Some(ErrorCode::UnstableOffsetCommit) => Ok(None),
                fetched => fetched.map(Some),
            }
        };
        self.retrying(fetch).await
    }

    /// Commits `offsets`. Errors: the coordinator's rejection, among others.
    pub(super) async fn commit(&mut self, identity: &Identity, offsets: &ByPartition<EpochOffset>) -> Result<()> {
        let group = self.group;
        self.retrying(|coordinator| async move { group_offsets::commit(&coordinator, group, identity, offsets).await })
            .await
    }

    /// Sends `request`. A permanent rejection stays in the response.
    async fn call<R: Request>(
        &mut self,
        within: Duration,
        versions: RangeInclusive<i16>,
        request: &R,
        error_code: fn(&R::Response) -> i16,
    ) -> Result<R::Response> {
        let versions = &versions;
        let call = |coordinator: BrokerClient| async move {
            let response = coordinator.call_within(within, versions.clone(), request).await?;
            match Rejection::of(error_code(&response), None) {
                Some(rejection) if rejection.is_transient() => Err(rejection.into()),
                _ => Ok(response),
            }
        };
        self.retrying(call).await
    }

    async fn retrying<T, F: Future<Output = Result<T>>>(&mut self, operation: impl Fn(BrokerClient) -> F) -> Result<T> {
        let mut retry = None;
        loop {
            let error = match self.attempt(&operation).await {
                Err(error) if error.is_transient() => error,
                outcome => return outcome,
            };
            // The timeout begins with the first failure: a request that waits for other members may have waited for minutes before it.
            if !retry.get_or_insert_with(|| Retry::within(self.cluster.timeout())).pause().await {
                return Err(error);
            }
        }
    }

    /// Runs `operation` once. The connection is kept only once it has responded: if the future is dropped before that, the outstanding
    /// response would hold up all later requests.
    async fn attempt<T, F: Future<Output = Result<T>>>(&mut self, operation: &impl Fn(BrokerClient) -> F) -> Result<T> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let endpoint = self.cluster.coordinator(self.group, self.cluster.timeout()).await?;
                self.cluster.dedicated_connection(&endpoint).await?
            }
        };
        let outcome = operation(connection.clone()).await;
        self.connection = (!outcome.as_ref().is_err_and(Error::is_transient)).then_some(connection);
        outcome
    }
}
