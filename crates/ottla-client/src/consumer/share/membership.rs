//! [`Member`]: the heartbeats that keep a consumer in its share group, and the partitions that they bring.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicName};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::PartitionId;
use super::context::{Context, Identity};
use crate::{BrokerClient, ClusterClient, Error, Rejection, Result, Retry, topic_name};

const VERSIONS: RangeInclusive<i16> = 1..=1;

/// The member epochs that join and leave.
const JOIN: i32 = 0;
const LEAVE: i32 = -1;

/// The time to the next heartbeat after a failed one, and while nothing is assigned.
const SHORT_INTERVAL: Duration = Duration::from_millis(500);

/// The timeout of a heartbeat. After it, the coordinator is looked up again.
const HEARTBEAT_MAX: Duration = Duration::from_secs(5);

/// The time that a new member waits for its first partitions.
const ASSIGNMENT_WAIT: Duration = Duration::from_secs(5);

/// The handle of the task that sends a member's heartbeats.
#[derive(Debug)]
pub(super) struct Member {
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct Shared {
    assignment: Mutex<BTreeSet<PartitionId>>,
    /// The permanent error of the last heartbeat. Others do not matter, because leaders do not need the coordinator.
    failure: Mutex<Option<Error>>,
    leave: Notify,
}

/// A member's side of its share group.
#[derive(Debug)]
struct Membership {
    topics: Vec<TopicName>,
    epoch: i32,
    assignment: BTreeSet<PartitionId>,
    coordinator: Option<BrokerClient>,
    due_at: Instant,
}

impl Member {
    /// Joins the group, waits a few seconds for partitions, and starts the task. Errors: [`Error::Join`], or no response.
    pub(super) async fn join(context: &Arc<Context>, topics: &[&str]) -> Result<Member> {
        let mut membership = Membership::new(topics);
        let mut joining = Retry::within(context.cluster.timeout());
        let mut waiting = Retry::within(ASSIGNMENT_WAIT);
        loop {
            match membership.heartbeat(&context.cluster, &context.identity).await {
                Ok(()) if membership.assignment.is_empty() && waiting.pause().await => {}
                Ok(()) => break,
                Err(error) if error.is_retriable() && joining.pause().await => {}
                Err(error) => return Err(error),
            }
        }
        let shared = Arc::new(Shared { assignment: membership.assignment.clone().into(), ..Shared::default() });
        Ok(Member { task: context.scope.spawn(membership.run(context.clone(), shared.clone())), shared })
    }

    /// The partitions that the coordinator has last assigned. Errors: it has rejected the member permanently.
    pub(super) fn assignment(&self) -> Result<BTreeSet<PartitionId>> {
        let failure = self.shared.failure.lock().take();
        failure.map_or_else(|| Ok(self.shared.assignment.lock().clone()), Err)
    }

    /// Has the task leave the group.
    pub(super) fn leave(&self) {
        self.shared.leave.notify_one();
    }

    /// Leaves the group, and waits for that.
    pub(super) async fn close(self) {
        self.leave();
        let _ = self.task.await;
    }
}

impl Membership {
    /// A member that has yet to join.
    fn new(topics: &[&str]) -> Membership {
        let topics = topics.iter().map(|topic| topic_name(topic)).collect();
        Membership { topics, epoch: JOIN, assignment: BTreeSet::new(), coordinator: None, due_at: timer::now() }
    }

    async fn run(mut self, context: Arc<Context>, shared: Arc<Shared>) {
        let Context { cluster, identity, .. } = &*context;
        while timer::timeout(self.due_at.saturating_duration_since(timer::now()), shared.leave.notified())
            .await
            .is_err()
        {
            let outcome = self.heartbeat(cluster, identity).await;
            *shared.failure.lock() = outcome.err().filter(|error| !error.is_retriable());
            shared.assignment.lock().clone_from(&self.assignment);
        }
        shared.assignment.lock().clear();
        self.leave(cluster, identity).await;
    }

    /// Sends one heartbeat. A member that the group has dropped joins again with the next. Errors: [`Error::Join`], or no response.
    async fn heartbeat(&mut self, cluster: &ClusterClient, identity: &Identity) -> Result<()> {
        let response = self.send(cluster, identity, self.epoch).await;
        self.due_at = timer::now() + SHORT_INTERVAL;
        self.on_response(response?).map_err(|source| Error::Join { group: identity.group_id.to_string(), source })
    }

