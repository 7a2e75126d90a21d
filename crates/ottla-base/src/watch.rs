//! [`OffsetWatch`]: an offset that only grows, and on which tasks can wait.
//!
//! An `acks=all` produce waits until the high watermark has passed its last record; a long-poll fetch waits until it has passed the
//! consumer's position. There is no purgatory and no polling: the caller that advances the offset wakes exactly the waiters whose targets
//! it has reached.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::{Offset, wakeups};

/// An offset that only grows, with the tasks that wait for it to reach their targets. Clones share one offset.
#[derive(Clone, Debug)]
pub struct OffsetWatch {
    shared: Arc<Shared>,
}

/// The outcome of a [`Wait`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wake {
    /// The offset is now at or past the target; this is its value.
    Reached(Offset),
    /// The offset may never reach the target ([`OffsetWatch::interrupt`]); the caller checks the partition again.
    Interrupted,
}

/// The atomics change only under the lock. Most calls only read them, and leave the cache line with the other cores.
#[derive(Debug)]
struct Shared {
    offset: AtomicI64,
    /// The number of interruptions so far. A wait compares it with the number at its start to notice a later one.
    interruptions: AtomicU64,
    waiters: Mutex<Waiters>,
}

/// A waiter's target, and a ticket that tells apart waiters with the same one.
type Key = (Offset, u64);

#[derive(Debug, Default)]
struct Waiters {
    last_ticket: u64,
    /// The usual waiters, which need no allocation: two followers, or a producer and a consumer.
    inline: [Option<(Key, Waker)>; 2],
    others: BTreeMap<Key, Waker>,
}

impl Waiters {
    fn insert(&mut self, target: Offset, waker: Waker) -> Key {
        self.last_ticket += 1;
        let key = (target, self.last_ticket);
        match self.inline.iter_mut().find(|slot| slot.is_none()) {
            Some(slot) => *slot = Some((key, waker)),
            None => drop(self.others.insert(key, waker)),
        }
        key
    }

    fn remove(&mut self, key: Key) {
        if self.take_inline(|other| other == key).is_none() {
            self.others.remove(&key);
        }
    }

    /// Removes a waiter whose target is at most `offset`.
    fn pop_reached(&mut self, offset: Offset) -> Option<Waker> {
        self.take_inline(|(target, _)| target <= offset)
            .or_else(|| Some(self.others.first_entry().filter(|first| first.key().0 <= offset)?.remove()))
    }

    fn take_inline(&mut self, matches: impl Fn(Key) -> bool) -> Option<Waker> {
        self.inline.iter_mut().find_map(|slot| slot.take_if(|(key, _)| matches(*key))).map(|(_, waker)| waker)
    }
}

impl OffsetWatch {
    /// Creates a watch whose offset is `offset`.
    pub fn new(offset: Offset) -> OffsetWatch {
        let shared = Shared { offset: offset.0.into(), interruptions: 0.into(), waiters: Mutex::default() };
        OffsetWatch { shared: Arc::new(shared) }
    }

    /// The current offset.
    #[inline]
    pub fn get(&self) -> Offset {
        Offset(self.shared.offset.load(Ordering::SeqCst))
    }

    /// Moves the offset forward to `offset` and wakes the waiters whose targets it reaches. Does nothing if the offset is already there or
    /// further on.
    ///
    /// The wakers run on the caller's thread, outside the watch's lock; they only schedule tasks. They are [batched](wakeups).
    pub fn advance(&self, offset: Offset) {
        if offset <= self.get() {
            return;
        }
        let mut waiters = self.shared.waiters.lock();
        self.shared.offset.fetch_max(offset.0, Ordering::SeqCst);
        let Some(first) = waiters.pop_reached(offset) else { return };
        wakeups::batch(move || {
            wakeups::wake(first);
            std::iter::from_fn(|| waiters.pop_reached(offset)).for_each(wakeups::wake);
            drop(waiters);
        });
    }

    /// Wakes all waiters with [`Wake::Interrupted`]. Called when the leadership, the partition or its log directory is lost, or the ISR is
    /// too small.
    pub fn interrupt(&self) {
        let mut waiters = self.shared.waiters.lock();
        self.shared.interruptions.fetch_add(1, Ordering::SeqCst);
        let all: Vec<_> = std::iter::from_fn(|| waiters.pop_reached(Offset::MAX)).collect();
        drop(waiters);
        all.into_iter().for_each(Waker::wake);
    }

    /// Waits until the offset is at or past `target`, or until an interruption that comes after this call.
    ///
    /// The wait has no deadline; the caller sets one. Dropping the future removes the waiter.
    pub fn wait(&self, target: Offset) -> Wait {
        let interruptions = self.shared.interruptions.load(Ordering::SeqCst);
        Wait { watch: self.clone(), target, interruptions, key: None }
    }

    /// The number of registered waiters.
    #[cfg(test)]
    fn waiter_count(&self) -> usize {
        let waiters = self.shared.waiters.lock();
        waiters.inline.iter().flatten().count() + waiters.others.len()
    }
}

/// The future of [`OffsetWatch::wait`].
#[derive(Debug)]
pub struct Wait {
    watch: OffsetWatch,
    target: Offset,
    interruptions: u64,
    key: Option<Key>,
}

