//! Looks up offsets: the start and end of partitions, the offset for a timestamp, and the end of a leader epoch.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use futures_util::future::{join_all, try_join_all};
use ottla_base::{CollectMap as _, Timestamp};
use ottla_protocol::ApiKey;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::list_offsets_response::ListOffsetsPartitionResponse;
use ottla_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use ottla_protocol::messages::{BrokerId, ListOffsetsRequest, OffsetForLeaderEpochRequest, TopicName};

use crate::retry::retrying;
use crate::{ClusterClient, Error, Rejection, Result, Topics, topic_name};

/// Begins with the first version that has an isolation level.
const VERSIONS: RangeInclusive<i16> = 2..=11;

/// The versions of OffsetForLeaderEpoch.
const EPOCH_END_VERSIONS: RangeInclusive<i16> = 2..=4;

/// An offset for each of some partitions of one topic.
pub type Offsets = BTreeMap<i32, i64>;

/// The same with leader epochs.
pub type EpochOffsets = BTreeMap<i32, EpochOffset>;

/// An offset with a leader epoch, which shows whether an unclean election has replaced records before it (KIP-320).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochOffset {
    /// The offset.
    pub offset: i64,
    /// The leader epoch, if it is known.
    pub leader_epoch: Option<i32>,
}

impl EpochOffset {
    /// Takes the fields of a message, in which an unknown epoch is negative.
    pub fn from_wire(offset: i64, leader_epoch: i32) -> EpochOffset {
        EpochOffset { offset, leader_epoch: (leader_epoch >= 0).then_some(leader_epoch) }
    }
}

/// A topic, with one of its partitions and the offset that was found there.
type Listed = Result<(TopicName, (i32, EpochOffset))>;

/// A position in a partition whose offset the leader can look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    /// The log start offset.
    Beginning,
    /// The high watermark.
    End,
    /// The last stable offset: the first record of an open transaction, or else the high watermark.
    StableEnd,
    /// The first record with this timestamp or a later one; the high watermark if there is none.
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

/// The offset of `position` in each of `partitions`. Errors: a leader rejects the request, or a partition has no reachable leader until the
/// client's timeout.
pub async fn find(cluster: &ClusterClient, topic: &str, partitions: &[i32], position: Position) -> Result<Offsets> {
    let mut offsets = list_all(cluster, topic, partitions, position).await?;
    // A negative offset means that no record has such a timestamp.
    let missing: Vec<i32> = offsets.iter().filter(|(_, found)| found.offset < 0).map(|(index, _)| *index).collect();
    if !missing.is_empty() && position != Position::End {
        offsets.extend(list_all(cluster, topic, &missing, Position::End).await?);
    }
    Ok(offsets.into_iter().map(without_epoch).collect_map())
}

/// The high watermark of each of `partitions`, with the epoch of the leader that has it. Errors: those of [`find`].
pub async fn ends(cluster: &ClusterClient, topic: &str, partitions: &[i32]) -> Result<EpochOffsets> {
    list_all(cluster, topic, partitions, Position::End).await
}

/// For each partition in `epochs`, the leader's largest epoch up to the given one, with its end offset. Records from there on are of
/// later epochs. A partition is left out if its leader does not know the epoch. Errors: those of [`find`].
pub async fn epoch_ends(cluster: &ClusterClient, topic: &str, epochs: &BTreeMap<i32, i32>) -> Result<EpochOffsets> {
    if epochs.is_empty() {
        return Ok(EpochOffsets::new());
    }

    let attempt = || async move {
        cluster.metadata(Topics::Named(&[topic])).await?;
        let mut requests = Vec::new();
        for (leader, led) in cluster.by_leader(topic, epochs.keys().copied()) {
            let led = led.into_iter().map(|partition| (partition, epochs[&partition])).collect_map();
            requests.push(epoch_ends_at_leader(cluster, leader, topic, led));
        }
        Ok(try_join_all(requests).await?.into_iter().flatten().collect_map())
    };
    retrying(cluster.timeout(), attempt).await
}

/// Like [`find`], in a single attempt with the last metadata. Partitions whose leader returns no offset are left out.
pub async fn known(cluster: &ClusterClient, topic: &str, partitions: &[i32], position: Position) -> Offsets {
    known_in_topics(cluster, &[(topic, partitions)], position).await.into_iter().map(|(_, found)| found).collect_map()
}

