//! `ottla partition acknowledge-loss`.

use ottla_admin::log_dirs::AcknowledgedLoss;

use super::select;
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla partition acknowledge-loss`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "`ottla cluster describe` reports lost records until you acknowledge them. This deletes nothing. A broker that is down
reports its losses again when it returns.

Find out the cause first.
- If you have copied files in, restart the broker, and check that their records belong to the partition.
- If you have put back the files of a queue, run its skipped jobs with `ottla group reset-offsets`.
- If the topic has transactions, review those in doubt with `ottla consume --isolation read_uncommitted`.

Examples:
    ottla partition acknowledge-loss orders
    ottla partition acknowledge-loss orders --partition 4"
)]
pub(super) struct AcknowledgeLoss {
    /// The topic
    topic: String,

    /// A partition, or a comma-separated list [default: all]
    #[arg(short, long, value_name = "NUMBER", value_delimiter = ',', allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(command: &AcknowledgeLoss) -> anyhow::Result<()> {
    let losses = command.connect.run(async |admin| {
        let partitions = select(admin, &command.topic, &command.partition).await?;
        Ok(admin.acknowledge_losses(&partitions).await?)
    })?;
    let mut text: String = losses.iter().map(describe).collect();
    if losses.is_empty() {
        text.push_str("no running broker reports a loss in these partitions\n");
    }
    command.output.show(&losses, &text)?;
    Ok(())
}

fn describe(AcknowledgedLoss { broker, records }: &AcknowledgedLoss) -> String {
    let (partition, first, last) = (&records.partition, records.from, records.to.saturating_sub(1));
    format!("acknowledged the loss of offsets {first} to {last} of {partition} on broker {broker}\n")
}
