//! [`BrokerClient`]: a connection that has asked its broker for the versions it serves, and sends each request in one that both know.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use ottla_protocol::messages::ApiVersionsRequest;
use ottla_protocol::{ApiKey, Request};

use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{CallError, Client, ClientOptions, TaskScope};

/// The version in which ApiVersions is sent. Every broker supports the oldest one, and later ones add nothing that is needed here.
const API_VERSIONS_VERSION: i16 = 0;

/// The reason that a broker did not respond.
#[derive(Debug, thiserror::Error)]
pub enum BrokerError {
    /// No connection to the broker could be opened.
    #[error("connect to {endpoint}")]
    Unreachable {
        /// The broker.
        endpoint: Endpoint,
        /// The transport's error.
        source: io::Error,
    },
    /// The broker serves none of the versions that the caller speaks.
    #[error("{endpoint} {}, and this side speaks {api} {}", served_versions(.api, .served), versions(.spoken))]
    NotServed {
        /// The broker.
        endpoint: Endpoint,
        /// The API.
        api: ApiKey,
        /// The versions that the broker serves; `None` if it does not serve the API.
        served: Option<RangeInclusive<i16>>,
        /// The versions that the caller speaks.
        spoken: RangeInclusive<i16>,
    },
    /// The request has no response.
    #[error("{api} at {endpoint}")]
    Call {
        /// The broker.
        endpoint: Endpoint,
        /// The API.
        api: ApiKey,
        /// The error of the call.
        source: CallError,
    },
}

impl BrokerError {
    /// Returns true if the same request may succeed in a moment, at this broker or at the next leader.
    pub fn is_retriable(&self) -> bool {
        match self {
            // A certificate or a password that was rejected would be rejected again.
            BrokerError::Unreachable { source, .. } => source.kind() != io::ErrorKind::PermissionDenied,
            BrokerError::NotServed { .. } => false,
            BrokerError::Call { source, .. } => match source {
                CallError::TimedOut { .. } | CallError::Closed => true,
                CallError::Malformed(_) | CallError::Unencodable(_) => false,
            },
        }
    }
}

fn versions(range: &RangeInclusive<i16>) -> String {
    format!("{} to {}", range.start(), range.end())
}

fn served_versions(api: &ApiKey, range: &Option<RangeInclusive<i16>>) -> String {
    match range {
        None => format!("serves no {api}"),
        Some(range) => format!("serves {api} {}", versions(range)),
    }
}

/// A connection to one broker, with the versions that the broker serves. Clones share it.
#[derive(Clone, Debug)]
pub struct BrokerClient {
    endpoint: Endpoint,
    client: Client,
    /// The served versions by API key.
    served: Arc<BTreeMap<i16, RangeInclusive<i16>>>,
    request_max: Duration,
}

impl BrokerClient {
    /// Connects to `endpoint` and asks for the versions that it serves. Each of the two steps, and each later call, may take `request_max`.
    pub async fn connect(
        transport: &dyn Transport,
        endpoint: &Endpoint,
        options: ClientOptions,
        request_max: Duration,
        scope: &TaskScope,
    ) -> Result<BrokerClient, BrokerError> {
        let connected = Client::connect(transport, endpoint, options, request_max, scope).await;
        let unreachable = |source| BrokerError::Unreachable { endpoint: endpoint.clone(), source };
        let client = connected.map_err(unreachable)?;
        let called = client.call(API_VERSIONS_VERSION, &ApiVersionsRequest::default(), request_max).await;
        let failed = |source| BrokerError::Call { endpoint: endpoint.clone(), api: ApiKey::ApiVersions, source };
        let response = called.map_err(failed)?;
        let served = response.api_keys.iter().map(|api| (api.api_key, api.min_version..=api.max_version)).collect();
        Ok(BrokerClient { endpoint: endpoint.clone(), client, served: Arc::new(served), request_max })
    }

    /// The broker's endpoint.
    pub fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Returns true if the connection is known to be closed.
    pub fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// The newest version of `api` that the broker serves and that is in `spoken`.
    pub fn version(&self, api: ApiKey, spoken: RangeInclusive<i16>) -> Result<i16, BrokerError> {
        let served = self.served.get(&api.code());
        let newest = served.map_or(-1, |served| *served.end()).min(*spoken.end());
        let oldest = served.map_or(0, |served| *served.start()).max(*spoken.start());
        if newest >= oldest {
            return Ok(newest);
        }
        Err(BrokerError::NotServed { endpoint: self.endpoint.clone(), api, served: served.cloned(), spoken })
    }

    /// Sends `request` in the newest version of `spoken` that the broker serves, and waits for the response.
    pub async fn call<R: Request>(&self, spoken: RangeInclusive<i16>, request: &R) -> Result<R::Response, BrokerError> {
        self.call_within(self.request_max, spoken, request).await
    }

    /// [`BrokerClient::call`] with a timeout of its own, for requests whose response waits for other clients, as JoinGroup's does.
    pub async fn call_within<R: Request>(
        &self,
        within: Duration,
        spoken: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, BrokerError> {
        let version = self.version(R::KEY, spoken)?;
        let called = self.client.call(version, request, within).await;
        called.map_err(|source| self.failed(R::KEY, source))
    }

    /// Sends a `request` that has no response: a Produce with acks=0.
    pub async fn send<R: Request>(&self, spoken: RangeInclusive<i16>, request: &R) -> Result<(), BrokerError> {
        let version = self.version(R::KEY, spoken)?;
        let sent = self.client.send(version, request, self.request_max).await;
        sent.map_err(|source| self.failed(R::KEY, source))
    }

    fn failed(&self, api: ApiKey, source: CallError) -> BrokerError {
        BrokerError::Call { endpoint: self.endpoint.clone(), api, source }
    }
}
