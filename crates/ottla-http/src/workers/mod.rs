//! Takes, acknowledges and renews jobs for workers that have only HTTP.
//!
//! A node keeps nothing that a job depends on. The queue's leader holds the lock for the user's take, and a receipt (`receipt.rs`) names
//! that, so any node serves it, and none ends it by its restart.
//!
//! - `exchange.rs`: one step at the leaders, through a client of `clients.rs`.
//! - `verdict.rs`: the forms of verdicts, and the routes for single ones.

mod clients;
mod exchange;
mod receipt;
mod verdict;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use hyper::StatusCode;
use ottla_admin::queues::{self, QueueName, poll_pause};
use ottla_client::{AcquiredRecord, Exchanged};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::worker::{NAME_BYTES_MAX, VERDICTS_MAX, VerdictKind, user_hash};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::clients::JobClients;
use self::clients::Queues;
use self::receipt::Receipt;
pub(crate) use self::verdict::{Accept, Defer, Reject, Release, Renew, accept, defer, reject, release, renew};
use self::verdict::{Acknowledgement, Entry};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::records::json::RecordJson;
use crate::records::query;

/// The most jobs of a take.
const JOBS_MAX: usize = 100;

/// The most topics of a take.
const TOPICS_MAX: usize = 100;

/// The jobs to take.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Take {
    /// The share group. By default it has the topic's name. With a group, the path may name several topics, separated by commas.
    group: Option<String>,
    /// The most jobs: 1 by default, 100 at most. With acknowledgements or an id it may be 0.
    max: Option<usize>,
    /// The seconds to wait if there is no job: 0 by default, 60 at most. A take with acknowledgements does not wait.
    wait: Option<f64>,
    /// Up to 200 bytes that no other take of the user has. A take with the same id returns the jobs that this one still holds.
    id: Option<String>,
    /// The name under which the worker is listed, of up to 200 bytes.
    worker: Option<String>,
}

/// The optional body of a take.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Acknowledgements {
    /// Up to 1,000 acknowledgements, which are applied before the take.
    acknowledge: Option<Vec<Entry>>,
}

/// The jobs of a take.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Jobs {
    /// Empty if there was none. That may be before `wait` is over.
    jobs: Vec<Job>,
    /// The outcomes of the request's acknowledgements, in their order.
    #[serde(skip_serializing_if = "Option::is_none")]
    acknowledged: Option<Vec<Outcome>>,
    /// Present if a take with acknowledgements has failed. The status is still 200, because they may have been stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    take_failure: Option<Outcome>,
}

/// A job, which belongs to its taker until it is acknowledged or its lock ends.
#[derive(Serialize, JsonSchema)]
struct Job {
    /// `TOPIC:PARTITION:OFFSET`, the same in each attempt.
    id: String,
    /// Names this delivery when it is acknowledged or renewed. It is valid on any node, for the same user.
    #[schemars(with = "String")]
    receipt: Receipt,
    /// The number of this delivery, beginning with 1.
    attempt: u16,
    /// The number of the job's last attempt.
    attempts_max: u16,
    /// True if the job is running out of attempts, and its last worker has vanished. Take no other job until it has ended, so that a job
    /// which crashes the worker does not use up the attempts of healthy ones.
    isolate: bool,
    /// The id of the job's topic. A topic that is deleted and created again has the same offsets, but another id.
    topic_id: String,
    #[serde(flatten)]
    lock: Lock,
    #[serde(flatten)]
    record: RecordJson,
}

/// The lock on a job. It began a moment before the response, so renew it well before its end.
#[derive(Clone, Copy, Serialize, JsonSchema)]
pub(crate) struct Lock {
    /// Its end, in milliseconds since 1970.
    locked_until: i64,
    /// Its duration in milliseconds.
    lock_ms: i64,
}

/// The outcome of one part of a request.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PartOutcome")]
struct Outcome {
    /// The HTTP status that a request of its own would have had.
    status: u16,
    /// Present unless the status is 200.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Error>,
    /// Present after a renewal.
    #[serde(flatten)]
    lock: Option<Lock>,
    /// Present if only the beginning of a result is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    result_truncated: Option<bool>,
}

/// A take that has passed its checks.
struct Taker<'a> {
    call: &'a Call,
    queues: Queues,
    take: ottla_client::Take,
    name: Option<String>,
}

