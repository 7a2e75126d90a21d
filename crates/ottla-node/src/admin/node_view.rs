//! [`Observed`]: the parts of a started node that the pages look at.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId};
use ottla_net::{Acceptor, RequestMemory, TaskScope};
use ottla_replica::Replicas;
use ottla_server::{Broker, Coordinators, PublishedImage, Unserved};
use ottla_storage::DirectoryHealth;

use super::readiness::Readiness;
use super::role_changes::RoleChanges;
use crate::background::cleaner::CleanerFigures;
use crate::logs::DirectoryLogs;
use crate::logs::disk_space::RoomWatch;
use crate::security::Security;

/// The parts of a started node that the pages read. They belong to the node; the pages never change them.
pub(crate) struct Observed {
    /// The node's id.
    pub(crate) broker_id: BrokerId,
    /// The epoch of the node's registration; `None` if it is a controller only.
    pub(crate) broker_epoch: Option<BrokerEpoch>,
    /// The cluster's id.
    pub(crate) cluster_id: String,
    /// Largest number of files that the process may have open.
    pub(crate) open_files_max: u64,
    /// The metadata that the node has applied.
    pub(crate) published: PublishedImage,
    /// The node's partitions.
    pub(crate) replicas: Arc<Replicas>,
    /// The groups that the node coordinates.
    pub(crate) coordinators: Arc<Coordinators>,
    /// The partitions that the node should lead and could not open.
    pub(crate) unserved: Arc<Unserved>,
    /// The log directories.
    pub(crate) directories: Vec<Directory>,
    /// The watch over the room on their disks.
    pub(crate) room: Arc<RoomWatch>,
    /// The counts of compaction.
    pub(crate) cleaner: Arc<CleanerFigures>,
    /// The acceptor of clients' connections.
    pub(crate) acceptor: Acceptor,
    /// The listeners' TLS.
    pub(crate) security: Arc<Security>,
    /// The memory that requests share.
    pub(crate) memory: RequestMemory,
    /// The broker, which handles requests.
    pub(crate) broker: Arc<Broker>,
    /// The scope of the clients' connections, which stops first.
    pub(crate) connections: TaskScope,
    /// Returns the present state of the metadata quorum.
    pub(crate) quorum_status: Box<dyn Fn() -> QuorumStatus + Send + Sync>,
    /// Counts of changes of leaders and in-sync replicas. The pages keep them.
    pub(crate) role_changes: RoleChanges,
    /// The pages keep it.
    pub(crate) readiness: Readiness,
}

/// The metadata quorum, as this node reaches it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct QuorumStatus {
    /// True if this node has the active controller.
    pub(crate) is_active: bool,
    /// The time since an active controller has last answered this node; `None` while there is one.
    pub(crate) silent_for: Option<Duration>,
}

/// One log directory.
pub(crate) struct Directory {
    /// The directory's path.
    pub(crate) path: PathBuf,
    /// The directory's health: in service or failed, and the room on its disk.
    pub(crate) health: DirectoryHealth,
    /// Its logs.
    pub(crate) logs: Arc<DirectoryLogs>,
}

impl Directory {
    /// The directory of `logs`.
    pub(crate) fn of(logs: &Arc<DirectoryLogs>) -> Directory {
        let directory = logs.directory();
        Directory { path: directory.path().to_owned(), health: directory.health().clone(), logs: logs.clone() }
    }
}
