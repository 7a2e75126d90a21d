//! `kafka-get-offsets.sh`: prints offsets as `topic:partition:offset`.

use std::ops::Range;

use anyhow::{Context as _, ensure};
use ottla_admin::offsets::OffsetSpec;
use ottla_admin::{Partitions, TopicPartition};
use ottla_base::Timestamp;

use super::name_filter::NameFilter;
use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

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

    /// Regular expressions for topics, each with a partition or a half-open range, as in orders:0,logs.*:2-5,:7-
    #[arg(long, value_name = "TOPIC:PARTITIONS", value_delimiter = ',')]
    topic_partitions: Vec<String>,

    /// latest, earliest, max-timestamp, earliest-local, latest-tiered, earliest-pending-upload, or a timestamp in milliseconds
    #[arg(long, default_value = "latest", allow_hyphen_values = true)]
    time: String,

    /// Exclude internal topics
    #[arg(long)]
    exclude_internal_topics: bool,
}

pub(super) fn run(get: &GetOffsets) -> anyhow::Result<()> {
    let ranges =
        get.topic_partitions.iter().map(|text| PartitionRange::parse(text)).collect::<anyhow::Result<Vec<_>>>()?;
    let spec = offset_spec(&get.time)?;
    let filter = get.topic.as_deref().map(NameFilter::parse).transpose()?;
    let offsets = get.server.run(async |admin| {
        let mut selected = Partitions::new();
        for topic in
            admin.list_topics().await?.iter().filter(|topic| !(get.exclude_internal_topics && topic.is_internal))
        {
            let mut partitions = topic.partition_numbers();
            partitions.retain(|index| get.partitions.is_empty() || get.partitions.contains(index));
            partitions
                .retain(|index| ranges.is_empty() || ranges.iter().any(|range| range.contains(&topic.name, *index)));
            if !partitions.is_empty() && filter.as_ref().is_none_or(|filter| filter.matches(&topic.name)) {
                selected.insert(topic.name.clone(), partitions);
            }
        }
        ensure!(!selected.is_empty(), "Could not match any topic-partitions with the specified filters");
        Ok(admin.available_offsets(&selected, spec).await?)
    })?;
    let line = |(TopicPartition { topic, partition }, offset)| format!("{topic}:{partition}:{offset}\n");
    write_to_stdout(offsets.into_iter().map(line).collect::<String>().as_bytes())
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
fn offset_spec(time: &str) -> anyhow::Result<OffsetSpec> {
    Ok(match time {
        "latest" | "-1" => OffsetSpec::Latest,
        "earliest" | "-2" => OffsetSpec::Earliest,
        "max-timestamp" | "-3" => OffsetSpec::MaxTimestamp,
        "earliest-local" | "-4" => OffsetSpec::EarliestLocal,
        "latest-tiered" | "-5" => OffsetSpec::LatestTiered,
        "earliest-pending-upload" | "-6" => OffsetSpec::EarliestPendingUpload,
        other => {
            let timestamp = other.parse().ok().filter(|timestamp| *timestamp >= 0);
            let message = || format!("--time {other} is neither a timestamp nor one of the words in --help");
            OffsetSpec::Timestamp(Timestamp(timestamp.with_context(message)?))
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
        let check = |time, expected| assert_eq!(offset_spec(time).unwrap(), expected, "{time}");
        check("-1", OffsetSpec::Latest);
        check("earliest", OffsetSpec::Earliest);
        check("-3", OffsetSpec::MaxTimestamp);
        check("1797944053468", OffsetSpec::Timestamp(Timestamp(1_797_944_053_468)));
        assert!(offset_spec("-7").is_err() && offset_spec("soon").is_err());
    }
}
