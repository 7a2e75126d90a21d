//! `ottla mirror delete`.

use ottla_admin::mirrors::CopyState;
use ottla_admin::text::{counted, first_few};
use serde::Serialize;

use super::Target;
use crate::cli::terminal::confirm::confirm;

/// The arguments of `ottla mirror delete`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Promoted topics always stay. A mirror that has others is deleted only together with them. The source is not changed.

Examples:
    ottla mirror delete old
    ottla mirror delete trial --delete-topics --yes"
)]
pub(super) struct Delete {
    /// Delete the topics that are not promoted, with their records here
    #[arg(long)]
    delete_topics: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    mirror: Target,
}

/// The output of `ottla mirror delete`.
#[derive(Debug, Serialize)]
struct Deleted<'a> {
    name: &'a str,
    deleted_topics: &'a [&'a str],
}

pub(super) fn run(Delete { delete_topics, yes, mirror }: &Delete) -> anyhow::Result<()> {
    let name = &mirror.name;
    mirror.run(async |admin| {
        let topics = admin.describe_mirror(name).await?.topics;
        let doomed = topics.iter().filter(|topic| *delete_topics && topic.state != CopyState::Promoted);
        let doomed = Vec::from_iter(doomed.map(|topic| topic.name.as_str()));
        let named = format!("{} ({})", counted(doomed.len(), "topic", "topics"), first_few(&doomed));
        if !doomed.is_empty() && !yes {
            confirm(&format!("This deletes {named} with all records here"))?;
        }
        admin.delete_mirror(name, *delete_topics).await?;
        let detail = if doomed.is_empty() { String::new() } else { format!(" and {named}") };
        mirror.output.show(&Deleted { name, deleted_topics: &doomed }, &format_args!("deleted mirror {name}{detail}\n"))
    })
}
