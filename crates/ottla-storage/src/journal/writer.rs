//! [`Writer`]: appends groups to one of the journal's two files, and recycles the other once its segments are synced.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Instant, Job};

use super::extent::Extent;
use super::group::{self, Header, LABEL, PAGE};
use super::piece_writer::PieceWriter;
use super::write_back::{JournaledSegment, Segments, WriteBack};
use super::write_behind::WriteBehind;
use super::{Erasure, Tail, paths};
use crate::LogDirectory;
use crate::directory::journal_files::JournalId;
use crate::disk::{self, DirectBuffer, Disk, Open};

/// The length of a group from which on zeros ahead of it would cost more than they save, in bytes.
const LARGE_GROUP_LEN: u64 = 64 << 10;

/// The capacity of each file at first.
const FIRST_CAPACITY: u64 = 4 << 20;

/// A file that fills sooner than this gets twice the capacity, so that segments are synced rarely.
const FILL_TIME_MIN: Duration = Duration::from_secs(300);

/// The open files of a journal.
#[derive(Debug)]
pub(super) struct Writer {
    id: JournalId,
    file_capacity: u64,
    file_capacity_max: u64,
    /// The time of the first flush into the current file.
    begun_at: Option<Instant>,
    current: JournalFile,
    previous: JournalFile,
    /// The end of the last group in the current file.
    position: u64,
    /// The header of the last group.
    last: Header,
    is_last_large: bool,
    /// The segments that have entries in the current file.
    segments: Segments,
    /// True if a group did not fit into the current file.
    is_full: bool,
    /// The number of files that were overwritten to their end.
    filled_files: u64,
    write_back: Arc<WriteBack>,
    piece_writer: PieceWriter,
    write_behind: WriteBehind,
    buffer: DirectBuffer,
}

#[derive(Debug)]
struct JournalFile {
    path: PathBuf,
    extent: Arc<Extent>,
    /// The sequence number of its first group.
    first_sequence: u64,
    /// True if it has bytes from before the beginning of an erasure.
    needs_erasure: bool,
    /// True while an erasure empties it, without the journal's lock.
    is_being_emptied: bool,
}

impl JournalFile {
    fn new(path: PathBuf, extent: Arc<Extent>) -> JournalFile {
        JournalFile { path, extent, first_sequence: 1, needs_erasure: false, is_being_emptied: false }
    }
}

impl Writer {
    /// Creates the files of a journal of up to `bytes` in `directory`, durably, and reserves their first disk space.
    pub(super) fn create(directory: &LogDirectory, id: JournalId, bytes: u64) -> disk::Result<Writer> {
        let file_capacity_max = bytes / 2 / PAGE * PAGE;
        let file_capacity = file_capacity_max.min(FIRST_CAPACITY);
        let mut label = [0; PAGE as usize];
        group::encode(id, LABEL, &[], &mut label)?;

        let [current, previous] = paths(directory).map(|path| {
            let file = directory.disk().open(&path, Open::CreateIfMissing)?;
            file.write_all_at(&[IoSlice::new(&label)], 0)?;
            file.sync_data()?;
            file.bypass_cache();
            match file.allocate(0..file_capacity) {
                Err(error) if error.is_no_space() => Err(error),
                // Not every file system can reserve space.
                _ => Ok(JournalFile::new(path, Extent::new(file)?)),
            }
        });
        let (current, previous) = (current?, previous?);
        directory.sync_names()?;
        Ok(Writer {
            id,
            file_capacity,
            file_capacity_max,
            begun_at: None,
            current,
            previous,
            position: PAGE,
            last: LABEL,
            is_last_large: false,
            segments: Segments::new(),
            is_full: false,
            filled_files: 0,
            write_back: WriteBack::new(directory)?,
            piece_writer: PieceWriter::default(),
            write_behind: WriteBehind::default(),
            buffer: DirectBuffer::default(),
        })
    }

