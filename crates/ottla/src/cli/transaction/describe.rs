//! `ottla transaction describe`.

use ottla_admin::text::list;
use ottla_admin::transactions::TransactionDescription;
use ottla_base::{Clock, SystemClock};

use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla transaction describe`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The coordinator aborts a transaction that is open for longer than its timeout. Until it completes,
read_committed consumers cannot read past its first record in any of its partitions.

Example:
    ottla transaction describe payments-1 payments-2"
)]
pub(super) struct Describe {
    /// The transactional ids
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(describe: &Describe) -> anyhow::Result<()> {
    describe.connect.run(async |admin| {
        let transactions = admin.for_each(&describe.ids, async |id| admin.describe_transaction(id).await).await;
        describe.output.show_each(transactions, render)
    })
}

fn render(transaction: &TransactionDescription) -> String {
    let TransactionDescription { transactional_id: id, state, producer_id, producer_epoch, timeout_ms, .. } =
        transaction;
    let summary =
        format!("transaction {id}: {state}, producer {producer_id}, epoch {producer_epoch}, timeout {timeout_ms} ms");
    let Some(start) = transaction.start_timestamp.filter(|_| !transaction.partitions.is_empty()) else {
        return summary + "\n";
    };
    let mut table = Table::new(["topic", "partitions"]);
    transaction.partitions.iter().for_each(|(topic, partitions)| table.row([topic.clone(), list(partitions)]));
    format!("{summary}, open for {} ms\n\n{table}", (SystemClock::new().wall().0 - start).max(0))
}
