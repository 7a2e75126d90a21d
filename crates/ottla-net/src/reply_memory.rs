//! [`ReplyMemory`]: bounds the memory of the replies that clients do not take, over all connections.
//!
//! A reply is held from the moment at which the socket takes no more of it. Record data in a map of the log holds no memory and does not
//! count, and neither do the replies to other brokers. Two measures keep the sum within its bound:
//!
//! - Requests with long replies, and those replies themselves, wait while half of the memory is held. So clients that do read get their
//!   replies by turns.
//! - When all of it is held, or requests wait, the connections whose clients have taken nothing for longest are closed. Those whose
//!   replies only wait for an earlier one have more time.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Waker, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::timer::{self, Instant};
use crate::transport::BoxFuture;
use crate::{ConnectionId, Reply};

/// Every connection may hold this many bytes, which do not count. So the replies of most clients never take the lock.
const FREE_BYTES: usize = 4 * 1024;

/// The time without progress after which a connection with a full socket is closed in favour of requests that wait.
const STALL_MIN: Duration = Duration::from_millis(500);

/// The same for a connection whose client has taken everything so far. Its replies wait for an earlier one, such as that to a long poll,
/// which seldom takes longer.
const LATE_REPLY_MAX: Duration = Duration::from_secs(10);

/// The memory of all connections' replies. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct ReplyMemory {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    bytes_max: usize,
    holders: Mutex<Holders>,
    /// The value of [`Holders::bytes`].
    held_bytes: AtomicUsize,
    /// True while more than `bytes_max` is held and connections that are to free it have not ended yet.
    is_overdrawn: AtomicBool,
    /// Notifies the first waiter when there is room again.
    freed: Notify,
    /// True if a waiter has gone on and the next one was not notified yet. That is done once the first one's reply is counted: a waiter
    /// that is notified and finds no room loses its place.
    is_next_due: AtomicBool,
}

#[derive(Debug, Default)]
struct Holders {
    by_connection: BTreeMap<ConnectionId, Holder>,
    /// The bytes of all holders.
    bytes: usize,
    /// The bytes of the holders that are being closed.
    closing_bytes: usize,
}

#[derive(Debug)]
struct Holder {
    bytes: usize,
    /// The time at which the client last took a part of a reply, or at which the first one was held.
    taken_at: Instant,
    /// True if the socket takes no more. Otherwise the replies wait for an earlier one, and not for the client.
    is_socket_full: bool,
    is_closing: bool,
    waker: Waker,
}

impl ReplyMemory {
    pub(crate) fn new(bytes_max: usize) -> ReplyMemory {
        ReplyMemory {
            shared: Arc::new(Shared {
                bytes_max,
                holders: Mutex::default(),
                held_bytes: AtomicUsize::new(0),
                is_overdrawn: AtomicBool::new(false),
                freed: Notify::new(),
                is_next_due: AtomicBool::new(false),
            }),
        }
    }

    /// The number of bytes that are held.
    pub(crate) fn held_bytes(&self) -> usize {
        self.shared.held_bytes.load(Ordering::Relaxed)
    }

    /// Returns true if a request may be handled though its reply may be long.
    pub(crate) fn has_room(&self) -> bool {
        self.shared.has_room()
    }

    /// Waits until [`ReplyMemory::has_room`], and closes the connections whose clients take nothing meanwhile.
    pub(crate) async fn room(self) {
        // The wait is created before the check, so that it does not miss memory that becomes free between the check and the await.
        let mut freed = pin!(self.shared.freed.notified());
        while !self.has_room() {
            let next_stall = self.shared.close_stalled(timer::now());
            // A timeout leaves `freed` its place among the waiters. It also lets this one go on if the one before it was notified and is
            // not polled, because its client does not read.
            if timer::timeout(next_stall, freed.as_mut()).await.is_ok() {
                freed.set(self.shared.freed.notified());
            }
        }
        self.shared.is_next_due.store(true, Ordering::Relaxed);
    }

