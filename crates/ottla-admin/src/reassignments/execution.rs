//! [`Execution`]: starts moves, tracks them, and cleans up after them.

use std::collections::BTreeSet;

use ottla_net::timer;
use ottla_protocol::ErrorCode;

use super::progress::{POLL_INTERVAL, Tracker};
use super::throttle::Throttle;
use super::{BATCH_LEN, Error, Goal, Move, Outcomes, Plan, Progress, ThrottleRemoval, Topology};
use crate::elections::ElectionType;
use crate::{Admin, Result, TopicPartition};

/// Moves that the cluster is executing. Call [`Execution::wait`], then [`Execution::finish`].
///
/// Dropping it cancels nothing. The moves continue, and their throttle remains until another execution finishes.
pub struct Execution<'a> {
    admin: &'a Admin,
    on_event: Box<dyn FnMut(Event) + Send + 'a>,
    moves: Vec<Move>,
    outcomes: Outcomes,
    throttle: Option<Throttle>,
    /// The number of moves that ended on other replicas than planned.
    superseded: usize,
    /// The partitions that get a preferred leader election at the end.
    to_elect: Vec<TopicPartition>,
}

/// A step of an [`Execution`] that an operator should see.
#[derive(Debug)]
pub enum Event {
    /// The broker with this id was cordoned before its drain.
    Cordoned(i32),
    /// A broker could not be cordoned. It is drained anyway, but new topics may use it again.
    NotCordoned {
        /// The broker's id.
        broker: i32,
        /// The error of the request; `None` if the broker is not running.
        error: Option<crate::Error>,
    },
    /// The periodic report while moves are in progress.
    Progress(Progress),
    /// Throttles were removed after the last move.
    ThrottleRemoved(ThrottleRemoval),
    /// This many partitions keep their current leader, because the preferred one is not in the ISR.
    PreferredLeadersUnavailable(usize),
}

impl Admin {
    /// Starts the moves of `plan`, after cordoning the brokers that it drains. `throttle` limits the replication traffic of each broker, in
    /// bytes per second.
    pub async fn start_plan<'a>(
        &'a self,
        plan: Plan,
        throttle: Option<u64>,
        mut on_event: impl FnMut(Event) + Send + 'a,
    ) -> Result<Execution<'a>> {
        let Plan { moves, goal, topology, .. } = plan;
        for (&id, broker) in &topology.brokers {
            match broker.is_running {
                _ if !goal.drains(id) || broker.is_cordoned == Some(true) => {}
                false => on_event(Event::NotCordoned { broker: id, error: None }),
                true => match self.cordon(id).await {
                    Ok(()) => on_event(Event::Cordoned(id)),
                    Err(error) => on_event(Event::NotCordoned { broker: id, error: Some(error) }),
                },
            }
        }
        let execution = Execution::start(self, &topology, moves, throttle, Box::new(on_event)).await?;
        Ok(Execution { to_elect: affected_partitions(&topology, &goal), ..execution })
    }

    /// Starts moves to the given replicas. Unlike [`Admin::start_plan`], this cordons no brokers and elects no leaders.
    pub async fn start_moves<'a>(
        &'a self,
        targets: Vec<(TopicPartition, Vec<i32>)>,
        throttle: Option<u64>,
        on_event: impl FnMut(Event) + Send + 'a,
    ) -> Result<Execution<'a>> {
        let topology = self.topology().await?;
        let moves =
            targets.into_iter().map(|(partition, to)| topology.move_to(&partition, to)).collect::<Result<_, _>>()?;
        Execution::start(self, &topology, moves, throttle, Box::new(on_event)).await
    }
}

impl<'a> Execution<'a> {
    /// The controller's verdict on each move. A rejected move does not stop the others.
    pub fn outcomes(&self) -> &Outcomes {
        &self.outcomes
    }

    /// Waits, without a timeout, until no accepted move is in progress. Can be cancelled, and called again after an error.
    pub async fn wait(&mut self) -> Result<()> {
        let mut tracker = Tracker::new(accepted(&self.moves, &self.outcomes));
        loop {
            let topology = self.admin.topology().await?;
            if let Some(superseded) = tracker.check_done(&topology) {
                self.superseded = superseded;
                return Ok(());
            }
            if let Some(throttle) = &mut self.throttle {
                throttle.apply_to_returned_brokers(self.admin, &topology).await?;
            }
            if let Some(progress) = tracker.measure(self.admin, &topology).await {
                (self.on_event)(Event::Progress(progress));
            }
            timer::sleep(POLL_INTERVAL).await;
        }
    }

    /// Removes the throttles that are no longer needed. If all moves of a plan were accepted, also elects the preferred leaders, which
    /// would otherwise wait for the controller's next imbalance check. Errors: [`Error::Superseded`].
    pub async fn finish(mut self) -> Result<Outcomes> {
        let throttled = if self.throttle.is_some() { &self.moves[..] } else { &[] };
        if let Some(removal) = self.admin.remove_unused_throttles(throttled).await? {
            (self.on_event)(Event::ThrottleRemoved(removal));
        }
        if self.superseded > 0 {
            return Err(Error::Superseded(self.superseded).into());
        }
        if self.outcomes.iter().all(|(_, rejection)| rejection.is_none())
            && let unavailable @ 1.. = elect_preferred_leaders(self.admin, &self.to_elect).await?
        {
            (self.on_event)(Event::PreferredLeadersUnavailable(unavailable));
        }
        Ok(self.outcomes)
    }

    async fn start(
        admin: &'a Admin,
        topology: &Topology,
        moves: Vec<Move>,
        throttle: Option<u64>,
        on_event: Box<dyn FnMut(Event) + Send + 'a>,
    ) -> Result<Execution<'a>> {
        let throttle = match throttle {
            Some(rate) => Some(Throttle::set(admin, topology, &moves, rate).await?),
            None => None,
        };
        // Those in progress are sent too, which takes them over from automatic balancing.
        let targets = Vec::from_iter(moves.iter().map(|it| (it.partition.clone(), Some(it.to.clone()))));
        let mut outcomes = Outcomes::new();
        for batch in targets.chunks(BATCH_LEN) {
            outcomes.extend(admin.alter_reassignments(batch).await?);
        }
        Ok(Execution { admin, on_event, moves, outcomes, throttle, superseded: 0, to_elect: Vec::new() })
    }
}

fn affected_partitions(topology: &Topology, goal: &Goal) -> Vec<TopicPartition> {
    let affected =
        topology.partitions.iter().filter(|(partition, state)| goal.affects(partition, &state.all_replicas()));
    affected.map(|(partition, _)| partition.clone()).collect()
}

fn accepted<'a>(moves: &'a [Move], outcomes: &Outcomes) -> Vec<&'a Move> {
    let rejected: BTreeSet<_> =
        outcomes.iter().filter(|(_, rejection)| rejection.is_some()).map(|(it, _)| it).collect();
    moves.iter().filter(|moving| !rejected.contains(&moving.partition)).collect()
}

/// Returns the number of partitions whose preferred leader is not available.
async fn elect_preferred_leaders(admin: &Admin, partitions: &[TopicPartition]) -> Result<usize> {
    let mut unavailable = 0;
    for batch in partitions.chunks(BATCH_LEN) {
        let outcomes = admin.elect_leaders(ElectionType::Preferred, Some(batch)).await?;
        let codes = outcomes.iter().filter_map(|(_, outcome)| outcome.rejection()?.code());
        unavailable += codes.filter(|code| *code == ErrorCode::PreferredLeaderNotAvailable).count();
    }
    Ok(unavailable)
}
