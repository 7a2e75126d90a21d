//! [`Brokers`]: the addresses of a cluster's brokers, and the way around one that is silent.
//!
//! No timeout tells a broker that hangs from one that is slow, so neither of the two remedies has one:
//!
//! - A *lookup*, which any broker serves and which may be repeated, also goes to the next broker if it takes long. The
//!   first response wins ([`Brokers::race`]).
//! - Any other request waits until another broker reports that the controller has fenced this one, which also moves its
//!   partitions and coordinators ([`Brokers::unless_lost`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_net::timer::{self, Instant};
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{Client, TaskScope};
use ottla_protocol::messages::{BrokerId, DescribeClusterRequest};
use parking_lot::Mutex;

use crate::connection::{Connection, Pool};
use crate::{BrokerError, ClusterClientOptions, ClusterError};

/// The time without a response after which the client turns to other brokers as well.
pub(crate) const PATIENCE: Duration = Duration::from_secs(1);

/// The interval at which the client asks for the unfenced brokers, however many of its requests wait.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The time in which an address that the metadata does not name must respond on a new connection.
const PROBE_MAX: Duration = Duration::from_secs(5);

/// The knowledge that a client shares with its connections, and with the clients that are detached from it.
#[derive(Debug)]
pub(crate) struct Brokers {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) scope: TaskScope,
    pub(crate) options: ClusterClientOptions,
    /// True if the first bootstrap broker serves all lookups.
    pub(crate) is_pinned: bool,
    /// Connections that carry only lookups, which so never wait behind a Produce or a Fetch.
    pub(crate) lookups: Pool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The brokers of the last metadata.
    advertised: BTreeMap<BrokerId, Endpoint>,
    /// The brokers that are asked after all others, in the order in which they last failed.
    demoted: Vec<Endpoint>,
    /// The start of the last check.
    checked_at: Option<Instant>,
    /// The unfenced brokers, with the start of the check that found them.
    unfenced: Option<(Instant, BTreeSet<BrokerId>)>,
}

impl Brokers {
    pub(crate) fn new(transport: Arc<dyn Transport>, options: ClusterClientOptions, scope: TaskScope) -> Brokers {
        Brokers { transport, scope, options, is_pinned: false, lookups: Pool::default(), state: Mutex::default() }
    }

    pub(crate) fn set_advertised(&self, advertised: BTreeMap<BrokerId, Endpoint>) {
        let mut state = self.state.lock();
        state.demoted.retain(|it| self.options.bootstrap.iter().chain(advertised.values()).any(|known| known == it));
        state.advertised = advertised;
    }

    pub(crate) fn endpoint(&self, broker_id: BrokerId) -> Option<Endpoint> {
        self.state.lock().advertised.get(&broker_id).cloned()
    }

    pub(crate) fn id(&self, endpoint: &Endpoint) -> Option<BrokerId> {
        self.state.lock().advertised.iter().find(|(_, advertised)| *advertised == endpoint).map(|(id, _)| *id)
    }

    /// The brokers for a lookup, in the order in which they are asked; at least one.
    pub(crate) fn candidates(&self) -> Vec<Endpoint> {
        if self.is_pinned {
            return self.options.bootstrap[..1].to_vec();
        }
        let state = self.state.lock();
        let mut seen = BTreeSet::new();
        let all = self.options.bootstrap.iter().chain(state.advertised.values());
        let mut candidates = Vec::from_iter(all.filter(|endpoint| seen.insert(*endpoint)).cloned());
        candidates.sort_by_key(|endpoint| state.demoted.iter().position(|demoted| demoted == endpoint));
        candidates
    }

    /// Makes `endpoint` the last of the candidates.
    pub(crate) fn demote(&self, endpoint: &Endpoint) {
        let mut state = self.state.lock();
        state.demoted.retain(|demoted| demoted != endpoint);
        state.demoted.push(endpoint.clone());
    }

    /// Has another broker serve the next lookup. One that is cut off from its cluster never learns of new leaders.
    pub(crate) fn rotate(&self) {
        self.demote(&self.candidates()[0]);
    }

    /// Opens a connection. Connecting and the negotiation of versions may each take the client's timeout.
    pub(crate) async fn connect(&self, endpoint: &Endpoint) -> Result<Arc<Connection>, BrokerError> {
        let ClusterClientOptions { client, request_max, .. } = &self.options;
        let connected = Client::connect(&*self.transport, endpoint, client.clone(), *request_max, &self.scope).await;
        let client = connected.map_err(|source| BrokerError::Unreachable { endpoint: endpoint.clone(), source })?;
        Connection::negotiate(endpoint.clone(), client, *request_max).await.map(Arc::new)
    }

