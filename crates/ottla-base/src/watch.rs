//! [`OffsetWatch`]: an offset that only grows, and on which tasks can wait.
//!
//! An `acks=all` produce waits until the high watermark has passed its last record; a long-poll fetch waits until it has passed the
//! consumer's position. There is no purgatory and no polling: the caller that advances the offset wakes exactly the waiters whose targets
//! it has reached.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::{Offset, wakeups};

/// An offset that only grows, with the tasks that wait for it to reach their targets. Clones share one offset.
#[derive(Clone, Debug)]
pub struct OffsetWatch {
    state: Arc<Mutex<State>>,
}

/// The outcome of a [`Wait`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wake {
    /// The offset is now at or past the target; this is its value.
    Reached(Offset),
    /// The offset may never reach the target ([`OffsetWatch::interrupt`]); the caller checks the partition again.
    Interrupted,
}

#[derive(Debug)]
struct State {
    offset: Offset,
    /// The number of interruptions so far. A wait compares it with the number at its start to notice a later one.
    interruptions: u64,
    next_ticket: u64,
    /// The waiting tasks by target offset. The ticket tells apart waiters with the same target.
    waiters: BTreeMap<(Offset, u64), Waker>,
}

impl OffsetWatch {
    /// Creates a watch whose offset is `offset`.
    pub fn new(offset: Offset) -> OffsetWatch {
        let state = State { offset, interruptions: 0, next_ticket: 0, waiters: BTreeMap::new() };
        OffsetWatch { state: Arc::new(Mutex::new(state)) }
    }

    /// The current offset.
    pub fn get(&self) -> Offset {
        self.state.lock().offset
    }

    /// Moves the offset forward to `offset` and wakes the waiters whose targets it reaches. Does nothing if the offset is already there or
    /// further on.
    ///
    /// The wakers run on the caller's thread, outside the watch's lock; they only schedule tasks. They are [batched](wakeups).
    pub fn advance(&self, offset: Offset) {
        let mut state = self.state.lock();
        if offset <= state.offset {
            return;
        }
        state.offset = offset;
        if state.waiters.is_empty() {
            return;
        }
        wakeups::batch(move || {
            while let Some(reached) = state.waiters.first_entry().filter(|first| first.key().0 <= offset) {
                wakeups::wake(reached.remove());
            }
            drop(state);
        });
    }

    /// Wakes all waiters with [`Wake::Interrupted`]. Called when the leadership, the partition or its log directory is lost, or the ISR is
    /// too small.
    pub fn interrupt(&self) {
        let mut state = self.state.lock();
        state.interruptions += 1;
        let all = std::mem::take(&mut state.waiters);
        drop(state);
        all.into_values().for_each(Waker::wake);
    }

    /// Waits until the offset is at or past `target`, or until an interruption that comes after this call.
    ///
    /// The wait has no deadline; the caller sets one. Dropping the future removes the waiter.
    pub fn wait(&self, target: Offset) -> Wait {
        let interruptions = self.state.lock().interruptions;
        Wait { watch: self.clone(), target, interruptions, ticket: None }
    }

    /// The number of registered waiters.
    #[cfg(test)]
    fn waiter_count(&self) -> usize {
        self.state.lock().waiters.len()
    }
}

/// The future of [`OffsetWatch::wait`].
#[derive(Debug)]
pub struct Wait {
    watch: OffsetWatch,
    target: Offset,
    interruptions: u64,
    ticket: Option<u64>,
}

impl Wait {
    /// Changes the target to `target`. An interruption since the call of [`OffsetWatch::wait`] still ends the wait. Panics if the wait has
    /// been polled.
    pub fn until(mut self, target: Offset) -> Wait {
        assert!(self.ticket.is_none(), "a wait that is polled keeps its target");
        self.target = target;
        self
    }
}

impl Future for Wait {
    type Output = Wake;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Wake> {
        let wait = &mut *self;
        let mut state = wait.watch.state.lock();
        if state.offset >= wait.target {
            return Poll::Ready(Wake::Reached(state.offset));
        }
        if state.interruptions != wait.interruptions {
            return Poll::Ready(Wake::Interrupted);
        }
        let ticket = *wait.ticket.get_or_insert_with(|| {
            state.next_ticket += 1;
            state.next_ticket
        });
        state.waiters.insert((wait.target, ticket), context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            self.watch.state.lock().waiters.remove(&(self.target, ticket));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};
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
