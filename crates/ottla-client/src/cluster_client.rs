//! [`ClusterClient`]: finds the broker that a request is for.
//!
//! It keeps the brokers and the partitions' leaders of the last Metadata response, and one connection to each broker that it has used. It
//! does not read the errors in responses: after NOT_LEADER_OR_FOLLOWER, say, the caller asks for the metadata again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{ClientOptions, TaskScope};
use ottla_protocol::Request;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use parking_lot::Mutex;

use crate::broker_client::{BrokerClient, BrokerError};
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
    transport: Arc<dyn Transport>,
    scope: TaskScope,
    options: ClusterClientOptions,
    /// True if [`ClusterClient::any`] is always the first bootstrap broker.
    is_pinned: bool,
    routes: Mutex<Routes>,
}

/// The open connections, and the last metadata.
#[derive(Debug, Default)]
struct Routes {
    connections: BTreeMap<Endpoint, BrokerClient>,
    brokers: BTreeMap<BrokerId, Endpoint>,
    controller: Option<BrokerId>,
    leaders: BTreeMap<TopicName, BTreeMap<i32, BrokerId>>,
}

impl ClusterClient {
    /// A client that has no connections yet. Tasks of `scope` drive them.
    pub fn new(transport: Arc<dyn Transport>, options: ClusterClientOptions, scope: TaskScope) -> ClusterClient {
        assert!(!options.bootstrap.is_empty(), "a client needs a bootstrap broker");
        ClusterClient { transport, scope, options, is_pinned: false, routes: Mutex::default() }
    }

    /// The same client, but it sends the requests that any broker serves only to the first bootstrap broker. For a client within that
    /// broker's process, which should not wait for another one that hangs.
    #[must_use]
    pub fn pinned(self) -> ClusterClient {
        ClusterClient { is_pinned: true, ..self }
    }

    /// A client with the same options and routes to `topic` that shares no connection with this one. For requests that wait long.
    #[must_use]
    pub fn detached(&self, topic: &str) -> ClusterClient {
        let ClusterClient { transport, scope, options, is_pinned, routes } = self;
        let known = routes.lock();
        let leaders = known.leaders.get_key_value(&topic_name(topic)).map(|(name, it)| (name.clone(), it.clone()));
        let routes =
            Routes { brokers: known.brokers.clone(), leaders: leaders.into_iter().collect(), ..Routes::default() }
                .into();
        ClusterClient {
            transport: transport.clone(),
            scope: scope.clone(),
            options: options.clone(),
            is_pinned: *is_pinned,
            routes,
        }
    }

    /// A client with the same options and brokers that has no connections yet. It gets away from a broker that hangs, whose connection
    /// stays open.
    #[must_use]
    pub fn reconnected(&self) -> ClusterClient {
        self.detached("")
    }

    /// The timeout of a request. Producers and consumers retry for as long.
    pub fn timeout(&self) -> Duration {
        self.options.request_max
    }

    /// The timeout in milliseconds, as requests carry it.
    pub fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX)
    }

    /// A connection to any broker. One that is open is preferred. Otherwise brokers are tried in the order of the bootstrap list, then
    /// those of the last metadata, until one takes the connection.
    pub async fn any(&self) -> Result<BrokerClient, ClusterError> {
        if self.is_pinned {
            return Ok(self.connection(&self.options.bootstrap[0]).await?);
        }
        if let Some(connected) = self.connected() {
            return Ok(connected);
        }
        let mut failures = Vec::new();
        for endpoint in self.candidates() {
            match self.connection(&endpoint).await {
                Ok(client) => return Ok(client),
                Err(failure) => failures.push(failure),
            }
        }
        Err(ClusterError::NoBroker(failures))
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
        let response = self.any().await?.call(METADATA_VERSIONS, &request).await?;
        self.routes.lock().update(&response);
        Ok(response)
    }

    /// The broker to send requests to that change metadata: the controller if the metadata names one, else any broker.
    pub async fn controller(&self) -> Result<BrokerClient, ClusterError> {
        self.metadata(Topics::None).await?;
        let endpoint = self.routes.lock().controller();
        match endpoint {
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
        self.routes.lock().leaders.get(&topic_name(topic))?.get(&partition).copied()
    }

    /// Sends `request` to any broker, in one of the versions `spoken`.
    pub async fn call_any<R: Request>(
        &self,
        spoken: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ClusterError> {
        Ok(self.any().await?.call(spoken, request).await?)
    }

    /// The shared connection to `endpoint`. It is opened if there is none.
    pub async fn connection(&self, endpoint: &Endpoint) -> Result<BrokerClient, BrokerError> {
        let open = self.routes.lock().connections.get(endpoint).filter(|client| !client.is_closed()).cloned();
        if let Some(open) = open {
            return Ok(open);
        }
        let client = self.dedicated_connection(endpoint).await?;
        self.routes.lock().connections.insert(endpoint.clone(), client.clone());
        Ok(client)
    }

    /// Opens a connection to `endpoint` that the caller does not share. Brokers respond to a connection's requests in order, so requests
    /// that may wait long, such as JoinGroup and Fetch, would hold up all others.
    pub async fn dedicated_connection(&self, endpoint: &Endpoint) -> Result<BrokerClient, BrokerError> {
        let options = &self.options;
        let client = options.client.clone();
        BrokerClient::connect(&*self.transport, endpoint, client, options.request_max, &self.scope).await
    }

    /// The address of the broker with this id; `None` if it is not in the last metadata.
    pub(crate) fn endpoint(&self, broker_id: BrokerId) -> Option<Endpoint> {
        self.routes.lock().brokers.get(&broker_id).cloned()
    }

    /// Draws an id from the entropy of the client's scope.
    pub(crate) fn random_id(&self) -> ottla_base::Uuid {
        ottla_base::Uuid::random(&**self.scope.entropy())
    }

    fn connected(&self) -> Option<BrokerClient> {
        self.routes.lock().connections.values().find(|client| !client.is_closed()).cloned()
    }

    fn candidates(&self) -> Vec<Endpoint> {
        let routes = self.routes.lock();
        let mut seen = BTreeSet::new();
        let all = self.options.bootstrap.iter().chain(routes.brokers.values());
        all.filter(|endpoint| seen.insert(*endpoint)).cloned().collect()
    }
}

impl Routes {
    fn update(&mut self, response: &MetadataResponse) {
        let brokers = response.brokers.iter().filter_map(|broker| {
            let port = u16::try_from(broker.port).ok()?;
            Some((broker.node_id, Endpoint::new(broker.host.as_str(), port)))
        });
        self.brokers = brokers.collect();
        self.controller = Some(response.controller_id).filter(|controller| self.brokers.contains_key(controller));
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            let led = topic.partitions.iter().filter(|partition| self.brokers.contains_key(&partition.leader_id));
            let leaders = BTreeMap::from_iter(led.map(|partition| (partition.partition_index, partition.leader_id)));
            match leaders.is_empty() {
                true => self.leaders.remove(name),
                // A copy, because the name in the response is a slice that would keep all of the response in memory.
                false => self.leaders.insert(topic_name(&name.0), leaders),
            };
        }
    }

    fn controller(&self) -> Option<Endpoint> {
        self.brokers.get(&self.controller?).cloned()
    }
}
