//! `ottla partition elect-leader`.

use ottla_admin::elections::{ElectionOutcome, ElectionType};

use super::{select, show};
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla partition elect-leader`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The preferred leader is the first replica of a partition. The controller restores it automatically every few minutes
(leader.imbalance.check.interval.seconds).

--unclean is the last resort for an offline partition, when no replica with all acknowledged records will return. It loses records.

Examples:
    ottla partition elect-leader
    ottla partition elect-leader orders --partition 4 --unclean"
)]
pub(super) struct ElectLeader {
    /// A topic [default: all]
    topic: Option<String>,

    /// A partition, or a comma-separated list [default: all]
    #[arg(short, long, value_name = "NUMBER", value_delimiter = ',', requires = "topic", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,

    /// Elect a leader even if acknowledged records are lost
    #[arg(long, requires = "topic")]
    unclean: bool,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(command: &ElectLeader) -> anyhow::Result<()> {
    let election_type = if command.unclean { ElectionType::Unclean } else { ElectionType::Preferred };
    let mut outcomes = command.connect.run(async |admin| {
        let partitions = match &command.topic {
            Some(topic) => Some(select(admin, topic, &command.partition).await?),
            None => None,
        };
        Ok(admin.elect_leaders(election_type, partitions.as_deref()).await?)
    })?;
    outcomes.retain(|(_, outcome)| *outcome != ElectionOutcome::NotNeeded);
    let outcomes = outcomes.into_iter().map(|(partition, outcome)| (partition, outcome.rejection().cloned()));
    show(&outcomes.collect(), "elected the leaders of", command.output)
}
