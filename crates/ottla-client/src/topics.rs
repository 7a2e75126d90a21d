//! Finds a topic's partitions and their leaders.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_protocol::messages::BrokerId;
use ottla_protocol::{ApiKey, ErrorCode};

use crate::{BrokerClient, ClusterClient, Error, Rejection, Result, Retry, Topics};

impl ClusterClient {
    /// Waits up to `within` for `topic` to exist, and returns its number of partitions. A broker with `auto.create.topics.enable` creates
    /// it. Errors: [`Error::Topic`], which is retriable if the wait timed out; a network failure is not retried.
    pub async fn await_topic(&self, topic: &str, within: Duration) -> Result<i32> {
        let mut retry = Retry::within(within);
        loop {
            let response = self.metadata(Topics::NamedOrCreated(&[topic])).await?;
            let found = response.topics.first().ok_or(Error::IncompleteResponse { api: ApiKey::Metadata })?;
            let source = match Rejection::of(found.error_code, None) {
                Some(rejection) => rejection,
                None if found.partitions.is_empty() => ErrorCode::LeaderNotAvailable.into(),
                None => return Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX)),
            };
            if !source.is_retriable() || !retry.pause().await {
                return Err(Error::Topic { topic: topic.to_owned(), source });
            }
        }
    }

    /// Groups `partitions` of `topic` by their leader in the last metadata. `None` collects those without one.
    pub fn by_leader(
        &self,
        topic: &str,
        partitions: impl IntoIterator<Item = i32>,
    ) -> BTreeMap<Option<BrokerId>, Vec<i32>> {
        let mut by_leader: BTreeMap<_, Vec<i32>> = BTreeMap::new();
        for partition in partitions {
            by_leader.entry(self.leader(topic, partition)).or_default().push(partition);
        }
        by_leader
    }

    /// The partitions for records without a key: those of the topic's `partition_count` that have a leader, or all if
    /// none has.
    pub(crate) fn available_partitions(&self, topic: &str, partition_count: i32) -> Vec<i32> {
        let led = self.led_partitions(topic, partition_count);
        if led.is_empty() { (0..partition_count).collect() } else { led }
    }

    /// The shared connection to `leader`. Errors: `LEADER_NOT_AVAILABLE` if there is none, or if the last metadata lacks its address.
    pub async fn leader_connection(&self, leader: Option<BrokerId>) -> Result<BrokerClient> {
        let no_leader = || Error::Rejected(ErrorCode::LeaderNotAvailable.into());
        self.broker(leader.ok_or_else(no_leader)?).await?.ok_or_else(no_leader)
    }
}
