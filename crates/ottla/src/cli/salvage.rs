//! `ottla log salvage`: works on the data of a stopped node, without a cluster.

use ottla_base::TopicPartition;
use ottla_node::salvage_partition;
use ottla_storage::{PartitionFolder, QUORUM_FOLDER, SalvageReport};

use crate::cli::config::sources::Sources;
use crate::cli::start::{in_environment, load_for_tool};
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::write_to_stdout;

/// The arguments of `ottla log salvage`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "For a corrupt partition that no other replica can repair. Stop the node, and run this with its usual
configuration. Intact batches keep their offsets, and the original files are kept in a stray directory. It needs disk
space for a copy of the corrupt segments, and for one segment more. If it is interrupted, run it again.

Examples:
    ottla log salvage orders-3 server.properties --dry-run
    ottla log salvage __consumer_offsets-7 server.properties"
)]
pub(super) struct Salvage {
    /// The topic and the partition's number, as in orders-3
    #[arg(value_name = "PARTITION", value_parser = parse_partition)]
    partition: TopicPartition,

    #[command(flatten)]
    sources: Sources,

    /// Only print the offsets that are lost
    #[arg(long)]
    dry_run: bool,

    /// Do not prompt for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn run(salvage: &Salvage) -> anyhow::Result<()> {
    let partition = &salvage.partition;
    let loaded = load_for_tool(&salvage.sources)?;
    let report = in_environment(&loaded, |environment, _| {
        if !salvage.dry_run && !salvage.yes {
            let report = salvage_partition(&environment, &loaded, partition, true)?;
            if !report.is_corrupt {
                return Ok(report);
            }
            confirm(&format!("{}this rewrites the corrupt files of {partition}", findings(partition, &report)))?;
        }
        salvage_partition(&environment, &loaded, partition, salvage.dry_run)
    })?;
    let mut text = findings(partition, &report);
    if report.is_corrupt && !salvage.dry_run {
        text += &next_steps(partition, &report);
    }
    write_to_stdout(text.as_bytes())
}

fn parse_partition(text: &str) -> Result<TopicPartition, &'static str> {
    match PartitionFolder::parse(text) {
        Some(PartitionFolder::Live(partition)) => Ok(partition),
        _ if text == QUORUM_FOLDER => Err("the metadata log cannot be salvaged"),
        _ => Err("expected a topic and a partition's number, as in orders-3"),
    }
}

fn findings(partition: &TopicPartition, report: &SalvageReport) -> String {
    if !report.is_corrupt {
        return format!("{partition} has no corrupt batches; if an index is missing, the next start rebuilds it\n");
    }
    if report.lost.is_empty() {
        return format!("{partition} has corrupt files, but has lost no records\n");
    }
    let lost = report.lost.iter().map(|it| format!("{partition} has lost offsets {} to {}\n", it.start, it.end.0 - 1));
    let mut text = lost.collect::<String>() + consequences(partition.topic.as_str()) + "\n";
    if report.interrupts_transactions {
        text += "A transaction was open there, and may lack records.\n";
    }
    for offsets in &report.in_doubt {
        text += &format!(
            "The outcome of transactions at offsets {} to {} is unknown: review their records with \
             isolation.level=read_uncommitted before you acknowledge the loss.\n",
            offsets.start,
            offsets.end.0 - 1
        );
    }
    text
}

fn consequences(topic: &str) -> &'static str {
    match topic {
        "__consumer_offsets" => {
            "Groups may return to an earlier committed offset, or have none and follow auto.offset.reset: check them \
             with `ottla group describe` before their consumers start."
        }
        "__transaction_state" => {
            "Transactional producers may have to restart, and transactions may stay open: look for those with `ottla \
             transaction find-hanging`."
        }
        "__queue_state" => {
            "Jobs and stream entries may be delivered again or be skipped, and queues, schedules and the groups of \
             streams may be missing. Retention keeps the jobs until the loss is acknowledged."
        }
        "__schemas" => {
            "Records with a lost schema cannot be decoded until `ottla schema import` restores it from an export. No \
             other schema gets its id."
        }
        _ => "Consumers skip these offsets. In a compacted topic, older values of the lost keys may return.",
    }
}

fn next_steps(partition: &TopicPartition, report: &SalvageReport) -> String {
    let mut text = format!("salvaged {partition}: start the node now\n");
    if !report.lost.is_empty() {
        let TopicPartition { topic, partition } = partition;
        text += &format!("then run `ottla partition acknowledge-loss {topic} --partition {partition}`\n");
    }
    if let Some(stray) = &report.kept_in {
        text += &format!("the original files stay until you run `ottla log stray delete {}`\n", stray.display());
    }
    text
}
