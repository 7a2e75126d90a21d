//! `ottla partition reassignments`.

use ottla_admin::reassignments::Reassignment;
use ottla_admin::text::list;

use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla partition reassignments`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla partition reassignments")]
pub(super) struct Reassignments {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(Reassignments { connect, output }: &Reassignments) -> anyhow::Result<()> {
    let reassignments = connect.run(async |admin| Ok(admin.list_reassignments().await?))?;
    if reassignments.is_empty() {
        return output.show(&reassignments, &"no reassignments in progress\n");
    }
    let mut table = Table::new(["topic", "partition", "replicas", "adding", "removing"]);
    for Reassignment { partition, replicas, adding, removing } in &reassignments {
        table.row([
            partition.topic.clone(),
            partition.partition.to_string(),
            list(replicas),
            list(adding),
            list(removing),
        ]);
    }
    output.show(&reassignments, &table)
}
