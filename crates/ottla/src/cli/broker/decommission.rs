//! `ottla broker decommission`.

use std::time::Duration;

use anyhow::{bail, ensure};
use ottla_net::timer;
use ottla_protocol::messages::Uuid;

use super::drain::{check_empty, drain};
use super::unregister::{show, unregister};
use crate::cli::connect::{Connect, Session};
use crate::cli::moves::{Moving, Survey};
use crate::cli::output::{Output, note};
use crate::cli::quorum::{Change, change, describe_quorum};
use crate::cli::stop_signal::StopSignal;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The arguments of `ottla broker decommission`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Moves the broker's replicas as `ottla broker drain` does, takes its vote if it is a controller, waits until you have stopped
it, and has the cluster forget it. If it is interrupted, run it again.

Example:
    ottla broker decommission 4 --throttle 50M"
)]
pub(super) struct Decommission {
    /// The broker's node.id
    #[arg(value_name = "NODE", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    node: i32,

    #[command(flatten)]
    moving: Moving,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(command: &Decommission) -> anyhow::Result<()> {
    let Decommission { node, ref moving, ref connect, output } = *command;
    connect.run(async |session| {
        let quorum = session.retrying(async || describe_quorum(session).await).await?;
        let voters: Vec<i32> = quorum.controllers.iter().filter(|it| it.voter).map(|it| it.controller).collect();
        ensure!(
            voters != [node],
            "node {node} is the only controller with a vote: first give one to another with `ottla quorum add`"
        );
        let has_vote = voters.contains(&node);
        let vote =
            if has_vote { format!(", with one of the controllers' {} votes", voters.len()) } else { String::new() };
        drain(session, &[node], moving, Some(&format!("removes node {node} from the cluster{vote}")), output).await?;
        if moving.dry_run {
            return Ok(());
        }
        // The vote goes first, because the others may have no majority without this node.
        if has_vote {
            session.retrying(async || change(session, Change::Remove, node, Uuid::nil()).await).await?;
            note(format_args!("controller {node} has no vote any more"));
        }
        if wait_for_stop(session, node).await?.brokers.contains_key(&node) {
            session.retrying(async || unregister(session, node).await).await?;
        }
        show(node, output)
    })
}

/// Waits until `node` does not run, and returns the cluster as it is then. Errors: the node gets new replicas.
async fn wait_for_stop(session: &Session, node: i32) -> anyhow::Result<Survey> {
    let mut stop = StopSignal::listen()?;
    let mut survey = Survey::take(session).await?;
    if survey.is_running(node) {
        note(format_args!("broker {node} is empty: stop it now; this command waits for that"));
    }
    while survey.is_running(node) && !survey.has_replicas(node) {
        if timer::timeout(POLL_INTERVAL, stop.received()).await.is_ok() {
            bail!("interrupted; stop broker {node}, and run the same command again");
        }
        survey = Survey::take(session).await?;
    }
    check_empty(&survey, &[node])?;
    Ok(survey)
}
