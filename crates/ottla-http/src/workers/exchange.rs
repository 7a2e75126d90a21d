//! A take with acknowledgements: ends some jobs and gets the next, with one request to the leader and one write.
//!
//! The consumer that holds most of the jobs fetches the new ones. So a worker's jobs gather in one consumer, whichever
//! takes they began with.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use futures_util::future::{MaybeDone, join_all, maybe_done};
use hyper::StatusCode;
use ottla_client::AcknowledgeType;
use ottla_net::timer;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::sync::oneshot;

use super::hold::{self, Acknowledgement, Handle, NextTake, Order, Pending};
use super::pool::Owner;
use super::verdict::Entry;
use super::{FAILOVER_TIMEOUT, Job, Jobs, Lock, take_from_pool};
use crate::call::Call;
use crate::error::{Error, Result};

/// The time that a take waits for acknowledgements before it fetches, and again once it has jobs, whose locks are
/// running. A leader that hangs then does not hold up the jobs of the others.
const PATIENCE: Duration = Duration::from_secs(2);

/// The outcome of one part of a request.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PartOutcome")]
pub(super) struct Outcome {
    /// The HTTP status that a request of its own would have had.
    status: u16,
    /// Present unless the status is 200.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Error>,
    /// Present after a renewal.
    #[serde(flatten)]
    lock: Option<Lock>,
}

/// The acknowledgements for the jobs of one consumer, each with its place in the request.
struct Group {
    handle: Handle,
    acknowledgements: Vec<(usize, Acknowledgement)>,
}

/// The outcomes of a request's acknowledgements, by their places.
#[derive(Default)]
struct Outcomes {
    known: BTreeMap<usize, Outcome>,
    awaited: Vec<(usize, AcknowledgeType, Confirmation)>,
}

/// The answer of a leader to one acknowledgement, which may still be on its way.
type Confirmation = MaybeDone<oneshot::Receiver<Result<Lock>>>;

/// Applies `entries`, and then takes up to `max` jobs without waiting for one. Each failure is a part of the response.
pub(super) async fn run(call: &Call, owner: Owner, entries: Vec<Entry>, max: usize) -> Jobs {
    let mut outcomes = Outcomes::default();
    let mut groups = group(call, entries, &mut outcomes);
    groups.sort_by_key(|group| (*group.handle.owner == owner, group.acknowledgements.len()));
    let carrier = groups.pop_if(|last| max > 0 && *last.handle.owner == owner);
    for Group { handle, acknowledgements } in groups {
        handle.send(Order::Acknowledge(outcomes.expect(acknowledgements))).await;
    }
    let taken = if max == 0 { Ok(Vec::new()) } else { take(call, owner, carrier, max, &mut outcomes).await };
    let (jobs, take_failure) = match taken {
        Ok(jobs) => (jobs, None),
        Err(error) => (Vec::new(), Some(error.into())),
    };
    outcomes.wait(if jobs.is_empty() { FAILOVER_TIMEOUT + PATIENCE } else { PATIENCE }).await;
    Jobs { jobs, acknowledged: Some(outcomes.finish(call)), take_failure }
}

/// Groups `entries` by their consumers. Those that fail already get their outcomes.
fn group(call: &Call, entries: Vec<Entry>, outcomes: &mut Outcomes) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for (place, entry) in entries.into_iter().enumerate() {
        match Acknowledgement::try_from(entry).and_then(|it| Ok((hold::find(call, it.receipt)?, it))) {
            Ok((handle, acknowledgement)) => {
                match groups.iter_mut().find(|group| group.handle.orders.same_channel(&handle.orders)) {
                    Some(group) => group.acknowledgements.push((place, acknowledgement)),
                    None => groups.push(Group { handle, acknowledgements: vec![(place, acknowledgement)] }),
                }
            }
            Err(error) => drop(outcomes.known.insert(place, error.into())),
        }
    }
    groups
}

/// Takes jobs with the consumer of `carrier`, whose acknowledgements it sends, or else with one from the pool.
async fn take(
    call: &Call,
    owner: Owner,
    carrier: Option<Group>,
    max: usize,
    outcomes: &mut Outcomes,
) -> Result<Vec<Job>> {
    // The acknowledgements for other consumers may free the next jobs of their keys.
    outcomes.wait(PATIENCE).await;
    let (jobs, fetched) = oneshot::channel();
    match carrier {
        Some(Group { handle, acknowledgements }) => {
            handle.send(Order::Take(NextTake { acknowledgements: outcomes.expect(acknowledgements), max, jobs })).await;
        }
        None => drop(jobs),
    }
    let taking = async {
        if let Ok(jobs) = fetched.await {
            return Ok(jobs);
        }
        outcomes.wait(PATIENCE).await;
        take_from_pool(call, owner, max, Duration::ZERO).await
    };
    let timed_out = |_| Error::new(StatusCode::SERVICE_UNAVAILABLE, "the queue's leader has not responded in time");
    timer::timeout(FAILOVER_TIMEOUT, taking).await.map_err(timed_out)?
}

impl Outcomes {
    /// Gives each of `acknowledgements` its way back.
    fn expect(&mut self, acknowledgements: Vec<(usize, Acknowledgement)>) -> Vec<Pending> {
        let pending = |(place, acknowledgement): (usize, Acknowledgement)| {
            let (reply, outcome) = oneshot::channel();
            self.awaited.push((place, acknowledgement.kind, maybe_done(outcome)));
            (acknowledgement, reply)
        };
        acknowledgements.into_iter().map(pending).collect()
    }

    async fn wait(&mut self, limit: Duration) {
        let outcomes = Vec::from_iter(self.awaited.iter_mut().map(|(_, _, outcome)| outcome));
        let _ = timer::timeout(limit, join_all(outcomes)).await;
    }

    /// All outcomes in order. An acknowledgement that has none yet goes on without its request.
    fn finish(mut self, call: &Call) -> Vec<Outcome> {
        for (place, kind, mut awaited) in self.awaited {
            let outcome = match Pin::new(&mut awaited).take_output() {
                Some(Ok(Ok(lock))) => {
                    let lock = (kind == AcknowledgeType::Renew).then_some(lock);
                    Outcome { status: StatusCode::OK.as_u16(), error: None, lock }
                }
                Some(Ok(Err(error))) => error.into(),
                Some(Err(_)) => hold::ended(&call.console).into(),
                None => hold::in_doubt("the job's leader has not responded yet").into(),
            };
            self.known.insert(place, outcome);
        }
        self.known.into_values().collect()
    }
}

impl From<Error> for Outcome {
    fn from(error: Error) -> Outcome {
        Outcome { status: error.status.as_u16(), error: Some(error), lock: None }
    }
}
