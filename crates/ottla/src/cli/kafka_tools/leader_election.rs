//! `kafka-leader-election.sh`: elects the leaders of partitions.

use std::fmt::Write as _;
use std::path::PathBuf;

use anyhow::{bail, ensure};
use ottla_admin::TopicPartition;
use ottla_admin::elections::{ElectionOutcome, ElectionType};

use super::exception::ApiException;
use super::partitions_file::PartitionsFile;
use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

/// Elect the leaders of partitions.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-leader-election", version, infer_long_args = true)]
pub(super) struct LeaderElection {
    #[command(flatten)]
    server: Server,

    /// preferred, or unclean
    #[arg(long, value_name = "TYPE", ignore_case = true, value_parser = ["preferred", "unclean"])]
    election_type: String,

    #[command(flatten)]
    partitions: Partitions,

    /// The partition of --topic
    #[arg(long, requires = "topic", allow_negative_numbers = true)]
    partition: Option<i32>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Partitions {
    /// Elect the leaders of all partitions that need it
    #[arg(long)]
    all_topic_partitions: bool,

    /// The topic of a partition
    #[arg(long)]
    topic: Option<String>,

    /// A JSON file with partitions
    #[arg(long, value_name = "FILE")]
    path_to_json_file: Option<PathBuf>,
}

pub(super) fn run(tool: &LeaderElection) -> anyhow::Result<()> {
    let partitions = match &tool.partitions {
        Partitions { topic: Some(topic), .. } => {
            let Some(partition) = tool.partition else { bail!("--topic needs --partition") };
            Some(vec![TopicPartition::new(topic, partition)])
        }
        Partitions { path_to_json_file: Some(path), .. } => {
            let partitions = PartitionsFile::read(path)?.partitions;
            Some(
                partitions
                    .into_iter()
                    .map(|partition| TopicPartition::new(partition.topic, partition.partition))
                    .collect(),
            )
        }
        _ => None,
    };
    let kind = tool.election_type.to_uppercase();
    let election = if kind == "UNCLEAN" { ElectionType::Unclean } else { ElectionType::Preferred };
    let outcomes = tool.server.run(async |admin| Ok(admin.elect_leaders(election, partitions.as_deref()).await?))?;
    let (output, failures) = report(&kind, &outcomes);
    write_to_stdout(output.as_bytes())?;
    ensure!(failures == 0, "{failures} replica(s) could not be elected");
    Ok(())
}

/// The output of Kafka's tool, and the number of failures.
fn report(kind: &str, outcomes: &[(TopicPartition, ElectionOutcome)]) -> (String, usize) {
    let mut output = String::new();
    for (heading, expected) in [
        (format!("Successfully completed leader election ({kind}) for partitions"), ElectionOutcome::Elected),
        ("Valid replica already elected for partitions".to_owned(), ElectionOutcome::NotNeeded),
    ] {
        let names = Vec::from_iter(outcomes.iter().filter(|(_, it)| *it == expected).map(|(name, _)| name.to_string()));
        if !names.is_empty() {
            let _ = writeln!(output, "{heading} {}", names.join(", "));
        }
    }
    let failed = Vec::from_iter(outcomes.iter().filter_map(|(name, outcome)| Some((name, outcome.rejection()?))));
    for (name, rejection) in &failed {
        let exception = ApiException::of(rejection);
        let _ = writeln!(output, "Error completing leader election ({kind}) for partition: {name}: {exception}");
    }
    (output, failed.len())
}

#[cfg(test)]
mod tests {
    use ottla_protocol::ErrorCode;

    use super::*;

    #[test]
    fn partitions_are_reported_by_their_outcomes() {
        let rejected = ElectionOutcome::Rejected(ErrorCode::PreferredLeaderNotAvailable.into());
        let outcomes = [
            ("a", ElectionOutcome::Elected),
            ("b", ElectionOutcome::NotNeeded),
            ("c", ElectionOutcome::Elected),
            ("d", rejected),
        ];
        let outcomes = outcomes.map(|(topic, outcome)| (TopicPartition::new(topic, 0), outcome));
        let (output, failures) = report("PREFERRED", &outcomes);
        let lines: Vec<&str> = output.lines().collect();
        assert_eq!(lines[0], "Successfully completed leader election (PREFERRED) for partitions a-0, c-0");
        assert_eq!(lines[1], "Valid replica already elected for partitions b-0");
        let failed = "Error completing leader election (PREFERRED) for partition: d-0: \
                      org.apache.kafka.common.errors.PreferredLeaderNotAvailableException: ";
        assert!(lines[2].starts_with(failed), "{}", lines[2]);
        assert_eq!((lines.len(), failures), (3, 1));
    }
}