impl Wait {
    /// Changes the target to `target`. An interruption since the call of [`OffsetWatch::wait`] still ends the wait. Panics if the wait has
    /// been polled.
    pub fn until(mut self, target: Offset) -> Wait {
        assert!(self.key.is_none(), "a wait that is polled keeps its target");
        self.target = target;
        self
    }
}

impl Future for Wait {
    type Output = Wake;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Wake> {
        let wait = &mut *self;
        let mut waiters = wait.watch.shared.waiters.lock();
        let offset = wait.watch.get();
        if offset >= wait.target {
            return Poll::Ready(Wake::Reached(offset));
        }
        if wait.watch.shared.interruptions.load(Ordering::SeqCst) != wait.interruptions {
            return Poll::Ready(Wake::Interrupted);
        }
        if let Some(key) = wait.key {
            waiters.remove(key);
        }
        wait.key = Some(waiters.insert(wait.target, context.waker().clone()));
        Poll::Pending
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        // The advance that reaches the target removes the waiter.
        if let Some(key) = self.key.filter(|_| self.watch.get() < self.target) {
            self.watch.shared.waiters.lock().remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::AtomicUsize;
    use std::task::Wake as _;

    #[derive(Default)]
    struct CountingWaker(AtomicUsize);

    impl std::task::Wake for CountingWaker {
        fn wake(self: Arc<Self>) {
            self.wake_by_ref();
        }

        fn wake_by_ref(self: &Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn poll(wait: &mut Wait, waker: &Arc<CountingWaker>) -> Poll<Wake> {
        Pin::new(wait).poll(&mut Context::from_waker(&waker.clone().into()))
    }

    #[test]
    fn advance_wakes_only_waiters_whose_target_is_reached() {
        let watch = OffsetWatch::new(Offset(0));
        let (near, far) = (Arc::new(CountingWaker::default()), Arc::new(CountingWaker::default()));
        let (mut to_five, mut to_nine) = (watch.wait(Offset(5)), watch.wait(Offset(9)));
        assert!(poll(&mut to_five, &near).is_pending() && poll(&mut to_nine, &far).is_pending());

        watch.advance(Offset(4));
        assert_eq!(near.0.load(Ordering::Relaxed), 0);
        watch.advance(Offset(5));
        assert_eq!((near.0.load(Ordering::Relaxed), far.0.load(Ordering::Relaxed)), (1, 0));
        assert_eq!(poll(&mut to_five, &near), Poll::Ready(Wake::Reached(Offset(5))));
        assert!(poll(&mut to_nine, &far).is_pending());
    }

    #[test]
    fn many_waiters_are_each_woken_once_however_often_they_are_polled() {
        let watch = OffsetWatch::new(Offset(0));
        let waker = Arc::new(CountingWaker::default());
        let mut waits = Vec::from([9, 2, 7, 2, 1, 3].map(|target| watch.wait(Offset(target))));
        for _ in 0..2 {
            assert!(waits.iter_mut().all(|wait| poll(wait, &waker).is_pending()));
        }
        waits.pop();
        watch.advance(Offset(3));
        assert_eq!((waker.0.load(Ordering::Relaxed), watch.waiter_count()), (3, 2));
        watch.interrupt();
        assert_eq!((waker.0.load(Ordering::Relaxed), watch.waiter_count()), (5, 0));
    }

    #[test]
    fn advance_ignores_a_lower_offset() {
        let watch = OffsetWatch::new(Offset(7));
        watch.advance(Offset(3));
        assert_eq!(watch.get(), Offset(7));
    }

    #[test]
    fn interrupt_ends_earlier_waits_and_no_later_ones() {
        let watch = OffsetWatch::new(Offset(0));
        let waker = Arc::new(CountingWaker::default());
        let (mut polled, mut unpolled) = (watch.wait(Offset(1)), watch.wait(Offset(1)));
        assert!(poll(&mut polled, &waker).is_pending());
        watch.interrupt();
        assert_eq!(poll(&mut polled, &waker), Poll::Ready(Wake::Interrupted));
        assert_eq!(poll(&mut unpolled, &waker), Poll::Ready(Wake::Interrupted));
        assert!(poll(&mut watch.wait(Offset(1)), &waker).is_pending());
    }

    #[test]
    fn a_wait_with_a_changed_target_still_sees_interruptions_since_its_start() {
        let watch = OffsetWatch::new(Offset(0));
        let waker = Arc::new(CountingWaker::default());
        let (before, after) = (watch.wait(Offset(0)), watch.wait(Offset(0)).until(Offset(1)));
        watch.interrupt();
        assert_eq!(poll(&mut before.until(Offset(1)), &waker), Poll::Ready(Wake::Interrupted));
        assert_eq!(poll(&mut { after }, &waker), Poll::Ready(Wake::Interrupted));
        assert!(poll(&mut watch.wait(Offset(0)).until(Offset(1)), &waker).is_pending());
    }

    #[test]
    fn dropping_a_wait_removes_its_waiter() {
        let watch = OffsetWatch::new(Offset(0));
        let waker = Arc::new(CountingWaker::default());
        let mut wait = watch.wait(Offset(1));
        assert!(poll(&mut wait, &waker).is_pending());
        assert_eq!(watch.waiter_count(), 1);
        drop(wait);
        assert_eq!(watch.waiter_count(), 0);
        waker.wake_by_ref();
    }
}
