//! [`Election`]: chooses one of several processes, with a classic group that reads no topic.

use std::time::Duration;

use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_protocol::messages::leave_group_request::MemberIdentity;
use ottla_protocol::messages::{HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, StrBytes, SyncGroupRequest};

use super::coordinator::GroupCoordinator;
use crate::{ClusterClient, Error, Rejection, Result, group_id};

/// The protocol type and the name of the only protocol. A group of consumers rejects such a member.
const PROTOCOL: StrBytes = StrBytes::from_static_str("election");

/// The longest time between two heartbeats, and so until a member notices that another has left.
const HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// A candidate. The winner is the group's leader, which a coordinator replaces only when it leaves or its session times out.
///
/// A winner that is paused learns too late that it has been replaced, so its work must be fenced, as that of a
/// [`TransactionalProducer`](crate::TransactionalProducer) is. There is no background task: one of the methods has to run at all times. Any
/// of their futures may be dropped; [`leave`](Self::leave) should follow.
#[derive(Debug)]
pub struct Election<'a> {
    cluster: &'a ClusterClient,
    group: &'a str,
    session_timeout: Duration,
    coordinator: GroupCoordinator<'a>,
    /// Empty until the coordinator has assigned one, and after it has removed this member.
    member_id: StrBytes,
    generation_id: i32,
}

impl<'a> Election<'a> {
    /// A candidate that has yet to [`join`](Self::join). The others replace it once it has been silent for `session_timeout`.
    pub fn new(cluster: &'a ClusterClient, group: &'a str, session_timeout: Duration) -> Election<'a> {
        let coordinator = GroupCoordinator::new(cluster, group);
        Election { cluster, group, session_timeout, coordinator, member_id: StrBytes::default(), generation_id: -1 }
    }

    /// Joins or rejoins the group. Returns true if this member has won.
    pub async fn join(&mut self) -> Result<bool> {
        loop {
            // Each of the two requests may wait for a silent member.
            let joined = timer::timeout(2 * self.session_timeout + self.cluster.timeout(), self.join_once()).await;
            match joined.map_err(|_| Error::TimedOut { awaited: "the group's coordinator" })? {
                Err(error) => self.on_error(error)?,
                joined => return joined,
            }
        }
    }

    /// Sends heartbeats until the group changes. The member then has to [`join`](Self::join) again.
    pub async fn await_rebalance(&mut self) -> Result<()> {
        let request = HeartbeatRequest::default()
            .with_group_id(group_id(self.group))
            .with_generation_id(self.generation_id)
            .with_member_id(self.member_id.clone());
        loop {
            timer::sleep(HEARTBEAT_INTERVAL_MAX.min(self.session_timeout / 3)).await;
            if let Err(error) = self.coordinator.heartbeat(&request).await {
                return self.on_error(error);
            }
        }
    }

    /// Keeps the winner in the group while others come and go. Returns when it is no longer the winner.
    pub async fn await_defeat(&mut self) -> Result<()> {
        loop {
            self.await_rebalance().await?;
            if self.member_id.is_empty() || !self.join().await? {
                return Ok(());
            }
        }
    }

    /// Leaves the group. An error is ignored: the coordinator then removes the member when its session times out.
    pub async fn leave(mut self) {
        if !self.member_id.is_empty() {
            let member = MemberIdentity::default().with_member_id(self.member_id);
            let request = LeaveGroupRequest::default().with_group_id(group_id(self.group)).with_members(vec![member]);
            let _ = self.coordinator.leave(&request).await;
        }
    }

    async fn join_once(&mut self) -> Result<bool> {
        let timeout_ms = i32::try_from(self.session_timeout.as_millis()).unwrap_or(i32::MAX);
        let join = JoinGroupRequest::default()
            .with_group_id(group_id(self.group))
            .with_session_timeout_ms(timeout_ms)
            .with_rebalance_timeout_ms(timeout_ms)
            .with_member_id(self.member_id.clone())
            .with_protocol_type(PROTOCOL)
            .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(PROTOCOL)]);
        let joined = self.coordinator.join(&join).await?;
        if !joined.member_id.is_empty() {
            self.member_id = joined.member_id;
        }
        Rejection::check(joined.error_code, None)?;
        self.generation_id = joined.generation_id;
        let sync = SyncGroupRequest::default()
            .with_group_id(group_id(self.group))
            .with_generation_id(self.generation_id)
            .with_member_id(self.member_id.clone())
            .with_protocol_type(Some(PROTOCOL))
            .with_protocol_name(Some(PROTOCOL));
        Rejection::check(self.coordinator.sync(&sync).await?.error_code, None)?;
        Ok(joined.leader == self.member_id)
    }

    /// Errors: `error`, unless rejoining resolves it.
    fn on_error(&mut self, error: Error) -> Result<()> {
        match (error.code(), error) {
            (Some(ErrorCode::MemberIdRequired | ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration), _) => {}
            (Some(ErrorCode::UnknownMemberId), _) => self.member_id = StrBytes::default(),
            (_, Error::Rejected(source)) => return Err(Error::Join { group: self.group.to_owned(), source }),
            (_, other) => return Err(other),
        }
        Ok(())
    }
}
