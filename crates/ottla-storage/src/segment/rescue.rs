//! Saves segments that were removed or replaced from outside, and that are still readable through their descriptors.
//!
//! | under the segment's name | the bytes go to |
//! |---|---|
//! | nothing, or an older copy | that name, so that the next start finds a complete log |
//! | other bytes, or no partition directory | a stray directory |
//!
//! Nothing is overwritten. No log appends to a copy: its directory goes offline, unless only closed segments had to be put back.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Segment;
use super::presence::is_displaced;
use crate::disk::file_copy::{append_to_file, begin_alike};
use crate::disk::{self, Disk, File, Open, atomic_write};
use crate::error::{Error, Result};
use crate::formats::file_names::{self, LOG};
use crate::formats::meta_properties::META_PROPERTIES_FILE;
use crate::formats::partition_metadata::{self, PartitionMetadata};
use crate::formats::stray_notes::REASON;
use crate::manifest::fence::FENCE_FILE;
use crate::{Condition, LogEnvironment, LogReader, PartitionFolder};

impl LogEnvironment {
    /// True if a segment that is open was removed or replaced, and is not saved yet. Blocks.
    pub fn has_removed_segments(&self) -> bool {
        !displaced(self, None).is_empty()
    }

    /// Saves such segments, before the end of the process closes them. Blocks.
    pub fn save_removed_segments(&self) {
        save_displaced(self, None);
    }
}

impl LogReader {
    /// True if the file of a closed segment seems to be removed or replaced, and is still open. Blocks.
    pub fn has_displaced_closed_segments(&self) -> bool {
        !self.displaced_closed_segments().is_empty()
    }

    /// Puts such segments back. The caller keeps retention, compaction and truncation out meanwhile. Blocks.
    /// Errors: one could not be put back, and the caller takes the log directory offline.
    pub fn restore_closed_segments(&self) -> disk::Result<()> {
        let environment = &**self.environment();
        let _turn = environment.rescue_turn.lock();
        let mut rescue = Rescue { environment, disk: &*environment.disk, strays: BTreeMap::new() };

        let mut outcome = Ok(());
        for (segment, file) in self.displaced_closed_segments() {
            let saved = rescue.save(&segment, &*file);
            if saved.as_ref().is_ok_and(|directory| directory == segment.directory()) {
                // The copy is kept open in turn, because a cleanup job runs again.
                _ = segment.reopen(rescue.disk, &environment.segment_cache);
            } else {
                segment.presence.is_rescued.store(true, Ordering::SeqCst);
                outcome = Err(disk::Error::new("restore", &segment.path(LOG), disk::Cause::Replaced));
            }
            report(&segment, saved);
        }
        outcome
    }

    fn displaced_closed_segments(&self) -> Vec<(Arc<Segment>, Arc<dyn File>)> {
        let disk = &*self.environment().disk;
        let segments = self.shared.segments.load_full();
        let closed = &segments[..segments.len() - 1];
        closed.iter().filter_map(|segment| Some((segment.clone(), displaced_file(disk, segment)?))).collect()
    }
}

/// Saves the displaced segments in the log directory of `missed`. A job that has removed one has usually removed more.
pub(super) fn rescue_beside(environment: &LogEnvironment, missed: &Segment) {
    if !missed.presence.is_rescued.load(Ordering::SeqCst) {
        save_displaced(environment, missed.directory().parent());
    }
}

fn save_displaced(environment: &LogEnvironment, log_directory: Option<&Path>) {
    // A second caller waits, because its error may end the process.
    let _turn = environment.rescue_turn.lock();
    let mut rescue = Rescue { environment, disk: &*environment.disk, strays: BTreeMap::new() };
    for (segment, file) in displaced(environment, log_directory) {
        // Its log may have released it while others were copied.
        if needs_rescue(&segment) {
            report(&segment, rescue.save(&segment, &*file));
            segment.presence.is_rescued.store(true, Ordering::SeqCst);
        }
    }
}

