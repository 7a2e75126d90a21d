//! `ottla partition relocate`.

use std::path::PathBuf;

use ottla_admin::text::counted;

use super::show;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};

/// The arguments of `ottla partition relocate`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The partitions stay available, and the move continues if the command is interrupted. To cancel it, give the
replicas' current directory. The broker's replica.alter.log.dirs.io.max.bytes.per.second throttles the move.

Example:
    ottla partition relocate orders --broker 1 --to /disk2/ottla"
)]
pub(super) struct Relocate {
    /// The topic's name
    topic: String,

    /// A partition, or a comma-separated list [default: all on the broker]
    #[arg(short, long, value_delimiter = ',')]
    partition: Vec<i32>,

    /// The broker whose replicas move
    #[arg(long, value_name = "ID")]
    broker: i32,

    /// One of the broker's log.dirs, as an absolute path
    #[arg(long, value_name = "DIRECTORY")]
    to: PathBuf,

    /// Exit as soon as the move has started
    #[arg(long)]
    no_wait: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(
    Relocate { topic, partition, broker, to, no_wait, connect, output }: &Relocate,
) -> anyhow::Result<()> {
    connect.run(async |admin| {
        let relocation = admin.plan_relocation(*broker, topic, partition, to).await?;
        admin.start_relocation(&relocation).await?;
        if !no_wait {
            let report = |count: usize| note(format_args!("{} remaining", counted(count, "partition", "partitions")));
            admin.wait_for_relocation(&relocation, report).await?;
        }
        let action = format!("{} {}", to.display(), if *no_wait { "is receiving" } else { "now has" });
        show(&relocation.partitions.into_iter().map(|partition| (partition, None)).collect(), &action, *output)
    })
}
