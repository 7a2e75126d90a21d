//! `ottla topic describe`.

use ottla_admin::text::list;
use ottla_admin::topics::{PartitionDescription, TopicDescription};

use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla topic describe`.
#[derive(Debug, clap::Args)]
#[command(after_help = "START is a partition's log start offset, END its high watermark.

Example:
    ottla topic describe orders payments")]
pub(super) struct Describe {
    /// The topics' names
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(describe: &Describe) -> anyhow::Result<()> {
    describe.connect.run(async |admin| {
        let topics = admin.for_each(&describe.topics, async |topic| admin.describe_topic(topic).await).await;
        describe.output.show_each(topics, render)
    })
}

fn render(topic: &TopicDescription) -> String {
    let mut text = format!("topic {}, id {}\n", topic.topic, topic.topic_id);
    for (name, value) in &topic.settings {
        text += &format!("  {name}={}\n", value.as_deref().unwrap_or("(hidden)"));
    }
    let mut table = Table::new(["partition", "leader", "epoch", "replicas", "isr", "start", "end"]);
    for PartitionDescription { metadata, start_offset, end_offset } in &topic.partitions {
        table.row([
            metadata.partition.to_string(),
            or_dash(metadata.leader),
            metadata.leader_epoch.to_string(),
            list(&metadata.replicas),
            list(&metadata.in_sync_replicas),
            or_dash(*start_offset),
            or_dash(*end_offset),
        ]);
    }
    format!("{text}{table}")
}
