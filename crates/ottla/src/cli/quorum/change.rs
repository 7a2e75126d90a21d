//! `ottla quorum add` and `ottla quorum remove`.

use std::ops::RangeInclusive;

use ottla_protocol::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest, Uuid};
use serde::Serialize;

use crate::cli::connect::{Connect, Session};
use crate::cli::output::Output;
use crate::cli::refusal::Refusal;

const VERSIONS: RangeInclusive<i16> = 0..=0;

/// The arguments of `ottla quorum add`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Start the controller first, with the addresses of the others in controller.quorum.bootstrap.servers. It gets its vote
once it has the metadata. Three voters go on without one of them, and five without two.

Example:
    ottla quorum add 4"
)]
pub(super) struct Add {
    #[command(flatten)]
    voter: Voter,
}

/// The arguments of `ottla quorum remove`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A controller that has lost its disk is another one for the quorum: remove it, and add it again once it runs. If most
voters are lost for good, no controller can carry this out: see `ottla quorum recover`.

Example:
    ottla quorum remove 3"
)]
pub(super) struct Remove {
    #[command(flatten)]
    voter: Voter,
}

/// The arguments of both.
#[derive(Debug, clap::Args)]
struct Voter {
    /// The controller's node.id
    #[arg(value_name = "NODE", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    node: i32,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of both.
#[derive(Debug, Serialize)]
struct Changed {
    controller: i32,
    voter: bool,
}

/// A change of one voter.
#[derive(Debug, Clone, Copy)]
pub(in crate::cli) enum Change {
    Add,
    Remove,
}

pub(super) fn add(add: &Add) -> anyhow::Result<()> {
    run(Change::Add, &add.voter)
}

pub(super) fn remove(remove: &Remove) -> anyhow::Result<()> {
    run(Change::Remove, &remove.voter)
}

fn run(what: Change, voter: &Voter) -> anyhow::Result<()> {
    let Voter { node, connect, output } = voter;
    let node = *node;
    connect.run(async |session| {
        session.retrying(async || change(session, what, node, Uuid::nil()).await).await?;
        let (voter, words) = match what {
            Change::Add => (true, "has a vote now"),
            Change::Remove => (false, "has no vote any more"),
        };
        output.show(&Changed { controller: node, voter }, &format_args!("controller {node} {words}\n"))
    })
}

/// Has the quorum change one voter. `directory` is that of its log; the nil id leaves it open.
pub(in crate::cli) async fn change(session: &Session, what: Change, node: i32, directory: Uuid) -> anyhow::Result<()> {
    let broker = session.cluster.controller().await?;
    let (code, words) = match what {
        Change::Add => {
            let request = AddRaftVoterRequest::default()
                .with_cluster_id(None)
                .with_timeout_ms(session.timeout_ms())
                .with_voter_id(node)
                .with_voter_directory_id(directory);
            let response = broker.call(VERSIONS, &request).await?;
            (response.error_code, response.error_message)
        }
        Change::Remove => {
            let request = RemoveRaftVoterRequest::default()
                .with_cluster_id(None)
                .with_voter_id(node)
                .with_voter_directory_id(directory);
            let response = broker.call(VERSIONS, &request).await?;
            (response.error_code, response.error_message)
        }
    };
    Ok(Refusal::check(code, words.as_ref())?)
}
