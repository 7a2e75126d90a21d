//! [`Consumers`]: the bounded number of share consumers that a node keeps for HTTP workers.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use ottla_admin::queues::{self, QueueName};
use ottla_base::Principal;
use ottla_client::ShareConsumer;
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::hold::Holds;
use crate::Console;
use crate::call::Call;
use crate::error::{Error, Result};

/// The most consumers. Each takes a connection and a share session at every leader of its topic, and a broker has 2,000 sessions.
const CONSUMERS_MAX: usize = 256;

/// The bytes of batches that a take asks for, and the most that it decompresses.
const FETCH_BYTES_MAX: usize = 2 << 20;
const DECODED_BYTES_MAX: usize = 32 << 20;

/// The time after which a consumer checks again that its queue exists. Until then, only the leaders that it has asked before would tell.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The time that a take waits for that check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The consumers of a node.
pub(crate) struct Consumers {
    count_max: usize,
    slots: Arc<Semaphore>,
    idle: Mutex<Idle>,
    pub(super) holds: Holds,
}

#[derive(Default)]
struct Idle {
    /// Each with the time at which it is closed, in the order of their last use.
    consumers: Vec<(Consumer, Instant)>,
    is_swept: bool,
}

/// A share consumer of one user. Dropping it closes its connections, which releases its jobs.
pub(super) struct Consumer {
    pub(super) inner: ShareConsumer,
    pub(super) owner: Arc<Owner>,
    checked_at: Instant,
    _slot: OwnedSemaphorePermit,
}

/// The takes that a consumer can serve. Its connections carry this principal and address.
#[derive(PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) principal: Principal,
    address: IpAddr,
    pub(super) queue: QueueName,
}

impl Consumers {
    /// A node that can afford fewer HTTP connections has no more consumers than those.
    pub(crate) fn new(connections_max: usize) -> Consumers {
        let count_max = connections_max.min(CONSUMERS_MAX);
        Consumers {
            count_max,
            slots: Semaphore::new(count_max).into(),
            idle: Mutex::default(),
            holds: Holds::default(),
        }
    }

    /// The one that was used last, so that surplus ones stay idle and are closed.
    fn take_idle(&self, owner: &Owner) -> Option<Consumer> {
        let mut idle = self.idle.lock();
        let index = idle.consumers.iter().rposition(|(consumer, _)| *consumer.owner == *owner)?;
        Some(idle.consumers.remove(index).0)
    }

    /// Room for another consumer. The one that has been idle for longest makes way.
    fn slot(&self) -> Result<OwnedSemaphorePermit> {
        let mut idle = self.idle.lock();
        if self.slots.available_permits() == 0 && !idle.consumers.is_empty() {
            idle.consumers.remove(0);
        }
        self.slots.clone().try_acquire_owned().map_err(|_| {
            let message = format_args!("{} takes wait or hold jobs on this node, which is its limit", self.count_max);
            Error::new(StatusCode::SERVICE_UNAVAILABLE, message)
        })
    }
}

impl Owner {
    pub(super) fn new(call: &Call, queue: QueueName) -> Owner {
        Owner { principal: call.principal().clone(), address: call.peer.info.peer_address.ip(), queue }
    }
}

/// A consumer of `owner`, who has made `call`, that holds no job.
pub(super) async fn borrow(call: &Call, owner: Owner) -> Result<Consumer> {
    let Some(mut consumer) = call.console.consumers.take_idle(&owner) else { return open(call, owner).await };
    if timer::now() >= consumer.checked_at + CHECK_INTERVAL {
        // Leaders serve the queue also while its coordinator is away.
        if let Ok(Ok(false)) = timer::timeout(CHECK_TIMEOUT, exists(call, &owner.queue)).await {
            return Err(unknown(owner.queue));
        }
        consumer.checked_at = timer::now();
    }
    Ok(consumer)
}

/// Keeps `consumer`, which holds no job, for as long as a lock lasts.
pub(super) fn give_back(console: &Arc<Console>, consumer: Consumer) {
    let until = timer::now() + consumer.inner.acknowledger().lock_duration();
    let mut idle = console.consumers.idle.lock();
    idle.consumers.push((consumer, until));
    if !std::mem::replace(&mut idle.is_swept, true) {
        console.spawn(sweep(console.clone()));
    }
}

async fn open(call: &Call, owner: Owner) -> Result<Consumer> {
    let (QueueName { topic, group }, slot) = (&owner.queue, call.console.consumers.slot()?);
    let cluster = Arc::new(call.changes().client().detached(topic));
    let inner = ShareConsumer::without_membership(cluster, group, topic).await?;
    // A fetch would create the queue behind its coordinator's back, and a misspelt group would then hold up retention unseen.
    if !exists(call, &owner.queue).await? {
        return Err(unknown(owner.queue));
    }
    let inner = inner.with_limits(FETCH_BYTES_MAX, DECODED_BYTES_MAX);
    Ok(Consumer { inner, owner: Arc::new(owner), checked_at: timer::now(), _slot: slot })
}

async fn exists(call: &Call, queue: &QueueName) -> Result<bool> {
    Ok(call.views().share_offsets(&queue.group).await?.iter().any(|offset| offset.name.topic == queue.topic))
}

fn unknown(queue: QueueName) -> Error {
    ottla_admin::Error::from(queues::Error::UnknownQueue(queue)).into()
}

/// Closes idle consumers until none is left.
async fn sweep(console: Arc<Console>) {
    loop {
        timer::sleep(SWEEP_INTERVAL).await;
        let mut idle = console.consumers.idle.lock();
        idle.consumers.retain(|(_, until)| timer::now() < *until);
        if idle.consumers.is_empty() {
            idle.is_swept = false;
            return;
        }
    }
}
