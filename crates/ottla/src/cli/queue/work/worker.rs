//! [`Worker`]: takes as many jobs as it has room for, keeps their locks while their commands run, and acknowledges them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use ottla_admin::queues::{JobCounts, QueueName};
use ottla_admin::text::counted;
use ottla_admin::{Error, Rejection, queues};
use ottla_client::{AcknowledgeType, Acknowledgement, AcquiredRecord, ShareConsumer};
use ottla_net::timer::{self, Instant};
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};

use super::Work;
use super::environment::job_id;
use super::runner::{Runner, Verdict, is_output_closed};
use crate::cli::connect::Session;
use crate::cli::terminal::output::note;

/// The wait of a poll. A poll is never interrupted, so a signal waits for its end, and so does a job that ends meanwhile.
const IDLE_WAIT: Duration = Duration::from_millis(500);
const BUSY_WAIT: Duration = Duration::from_millis(50);

/// The number of renewals within the duration of a lock, so that one may fail.
const RENEWALS_PER_LOCK: u32 = 3;

/// The worker of `ottla queue work`.
pub(super) struct Worker<'a> {
    work: &'a Work,
    session: &'a Session,
    queues: &'a [QueueName],
    consumer: ShareConsumer,
    runner: Arc<Runner>,
    is_stopping: watch::Receiver<bool>,
    /// The jobs that run or have yet to be acknowledged, by id.
    jobs: BTreeMap<String, Job>,
    commands: JoinSet<(String, anyhow::Result<Verdict>)>,
    /// The number of jobs that may still be taken.
    jobs_left: u64,
    /// The error that the worker ends with, once its jobs are finished.
    failure: Option<anyhow::Error>,
    tally: BTreeMap<Outcome, u64>,
}

struct Job {
    acquired: Arc<AcquiredRecord>,
    /// The beginning of its current lock; `None` if that cannot be renewed.
    locked_at: Option<Instant>,
    /// `None` while its command runs.
    verdict: Option<Verdict>,
}

/// The end of a job, as far as this worker knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Accepted,
    Released,
    Rejected,
    /// The broker has not confirmed the verdict.
    Unconfirmed,
}

