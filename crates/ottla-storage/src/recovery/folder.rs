//! [`Folder`]: the segments and snapshots in a partition's folder. They come from a survey, without the files that a crash left behind.

use std::ops::Range;
use std::path::Path;

use ottla_base::Offset;

use crate::disk::{Disk, TEMPORARY_SUFFIX, file_len, remove_if_there};
use crate::error::{Error, Result};
use crate::formats::file_names::{
    CLEANED, DELETED, LOG, OF_SEGMENT, OFFSET_INDEX, REBUILDING, SNAPSHOT, TIME_INDEX, TXN_INDEX, offset_of,
};
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::survey::Survey;
use crate::formats::{file_names, own_files};

/// The files in a partition's folder, each list in ascending order.
pub(super) struct Folder {
    /// The base offsets of the segments.
    pub(super) segments: Vec<Offset>,
    /// The offsets of the producer snapshots.
    pub(super) snapshots: Vec<Offset>,
    pub(super) losses: Vec<Loss>,
    /// True if the marker shows a deletion that a crash has interrupted.
    pub(super) is_deleting: bool,
}

impl Folder {
    /// Removes files that were marked for deletion, unfinished files, and indexes without a segment.
    ///
    /// Errors: `InvalidFile` if a segment's base offset is further from the one before it than a log can roll (32 bits), in which case
    /// nothing is removed; `Disk`.
    pub(super) fn tidy(disk: &dyn Disk, survey: &Survey) -> Result<Folder> {
        let directory = &survey.directory;
        let folder = Folder {
            segments: survey.offsets_of(LOG).collect(),
            snapshots: survey.offsets_of(SNAPSHOT).collect(),
            losses: survey.losses.clone(),
            is_deleting: survey.deleting.is_some(),
        };
        if let Some(pair) = folder.segments.windows(2).find(|pair| u32::try_from(pair[1] - pair[0]).is_err()) {
            let problem = format!("it cannot follow the segment at {}", pair[0]);
            return Err(Error::invalid_file(&file_names::path(directory, pair[1], LOG), problem));
        }

        for entry in survey.files.iter().filter(|entry| !entry.is_dir) {
            let is_rubbish = [DELETED, CLEANED, TEMPORARY_SUFFIX].iter().any(|suffix| entry.name.ends_with(suffix))
                && own_files::is_of_partition(&entry.name);
            let is_orphan = [OFFSET_INDEX, TIME_INDEX, TXN_INDEX, REBUILDING]
                .iter()
                .filter_map(|suffix| offset_of(&entry.name, suffix))
                .any(|base_offset| folder.segments.binary_search(&base_offset).is_err());
            // `log/lost_markers.rs` needs the aborted transactions of a partition's lost segment.
            let is_needed = survey.log_start().is_some()
                && folder.segments.first().is_some_and(|first| offset_of(&entry.name, TXN_INDEX) > Some(*first));
            if (is_rubbish || is_orphan) && !is_needed && !is_parked(disk, survey, &entry.name)? {
                remove_if_there(disk, &directory.join(&entry.name))?;
            }
        }
        Ok(folder)
    }

    /// Records a loss durably, before a step that removes its evidence.
    pub(super) fn record_loss(&mut self, disk: &dyn Disk, directory: &Path, offsets: Range<Offset>) -> Result<()> {
        Loss { offsets, state: LossState::Pending }.create(disk, directory)?;
        disk.sync_dir(directory)?;
        self.losses = Survey::read(disk, directory)?.losses;
        Ok(())
    }

    /// Removes the empty segments that stand in for lost ones and are not needed. An operator may have put back a file
    /// that begins before such a segment, and that would seem to end there.
    pub(super) fn remove_stand_ins(&mut self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        for at in (1..self.segments.len().saturating_sub(1)).rev() {
            let base_offset = self.segments[at];
            let path = |suffix| file_names::path(directory, base_offset, suffix);
            if self.losses.iter().any(|loss| loss.offsets.contains(&base_offset))
                && i32::try_from(self.segments[at + 1] - self.segments[at - 1]).is_ok()
                && file_len(disk, &path(LOG))? == Some(0)
            {
                OF_SEGMENT.into_iter().try_for_each(|suffix| remove_if_there(disk, &path(suffix)))?;
                self.segments.remove(at);
            }
        }
        Ok(())
    }

    /// True if a segment that ends at `end` may be followed by one at `next`. The records below `log_start` do not count.
    pub(super) fn may_follow(&self, end: Offset, next: Offset, log_start: Offset) -> bool {
        end == next || (end < next && self.losses.iter().any(|loss| loss.explains(&(end.max(log_start)..next))))
    }
}

/// True if somebody has renamed a segment to `name`. A log's own leftover is below its marker, or a part of another file.
fn is_parked(disk: &dyn Disk, survey: &Survey, name: &str) -> Result<bool> {
    let base_offset = offset_of(name.strip_suffix(DELETED).unwrap_or_default(), LOG).or(offset_of(name, CLEANED));
    let Some(base_offset) = base_offset.filter(|it| survey.log_start().is_some_and(|start| start <= *it)) else {
        return Ok(false);
    };

    let segment_len = file_len(disk, &file_names::path(&survey.directory, base_offset, LOG))?.unwrap_or(0);
    Ok(file_len(disk, &survey.directory.join(name))? > Some(segment_len))
}
