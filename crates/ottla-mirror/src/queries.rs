//! ListOffsets and OffsetForLeaderEpoch, as a consumer sends them to one leader of either cluster.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_admin::mirrors::Problem;
use ottla_base::{CollectMap as _, LeaderEpoch, Offset};
use ottla_client::{BrokerClient, topic_name};
use ottla_metadata::SourceEpoch;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use ottla_protocol::messages::{BrokerId, ListOffsetsRequest, OffsetForLeaderEpochRequest, TopicName};

use crate::problem;

/// These begin with the first version that takes a consumer's leader epoch, that of Kafka 2.3 at the latest.
const LIST_OFFSETS_VERSIONS: RangeInclusive<i16> = 4..=7;
/// Version 8 knows [`LogEnd::EarliestLocal`].
const TIERED_VERSIONS: RangeInclusive<i16> = 4..=8;
const EPOCH_END_VERSIONS: RangeInclusive<i16> = 3..=4;

/// The `replica_id` of a consumer.
const CONSUMER: BrokerId = BrokerId(-1);

/// A partition that a query is about.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    /// The only epoch in which the leader may respond; [`LeaderEpoch::NONE`] for any.
    pub(crate) leader_epoch: LeaderEpoch,
}

/// An end of a log, as the timestamp that stands for it in ListOffsets.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LogEnd {
    Start = -2,
    HighWatermark = -1,
    /// The end of the records that are only in the bucket.
    EarliestLocal = -4,
}

/// The result for each target, in their order. An error is the partition's code.
pub(crate) type Results<T> = Vec<Result<T, i16>>;

/// The offset of `end` in each target.
pub(crate) async fn offsets(
    broker: &BrokerClient,
    targets: &[Target<'_>],
    end: LogEnd,
) -> Result<Results<Offset>, Problem> {
    let partitions = targets.iter().map(|target| {
        let partition = ListOffsetsPartition::default()
            .with_partition_index(target.partition)
            .with_current_leader_epoch(target.leader_epoch.0)
            .with_timestamp(end as i64);
        (target.topic, partition)
    });
    let topics = by_topic(partitions, |name, it| ListOffsetsTopic::default().with_name(name).with_partitions(it));
    let request = ListOffsetsRequest::default().with_replica_id(CONSUMER).with_topics(topics);
    let versions = match end {
        LogEnd::Start | LogEnd::HighWatermark => LIST_OFFSETS_VERSIONS,
        LogEnd::EarliestLocal => TIERED_VERSIONS,
    };
    let response = broker.call(versions, &request).await.map_err(|error| problem::of_broker(&error))?;
    let found = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |it| {
            let has_none = it.error_code == 0 && it.offset < 0;
            let error_code = if has_none { ErrorCode::OffsetNotAvailable.code() } else { it.error_code };
            ((topic.name.as_str(), it.partition_index), (error_code, Offset(it.offset)))
        })
    });
    Ok(in_order(targets.iter(), &found.collect_map()))
}

/// For each target, the leader's largest epoch up to the given one, and its end offset.
pub(crate) async fn epoch_ends(
    broker: &BrokerClient,
    targets: &[(Target<'_>, LeaderEpoch)],
) -> Result<Results<SourceEpoch>, Problem> {
    let partitions = targets.iter().map(|(target, epoch)| {
        let partition = OffsetForLeaderPartition::default()
            .with_partition(target.partition)
            .with_current_leader_epoch(target.leader_epoch.0)
            .with_leader_epoch(epoch.0);
        (target.topic, partition)
    });
    let topics = by_topic(partitions, |name, it| OffsetForLeaderTopic::default().with_topic(name).with_partitions(it));
    let request = OffsetForLeaderEpochRequest::default().with_replica_id(CONSUMER).with_topics(topics);
    let response = broker.call(EPOCH_END_VERSIONS, &request).await.map_err(|error| problem::of_broker(&error))?;
    let found = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |it| {
            let end = SourceEpoch { epoch: LeaderEpoch(it.leader_epoch), offset: Offset(it.end_offset) };
            ((topic.topic.as_str(), it.partition), (it.error_code, end))
        })
    });
    Ok(in_order(targets.iter().map(|(target, _)| target), &found.collect_map()))
}

fn by_topic<'a, P, T>(partitions: impl Iterator<Item = (&'a str, P)>, topic: fn(TopicName, Vec<P>) -> T) -> Vec<T> {
    let mut topics: BTreeMap<&str, Vec<P>> = BTreeMap::new();
    for (name, partition) in partitions {
        topics.entry(name).or_default().push(partition);
    }
    topics.into_iter().map(|(name, partitions)| topic(topic_name(name), partitions)).collect()
}

fn in_order<'a, T: Copy>(
    targets: impl Iterator<Item = &'a Target<'a>>,
    found: &BTreeMap<(&'a str, i32), (i16, T)>,
) -> Results<T> {
    let result = |target: &Target<'a>| match found.get(&(target.topic, target.partition)) {
        Some((0, value)) => Ok(*value),
        Some((error_code, _)) => Err(*error_code),
        None => Err(ErrorCode::UnknownServerError.code()),
    };
    targets.map(result).collect()
}
