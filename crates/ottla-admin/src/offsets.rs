//! Offset lookups: the start and end of partitions, and the offset for a timestamp.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, Timestamp};
use ottla_client::StartOffset;
use ottla_client::Topics;
use ottla_client::offsets::{self, Position};

use crate::{Admin, ByPartition, Partitions, Result, TopicPartition};

/// A position in a partition. Source: Kafka `OffsetSpec`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The high watermark.
    Latest,
    /// The first record with this timestamp or a later one.
    Timestamp(Timestamp),
    /// The record with the highest timestamp.
    MaxTimestamp,
    /// The first record on the leader's own disk.
    EarliestLocal,
    /// The last record in tiered storage.
    LatestTiered,
    /// The first record that is not in tiered storage yet.
    EarliestPendingUpload,
    /// This offset, which is not compared with the log.
    Offset(i64),
}

impl Admin {
    /// Resolves `spec` in each of `partitions`. A partition in which no record matches gets its high watermark. Errors: a partition has no
    /// leader until the timeout, or its leader rejects the request.
    pub async fn list_offsets(&self, topic: &str, partitions: &[i32], spec: OffsetSpec) -> Result<BTreeMap<i32, i64>> {
        match spec.into() {
            StartOffset::Position(position) => Ok(offsets::find(&self.cluster, topic, partitions, position).await?),
            StartOffset::Offset(offset) => Ok(everywhere(partitions, offset)),
        }
    }

    /// Resolves `spec` in a single attempt, for reports. A partition is left out if it is offline, or if no record matches.
    pub async fn available_offsets(&self, partitions: &Partitions, spec: OffsetSpec) -> Result<ByPartition<i64>> {
        let names: Vec<&str> = partitions.keys().map(String::as_str).collect();
        self.metadata(Topics::Named(&names)).await?;
        let topics = Vec::from_iter(partitions.iter().map(|(topic, numbers)| (topic.as_str(), &numbers[..])));
        Ok(match spec.into() {
            StartOffset::Position(position) => {
                let known = offsets::known_in_topics(&self.cluster, &topics, position).await.into_iter();
                let found = known.filter(|(_, (_, offset))| *offset >= 0);
                found
                    .map(|(topic, (partition, offset))| (TopicPartition::new(topic.as_str(), partition), offset))
                    .collect_map()
            }
            StartOffset::Offset(offset) => {
                let all = topics.iter().flat_map(|(topic, numbers)| numbers.iter().map(move |number| (topic, number)));
                all.map(|(topic, partition)| (TopicPartition::new(*topic, *partition), offset)).collect_map()
            }
        })
    }

    /// Resolves `spec` in a single attempt, in one topic whose metadata was just fetched. A partition is left out if it is offline, and has
    /// -1 if no record matches.
    pub(crate) async fn look_up_available(
        &self,
        topic: &str,
        partitions: &[i32],
        spec: OffsetSpec,
    ) -> BTreeMap<i32, i64> {
        match spec.into() {
            StartOffset::Position(position) => offsets::known(&self.cluster, topic, partitions, position).await,
            StartOffset::Offset(offset) => everywhere(partitions, offset),
        }
    }
}

impl From<OffsetSpec> for StartOffset {
    fn from(spec: OffsetSpec) -> StartOffset {
        StartOffset::Position(match spec {
            OffsetSpec::Earliest => Position::Beginning,
            OffsetSpec::Latest => Position::End,
            OffsetSpec::Timestamp(timestamp) => Position::Time(timestamp),
            // A request carries these numbers in place of a timestamp. Source: Kafka `ListOffsetsRequest`.
            OffsetSpec::MaxTimestamp => Position::Time(Timestamp(-3)),
            OffsetSpec::EarliestLocal => Position::Time(Timestamp(-4)),
            OffsetSpec::LatestTiered => Position::Time(Timestamp(-5)),
            OffsetSpec::EarliestPendingUpload => Position::Time(Timestamp(-6)),
            OffsetSpec::Offset(offset) => return StartOffset::Offset(offset),
        })
    }
}

fn everywhere(partitions: &[i32], offset: i64) -> BTreeMap<i32, i64> {
    partitions.iter().map(|partition| (*partition, offset)).collect_map()
}
