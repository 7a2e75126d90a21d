//! [`LeaderState`]: a broker's cut, until it is uploaded.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Uuid;
use ottla_metadata::RootId;
use ottla_net::{Task, timer};
use ottla_replica::{Cut, Hold, Partition};

use super::uploaded::Uploaded;

/// The state of a leader between the steps of rounds.
#[derive(Default)]
pub(crate) struct LeaderState {
    pub(crate) cut: Option<BrokerCut>,
    /// Owns the pins of the last upload.
    pub(crate) compaction_wait: Option<Task<()>>,
    pub(crate) uploaded: Uploaded,
    /// The longest hold so far.
    pub(crate) hold_max: Duration,
    /// True once a last point waits for the running upload.
    pub(crate) is_hurried: bool,
    pub(crate) is_stopping: bool,
    /// The root that was confirmed when a deletion last gave up waiting for its point.
    pub(crate) hung_after: Option<Option<RootId>>,
}

/// This broker's part of a cut.
pub(crate) struct BrokerCut {
    pub(crate) cut_id: Uuid,
    pub(crate) holding: Arc<Holding>,
    pub(crate) cuts: Vec<(Arc<Partition>, Cut)>,
    pub(crate) _expiry: Task<()>,
}

/// The partitions whose high watermarks are held.
pub(crate) struct Holding {
    pub(crate) hold: Arc<Hold>,
    pub(crate) partitions: Vec<Arc<Partition>>,
    pub(crate) began_at: timer::Instant,
}