/// The segments to save, in one log directory or in all. Those of a log directory that is gone have nowhere to go.
fn displaced(environment: &LogEnvironment, log_directory: Option<&Path>) -> Vec<(Arc<Segment>, Arc<dyn File>)> {
    let disk = &*environment.disk;
    let mut displaced = Vec::new();
    for segment in environment.segment_cache.segments() {
        if let Some(parent) = segment.directory().parent()
            && log_directory.is_none_or(|it| it == parent)
            && let Some(file) = displaced_file(disk, &segment)
            && disk.stat(parent).is_ok()
        {
            displaced.push((segment, file));
        }
    }
    displaced
}

/// The open file of `segment`, if its name no longer leads to it and it needs a rescue.
fn displaced_file(disk: &dyn Disk, segment: &Segment) -> Option<Arc<dyn File>> {
    let file = segment.open_file()?;
    let error = segment.locate(disk, Some(&file)).err()?;
    (is_displaced(&error) && needs_rescue(segment)).then_some(file)
}

fn needs_rescue(segment: &Segment) -> bool {
    segment.is_file_expected() && !segment.presence.is_rescued.load(Ordering::SeqCst)
}

struct Rescue<'a> {
    environment: &'a LogEnvironment,
    disk: &'a dyn Disk,
    /// The stray directory of each partition directory that has needed one.
    strays: BTreeMap<PathBuf, PathBuf>,
}

impl Rescue<'_> {
    /// Copies the published bytes of `file`, durably, and returns the directory that has them.
    fn save(&mut self, segment: &Segment, file: &dyn File) -> Result<PathBuf> {
        let len = segment.published().size;
        let (directory, start) = match self.len_in_place(segment, file, len)? {
            Some(start) => (segment.directory().to_owned(), start),
            None => (self.stray_of(segment)?, 0),
        };
        append_to_file(self.disk, file, start..len, &file_names::path(&directory, segment.base_offset(), LOG))?;
        self.disk.sync_dir(&directory)?;
        Ok(directory)
    }

    /// The number of the `len` bytes of `file` that are under the segment's name. `None` if the rest cannot go there.
    fn len_in_place(&self, segment: &Segment, file: &dyn File, len: u64) -> disk::Result<Option<u64>> {
        let copy = match self.disk.open(&segment.path(LOG), Open::Read) {
            Err(error) if error.is_not_found() => return Ok(self.disk.entry(segment.directory())?.map(|_| 0)),
            copy => copy?,
        };
        let copied = copy.len()?;
        Ok((copied <= len && begin_alike(file, &*copy, copied)?).then_some(copied))
    }

    fn stray_of(&mut self, segment: &Segment) -> Result<PathBuf> {
        if let Some(stray) = self.strays.get(segment.directory()) {
            return Ok(stray.clone());
        }
        let name = segment.directory().file_name().and_then(|name| PartitionFolder::parse(name.to_str()?));
        let Some(PartitionFolder::Live(partition)) = name else {
            return Err(Error::invalid_file(segment.directory(), "it is not the directory of a partition"));
        };
        // Without either file, the path may be the empty mount point of a disk that is gone. The second survives `rm -r data/*`.
        let find = |name| self.disk.stat(&segment.directory().with_file_name(name));
        find(META_PROPERTIES_FILE).or_else(|_| find(FENCE_FILE))?;

        let stray =
            segment.directory().with_file_name(PartitionFolder::stray_name(&partition, &*self.environment.entropy));
        disk::ensure_dir(self.disk, &stray)?;
        if let Some(&topic_id) = segment.presence.topic_id.get() {
            partition_metadata::write(
                self.disk,
                &stray,
                PartitionMetadata { topic_id, condition: Condition::Lacking },
            )?;
        }
        atomic_write(self.disk, &stray.join(REASON), b"segments that were removed or replaced while in use\n")?;
        self.strays.insert(segment.directory().to_owned(), stray.clone());
        Ok(stray)
    }
}

fn report(segment: &Segment, saved: Result<PathBuf>) {
    let path = segment.path(LOG);
    match saved {
        Ok(directory) => tracing::error!(
            code = "segment-removed",
            path = %path.display(),
            saved_in = %directory.display(),
            "segment was removed or replaced while in use; saved its records"
        ),
        Err(error) => tracing::error!(
            code = "segment-removed",
            path = %path.display(),
            %error,
            "segment was removed or replaced while in use; failed to save its records"
        ),
    }
}
