//! [`Progress`]: how far the load and the writes of a partition's queues have come, for requests that wait for them.

use std::time::Duration;

use ottla_base::{Instant, Now};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use tokio::sync::watch;

/// The duration of a write after which no more records are claimed until it ends.
const STALLED_AFTER: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Loading,
    Serving,
    Ended,
}

#[derive(Default)]
pub(super) struct Progress {
    pub(super) phase: Phase,
    pub(super) writes_confirmed: u64,
    /// The start of the write in flight.
    pub(super) writing_since: Option<Instant>,
}

impl Progress {
    pub(super) fn is_stalled(&self, now: Now) -> bool {
        self.writing_since.is_some_and(|since| now.monotonic.since(since) >= STALLED_AFTER)
    }
}

/// Waits until `condition` holds. Errors: NOT_LEADER_OR_FOLLOWER if the queues end first, REQUEST_TIMED_OUT.
pub(super) async fn wait_for(
    progress: &watch::Sender<Progress>,
    deadline: timer::Instant,
    condition: impl Fn(&Progress) -> bool,
) -> Result<(), ErrorCode> {
    if condition(&progress.borrow()) {
        return Ok(());
    }
    let mut progress = progress.subscribe();
    let decided = progress.wait_for(|progress| condition(progress) || progress.phase == Phase::Ended);
    match timer::rare_timeout(deadline.saturating_duration_since(timer::now()), decided).await {
        Ok(Ok(progress)) if condition(&progress) => Ok(()),
        Ok(_) => Err(ErrorCode::NotLeaderOrFollower),
        Err(_) => Err(ErrorCode::RequestTimedOut),
    }
}
