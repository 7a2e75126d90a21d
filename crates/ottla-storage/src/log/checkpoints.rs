//! [`Checkpoints`]: what the next start may find for a log in the checkpoints, which its owner writes.

use std::path::Path;

use ottla_base::Offset;

use crate::disk::{Disk, Result, atomic_write, remove_if_there};
use crate::formats::file_names::TRUNCATION;
use crate::formats::truncation_file::truncation_text;

#[derive(Debug)]
pub(super) struct Checkpoints {
    recovery_point_min: Offset,
    /// The offset in the file [`TRUNCATION`], if there is one.
    truncated_to: Option<Offset>,
    log_start_max: Offset,
}

impl Checkpoints {
    pub(super) fn new(recovery_point_min: Offset, truncated_to: Option<Offset>, log_start_max: Offset) -> Checkpoints {
        Checkpoints { recovery_point_min, truncated_to, log_start_max }
    }

    /// No recovery after a crash has a recovery point below this offset, unless it has none at all.
    pub(super) fn recovery_point_min(&self) -> Offset {
        self.recovery_point_min
    }

    /// Voids the checkpointed recovery point, which is at most `current`, durably, if it may be above `end`.
    pub(super) fn void_above(&mut self, disk: &dyn Disk, directory: &Path, end: Offset, current: Offset) -> Result<()> {
        self.recovery_point_min = self.recovery_point_min.min(end);
        let is_void_already = self.truncated_to.is_some_and(|truncated_to| truncated_to <= end);
        if end < current && !is_void_already {
            atomic_write(disk, &directory.join(TRUNCATION), truncation_text(end).as_bytes())?;
            self.truncated_to = Some(end);
        }
        Ok(())
    }

    pub(super) fn on_recovery_point_written(&mut self, disk: &dyn Disk, directory: &Path, point: Offset) -> Result<()> {
        if self.truncated_to.is_some() {
            // If a crash brings the file back, recovery only reads more than it must.
            remove_if_there(disk, &directory.join(TRUNCATION))?;
            self.truncated_to = None;
        }
        self.recovery_point_min = point;
        Ok(())
    }

    /// A truncation or a recovery can leave the log start below this. The next start would then take records that are
    /// appended there for deleted ones, so the owner appends none until it has written the lower offset.
    pub(super) fn log_start_max(&self) -> Offset {
        self.log_start_max
    }

    pub(super) fn set_log_start_max(&mut self, offset: Offset) {
        self.log_start_max = offset;
    }
}
