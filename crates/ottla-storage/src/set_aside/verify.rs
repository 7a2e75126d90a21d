//! Compares set-aside records with the log, and deletes each file once the log has all its intact batches on disk.
//!
//! That goes on while the log is re-replicated, so the two together take about one segment more than the log did.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use ottla_base::{CollectMap as _, Offset};
use ottla_records::{Header, batches};

use super::{SetAside, StrayDeletion, cut_files, delete_stray};
use crate::disk::{atomic_write, remove_if_there};
use crate::error::{Error, Result};
use crate::formats::file_names::{self, LOG};
use crate::formats::stray_notes::{COPY_REASON, REASON, UNVERIFIED};
use crate::{Access, LogReader, Read, ReadRequest};

/// The bytes that one step compares.
const STEP_BYTES: usize = 1 << 20;

/// The log that has taken the place of set-aside records.
#[derive(Clone, Copy, Debug)]
pub struct Replacement<'a> {
    /// The log.
    pub log: &'a LogReader,
    /// The records before the log's start that were not deleted.
    pub evicted: Option<&'a dyn EvictedRecords>,
    /// The end of its records that are durable and have no gap.
    pub durable_offset: Offset,
    /// True if the log has every acknowledged record that it will get.
    pub is_complete: bool,
    /// True if compaction explains the batches that it lacks or has in another form.
    pub is_compacted: bool,
}

/// The records of a tiered partition that are only in the bucket.
pub trait EvictedRecords: fmt::Debug {
    /// The offset of the first one, or else the log's start.
    fn start(&self) -> Offset;

    /// Like [`LogReader::read`]; `None` if they are not at hand now, and no batches if the bucket has lost them.
    fn read(&self, request: ReadRequest) -> Option<Read>;
}

/// The outcome of a step of [`SetAside::verify`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// The next step can follow at once.
    Unfinished,
    /// The log does not have the next records yet.
    Waiting,
    /// The log has all records, and the directory is deleted.
    Deleted,
    /// The log lacks acknowledged records. Their files are left to the operator.
    Kept,
}

/// The place that the comparison has reached.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    /// Files below this offset are deleted, or kept for good.
    file: Offset,
    position: u64,
    /// The offset after the last batch. The CRC does not cover the base offset of the next one.
    next_offset: Offset,
}

impl Cursor {
    fn at(file: Offset) -> Cursor {
        Cursor { file, position: 0, next_offset: file }
    }
}

impl SetAside {
    /// Takes one step. The log's directory must not be moved or deleted meanwhile. Blocks. Errors: those of
    /// [`LogReader::read`]; the step can be retried.
    pub fn verify(&mut self, replacement: Replacement<'_>) -> Result<Verification> {
        if self.disk.entry(&self.path)?.is_none() {
            return Ok(Verification::Deleted);
        }
        if self.disk.entry(&self.path.join(UNVERIFIED))?.is_none() {
            return Ok(Verification::Kept);
        }
        let files = self.files()?;
        match files.iter().find(|file| **file >= self.cursor.file) {
            Some(file) => {
                if *file > self.cursor.file {
                    self.cursor = Cursor::at(*file);
                }
                self.verify_file(replacement)
            }
            None if files.is_empty() => self.delete().map(|()| Verification::Deleted),
            None => self.keep().map(|()| Verification::Kept),
        }
    }

    /// Leaves the directory to the operator, durably. Errors: `Disk`.
    pub fn keep(&self) -> Result<()> {
        // Only the copy of a move was no health problem so far.
        if self.disk.entry(&self.path.join(REASON))?.is_none() {
            atomic_write(&*self.disk, &self.path.join(REASON), COPY_REASON)?;
        }
        remove_if_there(&*self.disk, &self.path.join(UNVERIFIED))?;
        Ok(self.disk.sync_dir(&self.path)?)
    }

