//! [`RestoreState`]: the progress of a restore.

use ottla_admin::backup::RestoreProgress;

use crate::messages::Download;

/// This broker's knowledge of the last restore.
#[derive(Default)]
pub(crate) struct RestoreState {
    pub(crate) download: Download,
    /// That of all brokers, on the coordinator.
    pub(crate) progress: RestoreProgress,
}
