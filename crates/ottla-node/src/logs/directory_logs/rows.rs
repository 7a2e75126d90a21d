//! Gathers the rows of the manifest from the open replicas.

use std::sync::Arc;

use ottla_base::Offset;
use ottla_replica::{Partition, Replicas};
use ottla_storage::manifest::{Notes, Row, Rows};
use ottla_storage::{EpochJump, ReplaceError};

use super::DirectoryLogs;

/// Whether a checkpoint takes the high watermarks too. They move without a sync, and so have an interval of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HighWatermarks {
    Current,
    Unchanged,
}

impl DirectoryLogs {
    /// Writes the manifest if any row has changed, and notifies the replicas. Returns those whose log start offset has moved.
    pub(crate) fn checkpoint(
        &self,
        replicas: &Replicas,
        high_watermarks: HighWatermarks,
    ) -> Result<Vec<Arc<Partition>>, ReplaceError> {
        let mut gathered = Vec::new();
        self.checkpoints.replace(|saved| {
            let mut rows = Rows::new();
            for replica in self.partitions(replicas) {
                let point = replica.recovery_point();
                let start = replica.log_start_to_checkpoint();

                let mut row = self.row_of(&replica, saved, high_watermarks);
                row.recovery_point = Some(point.offset);
                row.log_start = Some(start);
                rows.insert(replica.topic_partition().clone(), row);
                gathered.push((replica, point, start));
            }
            rows
        })?;

        let mut moved = Vec::new();
        for (replica, point, start) in gathered {
            match replica.on_checkpointed(point) {
                Ok(()) | Err(ottla_replica::Error::Deleted) => {}
                Err(error) => tracing::error!(
                    code = "checkpoint-write-failed",
                    partition = %replica.topic_partition(),
                    %error,
                    "failed to advance the recovery point; the next startup may take longer"
                ),
            }
            if replica.on_log_start_checkpointed(start) {
                moved.push(replica);
            }
        }
        Ok(moved)
    }

    /// The `saved` row of `replica`, with all that the replica need not be notified of brought up to date.
    fn row_of(&self, replica: &Partition, saved: &Rows, high_watermarks: HighWatermarks) -> Row {
        let name = replica.topic_partition();
        let is_own = |row: &&Row| row.topic_id.is_none_or(|id| id == replica.topic_id());
        let mut row = saved.get(name).filter(is_own).cloned().unwrap_or_default();
        row.topic_id = Some(replica.topic_id());

        if high_watermarks == HighWatermarks::Current {
            row.high_watermark = Some(replica.high_watermark());
        }
        if *row.deleted_end.get_or_insert_default() != replica.log().first_segment_offset() {
            row.deleted_end = self.directory.read_deleted_end(name).or(row.deleted_end);
        }

        let is_empty = replica.log().log_end_offset() == Offset::ZERO;
        row.notes = Notes {
            losses: replica.losses(),
            epoch_jump: last_epoch_jump(replica, row.notes.epoch_jump),
            is_placeholder: is_empty && replica.with_log(|log| log.is_placeholder()),
            // The log has a marker for it by now.
            is_start_unconfirmed: false,
        };
        row
    }
}

/// Keeps `saved` once retention has passed it, because the log then knows only a later offset of that epoch.
fn last_epoch_jump(replica: &Partition, saved: Option<EpochJump>) -> Option<EpochJump> {
    let jump = replica.log().last_epoch_jump(replica.high_watermark())?;
    let is_passed = jump.offset <= replica.log().local_start().offset();
    saved
        .filter(|saved| is_passed && saved.offset < jump.offset && saved.leader_epoch <= jump.leader_epoch)
        .or(Some(jump))
}