    fn verify_file(&mut self, replacement: Replacement<'_>) -> Result<Verification> {
        let step_end = self.cursor.position + STEP_BYTES as u64;
        let mut batches = self.batches(self.cursor.file, self.cursor.position)?;
        let mut lookup = Lookup::new(replacement);
        let unmatched = loop {
            let Some(batch) = batches.next()? else { break None };
            let Some(base_offset) = lookup.find(&batch.header, self.cursor.next_offset)? else { break Some(batch) };
            self.cursor.position = batch.end_position();
            self.cursor.next_offset = base_offset + (i64::from(batch.header.last_offset_delta) + 1);
            if self.cursor.position >= step_end {
                return Ok(Verification::Unfinished);
            }
        };
        let offset = unmatched.map_or(Offset::ZERO, |batch| batch.header.base_offset).max(self.cursor.next_offset);
        // Corrupt bytes at the end cannot be compared. They go once the log has their offset.
        let is_missing =
            unmatched.is_some() || (self.cursor.position < batches.len && offset >= replacement.durable_offset);
        if is_missing && replacement.may_get(offset) {
            return Ok(Verification::Waiting);
        }
        if is_missing && self.cursor.next_offset < self.high_watermark {
            self.cursor = Cursor::at(self.cursor.file + 1);
            return Ok(Verification::Unfinished);
        }
        if is_missing {
            let segments = replacement.log.shared.segments.load_full();
            let rest = self.cursor.position..batches.len;
            cut_files::save(&*self.disk, segments[0].directory(), self.cursor.next_offset, &*batches.file, rest)?;
        }
        self.disk.remove_file(&file_names::path(&self.path, self.cursor.file, LOG))?;
        Ok(Verification::Unfinished)
    }

    /// Deletes the directory. If a crash interrupts that, the next start completes it.
    pub(crate) fn delete(&self) -> Result<()> {
        delete_stray(&*self.disk, &self.path, StrayDeletion::VerifiedCopy)?;
        Ok(())
    }
}

impl Replacement<'_> {
    fn log_start_offset(&self) -> Offset {
        self.evicted.map_or(self.log.log_start_offset(), EvictedRecords::start)
    }

    /// Errors: also `OffsetOutOfRange` for evicted records that are not at hand.
    fn read(&self, request: ReadRequest) -> Result<Read> {
        match self.log.read(request) {
            Err(error @ Error::OffsetOutOfRange { .. }) => self.evicted.and_then(|it| it.read(request)).ok_or(error),
            read => read,
        }
    }

    pub(super) fn may_get(&self, offset: Offset) -> bool {
        offset >= self.durable_offset && (!self.is_complete || offset < self.log.log_end_offset())
    }
}

/// Finds batches in the log.
pub(super) struct Lookup<'a> {
    replacement: Replacement<'a>,
    /// The offsets that were read last, and the CRCs of their batches by base offset.
    offsets: Range<Offset>,
    crcs: BTreeMap<Offset, u32>,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(replacement: Replacement<'a>) -> Lookup<'a> {
        Lookup { replacement, offsets: Offset::ZERO..Offset::ZERO, crcs: BTreeMap::new() }
    }

    /// The base offset at which the log has the batch with `header`, or had it until retention or compaction.
    fn find(&mut self, header: &Header, expected: Offset) -> Result<Option<Offset>> {
        let Replacement { log, durable_offset, is_compacted, .. } = self.replacement;
        let claimed = header.base_offset.max(expected);
        for offset in [claimed, expected] {
            if self.crc_at(offset)? == Some(header.crc) {
                return Ok(Some(offset));
            }
        }
        // A later leader epoch at that offset means that the leader wrote other records there.
        let is_same_history = log.shared.checks.epochs.load().epoch_at(claimed) <= Some(header.leader_epoch);
        let is_deleted = self.replacement.log_start_offset() - claimed > i64::from(header.last_offset_delta);
        Ok((is_deleted || (is_compacted && is_same_history && claimed < durable_offset)).then_some(claimed))
    }

    pub(super) fn crc_at(&mut self, offset: Offset) -> Result<Option<u32>> {
        let (from, up_to) = (offset.max(self.replacement.log_start_offset()), self.replacement.durable_offset);
        if from < up_to && !self.offsets.contains(&from) {
            let access = Access::Copy;
            let read = self.replacement.read(ReadRequest {
                from,
                up_to,
                bytes_max: STEP_BYTES,
                at_least_one_batch: true,
                access,
            })?;
            self.offsets = from..read.end_offset;
            let intact = batches(read.bytes).flatten().filter(|batch| batch.crc_is_valid());
            self.crcs = intact.map(|batch| (batch.header().base_offset, batch.header().crc)).collect_map();
        }
        Ok(self.crcs.get(&offset).copied())
    }
}
