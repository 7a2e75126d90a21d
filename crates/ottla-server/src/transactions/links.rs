//! [`Links`]: carries requests about transactions to other brokers, over the listener between brokers.
//!
//! Each kind of [`BatchedRequest`] has a few connections of its own to each broker, with one request in flight on each. So a response that
//! waits for markers never stands before one that brings them. Items that find all connections busy travel together in the next request.
//!
//! Every item has a caller that waits for it, which bounds the queues.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_net::Client;
use ottla_protocol::{ErrorCode, Request};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::stamp::{Stamper, Target};
use crate::cluster::inter_broker::InterBroker;

/// The most connections to one broker, for each kind of item.
const CONNECTIONS_MAX: usize = 4;

/// The most partitions in a request, and in an item. With the longest names that is below a megabyte.
pub(super) const PARTITIONS_MAX: usize = 2000;

/// The most items in a request, each of which may have a transactional id of 32 KiB.
const ITEMS_MAX: usize = 64;

/// The time to connect. It takes a few milliseconds unless the other broker or the network is gone.
const CONNECTING_MAX: Duration = Duration::from_secs(1);

/// The time for a response. It is longer than the other broker waits for its replicas.
const RESPONSE_MAX: Duration = Duration::from_secs(8);

/// The part of a request that concerns one transaction.
pub(super) trait BatchedRequest: Send + Sync + Sized + 'static {
    /// The request.
    type Request: Request<Response: Send> + Send + Sync;

    /// The version in which it is sent.
    const VERSION: i16;

    /// The partitions.
    fn targets(&self) -> &[Target];

    /// The request for `items`.
    fn request(items: &[Self], stamper: &Stamper) -> Self::Request;

    /// The error code of each partition of each of `items`, in order.
    fn codes(items: &[Self], response: &<Self::Request as Request>::Response) -> Vec<i16>;
}

/// The connections to other brokers for one kind of item.
pub(super) struct Links<E> {
    brokers: InterBroker,
    /// The number of requests that have timed out or failed. Such a request may still arrive, after its items have been repeated.
    round: AtomicU64,
    by_broker: Mutex<BTreeMap<BrokerId, Link<E>>>,
}

/// The items for one broker, and the connections to it.
struct Link<E> {
    waiting: VecDeque<(E, oneshot::Sender<Vec<ErrorCode>>)>,
    idle: Vec<Client>,
    /// The number of tasks that carry items, each over one connection.
    carriers: usize,
}

impl<E: BatchedRequest> Links<E> {
    fn new(brokers: InterBroker) -> Arc<Links<E>> {
        Arc::new(Links { brokers, round: AtomicU64::new(0), by_broker: Mutex::default() })
    }

    /// Sends `item` to the broker `to`, and returns the code of each of its partitions. After NETWORK_EXCEPTION the item
    /// may have been carried out, or still be.
    pub(super) async fn send(self: &Arc<Self>, to: BrokerId, item: E) -> Vec<ErrorCode> {
        let (count, (reply, replied)) = (item.targets().len(), oneshot::channel());
        let needs_carrier = self.with_link(to, |link| {
            link.waiting.push_back((item, reply));
            let has_capacity = link.carriers < CONNECTIONS_MAX;
            link.carriers += usize::from(has_capacity);
            has_capacity
        });
        if needs_carrier {
            let links = self.clone();
            self.brokers.scope.spawn(async move {
                tokio::select! {
                    biased;
                    () = links.brokers.scope.stopping() => (),
                    () = links.carry(to) => (),
                }
            });
        }
        replied.await.unwrap_or_else(|_| vec![ErrorCode::NetworkException; count])
    }

    /// Sends requests until no item is left.
    async fn carry(&self, to: BrokerId) {
        while let Some((waiting, client)) = self.with_link(to, Link::take_turn) {
            let (items, replies): (Vec<_>, Vec<_>) = waiting.into_iter().unzip();
            match self.exchange(to, client, &items).await {
                Ok((client, codes)) => {
                    self.with_link(to, |link| link.idle.push(client));
                    let mut codes = codes.into_iter().map(ErrorCode::from_code);
                    let mut next = || codes.next().flatten().unwrap_or(ErrorCode::UnknownServerError);
                    for (item, reply) in items.iter().zip(replies) {
                        // The caller may have lost interest.
                        let _ = reply.send(item.targets().iter().map(|_| next()).collect());
                    }
                }
                Err(error) => {
                    tracing::debug!(
                        broker_id = to.0,
                        api = E::Request::KEY.name(),
                        error,
                        "inter-broker request failed"
                    );
                    // The round ends before the callers hear of it, which they do when `replies` is dropped.
                    self.round.fetch_add(1, Ordering::SeqCst);
                    self.with_link(to, |link| link.idle.clear());
                }
            }
        }
    }

    async fn exchange(&self, to: BrokerId, client: Option<Client>, items: &[E]) -> Result<(Client, Vec<i16>), String> {
        let client = match client {
            Some(client) => client,
            None => self.brokers.connect(to, "transactions", CONNECTING_MAX).await?,
        };
        let stamper = Stamper::new(&self.brokers.cluster, self.round.load(Ordering::SeqCst))
            .ok_or("this broker is not registered")?;
        let request = E::request(items, &stamper);
        let response = client.call(E::VERSION, &request, RESPONSE_MAX).await.map_err(|error| error.to_string())?;
        Ok((client, E::codes(items, &response)))
    }

    fn with_link<R>(&self, to: BrokerId, work: impl FnOnce(&mut Link<E>) -> R) -> R {
        let new = || Link { waiting: VecDeque::new(), idle: Vec::new(), carriers: 0 };
        work(self.by_broker.lock().entry(to).or_insert_with(new))
    }
}

/// The items of one request, each with the way to its caller, and an open connection if there is one.
type Turn<E> = (Vec<(E, oneshot::Sender<Vec<ErrorCode>>)>, Option<Client>);

impl<E: BatchedRequest> Link<E> {
    /// The next turn of a carrier. If there is none, the carrier has ended.
    fn take_turn(&mut self) -> Option<Turn<E>> {
        self.waiting.retain(|(_, reply)| !reply.is_closed());
        if self.waiting.is_empty() {
            self.carriers -= 1;
            return None;
        }
        let mut partitions = 0;
        let fitting = self.waiting.iter().take(ITEMS_MAX).take_while(|(item, _)| {
            partitions += item.targets().len();
            partitions <= PARTITIONS_MAX
        });
        let count = fitting.count().max(1);
        self.idle.retain(|client| !client.is_closed());
        Some((self.waiting.drain(..count).collect(), self.idle.pop()))
    }
}

/// The links of a broker.
pub(crate) struct BrokerLinks {
    pub(super) markers: Arc<Links<super::markers::WriteMarker>>,
    pub(super) verifications: Arc<Links<super::verification::Verification>>,
}

impl BrokerLinks {
    pub(crate) fn new(brokers: &InterBroker) -> BrokerLinks {
        BrokerLinks { markers: Links::new(brokers.clone()), verifications: Links::new(brokers.clone()) }
    }
}
