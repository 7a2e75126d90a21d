//! The steps of a start that keep a node from acting on older metadata than it has had.

use std::time::Duration;

use anyhow::bail;
use ottla_metadata::{HistoryPosition, Relation, RestoreCluster};
use ottla_net::timer;
use ottla_peer::ROLLBACK_REMEDY;
use ottla_settings::BrokerSettings;
use ottla_storage::LogDirectory;

use super::{MULTI_NODE_LEVEL, Quorum};
use crate::lifecycle::NodeContext;

/// The interval at which a node that waits checks whether its own controller has been elected.
const ELECTION_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The file that says that the quorum has yet to learn of a restore.
const RESTORED_FILE: &str = ".restored";

/// Keeps `--restored` for the next start, in case this one does not reach the quorum. Blocks.
pub(crate) fn note_restore(settings: &BrokerSettings, directory: &LogDirectory) -> anyhow::Result<()> {
    if settings.node.restored_from_backup {
        directory.replace_file(RESTORED_FILE, b"\n")?;
    }
    Ok(())
}

impl Quorum {
    /// Waits until the metadata has reached this node's stored position. Errors: it never will.
    pub(crate) async fn reach_stored_position(&self) -> anyhow::Result<()> {
        let Some(stored) = &self.stored_position else { return Ok(()) };
        let mut images = self.images();
        loop {
            let image = images.borrow_and_update().clone();
            let relation = image.relation_of(stored);
            if relation.is_acceptable() {
                return Ok(());
            }

            if !self.may_catch_up(stored, relation) {
                let remedy = if image.metadata_level() < MULTI_NODE_LEVEL {
                    "put the newest __cluster_metadata-0 back or, if it is lost, run `ottla quorum recover`; for a new cluster, \
                     empty the log directories of their hidden files too"
                } else {
                    ROLLBACK_REMEDY
                };
                bail!(
                    "the metadata lacks changes that this node has seen, as after a restore from an older copy: {remedy}"
                );
            }

            if let Ok(changed) = timer::timeout(ELECTION_CHECK_INTERVAL, images.changed()).await {
                changed?;
            }
        }
    }

    fn may_catch_up(&self, stored: &HistoryPosition, relation: Relation) -> bool {
        match &self.controller {
            Some(own) if own.is_active() => relation == Relation::Ahead && !own.conflicts_with(stored),
            // It has to stay up to learn of a recovery. Meanwhile the active controller rejects it, and says why.
            Some(_) => true,
            None => relation == Relation::Ahead,
        }
    }

    /// Returns true if the metadata may lack changes that this node had applied before its start.
    pub(crate) fn has_missed_recovery(&self) -> bool {
        self.stored_position.as_ref().is_some_and(|stored| !self.image().includes(stored))
    }

    /// Pauses deletion and skips ids if the operator says that all disks were restored, which no node can detect.
    pub(crate) async fn report_restore(&self, context: &NodeContext, directory: &LogDirectory) -> anyhow::Result<()> {
        let mark = directory.path().join(RESTORED_FILE);
        if directory.disk().entry(&mark)?.is_none() {
            return Ok(());
        }

        self.submit(RestoreCluster { now: context.environment.clock.wall() }).await?;
        directory.disk().remove_file(&mark)?;
        directory.sync_names()?;
        tracing::warn!(
            code = "restored-from-backup",
            "paused deletion after a restore: run `ottla cluster resume-deletion`, and leave out --restored at the next start"
        );
        Ok(())
    }
}
