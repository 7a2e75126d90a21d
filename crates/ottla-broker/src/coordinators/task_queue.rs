//! [`TaskQueue`]: work that a shard decides on under its lock, and that is awaited outside of it.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The tasks that [`TaskQueue::run`] has not taken yet. The shards bound their number.
#[derive(Debug)]
pub(crate) struct TaskQueue<T> {
    untaken: Mutex<Vec<T>>,
    added: Notify,
}

impl<T> TaskQueue<T> {
    pub(crate) fn add(&self, tasks: impl IntoIterator<Item = T>) {
        self.untaken.lock().extend(tasks);
        self.added.notify_one();
    }

    /// Runs `work` for all tasks concurrently. Never returns. Several callers take new tasks in turn.
    pub(crate) async fn run<F: Future<Output = ()>>(&self, work: impl Fn(T) -> F) {
        let mut under_way = FuturesUnordered::new();
        loop {
            let tasks = std::mem::take(&mut *self.untaken.lock());
            under_way.extend(tasks.into_iter().map(&work));
            tokio::select! {
                biased;
                () = self.added.notified() => {}
                Some(()) = under_way.next() => {}
            }
        }
    }
}

impl<T> Default for TaskQueue<T> {
    fn default() -> TaskQueue<T> {
        TaskQueue { untaken: Mutex::default(), added: Notify::new() }
    }
}
