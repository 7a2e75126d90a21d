//! `ottla queue work`: runs a command for each job.
//!
//! `worker.rs` takes jobs, `jobs.rs` renews their locks and acknowledges them, and `report.rs` prints their ends.
//! `runner.rs` runs the command for one job, with the variables of `environment.rs`. `process.rs` ends its processes,
//! and `stderr.rs` reads its standard error.

mod environment;
mod jobs;
mod process;
mod report;
mod runner;
mod stderr;
mod worker;

use std::ffi::OsString;
use std::num::{NonZeroU16, NonZeroU64};
use std::time::Duration;

use anyhow::{anyhow, ensure};
use ottla_admin::queues::{self, QueueName};
use ottla_admin::topics::NewTopic;
use ottla_admin::{Admin, Error};
use ottla_client::ShareConsumer;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_storage::disk::raise_open_files_limit;
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;

use self::runner::Runner;
use self::worker::Worker;
use super::{advise, warn_of_retention};
use crate::cli::args::duration;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::stop_signal::StopSignal;

/// The time in which further signals count as the first. `timeout` and some supervisors signal both a process and its group.
const SAME_SIGNAL: Duration = Duration::from_millis(500);

/// The open files of a worker: the pipes of each command, and a reserve for connections.
const FILES_PER_JOB: u64 = 3;
const FILES_RESERVE: u64 = 256;

/// The arguments of `ottla queue work`.
#[derive(Debug, clap::Args)]
#[command(after_help = "COMMAND gets the job's data on standard input, and its exit code decides:
    0        the job is done
    65       the job can never succeed, and is dead at once
    others   the job is retried after its backoff, and is dead after its last attempt
The exit code and the end of standard error are kept as the reason of a failure. A last line such as `ottla-retry-after: 30s`
there replaces the backoff. Standard error is a pipe, so redirect that of a background process that outlasts the worker.

It also gets OTTLA_JOB_ID (TOPIC:PARTITION:OFFSET), OTTLA_JOB_TOPIC, OTTLA_JOB_PARTITION, OTTLA_JOB_OFFSET, OTTLA_JOB_ATTEMPT (from 1),
OTTLA_JOB_ATTEMPTS_MAX, OTTLA_JOB_TOPIC_ID, OTTLA_JOB_TIMESTAMP, OTTLA_JOB_KEY, and OTTLA_JOB_HEADER_NAME for each header.

A job's lock is renewed for as long as its command runs. Ctrl-C or SIGTERM lets the running commands finish; a second signal kills them.
With --json, each finished job is a line on standard output, and the commands' output goes to standard error.

Examples:
    ottla queue work mail --concurrency 10 -- ./send-mail.py
    ottla queue work thumbnails --exit -- sh -c 'f=$(cat); convert \"$f\" -resize 200 \"small/$f\"'
    ottla queue work sums --results sums.results --job-timeout 1m -- sha256sum")]
pub(super) struct Work {
    /// The queue; several need --group
    #[arg(required = true, value_name = "NAME")]
    topics: Vec<String>,

    /// The share group that reads the topics [default: NAME]
    #[arg(short, long)]
    group: Option<String>,

    /// Number of jobs that run at a time
    #[arg(short, long, value_name = "NUMBER", default_value = "1", allow_negative_numbers = true)]
    concurrency: NonZeroU16,

    /// Write the standard output of each job that succeeds to this topic, with the job's id as the key; it is created if necessary
    #[arg(long, value_name = "TOPIC")]
    results: Option<String>,

    /// Fail an attempt after this time, as in 90s or 15m; its processes get SIGTERM, and SIGKILL 5 s later
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true, value_parser = duration::parse)]
    job_timeout: Option<Duration>,

    /// Exit once no job is waiting, active or retrying; delayed jobs are not waited for
    #[arg(short, long)]
    exit: bool,

    /// Exit after running the command this many times
    #[arg(short = 'n', long, value_name = "NUMBER", allow_negative_numbers = true)]
    max_jobs: Option<NonZeroU64>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,

    /// The program and its arguments; no shell reads them
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(super) fn run(work: &Work) -> anyhow::Result<()> {
    ensure!(
        work.topics.len() == 1 || work.group.is_some(),
        "several queues need one --group, or the command needs `--` before it"
    );
    ensure!(
        work.results.as_ref().is_none_or(|topic| !work.topics.contains(topic)),
        "each result would be a new job: name another topic"
    );
    ensure!(work.job_timeout != Some(Duration::ZERO), "--job-timeout must be above 0; leave it out for no limit");
    runner::check_program(&work.command[0])?;
    provide_files(work.concurrency);
    let queues: Vec<QueueName> = work.topics.iter().map(|topic| QueueName::new(topic, work.group.as_deref())).collect();
    work.connect.run(async |session| {
        for queue in &queues {
            check_queue(session, queue).await.map_err(|error| advise(error, queue))?;
            warn_of_retention(session, queue).await;
        }
        if let Some(topic) = &work.results {
            create_results_topic(session, topic).await.map_err(|error| anyhow!("topic {topic}: {error:#}"))?;
        }
        let topics: Vec<&str> = work.topics.iter().map(String::as_str).collect();
        let consumer = ShareConsumer::join(session.client().clone(), &queues[0].group, &topics).await?;
        let runner = Runner {
            command: work.command.clone(),
            results: work.results.clone().map(|topic| (session.client().clone(), topic)),
            timeout: work.job_timeout,
            prints_to_stderr: work.output.json,
        };
        let (signals, (stop, is_stopping)) = (StopSignal::listen()?, watch::channel(false));
        note(format_args!("waiting for jobs of {}, {} at a time", topics.join(", "), work.concurrency));
        let mut worker = Worker::new(work, session, &queues, consumer, runner, is_stopping);
        tokio::select! {
            biased;
            () = second_signal(signals, stop) => {}
            () = worker.run() => {}
        }
        worker.close().await
    })
}

/// Raises the limit of open files, but only if it is too low, because the commands inherit it.
fn provide_files(concurrency: NonZeroU16) {
    let needed = FILES_RESERVE + FILES_PER_JOB * u64::from(concurrency.get());
    if getrlimit(Resource::Nofile).current.is_some_and(|limit| limit < needed) {
        raise_open_files_limit();
    }
}

/// A group that was never set up would begin after the jobs that wait, and drop those that fail. Most likely its name is misspelt.
async fn check_queue(admin: &Admin, queue: &QueueName) -> ottla_admin::Result<()> {
    match admin.describe_queue(queue).await {
        Err(Error::Queue(queues::Error::UnknownQueue(_))) if admin.is_share_group(&queue.group).await? => Ok(()),
        described => described.map(drop),
    }
}

async fn create_results_topic(admin: &Admin, topic: &str) -> ottla_admin::Result<()> {
    match admin.topic(topic).await {
        Err(Error::UnknownTopic(_)) => {}
        exists => return exists.map(drop),
    }
    let configs = vec![("cleanup.policy".to_owned(), "compact,delete".to_owned())];
    match admin.create_topic(&NewTopic { name: topic.to_owned(), configs, ..NewTopic::default() }).await {
        Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error),
        _ => Ok(()),
    }
}

/// Sets `stop` at the first signal, and returns at the second.
async fn second_signal(mut signals: StopSignal, stop: watch::Sender<bool>) {
    signals.received().await;
    stop.send_replace(true);
    let first = timer::now();
    while timer::now() - first < SAME_SIGNAL {
        signals.received().await;
    }
}
