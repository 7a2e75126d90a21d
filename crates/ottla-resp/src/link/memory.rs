//! [`CommandMemory`]: the budget for the commands that Redis clients have sent, and a connection's [`Charge`] on it.
//!
//! A Kafka request announces its size and is charged once. A MULTI or a command of many arguments does not, so its connection needs more
//! while it holds some. In one queue, such connections would wait for each other, and Kafka's producers behind them. So Redis clients have
//! a budget of their own, in two parts:
//!
//! - A quarter is a *pool* for all connections. Large charges fill at most half of it, which leaves room for ordinary pipelines.
//! - The rest belongs to the one connection that has the *turn*. It is enough for all that a connection may hold.
//!
//! There is no deadlock, because whoever waits also waits for the turn, and the connection that has the turn never waits.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};

use ottla_net::transport::BoxFuture;
use ottla_net::{MemoryPermit, RequestMemory};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::Counts;

/// The largest charge that is not large. It covers the burst of a pipeline, or an entry of the default `max.message.bytes`.
const SMALL_BYTES_MAX: usize = 2 * 1024 * 1024;

/// The memory for the commands of all Redis clients of a node. Clones share it.
#[derive(Clone)]
pub struct CommandMemory {
    pool: RequestMemory,
    turn: Arc<Semaphore>,
    counts: Arc<Counts>,
}

/// The part of a [`CommandMemory`] that one connection holds. Dropping it returns that.
pub(super) struct Charge {
    memory: CommandMemory,
    bytes: usize,
    source: Source,
    waiting: Option<BoxFuture<Source>>,
}

enum Source {
    Pool(MemoryPermit),
    Turn { _permit: OwnedSemaphorePermit },
}

impl CommandMemory {
    /// A budget of `total` bytes, whose use shows in `counts`.
    pub fn new(total: usize, counts: Arc<Counts>) -> CommandMemory {
        CommandMemory { pool: RequestMemory::new(total / 4), turn: Arc::new(Semaphore::new(1)), counts }
    }

    fn is_small(&self, bytes: usize) -> bool {
        bytes <= SMALL_BYTES_MAX.min(self.pool.total() / 2)
    }

    /// Takes the `missing` part of a charge of `bytes` from the pool, if it is there at once.
    fn try_take(&self, missing: usize, bytes: usize) -> Option<MemoryPermit> {
        if missing == 0 {
            return Some(MemoryPermit::none());
        }
        let has_room = self.is_small(bytes) || self.pool.available() >= missing + self.pool.total() / 2;
        has_room.then(|| self.pool.try_acquire(missing))?
    }

    /// Waits for the turn, or for the `missing` part of a charge of `bytes` if that is small.
    async fn take(self, missing: usize, bytes: usize) -> Source {
        let is_small = self.is_small(bytes);
        tokio::select! {
            biased;
            permit = self.pool.acquire(missing), if is_small => Source::Pool(permit),
            turn = self.turn.acquire_owned() => Source::Turn { _permit: turn.expect("the semaphore is never closed") },
        }
    }
}

impl Charge {
    pub(super) fn new(memory: CommandMemory) -> Charge {
        Charge { memory, bytes: 0, source: Source::Pool(MemoryPermit::none()), waiting: None }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn has_turn(&self) -> bool {
        matches!(self.source, Source::Turn { .. })
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    /// Leaves the line. A wait that is not polled would hold up those behind it.
    pub(super) fn stop_waiting(&mut self) {
        self.waiting = None;
    }

    /// Returns true if the charge has at least `bytes` now.
    pub(super) fn try_grow_to(&mut self, bytes: usize) -> bool {
        if bytes <= self.bytes {
            return true;
        }
        if let Source::Pool(held) = &mut self.source {
            let Some(more) = self.memory.try_take(bytes.saturating_sub(held.bytes()), bytes) else { return false };
            held.merge(more);
        }
        self.set_bytes(bytes);
        true
    }

    /// Waits until the charge has at least `bytes`.
    pub(super) fn poll_grow_to(&mut self, context: &mut Context<'_>, bytes: usize) -> Poll<()> {
        while !self.try_grow_to(bytes) {
            let take = || Box::pin(self.memory.clone().take(bytes - self.bytes, bytes)) as BoxFuture<Source>;
            match (ready!(self.waiting.get_or_insert_with(take).as_mut().poll(context)), &mut self.source) {
                (Source::Pool(more), Source::Pool(held)) => held.merge(more),
                (turn, source) => *source = turn,
            }
            self.stop_waiting();
        }
        self.stop_waiting();
        Poll::Ready(())
    }

    /// Returns all but `bytes`, and passes the turn on if the pool has room for them.
    pub(super) fn shrink_to(&mut self, bytes: usize) {
        self.set_bytes(bytes.min(self.bytes));
        if let Source::Pool(held) = &mut self.source {
            held.shrink_to(self.bytes);
        } else if let Some(permit) = self.memory.try_take(self.bytes, self.bytes) {
            self.source = Source::Pool(permit);
        }
    }

    fn set_bytes(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        // The sum wraps, so this also subtracts.
        self.memory.counts.held_bytes.fetch_add((bytes as u64).wrapping_sub(before as u64), Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set_bytes(0);
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    const MIB: usize = 1024 * 1024;

    fn charges(count: usize) -> (Vec<Charge>, Arc<Counts>) {
        let memory = CommandMemory::new(128 * MIB, Arc::default());
        ((0..count).map(|_| Charge::new(memory.clone())).collect(), memory.counts)
    }

    fn grow(charge: &mut Charge, bytes: usize) -> bool {
        charge.poll_grow_to(&mut Context::from_waker(Waker::noop()), bytes).is_ready()
    }

    #[test]
    fn connections_that_grow_side_by_side_all_finish_within_the_budget() {
        let (mut growing, counts) = charges(50);
        for _ in 0..50 * 65 {
            growing.retain_mut(|charge| {
                let bytes = charge.bytes() + MIB;
                !grow(charge, bytes) || bytes < 64 * MIB
            });
            assert!(counts.held_bytes.load(Relaxed) <= 96 * MIB as u64);
        }
        assert_eq!((growing.len(), counts.held_bytes.load(Relaxed)), (0, 0));
    }

    #[test]
    fn large_charges_take_turns_and_leave_room_for_small_ones() {
        let (mut all, _) = charges(4);
        let [pooled, first, second, small] = &mut all[..] else { unreachable!() };
        assert!(grow(pooled, 16 * MIB) && grow(first, 30 * MIB) && !grow(second, 3 * MIB));
        assert!(grow(small, 2 * MIB) && grow(first, 64 * MIB));
        first.shrink_to(MIB);
        assert!(grow(second, 3 * MIB) && second.has_turn() && !first.has_turn());
    }
}