    /// Raises the capacity if `tails` do not fit, the load asks for it, and `directory` has the disk space.
    pub(super) fn grow_for(&mut self, tails: &[&Tail], directory: &LogDirectory, now: Instant) {
        let is_busy = now.since(*self.begun_at.get_or_insert(now)) < FILL_TIME_MIN;
        if !is_busy || self.is_full || self.file_capacity == self.file_capacity_max {
            return;
        }
        let needed = self.position + group::len_of(tails) + PAGE;
        if needed <= self.file_capacity {
            return;
        }

        let capacity = needed.next_power_of_two().min(self.file_capacity_max);
        let free_min = directory.health().room().kept_free().saturating_add(4 * capacity);
        if directory.file_system().space().is_ok_and(|space| space.free >= free_min)
            && !self.current.extent.file.allocate(0..capacity).is_err_and(|error| error.is_no_space())
        {
            self.file_capacity = capacity;
        }
    }

    /// Writes and syncs a group of `tails`. Returns false if it cannot be written now.
    pub(super) fn append(&mut self, tails: &[&Tail]) -> disk::Result<bool> {
        // The last page of a file is kept for the group that `recycle` may need.
        let (len, capacity) = (group::len_of(tails), self.file_capacity - PAGE);
        if len > (capacity - PAGE).min(group::LEN_MAX) {
            return Ok(false);
        }
        self.is_full |= self.position + len > capacity;
        if (self.is_full && !self.recycle()?) || !self.write(tails)? {
            return Ok(false);
        }
        for tail in tails {
            let key = (tail.log_id, tail.segment.base_offset());
            self.segments.entry(key).or_insert_with(|| JournaledSegment::of(tail)).add(tail);
        }
        Ok(true)
    }

