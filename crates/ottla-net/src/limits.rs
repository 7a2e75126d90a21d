//! [`Limits`] of one connection, and [`RequestMemory`], the budget that all connections share.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The bounds of one listener's connections. [`Limits::default`] has Kafka's defaults where Kafka has a limit.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The largest frame of a request that carries record data, in bytes (`socket.request.max.bytes`).
    pub record_frame_bytes_max: usize,
    /// The largest frame of any other request, in bytes.
    pub plain_frame_bytes_max: usize,
    /// The memory to charge for a request frame, from its API key and its length in bytes.
    pub memory_charge: fn(i16, usize) -> usize,
    /// The most unanswered requests of one connection. At this number the connection is not read from.
    pub requests_in_flight_max: usize,
    /// The most unsent reply bytes of one connection. From this number on the connection is not read from. One more reply may exceed it, as
    /// may the replies to the requests in flight.
    pub unsent_bytes_max: usize,
    /// The most memory, in bytes, of replies that clients do not take, over all connections. Record data in the log's maps does not count,
    /// and neither do replies to other brokers. At this number, and from half of it on if requests wait, the connections whose clients have
    /// taken nothing for longest are closed.
    pub held_reply_bytes_max: usize,
    /// The longest time without a byte in or out, after which the connection is closed (`connections.max.idle.ms`).
    pub idle_max: Duration,
    /// The longest time that a frame may take to arrive once it holds request memory. Every 64 KiB received add a second.
    pub frame_transfer_max: Duration,
    /// The most connections that a listener has at a time (`max.connections`).
    pub connections_max: usize,
    /// The listener that is exempt from `connections_max`, so that the clients of the others cannot lock followers out.
    pub exempt: Option<ExemptListener>,
    /// The most connections from one IP address (`max.connections.per.ip`).
    pub connections_per_ip_max: usize,
    /// Further limits on clients that are not [admitted](crate::Session::admit) yet; `None` if clients need not be.
    pub pre_auth: Option<PreAuthLimits>,
}

/// A listener with a limit of its own on connections. Source: Kafka `ConnectionQuotas.protectedListener`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExemptListener {
    /// The listener's name.
    pub name: String,
    /// The number of connections, over all listeners, from which on this one takes no more either.
    pub connections_max: usize,
}

/// The limits on a client that is not admitted yet.
#[derive(Clone, Copy, Debug)]
pub struct PreAuthLimits {
    /// The time after which its connection is closed, whatever it sends.
    pub time_max: Duration,
    /// The largest frame, in bytes.
    pub frame_bytes_max: usize,
}

impl PreAuthLimits {
    /// The limits until a client has authenticated. With the buffers of TLS, such a connection holds less than 64 KiB.
    pub const BEFORE_AUTHENTICATION: PreAuthLimits =
        PreAuthLimits { time_max: Duration::from_secs(10), frame_bytes_max: 16 * 1024 };

    /// The most requests of an unauthenticated client, which bounds the replies that it can leave unread. A login takes five at most.
    pub const REQUESTS_MAX: u8 = 16;
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            record_frame_bytes_max: 100 * 1024 * 1024,
            plain_frame_bytes_max: 4 * 1024 * 1024,
            memory_charge: ottla_protocol::memory_charge,
            requests_in_flight_max: 128,
            unsent_bytes_max: 1024 * 1024,
            held_reply_bytes_max: 64 * 1024 * 1024,
            idle_max: Duration::from_secs(600),
            frame_transfer_max: Duration::from_secs(30),
            connections_max: 10_000,
            exempt: None,
            connections_per_ip_max: 10_000,
            pre_auth: None,
        }
    }
}

/// The slowest rate at which a client may send a frame that holds request memory.
pub const TRANSFER_BYTES_PER_SECOND_MIN: usize = 64 * 1024;

impl Limits {
    /// The longest time that a frame may have held memory when `received_bytes` of it have arrived. The received bytes count and not the
    /// announced length, so that a client that is gone is detected as soon for a large frame as for a small one.
    pub(crate) fn transfer_max(&self, received_bytes: usize) -> Duration {
        self.frame_transfer_max + Duration::from_secs((received_bytes / TRANSFER_BYTES_PER_SECOND_MIN) as u64)
    }
}

/// The memory budget of all requests on a node, over all connections (`queued.max.request.bytes`). Clones share it.
///
/// A request is charged once, for all of it, before its body is read. A connection that waits for memory holds none for an incomplete
/// request, so there is no deadlock. Waiting connections are served in order.
///
/// Frames that are still arriving hold at most three quarters of the budget. Their clients decide how long that takes, and a few clients
/// that stall in large requests must not stop the small requests of all others.
#[derive(Clone, Debug)]
pub struct RequestMemory {
    bytes: Arc<Semaphore>,
    total: usize,
    /// The part of `bytes` that arriving frames may hold.
    arriving: Arc<Semaphore>,
    arriving_total: usize,
}

impl RequestMemory {
    /// A budget of `total` bytes, capped at 4 GiB.
    pub fn new(total: usize) -> RequestMemory {
        let total = total.min(u32::MAX as usize);
        let arriving_total = total - total / 4;
        RequestMemory {
            bytes: Arc::new(Semaphore::new(total)),
            total,
            arriving: Arc::new(Semaphore::new(arriving_total)),
            arriving_total,
        }
    }

    /// Takes `bytes` if that many are free and nobody waits for memory. `bytes` is capped at the whole budget, so that a request larger
    /// than that can be served too.
    pub fn try_acquire(&self, bytes: usize) -> Option<MemoryPermit> {
        let held = self.bytes.clone().try_acquire_many_owned(self.capped(bytes)).ok()?;
        Some(MemoryPermit { held: Some(held), arriving: None })
    }

