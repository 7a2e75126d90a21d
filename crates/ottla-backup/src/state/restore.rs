//! [`RestoreState`]: the progress of a restore.

use std::collections::BTreeMap;

use ottla_admin::backup::RestoreProgress;
use ottla_base::{DirectoryId, Uuid};
use tokio::sync::watch;

use crate::messages::Download;

/// This broker's knowledge of the last restore.
#[derive(Default)]
pub(crate) struct RestoreState {
    pub(crate) download: Download,
    /// The bytes that each of its log directories gets; empty until the point is read.
    pub(crate) demand: BTreeMap<DirectoryId, u64>,
    /// That of all brokers, on the coordinator.
    pub(crate) progress: RestoreProgress,
    /// The reason for which the restore of a new cluster has not begun yet.
    pub(crate) first_delay: Option<String>,
    /// The reason for which it cannot, and the node must stop.
    pub(crate) first_failure: watch::Sender<Option<String>>,
    /// The last restore that this coordinator has cancelled for lack of space.
    pub(crate) cancelled: Option<RestoreProgress>,
}

impl RestoreState {
    /// Begins this broker's download.
    pub(crate) fn begin(&mut self, restore_id: Uuid) {
        self.download = Download { restore_id, ..Download::default() };
        self.demand.clear();
    }
}
