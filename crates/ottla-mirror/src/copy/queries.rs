//! The questions that a fetcher asks a source broker besides its regular Fetch. Each is fenced by the epoch of
//! the leader that the cursor knows.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_admin::mirrors::Problem;
use ottla_base::{LeaderEpoch, Offset};
use ottla_client::BrokerClient;
use ottla_metadata::SourceEpoch;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use ottla_protocol::messages::{BrokerId, ListOffsetsRequest, OffsetForLeaderEpochRequest, TopicName};
use ottla_records::Header;

use super::cursor::Cursor;
use super::link::Link;
use super::scan::headers;
use super::session::{self, Naming, Wanted};
use crate::problem;

/// These begin with the first version that takes a consumer's leader epoch, that of Kafka 2.3 at the latest.
const LIST_OFFSETS_VERSIONS: RangeInclusive<i16> = 4..=7;
const EPOCH_END_VERSIONS: RangeInclusive<i16> = 3..=4;

/// The time for which [`batches`] lets the source read cold records, and the most responses that it lets be throttled.
const FETCH_WAIT_MS: i32 = 5000;
const THROTTLED_MAX: usize = 10;

/// The `replica_id` of a consumer.
const CONSUMER: BrokerId = BrokerId(-1);

/// An end of a log, as the timestamp that stands for it in ListOffsets.
#[derive(Clone, Copy, Debug)]
pub(super) enum LogEnd {
    Start = -2,
    HighWatermark = -1,
}

/// The result for each cursor, in their order. An error is the partition's code.
pub(super) type Results<T> = Vec<Result<T, i16>>;

/// The offset of `end` in the partition of each cursor.
pub(super) async fn offsets(
    broker: &BrokerClient,
    cursors: &[&mut Cursor],
    end: LogEnd,
) -> Result<Results<Offset>, Problem> {
    let partition = |cursor: &Cursor| {
        ListOffsetsPartition::default()
            .with_partition_index(cursor.id().1.0)
            .with_current_leader_epoch(cursor.source_leader_epoch.0)
            .with_timestamp(end as i64)
    };
    let topic = |(name, partitions)| ListOffsetsTopic::default().with_name(name).with_partitions(partitions);
    let topics = by_topic(cursors, partition).into_iter().map(topic).collect();
    let request = ListOffsetsRequest::default().with_replica_id(CONSUMER).with_topics(topics);
    let response = broker.call(LIST_OFFSETS_VERSIONS, &request).await.map_err(|error| problem::of_broker(&error))?;
    let found = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |it| {
            let has_none = it.error_code == 0 && it.offset < 0;
            let error_code = if has_none { ErrorCode::OffsetNotAvailable.code() } else { it.error_code };
            ((&topic.name, it.partition_index), (error_code, Offset(it.offset)))
        })
    });
    Ok(in_order(cursors, found.collect()))
}

/// For each cursor, the leader's largest epoch up to the stored one, and its end offset.
pub(super) async fn epoch_ends(
    broker: &BrokerClient,
    cursors: &[&mut Cursor],
) -> Result<Results<SourceEpoch>, Problem> {
    let partition = |cursor: &Cursor| {
        OffsetForLeaderPartition::default()
            .with_partition(cursor.id().1.0)
            .with_current_leader_epoch(cursor.source_leader_epoch.0)
            .with_leader_epoch(cursor.stored.source_epoch.map_or(LeaderEpoch::NONE, |seen| seen.epoch).0)
    };
    let topic = |(name, partitions)| OffsetForLeaderTopic::default().with_topic(name).with_partitions(partitions);
    let topics = by_topic(cursors, partition).into_iter().map(topic).collect();
    let request = OffsetForLeaderEpochRequest::default().with_replica_id(CONSUMER).with_topics(topics);
    let response = broker.call(EPOCH_END_VERSIONS, &request).await.map_err(|error| problem::of_broker(&error))?;
    let found = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |it| {
            let end = SourceEpoch { epoch: LeaderEpoch(it.leader_epoch), offset: Offset(it.end_offset) };
            ((&topic.topic, it.partition), (it.error_code, end))
        })
    });
    Ok(in_order(cursors, found.collect()))
}

/// The headers of the batches from `offset` on, in about `bytes_max` of the cursor's partition. It obeys rate limits.
pub(super) async fn batches(
    link: &Link,
    broker: &BrokerClient,
    cursor: &Cursor,
    offset: Offset,
    bytes_max: usize,
) -> Result<Vec<Header>, Problem> {
    let naming = Naming::choose(broker, std::slice::from_ref(cursor));
    let wanted = (naming.key(cursor), Wanted { offset, leader_epoch: cursor.source_leader_epoch, bytes_max });
    let request = session::request_for([&wanted].into_iter()).with_max_wait_ms(FETCH_WAIT_MS);
    for _ in 0..THROTTLED_MAX {
        let response = broker.call(naming.versions(), &request).await.map_err(|error| problem::of_broker(&error))?;
        let throttled = Duration::from_millis(u64::try_from(response.throttle_time_ms).unwrap_or(0));
        let data = session::partitions_of(response).remove(&wanted.0).unwrap_or_default();
        if data.error_code != 0 {
            return Err(problem::of_code(data.error_code));
        }
        let records = data.records.unwrap_or_default();
        timer::sleep_until(link.throttle(records.len()).max(timer::now() + throttled)).await;
        if !records.is_empty() || throttled.is_zero() {
            return Ok(headers(&records).collect());
        }
    }
    Ok(Vec::new())
}

fn by_topic<T>(cursors: &[&mut Cursor], partition: impl Fn(&Cursor) -> T) -> BTreeMap<TopicName, Vec<T>> {
    let mut topics: BTreeMap<TopicName, Vec<T>> = BTreeMap::new();
    for cursor in cursors {
        topics.entry(cursor.name.clone()).or_default().push(partition(cursor));
    }
    topics
}

fn in_order<T: Copy>(cursors: &[&mut Cursor], found: BTreeMap<(&TopicName, i32), (i16, T)>) -> Results<T> {
    let result = |cursor: &&mut Cursor| match found.get(&(&cursor.name, cursor.id().1.0)) {
        Some((0, value)) => Ok(*value),
        Some((error_code, _)) => Err(*error_code),
        None => Err(ErrorCode::UnknownServerError.code()),
    };
    cursors.iter().map(result).collect()
}
