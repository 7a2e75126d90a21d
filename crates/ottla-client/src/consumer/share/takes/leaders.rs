//! [`Leaders`]: the routes to the leaders of a client's topics, the connections to them, and one call.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_net::timer::{self, Instant};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{BrokerId, ShareFetchRequest, ShareFetchResponse, Uuid};
use ottla_protocol::worker::{WorkerCall, WorkerReply};
use ottla_protocol::{ErrorCode, tags};
use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;

use super::super::PartitionId;
use super::super::session::{Fetch, by_topic};
use super::PATIENCE;
use crate::{BrokerClient, ClusterClient, Error, Rejection, Result, Topics, group_id};

const VERSIONS: RangeInclusive<i16> = 2..=2;

/// The time after which the routes are looked up again, for new partitions.
pub(super) const ROUTES_AGE_MAX: Duration = Duration::from_secs(2);

pub(super) struct Leaders {
    pub(super) cluster: ClusterClient,
    pub(super) group: String,
    pub(super) topics: Vec<String>,
    /// The routes, and the time until which they are used.
    routes: Mutex<Option<(Arc<Routes>, Instant)>>,
    /// One lookup at a time serves all callers.
    lookup: AsyncMutex<()>,
    /// The connections to each leader. Calls that wait have their own, because brokers respond in order.
    connections: Mutex<BTreeMap<(BrokerId, bool), Arc<Connection>>>,
}

/// The partitions of the topics.
#[derive(Default)]
pub(super) struct Routes {
    pub(super) names: BTreeMap<Uuid, String>,
    pub(super) by_leader: BTreeMap<BrokerId, BTreeSet<PartitionId>>,
    pub(super) partition_count: usize,
}

#[derive(Default)]
struct Connection {
    client: AsyncMutex<Option<BrokerClient>>,
    /// The time since which calls have been under way without any response.
    silent_since: Mutex<Option<Instant>>,
}

impl Leaders {
    pub(super) fn new(cluster: ClusterClient, group: &str, topics: &[String]) -> Leaders {
        Leaders {
            cluster,
            group: group.to_owned(),
            topics: topics.to_vec(),
            routes: Mutex::default(),
            lookup: AsyncMutex::default(),
            connections: Mutex::default(),
        }
    }

    /// Errors: [`Error::Topic`], or that of the lookup.
    pub(super) async fn routes(&self) -> Result<Arc<Routes>> {
        match self.known_routes() {
            Some(routes) => Ok(routes),
            // Thousands of takes wait at a time, and the state of a lookup would add kilobytes to each.
            None => Box::pin(self.look_up_routes()).await,
        }
    }

    fn known_routes(&self) -> Option<Arc<Routes>> {
        self.routes.lock().clone().filter(|(_, until)| timer::now() < *until).map(|(routes, _)| routes)
    }

    async fn look_up_routes(&self) -> Result<Arc<Routes>> {
        let _turn = self.lookup.lock().await;
        if let Some(routes) = self.known_routes() {
            return Ok(routes);
        }

        let names = Vec::from_iter(self.topics.iter().map(String::as_str));
        let mut routes = Routes::default();
        for topic in self.cluster.metadata(Topics::Named(&names)).await?.topics {
            let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
            Rejection::check(topic.error_code, None).map_err(|source| Error::Topic { topic: name.clone(), source })?;
            routes.partition_count += topic.partitions.len();
            for partition in topic.partitions.iter().filter(|it| self.cluster.endpoint(it.leader_id).is_some()) {
                routes
                    .by_leader
                    .entry(partition.leader_id)
                    .or_default()
                    .insert((topic.topic_id, partition.partition_index));
            }
            routes.names.insert(topic.topic_id, name);
        }
        let routes = Arc::new(routes);
        *self.routes.lock() = Some((routes.clone(), timer::now() + ROUTES_AGE_MAX));
        Ok(routes)
    }

    pub(super) fn mark_stale(&self) {
        *self.routes.lock() = None;
    }

