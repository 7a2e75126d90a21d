//! Looks up offsets: the beginning and end of partitions, and the offset that belongs to a time.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::Context;
use futures_util::future::join_all;
use ottla_base::Timestamp;
use ottla_client::Topics;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::list_offsets_response::ListOffsetsPartitionResponse;
use ottla_protocol::messages::{BrokerId, ListOffsetsRequest};

use super::connect::Session;
use super::refusal::Refusal;
use super::topic::topic_name;

/// Begins with the first version that has an isolation level.
const VERSIONS: RangeInclusive<i16> = 2..=11;

/// A position in a partition whose offset the leader can look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Position {
    /// The first record in the log.
    Beginning,
    /// The end of what consumers can read: the high watermark.
    End,
    /// The end of what `read_committed` consumers can read: the first record of an open transaction, if there is one.
    StableEnd,
    /// The first record with this time or a later one; the end if there is none.
    Time(Timestamp),
}

impl Position {
    /// The timestamp that stands for the position in a request. Source: Kafka `ListOffsetsRequest`.
    fn timestamp(self) -> i64 {
        match self {
            Position::Beginning => -2,
            Position::End | Position::StableEnd => -1,
            Position::Time(timestamp) => timestamp.0,
        }
    }

    /// Source: Kafka `IsolationLevel`.
    fn isolation_level(self) -> i8 {
        match self {
            Position::StableEnd => 1,
            Position::Beginning | Position::End | Position::Time(_) => 0,
        }
    }
}

/// The offset of `position` in each of `partitions`. Errors: a partition has no leader until the session's timeout is over, or its leader
/// refuses.
pub(super) async fn find(
    session: &Session,
    topic: &str,
    partitions: &[i32],
    position: Position,
) -> anyhow::Result<BTreeMap<i32, i64>> {
    let ask = async || {
        session.cluster.metadata(Topics::Named(&[topic])).await?;
        list_offsets(session, topic, partitions, position).await.into_iter().collect::<anyhow::Result<_>>()
    };
    let mut offsets: BTreeMap<i32, i64> = session.retrying(ask).await?;
    // A negative offset means that no record has such a time.
    let missing: Vec<i32> = offsets.iter().filter(|(_, offset)| **offset < 0).map(|(index, _)| *index).collect();
    if !missing.is_empty() && position != Position::End {
        offsets.extend(Box::pin(find(session, topic, &missing, Position::End)).await?);
    }
    Ok(offsets)
}

/// Like [`find`], in a single attempt and without the partitions whose leader returns no offset.
pub(super) async fn known(
    session: &Session,
    topic: &str,
    partitions: &[i32],
    position: Position,
) -> BTreeMap<i32, i64> {
    list_offsets(session, topic, partitions, position).await.into_iter().flatten().collect()
}

async fn list_offsets(
    session: &Session,
    topic: &str,
    partitions: &[i32],
    position: Position,
) -> Vec<anyhow::Result<(i32, i64)>> {
    let mut led: BTreeMap<Option<BrokerId>, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        led.entry(session.cluster.leader(topic, *partition)).or_default().push(*partition);
    }
    let requests = led.into_iter().map(async |(leader, partitions)| {
        match list_offsets_of_leader(session, topic, leader, &partitions, position).await {
            Ok(offsets) => offsets,
            Err(error) => vec![Err(error)],
        }
    });
    join_all(requests).await.into_iter().flatten().collect()
}

async fn list_offsets_of_leader(
    session: &Session,
    topic: &str,
    leader: Option<BrokerId>,
    partitions: &[i32],
    position: Position,
) -> anyhow::Result<Vec<anyhow::Result<(i32, i64)>>> {
    let broker = session.leader_broker(leader).await?;
    let partition = |index: &i32| {
        ListOffsetsPartition::default()
            .with_partition_index(*index)
            .with_current_leader_epoch(-1)
            .with_timestamp(position.timestamp())
    };
    let requested_topic = ListOffsetsTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(partitions.iter().map(partition).collect());
    let request = ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(position.isolation_level())
        .with_topics(vec![requested_topic]);
    let response = broker.call(VERSIONS, &request).await?;
    let partition_offsets = response.topics.into_iter().next().context("the broker tells no offsets")?.partitions;
    let offset = |found: &ListOffsetsPartitionResponse| {
        let refused = Refusal::check(found.error_code, None);
        refused.with_context(|| format!("partition {}", found.partition_index))?;
        Ok((found.partition_index, found.offset))
    };
    Ok(partition_offsets.iter().map(offset).collect())
}