    /// [`RequestMemory::try_acquire`] for a frame that is still arriving.
    pub fn try_acquire_arriving(&self, bytes: usize) -> Option<MemoryPermit> {
        let bytes = self.capped(bytes.min(self.arriving_total));
        let arriving = self.arriving.clone().try_acquire_many_owned(bytes).ok()?;
        let held = self.bytes.clone().try_acquire_many_owned(bytes).ok()?;
        Some(MemoryPermit { held: Some(held), arriving: Some(arriving) })
    }

    /// Waits for `bytes`, which are capped as in [`RequestMemory::try_acquire`]. Has no deadline: the caller sets one.
    pub async fn acquire(self, bytes: usize) -> MemoryPermit {
        let bytes = self.capped(bytes);
        let held = self.bytes.acquire_many_owned(bytes).await.expect("the semaphore is never closed");
        MemoryPermit { held: Some(held), arriving: None }
    }

    /// [`RequestMemory::acquire`] for a frame that is still arriving.
    pub async fn acquire_arriving(self, bytes: usize) -> MemoryPermit {
        let bytes = self.capped(bytes.min(self.arriving_total));
        // The share of arriving frames comes first: while a frame waits for that, it does not block complete requests.
        let arriving = self.arriving.acquire_many_owned(bytes).await.expect("the semaphore is never closed");
        let held = self.bytes.acquire_many_owned(bytes).await.expect("the semaphore is never closed");
        MemoryPermit { held: Some(held), arriving: Some(arriving) }
    }

    /// The size of the budget in bytes.
    pub fn total(&self) -> usize {
        self.total
    }

    /// The number of free bytes.
    pub fn available(&self) -> usize {
        self.bytes.available_permits()
    }

    fn capped(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.total)).expect("the total was capped")
    }
}

/// Bytes taken from a [`RequestMemory`]. Dropping the permit returns them.
#[derive(Debug)]
pub struct MemoryPermit {
    held: Option<OwnedSemaphorePermit>,
    arriving: Option<OwnedSemaphorePermit>,
}

impl MemoryPermit {
    /// A permit for 0 bytes, for requests that are not charged.
    pub fn none() -> MemoryPermit {
        MemoryPermit { held: None, arriving: None }
    }

    /// The number of bytes taken.
    pub fn bytes(&self) -> usize {
        self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits)
    }

    /// Adds the bytes of `other`, which is of the same budget and the same kind.
    pub fn merge(&mut self, other: MemoryPermit) {
        for (own, added) in [(&mut self.held, other.held), (&mut self.arriving, other.arriving)] {
            match (own, added) {
                (Some(own), Some(added)) => own.merge(added),
                (own @ None, added) => *own = added,
                (Some(_), None) => {}
            }
        }
    }

    /// Returns all but `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        for permit in [&mut self.held, &mut self.arriving].into_iter().flatten() {
            drop(permit.split(permit.num_permits().saturating_sub(bytes)));
        }
    }

    /// Returns the share of arriving frames, once the frame has arrived completely. The memory itself stays taken.
    pub(crate) fn arrived(&mut self) {
        self.arriving = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn a_dropped_permit_returns_its_memory() {
        let memory = RequestMemory::new(100);
        let permit = memory.try_acquire(80).expect("free");
        assert!(memory.try_acquire(21).is_none());
        assert_eq!((permit.bytes(), memory.available()), (80, 20));
        drop(permit);
        assert_eq!(memory.available(), 100);
    }

    #[test]
    fn a_permit_grows_and_shrinks_with_its_share_of_arriving_frames() {
        let (memory, mut permit) = (RequestMemory::new(100), MemoryPermit::none());
        permit.merge(memory.try_acquire_arriving(40).expect("free"));
        permit.merge(memory.try_acquire_arriving(30).expect("free"));
        assert!(permit.bytes() == 70 && memory.try_acquire_arriving(6).is_none());
        permit.shrink_to(10);
        assert!(memory.available() == 90 && memory.try_acquire_arriving(65).is_some());
    }

    #[test]
    fn a_request_larger_than_the_budget_takes_all_of_it() {
        let memory = RequestMemory::new(100);
        let permit = memory.try_acquire(1_000_000).expect("nobody else");
        assert_eq!((permit.bytes(), memory.available()), (100, 0));
    }

    #[tokio::test]
    async fn arriving_frames_leave_room_for_complete_requests() {
        let memory = RequestMemory::new(100);
        let mut first = memory.try_acquire_arriving(1_000_000).expect("nobody else");
        assert_eq!((first.bytes(), memory.available()), (75, 25));
        let mut second = Box::pin(memory.clone().acquire_arriving(70));
        assert!((&mut second).now_or_never().is_none());
        assert!(memory.try_acquire(25).is_some(), "a wait for the share of arriving frames blocks no complete request");

        first.arrived();
        assert!((&mut second).now_or_never().is_none(), "the memory is held until the request is done");
        drop(first);
        assert_eq!(second.await.bytes(), 70);
    }

    #[tokio::test]
    async fn a_small_request_does_not_overtake_a_large_one_that_waits() {
        let memory = RequestMemory::new(100);
        let first = memory.try_acquire(60).expect("free");
        let mut large = Box::pin(memory.clone().acquire(80));
        assert!((&mut large).now_or_never().is_none());
        assert!(memory.try_acquire(10).is_none(), "40 are free, but somebody waits for them");
        drop(first);
        assert_eq!(large.await.bytes(), 80);
    }
}
