//! `ottla topic describe`.

use ottla_admin::cluster::TieredTopic;
use ottla_admin::reports::Reader;
use ottla_admin::text::list;
use ottla_admin::topics::{PartitionDescription, TopicDescription};
use serde::Serialize;

use crate::cli::connect::Connect;
use crate::cli::group::describe::compact_span;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla topic describe`.
#[derive(Debug, clap::Args)]
#[command(after_help = "START is a partition's log start offset, END its high watermark. The records of a tiered
topic before LOCAL START are only in the bucket.
The readers are groups, queues and Redis groups. PENDING counts the unfinished records that LAG leaves out: the delayed jobs of a
queue, or the entries that a Redis group has not acknowledged.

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

/// The output for one topic.
#[derive(Debug, Serialize)]
struct Report {
    #[serde(flatten)]
    topic: TopicDescription,
    readers: Vec<Reader>,
    /// The mirror that keeps the topic read-only, if the user may know it.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<String>,
}

pub(super) fn run(describe: &Describe) -> anyhow::Result<()> {
    describe.connect.run(async |admin| {
        let topics = admin.for_each(&describe.topics, async |topic| admin.describe_topic(topic).await).await;
        let found = Vec::from_iter(topics.iter().flatten().map(|topic| topic.topic.clone()));
        let readers = if found.is_empty() { Vec::new() } else { super::readers::find(admin, &found).await };
        // Kafka has no mirrors, and a user may lack the right to see them.
        let mirrors = if found.is_empty() { None } else { admin.mirrored_topics().await.ok() };
        let report = |topic: TopicDescription| Report {
            readers: readers.iter().filter(|it| it.topic == topic.topic).cloned().collect(),
            mirror: mirrors.as_ref().and_then(|mirrors| mirrors.get(&topic.topic)).cloned(),
            topic,
        };
        describe.output.show_each(topics.into_iter().map(|topic| topic.map(report)).collect(), render)
    })
}

fn render(Report { topic, readers, mirror }: &Report) -> String {
    let mut text = format!("topic {}, id {}\n", topic.topic, topic.topic_id);
    if let Some(mirror) = mirror {
        text += &format!("  read-only until it is promoted: see `ottla mirror describe {mirror}`\n");
    }
    for (name, value) in &topic.settings {
        text += &format!("  {name}={}\n", value.as_deref().unwrap_or("(hidden)"));
    }
    text += &tiering_note(topic).map(|note| format!("  {note}\n")).unwrap_or_default();
    let table = partitions_table(&topic.partitions);
    if readers.is_empty() { format!("{text}{table}") } else { format!("{text}{table}\n{}", readers_table(readers)) }
}

/// The cause for which a topic with `remote.storage.enable=true` evicts nothing, if one of its configs is that.
fn tiering_note(topic: &TopicDescription) -> Option<String> {
    let configs = topic.settings.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect();
    let obstacle = TieredTopic::of(&topic.topic, &configs)?.stays_local?;
    Some(format!("all records stay on the brokers' disks, because of {obstacle}"))
}

fn partitions_table(partitions: &[PartitionDescription]) -> Table {
    let is_tiered = partitions.iter().any(|partition| partition.local_start_offset.is_some());
    let mut columns = vec!["partition", "leader", "epoch", "replicas", "isr", "start", "end"];
    columns.extend(is_tiered.then_some("local start"));

    let mut table = Table::new(columns);
    for PartitionDescription { metadata, start_offset, local_start_offset, end_offset } in partitions {
        let mut row = vec![
            metadata.partition.to_string(),
            or_dash(metadata.leader),
            metadata.leader_epoch.to_string(),
            list(&metadata.replicas),
            list(&metadata.in_sync_replicas),
            or_dash(*start_offset),
            or_dash(*end_offset),
        ];
        row.extend(is_tiered.then(|| or_dash(local_start_offset.or(*start_offset))));
        table.row(row);
    }
    table
}

fn readers_table(readers: &[Reader]) -> Table {
    let mut table = Table::new(["reader", "partition", "members", "lag", "pending", "behind"]);
    for reader in readers {
        table.row([
            reader.to_string(),
            reader.partition.map_or_else(|| "all".to_owned(), |partition| partition.to_string()),
            or_dash(reader.members),
            or_dash(reader.lag),
            or_dash(reader.pending),
            or_dash(reader.delay.lag_seconds.map(compact_span)),
        ]);
    }
    table
}
