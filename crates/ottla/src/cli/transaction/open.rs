//! [`Open`]: a transaction that is open in a partition, as the partition's leader sees it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use anyhow::{Context, ensure};
use futures_util::future::try_join_all;
use ottla_net::Topics;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::{BrokerId, DescribeProducersRequest, ListTransactionsRequest, ProducerId};
use serde::Serialize;

use super::{describe, list};
use crate::cli::connect::Session;
use crate::cli::consumer_protocol::Partitions;
use crate::cli::refusal::Refusal;
use crate::cli::topic::topic_name;

/// All versions.
const VERSIONS: RangeInclusive<i16> = 0..=0;

const TRANSACTION_STATE: &str = "__transaction_state";

/// A transaction that has records in a partition, and no marker yet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Open {
    pub(super) topic: String,
    pub(super) partition: i32,
    /// The offset of its first record, beyond which consumers with `read_committed` do not get.
    pub(super) start_offset: i64,
    pub(super) producer_id: i64,
    pub(super) producer_epoch: i32,
    /// The epoch of the coordinator that wrote the producer's last marker; -1 if there is none.
    pub(super) coordinator_epoch: i32,
    /// The timestamp of the producer's last batch.
    pub(super) last_timestamp: i64,
}

/// The open transactions of `partitions`, sorted. Errors: a partition has no leader until the session's timeout is over.
pub(super) async fn in_partitions(session: &Session, partitions: &Partitions) -> anyhow::Result<Vec<Open>> {
    let names: Vec<&str> = partitions.keys().map(String::as_str).collect();
    let ask_all = async || {
        session.cluster.metadata(Topics::Named(&names)).await?;
        let mut led: BTreeMap<Option<BrokerId>, Partitions> = BTreeMap::new();
        for (topic, indexes) in partitions {
            for index in indexes {
                let of_leader = led.entry(session.cluster.leader(topic, *index)).or_default();
                of_leader.entry(topic.clone()).or_default().push(*index);
            }
        }
        try_join_all(led.into_iter().map(|(leader, partitions)| of_leader(session, leader, partitions))).await
    };
    let mut open: Vec<Open> = session.retrying(ask_all).await?.into_iter().flatten().collect();
    open.sort();
    Ok(open)
}

async fn of_leader(session: &Session, leader: Option<BrokerId>, partitions: Partitions) -> anyhow::Result<Vec<Open>> {
    let topic = |(topic, indexes): (String, _)| {
        TopicRequest::default().with_name(topic_name(&topic)).with_partition_indexes(indexes)
    };
    let request = DescribeProducersRequest::default().with_topics(partitions.into_iter().map(topic).collect());
    let response = session.leader_broker(leader).await?.call(VERSIONS, &request).await?;
    let mut open = Vec::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let refused = Refusal::check(partition.error_code, partition.error_message.as_ref());
            refused.with_context(|| format!("partition {} of {}", partition.partition_index, topic.name.as_str()))?;
            let producers = partition.active_producers.iter().filter(|it| it.current_txn_start_offset >= 0);
            open.extend(producers.map(|producer| Open {
                topic: topic.name.to_string(),
                partition: partition.partition_index,
                start_offset: producer.current_txn_start_offset,
                producer_id: producer.producer_id.0,
                producer_epoch: producer.producer_epoch,
                coordinator_epoch: producer.coordinator_epoch,
                last_timestamp: producer.last_timestamp,
            }));
        }
    }
    Ok(open)
}

/// Pairs each of `open` with the transactional id whose coordinator is going to end it, if there is one. Errors: not all coordinators
/// answer.
pub(super) async fn with_owners(session: &Session, open: Vec<Open>) -> anyhow::Result<Vec<(Open, Option<String>)>> {
    // Without a filter, all ids would be listed.
    if open.is_empty() {
        return Ok(Vec::new());
    }
    let producers: BTreeSet<ProducerId> = open.iter().map(|open| ProducerId(open.producer_id)).collect();
    let request = ListTransactionsRequest::default().with_producer_id_filters(producers.into_iter().collect());
    let list_all = async || {
        let before = coordinator_epochs(session).await?;
        let listed = list::matching(session, &request).await?;
        ensure!(coordinator_epochs(session).await? == before, Refusal::no_leader());
        Ok(listed)
    };
    let listed = session.retrying(list_all).await.context("ask all coordinators: one that is away may still commit")?;
    let mut known = BTreeMap::new();
    for listed in listed {
        if let Some(described) = describe::find(session, &listed.transactional_id).await? {
            known.insert(listed.producer_id, (listed.transactional_id, described.partitions));
        }
    }
    let owner = |open: &Open| {
        let (id, partitions) = known.get(&open.producer_id)?;
        partitions.get(&open.topic)?.contains(&open.partition).then(|| id.clone())
    };
    Ok(open.into_iter().map(|open| (open.clone(), owner(&open))).collect())
}

/// The leader epoch of each partition of [`TRANSACTION_STATE`]. Errors: one has no leader, so that no broker lists its ids.
async fn coordinator_epochs(session: &Session) -> anyhow::Result<BTreeMap<i32, i32>> {
    let metadata = session.cluster.metadata(Topics::Named(&[TRANSACTION_STATE])).await?;
    let mut epochs = BTreeMap::new();
    for topic in metadata.topics.iter().filter(|it| it.error_code != ErrorCode::UnknownTopicOrPartition.code()) {
        Refusal::check(topic.error_code, None).context(TRANSACTION_STATE)?;
        ensure!(topic.partitions.iter().all(|partition| partition.leader_id.0 >= 0), Refusal::no_leader());
        epochs.extend(topic.partitions.iter().map(|partition| (partition.partition_index, partition.leader_epoch)));
    }
    Ok(epochs)
}
