//! [`EndedWaits`]: tells a session which of its partitions to look at again. Each partition at its end has one wait,
//! which lasts from request to request, so that a request costs nothing for the partitions in which nothing has
//! happened.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use ottla_base::{Wait, wakeups};
use parking_lot::Mutex;

/// The keys of the waits that have ended and were not taken yet.
#[derive(Debug, Default)]
pub(super) struct EndedWaits {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    keys: Vec<u64>,
    /// The task that takes the next key.
    task: Option<Waker>,
}

/// Notes that the wait with `key` has ended.
struct KeyWaker {
    ended: Arc<EndedWaits>,
    key: u64,
}

impl Wake for KeyWaker {
    fn wake(self: Arc<Self>) {
        let mut state = self.ended.state.lock();
        state.keys.push(self.key);
        let task = state.task.take();
        drop(state);
        if let Some(task) = task {
            wakeups::wake(task);
        }
    }
}

impl EndedWaits {
    /// Begins `wait`: `key` is noted when it ends. Returns the wait, to be kept until then; `None` if it has ended
    /// already.
    pub(super) fn begin(self: &Arc<Self>, key: u64, mut wait: Wait) -> Option<Wait> {
        let waker = Waker::from(Arc::new(KeyWaker { ended: self.clone(), key }));
        match Pin::new(&mut wait).poll(&mut Context::from_waker(&waker)) {
            Poll::Pending => Some(wait),
            Poll::Ready(_) => {
                waker.wake();
                None
            }
        }
    }

    /// Takes the keys so far.
    pub(super) fn take(&self) -> Vec<u64> {
        std::mem::take(&mut self.state.lock().keys)
    }

    /// Takes the keys so far. If there are none, the task is woken by the next one.
    pub(super) fn poll(&self, context: &Context<'_>) -> Poll<Vec<u64>> {
        let mut state = self.state.lock();
        if state.keys.is_empty() {
            state.task = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(std::mem::take(&mut state.keys))
    }

    /// Returns the task that waits for a key, if there is one, and will not wake it.
    pub(super) fn take_task(&self) -> Option<Waker> {
        self.state.lock().task.take()
    }
}