    /// Leaves the group, also across a failover of its coordinator. If that fails, the member's session times out.
    async fn leave(mut self, cluster: &ClusterClient, identity: &Identity) {
        let mut retry = Retry::within(cluster.timeout());
        loop {
            let response = self.send(cluster, identity, LEAVE).await;
            let outcome = response.and_then(|response| Ok(self.on_response(response)?));
            if !outcome.is_err_and(|error| error.is_retriable()) || !retry.pause().await {
                return;
            }
        }
    }

    /// Every heartbeat names the topics. That makes the coordinator repeat the assignment, so a lost response does no harm.
    async fn send(
        &mut self,
        cluster: &ClusterClient,
        identity: &Identity,
        epoch: i32,
    ) -> Result<ShareGroupHeartbeatResponse> {
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(identity.group_id.clone())
            .with_member_id(identity.member_id.clone())
            .with_member_epoch(epoch)
            .with_subscribed_topic_names((epoch != LEAVE).then(|| self.topics.clone()));
        let known = self.coordinator.take().filter(|coordinator| !coordinator.is_closed());
        let exchange = async {
            let coordinator = match known {
                Some(coordinator) => coordinator,
                None => {
                    let endpoint = cluster.coordinator(identity.group_id.as_str(), Duration::ZERO).await?;
                    cluster.dedicated_connection(&endpoint).await?
                }
            };
            Ok::<_, Error>((coordinator.call(VERSIONS, &request).await?, coordinator))
        };
        let timed_out = |_| Error::TimedOut { awaited: "the group's coordinator" };
        let (response, coordinator) = timer::timeout(HEARTBEAT_MAX, exchange).await.map_err(timed_out)??;
        self.coordinator = Some(coordinator);
        Ok(response)
    }

    fn on_response(&mut self, response: ShareGroupHeartbeatResponse) -> Result<(), Rejection> {
        if let Some(rejection) = Rejection::of(response.error_code, response.error_message.as_ref()) {
            // A group without members may have been deleted, and a join creates it again.
            let is_dropped = matches!(
                rejection.code(),
                Some(ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch | ErrorCode::GroupIdNotFound)
            );
            if is_dropped && self.epoch != JOIN {
                (self.epoch, self.due_at) = (JOIN, timer::now());
                return Ok(());
            }
            self.coordinator = None;
            return Err(rejection);
        }
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.iter();
            self.assignment =
                topics.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index))).collect();
        }
        if !self.assignment.is_empty() {
            self.due_at =
                timer::now() + Duration::from_millis(response.heartbeat_interval_ms.max(1).unsigned_abs().into());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::Uuid;
    use ottla_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};

    use super::*;

    fn refusal(code: ErrorCode) -> ShareGroupHeartbeatResponse {
        ShareGroupHeartbeatResponse::default().with_error_code(code.code())
    }

    #[tokio::test(start_paused = true)]
    async fn a_dropped_member_keeps_its_partitions_and_joins_again_at_once() {
        let mut membership = Membership::new(&["jobs"]);
        let topic = TopicPartitions::default().with_topic_id(Uuid::from_u128(7)).with_partitions(vec![0, 2]);
        let joined = ShareGroupHeartbeatResponse::default()
            .with_member_epoch(4)
            .with_heartbeat_interval_ms(5000)
            .with_assignment(Some(Assignment::default().with_topic_partitions(vec![topic])));
        membership.on_response(joined).unwrap();
        assert_eq!((membership.epoch, membership.due_at), (4, timer::now() + Duration::from_secs(5)));

        membership.on_response(refusal(ErrorCode::FencedMemberEpoch)).unwrap();
        assert_eq!((membership.epoch, membership.due_at, membership.assignment.len()), (JOIN, timer::now(), 2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_join_to_a_group_of_another_type_fails() {
        let rejection = Membership::new(&["jobs"]).on_response(refusal(ErrorCode::GroupIdNotFound)).unwrap_err();
        assert!(!rejection.is_retriable());
    }
}
