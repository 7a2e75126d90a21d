//! `ottla group delete-offsets`.

use anyhow::bail;
use ottla_admin::groups::Selection;
use ottla_admin::text::counted;

use super::selection;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla group delete-offsets`.
#[derive(Debug, clap::Args)]
#[command(after_help = "The group may have members, as long as none of them subscribes to the topic.

Example:
    ottla group delete-offsets email-service --topic orders")]
pub(super) struct DeleteOffsets {
    /// The group id
    group: String,

    /// A topic, or some of its partitions; may be repeated
    #[arg(short, long, required = true, value_name = "TOPIC[:0,1]", value_parser = selection::parse)]
    topic: Vec<Selection>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(delete: &DeleteOffsets) -> anyhow::Result<()> {
    let group = &delete.group;
    delete.connect.run(async |admin| {
        let partitions = admin.committed_partitions(group, &delete.topic).await?;
        if partitions.is_empty() {
            admin.group(group).await?;
            bail!("group {group} has no committed offsets for these partitions");
        }
        admin.delete_offsets(group, &partitions).await?;
        let count = counted(partitions.len(), "partition", "partitions");
        delete.output.show(&partitions, &format!("deleted the offsets of {count} of group {group}\n"))
    })
}
