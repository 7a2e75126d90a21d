//! `ottla queue list`.

use ottla_admin::queues::{JobCounts, QueueSummary};
use ottla_admin::text::{counted, first_few};
use ottla_base::{Clock as _, SystemClock, Timestamp};

use super::{between, millis, title};
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla queue list`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Lists each topic that a share group reads. WAITING jobs can be taken now, ACTIVE ones are with a worker, RETRYING ones wait
for the end of their backoff, and DELAYED ones are not due yet. OLDEST is the time for which the oldest waiting job has been due.
DELIVERY says if the queue is paused, is ordered by key, or has a rate limit.

Example:
    ottla queue list --json"
)]
pub(super) struct List {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    list.connect.run(async |admin| {
        let queues = admin.list_queues().await?;
        if queues.is_empty() {
            return list.output.show(&queues, &"there are no queues: `ottla queue create NAME` creates one\n");
        }
        let mut table = Table::new([
            "queue", "group", "waiting", "active", "retrying", "delayed", "dead", "oldest", "workers", "delivery",
        ]);
        for queue in &queues {
            warn(queue);
            let [waiting, active, retrying, delayed, oldest] = cells(&queue.jobs);
            let (topic, group) = (queue.name.topic.clone(), queue.name.group.clone());
            table.row([
                topic,
                group,
                waiting,
                active,
                retrying,
                delayed,
                or_dash(queue.dead),
                oldest,
                queue.workers.to_string(),
                delivery(queue),
            ]);
        }
        list.output.show(&queues, &table)
    })
}

/// The limits on a queue's deliveries as one word, so that scripts can split a row at spaces.
fn delivery(queue: &QueueSummary) -> String {
    let limits = [
        (queue.paused == Some(true)).then(|| "paused".to_owned()),
        (queue.order_by_key == Some(true)).then(|| "by-key".to_owned()),
        queue.rate.map(|rate| format!("{}/{}", rate.max, millis(rate.window_ms.into()).replace(' ', ""))),
    ];
    let word = Vec::from_iter(limits.into_iter().flatten()).join(",");
    or_dash(Some(word).filter(|word| !word.is_empty()))
}

/// The waiting, active, retrying and delayed jobs, and the age of the oldest waiting one.
pub(super) fn cells(jobs: &JobCounts) -> [String; 5] {
    let oldest = jobs.oldest_waiting_timestamp.map(|since| between(Timestamp(since), SystemClock::new().wall()));
    let [waiting, active, retrying, delayed] =
        [jobs.waiting, jobs.active, jobs.retrying, jobs.delayed].map(|count| count.to_string());
    [waiting, active, retrying, delayed, or_dash(oldest)]
}

/// Names the jobs that the counts leave out.
pub(super) fn warn(queue: &QueueSummary) {
    let name = title(&queue.name);
    if !queue.unavailable_partitions.is_empty() {
        let partitions = first_few(&queue.unavailable_partitions);
        note(format_args!(
            "{name}: the counts lack partitions that are unavailable ({partitions}): see `ottla cluster describe`"
        ));
    }
    if queue.jobs.dying > 0 {
        let count = counted(queue.jobs.dying, "job waits", "jobs wait");
        note(format_args!(
            "{name}: {count} to be written to the dead-letter topic; if that lasts, see the broker's log"
        ));
    }
}
