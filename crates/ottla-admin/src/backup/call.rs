//! The calls about the backup, as JSON in a tagged field. **This shapes bytes between versions**: a field is never renamed, and a new
//! one has a default.

use ottla_base::{Timestamp, Uuid};
use serde::{Deserialize, Serialize};

use crate::text::time;

/// The time by which the operator's clock may be ahead of a broker's.
const CLOCK_SKEW_MAX_MS: i64 = 60_000;

/// A message to a broker. A call may take hours, so it runs as a job, which ends when nobody polls it any more.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request<C> {
    /// Starts a call.
    Start(C),
    /// Waits a moment for the job with this id.
    Poll(Uuid),
}

/// The reply to a [`Request`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Reply<T> {
    /// The job with this id is still running.
    Pending(Uuid),
    /// The call has ended.
    Done(Result<T, CallError>),
}

/// An operator's call. Each is described at the method of [`Admin`](crate::Admin) that makes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "see above")]
pub enum Call {
    Status,
    List { until: Option<Timestamp>, limit: usize },
    Now,
    Verify { point: Option<u64> },
    Release { point: u64 },
    Attach { takes_over: bool },
    PlanTakeover,
    Detach,
    PlanRestore(RestoreRequest),
    Restore(RestoreRequest),
    AwaitRestore,
    CancelRestore,
}

/// The restore that an operator asks for. The default is the whole cluster, at the newest complete point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRequest {
    /// The only topic to restore.
    pub topic: Option<String>,
    /// Another name for that topic.
    pub new_name: Option<String>,
    /// The number of the point.
    pub point: Option<u64>,
    /// Selects the last point up to this time.
    pub at: Option<Timestamp>,
    /// Accepts a point in which some partitions are older than the others.
    pub allows_partial: bool,
    /// Leaves out the records of corrupt and missing objects, and reports them as lost.
    pub skips_corrupt: bool,
    /// Leaves the bucket to the cluster that writes to it.
    pub is_drill: bool,
}

impl RestoreRequest {
    /// Checks that `at` is not in the future, where it would select the newest point. Errors: a message for the operator.
    pub fn check_time(&self, now: Timestamp) -> Result<(), String> {
        match self.at {
            Some(at) if at.0 > now.0.saturating_add(CLOCK_SKEW_MAX_MS) => Err(format!(
                "--at {} is in the future: it is {} now. A time without a zone is in UTC, so add your offset, as in \
                 2026-11-24T10:00:00+01:00",
                time::format(at),
                time::format(now)
            )),
            Some(_) | None => Ok(()),
        }
    }
}

/// The failure of a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum CallError {
    /// The user lacks the right.
    #[error("not authorized: looking at the backup needs DESCRIBE on the cluster, and everything else ALTER")]
    Unauthorized,
    /// A broker or the controller has not responded. The call may have taken effect, and can be retried.
    #[error("{0}")]
    Unavailable(String),
    /// The bucket or the cluster does not allow it.
    #[error("{0}")]
    Failed(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_beyond_the_skew_of_clocks_is_in_the_future() {
        let now = Timestamp(1_000_000);
        for (at, is_valid) in
            [(None, true), (Some(0), true), (Some(1_060_000), true), (Some(1_060_001), false), (Some(i64::MAX), false)]
        {
            let request = RestoreRequest { at: at.map(Timestamp), ..RestoreRequest::default() };
            assert_eq!(request.check_time(now).is_ok(), is_valid, "{at:?}");
        }
    }
}
