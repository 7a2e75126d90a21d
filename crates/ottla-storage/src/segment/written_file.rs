//! [`WrittenFile`]: a segment's file in the form in which it is synced. The sync succeeds only if no write was lost
//! (`read_back.rs`), and if the next start would find the bytes (`presence.rs`).

use std::fmt;
use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;

use super::Segment;
use crate::LogEnvironment;
use crate::disk::{File, FileId, Map, Open, Result};
use crate::formats::file_names::LOG;

/// The file of a segment, with the bytes that it has now.
pub(crate) struct WrittenFile {
    environment: Arc<LogEnvironment>,
    segment: Arc<Segment>,
    len: u64,
    /// The descriptor through which all unsynced bytes were written, if there is one.
    writer: Option<Arc<dyn File>>,
}

impl WrittenFile {
    /// Does no I/O.
    pub(crate) fn of(environment: &Arc<LogEnvironment>, segment: &Arc<Segment>) -> Arc<dyn File> {
        WrittenFile::up_to(environment, segment, segment.published().size)
    }

    /// The file for a sync that needs only the batches below the position `len`. Later ones may stay in the buffer.
    pub(crate) fn up_to(environment: &Arc<LogEnvironment>, segment: &Arc<Segment>, len: u64) -> Arc<dyn File> {
        let writer = segment.sole_writer();
        Arc::new(WrittenFile { environment: environment.clone(), segment: segment.clone(), len, writer })
    }

    /// Prefers the segment's own descriptor: a new one misses an error that another program's sync has seen.
    fn open(&self) -> Result<Arc<dyn File>> {
        match self.writer.clone().or_else(|| self.segment.open_file()) {
            Some(file) => Ok(file),
            None => self.environment.disk.open(&self.segment.path(LOG), Open::Write),
        }
    }
}

impl File for WrittenFile {
    /// Fails unless the file is in its place, so that a sync of the file system does not count for it.
    fn id(&self) -> Result<FileId> {
        self.segment.locate(&*self.environment.disk, self.writer.as_ref())
    }

    fn drain(&self) -> Result<()> {
        self.segment.buffer.drain_below(self.len)
    }

    fn sync_data(&self) -> Result<()> {
        self.drain()?;
        let file = match self.open() {
            Err(error) if error.is_not_found() => {
                self.segment.check_presence(&self.environment, None)?;
                return if self.segment.is_file_expected() { Err(error) } else { Ok(()) };
            }
            file => file?,
        };
        self.segment.sync_through(&*file)?;
        self.segment.check_presence(&self.environment, Some(&file))?;
        if self.writer.is_some() {
            self.segment.on_synced(self.len);
            return Ok(());
        }
        let confirmed = self.segment.confirm_sync(&*self.environment.disk, self.len);
        // The name of a released file may belong to another log by now.
        if self.segment.is_file_expected() { confirmed } else { Ok(()) }
    }

    fn len(&self) -> Result<u64> {
        self.open()?.len()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<usize> {
        self.segment.buffer.read_at(&*self.open()?, buffer, position)
    }

    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> Result<()> {
        self.segment.buffer.read_exact_at(&*self.open()?, buffer, position)
    }

    fn write_all_at(&self, slices: &[IoSlice<'_>], position: u64) -> Result<()> {
        self.open()?.write_all_at(slices, position)
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.open()?.set_len(len)
    }

    fn allocate(&self, bytes: Range<u64>) -> Result<()> {
        self.open()?.allocate(bytes)
    }

    fn start_write_back(&self, bytes: Range<u64>) -> Result<()> {
        self.open()?.start_write_back(bytes)
    }

    fn map(&self, len: u64) -> Result<Option<Map>> {
        self.open()?.map(len)
    }
}

impl fmt::Debug for WrittenFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WrittenFile({})", self.segment.path(LOG).display())
    }
}
