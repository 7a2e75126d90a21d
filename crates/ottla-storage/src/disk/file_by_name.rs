//! [`FileByName`]: a file that is opened anew for each operation.
//!
//! A flush of a thousand logs lists several thousand files. If one syncfs makes them all durable, none of them needs a descriptor.
//!
//! A sync on a new descriptor may miss a write error (`segment/read_back.rs`), so the file is read back after it.

use std::fmt;
use std::io::IoSlice;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use crate::disk::{Cause, Disk, Error, File, FileId, Map, Open, Result, retry_read};

/// Returns true if a file that was just synced has the bytes that were written to it.
type ReadBack = Box<dyn Fn(&dyn File) -> Result<bool> + Send + Sync>;

/// A file that holds no descriptor between operations. Syncing it succeeds if it no longer exists, because nothing is left to sync.
pub(crate) struct FileByName {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    read_back: ReadBack,
}

impl FileByName {
    /// Refers to the file at `path` without opening it. For an index, whose readers compare it with the batches, and
    /// for a caller that reads the file back itself.
    pub(crate) fn open_when_used(disk: Arc<dyn Disk>, path: PathBuf) -> Arc<dyn File> {
        FileByName::with_read_back(disk, path, |_| Ok(true))
    }

    /// Refers to a small file that was written as a whole, and does not begin with zeros unless that write was lost.
    pub(crate) fn written_whole(disk: Arc<dyn Disk>, path: PathBuf) -> Arc<dyn File> {
        FileByName::with_read_back(disk, path, |file| {
            let mut start = [0; 16];
            let len = retry_read(|| file.read_at(&mut start, 0))?;
            Ok(len == 0 || start != [0; 16])
        })
    }

    /// Refers to a file whose sync fails unless `read_back` then returns true.
    pub(crate) fn with_read_back(
        disk: Arc<dyn Disk>,
        path: PathBuf,
        read_back: impl Fn(&dyn File) -> Result<bool> + Send + Sync + 'static,
    ) -> Arc<dyn File> {
        Arc::new(FileByName { disk, path, read_back: Box::new(read_back) })
    }

    fn open(&self) -> Result<Arc<dyn File>> {
        self.disk.open(&self.path, Open::Write)
    }
}

impl File for FileByName {
    fn id(&self) -> Result<FileId> {
        Ok(self.disk.stat(&self.path)?.id)
    }

    fn len(&self) -> Result<u64> {
        self.open()?.len()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<usize> {
        self.open()?.read_at(buffer, position)
    }

    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> Result<()> {
        self.open()?.read_exact_at(buffer, position)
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

    fn sync_data(&self) -> Result<()> {
        let file = match self.open() {
            Err(error) if error.is_not_found() => return Ok(()),
            file => file?,
        };
        file.sync_data()?;
        if (self.read_back)(&*file)? { Ok(()) } else { Err(Error::new("read back", &self.path, Cause::Corrupt)) }
    }

    fn start_write_back(&self, bytes: Range<u64>) -> Result<()> {
        self.open()?.start_write_back(bytes)
    }

    fn map(&self, len: u64) -> Result<Option<Map>> {
        self.open()?.map(len)
    }
}

impl fmt::Debug for FileByName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FileByName({})", self.path.display())
    }
}
