//! Batched wake-ups, for a thread that goes through many partitions.
//!
//! A flusher or a Fetch that is woken at the first partition of a request finds only that one, and needs another sync or round trip for the
//! others. So wake-ups wait for the end of the [`batch`].

use std::cell::RefCell;
use std::collections::VecDeque;
use std::task::Waker;

thread_local! {
    static BATCH: RefCell<Batch> = const { RefCell::new(Batch { is_open: false, wakers: VecDeque::new() }) };
}

struct Batch {
    is_open: bool,
    wakers: VecDeque<Waker>,
}

/// Ends the thread's batch when it is dropped.
struct EndOfBatch;

/// Runs `work`, and then the wakers that it has passed to [`wake`]. `work` must [`flush`] before it waits for long.
pub fn batch<R>(work: impl FnOnce() -> R) -> R {
    let is_nested = BATCH.with_borrow_mut(|batch| std::mem::replace(&mut batch.is_open, true));
    let _end = if is_nested { None } else { Some(EndOfBatch) };
    work()
}

/// Wakes `waker` at the end of this thread's [`batch`], or at once if there is none.
pub fn wake(waker: Waker) {
    if BATCH.with_borrow(|batch| batch.is_open) {
        BATCH.with_borrow_mut(|batch| batch.wakers.push_back(waker));
    } else {
        waker.wake();
    }
}

/// Runs the wakers of this thread's [`batch`] now, because the thread is about to block.
pub fn flush() {
    // The batch stays open, so a task that is woken by the wakers of its partitions comes after all of them.
    while let Some(waker) = BATCH.with_borrow_mut(|batch| batch.wakers.pop_front()) {
        waker.wake();
    }
}

impl Drop for EndOfBatch {
    fn drop(&mut self) {
        flush();
        BATCH.with_borrow_mut(|batch| batch.is_open = false);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::Wake;

    use parking_lot::Mutex;

    use super::*;

    struct Named {
        name: char,
        woken: Arc<Mutex<String>>,
        next: Option<Waker>,
    }

    impl Wake for Named {
        fn wake(self: Arc<Self>) {
            self.woken.lock().push(self.name);
            self.next.iter().cloned().for_each(wake);
        }
    }

    #[test]
    fn wakers_wait_for_the_outermost_batch_and_those_that_they_wake_come_last() {
        let woken = Arc::<Mutex<String>>::default();
        let waker = |name, next| Waker::from(Arc::new(Named { name, woken: woken.clone(), next }));
        batch(|| {
            batch(|| wake(waker('a', Some(waker('c', None)))));
            wake(waker('b', None));
            assert_eq!(*woken.lock(), "");
        });
        assert_eq!(*woken.lock(), "abc");
        wake(waker('d', None));
        assert_eq!(*woken.lock(), "abcd");
    }
}
