//! `ottla transaction list`.

use ottla_admin::transactions::{TransactionFilter, TransactionListing};

use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla transaction list`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "An id stays in the list, with the state of its last transaction, until it expires (transactional.id.expiration.ms).

Example:
    ottla transaction list --open"
)]
pub(super) struct List {
    /// List only ids with an open transaction
    #[arg(long)]
    open: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    list.connect.run(async |admin| {
        let listed = admin.list_transactions(&TransactionFilter { only_open: list.open, ..Default::default() }).await?;
        if listed.is_empty() {
            let none = if list.open { "there are no open transactions\n" } else { "there are no transactional ids\n" };
            return list.output.show(&listed, &none);
        }
        let mut table = Table::new(["transactional id", "state", "producer", "coordinator"]);
        for TransactionListing { transactional_id, state, producer_id, coordinator } in &listed {
            table.row([transactional_id.clone(), state.clone(), producer_id.to_string(), coordinator.to_string()]);
        }
        list.output.show(&listed, &table)
    })
}
