//! Describes the active producers of partitions.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use futures_util::future::try_join_all;
use ottla_client::Topics;
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::describe_producers_response::ProducerState;
use ottla_protocol::messages::{BrokerId, DescribeProducersRequest};
use ottla_protocol::{ErrorCode, tags};

use crate::topics::topic_name;
use crate::{Admin, Error, Partitions, Rejection, Result, TopicPartition};

const VERSIONS: RangeInclusive<i16> = 0..=0;

/// The state that a replica keeps of an idempotent or transactional producer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Producer {
    /// The partition.
    pub name: TopicPartition,
    /// The producer id.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i32,
    /// The coordinator epoch in the producer's last marker; -1 if there is none.
    pub coordinator_epoch: i32,
    /// The sequence number of the producer's last record.
    pub last_sequence: i32,
    /// The timestamp of the producer's last batch.
    pub last_timestamp: i64,
    /// The first offset of the producer's open transaction, if it has one.
    pub transaction_start_offset: Option<i64>,
    /// True if the partition is mirrored, so that the producer is one of another cluster.
    pub is_mirrored: bool,
}

impl Admin {
    /// The producers of `partitions`, as the broker `replica` knows them, or else the leaders. Errors: [`Error::UnknownBroker`], or a
    /// partition has no leader until the timeout.
    pub async fn describe_producers(&self, partitions: &Partitions, replica: Option<i32>) -> Result<Vec<Producer>> {
        self.retrying(|| async {
            match self.fetch_producers(partitions, replica).await {
                // A leader is worth waiting for, but a broker without a replica will not get one.
                Err(error) if replica.is_some() && error.code() == Some(ErrorCode::NotLeaderOrFollower) => {
                    Ok(Err(error))
                }
                outcome => outcome.map(Ok),
            }
        })
        .await?
    }

    async fn fetch_producers(&self, partitions: &Partitions, replica: Option<i32>) -> Result<Vec<Producer>> {
        let names: Vec<&str> = partitions.keys().map(String::as_str).collect();
        let metadata = self.cluster.metadata(Topics::Named(&names)).await?;
        if let Some(id) = replica.filter(|id| metadata.brokers.iter().all(|broker| broker.node_id.0 != *id)) {
            return Err(Error::unknown_broker(id, &metadata));
        }
        let mut by_broker: BTreeMap<Option<BrokerId>, Partitions> = BTreeMap::new();
        for (topic, indexes) in partitions {
            for &index in indexes {
                let broker = replica.map(BrokerId).or_else(|| self.cluster.leader(topic, index));
                by_broker.entry(broker).or_default().entry(topic.clone()).or_default().push(index);
            }
        }
        let requests = by_broker.into_iter().map(|(broker, partitions)| self.fetch_producers_at(broker, partitions));
        Ok(try_join_all(requests).await?.concat())
    }

    async fn fetch_producers_at(&self, broker: Option<BrokerId>, partitions: Partitions) -> Result<Vec<Producer>> {
        let topic = |(topic, indexes): (String, Vec<i32>)| {
            TopicRequest::default().with_name(topic_name(&topic)).with_partition_indexes(indexes)
        };
        let request = DescribeProducersRequest::default().with_topics(partitions.into_iter().map(topic).collect());
        let response = self.cluster.leader_connection(broker).await?.call(VERSIONS, &request).await?;
        let mut producers = Vec::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                let name = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                if let Some(rejection) = Rejection::of(partition.error_code, partition.error_message.as_ref()) {
                    return Err(Error::rejected(format!("partition {} of {}", name.partition, name.topic), rejection));
                }
                let is_mirrored = partition.unknown_tagged_fields.contains_key(&tags::MIRRORED_PRODUCERS);
                let states = partition.active_producers.iter();
                producers.extend(states.map(|state| Producer::read(name.clone(), state, is_mirrored)));
            }
        }
        Ok(producers)
    }
}

impl Producer {
    fn read(name: TopicPartition, state: &ProducerState, is_mirrored: bool) -> Producer {
        Producer {
            name,
            producer_id: state.producer_id.0,
            producer_epoch: state.producer_epoch,
            coordinator_epoch: state.coordinator_epoch,
            last_sequence: state.last_sequence,
            last_timestamp: state.last_timestamp,
            transaction_start_offset: Some(state.current_txn_start_offset).filter(|offset| *offset >= 0),
            is_mirrored,
        }
    }
}
