//! `ottla mirror alter`.

use anyhow::ensure;
use ottla_admin::mirrors::Alteration;
use ottla_metadata::Selection;

use super::Target;
use super::selection::SelectionArgs;
use crate::cli::moves::parse_rate;
use crate::cli::terminal::output::note;

/// The arguments of `ottla mirror alter`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Any option for topics replaces the whole selection of topics, and likewise for groups. A topic that is no longer selected
keeps its records and stays read-only, until you delete it, fail it over or select it again.

Examples:
    ottla mirror alter old --rate 200M
    ottla mirror alter old --topic orders --topic payments
    ottla mirror alter old --topic-pattern '.*' --no-rate"
)]
pub(super) struct Alter {
    #[command(flatten)]
    selection: SelectionArgs,

    /// The most bytes per second that each broker copies, such as 50M
    #[arg(long, value_name = "BYTES_PER_S", allow_negative_numbers = true, value_parser = parse_rate)]
    rate: Option<u64>,

    /// Remove the rate limit
    #[arg(long, conflicts_with = "rate")]
    no_rate: bool,

    /// The most connections from each broker to each broker of the source
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    connections: Option<u16>,

    #[command(flatten)]
    mirror: Target,
}

pub(super) fn run(alter: &Alter) -> anyhow::Result<()> {
    let given = |selection| Some(selection).filter(|it| *it != Selection::default());
    let alteration = Alteration {
        topics: given(alter.selection.topics()),
        groups: given(alter.selection.groups()),
        rate_max: alter.rate,
        removes_rate: alter.no_rate,
        connections: alter.connections,
    };
    ensure!(alteration != Alteration::default(), "nothing to change: see `ottla mirror alter --help`");

    let Target { name, output, .. } = &alter.mirror;
    alter.mirror.run(async |admin| {
        let changes_groups = alteration.groups.is_some();
admin.alter_mirror(name, alteration).await?;
if changes_groups {
note(format_args!("groups that are no longer selected keep their last copied state: delete or reset them here before they start"));
}
        output.show(&serde_json::json!({ "name": name }), &format_args!("altered mirror {name}\n"))
    })
}
