//! The proof that a sync of a segment has reached the disk.
//!
//! Linux keeps a write-back error in the file's inode. Once the file is closed, it may evict the inode with the error
//! and the pages, and a sync on a new descriptor succeeds. So a sync counts only for the bytes that were written since
//! the segment's descriptor was opened. Older ones are read back after it: if the error is gone, they come from the
//! disk. A sync of the file system needs none of this, because its descriptor is never closed.
//!
//! ```text
//!   |======= synced =======|====== read back ======|====== the descriptor reports errors ======|
//!                      synced_len             opened_at_len
//! ```

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Segment;
use crate::LogEnvironment;
use crate::disk::{self, Cause, Disk, File, Open};
use crate::formats::batch_walk::{BatchWalk, SCAN_CHUNK};
use crate::formats::file_names::LOG;

impl Segment {
    /// Makes the published bytes durable.
    pub(crate) fn sync(self: &Arc<Segment>, environment: &LogEnvironment) -> disk::Result<()> {
        let len = self.published().size;
        let file = self.file(&*environment.disk, &environment.segment_cache)?;
        self.sync_through(&*file)?;
        self.check_presence(environment, Some(&file))?;
        self.confirm_sync(&*environment.disk, len)
    }

    /// Syncs `file`, which is the segment's. A descriptor reports an error to only one of the threads that share it,
    /// so they take turns, and the error is kept for the others.
    pub(super) fn sync_through(&self, file: &dyn File) -> disk::Result<()> {
        let mut sync_error = self.sync_error.lock();
        if let Some(error) = sync_error.as_deref() {
            return Err(error.clone());
        }
        file.sync_data().inspect_err(|error| *sync_error = Some(Box::new(error.clone())))
    }

    /// The open file without its buffer, if all unsynced bytes were written through it.
    pub(super) fn sole_writer(&self) -> Option<Arc<dyn File>> {
        let handles = self.handles.lock();
        let is_sole = handles.opened_at_len <= self.synced_len.load(Ordering::SeqCst);
        handles.file.as_ref().filter(|_| is_sole).map(|file| file.unbuffered.clone())
    }

    /// Confirms a successful sync that began when the segment had `len` bytes. Errors: [`Cause::Corrupt`] if a write
    /// was lost, and those of a read.
    pub(crate) fn confirm_sync(&self, disk: &dyn Disk, len: u64) -> disk::Result<()> {
        let bytes = self.unwatched(len);
        if !bytes.is_empty() {
            let read_back = self.read_back(disk, bytes.clone());
            // A truncation or a compaction may have changed the file meanwhile. Both come after a sync of their own.
            if self.synced_len.load(Ordering::SeqCst) < bytes.end {
                read_back?;
            }
        }
        self.on_synced(len);
        Ok(())
    }

    /// True if the file was closed with bytes that are still not synced.
    pub(crate) fn needs_read_back(&self) -> bool {
        !self.unwatched(self.published().size).is_empty()
    }

    /// Notes that the first `len` bytes are known to be on disk.
    pub(crate) fn on_synced(&self, len: u64) {
        self.synced_len.fetch_max(len, Ordering::SeqCst);
    }

    /// Notes that recovery is about to write the batches from `position` on again.
    pub(crate) fn before_rewrite(&self, position: u64) {
        self.set_dirty(true);
        self.synced_len.store(position, Ordering::SeqCst);
        self.handles.lock().opened_at_len = position;
    }

    /// The unsynced bytes below `len` whose write error no descriptor would report.
    fn unwatched(&self, len: u64) -> Range<u64> {
        let handles = self.handles.lock();
        let end = if handles.file.is_some() { handles.opened_at_len.min(len) } else { len };
        self.synced_len.load(Ordering::SeqCst)..end
    }

    fn read_back(&self, disk: &dyn Disk, bytes: Range<u64>) -> disk::Result<()> {
        let path = self.path(LOG);
        let is_intact = match disk.open(&path, Open::Read) {
            // The segment was deleted.
            Err(error) if error.is_not_found() => true,
            file => has_intact_batches(file?, bytes)?,
        };
        if is_intact { Ok(()) } else { Err(disk::Error::new("read back", &path, Cause::Corrupt)) }
    }
}

fn has_intact_batches(file: Arc<dyn File>, bytes: Range<u64>) -> disk::Result<bool> {
    let mut walk = BatchWalk::new(file, bytes.start, bytes.end, SCAN_CHUNK);
    while let Some(found) = walk.next()? {
        match found {
            Ok(batch) if walk.has_valid_crc(&batch)? => {}
            _ => return Ok(false),
        }
    }
    Ok(true)
}
