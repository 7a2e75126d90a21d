//! The swap: a staged segment takes the place of old ones, so that a crash at any point leaves either all of these or the new one.
//!
//! 1. The staged files and their names are durable.
//! 2. The empty file `<first offset>-<end offset>.swap` is created, durably. It decides the swap: a start that finds it goes on with
//!    step 3, and a start that does not removes the staged files.
//! 3. The staged files get the names of the first old segment, and the other old segments are removed, durably.
//! 4. The file of step 2 is removed, durably.
//!
//! Readers change over between steps 2 and 3, and never wait for a sync.

use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::Offset;

use super::staged::StagedSegment;
use crate::disk::{self, Disk, Open, remove_if_there};
use crate::formats::batch_walk::{BatchWalk, SCAN_CHUNK};
use crate::formats::file_names::{DELETED, LOG, OF_SEGMENT, REBUILDING, SNAPSHOT, STAGED, offset_of};
use crate::formats::survey::Survey;
use crate::formats::{file_names, own_files};
use crate::producers::snapshot_file;
use crate::{FileToken, LogEnvironment};

const SWAP: &str = ".swap";

/// The error of a swap.
#[derive(Debug, thiserror::Error)]
pub enum SwapError {
    /// The log's files are in order.
    #[error(transparent)]
    Harmless(disk::Error),
    /// The swap is decided, and only the next start can finish it. The owner takes the log directory offline.
    #[error(transparent)]
    Unfinished(disk::Error),
}

/// Swaps `staged` in. `publish` shows it to readers.
pub(super) fn swap(
    environment: &LogEnvironment,
    token: &FileToken,
    staged: &StagedSegment,
    publish: impl FnOnce(),
) -> Result<(), SwapError> {
    let (disk, cache, segment) = (&*environment.disk, &environment.segment_cache, staged.segment());
    let directory = &**token.directory();
    let swap = Swap { disk, directory, offsets: segment.base_offset()..segment.published().end_offset };
    staged.check_file().and_then(|()| swap.decide()).inspect_err(|_| staged.discard()).map_err(SwapError::Harmless)?;
    cache.with_descriptor(|| disk.sync_dir(directory)).map_err(SwapError::Unfinished)?;
    publish();
    // A read under way must not open a new file for an old segment. It finds none, and begins again.
    staged.replaced().iter().for_each(|old| old.rename(DELETED, || ()));
    segment.rename("", || swap.rename_staged()).map_err(SwapError::Unfinished)?;
    segment.expect_file_instead_of(&staged.replaced()[0]);
    cache.with_descriptor(|| swap.finish()).map_err(SwapError::Unfinished)
}

/// Finishes a swap that a crash has interrupted, and removes the files of a compaction that had not come so far.
/// The `survey` of the directory follows.
pub(crate) fn recover(disk: &dyn Disk, survey: &mut Survey) -> disk::Result<()> {
    let directory = &survey.directory;
    let swaps = Vec::from_iter(survey.files.iter().filter_map(|file| swapped_offsets(&file.name)));
    let is_staged = |name: &&String| name.ends_with(STAGED) && own_files::is_of_partition(name);
    let staged = Vec::from_iter(survey.files.iter().map(|file| &file.name).filter(is_staged));
    if swaps.is_empty() && staged.is_empty() {
        return Ok(());
    }

    for offsets in swaps {
        // If only the process has crashed, the decision may not be durable yet.
        disk.sync_dir(directory)?;
        let swap = Swap { disk, directory, offsets };
        if swap.has_lost_staged()? {
            swap.abandon()?;
            continue;
        }
        swap.rename_staged()?;
        swap.finish()?;
    }
    staged.into_iter().try_for_each(|name| remove_if_there(disk, &directory.join(name)))?;

    *survey = Survey::read(disk, directory)?;
    Ok(())
}

fn swapped_offsets(name: &str) -> Option<Range<Offset>> {
    let (first, end) = name.split_once('-')?;
    Some(offset_of(first, "")?..offset_of(end, SWAP)?)
}

struct Swap<'a> {
    disk: &'a dyn Disk,
    directory: &'a Path,
    offsets: Range<Offset>,
}

impl Swap<'_> {
    fn path(&self) -> PathBuf {
        self.directory.join(format!("{:020}-{:020}{SWAP}", self.offsets.start, self.offsets.end))
    }

    fn decide(&self) -> disk::Result<()> {
        // The producers' state is then read from this snapshot, and not from batches that are gone.
        snapshot_file::sync(self.disk, self.directory, self.offsets.end)?;
        self.disk.sync_dir(self.directory)?;
        self.disk.open(&self.path(), Open::CreateNew).map(drop)
    }

    /// True if the staged segment is missing or incomplete, and the old ones are all still there.
    fn has_lost_staged(&self) -> disk::Result<bool> {
        let staged_end = self.end_offset(self.offsets.start, &[LOG, STAGED].concat())?;
        let first_end = self.end_offset(self.offsets.start, LOG)?;
        if staged_end.or(first_end) == Some(self.offsets.end) {
            return Ok(false);
        }
        let mut offset = self.offsets.start;
        while offset < self.offsets.end
            && let Some(end) = self.end_offset(offset, LOG)?.filter(|end| *end > offset)
        {
            offset = end;
        }
        Ok(offset == self.offsets.end)
    }

    /// The end of the intact batches of a segment; `None` if there is no such file.
    fn end_offset(&self, base_offset: Offset, suffix: &str) -> disk::Result<Option<Offset>> {
        let file = match self.disk.open(&file_names::path(self.directory, base_offset, suffix), Open::Read) {
            Err(error) if error.is_not_found() => return Ok(None),
            file => file?,
        };
        let mut walk = BatchWalk::new(file.clone(), 0, file.len()?, SCAN_CHUNK);
        let mut end = base_offset;
        while let Some(Ok(batch)) = walk.next()?
            && walk.has_valid_crc(&batch)?
        {
            end = batch.header.next_offset();
        }
        Ok(Some(end))
    }

    /// Keeps the old segments. The first may have got staged indexes already, so recovery rebuilds them.
    fn abandon(&self) -> disk::Result<()> {
        self.disk.open(&file_names::path(self.directory, self.offsets.start, REBUILDING), Open::CreateIfMissing)?;
        self.disk.sync_dir(self.directory)?;
        remove_if_there(self.disk, &self.path())?;
        self.disk.sync_dir(self.directory)
    }

    fn rename_staged(&self) -> disk::Result<()> {
        let path = |suffix: &str| file_names::path(self.directory, self.offsets.start, suffix);
        for suffix in OF_SEGMENT {
            match self.disk.rename(&path(&[suffix, STAGED].concat()), &path(suffix)) {
                Err(error) if error.is_not_found() => {}
                renamed => renamed?,
            }
        }
        Ok(())
    }

    fn finish(&self) -> disk::Result<()> {
        for entry in self.disk.list(self.directory)? {
            let offset = OF_SEGMENT.iter().chain(&[SNAPSHOT]).find_map(|suffix| offset_of(&entry.name, suffix));
            if offset.is_some_and(|offset| self.offsets.start < offset && offset < self.offsets.end) {
                remove_if_there(self.disk, &self.directory.join(&entry.name))?;
            }
        }
        self.disk.sync_dir(self.directory)?;
        remove_if_there(self.disk, &self.path())?;
        self.disk.sync_dir(self.directory)
    }
}
