//! Replication throttles (KIP-73), in the same configs as `kafka-reassign-partitions.sh`: two rates on each broker, and two lists of
//! throttled replicas on each topic.
//!
//! The lists are set first and removed last, so that a later caller can find the throttles that an interrupted one left behind.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use ottla_base::CollectMap as _;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::{DescribeConfigsRequest, StrBytes};
use ottla_protocol::{ErrorCode, ResourceType};

use super::{BATCH_LEN, Move, Topology};
use crate::configs::{Operation, Resource};
use crate::{Admin, Rejection, Result};

const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const LISTS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
const LOG_DIR_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// The list that throttles all replicas of a topic.
const ALL: &str = "*";

/// The maximum length of a config value.
const LIST_BYTES_MAX: usize = i16::MAX as usize;

const DESCRIBE_VERSIONS: RangeInclusive<i16> = 1..=4;

/// The result of [`Admin::remove_unused_throttles`].
#[derive(Debug, Clone, Copy)]
pub struct ThrottleRemoval {
    /// The number of topics that are no longer throttled.
    pub topics: usize,
    /// The number of topics that are still throttled. The brokers keep their rates unless it is 0.
    pub remaining_topics: usize,
}

/// A throttle that has been set.
pub(super) struct Throttle {
    rate: u64,
    /// The brokers that do not have the rate yet, because they were down.
    pending: BTreeSet<i32>,
}

impl Throttle {
    pub(super) async fn set(admin: &Admin, topology: &Topology, moves: &[Move], rate: u64) -> Result<Throttle> {
        let lists = lists_by_topic(topology, moves);
        if lists.is_empty() {
            return Ok(Throttle { rate, pending: BTreeSet::new() });
        }
        for (topic, lists) in lists {
            admin.set_throttled_replicas(topic, lists.map(Some)).await?;
        }
        let mut throttle = Throttle { rate, pending: topology.brokers.keys().copied().collect() };
        throttle.apply_to_returned_brokers(admin, topology).await?;
        Ok(throttle)
    }

    /// Sets the rate on the pending brokers that are running. With an old rate, or none, their moves would crawl or flood the network.
    pub(super) async fn apply_to_returned_brokers(&mut self, admin: &Admin, topology: &Topology) -> Result<()> {
        let returned: Vec<i32> = self.pending.iter().copied().filter(|id| topology.is_running(*id)).collect();
        let reached = admin.set_broker_rates(&returned, RATES, Some(self.rate)).await?;
        self.pending.retain(|id| !reached.contains(id));
        Ok(())
    }
}

impl Admin {
    /// Throttles `moves`, and the other moves of their topics, to `rate` bytes per second on each running broker.
    pub async fn throttle_moves(&self, topology: &Topology, moves: &[Move], rate: u64) -> Result<()> {
        Throttle::set(self, topology, moves, rate).await.map(drop)
    }

    /// Throttles moves between the log directories of `brokers` to `rate` bytes per second.
    pub async fn throttle_log_dir_moves(&self, brokers: &[i32], rate: u64) -> Result<()> {
        self.set_broker_rates(brokers, [LOG_DIR_RATE], Some(rate)).await.map(drop)
    }

    /// Removes all throttles of `brokers` and of `topics`, even if moves are in progress.
    pub async fn clear_throttles(&self, brokers: &[i32], topics: &[String]) -> Result<()> {
        self.set_broker_rates(brokers, RATES, None).await?;
        self.set_broker_rates(brokers, [LOG_DIR_RATE], None).await?;
        self.clear_throttled_replicas(topics).await
    }

    /// Removes the throttles of all topics without moves in progress, and with the last of them the rates of the running brokers. A topic
    /// whose lists are `*` is throttled on purpose and is left alone, unless the caller has `throttled` moves of it. Returns `None` if
    /// there was nothing to remove.
    pub async fn remove_unused_throttles(&self, throttled: &[Move]) -> Result<Option<ThrottleRemoval>> {
        let topology = self.topology().await?;
        let mut topics = self.throttled_topics(&topology).await?;
        let total = topics.len();
        let moving: BTreeSet<String> = topology.moves_in_progress().map(|it| it.partition.topic).collect();
        let own = copied_topics(throttled);
        topics.retain(|topic, lists| {
            !moving.contains(topic) && (own.contains(topic.as_str()) || lists.iter().any(|list| list != ALL))
        });
        let unused: Vec<String> = topics.into_keys().collect();
        if unused.is_empty() {
            return Ok(None);
        }
        if unused.len() == total {
            // A broker that is down keeps its rates, which have no effect without the lists.
            self.set_broker_rates(&topology.running(), RATES, None).await?;
        }
        self.clear_throttled_replicas(&unused).await?;
        Ok(Some(ThrottleRemoval { topics: unused.len(), remaining_topics: total - unused.len() }))
    }

    /// The topics that have throttled replicas, each with its non-empty [`LISTS`].
    async fn throttled_topics(&self, topology: &Topology) -> Result<BTreeMap<String, Vec<String>>> {
        let mut found = BTreeMap::<String, Vec<String>>::new();
        for resources in list_queries(topology).chunks(BATCH_LEN) {
            let request = DescribeConfigsRequest::default().with_resources(resources.to_vec());
            let response =
                self.retrying(|| async { Ok(self.cluster.call_any(DESCRIBE_VERSIONS, &request).await?) }).await?;
            for topic in response.results {
                unless_deleted(Rejection::check(topic.error_code, topic.error_message.as_ref()).map_err(Into::into))?;
                for list in
                    topic.configs.iter().filter_map(|config| config.value.as_ref()).filter(|list| !list.is_empty())
                {
                    found.entry(topic.resource_name.to_string()).or_default().push(list.to_string());
                }
            }
        }
        Ok(found)
    }