/// A line of `--json`.
#[derive(Debug, Serialize)]
struct Finished<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    attempt: u16,
    outcome: Outcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl<'a> Worker<'a> {
    pub(super) fn new(
        work: &'a Work,
        session: &'a Session,
        queues: &'a [QueueName],
        consumer: ShareConsumer,
        runner: Arc<Runner>,
        is_stopping: watch::Receiver<bool>,
    ) -> Worker<'a> {
        let (jobs, commands, tally) = (BTreeMap::new(), JoinSet::new(), BTreeMap::new());
        let jobs_left = work.max_jobs.map_or(u64::MAX, u64::from);
        Worker { work, session, queues, consumer, runner, is_stopping, jobs, commands, jobs_left, failure: None, tally }
    }

    /// Works until it is told to stop, or has done what was asked. The jobs that it has taken are finished first, also after an error.
    pub(super) async fn run(&mut self) {
        loop {
            while let Some(ended) = self.commands.try_join_next() {
                self.on_end(ended);
            }
            self.acknowledge().await;
            if self.is_stopping.has_changed().unwrap_or_default() && *self.is_stopping.borrow_and_update() {
                self.on_signal();
            }
            let free = usize::from(self.work.concurrency.get()) - self.jobs.len();
            match free.min(self.jobs_left.try_into().unwrap_or(usize::MAX)) {
                0 if self.jobs.is_empty() => return,
                0 => self.wait().await,
                room => self.take(room).await,
            }
        }
    }

    /// Kills the commands that still run, releases their jobs, and leaves the group. Errors: the one that has stopped the worker.
    pub(super) async fn close(mut self) -> anyhow::Result<()> {
        if !self.commands.is_empty() {
            let count = counted(self.commands.len(), "running job", "running jobs");
            self.fail(anyhow!("killed {count}"));
        }
        self.commands.shutdown().await;
        let count = |outcome| self.tally.get(&outcome).copied().unwrap_or_default();
        let [accepted, released, rejected, unconfirmed] =
            [Outcome::Accepted, Outcome::Released, Outcome::Rejected, Outcome::Unconfirmed].map(count);
        let unconfirmed = if unconfirmed > 0 { format!(", {unconfirmed} unconfirmed") } else { String::new() };
        self.consumer.close().await;
        note(format_args!("stopped: {accepted} accepted, {released} released, {rejected} rejected{unconfirmed}"));
        self.failure.map_or(Ok(()), Err)
    }

    async fn take(&mut self, room: usize) {
        let wait = if self.jobs.is_empty() { IDLE_WAIT } else { BUSY_WAIT };
        match self.consumer.poll(room, wait).await {
            Ok(jobs) if jobs.is_empty() && self.jobs.is_empty() && self.work.exit => match self.is_drained().await {
                Ok(true) => self.jobs_left = 0,
                Ok(false) => {}
                Err(error) => self.fail(error.into()),
            },
            Ok(jobs) => jobs.into_iter().take(room).for_each(|job| self.start(job)),
            Err(error) if error.is_retriable() && !matches!(error, ottla_client::Error::Topic { .. }) => {
                note(format_args!("{:#}; still trying", self.session.advise(error.into())));
            }
            Err(error) => self.fail(error.into()),
        }
    }

    fn start(&mut self, job: AcquiredRecord) {
        let (id, job, locked_at) = (job_id(&job), Arc::new(job), Some(timer::now()));
        // After a lost connection, a job may come back while its command still runs. That run counts for the new delivery.
        if let Some(known) = self.jobs.get_mut(&id) {
            (known.acquired, known.locked_at) = (job, locked_at);
            return;
        }
        self.jobs.insert(id.clone(), Job { acquired: job.clone(), locked_at, verdict: None });
        self.jobs_left -= 1;
        let runner = self.runner.clone();
        self.commands.spawn(async move { (id, runner.run(&job).await) });
    }

    /// Waits for the end of a command, a signal, or the next acknowledgement that is due.
    async fn wait(&mut self) {
        let due = |job: &Job| match job.verdict {
            Some(_) => Some(timer::now() + BUSY_WAIT),
            None => self.renewal(job),
        };
        let due =
            self.jobs.values().filter_map(due).min().unwrap_or_else(|| timer::now() + self.consumer.lock_duration());
        tokio::select! {
            biased;
            Some(ended) = self.commands.join_next() => self.on_end(ended),
            Ok(()) = self.is_stopping.changed() => self.on_signal(),
            () = timer::sleep_until(due) => {}
        }
    }

    fn on_signal(&mut self) {
        self.jobs_left = 0;
        if !self.commands.is_empty() {
            let running = counted(self.commands.len(), "running job", "running jobs");
            note(format_args!("stopping after {running}; a second signal kills the commands"));
        }
    }

    fn on_end(&mut self, ended: Result<(String, anyhow::Result<Verdict>), JoinError>) {
        let (id, verdict) =
            ended.expect("a panic ends the process, and commands are aborted only when the worker closes");
        // A worker that cannot run its command would use up the attempts of all jobs.
        let verdict = verdict.unwrap_or_else(|error| {
            self.fail(error);
            Verdict { kind: AcknowledgeType::Release, failure: Some("its command did not start".to_owned()) }
        });
        // So would one whose commands cannot print.
        if verdict.failure.is_some() && is_output_closed() {
            self.fail(anyhow::anyhow!("a command has failed, and its standard output or standard error is closed"));
        }
        self.jobs.get_mut(&id).expect("a job stays until its command has ended").verdict = Some(verdict);
    }

    /// Sends the verdicts, and the renewals that are due.
    async fn acknowledge(&mut self) {
        let now = timer::now();
        let due = |(id, job): (&String, &Job)| {
            let renewal = self.renewal(job).filter(|at| *at <= now).map(|_| AcknowledgeType::Renew);
            let kind = job.verdict.as_ref().map(|verdict| verdict.kind).or(renewal)?;
            Some((id.clone(), job.acquired.acknowledgement(kind)))
        };
        let (ids, due): (Vec<String>, Vec<Acknowledgement>) = self.jobs.iter().filter_map(due).unzip();
        let confirmations = self.consumer.acknowledge(&due).await;
        for (id, confirmation) in ids.into_iter().zip(confirmations) {
            let job = self.jobs.get_mut(&id).expect("it was there before the request");
            let is_locked = job.locked_at.is_some_and(|at| timer::now() < at + self.consumer.lock_duration());
            match confirmation {
                Err(rejection) if rejection.is_retriable() && is_locked => {}
                confirmation if job.verdict.is_some() => self.finish(&id, confirmation),
                Ok(()) => job.locked_at = Some(now),
                Err(rejection) => {
                    job.locked_at = None;
                    note(format_args!(
                        "job {id} may be delivered again, because its lock cannot be renewed: {rejection}"
                    ));
                }
            }
        }
    }

    fn finish(&mut self, id: &str, confirmation: Result<(), Rejection>) {
        let Some(Job { acquired, verdict: Some(Verdict { kind, failure }), .. }) = self.jobs.remove(id) else { return };
        let (outcome, error) = match (confirmation, kind) {
            (Err(rejection), _) => (Outcome::Unconfirmed, Some(rejection.to_string())),
            (Ok(()), AcknowledgeType::Accept) => (Outcome::Accepted, None),
            (Ok(()), AcknowledgeType::Reject) => (Outcome::Rejected, failure),
            (Ok(()), AcknowledgeType::Release | AcknowledgeType::Renew) => (Outcome::Released, failure),
        };
        *self.tally.entry(outcome).or_default() += 1;
        let (attempt, reason) = (acquired.delivery_count, error.as_deref().unwrap_or_default());
        match outcome {
            _ if self.work.output.json => {
                let (topic, partition, offset) =
                    (acquired.topic.as_str(), acquired.partition, acquired.record.offset.0);
                if let Err(error) =
                    self.work.output.show(&Finished { topic, partition, offset, attempt, outcome, error }, &"")
                {
                    self.fail(error);
                }
            }
            Outcome::Accepted => {}
            Outcome::Released => note(format_args!("job {id} failed in attempt {attempt}: {reason}")),
            Outcome::Rejected => note(format_args!("job {id} is rejected in attempt {attempt}: {reason}")),
            Outcome::Unconfirmed => note(format_args!("job {id} has run, but may be delivered again: {reason}")),
        }
    }

    /// The time at which the lock of `job` is to be renewed.
    fn renewal(&self, job: &Job) -> Option<Instant> {
        Some(job.locked_at? + self.consumer.lock_duration() / RENEWALS_PER_LOCK)
    }

    /// Returns true if no job is left but delayed ones. An empty poll does not show that: the rate limit may hold jobs back.
    async fn is_drained(&self) -> ottla_admin::Result<bool> {
        for queue in self.queues {
            let summary = match self.session.describe_queue(queue).await {
                Err(Error::Queue(queues::Error::UnknownQueue(_))) => return Ok(false),
                described => described?.summary,
            };
            let JobCounts { waiting, active, retrying, .. } = summary.jobs;
            if waiting + active + retrying > 0 || !summary.unavailable_partitions.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn fail(&mut self, error: anyhow::Error) {
        self.jobs_left = 0;
        self.failure.get_or_insert(error);
    }
}
