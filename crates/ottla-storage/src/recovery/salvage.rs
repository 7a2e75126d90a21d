//! Saves the bytes that recovery cuts off in files.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::Offset;

use super::{CUT, LOG};
use crate::disk::{self, Disk, File, Open};
use crate::error::Result;
use crate::formats::batch_search::WINDOW;
use crate::formats::batch_walk::read_range;
use crate::segment::Segment;
use crate::set_aside::cut_files;

/// Saves the bytes that are cut off: copies `tail` of the last segment's file, and renames the files of the segments
/// behind it. Returns the first file; `None` if `tail` was all zeros and no segment followed, or if the disk is full
/// and `may_drop` allows that.
pub(super) fn put_aside(
    disk: &dyn Disk,
    directory: &Path,
    file: &dyn File,
    tail: Range<u64>,
    at: Offset,
    cut_segments: &[Arc<Segment>],
    may_drop: bool,
) -> Result<Option<PathBuf>> {
    let mut kept = Vec::new();
    if !is_zero(file, tail.clone())? {
        match cut_files::save(disk, directory, at, file, tail) {
            Ok(path) => kept.push(path),
            Err(error) if error.is_no_space() && may_drop => {}
            Err(error) => return Err(error.into()),
        }
    }
    for segment in cut_segments {
        let path = segment.path(CUT);
        if disk.entry(&path)?.is_none() {
            disk.rename(&segment.path(LOG), &path)?;
        } else {
            let file = disk.open(&segment.path(LOG), Open::Read)?;
            cut_files::save(disk, directory, segment.base_offset(), &*file, 0..file.len()?)?;
            disk.remove_file(&segment.path(LOG))?;
        }
        kept.push(path);
        for suffix in [super::OFFSET_INDEX, super::TIME_INDEX, super::TXN_INDEX] {
            disk::remove_if_there(disk, &segment.path(suffix))?;
        }
    }
    Ok(kept.into_iter().next())
}

fn is_zero(file: &dyn File, range: Range<u64>) -> Result<bool> {
    let mut start = range.start;
    while start < range.end {
        let end = range.end.min(start + WINDOW);
        if read_range(file, start..end)?.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        start = end;
    }
    Ok(true)
}
