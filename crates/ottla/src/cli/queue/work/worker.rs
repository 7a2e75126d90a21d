//! [`Worker`]: takes as many jobs as it can start at once, and decides when to stop.

use std::pin::pin;
use std::time::Duration;

use ottla_admin::queues::{JobCounts, QueueName};
use ottla_admin::text::counted;
use ottla_admin::{Error, Rejection, queues};
use ottla_client::{AcquiredRecord, ShareConsumer};
use tokio::sync::watch;

use super::Work;
use super::jobs::Jobs;
use super::report::Report;
use super::runner::Runner;
use crate::cli::connect::Session;
use crate::cli::terminal::output::note;

/// The wait of a poll. A poll is never interrupted, so a signal waits for its end, and so does an acknowledgement for
/// the leader that it asks.
const IDLE_WAIT: Duration = Duration::from_millis(500);
const BUSY_WAIT: Duration = Duration::from_millis(50);

/// The worker of `ottla queue work`.
pub(super) struct Worker<'a> {
    work: &'a Work,
    session: &'a Session,
    queues: &'a [QueueName],
    consumer: ShareConsumer,
    is_stopping: watch::Receiver<bool>,
    jobs: Jobs<'a>,
    /// The number of jobs that may still be taken.
    jobs_left: u64,
}

impl<'a> Worker<'a> {
    pub(super) fn new(
        work: &'a Work,
        session: &'a Session,
        queues: &'a [QueueName],
        consumer: ShareConsumer,
        runner: Runner,
        is_stopping: watch::Receiver<bool>,
    ) -> Worker<'a> {
        let jobs = Jobs::new(runner, consumer.acknowledger(), Report::new(&work.output));
        let jobs_left = work.max_jobs.map_or(u64::MAX, u64::from);
        Worker { work, session, queues, consumer, is_stopping, jobs, jobs_left }
    }

    /// Works until it is told to stop, or has done what was asked. The jobs that it has taken are finished first, also after an error.
    pub(super) async fn run(&mut self) {
        while self.jobs_left > 0 && !self.jobs.has_failed() && !*self.is_stopping.borrow() {
            match self.capacity() {
                0 => self.wait().await,
                count => self.take(count).await,
            }
        }
        // A member that takes no more jobs would keep its partitions from the others.
        self.consumer.leave();
        while !self.jobs.is_empty() {
            self.wait().await;
        }
    }

    /// Kills the commands that still run, and releases their jobs. Errors: the one that has stopped the worker.
    pub(super) async fn close(self) -> anyhow::Result<()> {
        let outcome = self.jobs.close().await;
        self.consumer.close().await;
        outcome
    }

    /// The number of jobs that may start now.
    fn capacity(&self) -> usize {
        if self.jobs.is_isolating() {
            return 0;
        }
        let free = usize::from(self.work.concurrency.get()) - self.jobs.running();
        free.min(self.jobs_left.try_into().unwrap_or(usize::MAX))
    }

    async fn take(&mut self, count: usize) {
        match self.poll(count).await {
            Ok(jobs) if jobs.is_empty() && self.jobs.is_empty() && self.work.exit => match self.is_drained().await {
                Ok(true) => self.jobs_left = 0,
                Ok(false) => {}
                Err(error) if error.is_network_failure() || error.rejection().is_some_and(Rejection::is_transient) => {}
                Err(error) => self.jobs.fail(error.into()),
            },
            Ok(jobs) => {
                for job in jobs.into_iter().take(count) {
                    self.jobs_left -= u64::from(self.jobs.start(job));
                }
            }
            Err(error) if error.is_retriable() && !matches!(error, ottla_client::Error::Topic { .. }) => {
                note(format_args!("{:#}; still trying", self.session.advise(error.into())));
            }
            Err(error) => self.jobs.fail(error.into()),
        }
    }

    /// Polls once, and acknowledges the jobs that end meanwhile.
    async fn poll(&mut self, count: usize) -> ottla_client::Result<Vec<AcquiredRecord>> {
        let wait = if self.jobs.is_empty() { IDLE_WAIT } else { BUSY_WAIT };
        let mut poll = pin!(self.consumer.poll(count, wait));
        loop {
            tokio::select! {
                biased;
                polled = &mut poll => return polled,
                () = self.jobs.advance() => {}
            }
        }
    }

    /// Waits for the end of a command or of an acknowledgement, or for a signal.
    async fn wait(&mut self) {
        tokio::select! {
            biased;
            () = self.jobs.advance() => {}
            Ok(()) = self.is_stopping.changed() => self.announce_stop(),
        }
    }

    fn announce_stop(&self) {
        if self.jobs.running() > 0 {
            let running = counted(self.jobs.running(), "running job", "running jobs");
            note(format_args!("stopping after {running}; a second signal kills the commands"));
        }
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
}
