//! [`Runs`]: the journal's bytes for one segment, on their way into it or into a stray directory.

use std::io::IoSlice;
use std::ops::Range;
use std::path::Path;

use ottla_base::Offset;
use ottla_records::Header;

use super::group::Entry;
use crate::disk::{self, Disk, File, Open, atomic_write, retry_read};
use crate::formats::file_names::{self, LOG};

/// Runs of consecutive batches, each with its position in the segment.
#[derive(Default)]
pub(super) struct Runs(Vec<(u64, Vec<u8>)>);

/// The state of a segment at the positions of some runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overlap {
    /// It has all their bytes.
    Complete,
    /// It has zeros in the place of some, or ends early, as after a power failure.
    Incomplete,
    /// It does not exist, has other bytes, or ends before the first run begins.
    Unrelated,
}

/// The place and the checksum of a run that was written.
pub(super) struct Checksum {
    position: u64,
    len: usize,
    crc: u32,
}

impl Runs {
    pub(super) fn push(&mut self, entry: &Entry<'_>) {
        match self.0.last_mut() {
            Some((start, run)) if *start + run.len() as u64 == entry.position => run.extend_from_slice(entry.bytes),
            _ => self.0.push((entry.position, entry.bytes.to_vec())),
        }
    }

    /// True if they begin where the segment does. A rejected append may have left the first run empty.
    pub(super) fn begin_segment(&self) -> bool {
        self.0.first().is_some_and(|(position, _)| *position == 0)
    }

    /// True if they have the byte at `position` of the segment.
    pub(super) fn contain(&self, position: u64) -> bool {
        self.0.iter().any(|(start, run)| (*start..*start + run.len() as u64).contains(&position))
    }

    pub(super) fn size_in_bytes(&self) -> u64 {
        self.0.iter().map(|(_, run)| run.len() as u64).sum()
    }

    pub(super) fn checksums(&self) -> impl Iterator<Item = Checksum> {
        self.0.iter().map(|(position, run)| Checksum { position: *position, len: run.len(), crc: crc32c::crc32c(run) })
    }

    /// The offsets of the batches that a segment of `len` bytes is too short for.
    pub(super) fn offsets_beyond(&self, len: u64) -> Option<Range<Offset>> {
        let mut offsets: Option<Range<Offset>> = None;
        for (position, run) in &self.0 {
            let mut end = 0;
            while let Some(Ok(header)) = run.get(end..).map(Header::read) {
                end += header.size_in_bytes();
                if position + end as u64 > len {
                    offsets = Some(offsets.map_or(header.base_offset, |it| it.start)..header.next_offset());
                }
            }
        }
        offsets.filter(|offsets| !offsets.is_empty())
    }

    /// Writes the runs into the existing segment at `path`, without a sync.
    pub(super) fn write_into(&self, disk: &dyn Disk, path: &Path) -> disk::Result<()> {
        let file = disk.open(path, Open::Write)?;
        self.0.iter().try_for_each(|(position, run)| file.write_all_at(&[IoSlice::new(run)], *position))
    }

    /// Writes each run to a segment of its own in `directory`, durably.
    pub(super) fn write_apart(&self, disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
        self.0.iter().try_for_each(|(_, run)| {
            let base_offset = Header::read(run).map_or(Offset::ZERO, |header| header.base_offset);
            atomic_write(disk, &file_names::path(directory, base_offset, LOG), run)
        })
    }

    /// Compares the runs with the segment at `path`.
    pub(super) fn overlap(&self, disk: &dyn Disk, path: &Path) -> disk::Result<Overlap> {
        let file = match disk.open(path, Open::Read) {
            Err(error) if error.is_not_found() => return Ok(Overlap::Unrelated),
            file => file?,
        };
        let len = file.len()?;
        if self.0.first().is_some_and(|(position, _)| *position > len) {
            return Ok(Overlap::Unrelated);
        }
        let mut overlap = Overlap::Complete;
        for (position, run) in &self.0 {
            let mut found = vec![0; run.len()];
            let read = retry_read(|| file.read_at(&mut found, *position))?;
            if found.iter().zip(run).any(|(found, wanted)| found != wanted && *found != 0) {
                return Ok(Overlap::Unrelated);
            }
            if found[..read] != run[..] {
                overlap = Overlap::Incomplete;
            }
        }
        Ok(overlap)
    }
}

impl Checksum {
    /// True if `file` has the run.
    pub(super) fn matches(&self, file: &dyn File) -> disk::Result<bool> {
        let mut found = vec![0; self.len];
        retry_read(|| file.read_exact_at(&mut found, self.position))?;
        Ok(crc32c::crc32c(&found) == self.crc)
    }
}
