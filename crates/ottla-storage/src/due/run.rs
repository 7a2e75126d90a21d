//! [`Run`]: the entries of a range of offsets, in a file that never changes.
//!
//! **Stored format**, version 2. The name is `START-END.ID.due`, and numbers are big-endian.
//!
//! ```text
//! | pages of marks | pages of due keys | pages of sightings | the fences of these pages | trailer |
//!
//! trailer, in bits: id, start, end (64) | leader epoch (32) | log bytes, ids from (64) | three counts, version (32)
//!                   | CRC-32C of the fences and the trailer
//! ```
//!
//! A file of another version counts as damaged, and is rebuilt.

use std::path::Path;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use ottla_base::{DueKey, LeaderEpoch, Offset};

use super::entry::{Marked, Sighting};
use super::section::{Fence, Output, RunFile, Section, page_count};
use crate::disk::{self, Disk, File, Open, remove_if_there};
use crate::environment::LogEnvironment;
use crate::error::{Error, Result};

/// The suffix of a run's file.
pub(super) const SUFFIX: &str = ".due";

const VERSION: u32 = 2;
const TRAILER_LEN: usize = 64;

/// The part of a log that a run or a tail covers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) start: Offset,
    pub(super) end: Offset,
    /// The leader epoch of the record before `end`. A log that has that record in this epoch has the same records before it.
    pub(super) leader_epoch: LeaderEpoch,
    /// The size of the batches when they were indexed.
    pub(super) log_bytes: u64,
    /// The offset of the first sighting that was still remembered at `end`.
    pub(super) ids_from: Offset,
}

#[derive(Debug)]
pub(super) struct Run {
    pub(super) span: Span,
    pub(super) file: Arc<RunFile>,
    pub(super) marks: Section<Marked>,
    pub(super) due: Section<DueKey>,
    pub(super) sightings: Section<Sighting>,
}

/// The empty file of a run that is yet to be written.
#[derive(Debug)]
pub(super) struct NewRun {
    pub(super) span: Span,
    pub(super) file: Arc<RunFile>,
    pub(super) handle: Arc<dyn File>,
}

impl NewRun {
    pub(super) fn create(environment: &LogEnvironment, directory: &Path, span: Span) -> disk::Result<NewRun> {
        let (disk, id) = (environment.disk.clone(), environment.entropy.next_u64());
        let path = directory.join(format!("{:020}-{:020}.{id:016x}{SUFFIX}", span.start.0, span.end.0));
        let handle = disk.open(&path, Open::CreateIfMissing)?;
        Ok(NewRun { span, file: Arc::new(RunFile { disk, path, id }), handle })
    }

    /// Writes the lists, each in its order, and holds only a small part of them in memory. Does not sync.
    pub(super) fn write<F: From<disk::Error>>(
        &self,
        marks: impl Iterator<Item = Result<Marked, F>>,
        due: impl Iterator<Item = Result<DueKey, F>>,
        sightings: impl Iterator<Item = Result<Sighting, F>>,
    ) -> Result<Run, F> {
        let (span, file, mut out) = (self.span, self.file.clone(), Output::new(&*self.handle));
        let marks = Section::write(&file, marks, &mut out)?;
        let due = Section::write(&file, due, &mut out)?;
        let sightings = Section::write(&file, sightings, &mut out)?;
        let run = Run { span, file, marks, due, sightings };
        out.pending.extend(run.footer());
        out.flush()?;
        Ok(run)
    }

    pub(super) fn remove(&self) -> disk::Result<()> {
        remove_if_there(&*self.file.disk, &self.file.path)
    }
}

impl Run {
    /// Reads the fences and the trailer of the file at `path`. Errors: `InvalidFile`, `Disk`.
    pub(super) fn open(disk: &Arc<dyn Disk>, path: &Path) -> Result<Run> {
        let incomplete = || Error::invalid_file(path, "it is incomplete or corrupt");
        let handle = disk.open(path, Open::Read)?;
        let trailer_at = handle.len()?.checked_sub(TRAILER_LEN as u64).ok_or_else(incomplete)?;
        let mut trailer = [0; TRAILER_LEN];
        handle.read_exact_at(&mut trailer, trailer_at)?;
        let mut fields = &trailer[..];
        let id = fields.get_u64();
        let span = Span {
            start: Offset(fields.get_i64()),
            end: Offset(fields.get_i64()),
            leader_epoch: LeaderEpoch(fields.get_i32()),
            log_bytes: fields.get_u64(),
            ids_from: Offset(fields.get_i64()),
        };
        let counts = [(); 3].map(|()| fields.get_u32() as usize);
        let due_at = Section::<Marked>::len_of(counts[0]);
        let sightings_at = due_at + Section::<DueKey>::len_of(counts[1]);
        let fences_at = sightings_at + Section::<Sighting>::len_of(counts[2]);
        let fences_len = counts.map(page_count).iter().sum::<usize>() * Fence::LEN;
        if fields.get_u32() != VERSION || fences_at + fences_len as u64 != trailer_at {
            return Err(incomplete());
        }
        let mut fences = vec![0; fences_len];
        handle.read_exact_at(&mut fences, fences_at)?;
        if crc32c::crc32c_append(crc32c::crc32c(&fences), &trailer[..TRAILER_LEN - 4]) != fields.get_u32() {
            return Err(incomplete());
        }
        let (file, fences) = (Arc::new(RunFile { disk: disk.clone(), path: path.to_owned(), id }), &mut &fences[..]);
        Ok(Run {
            span,
            marks: Section::open(&file, 0, counts[0], fences),
            due: Section::open(&file, due_at, counts[1], fences),
            sightings: Section::open(&file, sightings_at, counts[2], fences),
            file,
        })
    }

    pub(super) fn entry_count(&self) -> usize {
        self.counts().iter().sum()
    }

    pub(super) fn remove(&self) -> disk::Result<()> {
        remove_if_there(&*self.file.disk, &self.file.path)
    }

    fn counts(&self) -> [usize; 3] {
        [self.marks.count(), self.due.count(), self.sightings.count()]
    }

    /// The fences and the trailer.
    fn footer(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.marks.encode_fences(&mut out);
        self.due.encode_fences(&mut out);
        self.sightings.encode_fences(&mut out);
        out.put_u64(self.file.id);
        out.put_i64(self.span.start.0);
        out.put_i64(self.span.end.0);
        out.put_i32(self.span.leader_epoch.0);
        out.put_u64(self.span.log_bytes);
        out.put_i64(self.span.ids_from.0);
        for count in self.counts() {
            out.put_u32(u32::try_from(count).expect("the entries of a run fit into memory"));
        }
        out.put_u32(VERSION);
        let crc = crc32c::crc32c(&out);
        out.put_u32(crc);
        out
    }
}
