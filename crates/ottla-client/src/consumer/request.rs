//! [`SessionlessFetch`]: builds a consumer's Fetch request for partitions of one topic.

use std::time::Duration;

use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{BrokerId, FetchRequest};

use super::isolation::Isolation;
use crate::topic_name;

/// The options of a Fetch that opens no session, and returns as soon as there is a record.
#[derive(Clone, Copy, Debug)]
pub struct SessionlessFetch {
    /// Kafka's `isolation.level`.
    pub isolation: Isolation,
    /// Kafka's `fetch.max.wait.ms`.
    pub wait_max: Duration,
    /// Kafka's `fetch.max.bytes`.
    pub bytes_max: i32,
    /// Kafka's `max.partition.fetch.bytes`.
    pub partition_bytes_max: i32,
    /// The leader epoch that fences the request, if any does.
    pub leader_epoch: Option<i32>,
}

impl SessionlessFetch {
    /// The request for each partition and offset in `positions`.
    pub fn request(self, topic: &str, positions: &[(i32, i64)]) -> FetchRequest {
        let partitions = positions.iter().map(|&(partition, offset)| {
            FetchPartition::default()
                .with_partition(partition)
                .with_current_leader_epoch(self.leader_epoch.unwrap_or(-1))
                .with_fetch_offset(offset)
                .with_partition_max_bytes(self.partition_bytes_max)
        });
        let topic = FetchTopic::default().with_topic(topic_name(topic)).with_partitions(partitions.collect());

        FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(i32::try_from(self.wait_max.as_millis()).unwrap_or(i32::MAX))
            .with_min_bytes(1)
            .with_max_bytes(self.bytes_max)
            .with_isolation_level(self.isolation.level())
            .with_session_epoch(-1)
            .with_topics(vec![topic])
    }
}
