//! `kafka-get-offsets.sh`: prints offsets as `topic:partition:offset`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

use anyhow::{Context as _, bail};
use ottla_base::Timestamp;
use ottla_client::Topics;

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

    /// Regular expressions for topics, each with a partition or a range that leaves out its end, as in orders:0,logs.*:2-5,:7-
    #[arg(long, value_name = "TOPIC:PARTITIONS", value_delimiter = ',')]
    topic_partitions: Vec<String>,

    /// latest, earliest, max-timestamp, earliest-local, latest-tiered, earliest-pending-upload, or the milliseconds of a timestamp
    #[arg(long, default_value = "latest", allow_hyphen_values = true)]
    time: String,

    /// Leave out the cluster's own topics
    #[arg(long)]
    exclude_internal_topics: bool,
}

pub(super) fn run(get: &GetOffsets) -> anyhow::Result<()> {
    let ranges =
        get.topic_partitions.iter().map(|text| PartitionRange::parse(text)).collect::<anyhow::Result<Vec<_>>>()?;
    let position = position(&get.time)?;
    let filter = get.topic.as_deref().map(NameFilter::parse).transpose()?;
    let output = get.server.run(async |session| {
        let metadata = session.retrying(async || Ok(session.cluster.metadata(Topics::All).await?)).await?;
        let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        for topic in metadata.topics.iter().filter(|topic| !(get.exclude_internal_topics && topic.is_internal)) {
            let Some(name) = topic.name.as_ref().map(|name| name.to_string()) else { continue };
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            let chosen: Vec<i32> = indexes
                .filter(|index| get.partitions.is_empty() || get.partitions.contains(index))
                .filter(|index| ranges.is_empty() || ranges.iter().any(|range| range.contains(&name, *index)))
                .collect();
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

/// One entry of `--topic-partitions`.
struct PartitionRange {
    /// `None` for all topics.
    topics: Option<NameFilter>,
    partitions: Range<i64>,
}

impl PartitionRange {
    fn parse(text: &str) -> anyhow::Result<PartitionRange> {
        let (topics, range) = text.split_once(':').unwrap_or((text, ""));
        let number = |digits: &str| {
            let parsed = (!digits.is_empty()).then(|| digits.parse::<u32>().map(i64::from)).transpose();
            parsed.ok().with_context(|| format!("Invalid rule specification: {text}"))
        };
        let partitions = match range.split_once('-') {
            Some((start, end)) => number(start)?.unwrap_or(0)..number(end)?.unwrap_or(i64::MAX),
            None => number(range)?.map_or(0..i64::MAX, |only| only..only + 1),
        };
        Ok(PartitionRange { topics: (!topics.is_empty()).then(|| NameFilter::parse(topics)).transpose()?, partitions })
    }

    fn contains(&self, topic: &str, partition: i32) -> bool {
        self.topics.as_ref().is_none_or(|topics| topics.matches(topic))
            && self.partitions.contains(&i64::from(partition))
    }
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
    fn a_range_of_partitions_leaves_out_its_end() {
        let check = |text, expected: &[i32]| {
            let range = PartitionRange::parse(text).unwrap();
            assert_eq!(Vec::from_iter((0..4).filter(|index| range.contains("logs", *index))), expected, "{text}");
        };
        check("logs", &[0, 1, 2, 3]);
        check("l.*:2", &[2]);
        check(":1-3", &[1, 2]);
        check("logs:2-", &[2, 3]);
        check("logs:-1", &[0]);
        check("orders:0", &[]);
        assert!(PartitionRange::parse("logs:a").is_err() && PartitionRange::parse("logs:1-2-3").is_err());
    }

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
