//! `ottla queue`: creates job queues, adds jobs, works them off, and looks after those that have failed.

mod add;
mod create;
mod delete;
mod describe;
mod job;
mod jobs;
mod list;
mod pause;
mod purge;
mod redrive;
mod schedule;
mod work;

use std::sync::Arc;

use anyhow::anyhow;
use ottla_admin::queues::{self, QueueName};
use ottla_admin::records::ReadLimits;
use ottla_admin::text::span;
use ottla_admin::{Admin, Error};
use ottla_base::{ThreadWorkers, Timestamp};

use crate::cli::terminal::output::note;

/// The largest dead letter that is read, which is the largest response that the client reads.
const LETTER_BYTES_MAX: usize = 127 << 20;

/// The arguments of `ottla queue`.
#[derive(Debug, clap::Args)]
pub(super) struct Queue {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Create a queue, or change its settings
    Create(create::Create),
    /// Add jobs
    Add(add::Add),
    /// Add a job at regular times, or list or delete such schedules
    Schedule(schedule::Scheduling),
    /// Run a command for each job
    Work(work::Work),
    /// List queues, with the numbers of their jobs
    List(list::List),
    /// Show the settings, counts and workers of a queue, or list its jobs
    Describe(describe::Describe),
    /// Show the state, attempts, result and data of one job
    Job(job::Show),
    /// Cancel waiting, delayed or retrying jobs
    Cancel(job::Cancel),
    /// Cancel jobs, or drop the results and free the ids of finished ones
    Remove(job::Remove),
    /// Run delayed or retrying jobs now
    Promote(job::Promote),
    /// Stop the delivery of jobs
    Pause(pause::Pause),
    /// Deliver jobs again after a pause
    Resume(pause::Resume),
    /// Send dead jobs back to their queue, or retry failed ones now
    Redrive(redrive::Redrive),
    /// Drop the unfinished or the dead jobs of a queue
    Purge(purge::Purge),
    /// Delete a queue with its jobs and settings
    Delete(delete::Delete),
}

/// The arguments that name a queue.
#[derive(Debug, clap::Args)]
struct Named {
    /// The queue, which is also the name of its topic
    #[arg(value_name = "NAME")]
    topic: String,

    /// The share group that reads the topic [default: NAME]
    #[arg(short, long)]
    group: Option<String>,
}

pub(super) fn run(queue: Queue) -> anyhow::Result<()> {
    match queue.action {
        Action::Create(create) => create::run(&create),
        Action::Add(add) => add::run(&add),
        Action::Schedule(scheduling) => schedule::run(&scheduling),
        Action::Work(work) => work::run(&work),
        Action::List(list) => list::run(&list),
        Action::Describe(describe) => describe::run(&describe),
        Action::Job(show) => job::show(&show),
        Action::Cancel(cancel) => job::cancel(&cancel),
        Action::Remove(remove) => job::remove(&remove),
        Action::Promote(promote) => job::promote(&promote),
        Action::Pause(pause) => pause::pause(&pause),
        Action::Resume(resume) => pause::resume(&resume),
        Action::Redrive(redrive) => redrive::run(&redrive),
        Action::Purge(purge) => purge::run(&purge),
        Action::Delete(delete) => delete::run(&delete),
    }
}

impl Named {
    fn name(&self) -> QueueName {
        QueueName::new(&self.topic, self.group.as_deref())
    }
}

/// The arguments that name the queue, for advice and for results.
fn arguments(name: &QueueName) -> String {
    if name.group == name.topic { name.topic.clone() } else { format!("{} --group {}", name.topic, name.group) }
}

/// The queue's name in a sentence.
fn title(name: &QueueName) -> String {
    match name.group == name.topic {
        true => format!("queue {}", name.topic),
        false => format!("queue {} of group {}", name.topic, name.group),
    }
}

/// The owner of the dead jobs of `name`. They are those of the whole group, which may have other topics if it has a name of its own.
fn title_of_dead(name: &QueueName) -> String {
    if name.group == name.topic { title(name) } else { format!("group {} (all its topics)", name.group) }
}

/// Adds the advice that is particular to the commands on the queue `name`.
fn advise(error: Error, name: &QueueName) -> anyhow::Error {
    let create = format!("`ottla queue create {}`", arguments(name));
    match &error {
        Error::UnknownTopic(topic) if *topic == name.topic => {
            anyhow!("{} does not exist: create it with {create}", title(name))
        }
        Error::UnknownTopic(_) => anyhow!("{error}: if it is the dead-letter topic, {create} creates it"),
        Error::Queue(queues::Error::UnknownQueue(_) | queues::Error::HeadersIgnored(_)) => {
            anyhow!("{error}: {create} makes it a queue")
        }
        Error::Queue(queues::Error::NoDeadLetterTopic(_)) => anyhow!("{error}: {create} gives it one"),
        Error::Queue(queues::Error::NotShareGroup(_)) => anyhow!("{error}: name another with --group"),
        Error::Queue(queues::Error::UnknownDeadJob { .. }) => {
            anyhow!("{error}; see `ottla queue describe {} --dead`", arguments(name))
        }
        _ => error.into(),
    }
}

/// Prints nothing for a user who may not read the configs.
async fn warn_of_retention(admin: &Admin, name: &QueueName) {
    if admin.has_lost_job_retention(name).await.unwrap_or(false) {
        let (topic, arguments) = (&name.topic, arguments(name));
        note(format_args!(
            "warning: retention may delete unfinished jobs of topic {topic}: run `ottla queue create {arguments}`"
        ));
    }
}

fn read_limits() -> ReadLimits {
    ReadLimits::new(Arc::new(ThreadWorkers::new(1)), LETTER_BYTES_MAX)
}

/// Replaces control characters, which would break a table or command the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// A number of milliseconds with its unit.
fn millis(millis: u64) -> String {
    span(millis as f64 / 1000.0)
}

/// The time from `earlier` to `later` as one word, so that scripts can split a row at spaces.
fn between(earlier: Timestamp, later: Timestamp) -> String {
    millis(later.0.saturating_sub(earlier.0).max(0).unsigned_abs()).replace(' ', "")
}
