//! `ottla group list`.

use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla group list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla group list --json")]
pub(super) struct List {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    list.connect.run(async |admin| {
        let groups = admin.list_groups().await?;
        if groups.is_empty() && !list.output.json {
            let none = "there are no groups: `ottla consume TOPIC --group NAME` creates one\n";
            return list.output.show(&groups, &none);
        }
        let mut table = Table::new(["group", "state", "protocol type"]);
        for group in &groups {
            table.row([group.group.clone(), group.state.clone(), group.protocol_type.clone()]);
        }
        list.output.show(&groups, &table)
    })
}
