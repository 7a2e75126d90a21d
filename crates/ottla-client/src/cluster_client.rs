//! [`ClusterClient`]: finds the broker that a request is for.
//!
//! It keeps the brokers and the partitions' leaders of the last Metadata response, and one connection to each broker that it has used. It
//! does not read the errors in responses: after NOT_LEADER_OR_FOLLOWER, say, the caller asks for the metadata again.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::CollectMap as _;
use ottla_net::transport::{Endpoint, LookupProblem, Transport};
use ottla_net::{ClientOptions, TaskScope};
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use ottla_protocol::{ApiKey, Request};
use parking_lot::Mutex;

use crate::broker_client::{BrokerClient, BrokerError};
use crate::brokers::Brokers;
use crate::connection::Pool;
use crate::topic_name;

/// The versions of Metadata that are used: from the first that can decline auto-creation to the last without an error for the whole
/// response.
const METADATA_VERSIONS: RangeInclusive<i16> = 4..=12;

/// The options of a [`ClusterClient`].
#[derive(Clone, Debug)]
pub struct ClusterClientOptions {
    /// The brokers to begin with, tried in this order. At least one.
    pub bootstrap: Vec<Endpoint>,
    /// The options of each connection.
    pub client: ClientOptions,
    /// The timeout of a connection attempt, and of a request.
    pub request_max: Duration,
}

/// The reason that no broker of a cluster responded.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// No known broker accepts a connection. Holds the error of each, in the order in which they were tried; at least one.
    #[error("no broker can be reached")]
    NoBroker(Vec<BrokerError>),
    /// The request failed at the chosen broker.
    #[error(transparent)]
    Broker(#[from] BrokerError),
}

impl ClusterError {
    /// Returns true if the same request may succeed in a moment.
    pub fn is_retriable(&self) -> bool {
        match self {
            ClusterError::NoBroker(failures) => failures.iter().any(BrokerError::is_retriable),
            ClusterError::Broker(failure) => failure.is_retriable(),
        }
    }

    /// Returns true if the request went to a broker that has fallen silent, and may have carried it out.
    pub fn is_abandoned(&self) -> bool {
        matches!(self, ClusterError::Broker(it @ BrokerError::Abandoned { .. }) if !it.is_connect_failure())
    }
}

/// The topics that a Metadata request is about.
#[derive(Clone, Copy, Debug)]
pub enum Topics<'a> {
    /// No topics: brokers only.
    None,
    /// All topics.
    All,
    /// The topics with these names. Missing ones are not created.
    Named(&'a [&'a str]),
    /// The topics with these names. Missing ones are created, if the broker has auto-creation switched on.
    NamedOrCreated(&'a [&'a str]),
}

/// A client of a whole cluster.
#[derive(Debug)]
pub struct ClusterClient {
    pub(crate) brokers: Arc<Brokers>,
    connections: Pool,
    leaders: Mutex<Leaders>,
}

/// The leaders in the last metadata, by topic and partition.
type Leaders = BTreeMap<TopicName, BTreeMap<i32, BrokerId>>;

impl ClusterClient {
    /// A client that has no connections yet. Tasks of `scope` drive them.
    pub fn new(transport: Arc<dyn Transport>, options: ClusterClientOptions, scope: TaskScope) -> ClusterClient {
        assert!(!options.bootstrap.is_empty(), "a client needs a bootstrap broker");
        let brokers = Arc::new(Brokers::new(transport, options, scope));
        ClusterClient { brokers, connections: Pool::default(), leaders: Mutex::default() }
    }

    /// The trouble that this client has with the name of `endpoint`, if any.
    pub fn lookup_problem(&self, endpoint: &Endpoint) -> Option<LookupProblem> {
        self.brokers.transport.lookup_problem(endpoint)
    }

    /// The same client, but it sends the requests that any broker serves only to the first bootstrap broker. For a client within that
    /// broker's process, which should not wait for another one that hangs.
    #[must_use]
    pub fn pinned(mut self) -> ClusterClient {
        Arc::get_mut(&mut self.brokers).expect("a client is pinned before its first use").is_pinned = true;
        self
    }

