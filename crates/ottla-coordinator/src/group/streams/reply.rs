//! [`StreamsReply`]: the response to a StreamsGroupHeartbeat.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Instant;

use super::{Endpoints, StreamsGroup, StreamsHeartbeat};
use crate::StreamsConfig;
use crate::group::assigned::JOIN_EPOCH;
use crate::record::{CurrentTasks, InternalTopic, Progress, without_epochs};
use crate::tasks::Tasks;

/// The heartbeat interval of a member that waits for tasks. With Kafka's, a start or a move takes a whole interval longer.
const WAITING_INTERVAL: Duration = Duration::from_millis(500);

/// The response to a [`StreamsHeartbeat`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsReply {
    /// The member's epoch, which is negative if it has left.
    pub member_epoch: i32,
    /// The time until the member's next heartbeat; zero if it has left.
    pub heartbeat_interval: Duration,
    /// The conditions that the member has to know of.
    pub statuses: Vec<StreamsStatus>,
    /// The tasks that the member may run, unless it knows them.
    pub tasks: Option<Tasks>,
    /// The epoch of the group's endpoints.
    pub endpoints_epoch: i32,
    /// The endpoints, unless the member has them.
    pub endpoints: Option<Arc<Endpoints>>,
    /// The internal topics that the caller is to create, with the rights of the member.
    pub missing_topics: Vec<InternalTopic>,
}

/// A condition of a group or a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsStatus {
    /// The condition.
    pub code: StatusCode,
    /// The text for the application's log, which is Kafka's.
    pub detail: String,
}

/// The kinds of [`StreamsStatus`], with Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusCode {
    /// The member's topology is older than the group's.
    StaleTopology = 0,
    /// A source topic does not exist.
    MissingSourceTopics = 1,
    /// Topics that are joined differ in size, or an internal topic has the wrong one.
    IncorrectlyPartitionedTopics = 2,
    /// An internal topic does not exist yet.
    MissingInternalTopics = 3,
    /// A member has asked all to shut down.
    ShutdownApplication = 4,
    /// The assignment is put off.
    AssignmentDelayed = 5,
}

impl StreamsGroup {
    /// The response to the heartbeat of a member that joins or stays. `has_moved` is true if the heartbeat has changed its assignment.
    pub(crate) fn reply(
        &mut self,
        request: &StreamsHeartbeat,
        has_moved: bool,
        config: &StreamsConfig,
        now: Instant,
    ) -> StreamsReply {
        let endpoints = self.endpoints();
        let current = self.current(&request.member_id);

        // A client names its tasks after each failed request, so this also makes up for a response that was lost.
        let assigned = || without_epochs(&current.assigned);
        let is_behind = request.owned.as_ref().is_some_and(|owned| *owned != assigned());
        let is_told = has_moved || is_behind || request.member_epoch == JOIN_EPOCH || !current.revoking.is_empty();

        StreamsReply {
            member_epoch: current.epoch,
            heartbeat_interval: self.heartbeat_interval(&request.member_id, config),
            statuses: self.statuses(&request.member_id, now),
            tasks: is_told.then(assigned),
            endpoints_epoch: endpoints.epoch,
            endpoints: (endpoints.epoch != request.endpoints_epoch).then_some(endpoints),
            missing_topics: self.layout().map(|layout| layout.missing.clone()).unwrap_or_default(),
        }
    }

    /// True if `next` has other tasks than the member may run now.
    pub(crate) fn is_move(&self, member_id: &str, next: &CurrentTasks) -> bool {
        without_epochs(&next.assigned) != without_epochs(&self.current(member_id).assigned)
    }

    /// The interval stays long while the user's topics are wrong, because Kafka Streams gives up on them after two intervals.
    fn heartbeat_interval(&self, member_id: &str, config: &StreamsConfig) -> Duration {
        let is_waiting = match self.layout().and_then(|layout| layout.obstacle.as_ref()) {
            Some(obstacle) => obstacle.code == StatusCode::MissingInternalTopics,
            None => self.is_assignment_stale() || self.current(member_id).progress == Progress::Unreleased,
        };
        if is_waiting { config.heartbeat_interval.min(WAITING_INTERVAL) } else { config.heartbeat_interval }
    }

    fn statuses(&self, member_id: &str, now: Instant) -> Vec<StreamsStatus> {
        let mut statuses = Vec::new();
        let mut add = |code, detail| statuses.push(StreamsStatus { code, detail });

        if let (Some(member), Some(topology)) = (self.recorded.members.get(member_id), &self.own.topology)
            && member.topology_epoch < topology.epoch
        {
            let (own, newest) = (member.topology_epoch, topology.epoch);
            let detail = format!("The member's topology epoch {own} is behind the group's topology epoch {newest}.");
            add(StatusCode::StaleTopology, detail);
        }
        if self.is_assignment_stale() {
            let setting = if self.is_delayed(now) { "initial rebalance delay" } else { "assignment interval" };
            add(StatusCode::AssignmentDelayed, format!("Assignment delayed due to the configured {setting}."));
        }
        if let Some(obstacle) = self.layout().and_then(|layout| layout.obstacle.clone()) {
            add(obstacle.code, obstacle.detail);
        }
        if let Some(member_id) = &self.own.shutdown_by {
            let cause = "encountered a fatal error and requested a shutdown for the entire application";
            add(StatusCode::ShutdownApplication, format!("Streams group member {member_id} {cause}."));
        }
        statuses
    }
}