    /// Has `reply` finished only while there is room: the replies to many members of groups are there at one moment.
    pub(crate) fn finish_with_room(&self, mut reply: BoxFuture<Reply>) -> BoxFuture<Reply> {
        let (memory, mut room) = (self.clone(), None::<BoxFuture<()>>);
        Box::pin(poll_fn(move |context| {
            while room.is_some() || !memory.has_room() {
                ready!(room.get_or_insert_with(|| Box::pin(memory.clone().room())).as_mut().poll(context));
                room = None;
            }
            reply.as_mut().poll(context)
        }))
    }

    /// Returns true while more is held than allowed, and the connections that are to free it have not run yet. The others let them.
    pub(crate) fn is_overdrawn(&self) -> bool {
        self.shared.is_overdrawn.load(Ordering::Relaxed)
    }
}

impl Shared {
    fn has_room(&self) -> bool {
        self.held_bytes.load(Ordering::Relaxed) < self.bytes_max / 2
    }

    /// Notifies the next waiter if that is due and there is still room. If there is none, closes the connections that have stalled, whose
    /// end notifies it.
    fn notify_next(&self) {
        // The plain load comes first because this runs at every poll of a connection.
        let is_due = self.is_next_due.load(Ordering::Relaxed) && self.is_next_due.swap(false, Ordering::Relaxed);
        if is_due && self.has_room() {
            self.freed.notify_one();
        } else if is_due {
            self.close_stalled(timer::now());
        }
    }

    /// Changes the holders, and publishes the sums.
    fn change<T>(&self, change: impl FnOnce(&mut Holders) -> T) -> T {
        let mut holders = self.holders.lock();
        let bytes_before = holders.bytes;
        let result = change(&mut holders);
        let is_freed = holders.bytes < bytes_before;
        self.held_bytes.store(holders.bytes, Ordering::Relaxed);
        self.is_overdrawn.store(holders.bytes > self.bytes_max && holders.closing_bytes > 0, Ordering::Relaxed);
        drop(holders);
        if is_freed && self.has_room() {
            self.freed.notify_one();
        }
        result
    }

    /// Makes room for requests that wait: closes connections that have stalled. Returns the time after which to call this again.
    fn close_stalled(&self, now: Instant) -> Duration {
        let next = self.change(|holders| holders.close_down_to(self.bytes_max / 2, |holder| holder.stalls_at() <= now));
        next.map_or(STALL_MIN, |stalls_at| STALL_MIN.min(stalls_at - now))
    }
}

impl Holders {
    /// Closes connections that `may_close` allows, the first to stall first, until the others hold less than `bytes_max`. If they still
    /// hold more, returns the time at which the first of them stalls.
    fn close_down_to(&mut self, bytes_max: usize, may_close: impl Fn(&Holder) -> bool) -> Option<Instant> {
        if self.bytes - self.closing_bytes < bytes_max {
            return None;
        }
        let mut open: Vec<_> = self.by_connection.values_mut().filter(|holder| !holder.is_closing).collect();
        open.sort_unstable_by_key(|holder| holder.stalls_at());
        let mut next_stall = None;
        for holder in open {
            if self.bytes - self.closing_bytes < bytes_max {
                return None;
            }
            if !may_close(holder) {
                next_stall.get_or_insert(holder.stalls_at());
                continue;
            }
            holder.is_closing = true;
            holder.waker.wake_by_ref();
            self.closing_bytes += holder.bytes;
        }
        next_stall
    }

    fn insert(&mut self, connection: ConnectionId, holder: Holder) {
        self.bytes += holder.bytes;
        self.closing_bytes += if holder.is_closing { holder.bytes } else { 0 };
        self.by_connection.insert(connection, holder);
    }

    fn remove(&mut self, connection: ConnectionId) -> Option<Holder> {
        let holder = self.by_connection.remove(&connection)?;
        self.bytes -= holder.bytes;
        self.closing_bytes -= if holder.is_closing { holder.bytes } else { 0 };
        Some(holder)
    }
}

impl Holder {
    /// The time from which on the connection is closed in favour of requests that wait.
    fn stalls_at(&self) -> Instant {
        self.taken_at + if self.is_socket_full { STALL_MIN } else { LATE_REPLY_MAX }
    }
}

