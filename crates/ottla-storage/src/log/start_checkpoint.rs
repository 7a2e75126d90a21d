//! The log's knowledge of its entry in `log-start-offset-checkpoint`, which its owner writes.
//!
//! A truncation or a recovery can leave the log start below that entry. The next start would then take records that are appended there for
//! deleted ones, so the owner appends none until it has written the lower offset.

use ottla_base::Offset;

use super::Log;

impl Log {
    /// The highest log start that the next start may find in the checkpoint.
    pub fn checkpointed_log_start_max(&self) -> Offset {
        self.checkpointed_log_start_max
    }

    /// True if the checkpoint may have a higher log start than the log.
    pub fn has_stale_log_start(&self) -> bool {
        self.checkpointed_log_start_max > self.log_start_offset()
    }

    /// Notes that `offset` is about to be written to the checkpoint.
    pub fn begin_log_start_checkpoint(&mut self, offset: Offset) {
        self.checkpointed_log_start_max = self.checkpointed_log_start_max.max(offset);
    }

    /// Notes that the checkpoint durably has `offset`.
    pub fn on_log_start_checkpointed(&mut self, offset: Offset) {
        self.checkpointed_log_start_max = offset;
    }
}
