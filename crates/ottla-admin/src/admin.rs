//! [`Admin`]: the handle, and the routing and retries that all operations share.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use ottla_client::{BrokerClient, ClusterClient, ClusterClientOptions, Retry, Topics};
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{ClientOptions, TaskScope, timer};
use ottla_protocol::messages::{BrokerId, MetadataResponse, SaslHandshakeRequest};
use ottla_protocol::{ErrorCode, Request};

use crate::records::Pace;
use crate::schemas::{Codec, Connections};
use crate::{Error, Result};

/// The options of an [`Admin`].
#[derive(Debug, Clone)]
pub struct Options {
    /// The bootstrap brokers, tried in this order. At least one.
    pub bootstrap: Vec<Endpoint>,
    /// The timeout of a request, retries included.
    pub timeout: Duration,
    /// True if the transport authenticates with SASL. If it does not, operations can fail with [`Error::AuthenticationRequired`].
    pub uses_sasl: bool,
    /// The `client.id`, by which quotas can apply.
    pub client_id: &'static str,
    /// True if the first bootstrap broker is in this process: see [`ClusterClient::pinned`].
    pub is_in_process: bool,
}

impl Options {
    /// The default timeout, which is Kafka's `request.timeout.ms`.
    pub const TIMEOUT: Duration = Duration::from_secs(30);

    /// The default options, for a transport without SASL.
    pub fn new(bootstrap: Vec<Endpoint>) -> Options {
        Options { bootstrap, timeout: Options::TIMEOUT, uses_sasl: false, client_id: "ottla", is_in_process: false }
    }
}

/// An admin client of one cluster. It connects on first use, and can be shared between tasks.
#[derive(Debug)]
pub struct Admin {
    pub(crate) cluster: Arc<ClusterClient>,
    pub(crate) pace: Pace,
    pub(crate) registry_connections: Connections,
    pub(crate) codec: Codec,
    pub(crate) options: Options,
    /// True once a request has succeeded.
    has_succeeded: AtomicBool,
}

/// The results of all brokers that responded.
pub(crate) struct Gathered<T> {
    /// Each broker's id with its result, sorted.
    pub(crate) results: Vec<(i32, T)>,
    /// The other registered brokers, fenced ones included.
    pub(crate) unresponsive: Vec<i32>,
}

impl Admin {
    /// Creates a client that connects through `transport`, which also supplies its identity. Tasks of `scope` drive the connections.
    pub fn new(transport: Arc<dyn Transport>, options: Options, scope: TaskScope) -> Admin {
        let cluster_options = ClusterClientOptions {
            bootstrap: options.bootstrap.clone(),
            client: ClientOptions { client_id: options.client_id.into(), ..ClientOptions::default() },
            request_max: options.timeout,
        };
        let cluster = ClusterClient::new(transport, cluster_options, scope);
        let cluster = Arc::new(if options.is_in_process { cluster.pinned() } else { cluster });
        Admin {
            cluster,
            pace: Pace::new(),
            registry_connections: Connections::new(),
            codec: Codec::default(),
            options,
            has_succeeded: AtomicBool::new(false),
        }
    }

    /// The underlying client, for producers and consumers that share its connections.
    pub fn client(&self) -> &Arc<ClusterClient> {
        &self.cluster
    }

    /// The bootstrap brokers.
    pub fn bootstrap(&self) -> &[Endpoint] {
        &self.options.bootstrap
    }

    /// The timeout of a request, retries included.
    pub fn timeout(&self) -> Duration {
        self.options.timeout
    }

