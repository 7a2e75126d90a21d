//! Fetches the [`Offsets`] of many groups from their coordinator.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use futures_util::future::try_join_all;
use ottla_admin::{ByPartition, TopicPartition};
use ottla_client::{BrokerClient, BrokerError, Rejection, group_id};
use ottla_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_protocol::messages::{DescribeShareGroupOffsetsRequest, OffsetFetchRequest, StrBytes};
use ottla_protocol::{ApiKey, ErrorCode};

use super::listing::Query;

/// The versions of OffsetFetch that return all offsets of one group, and of many (KIP-709).
const SINGLE_VERSIONS: RangeInclusive<i16> = 2..=7;
const BATCH_VERSIONS: RangeInclusive<i16> = 8..=9;

/// The first version with `require_stable` (KIP-447).
const STABLE_FROM: i16 = 7;

const SHARE_VERSIONS: RangeInclusive<i16> = 0..=1;

/// The offsets of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Offsets {
    /// Those in the topics of the query.
    pub(super) positions: ByPartition<Position>,
    /// True if one of them has a leader epoch. A mirror commits none, so in this cluster that shows a consumer.
    pub(super) has_epochs: bool,
    /// The other topics in which the group has offsets.
    pub(super) other_topics: BTreeSet<String>,
}

/// A committed offset, or the lowest unfinished offset of a share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) offset: i64,
    pub(super) metadata: String,
}

/// A group's id, with its offsets.
type Fetched = (String, Result<Offsets, Rejection>);

/// A partition in any of the responses.
struct Row<'a> {
    topic: &'a str,
    partition: i32,
    error_code: i16,
    offset: i64,
    leader_epoch: i32,
    metadata: Option<&'a StrBytes>,
}

/// The committed offsets of consumer groups.
pub(super) async fn committed_offsets(
    coordinator: &BrokerClient,
    groups: &[String],
    query: Query<'_>,
) -> Result<Vec<Fetched>, BrokerError> {
    if coordinator.version(ApiKey::OffsetFetch, BATCH_VERSIONS).is_err() {
        // The requests are pipelined.
        return try_join_all(Vec::from_iter(groups.iter().map(|group| of_one_group(coordinator, group, query)))).await;
    }
    let group = |id: &String| OffsetFetchRequestGroup::default().with_group_id(group_id(id)).with_topics(None);
    let request = OffsetFetchRequest::default().with_groups(groups.iter().map(group).collect());
    let response = coordinator.call(BATCH_VERSIONS, &request.with_require_stable(query.requires_stable)).await?;
    let fetched = response.groups.iter().map(|group| {
        let rows = group.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(move |it| Row {
                topic: topic.name.as_str(),
                partition: it.partition_index,
                error_code: it.error_code,
                offset: it.committed_offset,
                leader_epoch: it.committed_leader_epoch,
                metadata: it.metadata.as_ref(),
            })
        });
        (group.group_id.to_string(), read(group.error_code, rows, query.topics))
    });
    Ok(fetched.collect())
}

/// The start offsets of share groups. Those of Ottla are below all delayed jobs.
pub(super) async fn start_offsets(
    coordinator: &BrokerClient,
    groups: &[String],
    query: Query<'_>,
) -> Result<Vec<Fetched>, BrokerError> {
    let group =
        |id: &String| DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group_id(id)).with_topics(None);
    let request = DescribeShareGroupOffsetsRequest::default().with_groups(groups.iter().map(group).collect());
    let response = coordinator.call(SHARE_VERSIONS, &request).await?;
    let fetched = response.groups.iter().map(|group| {
        let rows = group.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(move |it| Row {
                topic: topic.topic_name.as_str(),
                partition: it.partition_index,
                error_code: it.error_code,
                offset: it.start_offset,
                leader_epoch: -1,
                metadata: None,
            })
        });
        (group.group_id.to_string(), read(group.error_code, rows, query.topics))
    });
    Ok(fetched.collect())
}

async fn of_one_group(coordinator: &BrokerClient, group: &str, query: Query<'_>) -> Result<Fetched, BrokerError> {
    let version = coordinator.version(ApiKey::OffsetFetch, SINGLE_VERSIONS)?;
    let request = OffsetFetchRequest::default()
        .with_group_id(group_id(group))
        .with_topics(None)
        .with_require_stable(query.requires_stable && version >= STABLE_FROM);
    let response = coordinator.call(SINGLE_VERSIONS, &request).await?;
    let rows = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |it| Row {
            topic: topic.name.as_str(),
            partition: it.partition_index,
            error_code: it.error_code,
            offset: it.committed_offset,
            leader_epoch: it.committed_leader_epoch,
            metadata: it.metadata.as_ref(),
        })
    });
    Ok((group.to_owned(), read(response.error_code, rows, query.topics)))
}

fn read<'a>(
    error_code: i16,
    rows: impl IntoIterator<Item = Row<'a>>,
    topics: &BTreeSet<String>,
) -> Result<Offsets, Rejection> {
    // The group may have been deleted since it was listed.
    if error_code != ErrorCode::GroupIdNotFound.code() {
        Rejection::check(error_code, None)?;
    }
    let mut offsets = Offsets::default();
    for row in rows {
        if !topics.contains(row.topic) {
            offsets.other_topics.insert(row.topic.to_owned());
            continue;
        }
        Rejection::check(row.error_code, None)?;
        if row.offset >= 0 {
            let metadata = row.metadata.map(ToString::to_string).unwrap_or_default();
            let position = Position { offset: row.offset, metadata };
            offsets.positions.insert(TopicPartition::new(row.topic, row.partition), position);
            offsets.has_epochs |= row.leader_epoch >= 0;
        }
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(topic: &str, partition: i32, offset: i64, error: ErrorCode) -> Row<'_> {
        Row { topic, partition, error_code: error.code(), offset, leader_epoch: -1, metadata: None }
    }

    // KAFKA-10048.
    #[test]
    fn offset_0_is_an_offset_and_minus_1_is_none() {
        let rows = [row("a", 0, 0, ErrorCode::None), row("a", 1, -1, ErrorCode::None)];
        let offsets = read(0, rows, &BTreeSet::from(["a".to_owned()])).unwrap();
        let expected = (TopicPartition::new("a", 0), Position { offset: 0, metadata: String::new() });
        assert_eq!(offsets.positions, ByPartition::from([expected]));
    }

    #[test]
    fn an_error_counts_only_in_the_topics_of_the_query() {
        let unstable = || [row("b", 0, -1, ErrorCode::UnstableOffsetCommit)];
        let other = read(0, unstable(), &BTreeSet::from(["a".to_owned()])).unwrap();
        assert_eq!(other.other_topics, BTreeSet::from(["b".to_owned()]));
        assert_eq!(read(0, unstable(), &other.other_topics), Err(ErrorCode::UnstableOffsetCommit.into()));
    }
}
