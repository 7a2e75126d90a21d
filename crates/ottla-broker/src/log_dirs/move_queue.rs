//! [`MoveQueue`]: the replicas that wait to be copied to another log directory.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_replica::Partition;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The replicas whose move has begun, each once, in the order of the requests. One task of the node takes them.
#[derive(Debug, Default)]
pub struct MoveQueue {
    waiting: Mutex<VecDeque<Arc<Partition>>>,
    added: Notify,
}

impl MoveQueue {
    /// Adds `partition`, if it is moving.
    pub fn push(&self, partition: Arc<Partition>) {
        let mut waiting = self.waiting.lock();
        if partition.future().is_some() && !waiting.iter().any(|other| Arc::ptr_eq(other, &partition)) {
            waiting.push_back(partition);
            self.added.notify_one();
        }
    }

    /// Takes the first replica, as soon as there is one.
    pub async fn pop(&self) -> Arc<Partition> {
        loop {
            if let Some(partition) = self.waiting.lock().pop_front() {
                return partition;
            }
            self.added.notified().await;
        }
    }
}
