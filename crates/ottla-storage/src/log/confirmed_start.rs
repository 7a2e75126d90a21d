//! The *confirmed* log start offset: the part of the log start offset that was decided for this very log.
//!
//! The two differ only if the offset comes from Kafka's checkpoint file alone, which may be another log's.
//! The records between them are hidden, but their segments stay and followers are
//! not told to delete them, until a client, a leader or retention passes them.

use ottla_base::Offset;

use super::Log;
use crate::LogReader;
use crate::error::Result;
use crate::formats::marker::Marker;

impl LogReader {
    /// The offset below which segments may be deleted, here and on other replicas. At most the log start offset.
    pub fn confirmed_log_start(&self) -> Offset {
        let (start, confirmed) = (self.log_start_offset(), self.shared.confirmed_start_max.get());
        if start <= confirmed {
            return start;
        }
        confirmed.max(self.shared.segments.load()[0].base_offset()).min(start)
    }
}

impl Log {
    /// Notes a decision to delete the records below `offset`. Returns true if it confirms records that were only hidden.
    pub(crate) fn confirm_log_start(&mut self, offset: Offset) -> Result<bool> {
        if offset <= self.shared.confirmed_start_max.get() {
            return Ok(false);
        }
        if offset < self.log_start_offset() {
            self.shared.confirmed_start_max.set(offset);
            return Ok(true);
        }
        Marker::remove_all(self.disk(), &self.directory, |marker| matches!(marker, Marker::UnconfirmedStart(_)))?;
        self.dirty_files.mark_folder();
        self.shared.confirmed_start_max.set(Offset::MAX);
        Ok(true)
    }
}