/// The replies that one connection holds.
#[derive(Debug)]
pub(crate) struct HeldReplies {
    memory: ReplyMemory,
    connection: ConnectionId,
    /// The number of bytes that count.
    bytes: usize,
    /// The value of [`Holder::is_socket_full`].
    is_socket_full: bool,
    /// True if the client has taken something since the last [`HeldReplies::update`].
    has_taken: bool,
}

impl HeldReplies {
    pub(crate) fn new(memory: ReplyMemory, connection: ConnectionId) -> HeldReplies {
        HeldReplies { memory, connection, bytes: 0, is_socket_full: false, has_taken: false }
    }

    pub(crate) fn memory(&self) -> &ReplyMemory {
        &self.memory
    }

    /// Notes that the client has taken a part of a reply.
    pub(crate) fn note_taken(&mut self) {
        self.has_taken = true;
    }

    /// Notes that the connection holds `bytes` of replies from now on, either because its socket is full or because an earlier reply is not
    /// there yet. `waker` wakes it if it is to be closed.
    pub(crate) fn update(&mut self, bytes: usize, is_socket_full: bool, waker: &Waker) {
        self.count(bytes, is_socket_full, waker);
        self.memory.shared.notify_next();
    }

    fn count(&mut self, bytes: usize, is_socket_full: bool, waker: &Waker) {
        // A client whose socket was not full had nothing to take, so its time begins now.
        let has_changed = std::mem::replace(&mut self.is_socket_full, is_socket_full) != is_socket_full;
        let has_taken = std::mem::take(&mut self.has_taken) || has_changed;
        let bytes = if bytes > FREE_BYTES { bytes } else { 0 };
        if bytes == self.bytes && (bytes == 0 || !has_taken) {
            return;
        }
        self.bytes = bytes;
        let (shared, now) = (&*self.memory.shared, timer::now());
        shared.change(|holders| {
            let before = holders.remove(self.connection);
            if bytes > 0 {
                let taken_at = before.as_ref().filter(|_| !has_taken).map_or(now, |before| before.taken_at);
                let is_closing = before.is_some_and(|before| before.is_closing);
                let holder = Holder { bytes, taken_at, is_socket_full, is_closing, waker: waker.clone() };
                holders.insert(self.connection, holder);
                if holders.bytes - holders.closing_bytes > shared.bytes_max {
                    // A part more is freed, so that the holders are not sorted for every reply.
                    holders.close_down_to(shared.bytes_max / 8 * 7, |holder| holder.taken_at < now);
                }
            }
        });
    }

    /// Returns true if the connection is to end, because others need the memory.
    pub(crate) fn must_close(&self) -> bool {
        self.bytes > 0 && {
            let holders = self.memory.shared.holders.lock();
            holders.by_connection.get(&self.connection).is_some_and(|holder| holder.is_closing)
        }
    }
}

