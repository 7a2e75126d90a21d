//! [`Routes`]: the subscribed topics and their leaders, refreshed in the background so that no request waits for metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::CollectMap as _;
use ottla_net::timer;
use ottla_protocol::messages::{BrokerId, MetadataResponse, Uuid};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::PartitionId;
use crate::{ClusterClient, Error, Rejection, Result};

/// The age at which metadata is refreshed, so that new partitions are found.
const AGE_MAX: Duration = Duration::from_secs(30);

/// The shortest time between two refreshes.
const AGE_MIN: Duration = Duration::from_millis(250);

/// The metadata of a consumer.
#[derive(Debug)]
pub(super) struct Routes {
    cluster: Arc<ClusterClient>,
    topics: Mutex<Vec<Topic>>,
    stale: Notify,
}

/// A subscribed topic.
#[derive(Debug, Default)]
struct Topic {
    name: String,
    id: Uuid,
    /// The leader of each partition that has one.
    leaders: BTreeMap<i32, BrokerId>,
    has_offline_partition: bool,
    /// The permanent error in the last metadata. The other fields are older then.
    rejection: Option<Rejection>,
}

impl Routes {
    /// Fetches the metadata of `names`. Errors: [`Error::Topic`], or no response.
    pub(super) async fn load(cluster: Arc<ClusterClient>, names: &[&str]) -> Result<Routes> {
        let topics = names.iter().map(|name| Topic { name: (*name).to_owned(), ..Topic::default() });
        let routes = Routes { cluster, topics: Mutex::new(topics.collect()), stale: Notify::new() };
        routes.refresh().await?;
        Ok(routes)
    }

    /// Refreshes the metadata whenever it is old or stale. Never returns.
    pub(super) async fn maintain(self: Arc<Self>) {
        loop {
            let _ = timer::timeout(AGE_MAX, self.stale.notified()).await;
            // The requests that depend on the metadata report their own errors, and ask for another refresh.
            let _ = self.refresh().await;
            timer::sleep(AGE_MIN).await;
        }
    }

    /// Asks for a refresh, without waiting for it.
    pub(super) fn mark_stale(&self) {
        self.stale.notify_one();
    }

    /// Errors: [`Error::Topic`] if a topic is deleted or forbidden. That is confirmed first, because it may be back.
    pub(super) async fn check_topics(&self) -> Result<()> {
        let is_rejected = self.topics.lock().iter().any(|topic| topic.rejection.is_some());
        if is_rejected { self.refresh().await } else { Ok(()) }
    }

    /// Returns true if the topic with this id is deleted or forbidden, or another one has taken its name.
    pub(super) fn is_gone(&self, topic_id: Uuid) -> bool {
        !self.topics.lock().iter().any(|topic| topic.id == topic_id && topic.rejection.is_none())
    }

    /// The name of each topic by its id.
    pub(super) fn names(&self) -> BTreeMap<Uuid, String> {
        self.topics.lock().iter().map(|topic| (topic.id, topic.name.clone())).collect_map()
    }

    pub(super) fn leader(&self, (topic_id, index): PartitionId) -> Option<BrokerId> {
        self.topics.lock().iter().find(|topic| topic.id == topic_id)?.leaders.get(&index).copied()
    }

    /// Groups the `assigned` partitions, or else all, by their leaders. Any without a leader make the metadata stale.
    pub(super) fn by_leader(
        &self,
        assigned: Option<&BTreeSet<PartitionId>>,
    ) -> BTreeMap<BrokerId, BTreeSet<PartitionId>> {
        let mut by_leader: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        let mut is_stale = assigned.into_iter().flatten().any(|partition| self.leader(*partition).is_none());
        for topic in &*self.topics.lock() {
            is_stale |= topic.has_offline_partition || topic.leaders.is_empty();
            for (index, leader) in &topic.leaders {
                if assigned.is_none_or(|assigned| assigned.contains(&(topic.id, *index))) {
                    by_leader.entry(*leader).or_default().insert((topic.id, *index));
                }
            }
        }
        if is_stale || by_leader.is_empty() {
            self.mark_stale();
        }
        by_leader
    }

    async fn refresh(&self) -> Result<()> {
        let names: Vec<String> = self.topics.lock().iter().map(|topic| topic.name.clone()).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let metadata = self.cluster.refreshed(&names).await?;
        let mut topics = self.topics.lock();
        topics.iter_mut().for_each(|topic| topic.update(&metadata));
        let error = |topic: &Topic| Some(Error::Topic { source: topic.rejection.clone()?, topic: topic.name.clone() });
        topics.iter().find_map(error).map_or(Ok(()), Err)
    }
}

impl Topic {
    fn update(&mut self, metadata: &MetadataResponse) {
        let found = metadata.topics.iter().find(|it| it.name.as_ref().is_some_and(|name| name.as_str() == self.name));
        let Some(found) = found else { return };
        if let Some(rejection) = Rejection::of(found.error_code, None) {
            self.rejection = Some(rejection).filter(|rejection| !rejection.is_transient());
            return;
        }
        let is_live = |leader| metadata.brokers.iter().any(|broker| broker.node_id == leader);
        let led = found.partitions.iter().filter(|partition| is_live(partition.leader_id));
        self.id = found.topic_id;
        self.leaders = led.map(|partition| (partition.partition_index, partition.leader_id)).collect_map();
        self.has_offline_partition = self.leaders.len() < found.partitions.len();
        self.rejection = None;
    }
}
