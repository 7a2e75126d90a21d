//! `ottla broker decommission`.

use anyhow::bail;
use ottla_admin::Admin;
use ottla_admin::brokers::DecommissionPlan;
use ottla_admin::cluster::Problem;
use ottla_admin::text::problems;

use super::drain::drain;
use super::unregister::{show, unregister};
use crate::cli::connect::Connect;
use crate::cli::moves::PlanOptions;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::stop_signal::StopSignal;

/// The arguments of `ottla broker decommission`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Drains the broker as `ottla broker drain` does, removes it from the voters if it is one, waits for you to stop it,
and unregisters it. If the command is interrupted, run it again.

Example:
    ottla broker decommission 4 --throttle 50M"
)]
pub(super) struct Decommission {
    /// The broker's node.id
    #[arg(value_name = "NODE", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    node: i32,

    #[command(flatten)]
    plan: PlanOptions,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(command: &Decommission) -> anyhow::Result<()> {
    let Decommission { node, ref plan, ref connect, output } = *command;
    connect.run(async |session| {
        let DecommissionPlan { is_voter, voters } = session.plan_decommission(node).await?;
        let quorum = if is_voter { format!(" and from the {voters} voters") } else { String::new() };
        drain(session, &[node], plan, Some(&format!("removes node {node} from the cluster{quorum}")), output).await?;
        if plan.dry_run {
            return Ok(());
        }

        check_strays(session, node).await?;
        if is_voter {
            session.remove_voter(node, None).await?;
            note(format_args!("removed controller {node} from the voters"));
        }
        if wait_for_shutdown(session, node).await? {
            unregister(session, node).await?;
        }
        show(node, output)
    })
}

/// A drain does not move set-aside data, and nothing reports that once the broker is unregistered.
async fn check_strays(admin: &Admin, node: i32) -> anyhow::Result<()> {
    for disk in admin.health().await?.log_dirs.into_iter().filter(|disk| disk.broker == node) {
        if disk.findings.strays.iter().any(|stray| stray.reason.is_some()) {
            bail!("{}; then run the same command again", problems::describe(Problem::SetAsideRecords(disk)));
        }
        if !disk.findings.strays.is_empty() {
            note(format_args!(
                "warning: {} has stray directories that are not known to be complete elsewhere: keep that disk, or keep the \
                 broker running until `ottla cluster describe` no longer notes them",
                disk.path.display()
            ));
        }
    }
    Ok(())
}

/// Asks the operator to stop `node`, and waits for that. Returns true if the broker is still registered.
async fn wait_for_shutdown(admin: &Admin, node: i32) -> anyhow::Result<bool> {
    let mut stop = StopSignal::listen()?;
    if admin.topology().await?.is_running(node) {
        note(format_args!("broker {node} is drained: stop it now; waiting for it to shut down"));
    }
    tokio::select! {
        is_registered = admin.wait_for_shutdown(node) => Ok(is_registered?),
        () = stop.received() => bail!("interrupted; stop broker {node}, and run the same command again"),
    }
}
