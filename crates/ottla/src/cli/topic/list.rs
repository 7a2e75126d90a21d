//! `ottla topic list`.

use ottla_admin::topics::Topic;
use serde::Serialize;

use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla topic list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla topic list --json")]
pub(super) struct List {
    /// Include internal topics
    #[arg(long)]
    internal: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output for one topic.
#[derive(Debug, Serialize)]
struct Summary {
    topic: String,
    partitions: usize,
    replication_factor: usize,
    internal: bool,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    list.connect.run(async |admin| {
        let topics = admin.list_topics().await?.into_iter().filter(|topic| list.internal || !topic.is_internal);
        let topics: Vec<Summary> = topics.map(summary).collect();
        if topics.is_empty() && !list.output.json {
            return list.output.show(&topics, &"there are no topics: `ottla topic create NAME` creates one\n");
        }
        let mut table = Table::new(["topic", "partitions", "replication"]);
        for topic in &topics {
            let (partitions, replication) = (topic.partitions.to_string(), topic.replication_factor.to_string());
            table.row([topic.topic.clone(), partitions, replication]);
        }
        list.output.show(&topics, &table)
    })
}

fn summary(topic: Topic) -> Summary {
    let (partitions, replication_factor) = (topic.partitions.len(), topic.replication_factor());
    Summary { topic: topic.name, partitions, replication_factor, internal: topic.is_internal }
}
