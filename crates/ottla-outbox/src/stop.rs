//! [`Stop`]: the request that a relay end.

use std::time::Duration;

use ottla_net::timer;
use tokio::sync::watch;

/// Time that the rows under way have to be committed and marked. Otherwise they are published again after the restart.
const GRACE: Duration = Duration::from_secs(5);

/// Set once, and seen by all parts of the relay.
#[derive(Debug, Default)]
pub(crate) struct Stop(watch::Sender<bool>);

impl Stop {
    pub(crate) fn request(&self) {
        self.0.send_replace(true);
    }

    pub(crate) fn is_requested(&self) -> bool {
        *self.0.borrow()
    }

    /// Runs `work`, and drops it at the request.
    pub(crate) async fn or<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.requested() => None,
            done = work => Some(done),
        }
    }

    /// Waits for the request, and then for the time that work has to finish by itself.
    pub(crate) async fn overdue(&self) {
        self.requested().await;
        timer::sleep(GRACE).await;
    }

    async fn requested(&self) {
        let _ = self.0.subscribe().wait_for(|is_requested| *is_requested).await;
    }
}
