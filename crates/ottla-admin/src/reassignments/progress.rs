//! [`Progress`]: measures moves while they are in progress, and detects their end.

use std::time::Duration;

use ottla_net::timer::{self, Instant};

use super::sizes::Sizes;
use super::{Move, Partition, Topology};
use crate::{Admin, TopicPartition};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The time between two measurements, each of which queries every broker. It doubles from the minimum to the maximum.
const MEASURE_INTERVAL_MIN: Duration = Duration::from_secs(2);
const MEASURE_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// The time in which a reassignment reaches the metadata of every broker. Only then does its absence mean that it was cancelled.
const PROPAGATION_TIME: Duration = Duration::from_secs(10);

/// The state of moves that are in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The number of moves that have reached their target.
    pub completed: usize,
    /// The number of moves that the controller accepted.
    pub total: usize,
    /// The bytes that remain to be copied.
    pub remaining_bytes: u64,
    /// The forecast for the remaining moves.
    pub outlook: Outlook,
}

/// The forecast for moves that are in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outlook {
    /// The moves take about this long at the current rate.
    Remaining(Duration),
    /// A move cannot complete while a broker is down.
    Blocked {
        /// The partition of the move.
        partition: TopicPartition,
        /// The broker that is down.
        broker: i32,
    },
    /// The remaining bytes are not decreasing. Producers may be writing faster than the throttle allows the new replicas to fetch.
    Stalled,
    /// It is too early for a forecast.
    Unknown,
}

/// Compares moves with successive topologies.
pub(super) struct Tracker<'a> {
    moves: Vec<&'a Move>,
    started_at: Instant,
    measure_at: Instant,
    interval: Duration,
    /// The time and the remaining bytes of the last measurement.
    previous: Option<(Instant, u64)>,
}

impl<'a> Tracker<'a> {
    pub(super) fn new(moves: Vec<&'a Move>) -> Tracker<'a> {
        let now = timer::now();
        Tracker { moves, started_at: now, measure_at: now, interval: MEASURE_INTERVAL_MIN, previous: None }
    }

    /// Once no move is in progress, returns the number of those that ended on other replicas than planned.
    pub(super) fn check_done(&self, topology: &Topology) -> Option<usize> {
        let is_moving = self.states(topology).any(|(_, state)| state.moving_to.is_some());
        let superseded = self.states(topology).filter(|(moving, state)| state.replicas != moving.to).count();
        (!is_moving && (superseded == 0 || timer::now() >= self.started_at + PROPAGATION_TIME)).then_some(superseded)
    }

    /// Measures the progress if that is due. The first measurement is only the baseline of the next.
    pub(super) async fn measure(&mut self, admin: &Admin, topology: &Topology) -> Option<Progress> {
        let now = timer::now();
        if now < self.measure_at || self.states(topology).all(|(_, state)| state.moving_to.is_none()) {
            return None;
        }
        let sizes = Sizes::fetch(admin, topology).await;
        (self.measure_at, self.interval) = (now + self.interval, (self.interval * 2).min(MEASURE_INTERVAL_MAX));

        let (active, ended): (Vec<_>, Vec<_>) = self.states(topology).partition(|(_, state)| state.moving_to.is_some());
        let remaining_bytes = active.iter().map(|(moving, _)| sizes.remaining(moving)).sum();
        let completed = ended.iter().filter(|(moving, state)| state.replicas == moving.to).count();
        let blocked = active.iter().find_map(|(moving, state)| blocked(topology, moving, state));
        let (then, before) = self.previous.replace((now, remaining_bytes))?;
        let outlook = blocked.unwrap_or_else(|| extrapolate(before, remaining_bytes, now - then));
        Some(Progress { completed, total: self.moves.len(), remaining_bytes, outlook })
    }

    /// Each move with the state of its partition. A deleted topic has nothing left to move.
    fn states<'s>(&'s self, topology: &'s Topology) -> impl Iterator<Item = (&'s Move, &'s Partition)> {
        self.moves.iter().filter_map(|moving| Some((*moving, topology.partitions.get(&moving.partition)?)))
    }
}

fn blocked(topology: &Topology, moving: &Move, state: &Partition) -> Option<Outlook> {
    let needed = if state.leader.is_some() { &moving.to } else { &moving.from };
    let broker = *needed.iter().find(|id| !topology.is_running(**id))?;
    Some(Outlook::Blocked { partition: moving.partition.clone(), broker })
}

/// The forecast if the remaining bytes went from `before` to `after` within `elapsed`.
fn extrapolate(before: u64, after: u64, elapsed: Duration) -> Outlook {
    if after < before {
        let seconds = elapsed.as_secs_f64() * after as f64 / (before - after) as f64;
        Outlook::Remaining(Duration::from_secs(seconds.ceil() as u64))
    } else if elapsed >= MEASURE_INTERVAL_MAX {
        Outlook::Stalled
    } else {
        Outlook::Unknown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_missing_reassignment_counts_as_superseded_only_after_it_had_time_to_propagate() {
        let partition = TopicPartition::new("t", 0);
        let topology = |replica, moving_to| {
            let state = Partition {
                replicas: vec![replica],
                moving_to,
                in_sync_replicas: vec![replica],
                leader: Some(replica),
            };
            Topology { partitions: [(partition.clone(), state)].into(), ..Topology::default() }
        };
        let moving = topology(1, None).move_to(&partition, vec![2]).unwrap();
        let tracker = Tracker::new(vec![&moving]);
        assert_eq!(tracker.check_done(&topology(2, None)), Some(0));
        assert_eq!(tracker.check_done(&Topology::default()), Some(0), "the topic was deleted");
        assert_eq!(tracker.check_done(&topology(1, None)), None);
        tokio::time::advance(PROPAGATION_TIME).await;
        assert_eq!(tracker.check_done(&topology(1, Some(vec![2]))), None);
        assert_eq!(tracker.check_done(&topology(1, None)), Some(1));
    }

    #[test]
    fn the_forecast_follows_the_rate_of_the_last_interval() {
        assert_eq!(extrapolate(500, 400, Duration::from_secs(2)), Outlook::Remaining(Duration::from_secs(8)));
        assert_eq!(extrapolate(500, 500, Duration::from_secs(2)), Outlook::Unknown);
        assert_eq!(extrapolate(500, 600, MEASURE_INTERVAL_MAX), Outlook::Stalled);
    }
}