    async fn clear_throttled_replicas(&self, topics: &[String]) -> Result<()> {
        for topic in topics {
            self.set_throttled_replicas(topic.clone(), [None, None]).await?;
        }
        Ok(())
    }

    async fn set_throttled_replicas(&self, topic: String, lists: [Option<String>; 2]) -> Result<()> {
        unless_deleted(self.set_or_delete(Resource::Topic(topic), LISTS, lists).await)
    }

    /// Returns the brokers that were reached. The others have gone down in the meantime.
    async fn set_broker_rates<const N: usize>(
        &self,
        brokers: &[i32],
        names: [&str; N],
        rate: Option<u64>,
    ) -> Result<Vec<i32>> {
        let mut reached = Vec::new();
        for &id in brokers {
            let values = names.map(|_| rate.map(|rate| rate.to_string()));
            match self.set_or_delete(Resource::Broker(Some(id)), names, values).await {
                Ok(()) => reached.push(id),
                Err(error) if self.topology().await?.is_running(id) => {
                    return Err(error.about(format_args!("change the throttle of broker {id}")));
                }
                Err(_) => {}
            }
        }
        Ok(reached)
    }

    async fn set_or_delete<const N: usize>(
        &self,
        resource: Resource,
        names: [&str; N],
        values: [Option<String>; N],
    ) -> Result<()> {
        let is_deletion = values.iter().all(Option::is_none);
        let operations = values.map(|value| value.map_or(Operation::Delete, Operation::Set));
        let operations = Vec::from_iter(names.map(str::to_owned).into_iter().zip(operations));
        match self.alter_configs(&resource, &operations, false).await {
            // A broker that cannot alter configs has no throttle.
            Err(error) if is_deletion && error.is_unsupported() => Ok(()),
            outcome => outcome,
        }
    }
}

/// The topics in which `moves` copy data.
fn copied_topics(moves: &[Move]) -> BTreeSet<&str> {
    moves.iter().filter(|it| it.adding().next().is_some()).map(|it| it.partition.topic.as_str()).collect()
}

/// The values of [`LISTS`] for each topic in which `moves` copy data. They also cover the topic's other moves in progress.
fn lists_by_topic(topology: &Topology, moves: &[Move]) -> Vec<(String, [String; 2])> {
    let topics = copied_topics(moves);
    let all =
        topology.moves_in_progress().chain(moves.iter().cloned()).filter(|it| topics.contains(&*it.partition.topic));
    let all = Vec::from_iter(all.map(|it| (it.partition.clone(), it)).collect_map().into_values());
    let by_topic = all.chunk_by(|one, other| one.partition.topic == other.partition.topic);
    by_topic.map(|moves| (moves[0].partition.topic.clone(), lists(moves))).collect()
}

/// The values of [`LISTS`] for the moves of one topic. Any old replica may become the leader.
fn lists(moves: &[Move]) -> [String; 2] {
    let (mut leaders, mut followers) = (Vec::new(), Vec::new());
    for moving in moves.iter().filter(|it| it.adding().next().is_some()) {
        let replica = |broker: i32| format!("{}:{broker}", moving.partition.partition);
        leaders.extend(moving.from.iter().copied().map(replica));
        followers.extend(moving.adding().map(replica));
    }
    [leaders.join(","), followers.join(",")].map(|list| if list.len() > LIST_BYTES_MAX { ALL.to_owned() } else { list })
}

/// A query for the [`LISTS`] of each topic.
fn list_queries(topology: &Topology) -> Vec<DescribeConfigsResource> {
    let topics: BTreeSet<&String> = topology.partitions.keys().map(|partition| &partition.topic).collect();
    let queries = topics.into_iter().map(|topic| {
        DescribeConfigsResource::default()
            .with_resource_type(ResourceType::Topic.code())
            .with_resource_name(StrBytes::from_string(topic.clone()))
            .with_configuration_keys(Some(LISTS.map(StrBytes::from_static_str).into()))
    });
    queries.collect()
}

/// Ignores the error for a topic that has just been deleted.
fn unless_deleted(outcome: Result<()>) -> Result<()> {
    match outcome {
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => Ok(()),
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TopicPartition;

    #[test]
    fn the_lists_name_the_old_and_the_new_replicas_of_partitions_that_are_copied() {
        let moving = |number, to: [i32; 2]| Move {
            partition: TopicPartition::new("t", number),
            from: vec![1, 2],
            to: to.into(),
            is_in_progress: false,
        };
        assert_eq!(
            lists(&[moving(0, [2, 3]), moving(1, [2, 1]), moving(2, [3, 4])]),
            ["0:1,0:2,2:1,2:2", "0:3,2:3,2:4"]
        );
        assert_eq!(lists(&Vec::from_iter((0..5000).map(|number| moving(number, [3, 4])))), [ALL; 2]);
    }
}