    /// The connection to `endpoint` in `pool`. It is opened if there is none.
    pub(crate) async fn pooled(&self, pool: &Pool, endpoint: &Endpoint) -> Result<Arc<Connection>, BrokerError> {
        if let Some(open) = pool.get(endpoint) {
            return Ok(open);
        }
        let connection = Box::pin(self.connect(endpoint)).await?;
        pool.insert(connection.clone());
        Ok(connection)
    }

    /// Returns the first success of `attempt` at any of `candidates`. The next attempt starts when one fails or after
    /// [`PATIENCE`], and the earlier ones go on. The brokers that the winner has overtaken are demoted.
    pub(crate) async fn race<T, F>(
        &self,
        candidates: Vec<Endpoint>,
        attempt: impl Fn(Endpoint) -> F,
    ) -> Result<T, ClusterError>
    where
        F: Future<Output = Result<T, BrokerError>>,
    {
        let mut attempts = FuturesUnordered::new();
        let mut failures = BTreeMap::new();
        while failures.len() < candidates.len() {
            let started = attempts.len() + failures.len();
            if let Some(endpoint) = candidates.get(started) {
                let outcome = attempt(endpoint.clone());
                attempts.push(async move { (started, outcome.await) });
            }
            match timer::timeout(PATIENCE, attempts.next()).await.ok().flatten() {
                Some((winner, Ok(value))) => {
                    candidates[..winner].iter().for_each(|endpoint| self.demote(endpoint));
                    return Ok(value);
                }
                Some((index, Err(failure))) => drop(failures.insert(index, failure)),
                None => {}
            }
        }
        let mut failures = Vec::from_iter(failures.into_values());
        match failures.iter().position(|failure| self.is_pinned || !failure.is_connect_failure()) {
            Some(reached) => Err(failures.swap_remove(reached).into()),
            None => Err(ClusterError::NoBroker(failures)),
        }
    }

    /// Runs `work`, which waits for the broker at `endpoint`. Returns `None` if the cluster loses that broker first.
    pub(crate) async fn unless_lost<T>(&self, endpoint: &Endpoint, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            outcome = work => Some(outcome),
            () = self.wait_until_lost(endpoint) => None,
        }
    }

    async fn wait_until_lost(&self, endpoint: &Endpoint) {
        let broker_id = self.id(endpoint);
        let since = timer::now();
        timer::sleep(PATIENCE).await;

        // Boxed, because few requests get here.
        while !Box::pin(self.is_lost(endpoint, broker_id, since)).await {
            timer::sleep(if broker_id.is_some() { CHECK_INTERVAL } else { PROBE_MAX }).await;
        }
        self.demote(endpoint);
    }

    /// A broker is lost only if another one has responded `since` the wait began: otherwise there is nowhere to go.
    async fn is_lost(&self, endpoint: &Endpoint, broker_id: Option<BrokerId>, since: Instant) -> bool {
        let mut others = self.candidates();
        others.retain(|other| other != endpoint);
        if others.is_empty() {
            return false;
        }
        self.check(others).await;
        let unfenced = self.state.lock().unfenced.clone().filter(|(at, _)| *at >= since);
        match (unfenced, broker_id) {
            (None, _) => false,
            (Some((_, unfenced)), Some(broker_id)) => !unfenced.contains(&broker_id),
            // A bootstrap address may be another name of any broker.
            (Some(_), None) => timer::timeout(PROBE_MAX, self.connect(endpoint)).await.is_err(),
        }
    }

    /// Asks any of `candidates` for the unfenced brokers, if that is due. Metadata lists a fenced one for a while longer.
    async fn check(&self, candidates: Vec<Endpoint>) {
        let now = timer::now();
        if !self.state.lock().begin_check(now) {
            return;
        }
        let describe = |endpoint: Endpoint| async move {
            let connection = self.pooled(&self.lookups, &endpoint).await?;
            connection.call(self.options.request_max, 0..=1, &DescribeClusterRequest::default()).await
        };
        if let Ok(response) = self.race(candidates, describe).await
            && !response.brokers.is_empty()
        {
            self.state.lock().unfenced = Some((now, response.brokers.iter().map(|it| it.broker_id).collect()));
        }
    }
}

impl State {
    fn begin_check(&mut self, now: Instant) -> bool {
        let is_due = self.checked_at.is_none_or(|at| now >= at + CHECK_INTERVAL);
        if is_due {
            self.checked_at = Some(now);
        }
        is_due
    }
}
