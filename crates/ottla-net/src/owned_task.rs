//! [`Task`]: a task that ends with its owner.

use tokio::task::JoinHandle;

use crate::TaskScope;

/// A task that is aborted when this value is dropped.
pub struct Task<T>(JoinHandle<T>);

impl<T: Send + 'static> Task<T> {
    /// Starts `future` in `scope`.
    pub fn spawn(scope: &TaskScope, future: impl Future<Output = T> + Send + 'static) -> Task<T> {
        Task(scope.spawn(future))
    }

    /// Waits for the task's output; `None` if its scope has aborted it.
    pub async fn join(mut self) -> Option<T> {
        (&mut self.0).await.ok()
    }

    /// True once the task has ended.
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
