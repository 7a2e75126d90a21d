//! `ottla broker drain`.

use ottla_admin::reassignments::Goal;

use crate::cli::connect::{Connect, Session};
use crate::cli::moves::{self, PlanOptions};
use crate::cli::terminal::output::Output;

/// The arguments of `ottla broker drain`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Shows the plan, prompts for confirmation, and waits for the reassignments. They continue if the command is interrupted:
run it again.

The broker stays in the cluster and is cordoned: neither new topics nor `ottla cluster rebalance` use it, until
`ottla config alter --broker 4 --delete cordoned.log.dirs`. A broker that is not running cannot be cordoned, but it can be drained if
its partitions have other replicas.

Examples:
    ottla broker drain 4 --throttle 50M
    ottla broker drain 4,5 --dry-run"
)]
pub(super) struct Drain {
    /// The broker's node.id, or a comma-separated list
    #[arg(value_name = "NODE", required = true, value_delimiter = ',', allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    nodes: Vec<i32>,

    #[command(flatten)]
    plan: PlanOptions,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(Drain { nodes, plan, connect, output }: &Drain) -> anyhow::Result<()> {
    connect.run(async |session| drain(session, nodes, plan, None, *output).await)
}

/// Moves all replicas off `nodes`. For `next_step`, see [`PlanOptions::execute`].
pub(super) async fn drain(
    session: &Session,
    nodes: &[i32],
    plan: &PlanOptions,
    next_step: Option<&str>,
    output: Output,
) -> anyhow::Result<()> {
    plan.execute(session, moves::topology(session).await?, Goal::Drain(nodes.to_vec()), next_step, output).await?;
    if plan.dry_run { Ok(()) } else { Ok(session.check_drained(nodes).await?) }
}
