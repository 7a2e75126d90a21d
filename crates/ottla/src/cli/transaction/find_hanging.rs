//! `ottla transaction find-hanging`.

use ottla_admin::text::time;
use ottla_base::{Clock, SystemClock, Timestamp};

use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla transaction find-hanging`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A transaction hangs if it is open in a partition and its coordinator does not know that. It blocks read_committed consumers
and compaction at its first offset. `ottla transaction abort --topic` ends it.

Examples:
    ottla transaction find-hanging
    ottla transaction find-hanging orders --idle-since 1m"
)]
pub(super) struct FindHanging {
    /// A topic [default: all, including internal ones]
    topic: Option<String>,

    /// Ignore producers that have written since this time; the default is that of transaction.max.timeout.ms
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = moment)]
    idle_since: Timestamp,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(find: &FindHanging) -> anyhow::Result<()> {
    find.connect.run(async |admin| {
        let partitions = admin.list_partitions(find.topic.as_deref(), None).await?;
        let hanging = admin.find_hanging_transactions(&partitions, None, find.idle_since).await?;
        if hanging.is_empty() {
            return find.output.show(&hanging, &"there are no hanging transactions\n");
        }
        let now = SystemClock::new().wall();
        let mut table = Table::new(["topic", "partition", "start offset", "producer", "epoch", "idle minutes"]);
        for open in &hanging {
            table.row([
                open.name.topic.clone(),
                open.name.partition.to_string(),
                open.start_offset.to_string(),
                open.producer_id.to_string(),
                open.producer_epoch.to_string(),
                (now.0.saturating_sub(open.last_timestamp) / 60_000).to_string(),
            ]);
        }
        find.output.show(&hanging, &table)
    })
}

fn moment(text: &str) -> anyhow::Result<Timestamp> {
    Ok(time::parse(text, SystemClock::new().wall())?)
}