    /// False if a file was removed, replaced or shortened from outside, so that a replay would miss groups.
    pub(super) fn is_in_place(&self, disk: &dyn Disk) -> disk::Result<bool> {
        for JournalFile { path, extent, .. } in [&self.current, &self.previous] {
            // An erasure lowers the length before it shortens the file, and a growth raises it afterwards.
            let len_before = extent.len();
            let stat = match disk.stat(path) {
                Err(error) if error.is_not_found() => return Ok(false),
                stat => stat?,
            };
            if stat.id != extent.file.id()? || stat.len < len_before.min(extent.len()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn on_renamed(&mut self, from: &Path, to: PathBuf) {
        if let Some(file) = [&mut self.current, &mut self.previous].into_iter().find(|file| file.path == from) {
            file.path = to;
        }
    }

    /// Syncs all segments that have entries, after which the journal is not needed.
    pub(super) fn sync_segments(&self) -> disk::Result<()> {
        self.write_back.sync_all(&self.segments)
    }

    /// Returns the jobs that are due: syncs of the previous file's segments, writes to those of `tails`, and zeros.
    pub(super) fn write_back<'a>(&mut self, tails: impl Iterator<Item = &'a Tail> + Clone, now: Instant) -> Vec<Job> {
        let filled = if self.is_full { 1.0 } else { self.filled() };
        let syncs = std::iter::from_fn(|| self.write_back.next_job(filled));
        let mut jobs: Vec<_> = syncs.collect();
        jobs.extend(self.piece_writer.next_job(tails.clone()));
        jobs.extend(self.write_behind.next_job(tails, self.segments.len(), now));
        if !self.is_last_large {
            jobs.extend(self.current.extent.growth_job(self.position, self.file_capacity));
        }
        jobs
    }

    pub(super) fn shrink_buffer(&mut self) {
        self.buffer.shrink();
    }

    /// The bytes written so far, in files.
    pub(super) fn files_written(&self) -> f64 {
        self.filled_files as f64 + self.filled()
    }

    /// The share of the current file that its groups take.
    fn filled(&self) -> f64 {
        (self.position - PAGE) as f64 / (self.file_capacity - PAGE) as f64
    }

    pub(super) fn begin_erasure(&mut self) {
        for file in [&mut self.current, &mut self.previous] {
            file.needs_erasure |= file.extent.len() > PAGE;
        }
    }

    /// The syncs that the next step of an erasure has to wait for, if any.
    pub(super) fn write_back_before_erasure(&self) -> Option<Arc<WriteBack>> {
        let is_erasing = self.current.needs_erasure || self.previous.needs_erasure;
        (is_erasing && !self.write_back.is_done()).then(|| self.write_back.clone())
    }

    /// Returns the previous file if the erasure can empty it now. It is not recycled before [`Writer::end_emptying`].
    pub(super) fn begin_emptying(&mut self) -> Option<Arc<Extent>> {
        let can_begin = self.previous.needs_erasure && !self.previous.is_being_emptied && self.is_previous_released();
        self.previous.is_being_emptied |= can_begin;
        can_begin.then(|| self.previous.extent.clone())
    }

    pub(super) fn end_emptying(&mut self, is_empty: bool) {
        self.previous.is_being_emptied = false;
        if is_empty {
            self.previous.needs_erasure = false;
            // Without the reservation, flushes sync the segments once the disk is full.
            _ = self.previous.extent.file.allocate(0..self.file_capacity);
        }
    }

    /// Releases the previous file, or makes the current file the previous one.
    pub(super) fn erase(&mut self) -> disk::Result<Erasure> {
        let has_advanced = match (self.previous.needs_erasure, self.current.needs_erasure) {
            (true, _) => self.write_back.is_done() && self.release_previous()?,
            (false, true) => self.recycle()?,
            (false, false) => return Ok(Erasure::Done),
        };
        Ok(if has_advanced { Erasure::Incomplete } else { Erasure::Blocked })
    }

    /// Continues at the beginning of the previous file. Returns false if its groups are still needed.
    fn recycle(&mut self) -> disk::Result<bool> {
        if !self.write_back.is_done() || self.previous.is_being_emptied {
            return Ok(false);
        }
        if !self.release_previous()? {
            return Ok(false);
        }
        if self.is_full && self.clear_rest()? {
            self.filled_files += 1;
        }
        std::mem::swap(&mut self.current, &mut self.previous);
        self.current.first_sequence = self.last.sequence + 1;
        (self.position, self.is_full, self.begun_at) = (PAGE, false, None);
        if self.file_capacity > FIRST_CAPACITY.max(self.current.extent.len()) {
            _ = self.current.extent.file.allocate(0..self.file_capacity);
        }
        self.write_back.begin(std::mem::take(&mut self.segments));
        Ok(true)
    }

    /// Overwrites the old groups behind the last one of a full file. Returns false if the disk is full.
    fn clear_rest(&mut self) -> disk::Result<bool> {
        let len = self.current.extent.len().saturating_sub(self.position);
        let Some(zeros) = self.buffer.get(len as usize) else { return Ok(false) };
        zeros.fill(0);
        match self.current.extent.write(zeros, self.position) {
            Err(error) if error.is_no_space() => Ok(false),
            written => written.map(|()| true),
        }
    }

    /// Records that the previous file is no longer needed. A replay must know that before it can find one of its groups
    /// gone. Returns false if the disk is full.
    fn release_previous(&mut self) -> disk::Result<bool> {
        Ok(self.is_previous_released() || self.write(&[])?)
    }

    fn is_previous_released(&self) -> bool {
        self.last.first_needed >= self.current.first_sequence
    }

    /// Writes and syncs the next group. Returns false if a tail cannot be read, as after a truncation, or if the disk is full.
    fn write(&mut self, tails: &[&Tail]) -> disk::Result<bool> {
        let oldest = if self.write_back.is_done() { &self.current } else { &self.previous };
        let header = Header { sequence: self.last.sequence + 1, first_needed: oldest.first_sequence };
        let len = group::len_of(tails);
        let Some(pages) = self.buffer.get(len as usize) else { return Ok(false) };
        if group::encode(self.id, header, tails, pages).is_err() {
            return Ok(false);
        }
        match self.current.extent.write(pages, self.position) {
            Err(error) if error.is_no_space() => return Ok(false),
            written => written?,
        }
        self.current.extent.file.sync_data()?;

        self.position += len;
        self.last = header;
        self.is_last_large = len >= LARGE_GROUP_LEN;
        Ok(true)
    }
}
