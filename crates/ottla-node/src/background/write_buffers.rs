//! Drains the write buffers of segments whose appends have slowed down, so that their files are at most a second behind.

use std::sync::Arc;
use std::task::Wake;
use std::time::Duration;

use ottla_base::Lane;
use ottla_net::{offload, timer};
use tokio::sync::Notify;

use crate::context::NodeContext;
use crate::logs::Storage;

/// The time between two rounds. Bytes are drained by the second round that sees them.
const INTERVAL: Duration = Duration::from_millis(500);

/// The signal of the pool, which knows no runtime, that a buffer is in use.
#[derive(Default)]
struct UseSignal(Notify);

impl Wake for UseSignal {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

/// Starts the loop. It sleeps while no buffer is in use.
pub(crate) fn start_draining_write_buffers(context: &NodeContext, storage: &Storage) {
    let pool = storage.logs.buffer_pool().clone();
    let workers = context.environment.workers.clone();
    let signal = Arc::<UseSignal>::default();
    pool.wake_on_use(signal.clone().into());

    context.scope.spawn(async move {
        loop {
            signal.0.notified().await;
            let mut is_in_use = true;
            while is_in_use {
                timer::sleep(INTERVAL).await;
                let pool = pool.clone();
                is_in_use = offload(&*workers, Lane::Background, move || pool.drain_old()).await;
            }
        }
    });
}
