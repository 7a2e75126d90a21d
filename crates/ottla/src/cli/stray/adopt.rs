//! `ottla log stray adopt`.

use std::path::Path;

use anyhow::{anyhow, ensure};
use ottla_admin::strays::{AdoptedPartition, AdoptedTopic, Adoption, Error};
use ottla_admin::text::{list, size};
use ottla_base::{TopicId, Uuid};
use ottla_storage::directory::stray_listing::is_cut_file;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::{Output, note};

/// The arguments of `ottla log stray adopt`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "It works on the running cluster, from any machine. The longest copy of each partition leads. A partition that has
other records stays as it is. Each broker needs disk space for a second copy, until its stray directory is verified and deleted.

Examples:
    ottla log stray adopt orders --dry-run
    ottla log stray adopt orders
    ottla log stray adopt data/orders-0.*-stray --as orders-tail"
)]
pub(super) struct Adopt {
    /// A topic; with --as, also one path that `ottla log stray list` shows
    #[arg(value_name = "TOPIC|PATH")]
    source: String,

    /// Create a new topic for the records
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,

    /// The topic's id, if several topics of this name are set aside
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    topic_id: Option<Uuid>,

    /// The broker, if several have this path
    #[arg(long, value_name = "ID", requires = "new_name")]
    broker: Option<i32>,

    /// Show what would be adopted
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(adopt: &Adopt) -> anyhow::Result<()> {
    ensure!(adopt.new_name.is_some() || !adopt.source.contains('/'), "name a topic, or pass --as NAME with a path");
    let adoption = Adoption {
        source: name_in_log_dir(&adopt.source),
        new_name: adopt.new_name.clone(),
        topic_id: adopt.topic_id.map(TopicId),
        broker: adopt.broker,
        dry_run: adopt.dry_run,
    };
    let outcome = adopt.connect.run(async |admin| admin.adopt_strays(&adoption).await.map_err(advise))?;
    let verb = if adopt.dry_run { "would adopt" } else { "adopted" };
    let line = |AdoptedPartition { partition, leader, start_offset, end_offset, .. }: &AdoptedPartition| {
        let topic = &outcome.topic;
        format!(
            "{verb} {topic}-{partition} from broker {leader}: start offset {start_offset}, end offset {end_offset}\n"
        )
    };
    adopt.output.show(&outcome, &String::from_iter(outcome.partitions.iter().map(line)))?;
    show_notes(&outcome, adopt.new_name.is_some());
    ensure!(
        outcome.occupied_partitions.is_empty() || outcome.kept.is_empty(),
        "some set-aside data was not adopted: pass --as NAME to serve it as a new topic"
    );
    Ok(())
}

/// Brokers know a stray by its path in the log directory.
fn name_in_log_dir(source: &str) -> String {
    let parts = Vec::from_iter(source.split('/').filter(|part| !part.is_empty()));
    let depth = if is_cut_file(Path::new(source)) { 2 } else { 1 };
    parts[parts.len().saturating_sub(depth)..].join("/")
}

fn show_notes(outcome: &AdoptedTopic, is_renamed: bool) {
    let topic = &outcome.topic;
    if outcome.created && !topic.starts_with("__") {
        note(format!(
            "the former settings are not known, so {topic} keeps all records: set its retention and cleanup policy with \
             `ottla topic alter`, and check its number of partitions and replicas; a queue needs `ottla queue create` again, \
             once its dead-letter topic is adopted too"
        ));
    }
    if !is_renamed && !outcome.partitions.is_empty() {
        note(format!(
            "a copy may be older than its partition was: unless `ottla cluster describe` reports a loss for {topic}, \
             any later offsets are reused, so restart the consumers, and reset the groups whose lag is negative"
        ));
    }
    if !outcome.empty_partitions.is_empty() {
        note(format!(
            "no broker has a copy of these partitions, so they are empty: {}",
            list(&outcome.empty_partitions)
        ));
    }
    if !outcome.lost_partitions.is_empty() {
        note(format!(
            "no broker has a copy of these partitions, so they report a loss and skip offsets: {}",
            list(&outcome.lost_partitions)
        ));
    }
    if !outcome.occupied_partitions.is_empty() {
        note(format!("these partitions are in use, and stay as they are: {}", list(&outcome.occupied_partitions)));
    }
    if outcome.partitions.iter().any(|it| !it.outdated_replicas.is_empty()) {
        note(format!("outdated replicas stay and catch up, so {topic} may have more replicas than before"));
    }
    for AdoptedPartition { partition, end_offset, committed_offset, skipped_bytes, open_transactions, .. } in
        &outcome.partitions
    {
        if committed_offset > end_offset {
            note(format!(
                "a group has read {topic}-{partition} up to offset {committed_offset}, beyond its longest copy: it reports a \
                 loss, and skips offsets"
            ));
        }
        if *skipped_bytes > 0 {
            note(format!("{topic}-{partition} lacks {} of corrupt or overlapping batches", size(*skipped_bytes)));
        }
        if *open_transactions > 0 {
            note(format!(
                "{topic}-{partition} had open transactions, which may have committed; they are aborted and reported as a loss"
            ));
        }
    }
    for AdoptedPartition { partition, missing_offsets, .. } in &outcome.partitions {
        for gap in missing_offsets {
            note(format!("{topic}-{partition} lacks the files of offsets {} to {}", gap.start, gap.end - 1));
        }
    }
    for kept in &outcome.kept {
        note(format!("broker {} keeps {}: {}", kept.broker, kept.name, kept.cause));
    }
}

fn advise(error: ottla_admin::Error) -> anyhow::Error {
    if error.is_network_failure() {
        let cause = ottla_client::with_causes(&error);
        return anyhow!("the adoption is unfinished, and can be run again: {cause}");
    }

    let ottla_admin::Error::Adoption(cause) = &error else { return error.into() };
    let advice = match cause {
        Error::NameTaken(name) if name == "__consumer_offsets" => {
            "stop all consumers, and run `ottla topic delete __consumer_offsets`, which drops what they have committed since; \
             or keep that, and drop the older offsets with `ottla log stray delete`"
        }
        Error::NameTaken(name) if name == "__queue_state" => {
            "stop all workers and Redis clients, and run `ottla topic delete __queue_state`, which drops their progress since; \
             or keep that, and drop the older state with `ottla log stray delete`"
        }
        Error::NeedsNewTopic(_) | Error::NameTaken(_) => "pass --as with an unused name",
        Error::Unresponsive(_) => "start them, or run `ottla broker unregister` for those that are permanently lost",
        Error::PositionsFirst(topic) => &format!("run `ottla log stray adopt {topic}` first"),
        Error::PositionsRenamed(_) => "leave out --as",
        Error::SeveralTopics(_) => "choose one with --topic-id",
        Error::SeveralBrokers(_) => "choose one with --broker",
        Error::InvalidName(_) | Error::NotFound(_) | Error::Failed { .. } => return error.into(),
    };
    anyhow!("{error}; {advice}")
}
