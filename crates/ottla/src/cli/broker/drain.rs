//! `ottla broker drain`.

use anyhow::ensure;

use crate::cli::connect::{Connect, Session};
use crate::cli::moves::{Goal, Moving, Survey};
use crate::cli::output::Output;
use crate::cli::table::list;

/// The arguments of `ottla broker drain`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Shows what would move, asks, and follows the moves to their end. If it is interrupted, they go on: run it again.

The broker stays in the cluster, and is cordoned: neither new topics nor `ottla cluster rebalance` use it, until
`ottla config alter --broker 4 --delete cordoned.log.dirs`. A broker that does not run cannot be cordoned, but it can be drained if its
partitions have other replicas.

Examples:
    ottla broker drain 4 --throttle 50M
    ottla broker drain 4,5 --dry-run"
)]
pub(super) struct Drain {
    /// The broker's node.id, or several with commas
    #[arg(value_name = "NODE", required = true, value_delimiter = ',', allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    nodes: Vec<i32>,

    #[command(flatten)]
    moving: Moving,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(Drain { nodes, moving, connect, output }: &Drain) -> anyhow::Result<()> {
    connect.run(async |session| drain(session, nodes, moving, None, *output).await)
}

/// Moves all replicas away from `nodes`. For `sequel`, see [`Moving::reach`].
pub(super) async fn drain(
    session: &Session,
    nodes: &[i32],
    moving: &Moving,
    sequel: Option<&str>,
    output: Output,
) -> anyhow::Result<()> {
    let survey = Survey::take_for_plan(session).await?;
    let known = Vec::from_iter(survey.brokers.keys().copied());
    for node in nodes {
        ensure!(
            known.contains(node) || survey.has_replicas(*node),
            "there is no broker {node}: there is {}",
            list(&known)
        );
    }
    moving.reach(session, &survey, &Goal::Drain(nodes.to_vec()), sequel, output).await?;
    if moving.dry_run { Ok(()) } else { check_empty(&Survey::take(session).await?, nodes) }
}

/// Checks that no new topic has put replicas on `nodes`.
pub(super) fn check_empty(survey: &Survey, nodes: &[i32]) -> anyhow::Result<()> {
    for node in nodes {
        ensure!(!survey.has_replicas(*node), "broker {node} has got new replicas meanwhile: run the command again");
    }
    Ok(())
}
