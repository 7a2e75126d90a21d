//! `ottla group skip`.

use std::sync::Arc;

use ottla_admin::TopicPartition;
use ottla_admin::groups::{SkipPlan, SkippedRecord};
use ottla_admin::records::{Part, ReadLimits};
use ottla_admin::text::{size, time};
use ottla_base::{Clock, SystemClock, ThreadWorkers, Timestamp};

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::Output;

/// The largest record that is copied, which is the largest response that the client reads.
const RECORD_BYTES_MAX: usize = 127 << 20;

/// The most characters of a key or a value that are shown.
const SHOWN_MAX: usize = 200;

/// The arguments of `ottla group skip`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Copies the first record that the group has not committed to another topic, and commits the offset after it. The copy has
headers ottla.skipped.* that say where it comes from. Stop the group's members first.

Examples:
    ottla group skip email-service --topic signups --partition 2 --dry-run
    ottla group skip email-service --topic signups --partition 2 --yes"
)]
pub(super) struct Skip {
    /// The group id
    group: String,

    /// The topic that the group is stuck in
    #[arg(long)]
    topic: String,

    /// The partition that the group is stuck in
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    partition: i32,

    /// The topic for the copy, which is created if necessary [default: TOPIC.skipped]
    #[arg(long, value_name = "TOPIC")]
    copy_to: Option<String>,

    /// Show the record, and change nothing
    #[arg(long)]
    dry_run: bool,

    /// Do not prompt for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(skip: &Skip) -> anyhow::Result<()> {
    skip.connect.run(async |admin| {
        let limits = ReadLimits::new(Arc::new(ThreadWorkers::new(1)), RECORD_BYTES_MAX);
        let partition = TopicPartition::new(&skip.topic, skip.partition);
        let plan = admin.plan_skip(&skip.group, partition, skip.copy_to.clone(), &limits).await?;
        if skip.dry_run {
            return skip.output.show(&plan.outcome(), &format_args!("{}\n", preview(&plan)));
        }
        if !skip.yes {
            confirm(&preview(&plan))?;
        }
        let skipped = admin.execute_skip(&plan, &limits, SystemClock::new().wall()).await?;
        let SkippedRecord { group, partition, offset, copy_topic, .. } = &skipped;
        skip.output.show(
            &skipped,
            &format_args!("group {group} skipped offset {offset} of {partition}; the copy is in {copy_topic}\n"),
        )
    })
}

fn preview(SkipPlan { group, partition, record, copy_topic }: &SkipPlan) -> String {
    let (time, key, value) = (time::format(Timestamp(record.timestamp)), shown(&record.key), shown(&record.value));
    format!(
        "group {group} would skip offset {} of {partition} (written {time}, key {key}, value {value}), and a copy would go to {copy_topic}",
        record.offset
    )
}

/// The start of a field, quoted and with control characters escaped.
fn shown(part: &Option<Part>) -> String {
    let Some(part) = part else { return "null".to_owned() };
    let text = String::from_utf8_lossy(&part.bytes);
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{:?}… of {}", &text[..end], size(part.len as u64)),
        None => format!("{text:?}"),
    }
}
