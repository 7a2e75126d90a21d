//! `ottla group delete`.

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::deletion::{self, Deletion, Kind};
use crate::cli::terminal::output::Output;

/// The arguments of `ottla group delete`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "An empty group is deleted automatically once its offsets have expired (offsets.retention.minutes).
A share group never is. Deleting one forgets its unfinished jobs, and retention no longer waits for them.

Example:
    ottla group delete email-service"
)]
pub(super) struct Delete {
    /// The group ids
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,

    /// Succeed if a group does not exist
    #[arg(long)]
    if_exists: bool,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(delete: &Delete) -> anyhow::Result<()> {
    delete.connect.run(async |admin| {
        let mut deletions = Vec::new();
        for group in &delete.groups {
            let rejection = admin.delete_group(group).await?;
            deletions.push(Deletion::new(Kind::Group, group.clone(), rejection, delete.if_exists));
        }
        deletion::show(&deletions, delete.output)
    })
}
