//! `ottla mirror list`.

use ottla_admin::mirrors::MirrorSummary;
use ottla_admin::reports::Listing;

use super::{advise, millis};
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::table::Table;

/// The arguments of `ottla mirror list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "LAG counts the records that remain to be copied, and BEHIND is the age of the oldest at most.

Example:
    ottla mirror list")]
pub(super) struct List {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    list.connect.run(async |admin| {
        let Listing { items, .. } = admin.list_mirrors().await.map_err(|error| advise(error.into(), "NAME", "NAME"))?;
        list.output.show(&items, &table(&items))?;
        if items.is_empty() && !list.output.json {
            note("there are no mirrors: see `ottla mirror create --help`");
        }
        Ok(())
    })
}

fn table(mirrors: &[MirrorSummary]) -> Table {
    let mut table = Table::new(["mirror", "source", "state", "topics", "copied", "lag", "behind", "problems"]);
    for mirror in mirrors {
        table.row([
            mirror.name.clone(),
            mirror.source.clone(),
            mirror.state.to_string(),
            mirror.topic_count.to_string(),
            mirror.state.show(mirror.progress_percent, |percent| format!("{percent}%")),
            mirror.state.show(mirror.lag, |lag| lag.to_string()),
            mirror.state.show(mirror.lag_ms, millis),
            mirror.problems.len().to_string(),
        ]);
    }
    table
}
