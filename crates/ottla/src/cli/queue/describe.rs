//! `ottla queue describe`.

use std::num::NonZeroU16;

use ottla_admin::queues::{JobList, QueueDescription, QueueSettings, QueueTotals};
use ottla_admin::text::{counted, span, time};
use ottla_base::Timestamp;

use super::list::{cells, warn};
use super::{Named, advise, arguments, jobs, millis, printable, title, warn_of_retention};
use crate::cli::connect::Connect;
use crate::cli::group::describe::assignment;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla queue describe`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "All jobs before START are finished. The totals of a partition begin at 0 when its leader changes or restarts.

Examples:
    ottla queue describe mail
    ottla queue describe mail --delayed
    ottla queue describe mail --dead --limit 5"
)]
pub(super) struct Describe {
    #[command(flatten)]
    queue: Named,

    /// List the jobs that wait for a worker
    #[arg(long, group = "jobs")]
    waiting: bool,

    /// List the jobs that are not due yet, soonest first
    #[arg(long, group = "jobs")]
    delayed: bool,

    /// List the unfinished jobs that have been delivered: active ones, and those that wait for a retry
    #[arg(long, group = "jobs")]
    open: bool,

    /// List the dead jobs, newest first; --json has their whole reasons
    #[arg(long, group = "jobs")]
    dead: bool,

    /// The most jobs to list
    #[arg(
        short = 'n',
        long,
        value_name = "NUMBER",
        default_value = "20",
        allow_negative_numbers = true,
        requires = "jobs"
    )]
    limit: NonZeroU16,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(describe: &Describe) -> anyhow::Result<()> {
    let (name, limit, output) = (describe.queue.name(), describe.limit.get().into(), describe.output);
    describe.connect.run(async |admin| {
        let queue = admin.describe_queue(&name).await.map_err(|error| advise(error, &name))?;
        warn(&queue.summary);
        warn_of_retention(admin, &name).await;
        match describe {
            Describe { waiting: true, .. } => jobs::show_list(admin, &name, JobList::Waiting, limit, output).await,
            Describe { delayed: true, .. } => jobs::show_list(admin, &name, JobList::Delayed, limit, output).await,
            Describe { open: true, .. } => jobs::show_open(admin, &name, limit, output).await,
            Describe { dead: true, .. } => jobs::show_dead(admin, &name, limit, output).await,
            _ => output.show(&queue, &render(&queue)),
        }
    })
}

fn render(queue: &QueueDescription) -> String {
    let QueueDescription { summary, settings, held_back, totals, partitions, members, http_workers } = queue;
    let [waiting, active, retrying, delayed, _] = cells(&summary.jobs);
    let dead = summary.dead.map(|dead| format!(", {dead} dead")).unwrap_or_default();
    let (name, workers) = (title(&summary.name), counted(summary.workers, "worker", "workers"));
    let mut text = format!(
        "{name}: {waiting} waiting, {active} active, {retrying} retrying, {delayed} delayed{dead}; {workers}\n"
    );
    if summary.paused == Some(true) {
        text += &format!("paused: workers get no jobs until `ottla queue resume {}`\n", arguments(&summary.name));
    }
    text.extend(held_back.iter().map(|limit| format!("held back: {limit}\n")));
    text.extend(settings.iter().map(|settings| settings_text(settings) + "\n"));
    text += &totals_text(totals);

    let mut table = Table::new(["partition", "start", "end", "waiting", "active", "retrying", "delayed", "oldest"]);
    for partition in partitions {
        let [waiting, active, retrying, delayed, oldest] = cells(&partition.jobs);
        let (start, end) = (partition.start_offset.to_string(), partition.end_offset.to_string());
        table.row([partition.partition.to_string(), start, end, waiting, active, retrying, delayed, oldest]);
    }
    text += &format!("\n{table}");
    if !members.is_empty() {
        let mut table = Table::new(["worker", "client", "host", "partitions"]);
        for member in members {
            table.row([
                member.member_id.clone(),
                member.client_id.clone(),
                member.host.clone(),
                assignment(member).join(" "),
            ]);
        }
        text += &format!("\n{table}");
    }
    if !http_workers.is_empty() {
        let mut table = Table::new(["http worker", "host", "last request"]);
        for worker in http_workers {
            let name = or_dash(worker.name.as_deref().map(printable));
            table.row([name, worker.host.clone(), time::format(Timestamp(worker.seen_at))]);
        }
        text += &format!("\n{table}");
    }
    text
}

/// The settings in one line.
pub(super) fn settings_text(settings: &QueueSettings) -> String {
    let backoff = settings.backoff_ms.zip(settings.backoff_max_ms).map(|(first, last)| match first {
        0 => "no backoff".to_owned(),
        _ => format!("backoff {} doubling up to {}", millis(first), millis(last)),
    });
    let dead = match &settings.dead_letter_topic {
        Some(topic) => format!("dead jobs go to {topic}"),
        None => "dead jobs are dropped".to_owned(),
    };
    let parts = [
        settings.attempts.map(|attempts| counted(attempts, "attempt", "attempts")),
        backoff.filter(|_| settings.attempts != Some(1)),
        settings.lock_ms.map(|lock| format!("lock {}", millis(lock))),
        settings.rate().map(|rate| format!("at most {rate}")),
        settings.concurrency_max.map(|max| format!("{max} at a time")),
        settings.order_by_key.then(|| "ordered by key".to_owned()),
        Some(dead),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(", ")
}

fn totals_text(totals: &QueueTotals) -> String {
    let QueueTotals { delivered, accepted, released, rejected, expired, .. } = totals;
    let mut text = format!(
        "totals: {delivered} delivered, {accepted} accepted, {released} released, {rejected} rejected, {expired} timed out\n"
    );
    if let Some(mean) = totals.processing_seconds_mean() {
        let attempts = (1..).zip(&totals.attempts).filter(|(_, count)| **count > 0);
        let attempts =
            Vec::from_iter(attempts.map(|(attempt, count): (u32, _)| format!("{count} in attempt {attempt}")));
        text += &format!("accepted: {}, after {} on average\n", attempts.join(", "), span(mean));
    }
    if totals.cancelled > 0 {
        text += &format!("cancelled: {}\n", counted(totals.cancelled, "job", "jobs"));
    }
    if totals.duplicates > 0 {
        text += &format!("skipped: {} with a repeated unique id\n", counted(totals.duplicates, "job", "jobs"));
    }
    if totals.archived > 0 {
        text += &format!(
            "warning: {} dropped, because the group has no dead-letter topic\n",
            counted(totals.archived, "job was", "jobs were")
        );
    }
    if totals.lost > 0 {
        text +=
            &format!("warning: {} deleted from the topic unfinished\n", counted(totals.lost, "job was", "jobs were"));
    }
    text
}