    /// A client with the same options and routes to `topic` that has connections of its own. For requests that wait long.
    #[must_use]
    pub fn detached(&self, topic: &str) -> ClusterClient {
        let known = self.leaders.lock();
        let leaders = known.get_key_value(&topic_name(topic)).map(|(name, it)| (name.clone(), it.clone()));
        let leaders = Mutex::new(leaders.collect_map());
        ClusterClient { brokers: self.brokers.clone(), connections: Pool::default(), leaders }
    }

    /// The timeout of a request. Producers and consumers retry for as long.
    pub fn timeout(&self) -> Duration {
        self.brokers.options.request_max
    }

    /// The timeout in milliseconds, as requests carry it.
    pub fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX)
    }

    /// A connection to any broker. Brokers are tried in the order of the bootstrap list, then those of the last metadata,
    /// and last those that have failed. One that is silent delays the next by a second.
    pub async fn any(&self) -> Result<BrokerClient, ClusterError> {
        let connect = |endpoint: Endpoint| async move { self.brokers.pooled(&self.connections, &endpoint).await };
        let connection = self.brokers.race(self.brokers.candidates(), connect).await?;
        Ok(BrokerClient::new(connection, self.brokers.clone()))
    }

    /// Asks any broker for the metadata of the cluster and of `topics`, and keeps it for routing. For each topic in the response, the
    /// leaders replace those that were known.
    ///
    /// Errors of single topics are in the response; the caller reads them.
    pub async fn metadata(&self, topics: Topics<'_>) -> Result<MetadataResponse, ClusterError> {
        let (names, create) = match topics {
            Topics::None => (Some(&[][..]), false),
            Topics::All => (None, false),
            Topics::Named(names) => (Some(names), false),
            Topics::NamedOrCreated(names) => (Some(names), true),
        };
        let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default()
            .with_topics(names.map(|names| names.iter().map(topic).collect()))
            .with_allow_auto_topic_creation(create);
        let response = self.look_up(METADATA_VERSIONS, &request).await?;
        self.update(&response);
        Ok(response)
    }

    /// Looks up the leaders of `topics` again, after a request has failed. An error is ignored, because the caller's next
    /// attempt reports it.
    pub async fn refresh(&self, topics: &[&str]) {
        let _ = self.refreshed(topics).await;
    }

    /// Like [`ClusterClient::refresh`], but returns the outcome.
    pub(crate) async fn refreshed(&self, topics: &[&str]) -> Result<MetadataResponse, ClusterError> {
        let response = self.metadata(Topics::Named(topics)).await?;
        if response.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.leader_id.0 < 0) {
            self.brokers.rotate();
        }
        Ok(response)
    }

    /// The broker to send requests to that change metadata: the controller if the metadata names one, else any broker.
    pub async fn controller(&self) -> Result<BrokerClient, ClusterError> {
        let controller_id = self.metadata(Topics::None).await?.controller_id;
        match self.endpoint(controller_id) {
            Some(endpoint) => Ok(self.connection(&endpoint).await?),
            None => self.any().await,
        }
    }

    /// The broker with this id; `None` if it is not in the last metadata.
    pub async fn broker(&self, broker_id: BrokerId) -> Result<Option<BrokerClient>, ClusterError> {
        match self.endpoint(broker_id) {
            Some(endpoint) => Ok(Some(self.connection(&endpoint).await?)),
            None => Ok(None),
        }
    }

    /// The leader of a partition by the last metadata about its topic; `None` if that named none.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<BrokerId> {
        self.leaders.lock().get(&topic_name(topic))?.get(&partition).copied()
    }

    /// Sends `request` to any broker, once, in one of the versions `spoken`.
    pub async fn call_any<R: Request>(
        &self,
        spoken: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ClusterError> {
        Ok(self.any().await?.call(spoken, request).await?)
    }

    /// The shared connection to `endpoint`. It is opened if there is none.
    pub async fn connection(&self, endpoint: &Endpoint) -> Result<BrokerClient, BrokerError> {
        self.open(&self.connections, endpoint).await
    }

    /// Opens a connection to `endpoint` that the caller does not share. Brokers respond to a connection's requests in order, so requests
    /// that may wait long, such as JoinGroup and Fetch, would hold up all others.
    pub async fn dedicated_connection(&self, endpoint: &Endpoint) -> Result<BrokerClient, BrokerError> {
        self.open(&Pool::default(), endpoint).await
    }

    /// Like [`ClusterClient::any`], but opens a connection that the caller does not share.
    pub async fn dedicated_to_any(&self) -> Result<BrokerClient, ClusterError> {
        let connect = |endpoint: Endpoint| async move { self.brokers.connect(&endpoint).await };
        let connection = self.brokers.race(self.brokers.candidates(), connect).await?;
        Ok(BrokerClient::new(connection, self.brokers.clone()))
    }

    /// Like [`ClusterClient::call_any`], for a request that may be repeated: it goes to further brokers until one responds.
    pub(crate) async fn look_up<R: Request>(
        &self,
        spoken: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ClusterError> {
        let spoken = &spoken;
        let call = |endpoint: Endpoint| async move {
            let is_busy = self.connections.get(&endpoint).is_some_and(|shared| !shared.is_idle());
            let pool = if is_busy { &self.brokers.lookups } else { &self.connections };
            self.brokers.pooled(pool, &endpoint).await?.call(self.timeout(), spoken.clone(), request).await
        };
        self.brokers.race(self.brokers.candidates(), call).await
    }

    /// Those of the first `partition_count` partitions of `topic` that have a leader in the last metadata.
    pub(crate) fn led_partitions(&self, topic: &str, partition_count: i32) -> Vec<i32> {
        let known = self.leaders.lock();
        let leaders = known.get(&topic_name(topic)).into_iter().flat_map(|leaders| leaders.range(..partition_count));
        leaders.map(|(partition, _)| *partition).collect()
    }

    /// The address of the broker with this id; `None` if it is not in the last metadata.
    pub(crate) fn endpoint(&self, broker_id: BrokerId) -> Option<Endpoint> {
        self.brokers.endpoint(broker_id)
    }

    /// The scope of the client's tasks.
    pub(crate) fn scope(&self) -> &TaskScope {
        &self.brokers.scope
    }

    /// Draws an id from the entropy of the client's scope.
    pub(crate) fn random_id(&self) -> ottla_base::Uuid {
        ottla_base::Uuid::random(&**self.brokers.scope.entropy())
    }

    async fn open(&self, pool: &Pool, endpoint: &Endpoint) -> Result<BrokerClient, BrokerError> {
        let opened = self.brokers.unless_lost(endpoint, self.brokers.pooled(pool, endpoint)).await;
        let abandoned = || BrokerError::Abandoned { endpoint: endpoint.clone(), api: ApiKey::ApiVersions };
        Ok(BrokerClient::new(opened.ok_or_else(abandoned)??, self.brokers.clone()))
    }

    fn update(&self, response: &MetadataResponse) {
        let brokers = response.brokers.iter().filter_map(|broker| {
            let port = u16::try_from(broker.port).ok()?;
            Some((broker.node_id, Endpoint::new(broker.host.as_str(), port)))
        });
        let brokers = brokers.collect_map();
        let mut known = self.leaders.lock();
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            let led = topic.partitions.iter().filter(|partition| brokers.contains_key(&partition.leader_id));
            let leaders = led.map(|partition| (partition.partition_index, partition.leader_id)).collect_map();
            match leaders.is_empty() {
                true => known.remove(name),
                // A copy, because the name in the response is a slice that would keep all of the response in memory.
                false => known.insert(topic_name(&name.0), leaders),
            };
        }
        self.brokers.set_advertised(brokers);
    }
}
