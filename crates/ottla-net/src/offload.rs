//! [`offload`]: runs a blocking call on the workers and waits for its result.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_base::{Completion, Job, Lane, Saturated, Workers};
use tokio::sync::oneshot;

/// Runs `work` on a worker of `lane` and waits for its result. Dropping the future does not stop the work.
///
/// If the lane's queue is full, the calling thread runs `work` itself, though that blocks it: with so long a queue the workers would not be
/// any faster.
pub async fn offload<R: Send + 'static>(
    workers: &dyn Workers,
    lane: Lane,
    work: impl FnOnce() -> R + Send + 'static,
) -> R {
    let (sender, receiver) = oneshot::channel();
    let job: Job = Box::new(move || {
        let result = work();
        let completion: Completion = Box::new(move || {
            // The receiver is gone if the future was dropped.
            let _ = sender.send(result);
        });
        completion
    });
    if let Err(Saturated(job)) = workers.submit(lane, job) {
        job()();
    }
    match receiver.await {
        Ok(result) => result,
        // The workers ended without running the job, which happens only when a node is killed. The task that waits here is aborted then.
        Err(_) => std::future::pending().await,
    }
}

/// Like [`offload`], but `work` gets a flag that is set once the future is dropped, so that it can end early.
pub async fn offload_abandonable<R: Send + 'static>(
    workers: &dyn Workers,
    lane: Lane,
    work: impl FnOnce(Arc<AtomicBool>) -> R + Send + 'static,
) -> R {
    let waiter = Waiter(Arc::default());
    let is_abandoned = waiter.0.clone();
    offload(workers, lane, move || work(is_abandoned)).await
}

/// Sets its flag when it is dropped.
struct Waiter(Arc<AtomicBool>);

impl Drop for Waiter {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
