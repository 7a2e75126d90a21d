//! [`StateCopy`]: moves the state of queues, schedules and Redis groups from a mirror's source to its copy.
//!
//! The source exports a partition's entries in `__queue_state` as they are at one moment (`export.rs`). The mirror holds them
//! until it has the records that they refer to, and then replaces its own (`import.rs`). `messages.rs` has the call.
//! `restore.rs` stores such state, and the offsets of consumer groups, for a topic that comes from a backup.

mod export;
mod import;
mod messages;
mod restore;

use std::sync::Arc;

use ottla_coordinator::PartitionId;
use ottla_protocol::ErrorCode;

pub use self::import::Turn;
pub(crate) use self::import::is_place_of_turns;
pub use self::messages::{EXPORTS_MAX, ExportRequest, Exported, exports_of};
pub use self::restore::SavedState;
use crate::Coordinators;
use crate::cluster::ClusterView;
use crate::queues::Queues;
use crate::state_store::StateStore;
pub use crate::state_store::StateVersion;
use crate::streams::{self, Streams};

/// A broker's part in the copy of state, as a source, as a mirror and in a restore.
pub struct StateCopy {
    pub(crate) cluster: ClusterView,
    pub(crate) coordinators: Arc<Coordinators>,
    pub(crate) store: Arc<StateStore>,
    pub(crate) queues: Arc<Queues>,
    pub(crate) streams: Arc<Streams>,
}

/// One of the two states of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateKind {
    /// The queues of all groups, with their schedules.
    Queues,
    /// The Redis stream, with its groups.
    Stream,
}

impl StateKind {
    /// The place of this state of `partition` in `__queue_state`.
    fn place(self, partition: PartitionId) -> PartitionId {
        match self {
            StateKind::Queues => partition,
            StateKind::Stream => streams::state_id(partition),
        }
    }

    /// False if the stored `key` belongs to a group that is not wanted. A key of a newer version has no known group.
    fn is_wanted(self, key: &[u8], wants_group: &dyn Fn(&str) -> bool) -> Result<bool, ErrorCode> {
        let group = match self {
            StateKind::Queues => ottla_queue::copy::group_of(key).ok().map(Some),
            StateKind::Stream => {
                ottla_stream::copy::group_of(key).ok().map(|group| Some(String::from_utf8_lossy(group?).into_owned()))
            }
        };
        Ok(group.ok_or(ErrorCode::UnsupportedVersion)?.is_none_or(|group| wants_group(&group)))
    }
}
