//! `ottla schema list`.

use ottla_protocol::registry::{Deleted, Format, SchemaId, Summary};
use serde::Serialize;

use super::with_registry;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla schema list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
    ottla schema list
    ottla schema list users-value --deleted")]
pub(super) struct List {
    /// List the versions of this subject, instead of the latest version of each
    subject: Option<String>,

    /// List only the subjects that begin with this text
    #[arg(long, value_name = "TEXT", conflicts_with = "subject")]
    prefix: Option<String>,

    /// Include soft-deleted subjects and versions
    #[arg(long)]
    deleted: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output for one version.
#[derive(Debug, Serialize)]
struct Entry {
    subject: String,
    version: i32,
    id: SchemaId,
    format: Format,
    deleted: bool,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    let deleted = if list.deleted { Deleted::Include } else { Deleted::Exclude };
    let summaries = with_registry(&list.connect, async |admin| {
        Ok(match &list.subject {
            Some(subject) => admin.schema_versions(subject, deleted).await?,
            None => admin.schema_subjects(list.prefix.as_deref().unwrap_or_default(), deleted).await?,
        })
    })?;
    let entries = Vec::from_iter(summaries.into_iter().map(entry));
    match (entries.is_empty(), &list.prefix) {
        (true, Some(prefix)) => list.output.show(&entries, &format_args!("no subject begins with {prefix}\n")),
        (true, None) => {
            list.output.show(&entries, &"there are no subjects: `ottla schema register SUBJECT FILE` creates one\n")
        }
        (false, _) => list.output.show(&entries, &table(&entries)),
    }
}

fn entry(Summary { subject, version, is_deleted, id, format, .. }: Summary) -> Entry {
    Entry { subject, version, id, format, deleted: is_deleted }
}

fn table(entries: &[Entry]) -> Table {
    let mut table = Table::new(["subject", "version", "id", "format", ""]);
    for Entry { subject, version, id, format, deleted } in entries {
        let state = if *deleted { "deleted" } else { "" };
        table.row([subject.clone(), version.to_string(), id.to_string(), format.to_string(), state.to_owned()]);
    }
    table
}
