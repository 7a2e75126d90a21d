//! [`SetAside`]: acknowledged records that a truncation has taken out of a log, in a stray directory beside it.
//!
//! | file | content |
//! |---|---|
//! | `<offset>.log` | a segment, or its end from that offset on |
//! | `partition.metadata` | the topic id |
//! | `reason` | one line for the operator |
//! | `unverified` | the replica's high watermark, as text; without this file only an operator deletes anything |
//!
//! `log/preserve.rs` writes the directory, and `verify.rs` deletes the files whose records are in the log again.
//! `cut_files.rs` keeps the records that were not known to be acknowledged.
//! `replicas.rs` sets whole replicas aside, and `adoption/` makes a log of any of these again.
//! `retired/` holds a reassigned replica until a remaining one is verified.

mod adoption;
pub(crate) mod cut_files;
mod replicas;
mod retired;
mod verify;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Offset;

use crate::disk::{self, Disk, File, Open};
use crate::error::Result;
use crate::formats::batch_search::find_whole_batch;
use crate::formats::batch_walk::{BatchWalk, LocatedBatch, SCAN_CHUNK};
use crate::formats::file_names::{self, LOG};
use crate::formats::stray_notes::{UNVERIFIED, awaits_bucket};

pub use adoption::{Staging, StrayContent, StraySource};
pub use replicas::{StrayDeletion, StrayReason, delete_stray};
pub use retired::{Coverage, Inventory, RetiredCursor, RetiredReplica, Retirement};
pub use verify::{EvictedRecords, Replacement, Verification};

/// A directory of set-aside records, and the progress of their comparison with the log.
#[derive(Clone, Debug)]
pub struct SetAside {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// The records below this offset were acknowledged.
    high_watermark: Offset,
    cursor: verify::Cursor,
}

impl SetAside {
    pub(crate) fn new(disk: Arc<dyn Disk>, path: PathBuf, high_watermark: Offset) -> SetAside {
        SetAside { disk, path, high_watermark, cursor: verify::Cursor::default() }
    }

    /// Opens the stray directory at `path`. `None` if it is left to the operator. Errors: `Disk`.
    pub fn open(disk: &Arc<dyn Disk>, path: &Path) -> Result<Option<SetAside>> {
        let bytes = disk::read_file(&**disk, &path.join(UNVERIFIED), 32)?;
        let high_watermark = bytes.and_then(|bytes| str::from_utf8(&bytes).ok()?.strip_suffix('\n')?.parse().ok());
        Ok(high_watermark.map(|offset| SetAside::new(disk.clone(), path.to_owned(), Offset(offset))))
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// True if the records are yet to be compared with the bucket. Blocks.
    pub fn awaits_bucket(&self) -> bool {
        awaits_bucket(&*self.disk, &self.path)
    }

    /// About `bytes_max` bytes of intact batches from `from` on. Blocks. Errors: `Disk`.
    pub fn read(&self, from: Offset, bytes_max: usize) -> Result<Bytes> {
        let mut bytes = Vec::new();
        if let Some(base_offset) = self.files()?.into_iter().rfind(|base_offset| *base_offset <= from) {
            let mut batches = self.batches(base_offset, 0)?;
            while bytes.len() < bytes_max
                && let Some(batch) = batches.next()?
            {
                if batch.header.last_offset() >= from {
                    bytes.extend_from_slice(batches.walk.read(&batch)?);
                }
            }
        }
        Ok(bytes.into())
    }

    /// The offsets in the names of the files with records, ascending.
    fn files(&self) -> Result<Vec<Offset>> {
        Ok(self.disk.list(&self.path)?.iter().filter_map(|entry| file_names::offset_of(&entry.name, LOG)).collect())
    }

    fn batches(&self, base_offset: Offset, position: u64) -> Result<IntactBatches> {
        IntactBatches::open(&*self.disk, &file_names::path(&self.path, base_offset, LOG), base_offset, position)
    }
}

/// The batches of a file that have a valid CRC, whatever lies between them.
struct IntactBatches {
    file: Arc<dyn File>,
    len: u64,
    base_offset: Offset,
    walk: BatchWalk,
}

impl IntactBatches {
    fn open(disk: &dyn Disk, path: &Path, base_offset: Offset, position: u64) -> Result<IntactBatches> {
        let file = disk.open(path, Open::Read)?;
        let len = file.len()?;
        Ok(IntactBatches { walk: BatchWalk::new(file.clone(), position, len, SCAN_CHUNK), file, len, base_offset })
    }

    fn next(&mut self) -> Result<Option<LocatedBatch>> {
        loop {
            let position = self.walk.position();
            match self.walk.next()? {
                None => return Ok(None),
                Some(Ok(batch)) if self.walk.has_valid_crc(&batch)? => return Ok(Some(batch)),
                Some(_) => {}
            }
            let next = find_whole_batch(&*self.file, position + 1..self.len, self.base_offset)?;
            self.walk = BatchWalk::new(self.file.clone(), next.unwrap_or(self.len), self.len, SCAN_CHUNK);
        }
    }
}
