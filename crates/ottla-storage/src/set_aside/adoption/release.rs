//! Deletes an adopted stray once a replica has each of its batches on disk. Neither retention nor compaction excuses a
//! missing one.

use super::{STEP_BYTES, StraySource};
use crate::directory::removal::put_back_files;
use crate::directory::stray_listing::is_cut_file;
use crate::error::{Error, Result};
use crate::formats::loss_marker::LossState;
use crate::formats::survey::Survey;
use crate::set_aside::cut_files;
use crate::set_aside::verify::Lookup;
use crate::{EvictedRecords, LogReader, Replacement, StrayDeletion, Verification, delete_stray};

impl StraySource {
    /// Compares some more batches with `log`, and deletes the stray after the last one. `is_complete` is false while
    /// the log is catching up. Errors: those of [`LogReader::read`].
    pub fn release(
        &mut self,
        log: &LogReader,
        evicted: Option<&dyn EvictedRecords>,
        is_complete: bool,
    ) -> Result<Verification> {
        let replacement =
            Replacement { log, evicted, durable_offset: log.durable_offset(), is_complete, is_compacted: false };
        let mut lookup = Lookup::new(replacement);
        let began_at = self.content().bytes;
        while let Some((header, _)) = self.peek()? {
            if self.content().bytes >= began_at + STEP_BYTES {
                return Ok(Verification::Unfinished);
            }
            if replacement.may_get(header.last_offset()) {
                let has_advanced = self.content().bytes > began_at;
                return Ok(if has_advanced { Verification::Unfinished } else { Verification::Waiting });
            }
            match lookup.crc_at(header.base_offset) {
                Ok(crc) if crc == Some(header.crc) => self.consume(),
                Ok(_) => return Ok(Verification::Kept),
                Err(Error::OffsetOutOfRange { .. }) => return Ok(Verification::Waiting),
                Err(error) => return Err(error),
            }
        }
        // A `.cut` file belongs to its log, which may append to it, and lets it expire.
        if self.content().skipped_bytes > 0 || is_cut_file(&self.path) {
            return Ok(Verification::Kept);
        }
        if !put_back_files(&*self.disk, &self.path)?.is_empty() {
            return Ok(Verification::Kept);
        }
        // The missing files may yet turn up, and they fit only here.
        if Survey::read(&*self.disk, &self.path)?.losses.iter().any(|loss| loss.state != LossState::Acknowledged) {
            return Ok(Verification::Kept);
        }
        cut_files::copy_all(&*self.disk, &self.path, log.shared.segments.load_full()[0].directory())?;
        delete_stray(&*self.disk, &self.path, StrayDeletion::VerifiedCopy)?;
        Ok(Verification::Deleted)
    }
}
