//! Looks up the offsets whose records partitions have lost. Replicas share only the unacknowledged ones, so all brokers are asked.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{Topics, topic_name};
use ottla_net::timer;
use ottla_protocol::ApiKey;
use ottla_protocol::losses::{KnownLosses, LostRecords};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::{BrokerId, ListOffsetsRequest};

use crate::{Admin, ByPartition, Error, Partitions, Rejection, Result, TopicPartition};

/// The first version with tagged fields.
const VERSIONS: RangeInclusive<i16> = 6..=6;

/// The timestamp that asks for the log start offset, which costs a broker nothing.
const EARLIEST: i64 = -2;

/// The time for a broker that leads none of the partitions, so that one that hangs holds up nothing.
const BYSTANDER_TIMEOUT: Duration = Duration::from_secs(3);

/// Offsets whose records a replica has lost.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Loss {
    /// The partition.
    pub partition: TopicPartition,
    /// The first offset.
    pub from: i64,
    /// The offset after the last one.
    pub to: i64,
    /// False while replication may repair it, and once an operator has acknowledged it or has put the files back.
    pub is_reported: bool,
}

impl Admin {
    /// The losses in `partitions`, in the order of their offsets. Kafka knows none. Errors: a leader does not respond
    /// until the timeout. Other brokers that do not are left out.
    pub async fn losses(&self, partitions: &Partitions) -> Result<BTreeSet<Loss>> {
        self.retrying(|| self.try_losses(partitions)).await
    }

    /// The first offset of an unacknowledged loss, if any, in those of `partitions` whose leaders in the last metadata respond.
    pub async fn first_reported_losses(&self, partitions: &[TopicPartition]) -> ByPartition<Option<i64>> {
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for name in partitions {
            by_leader.entry(self.cluster.leader(&name.topic, name.partition)).or_default().push(name);
        }
        let calls = Vec::from_iter(by_leader.iter().map(|(leader, names)| self.first_reported_on(*leader, names)));
        join_all(calls).await.into_iter().flatten().flatten().collect()
    }

    async fn first_reported_on(
        &self,
        leader: Option<BrokerId>,
        names: &[&TopicPartition],
    ) -> Option<ByPartition<Option<i64>>> {
        let mut partitions = Partitions::new();
        names.iter().for_each(|name| partitions.entry(name.topic.clone()).or_default().extend([name.partition]));
        let reported = self.losses_on(leader?, true, &request(&partitions)).await.ok()?.reported;

        let first_in = |name: String| reported.iter().filter(|lost| lost.partition == name).map(|lost| lost.from).min();
        Some(names.iter().map(|&name| (name.clone(), first_in(name.to_string()))).collect())
    }

    async fn try_losses(&self, partitions: &Partitions) -> Result<BTreeSet<Loss>> {
        let topics = Vec::from_iter(partitions.keys().map(String::as_str));
        let metadata = self.cluster.metadata(Topics::Named(&topics)).await?;
        let mut names = BTreeMap::new();
        let mut leaders = BTreeSet::new();
        for (topic, indexes) in partitions {
            for index in indexes {
                leaders.insert(self.cluster.leader(topic, *index).ok_or_else(Error::no_leader)?);
                let name = TopicPartition::new(topic, *index);
                names.insert(name.to_string(), name);
            }
        }

        let request = request(partitions);
        let mut calls = Vec::new();
        for broker in &metadata.brokers {
            calls.push(self.losses_on(broker.node_id, leaders.contains(&broker.node_id), &request));
        }

        let mut losses = BTreeSet::new();
        for known in join_all(calls).await {
            let KnownLosses { reported, unreported, .. } = known?;
            let loss = |LostRecords { partition, from, to, .. }, is_reported| {
                Some(Loss { partition: names.get(&partition)?.clone(), from, to, is_reported })
            };
            losses.extend(reported.into_iter().filter_map(|lost| loss(lost, true)));
            losses.extend(unreported.into_iter().filter_map(|lost| loss(lost, false)));
        }
        Ok(losses)
    }

    async fn losses_on(&self, broker: BrokerId, is_leader: bool, request: &ListOffsetsRequest) -> Result<KnownLosses> {
        if !is_leader {
            let known = timer::timeout(BYSTANDER_TIMEOUT, self.fetch_losses(broker, request)).await;
            return Ok(known.ok().and_then(Result::ok).unwrap_or_default());
        }

        let known = self.fetch_losses(broker, request).await?;
        Rejection::check(known.error_code, None)?;
        Ok(known)
    }

    async fn fetch_losses(&self, broker: BrokerId, request: &ListOffsetsRequest) -> Result<KnownLosses> {
        let broker = self.cluster.leader_connection(Some(broker)).await?;
        if broker.version(ApiKey::ListOffsets, VERSIONS).is_err() {
            return Ok(KnownLosses::default());
        }
        Ok(KnownLosses::of(&broker.call(VERSIONS, request).await?))
    }
}

fn request(partitions: &Partitions) -> ListOffsetsRequest {
    let partition = |index: &i32| {
        let partition = ListOffsetsPartition::default().with_partition_index(*index);
        partition.with_current_leader_epoch(-1).with_timestamp(EARLIEST)
    };
    let topics = partitions.iter().map(|(name, indexes)| {
        ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(indexes.iter().map(partition).collect())
    });
    KnownLosses::request(ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics.collect()))
}