    /// The timeout in milliseconds, as requests carry it.
    pub fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX)
    }

    /// Connects to any broker, in a single attempt.
    pub async fn connect(&self) -> Result<()> {
        self.cluster.any().await?;
        Ok(())
    }

    /// Repeats `attempt` until it succeeds, fails permanently, or the timeout expires.
    ///
    /// Pass `|| async { .. }`. The bound is not `AsyncFnMut`, whose futures the compiler cannot prove to be `Send`.
    pub(crate) async fn retrying<T, F>(&self, mut attempt: impl FnMut() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let mut retry = Retry::within(self.timeout());
        loop {
            let error = match attempt().await {
                Ok(value) => {
                    self.note_success();
                    return Ok(value);
                }
                Err(error) => error,
            };
            self.check_authentication(&error).await?;
            if !self.is_transient(&error) || !retry.pause().await {
                return Err(error);
            }
        }
    }

    /// Notes that a broker has responded, so the cluster's address is right.
    pub(crate) fn note_success(&self) {
        self.has_succeeded.store(true, Ordering::Relaxed);
    }

    /// Returns true if a retry may succeed. An unreachable cluster is a permanent error until a request has succeeded, so that a wrong
    /// address is reported at once.
    pub(crate) fn is_transient(&self, error: &Error) -> bool {
        error.is_transient() && (!error.is_unreachable() || self.has_succeeded.load(Ordering::Relaxed))
    }

    /// Fails with [`Error::AuthenticationRequired`] if that is the cause of `error`. A SASL listener silently closes the connection of an
    /// unauthenticated client, but lists its mechanisms in the response to a handshake for an unknown one.
    pub async fn check_authentication(&self, error: &Error) -> Result<()> {
        let Some(endpoint) = error.closed_endpoint() else { return Ok(()) };
        if self.options.uses_sasl || self.has_succeeded.load(Ordering::Relaxed) {
            return Ok(());
        }
        let request = SaslHandshakeRequest::default().with_mechanism("NONE".into());
        match self.cluster.call_any(1..=1, &request).await {
            Ok(response) if response.error_code == ErrorCode::UnsupportedSaslMechanism.code() => {
                let mechanisms = response.mechanisms.iter().map(ToString::to_string).collect();
                Err(Error::AuthenticationRequired { endpoint: endpoint.clone(), mechanisms })
            }
            _ => Ok(()),
        }
    }

    /// Fetches the metadata of the cluster and of `topics`, with retries.
    pub(crate) async fn metadata(&self, topics: Topics<'_>) -> Result<MetadataResponse> {
        self.retrying(|| async { Ok(self.cluster.metadata(topics).await?) }).await
    }

    /// Sends `request` to all live brokers at once, and returns each broker's id with its response.
    pub(crate) async fn broadcast<R: Request>(
        &self,
        versions: RangeInclusive<i16>,
        request: &R,
    ) -> Result<Vec<(i32, R::Response)>> {
        let ids = Vec::from_iter(self.live_brokers().await?.iter().map(|broker| BrokerId(broker.id)));
        let calls = ids.into_iter().map(|id| {
            let versions = versions.clone();
            async move {
                let Some(broker) = self.cluster.broker(id).await? else { return Ok(None) };
                Ok::<_, Error>(Some((id.0, broker.call(versions, request).await?)))
            }
        });
        Ok(try_join_all(calls).await?.into_iter().flatten().collect())
    }

    /// Like [`Admin::broadcast`], but a broker that fails does not fail the others. `read` returns `None` for a response without a result.
    pub(crate) async fn gather<R: Request, T>(
        &self,
        versions: RangeInclusive<i16>,
        request: &R,
        read: impl Fn(R::Response) -> Result<Option<T>>,
    ) -> Result<Gathered<T>> {
        self.gather_within(self.timeout(), versions, request, read).await
    }

    /// The same, with `time` for each broker's response.
    pub(crate) async fn gather_within<R: Request, T>(
        &self,
        time: Duration,
        versions: RangeInclusive<i16>,
        request: &R,
        read: impl Fn(R::Response) -> Result<Option<T>>,
    ) -> Result<Gathered<T>> {
        let brokers = self.describe_cluster().await?.brokers;
        self.cluster.metadata(Topics::None).await?;
        let call = |id, is_fenced: bool| {
            let versions = versions.clone();
            async move {
                if is_fenced {
                    return None;
                }
                self.cluster.broker(BrokerId(id)).await.ok()??.call(versions, request).await.ok()
            }
        };
        let responses =
            join_all(brokers.iter().map(|broker| timer::timeout(time, call(broker.id, broker.fenced)))).await;
        let mut gathered = Gathered { results: Vec::new(), unresponsive: Vec::new() };
        for (broker, response) in brokers.iter().zip(responses) {
            match response.ok().flatten().map(&read).transpose()?.flatten() {
                Some(result) => gathered.results.push((broker.id, result)),
                None => gathered.unresponsive.push(broker.id),
            }
        }
        Ok(gathered)
    }

    /// A connection to the broker with this id, after a metadata refresh. Errors: [`Error::UnknownBroker`].
    pub(crate) async fn connect_to_broker(&self, id: i32) -> Result<BrokerClient> {
        let metadata = self.cluster.metadata(Topics::None).await?;
        self.cluster.broker(BrokerId(id)).await?.ok_or_else(|| Error::unknown_broker(id, &metadata))
    }
}
