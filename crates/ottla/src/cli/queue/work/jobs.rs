//! [`Jobs`]: the jobs that a worker has taken. Each has a task that runs its command and renews its lock, and then one
//! that acknowledges it. So a job whose leader hangs delays no other.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use anyhow::anyhow;
use ottla_admin::text::counted;
use ottla_client::{AcknowledgeType, Acknowledger, AcquiredRecord, RecordId, Rejection};
use ottla_net::timer;
use tokio::sync::Notify;
use tokio::task::{JoinError, JoinSet};

use super::environment::job_id;
use super::report::Report;
use super::runner::{Runner, Verdict, is_output_closed};
use super::stderr::Tail;
use crate::cli::terminal::output::note;

/// The number of renewals within the duration of a lock, so that one may time out.
const RENEWALS_PER_LOCK: u32 = 3;

/// The jobs that run or have yet to be acknowledged.
pub(super) struct Jobs<'a> {
    runner: Arc<Runner>,
    acknowledger: Acknowledger,
    report: Report<'a>,
    by_id: BTreeMap<RecordId, Job>,
    tasks: JoinSet<(RecordId, Step)>,
    /// The error that the worker ends with, once its jobs are finished.
    failure: Option<anyhow::Error>,
}

struct Job {
    /// Its latest delivery.
    acquired: Arc<AcquiredRecord>,
    redelivered: Arc<Notify>,
    is_running: bool,
}

/// The result of a job's task.
enum Step {
    /// The command has run for this delivery.
    Ran(Arc<AcquiredRecord>, anyhow::Result<Verdict>),
    Acknowledged(Verdict, Result<(), Rejection>),
}

impl<'a> Jobs<'a> {
    pub(super) fn new(runner: Runner, acknowledger: Acknowledger, report: Report<'a>) -> Jobs<'a> {
        Jobs {
            runner: runner.into(),
            acknowledger,
            report,
            by_id: BTreeMap::new(),
            tasks: JoinSet::new(),
            failure: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The number of commands that run.
    pub(super) fn running(&self) -> usize {
        self.by_id.values().filter(|job| job.is_running).count()
    }

    /// Returns true while a job runs beside which no other may be taken.
    pub(super) fn is_isolating(&self) -> bool {
        self.by_id.values().any(|job| job.is_running && job.acquired.needs_isolation())
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Stops the worker from taking jobs. It ends with the first such error.
    pub(super) fn fail(&mut self, error: anyhow::Error) {
        self.failure.get_or_insert(error);
    }

    /// Starts the command for a delivery and returns true, unless the job is already here.
    pub(super) fn start(&mut self, acquired: AcquiredRecord) -> bool {
        // A released job may be back at once.
        self.collect_ended();
        // After a lost connection, a job may come back while its command still runs. That run counts for the new delivery.
        if let Some(known) = self.by_id.get_mut(&acquired.id()) {
            known.acquired = Arc::new(acquired);
            known.redelivered.notify_one();
            return false;
        }
        self.run(Arc::new(acquired));
        true
    }

    /// Waits until a command or an acknowledgement has ended. It is safe to cancel.
    pub(super) async fn advance(&mut self) {
        let Some(ended) = self.tasks.join_next().await else { return pending().await };
        self.on_end(ended);
        self.collect_ended();
    }

    /// Kills the commands that still run, and prints the totals. Errors: the one that has stopped the worker.
    pub(super) async fn close(mut self) -> anyhow::Result<()> {
        if self.running() > 0 {
            self.fail(anyhow!("killed {}", counted(self.running(), "running job", "running jobs")));
        }
        self.tasks.shutdown().await;
        self.report.print_totals();
        self.failure.map_or(Ok(()), Err)
    }

    fn run(&mut self, acquired: Arc<AcquiredRecord>) {
        let redelivered = Arc::new(Notify::new());
        let renewals = renew(self.acknowledger.clone(), acquired.clone(), redelivered.clone());
        let runner = self.runner.clone();
        self.by_id.insert(acquired.id(), Job { acquired: acquired.clone(), redelivered, is_running: true });
        self.tasks.spawn(async move {
            let verdict = tokio::select! {
                biased;
                verdict = runner.run(&acquired) => verdict,
                never = renewals => match never {},
            };
            (acquired.id(), Step::Ran(acquired, verdict))
        });
    }

    fn collect_ended(&mut self) {
        while let Some(ended) = self.tasks.try_join_next() {
            self.on_end(ended);
        }
    }

    fn on_end(&mut self, ended: Result<(RecordId, Step), JoinError>) {
        let (id, step) = ended.expect("a panic ends the process, and tasks are aborted only when the worker closes");
        let job = self.by_id.remove(&id).expect("a job stays until its last task has ended");
        match step {
            // An unclean election has given the offset to another job, which has yet to run.
            Step::Ran(ran, _) if ran.record != job.acquired.record => self.run(job.acquired),
            Step::Ran(_, verdict) => {
                let verdict = self.check(verdict);
                let acknowledger = self.acknowledger.clone();
                self.by_id.insert(id, Job { is_running: false, ..job });
                self.tasks.spawn(async move {
                    let confirmation = acknowledger.acknowledge_with(id, verdict.kind, &verdict.note).await;
                    (id, Step::Acknowledged(verdict, confirmation))
                });
            }
            Step::Acknowledged(verdict, confirmation) => {
                if let Err(error) = self.report.add(&job.acquired, verdict, confirmation) {
                    self.fail(error);
                }
            }
        }
    }

    /// Stops a worker whose commands cannot start or cannot print, because it would use up the attempts of all jobs.
    fn check(&mut self, verdict: anyhow::Result<Verdict>) -> Verdict {
        let verdict = verdict.unwrap_or_else(|error| {
            self.fail(error);
            Verdict::failed(AcknowledgeType::Release, "its command did not start".to_owned(), &Tail::default())
        });
        if verdict.failure.is_some() && is_output_closed() {
            self.fail(anyhow!("a command has failed, and its standard output or standard error is closed"));
        } else if verdict.has_unsent_output && is_output_closed() {
            self.fail(anyhow!("a command has printed to standard error, which is closed"));
        }
        verdict
    }
}

/// Keeps the lock of `job`. Once that is lost, renewals resume only if the job is `redelivered`.
async fn renew(acknowledger: Acknowledger, job: Arc<AcquiredRecord>, redelivered: Arc<Notify>) -> Infallible {
    let mut locked_at = timer::now();
    loop {
        timer::sleep_until(locked_at + acknowledger.lock_duration() / RENEWALS_PER_LOCK).await;
        locked_at = timer::now();
        if let Err(rejection) = acknowledger.acknowledge(job.id(), AcknowledgeType::Renew).await {
            let id = job_id(&job);
            note(format_args!("job {id} may be delivered again, because its lock cannot be renewed: {rejection}"));
            redelivered.notified().await;
        }
    }
}