    /// Returns true if `leader` has left calls without a response for long.
    pub(super) fn is_silent(&self, leader: BrokerId) -> bool {
        let connection = self.connections.lock().get(&(leader, false)).cloned();
        connection.and_then(|it| *it.silent_since.lock()).is_some_and(|since| timer::now() >= since + PATIENCE)
    }

    /// Makes `call` at `leader`, once. Errors of partitions are in the response.
    pub(super) async fn call(
        &self,
        leader: BrokerId,
        call: &WorkerCall,
        fetch: Fetch,
    ) -> Result<(ShareFetchResponse, WorkerReply)> {
        let connection = self.connections.lock().entry((leader, !fetch.wait.is_zero())).or_default().clone();
        let silence = Silence::begin(&connection);
        let client = self.connect(leader, &connection).await?;
        let response = client.call(VERSIONS, &self.request(call, &fetch)).await?;
        drop(silence);

        match WorkerReply::of(&response.unknown_tagged_fields) {
            Some(reply) => Ok((response, reply)),
            None => Err(Rejection::of(response.error_code, response.error_message.as_ref())
                .unwrap_or(ErrorCode::UnsupportedVersion.into())
                .into()),
        }
    }

    async fn connect(&self, leader: BrokerId, connection: &Connection) -> Result<BrokerClient> {
        let mut client = connection.client.lock().await;
        if let Some(open) = client.as_ref().filter(|client| !client.is_closed()) {
            return Ok(open.clone());
        }
        let endpoint = self.cluster.endpoint(leader).ok_or(Rejection::from(ErrorCode::LeaderNotAvailable))?;
        Ok(client.insert(self.cluster.dedicated_connection(&endpoint).await?).clone())
    }

    fn request(&self, call: &WorkerCall, fetch: &Fetch) -> ShareFetchRequest {
        let topics = by_topic(fetch.partitions.iter()).into_iter().map(|(topic_id, indexes)| {
            let partitions = indexes.into_iter().map(|index| FetchPartition::default().with_partition_index(index));
            FetchTopic::default().with_topic_id(topic_id).with_partitions(partitions.collect())
        });
        ShareFetchRequest::default()
            .with_group_id(Some(group_id(&self.group)))
            .with_member_id(None)
            .with_max_wait_ms(fetch.wait.as_millis().try_into().unwrap_or(i32::MAX))
            .with_max_bytes(fetch.bytes_max.try_into().unwrap_or(i32::MAX))
            .with_max_records(fetch.records_max.try_into().unwrap_or(i32::MAX))
            .with_topics(topics.collect())
            .with_unknown_tagged_field(tags::DELIVERY_LIMIT, Bytes::new())
            .with_unknown_tagged_field(tags::WORKER_CALL, call.encode())
    }
}

impl Routes {
    pub(super) fn leader_of(&self, partition: PartitionId) -> Option<BrokerId> {
        self.by_leader.iter().find(|(_, led)| led.contains(&partition)).map(|(leader, _)| *leader)
    }

    pub(super) fn has_all_leaders(&self) -> bool {
        self.by_leader.values().map(BTreeSet::len).sum::<usize>() == self.partition_count
    }
}

/// A call that is under way. The silence of its connection ends with the end of any.
struct Silence<'a>(&'a Connection);

impl Silence<'_> {
    fn begin(connection: &Connection) -> Silence<'_> {
        connection.silent_since.lock().get_or_insert_with(timer::now);
        Silence(connection)
    }
}

impl Drop for Silence<'_> {
    fn drop(&mut self) {
        *self.0.silent_since.lock() = None;
    }
}

/// The duration of the locks that `response` has begun.
pub(super) fn lock_duration(response: &ShareFetchResponse) -> Duration {
    Duration::from_millis(response.acquisition_lock_timeout_ms.max(0).unsigned_abs().into())
}

/// The first error of a partition in `response`.
pub(super) fn failure_in(response: &ShareFetchResponse) -> Option<Rejection> {
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.find_map(|it| Rejection::of(it.error_code, it.error_message.as_ref()))
}
