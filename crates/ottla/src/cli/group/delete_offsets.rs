//! `ottla group delete-offsets`.

use anyhow::{bail, ensure};
use ottla_admin::groups::Selection;
use ottla_admin::text::counted;
use ottla_admin::{Admin, TopicPartition};

use super::selection;
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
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
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(delete: &DeleteOffsets) -> anyhow::Result<()> {
    let group = &delete.group;
    delete.connect.run(async |admin| {
        let is_share_group = admin.is_share_group(group).await?;
        let partitions = match is_share_group {
            true => share_partitions(admin, group, &delete.topic).await?,
            false => admin.committed_partitions(group, &delete.topic).await?,
        };
        if partitions.is_empty() {
            admin.group(group).await?;
            bail!("group {group} has no committed offsets for these partitions");
        }
        match is_share_group {
            true => delete_share_offsets(admin, group, &partitions).await?,
            false => admin.delete_offsets(group, &partitions).await?,
        }
        let count = counted(partitions.len(), "partition", "partitions");
        delete.output.show(&partitions, &format!("deleted the offsets of {count} of group {group}\n"))
    })
}

async fn share_partitions(admin: &Admin, group: &str, topics: &[Selection]) -> anyhow::Result<Vec<TopicPartition>> {
    ensure!(
        topics.iter().all(|it| it.partitions.is_empty()),
        "the offsets of a share group are deleted for whole topics"
    );
    let partitions = admin.share_offsets(group).await?.into_iter().map(|offset| offset.name);
    Ok(partitions.filter(|name| topics.iter().any(|selection| selection.topic == name.topic)).collect())
}

async fn delete_share_offsets(admin: &Admin, group: &str, partitions: &[TopicPartition]) -> anyhow::Result<()> {
    let mut topics: Vec<String> = partitions.iter().map(|name| name.topic.clone()).collect();
    topics.dedup();
    match admin.delete_share_offsets(group, &topics).await?.into_iter().find_map(|(topic, it)| Some((topic, it?))) {
        Some((topic, rejection)) => bail!("topic {topic}: {rejection}"),
        None => Ok(()),
    }
}