impl Drop for HeldReplies {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.memory.shared.change(|holders| holders.remove(self.connection));
        }
        self.memory.shared.notify_next();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::signal::Signal;

    const MB: usize = 1 << 20;

    /// Connections that hold replies in a memory of 8 MB.
    struct World {
        memory: ReplyMemory,
        connections: Vec<HeldReplies>,
    }

    impl World {
        fn new(connections: u64) -> World {
            let memory = ReplyMemory::new(8 * MB);
            let connections = (0..connections).map(|id| HeldReplies::new(memory.clone(), ConnectionId(id))).collect();
            World { memory, connections }
        }

        async fn hold(&mut self, connection: usize, bytes: usize, has_taken: bool) {
            self.connections[connection].has_taken = has_taken;
            self.connections[connection].update(bytes, true, Waker::noop());
            timer::sleep(Duration::from_millis(1)).await;
        }

        fn closing(&self) -> Vec<u64> {
            let closing = self.connections.iter().filter(|connection| connection.must_close());
            closing.map(|connection| connection.connection.0).collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_connection_that_took_nothing_for_longest_makes_room() {
        let mut world = World::new(4);
        for connection in 0..3 {
            world.hold(connection, 5 * MB / 2, false).await;
        }
        world.hold(0, 2 * MB, true).await;
        assert_eq!((world.closing(), world.memory.is_overdrawn()), (vec![], false));
        world.hold(3, 2 * MB, false).await;
        assert_eq!((world.closing(), world.memory.is_overdrawn()), (vec![1], true));
        world.connections.remove(1);
        assert_eq!((world.memory.held_bytes(), world.memory.is_overdrawn()), (13 * MB / 2, false));
        world.connections.clear();
        assert_eq!(world.memory.held_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_reply_longer_than_all_the_memory_is_held_until_others_need_it() {
        let mut world = World::new(2);
        world.hold(0, 20 * MB, false).await;
        world.hold(0, 19 * MB, true).await;
        assert_eq!((world.closing(), world.memory.is_overdrawn()), (vec![], false));
        world.hold(1, MB, false).await;
        assert_eq!(world.closing(), [0]);
    }

    #[tokio::test(start_paused = true)]
    async fn short_replies_do_not_count() {
        let mut world = World::new(1);
        world.hold(0, FREE_BYTES, false).await;
        assert_eq!(world.memory.held_bytes(), 0);
        world.hold(0, FREE_BYTES + 1, false).await;
        assert_eq!(world.memory.held_bytes(), FREE_BYTES + 1);
        world.hold(0, 10, true).await;
        assert_eq!(world.memory.held_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn requests_wait_for_clients_that_read_and_not_for_others() {
        let mut world = World::new(2);
        world.hold(0, 2 * MB, false).await;
        world.hold(1, 2 * MB, false).await;
        let mut room = Box::pin(world.memory.clone().room());
        for _ in 0..20 {
            assert!((&mut room).now_or_never().is_none());
            timer::sleep(STALL_MIN / 10).await;
            world.hold(1, 2 * MB, true).await;
        }
        assert_eq!(world.closing(), [0]);
        world.connections.remove(0);
        assert!(room.now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_waits_for_an_earlier_reply_has_time_for_a_long_poll() {
        let mut world = World::new(1);
        world.connections[0].update(5 * MB, false, Waker::noop());
        let mut room = Box::pin(world.memory.clone().room());
        assert!(timer::timeout(LATE_REPLY_MAX / 2, &mut room).await.is_err());
        assert_eq!(world.closing(), [0; 0]);
        // The earlier reply is there, and the client does not take it.
        world.hold(0, 5 * MB, false).await;
        assert!(timer::timeout(STALL_MIN / 2, &mut room).await.is_err());
        assert_eq!(world.closing(), [0; 0]);
        assert!(timer::timeout(STALL_MIN, &mut room).await.is_err());
        assert_eq!(world.closing(), [0]);
    }

    /// Requests that wait for room, each with the signal that wakes it.
    struct Waiting(Vec<(Signal, BoxFuture<()>)>);

    impl Waiting {
        fn woken(&self) -> Vec<usize> {
            (0..self.0.len()).filter(|place| self.0[*place].0.is_raised()).collect()
        }

        /// Returns true if the request has room.
        fn poll(&mut self, place: usize) -> bool {
            let (signal, room) = &mut self.0[place];
            signal.take();
            room.as_mut().poll(&mut signal.context()).is_ready()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_requests_go_on_one_after_the_other() {
        let mut world = World::new(2);
        world.hold(0, 5 * MB, false).await;
        let rooms = (0..4).map(|_| (Signal::new(), Box::pin(world.memory.clone().room()) as BoxFuture<()>));
        let mut waiting = Waiting(rooms.collect());
        assert!((0..4).all(|place| !waiting.poll(place)));
        world.connections.remove(0);
        assert_eq!(waiting.woken(), [0]);
        assert!(waiting.poll(0));
        assert_eq!(waiting.woken(), [0; 0], "the first one's reply is not counted yet");
        world.connections[0].update(MB, true, Waker::noop());
        assert_eq!(waiting.woken(), [1]);
        assert!(waiting.poll(1));
        world.connections[0].update(5 * MB, true, Waker::noop());
        assert_eq!(waiting.woken(), [0; 0], "the replies take the room");
        world.connections.clear();
        assert_eq!(waiting.woken(), [2]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_bound_holds_though_the_newest_replies_stall_first() {
        let mut world = World::new(2);
        world.connections[0].update(4 * MB, false, Waker::noop());
        timer::sleep(Duration::from_millis(1)).await;
        world.hold(1, 5 * MB, false).await;
        assert_eq!(world.closing(), [0]);
    }
}
