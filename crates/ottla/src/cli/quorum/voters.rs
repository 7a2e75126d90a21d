//! `ottla quorum add` and `ottla quorum remove`.

use serde::Serialize;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla quorum add`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Start the controller first, with the other controllers in controller.quorum.bootstrap.servers. It becomes a voter
once it has caught up with the metadata log. Three voters tolerate one failure, and five tolerate two.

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
    after_help = "A voter that has lost its disk needs no removal: it regains its vote after it restarts with an empty one. If a
majority of the voters is permanently lost, this command cannot succeed: see `ottla quorum recover`.

Example:
    ottla quorum remove 3"
)]
pub(super) struct Remove {
    #[command(flatten)]
    voter: Voter,

    #[command(flatten)]
    _yes: Unprompted,
}

/// The arguments of both commands.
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

/// The output of both commands.
#[derive(Debug, Serialize)]
struct Changed {
    controller: i32,
    voter: bool,
}

pub(super) fn add(Add { voter: Voter { node, connect, output } }: &Add) -> anyhow::Result<()> {
    connect.run(async |admin| Ok(admin.add_voter(*node).await?))?;
    output.show(&Changed { controller: *node, voter: true }, &format_args!("added controller {node} to the voters\n"))
}

pub(super) fn remove(Remove { voter: Voter { node, connect, output }, .. }: &Remove) -> anyhow::Result<()> {
    connect.run(async |admin| Ok(admin.remove_voter(*node, None).await?))?;
    output.show(
        &Changed { controller: *node, voter: false },
        &format_args!("removed controller {node} from the voters\n"),
    )
}
