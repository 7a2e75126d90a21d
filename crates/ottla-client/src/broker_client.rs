//! [`BrokerClient`]: a connection that has asked its broker for the versions it serves, and sends each request in one that both know.

use std::io;
use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_net::CallError;
use ottla_net::transport::Endpoint;
use ottla_protocol::{ApiKey, Request};

use crate::brokers::Brokers;
use crate::connection::Connection;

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
    /// The broker was silent, and the cluster has gone on without it. It may have carried out the request.
    #[error("{api} at {endpoint}: the broker has stopped responding")]
    Abandoned {
        /// The broker.
        endpoint: Endpoint,
        /// The API; ApiVersions if the connection was still being opened.
        api: ApiKey,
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
            BrokerError::Abandoned { .. } => true,
        }
    }

    /// Returns true if the connection failed before it could carry a request.
    pub(crate) fn is_connect_failure(&self) -> bool {
        match self {
            BrokerError::Unreachable { .. } => true,
            BrokerError::NotServed { .. } => false,
            BrokerError::Call { api, .. } | BrokerError::Abandoned { api, .. } => *api == ApiKey::ApiVersions,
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
///
/// A request ends before its timeout, with [`BrokerError::Abandoned`], if the cluster fences the broker meanwhile.
#[derive(Clone, Debug)]
pub struct BrokerClient {
    connection: Arc<Connection>,
    brokers: Arc<Brokers>,
}

impl BrokerClient {
    pub(crate) fn new(connection: Arc<Connection>, brokers: Arc<Brokers>) -> BrokerClient {
        BrokerClient { connection, brokers }
    }

    /// The broker's endpoint.
    pub fn endpoint(&self) -> &Endpoint {
        &self.connection.endpoint
    }

    /// Returns true if the connection is known to be closed, or if a request on it has timed out or was abandoned.
    pub fn is_closed(&self) -> bool {
        self.connection.is_closed()
    }

    /// Makes the broker the last choice for requests that any broker serves.
    pub fn demote(&self) {
        self.brokers.demote(self.endpoint());
    }

    /// The newest version of `api` that the broker serves and that is in `spoken`.
    pub fn version(&self, api: ApiKey, spoken: RangeInclusive<i16>) -> Result<i16, BrokerError> {
        self.connection.version(api, spoken)
    }

    /// Sends `request` in the newest version of `spoken` that the broker serves, and waits for the response.
    pub async fn call<R: Request>(&self, spoken: RangeInclusive<i16>, request: &R) -> Result<R::Response, BrokerError> {
        self.call_within(self.brokers.options.request_max, spoken, request).await
    }

    /// [`BrokerClient::call`] with a timeout of its own, for requests whose response waits for other clients, as JoinGroup's does.
    pub async fn call_within<R: Request>(
        &self,
        within: Duration,
        spoken: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, BrokerError> {
        self.watch(R::KEY, pin!(self.connection.call(within, spoken, request))).await
    }

    /// Sends a `request` that has no response: a Produce with acks=0.
    pub async fn send<R: Request>(&self, spoken: RangeInclusive<i16>, request: &R) -> Result<(), BrokerError> {
        self.watch(R::KEY, pin!(self.connection.send(self.brokers.options.request_max, spoken, request))).await
    }

    async fn watch<T>(
        &self,
        api: ApiKey,
        call: impl Future<Output = Result<T, BrokerError>>,
    ) -> Result<T, BrokerError> {
        let outcome = self.brokers.unless_lost(self.endpoint(), call).await.unwrap_or_else(|| {
            self.connection.retire();
            Err(BrokerError::Abandoned { endpoint: self.endpoint().clone(), api })
        });
        if matches!(outcome, Err(BrokerError::Call { source: CallError::TimedOut { .. }, .. })) {
            self.demote();
        }
        outcome
    }
}
