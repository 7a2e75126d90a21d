//! `ottla quorum describe`.

use ottla_admin::quorum::Quorum;

use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla quorum describe`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "LAG is the number of metadata log entries by which a controller is behind the active one. The quorum needs a
majority of its voters.

Example:
    ottla quorum describe"
)]
pub(super) struct Describe {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(Describe { connect, output }: &Describe) -> anyhow::Result<()> {
    let quorum = connect.run(async |admin| Ok(admin.describe_quorum().await?))?;
    output.show(&quorum, &table(&quorum))
}

/// A table with one row for each controller.
pub(in crate::cli) fn table(quorum: &Quorum) -> Table {
    let mut table = Table::new(["controller", "role", "end", "lag", "last seen", "addresses"]);
    for controller in &quorum.controllers {
        let role = match controller.voter {
            true if controller.id == quorum.leader => "active",
            true => "voter",
            false => "observer",
        };
        table.row([
            controller.id.to_string(),
            role.to_owned(),
            or_dash(controller.log_end_offset),
            or_dash(controller.lag),
            or_dash(controller.since_last_seen_ms.map(|ms| format!("{:.1} s", ms as f64 / 1000.0))),
            controller.addresses.join(" "),
        ]);
    }
    table
}
