//! `ottla queue schedule`.

use std::time::Duration;

use ottla_admin::queues::{BackoffType, DEFAULT_ZONE, QueueName, Schedule, ScheduleDescription, Timing};
use ottla_admin::text::time;
use ottla_base::{Timestamp, queue_headers};

use super::jobs::beginning;
use super::{Named, advise, arguments, printable, title};
use crate::cli::args::{duration, name_value};
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla queue schedule`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "With --cron or --every, it creates or replaces the schedule, and is safe to repeat. Without them, it shows the schedule, or
lists all. The cluster adds one job for each tick, and after an outage one for all missed ticks.

A cron expression has the fields minute, hour, day, month and weekday, and may have the second before them.

Examples:
    ottla queue schedule mail digest --cron '0 8 * * mon-fri' --zone Europe/Berlin '{\"to\": \"all\"}'
    ottla queue schedule mail bounces --every 5m --attempts 1
    ottla queue schedule mail
    ottla queue schedule mail digest --delete"
)]
pub(super) struct Scheduling {
    #[command(flatten)]
    queue: Named,

    /// The schedule's name, which is also the key of its jobs
    #[arg(value_name = "SCHEDULE")]
    name: Option<String>,

    /// The data of its jobs [default: empty]
    #[arg(value_name = "JOB", requires = "timing")]
    value: Option<String>,

    /// Add a job at the times of this expression, as in '0 8 * * *' or @hourly
    #[arg(long, value_name = "EXPRESSION", group = "timing", requires = "name")]
    cron: Option<String>,

    /// The time zone of --cron, as in Europe/Berlin [default: UTC]
    #[arg(long, requires = "timing", conflicts_with = "every")]
    zone: Option<String>,

    /// Add a job at each multiple of this span since 1970, as in 30s, 5m or 1h
    #[arg(long, value_name = "SPAN", group = "timing", requires = "name", value_parser = duration::parse)]
    every: Option<Duration>,

    /// A header for every job; may be repeated
    #[arg(short = 'H', long, value_name = "NAME=VALUE", requires = "timing", value_parser = name_value::parse)]
    header: Vec<(String, String)>,

    /// The attempts of each job [default: the queue's]
    #[arg(long, value_name = "N", requires = "timing")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(queue_headers::ATTEMPTS_MAX)))]
    attempts: Option<u16>,

    /// Pause before each job's second attempt [default: the queue's]
    #[arg(long, value_name = "SPAN", requires = "timing", value_parser = duration::parse)]
    backoff: Option<Duration>,

    /// exponential doubles the pause with each further attempt, and fixed does not [default: exponential]
    #[arg(long, value_name = "TYPE", requires = "timing")]
    backoff_type: Option<BackoffType>,

    /// The priority of each job, from 0, which goes first, to 255 [default: 0]
    #[arg(long, value_name = "NUMBER", requires = "timing")]
    priority: Option<u8>,

    /// Add no job while the last one is waiting or delayed
    #[arg(long, requires = "timing")]
    skip_if_waiting: bool,

    /// Delete the schedule; the jobs that it has added stay
    #[arg(long, requires = "name")]
    #[arg(conflicts_with_all = ["timing", "value", "zone", "header", "attempts", "backoff", "backoff_type", "priority", "skip_if_waiting"])]
    delete: bool,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(scheduling: &Scheduling) -> anyhow::Result<()> {
    let Scheduling { connect, output, .. } = scheduling;
    let queue = scheduling.queue.name();
    let advised = |error| advise(error, &queue);
    connect.run(async |admin| {
        let Some(name) = &scheduling.name else {
            return show_all(&queue, &admin.list_schedules(&queue).await.map_err(advised)?, *output);
        };
        if let Some(schedule) = scheduling.schedule(name) {
            let set = admin.set_schedule(&queue, schedule).await.map_err(advised)?;
            let next = or_dash(set.next_tick.map(tick));
            output.show(&set, &format_args!("set schedule {name} of {}; its next tick is at {next}\n", title(&queue)))
        } else if scheduling.delete {
            let deleted = admin.delete_schedule(&queue, name).await.map_err(advised)?;
            output.show(&deleted, &format_args!("deleted schedule {name} of {}\n", title(&queue)))
        } else {
            let found = admin.describe_schedule(&queue, name).await.map_err(advised)?;
            output.show(&found, &table(std::slice::from_ref(&found)))
        }
    })
}

impl Scheduling {
    /// The schedule to set, if the arguments have a timing.
    fn schedule(&self, name: &str) -> Option<Schedule> {
        let zone = self.zone.as_deref().unwrap_or(DEFAULT_ZONE).to_owned();
        let timing = match self.cron.clone() {
            Some(expression) => Timing::Cron { expression, zone },
            None => Timing::Every { millis: self.every?.as_millis().try_into().unwrap_or(u64::MAX) },
        };
        let options = [
            (queue_headers::PRIORITY, self.priority.map(|priority| priority.to_string())),
            (queue_headers::ATTEMPTS, self.attempts.map(|attempts| attempts.to_string())),
            (queue_headers::BACKOFF_MS, self.backoff.map(|backoff| backoff.as_millis().to_string())),
            (queue_headers::BACKOFF_TYPE, self.backoff_type.map(|it| it.name().to_owned())),
        ];
        let options = options.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let headers = self.header.iter().cloned().chain(options).collect();
        let value = self.value.clone().unwrap_or_default();
        Some(Schedule { name: name.to_owned(), timing, value, headers, skip_if_waiting: self.skip_if_waiting })
    }
}

fn show_all(queue: &QueueName, schedules: &[ScheduleDescription], output: Output) -> anyhow::Result<()> {
    if schedules.is_empty() {
        let example = format!("`ottla queue schedule {} SCHEDULE --every 1h`", arguments(queue));
        return output.show(&schedules, &format_args!("{} has no schedules: {example} sets one\n", title(queue)));
    }
    output.show(&schedules, &table(schedules))
}

fn table(schedules: &[ScheduleDescription]) -> Table {
    let mut table = Table::new(["schedule", "timing", "zone", "next tick", "last tick", "last job", "owner", "data"]);
    for schedule in schedules {
        table.row([
            printable(&schedule.name),
            or_dash(schedule.cron.as_deref().map(printable).or(schedule.every_ms.map(interval))),
            or_dash(schedule.zone.as_deref().map(printable)),
            or_dash(schedule.next_tick.map(tick)),
            or_dash(schedule.last_tick.map(tick)),
            or_dash(schedule.last_job.as_ref()),
            printable(&schedule.owner_in_words()),
            beginning(schedule.value.as_bytes()),
        ]);
    }
    table
}

/// The interval in the largest unit that it is a multiple of. A rounded one would suggest other ticks.
fn interval(millis: u64) -> String {
    format!("every {}", duration::format(millis))
}

fn tick(millis: i64) -> String {
    time::format(Timestamp(millis)).replace(".000Z", "Z")
}
