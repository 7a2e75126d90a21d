//! The calls about the backup, as JSON in a tagged field. **This shapes bytes between versions**: a field is never renamed, and a new
//! one has a default.

use ottla_base::{Timestamp, Uuid};
use serde::{Deserialize, Serialize};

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
