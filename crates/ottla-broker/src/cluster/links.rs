//! [`Links`]: batches requests to other brokers.
//!
//! Each kind of [`BatchedRequest`] has a few requests in flight to each broker, each on its own connection. So a
//! response that waits for markers never stands before one that brings them. Items that find all connections busy
//! travel together in the next request.
//!
//! Every item has a caller that waits for it, which bounds the queues.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_protocol::Request;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::ClusterView;
use super::inter_broker::{CONNECT_TIMEOUT, InterBroker};

/// The most connections to one broker, for each kind of item.
const CONNECTIONS_MAX: usize = 4;

/// The most items in a request, each of which may have a transactional id of 32 KiB.
const ITEMS_MAX: usize = 64;

/// An item of a request, which may have several.
pub(crate) trait BatchedRequest: Send + Sync + Sized + 'static {
    /// The request.
    type Request: Request<Response: Send> + Send + Sync;

    /// The item's part of the response.
    type Reply: Send;

    /// The version in which the request is sent.
    const VERSION: i16;

    /// The end of the connections' client id.
    const PURPOSE: &'static str;

    /// The time for a response. The default is longer than the other broker waits for its replicas.
    const TIMEOUT: Duration = Duration::from_secs(8);

    /// The largest sum of [weights](BatchedRequest::weight) in a request, unless its first item alone has more.
    const WEIGHT_MAX: usize;

    /// The item's size, in any unit.
    fn weight(&self) -> usize {
        1
    }

    /// The request for `items`, after `round` requests have failed; `None` if this broker is not registered.
    fn request(items: &[Self], cluster: &ClusterView, round: u64) -> Option<Self::Request>;

    /// The replies to `items`, in order.
    fn replies(items: &[Self], response: &<Self::Request as Request>::Response) -> Vec<Self::Reply>;
}

/// The items of one kind that wait to be sent.
pub(crate) struct Links<E: BatchedRequest> {
    brokers: InterBroker,
    /// The number of requests that have timed out or failed. Such a request may still arrive, after its items have been
    /// repeated.
    round: AtomicU64,
    by_broker: Mutex<BTreeMap<BrokerId, Link<E>>>,
}

/// The items for one broker.
struct Link<E: BatchedRequest> {
    waiting: VecDeque<Waiting<E>>,
    /// The number of tasks that carry items, each over one connection.
    senders: usize,
}

impl<E: BatchedRequest> Links<E> {
    pub(crate) fn new(brokers: InterBroker) -> Arc<Links<E>> {
        Arc::new(Links { brokers, round: AtomicU64::new(0), by_broker: Mutex::default() })
    }

    /// Sends `item` to the broker `to`, and returns its reply. Without one, the item may have been carried out, or
    /// still be.
    pub(crate) async fn send(self: &Arc<Self>, to: BrokerId, item: E) -> Option<E::Reply> {
        let (reply, replied) = oneshot::channel();
        let needs_sender = self.with_link(to, |link| {
            link.waiting.push_back((item, reply));
            let has_capacity = link.senders < CONNECTIONS_MAX;
            link.senders += usize::from(has_capacity);
            has_capacity
        });
        if needs_sender {
            let links = self.clone();
            self.brokers.scope.spawn(async move {
                tokio::select! {
                    biased;
                    () = links.brokers.scope.stopping() => (),
                    () = links.send_batches(to) => (),
                }
            });
        }
        replied.await.ok()
    }

    /// Sends requests until no item is left.
    async fn send_batches(&self, to: BrokerId) {
        while let Some(waiting) = self.with_link(to, Link::next_batch) {
            let (items, callers): (Vec<_>, Vec<_>) = waiting.into_iter().unzip();
            match self.exchange(to, &items).await {
                Ok(replies) => {
                    for (caller, reply) in callers.into_iter().zip(replies) {
                        // The caller may have lost interest.
                        let _ = caller.send(reply);
                    }
                }
                Err(error) => {
                    tracing::debug!(
                        broker_id = to.0,
                        api = E::Request::KEY.name(),
                        error,
                        "inter-broker request failed"
                    );
                    // The round ends before the callers hear of it, which they do when `callers` is dropped.
                    self.round.fetch_add(1, Ordering::SeqCst);
                }
            }
        }
    }

    async fn exchange(&self, to: BrokerId, items: &[E]) -> Result<Vec<E::Reply>, String> {
        let connection = self.brokers.connection(to, E::PURPOSE, CONNECT_TIMEOUT).await?;
        let round = self.round.load(Ordering::SeqCst);
        let request = E::request(items, &self.brokers.cluster, round).ok_or("this broker is not registered")?;
        let response = connection.call(E::VERSION, &request, E::TIMEOUT).await.map_err(|error| error.to_string())?;
        Ok(E::replies(items, &response))
    }

    fn with_link<R>(&self, to: BrokerId, work: impl FnOnce(&mut Link<E>) -> R) -> R {
        let new = || Link { waiting: VecDeque::new(), senders: 0 };
        work(self.by_broker.lock().entry(to).or_insert_with(new))
    }
}

/// An item, and the way to its caller.
type Waiting<E> = (E, oneshot::Sender<<E as BatchedRequest>::Reply>);

impl<E: BatchedRequest> Link<E> {
    /// The items of the next request. If there are none, the sender has ended.
    fn next_batch(&mut self) -> Option<Vec<Waiting<E>>> {
        self.waiting.retain(|(_, reply)| !reply.is_closed());
        if self.waiting.is_empty() {
            self.senders -= 1;
            return None;
        }
        let mut weight = 0;
        let fitting = self.waiting.iter().take(ITEMS_MAX).take_while(|(item, _)| {
            weight += item.weight();
            weight <= E::WEIGHT_MAX
        });
        let count = fitting.count().max(1);
        Some(self.waiting.drain(..count).collect())
    }
}
