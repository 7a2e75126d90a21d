//! [`StagedSegment`]: a compacted segment that is being written. Its files end with `.staged`, and no reader knows it before the swap.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use ottla_base::{Offset, Timestamp};
use ottla_records::Batch;

use crate::clean::is_older;
use crate::disk::{self, Cause, Open, file_len, remove_if_there};
use crate::error::{Error, Result};
use crate::formats::file_names;
use crate::formats::file_names::{LOG, OF_SEGMENT, STAGED, TXN_INDEX};
use crate::formats::marker::CompactionMarker;
use crate::segment::{Published, Segment};
use crate::{AbortedTxn, FileToken, LogConfig, LogEnvironment};

/// The segment that is to replace one or more consecutive segments.
#[derive(Debug)]
pub(super) struct StagedSegment {
    environment: Arc<LogEnvironment>,
    directory: Arc<Path>,
    config: LogConfig,
    segment: Arc<Segment>,
    replaced: Vec<Arc<Segment>>,
    /// The batches that were added and are not written yet.
    unwritten: Vec<u8>,
    /// The timestamp of the first batch that has one.
    first_timestamp: Option<Timestamp>,
    /// The number of records that were added, without control records.
    records: u64,
    is_sealed: bool,
}

impl StagedSegment {
    pub(super) fn create(
        environment: &Arc<LogEnvironment>,
        token: &FileToken,
        config: &LogConfig,
        base_offset: Offset,
    ) -> Result<StagedSegment> {
        let directory = token.directory();
        Ok(StagedSegment {
            segment: Arc::new(Segment::create_named(&*environment.disk, directory.clone(), base_offset, STAGED)?),
            environment: environment.clone(),
            directory: directory.clone(),
            config: config.clone(),
            replaced: Vec::new(),
            unwritten: Vec::new(),
            first_timestamp: None,
            records: 0,
            is_sealed: false,
        })
    }

    pub(super) fn segment(&self) -> &Arc<Segment> {
        &self.segment
    }

    /// The segments whose records were copied, oldest first.
    pub(super) fn replaced(&self) -> &[Arc<Segment>] {
        &self.replaced
    }

    /// The bytes of the batches that were added.
    pub(super) fn size(&self) -> u64 {
        self.segment.published().size + self.unwritten.len() as u64
    }

    pub(super) fn marker(&self) -> CompactionMarker {
        let offsets = self.segment.base_offset()..self.segment.published().end_offset;
        CompactionMarker { offsets, size: self.size(), records: self.records }
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    /// True if the records of `next` may follow `batch` in this segment.
    pub(super) fn has_room_for(&self, batch: &Batch, next: &Arc<Segment>) -> Result<bool> {
        let Published { end_offset, size } = next.published();
        // Without some slack, a full segment would not fit behind anything, however little stays of both.
        let size_max = (u64::from(self.config.segment_bytes) * 17 / 16).min(i32::MAX as u64);
        let fits = self.size() + batch.size_in_bytes() as u64 + size <= size_max
            && end_offset - self.segment.base_offset() <= i64::from(i32::MAX);
        let Some(retention_ms) = self.config.retention_ms.filter(|_| fits && self.config.delete_old_segments) else {
            return Ok(fits);
        };
        // Retention goes by a segment's newest record: old records that were joined with new ones again and again would never expire.
        let first = self.first_timestamp.unwrap_or(batch.header().max_timestamp);
        let newest = next.largest_timestamp(&self.environment)?;
        Ok(newest.is_none_or(|(newest, _)| !is_older(first, newest, retention_ms / 8)))
    }

    /// Adds `batch`, which belongs to the transaction `aborted`, if that is given.
    pub(super) fn add(&mut self, batch: &Batch, aborted: Option<AbortedTxn>) -> Result<()> {
        let (disk, header) = (&*self.environment.disk, batch.header());
        if header.base_offset < self.segment.published().end_offset {
            return Err(Error::CorruptBatch { offset: header.base_offset });
        }
        // A batch can grow, by its delete horizon or by a weaker compression.
        if u32::try_from(self.size() + batch.size_in_bytes() as u64).is_err() {
            return Err(Error::LargerThanSegment {
                size: batch.size_in_bytes(),
                segment_bytes: self.config.segment_bytes,
            });
        }
        if let Some(aborted) = aborted.filter(|_| header.attributes.is_control()) {
            self.segment.index_aborted(disk, aborted)?;
        }
        self.segment.index_batch(disk, &self.config, self.size(), header);
        self.first_timestamp = self.first_timestamp.or(Some(header.max_record_timestamp()).filter(|time| time.0 >= 0));
        self.unwritten.extend_from_slice(&batch.bytes());
        if !header.attributes.is_control() {
            self.records += u64::from(header.record_count.unsigned_abs());
        }
        Ok(())
    }

    /// Writes the batches that were added, which are all that stay below `end_offset`. Returns the number of bytes.
    pub(super) fn write(&mut self, end_offset: Offset) -> Result<u64> {
        let (disk, cache) = (&*self.environment.disk, &self.environment.segment_cache);
        let bytes = self.segment.published().size..self.size();
        if !bytes.is_empty() {
            self.segment.write(disk, cache, &[IoSlice::new(&self.unwritten)], None)?;
            // Dirty pages that pile up would all be written by the next sync for a producer.
            self.segment.file(disk, cache)?.start_write_back(bytes.clone())?;
        }
        self.unwritten.clear();
        self.segment.publish(Published { end_offset, size: bytes.end });
        Ok(bytes.end - bytes.start)
    }

    /// Notes that all records of `source` that stay were added.
    pub(super) fn take_place_of(&mut self, source: Arc<Segment>) {
        self.replaced.push(source);
    }

    /// Completes the indexes, and makes the content of all files durable.
    pub(super) fn seal(&mut self) -> Result<()> {
        let (disk, cache) = (&*self.environment.disk, &self.environment.segment_cache);
        // The swap overwrites the files of the first old segment, and removes none of them.
        if disk.entry(&self.replaced[0].path(TXN_INDEX))?.is_some() {
            disk.open(&self.segment.path(TXN_INDEX), Open::CreateIfMissing)?;
        }
        self.segment.write_indexes(disk, true)?;
        self.segment.release_allocation(disk, cache)?;
        self.segment.sync(&self.environment)?;
        self.segment.sync_indexes(disk)?;
        self.segment.set_dirty(false);
        self.is_sealed = true;
        Ok(())
    }

    /// Checks that the staged name still leads to a file of the right length. The swap goes by that name.
    pub(super) fn check_file(&self) -> disk::Result<()> {
        let path = self.segment.path(LOG);
        let is_complete = file_len(&*self.environment.disk, &path)? == Some(self.size());
        if is_complete { Ok(()) } else { Err(disk::Error::new("swap in", &path, Cause::Corrupt)) }
    }

    /// Removes the files that still have their staged names, if the disk allows it. Otherwise the next start does.
    pub(super) fn discard(&self) {
        for suffix in OF_SEGMENT {
            let path = file_names::path(&self.directory, self.segment.base_offset(), &[suffix, STAGED].concat());
            let _ = remove_if_there(&*self.environment.disk, &path);
        }
    }
}