/// The same for several topics, with one request to each leader. Each partition and offset comes with its topic.
pub async fn known_in_topics(
    cluster: &ClusterClient,
    topics: &[(&str, &[i32])],
    position: Position,
) -> Vec<(TopicName, (i32, i64))> {
    let listed = list(cluster, topics, position).await.into_iter().flatten();
    listed.map(|(topic, found)| (topic, without_epoch(found))).collect()
}

fn without_epoch((partition, found): (i32, EpochOffset)) -> (i32, i64) {
    (partition, found.offset)
}

async fn list_all(
    cluster: &ClusterClient,
    topic: &str,
    partitions: &[i32],
    position: Position,
) -> Result<EpochOffsets> {
    if partitions.is_empty() {
        return Ok(EpochOffsets::new());
    }
    let attempt = || async move {
        cluster.metadata(Topics::Named(&[topic])).await?;
        list(cluster, &[(topic, partitions)], position).await.into_iter().map(|listed| Ok(listed?.1)).collect()
    };
    retrying(cluster.timeout(), attempt).await
}

async fn list(cluster: &ClusterClient, topics: &[(&str, &[i32])], position: Position) -> Vec<Listed> {
    let partition = |index| {
        ListOffsetsPartition::default()
            .with_partition_index(index)
            .with_current_leader_epoch(-1)
            .with_timestamp(position.timestamp())
    };
    let mut by_leader: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (topic, partitions) in topics {
        for (leader, led) in cluster.by_leader(topic, partitions.iter().copied()) {
            let requested = ListOffsetsTopic::default().with_name(topic_name(topic));
            by_leader
                .entry(leader)
                .or_default()
                .push(requested.with_partitions(led.into_iter().map(partition).collect()));
        }
    }
    let requests = by_leader.into_iter().map(|(leader, led)| list_at_leader(cluster, leader, led, position));
    join_all(requests).await.into_iter().flat_map(|listed| listed.unwrap_or_else(|error| vec![Err(error)])).collect()
}

async fn list_at_leader(
    cluster: &ClusterClient,
    leader: Option<BrokerId>,
    topics: Vec<ListOffsetsTopic>,
    position: Position,
) -> Result<Vec<Listed>> {
    let broker = cluster.leader_connection(leader).await?;
    let request = ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(position.isolation_level())
        .with_topics(topics);
    let response = broker.call(VERSIONS, &request).await?;
    if response.topics.is_empty() {
        return Err(Error::IncompleteResponse { api: ApiKey::ListOffsets });
    }
    let offset = |topic: &TopicName, found: &ListOffsetsPartitionResponse| match Rejection::of(found.error_code, None) {
        None => Ok((topic.clone(), (found.partition_index, EpochOffset::from_wire(found.offset, found.leader_epoch)))),
        Some(source) => {
            Err(Error::Partition { topic: topic.as_str().to_owned(), partition: found.partition_index, source })
        }
    };
    let topics = response.topics.iter();
    Ok(topics.flat_map(|topic| topic.partitions.iter().map(|found| offset(&topic.name, found))).collect())
}

async fn epoch_ends_at_leader(
    cluster: &ClusterClient,
    leader: Option<BrokerId>,
    topic: &str,
    epochs: BTreeMap<i32, i32>,
) -> Result<EpochOffsets> {
    let partitions = Vec::from_iter(epochs.iter().map(|(partition, epoch)| {
        OffsetForLeaderPartition::default().with_partition(*partition).with_leader_epoch(*epoch)
    }));
    let requested = OffsetForLeaderTopic::default().with_topic(topic_name(topic)).with_partitions(partitions);
    let request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![requested]);

    let response = cluster.leader_connection(leader).await?.call(EPOCH_END_VERSIONS, &request).await?;
    let results = Vec::from_iter(response.topics.into_iter().flat_map(|topic| topic.partitions));

    let mut ends = EpochOffsets::new();
    for partition in epochs.into_keys() {
        let Some(result) = results.iter().find(|result| result.partition == partition) else {
            return Err(Error::IncompleteResponse { api: ApiKey::OffsetForLeaderEpoch });
        };
        if let Some(source) = Rejection::of(result.error_code, None) {
            return Err(Error::Partition { topic: topic.to_owned(), partition, source });
        }
        if result.end_offset >= 0 {
            ends.insert(partition, EpochOffset::from_wire(result.end_offset, result.leader_epoch));
        }
    }
    Ok(ends)
}
