//! `ottla cluster rebalance`.

use std::collections::BTreeSet;

use super::problems::first_few;
use crate::cli::confirm::{ask, can_ask};
use crate::cli::connect::Connect;
use crate::cli::moves::{Goal, Moving, Survey};
use crate::cli::output::{Output, counted, note};

/// The replicas that a topic gets by default in a cluster that has enough brokers.
const USUAL_FACTOR: usize = 3;

/// The arguments of `ottla cluster rebalance`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Gives all brokers an equal share of each topic's replicas and leaders, and spreads each partition over the racks.
Shows what would move, asks, and follows the moves to their end. If it is interrupted, they go on: run it again.

Examples:
    ottla cluster rebalance --dry-run
    ottla cluster rebalance --throttle 50M
    ottla cluster rebalance --min-replication-factor 3 --yes"
)]
pub(super) struct Rebalance {
    /// Add replicas to all topics that have fewer, __consumer_offsets too
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = clap::value_parser!(u16).range(1..))]
    min_replication_factor: Option<u16>,

    #[command(flatten)]
    moving: Moving,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(command: &Rebalance) -> anyhow::Result<()> {
    let Rebalance { min_replication_factor, moving, connect, output } = command;
    connect.run(async |session| {
        let survey = Survey::take_for_plan(session).await?;
        let factor_min = match min_replication_factor {
            Some(factor) => usize::from(*factor),
            None => offer_replicas(&survey, !moving.yes && !moving.dry_run && can_ask())?,
        };
        moving.reach(session, &survey, &Goal::Rebalance { factor_min }, None, *output).await
    })
}

/// Offers more replicas if topics have only one, as those of a cluster's first node do. Returns the number that all topics shall have.
fn offer_replicas(survey: &Survey, may_ask: bool) -> anyhow::Result<usize> {
    let single = survey.partitions.iter().filter(|(_, partition)| partition.target().len() == 1);
    let topics = Vec::from_iter(single.map(|(name, _)| &name.topic).collect::<BTreeSet<_>>());
    let factor = survey.brokers.values().filter(|broker| broker.is_open()).count().min(USUAL_FACTOR);
    if topics.is_empty() || factor < 2 {
        return Ok(1);
    }
    let risk =
        format!("{} only one replica ({})", counted(topics.len(), "topic has", "topics have"), first_few(&topics));
    if !may_ask {
        note(format_args!("{risk}: --min-replication-factor {factor} adds more"));
        return Ok(1);
    }
    let is_wanted =
        ask(&format!("{risk}: a lost disk loses records.\nPlan at least {factor} replicas for every topic?"))?;
    Ok(if is_wanted { factor } else { 1 })
}