pub(crate) async fn take(call: Call) -> Result<Jobs> {
    let Acknowledgements { acknowledge } = call.json()?;
    let take: Take = call.query()?;
    let wait = query::wait(take.wait)?;
    let count = acknowledge.as_ref().map_or(0, Vec::len);
    if count > VERDICTS_MAX {
        return Err(Error::invalid(format_args!("a take has at most {VERDICTS_MAX} acknowledgements")));
    }

    let mut taker = Taker::new(&call, take, count > 0)?;
    match acknowledge {
        // Boxed, so that the takes that wait do not carry its state.
        Some(entries) if count > 0 => Ok(Box::pin(taker.acknowledge_and_take(entries)).await),
        none => Ok(Jobs { jobs: taker.take(wait).await?, acknowledged: none.map(|_| Vec::new()), take_failure: None }),
    }
}

impl Taker<'_> {
    fn new(call: &Call, Take { group, max, id, worker, .. }: Take, acknowledges: bool) -> Result<Taker<'_>> {
        let least = usize::from(!acknowledges && id.is_none());
        let count = Some(max.unwrap_or(1)).filter(|max| (least..=JOBS_MAX).contains(max));
        let count = count.ok_or_else(|| Error::invalid(format_args!("max must be {least} to {JOBS_MAX}")))?;
        if id.iter().chain(&worker).any(|text| text.len() > NAME_BYTES_MAX) {
            return Err(Error::invalid(format_args!("id and worker have at most {NAME_BYTES_MAX} bytes")));
        }

        let mut topics = Vec::from_iter(call.param("topic").split(',').map(str::to_owned));
        topics.sort_unstable();
        topics.dedup();
        let group = match (group, &topics[..]) {
            (Some(group), _) if topics.len() <= TOPICS_MAX => group,
            (None, [topic]) => topic.clone(),
            _ => {
                return Err(Error::invalid(format_args!(
                    "a take of several topics needs a group, and has at most {TOPICS_MAX}"
                )));
            }
        };

        let random = || call.console.seams.scope.entropy().next_u64();
        let number = id.as_ref().map_or_else(random, |id| ottla_base::fnv1a(id.bytes()));
        let take = ottla_client::Take { number, is_repeatable: id.is_some(), count, leader: None };
        Ok(Taker { call, queues: (group, topics), take, name: worker })
    }

    /// Takes jobs, and waits up to `wait` for the first.
    async fn take(&mut self, wait: Duration) -> Result<Vec<Job>> {
        let (call, deadline) = (self.call, timer::now() + wait);
        let client = clients::of(call, &self.queues);
        let mut place = None;
        for idle_turns in 0.. {
            let taken =
                exchange::spawn(call, client.clone(), Vec::new(), Some(self.take.clone()), self.name.clone()).await?;
            let jobs = self.jobs_of(taken)?;
            let left = deadline.saturating_duration_since(timer::now());
            if !jobs.is_empty() || left.is_zero() || self.take.count == 0 {
                return Ok(jobs);
            }

            if place.is_none() {
                place = Some(call.console.waits.begin(call.param("topic"))?);
            }
            // A queue may seem to have jobs for a while, as during a rebuild of its index.
            let waiting = async {
                if idle_turns > 2 {
                    timer::sleep(poll_pause(Duration::from_millis(idle_turns))).await;
                }
                client.wait_for_jobs().await
            };
            self.take.leader = tokio::select! {
                biased;
                () = call.console.seams.scope.stopping() => return Err(exchange::shutting_down()),
                leader = waiting => leader,
                () = timer::sleep(left) => break,
            };
            call.check_session()?;
        }
        Ok(Vec::new())
    }

    /// Applies `entries`, and then takes jobs without waiting for one. Each failure is a part of the response.
    async fn acknowledge_and_take(&self, entries: Vec<Entry>) -> Jobs {
        let mut outcomes = BTreeMap::new();
        let mut by_queues = BTreeMap::<_, Vec<_>>::new();
        for (place, entry) in entries.into_iter().enumerate() {
            match entry.checked(self.call) {
                Ok(it) => by_queues.entry(self.queues_of(&it)).or_default().push((place, it)),
                Err(error) => drop(outcomes.insert(place, Outcome::from(error))),
            }
        }

        let own = by_queues.remove(&self.queues).unwrap_or_default();
        let take = Some(self.take.clone()).filter(|take| take.count > 0 || take.is_repeatable);
        let others = join_all(by_queues.into_iter().map(|(queues, all)| self.exchange(queues, all, None)));
        let ((own, jobs), others) = tokio::join!(biased; self.exchange(self.queues.clone(), own, take), others);
        outcomes.extend(own.into_iter().chain(others.into_iter().flat_map(|(outcomes, _)| outcomes)));

        let acknowledged = Some(outcomes.into_values().collect());
        match jobs {
            Ok(jobs) => Jobs { jobs, acknowledged, take_failure: None },
            Err(error) => Jobs { jobs: Vec::new(), acknowledged, take_failure: Some(error.into()) },
        }
    }

    /// The queues whose client sends `acknowledgement`: those of the take, if they include its own.
    fn queues_of(&self, Acknowledgement { group, verdict, .. }: &Acknowledgement) -> Queues {
        let is_own = *group == self.queues.0 && self.queues.1.contains(&verdict.topic);
        if is_own { self.queues.clone() } else { (group.clone(), vec![verdict.topic.clone()]) }
    }

    /// Returns the outcomes of `acknowledgements` with their places in the request, and the jobs of `take`.
    async fn exchange(
        &self,
        queues: Queues,
        acknowledgements: Vec<(usize, Acknowledgement)>,
        take: Option<ottla_client::Take>,
    ) -> (Vec<(usize, Outcome)>, Result<Vec<Job>>) {
        let verdicts = acknowledgements.iter().map(|(_, it)| it.verdict.clone()).collect();
        let mut exchanged =
            exchange::spawn(self.call, clients::of(self.call, &queues), verdicts, take, self.name.clone()).await;
        let mut outcomes =
            exchanged.as_mut().map(|it| std::mem::take(&mut it.outcomes).into_iter()).map_err(|error| error.clone());

        let outcome = |(place, it): (usize, Acknowledgement)| {
            let next = outcomes
                .as_mut()
                .map_err(|error| error.clone())
                .map(|all| all.next().expect("each verdict has an outcome"));
            let succeeded = |lock| Outcome {
                status: StatusCode::OK.as_u16(),
                error: None,
                lock: (it.verdict.verdict.kind == VerdictKind::Renew).then_some(lock),
                result_truncated: it.truncates_result.then_some(true),
            };
            (place, next.and_then(|next| verdict::lock_of(self.call, next)).map_or_else(Outcome::from, succeeded))
        };
        (acknowledgements.into_iter().map(outcome).collect(), exchanged.and_then(|exchanged| self.jobs_of(exchanged)))
    }

    fn jobs_of(&self, exchanged: Exchanged) -> Result<Vec<Job>> {
        let (records, lock_duration) = exchanged.jobs.map_err(|error| self.error_of(error))?;
        let lock = Lock::from_now(self.call, lock_duration);
        Ok(records.into_iter().map(|record| self.job(record, lock)).collect())
    }

    fn job(&self, acquired: AcquiredRecord, lock: Lock) -> Job {
        let receipt = Receipt {
            node_id: self.call.console.options.node_id,
            user_hash: user_hash(self.call.principal()),
            topic: acquired.topic.clone(),
            group: self.queues.0.clone(),
            delivery: exchange::delivery_of(&acquired, self.take.number),
        };
        Job {
            id: format!("{}:{}:{}", acquired.topic, acquired.partition, acquired.record.offset),
            receipt,
            attempt: acquired.delivery_count,
            attempts_max: acquired.attempts_max(),
            isolate: acquired.needs_isolation(),
            topic_id: acquired.topic_id.to_string(),
            record: acquired.into(),
            lock,
        }
    }

    fn error_of(&self, error: ottla_client::Error) -> Error {
        match error {
            ottla_client::Error::Topic { topic, source } if source.code() == Some(ErrorCode::GroupIdNotFound) => {
                ottla_admin::Error::from(queues::Error::UnknownQueue(QueueName::new(&topic, Some(&self.queues.0))))
                    .into()
            }
            // The coordinator has not told whether the queue exists.
            error if error.code() == Some(ErrorCode::GroupIdNotFound) => {
                Error::new(StatusCode::SERVICE_UNAVAILABLE, "the group's coordinator is not available")
            }
            error => ottla_admin::Error::from(error).into(),
        }
    }
}

impl Lock {
    fn from_now(call: &Call, duration: Duration) -> Lock {
        let lock_ms = duration.as_millis() as i64;
        Lock { locked_until: call.console.now().0 + lock_ms, lock_ms }
    }
}

impl From<Error> for Outcome {
    fn from(error: Error) -> Outcome {
        Outcome { status: error.status.as_u16(), error: Some(error), lock: None, result_truncated: None }
    }
}
