//! `ottla cluster rebalance`.

use ottla_admin::reassignments::{Goal, Topology};
use ottla_admin::text::{counted, first_few};

use crate::cli::connect::Connect;
use crate::cli::moves::{self, PlanOptions};
use crate::cli::terminal::confirm::{ask, can_ask};
use crate::cli::terminal::output::{Output, note};

/// The default replication factor in a cluster that has enough brokers.
const DEFAULT_FACTOR: usize = 3;

/// The arguments of `ottla cluster rebalance`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Gives all brokers an equal share of each topic's replicas and leaders, and spreads each partition over the racks.
Shows the plan, prompts for confirmation, and waits for the reassignments. They continue if the command is interrupted: run it again.

Examples:
    ottla cluster rebalance --dry-run
    ottla cluster rebalance --throttle 50M
    ottla cluster rebalance --min-replication-factor 3 --yes"
)]
pub(super) struct Rebalance {
    /// Raise the replication factor of all topics to at least this, including __consumer_offsets
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = clap::value_parser!(u16).range(1..))]
    min_replication_factor: Option<u16>,

    #[command(flatten)]
    plan: PlanOptions,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(Rebalance { min_replication_factor, plan, connect, output }: &Rebalance) -> anyhow::Result<()> {
    connect.run(async |session| {
        let topology = moves::topology(session).await?;
        let factor_min = match min_replication_factor {
            Some(factor) => usize::from(*factor),
            None => offer_replication(&topology, !plan.yes && !plan.dry_run && can_ask())?,
        };
        plan.execute(session, topology, Goal::Rebalance { factor_min }, None, *output).await
    })
}

/// Offers to replicate topics that have a single replica, as those of a cluster's first node do. Returns the minimum replication factor.
fn offer_replication(topology: &Topology, may_prompt: bool) -> anyhow::Result<usize> {
    let topics = Vec::from_iter(topology.unreplicated_topics());
    let factor = topology.brokers.values().filter(|broker| broker.is_eligible()).count().min(DEFAULT_FACTOR);
    if topics.is_empty() || factor < 2 {
        return Ok(1);
    }
    let risk =
        format!("{} replication factor 1 ({})", counted(topics.len(), "topic has", "topics have"), first_few(&topics));
    if !may_prompt {
        note(format_args!("{risk}: raise it with --min-replication-factor {factor}"));
        return Ok(1);
    }
    let prompt = format!(
        "{risk}: a disk failure loses records.\nPlan a replication factor of at least {factor} for every topic?"
    );
    Ok(if ask(&prompt)? { factor } else { 1 })
}
