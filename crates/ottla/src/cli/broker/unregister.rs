//! `ottla broker unregister`.

use ottla_admin::Admin;
use serde::Serialize;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::{Output, note};

/// The arguments of `ottla broker unregister`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Stop the broker first. Its replicas stay assigned to it until `ottla broker drain` moves them. If it restarts, it
registers again.

Example:
    ottla broker unregister 3"
)]
pub(super) struct Unregister {
    /// The broker's node.id
    #[arg(value_name = "NODE", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    node: i32,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla broker unregister`.
#[derive(Debug, Serialize)]
struct Unregistered {
    broker: i32,
    unregistered: bool,
}

pub(super) fn run(Unregister { node, connect, output, .. }: Unregister) -> anyhow::Result<()> {
    connect.run(async |session| unregister(session, node).await)?;
    show(node, output)
}

/// Reports that a broker was unregistered.
pub(super) fn show(node: i32, output: Output) -> anyhow::Result<()> {
    output.show(&Unregistered { broker: node, unregistered: true }, &format_args!("unregistered broker {node}\n"))
}

/// Unregisters a broker, and prints the controller's warning if there is one.
pub(super) async fn unregister(admin: &Admin, node: i32) -> anyhow::Result<()> {
    admin.unregister_broker(node).await?.into_iter().for_each(note);
    Ok(())
}
