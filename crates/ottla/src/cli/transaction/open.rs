//! [`Open`]: a transaction that is open in a partition, as the partition's leader sees it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use anyhow::{Context, anyhow, ensure};
use futures_util::future::try_join_all;
use ottla_client::Topics;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::describe_producers_response::ProducerState;
use ottla_protocol::messages::{BrokerId, DescribeProducersRequest, ListTransactionsRequest, ProducerId};
use serde::Serialize;

use super::{describe, list};
use crate::cli::connect::Session;
use crate::cli::consumer_protocol::Partitions;
use crate::cli::partition::Name;
use crate::cli::refusal::Refusal;
use crate::cli::topic::topic_name;

/// All versions.
const VERSIONS: RangeInclusive<i16> = 0..=0;

const TRANSACTION_STATE: &str = "__transaction_state";

/// A transaction that has records in a partition, and no marker yet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(in crate::cli) struct Open {
    pub(in crate::cli) topic: String,
    pub(in crate::cli) partition: i32,
    /// The offset of its first record, beyond which consumers with `read_committed` do not get.
    pub(in crate::cli) start_offset: i64,
    pub(in crate::cli) producer_id: i64,
    pub(in crate::cli) producer_epoch: i32,
    /// The epoch of the coordinator that wrote the producer's last marker; -1 if there is none.
    pub(in crate::cli) coordinator_epoch: i32,
    /// The timestamp of the producer's last batch.
    pub(in crate::cli) last_timestamp: i64,
}

/// The open transactions of `partitions`, sorted. The arguments and errors are those of [`producers`].
pub(super) async fn in_partitions(
    session: &Session,
    partitions: &Partitions,
    replica: Option<BrokerId>,
) -> anyhow::Result<Vec<Open>> {
    let producers = producers(session, partitions, replica).await?.into_iter();
    let mut open =
        Vec::from_iter(producers.filter(|(_, it)| it.current_txn_start_offset >= 0).map(|(name, it)| Open {
            topic: name.topic,
            partition: name.partition,
            start_offset: it.current_txn_start_offset,
            producer_id: it.producer_id.0,
            producer_epoch: it.producer_epoch,
            coordinator_epoch: it.coordinator_epoch,
            last_timestamp: it.last_timestamp,
        }));
    open.sort();
    Ok(open)
}

/// The producers of `partitions`, as the broker `replica` knows them, or else the leaders. Errors: a partition has no leader until the
/// session's timeout is over.
pub(in crate::cli) async fn producers(
    session: &Session,
    partitions: &Partitions,
    replica: Option<BrokerId>,
) -> anyhow::Result<Vec<(Name, ProducerState)>> {
    let names: Vec<&str> = partitions.keys().map(String::as_str).collect();
    let ask_all = async || {
        let metadata = session.cluster.metadata(Topics::Named(&names)).await?;
        if let Some(id) = replica {
            ensure!(metadata.brokers.iter().any(|broker| broker.node_id == id), "no broker {} is running", id.0);
        }
        let mut asked: BTreeMap<Option<BrokerId>, Partitions> = BTreeMap::new();
        for (topic, indexes) in partitions {
            for index in indexes {
                let of_broker = asked.entry(replica.or_else(|| session.cluster.leader(topic, *index))).or_default();
                of_broker.entry(topic.clone()).or_default().push(*index);
            }
        }
        let all = try_join_all(asked.into_iter().map(|(broker, partitions)| of_broker(session, broker, partitions)));
        all.await.map_err(|error| match error.downcast_ref().and_then(Refusal::code) {
            // Only a leader is worth waiting for.
            Some(ErrorCode::NotLeaderOrFollower) if replica.is_some() => anyhow!("{error:#}"),
            _ => error,
        })
    };
    Ok(session.retrying(ask_all).await?.into_iter().flatten().collect())
}

async fn of_broker(
    session: &Session,
    broker: Option<BrokerId>,
    partitions: Partitions,
) -> anyhow::Result<Vec<(Name, ProducerState)>> {
    let topic = |(topic, indexes): (String, _)| {
        TopicRequest::default().with_name(topic_name(&topic)).with_partition_indexes(indexes)
    };
    let request = DescribeProducersRequest::default().with_topics(partitions.into_iter().map(topic).collect());
    let response = session.leader_broker(broker).await?.call(VERSIONS, &request).await?;
    let mut producers = Vec::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let name = Name::new(topic.name.as_str(), partition.partition_index);
            let refused = Refusal::check(partition.error_code, partition.error_message.as_ref());
            refused.with_context(|| format!("partition {} of {}", name.partition, name.topic))?;
            producers.extend(partition.active_producers.into_iter().map(|producer| (name.clone(), producer)));
        }
    }
    Ok(producers)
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
