//! `kafka-get-offsets.sh`: prints offsets as `topic:partition:offset`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::{Context as _, bail, ensure};
use ottla_base::Timestamp;
use ottla_net::Topics;

use super::name_filter::NameFilter;
use super::server::Server;
use crate::cli::offsets::{self, Position};
use crate::cli::output::write_to_stdout;

/// Get the offsets of topics' partitions.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-get-offsets", version, infer_long_args = true)]
pub(super) struct GetOffsets {
    #[command(flatten)]
    server: Server,

    /// A regular expression for the topics' names
    #[arg(long, conflicts_with = "topic_partitions")]
    topic: Option<String>,

    /// Partitions of the topics, as in 0,2
    #[arg(long, value_delimiter = ',', conflicts_with = "topic_partitions")]
    partitions: Vec<i32>,

    /// Not served: topics, each with a range of partitions
    #[arg(long, hide = true)]
    topic_partitions: Option<String>,

    /// latest, earliest, max-timestamp, earliest-local, latest-tiered, earliest-pending-upload, or the milliseconds of a timestamp
    #[arg(long, default_value = "latest", allow_hyphen_values = true)]
    time: String,

    /// Leave out the cluster's own topics
    #[arg(long)]
    exclude_internal_topics: bool,
}

pub(super) fn run(get: &GetOffsets) -> anyhow::Result<()> {
    ensure!(get.topic_partitions.is_none(), "--topic-partitions is not served yet: use --topic and --partitions");
    let position = position(&get.time)?;
    let filter = get.topic.as_deref().map(NameFilter::parse).transpose()?;
    let output = get.server.run(async |session| {
        let metadata = session.retrying(async || Ok(session.cluster.metadata(Topics::All).await?)).await?;
        let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for topic in metadata.topics.iter().filter(|topic| !(get.exclude_internal_topics && topic.is_internal)) {
            let Some(name) = topic.name.as_ref().map(|name| name.to_string()) else { continue };
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            let chosen: Vec<i32> =
                indexes.filter(|index| get.partitions.is_empty() || get.partitions.contains(index)).collect();
            if !chosen.is_empty() && filter.as_ref().is_none_or(|filter| filter.matches(&name)) {
                topics.insert(name, chosen);
            }
        }
        if topics.is_empty() {
            bail!("Could not match any topic-partitions with the specified filters");
        }
        let mut output = String::new();
        for (topic, partitions) in topics {
            // A negative offset means that no record has such a time; Kafka's tool leaves the partition out.
            let known = offsets::known(session, &topic, &partitions, position).await;
            for (partition, offset) in known.into_iter().filter(|(_, offset)| *offset >= 0) {
                writeln!(output, "{topic}:{partition}:{offset}")?;
            }
        }
        Ok(output)
    })?;
    write_to_stdout(output.as_bytes())
}

/// Reads `--time`. Source: Kafka `GetOffsetShell`.
fn position(time: &str) -> anyhow::Result<Position> {
    Ok(match time {
        "latest" | "-1" => Position::End,
        "earliest" | "-2" => Position::Beginning,
        // The request has these numbers in place of a timestamp.
        "max-timestamp" | "-3" => Position::Time(Timestamp(-3)),
        "earliest-local" | "-4" => Position::Time(Timestamp(-4)),
        "latest-tiered" | "-5" => Position::Time(Timestamp(-5)),
        "earliest-pending-upload" | "-6" => Position::Time(Timestamp(-6)),
        other => {
            let timestamp = other.parse().ok().filter(|timestamp| *timestamp >= 0);
            let words = || format!("--time {other} is neither a timestamp nor one of the words in --help");
            Position::Time(Timestamp(timestamp.with_context(words)?))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_a_word_its_number_or_a_timestamp() {
        let check = |time, expected| assert_eq!(position(time).unwrap(), expected, "{time}");
        check("-1", Position::End);
        check("earliest", Position::Beginning);
        check("-3", Position::Time(Timestamp(-3)));
        check("1797944053468", Position::Time(Timestamp(1_797_944_053_468)));
        assert!(position("-7").is_err() && position("soon").is_err());
    }
}
