//! [`Connection`]: a connection that knows its broker's API versions, and which of its requests have no response yet.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use ottla_net::transport::Endpoint;
use ottla_net::{CallError, Client};
use ottla_protocol::messages::ApiVersionsRequest;
use ottla_protocol::{ApiKey, Request};
use parking_lot::Mutex;

use crate::BrokerError;

/// The version in which ApiVersions is sent. Every broker supports the oldest one, and later ones add nothing that is
/// needed here.
const API_VERSIONS_VERSION: i16 = 0;

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) endpoint: Endpoint,
    client: Client,
    /// The served versions by API key.
    served: BTreeMap<i16, RangeInclusive<i16>>,
    requests: Mutex<Requests>,
}

#[derive(Debug, Default)]
struct Requests {
    sent: u64,
    /// The deadlines of unanswered requests, by their number. One whose future was dropped stays until a later one is
    /// answered.
    deadlines: BTreeMap<u64, Instant>,
    is_retired: bool,
}

impl Connection {
    /// Asks the broker behind `client` for the versions that it serves.
    pub(crate) async fn negotiate(endpoint: Endpoint, client: Client, within: Duration) -> Result<Self, BrokerError> {
        let mut connection = Connection { endpoint, client, served: BTreeMap::new(), requests: Mutex::default() };
        let response = connection.exchange(within, API_VERSIONS_VERSION, &ApiVersionsRequest::default()).await?;
        connection.served.extend(response.api_keys.iter().map(|api| (api.api_key, api.min_version..=api.max_version)));
        Ok(connection)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.client.is_closed() || self.requests.lock().is_retired
    }

    /// Returns true if a new request would not wait behind another.
    pub(crate) fn is_idle(&self) -> bool {
        self.requests.lock().deadlines.is_empty()
    }

    /// Makes the connection count as closed. The requests of other callers may still get their responses.
    pub(crate) fn retire(&self) {
        self.requests.lock().is_retired = true;
    }

    pub(crate) fn version(&self, api: ApiKey, spoken: RangeInclusive<i16>) -> Result<i16, BrokerError> {
        let served = self.served.get(&api.code());
        let newest = served.map_or(-1, |served| *served.end()).min(*spoken.end());
        let oldest = served.map_or(0, |served| *served.start()).max(*spoken.start());
        if newest >= oldest {
            return Ok(newest);
        }
        Err(BrokerError::NotServed { endpoint: self.endpoint.clone(), api, served: served.cloned(), spoken })
    }

    pub(crate) async fn call<R: Request>(
        &self,
        within: Duration,
        spoken: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, BrokerError> {
        self.exchange(within, self.version(R::KEY, spoken)?, request).await
    }

    pub(crate) async fn send<R: Request>(
        &self,
        within: Duration,
        spoken: RangeInclusive<i16>,
        request: &R,
    ) -> Result<(), BrokerError> {
        let sent = self.client.send(self.version(R::KEY, spoken)?, request, within).await;
        sent.map_err(|source| self.on_failed(R::KEY, source))
    }

    async fn exchange<R: Request>(
        &self,
        within: Duration,
        version: i16,
        request: &R,
    ) -> Result<R::Response, BrokerError> {
        let number = self.requests.lock().add(timer::now() + within);
        let response = self.client.call(version, request, within).await.map_err(|it| self.on_failed(R::KEY, it))?;
        // Brokers respond in order.
        self.requests.lock().deadlines.retain(|other, _| *other > number);
        Ok(response)
    }

    fn on_failed(&self, api: ApiKey, source: CallError) -> BrokerError {
        if matches!(source, CallError::TimedOut { .. }) {
            self.retire();
        }
        BrokerError::Call { endpoint: self.endpoint.clone(), api, source }
    }

    /// Returns true if a request has outlasted its timeout, though its caller did not wait for that.
    fn is_overdue(&self) -> bool {
        self.requests.lock().deadlines.first_key_value().is_some_and(|(_, deadline)| *deadline <= timer::now())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // The socket would otherwise stay open for responses that may never come.
        if !self.is_idle() || self.is_closed() {
            self.client.close();
        }
    }
}

impl Requests {
    fn add(&mut self, deadline: Instant) -> u64 {
        self.sent += 1;
        self.deadlines.insert(self.sent, deadline);
        self.sent
    }
}

/// At most one connection to each broker.
#[derive(Debug, Default)]
pub(crate) struct Pool(Mutex<BTreeMap<Endpoint, Arc<Connection>>>);

impl Pool {
    /// The connection to `endpoint`, unless it is closed or has timed out.
    pub(crate) fn get(&self, endpoint: &Endpoint) -> Option<Arc<Connection>> {
        let mut connections = self.0.lock();
        connections.retain(|_, connection| !connection.is_closed() && !connection.is_overdue());
        connections.get(endpoint).cloned()
    }

    pub(crate) fn insert(&self, connection: Arc<Connection>) {
        self.0.lock().insert(connection.endpoint.clone(), connection);
    }
}
