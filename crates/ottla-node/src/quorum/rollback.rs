//! The steps of a start that keep a node from acting on older metadata than it has had.

use std::time::Duration;

use anyhow::bail;
use ottla_metadata::{AlterConfigs, HistoryPosition, Relation, RestoreCluster};
use ottla_net::timer;
use ottla_peer::ROLLBACK_REMEDY;
use ottla_settings::BrokerSettings;
use ottla_storage::LogDirectory;
use ottla_storage::disk::read_file;

use super::{Quorum, witness};
use crate::context::{MULTI_NODE_LEVEL, NodeContext};

/// The interval at which a node that waits checks whether its own controller has been elected.
const ELECTION_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The file that says that the quorum has yet to learn of a restore. If the operator has not declared that, the file has the
/// position before it, as JSON.
const RESTORED_FILE: &str = "restored";

const RESTORED_BYTES_MAX: u64 = 1 << 20;

/// Keeps `--restored`, or the evidence of a restore, for the next start, in case this one does not reach the quorum. Blocks.
pub(crate) fn note_restore(settings: &BrokerSettings, directory: &LogDirectory) -> anyhow::Result<()> {
    if settings.node.restored_from_backup {
        directory.replace_file(RESTORED_FILE, b"\n")?;
    } else if let Some(position) = witness::overwritten_position(directory)?
        && directory.disk().entry(&directory.path().join(RESTORED_FILE))?.is_none()
    {
        directory.replace_file(RESTORED_FILE, &serde_json::to_vec(&position)?)?;
    }
    Ok(())
}

/// True from a start with `--restored` until the quorum has learnt of it. Blocks.
pub(super) fn is_declared_restore(directory: &LogDirectory) -> anyhow::Result<bool> {
    let content = read_file(&**directory.disk(), &directory.path().join(RESTORED_FILE), RESTORED_BYTES_MAX)?;
    Ok(content.is_some_and(|content| content.trim_ascii().is_empty()))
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
                    "put the newest __cluster_metadata-0 back or, if it is lost, run `ottla quorum recover`"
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

    /// Pauses deletion and skips ids if all disks were restored.
    pub(crate) async fn report_restore(&self, context: &NodeContext, directory: &LogDirectory) -> anyhow::Result<()> {
        let mark = directory.path().join(RESTORED_FILE);
        let Some(content) = read_file(&**directory.disk(), &mark, RESTORED_BYTES_MAX)? else { return Ok(()) };

        let is_rolled_back = match serde_json::from_slice(&content) {
            Ok(before) => self.has_lost(&before).await?,
            Err(_) => true,
        };
        if is_rolled_back {
            self.submit(RestoreCluster { now: context.environment.clock.wall() }).await?;
            tracing::warn!(
                code = "restored-from-backup",
                "paused deletion after a restore: run `ottla cluster resume-deletion`, and do not pass --restored at the next start"
            );
        }

        directory.disk().remove_file(&mark)?;
        Ok(directory.sync_names()?)
    }

    /// True if the quorum has gone back from `position` too, and not only this node.
    async fn has_lost(&self, position: &HistoryPosition) -> anyhow::Result<bool> {
        let newest = self.submit(AlterConfigs { resources: Vec::new(), validate_only: false }).await?.metadata_offset;
        let image = self.images().wait_for(|image| image.metadata_offset >= newest).await?.clone();
        Ok(!image.relation_of(position).is_acceptable())
    }
}
