//! The files `loss-<first offset>-<end offset>.<state>`: offsets whose records a log has lost.
//!
//! A final loss that has ended leaves `former-loss-<first offset>-<end offset>`, because a mirror may still lack its
//! records. So does the lost end of a mirrored log.

use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::Offset;

use super::file_names::offset_of;
use crate::disk::{Disk, Open, Result, remove_if_there};

/// Offsets whose records were durable and are missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Loss {
    pub(crate) offsets: Range<Offset>,
    pub(crate) state: LossState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossState {
    /// A start has found it, and replication may repair it.
    Pending,
    /// A salvage has put empty batches in its place, or its segment may be another log's. Replication may repair it.
    Salvaged,
    /// The partition has continued behind it. The records may still come back.
    Gap,
    /// The partition has continued before its end, so that other batches take the offsets. Also any other loss that
    /// stays reported although its offsets have batches.
    Truncated,
    /// A gap that an operator has acknowledged. Each start finds it again.
    Acknowledged,
}

impl LossState {
    const ALL: [LossState; 5] =
        [LossState::Pending, LossState::Salvaged, LossState::Gap, LossState::Truncated, LossState::Acknowledged];

    fn suffix(self) -> &'static str {
        match self {
            LossState::Pending => ".pending",
            LossState::Salvaged => ".salvaged",
            LossState::Gap => ".gap",
            LossState::Truncated => ".truncated",
            LossState::Acknowledged => ".acknowledged",
        }
    }
}

impl Loss {
    /// The loss of a log whose checkpoints are missing with it, so that its offsets are unknown.
    pub(crate) const UNKNOWN: Loss = Loss { offsets: Offset::ZERO..Offset::ZERO, state: LossState::Pending };

    pub(crate) fn parse(name: &str) -> Option<Loss> {
        let (first, end) = name.strip_prefix("loss-")?.split_once('-')?;
        let parse =
            |state: LossState| Some(Loss { offsets: offset_of(first, "")?..offset_of(end, state.suffix())?, state });
        LossState::ALL.into_iter().find_map(parse)
    }

    /// True if the partition has continued without the records.
    pub(crate) fn is_final(&self) -> bool {
        matches!(self.state, LossState::Gap | LossState::Truncated | LossState::Acknowledged)
    }

    /// True if this loss accounts for `gap`.
    pub(crate) fn explains(&self, gap: &Range<Offset>) -> bool {
        !matches!(self.state, LossState::Salvaged | LossState::Truncated)
            && self.offsets.start <= gap.start
            && gap.end <= self.offsets.end
    }

    pub(crate) fn is_reported_gap_at(&self, offset: Offset) -> bool {
        self.state == LossState::Gap && self.offsets.contains(&offset)
    }

    pub(crate) fn create(&self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        create_with_line(disk, &self.path(directory))
    }

    /// Replaces the file by that of `successor`, or removes it.
    pub(crate) fn replace(&self, disk: &dyn Disk, directory: &Path, successor: Option<&Loss>) -> Result<()> {
        let Some(successor) = successor else { return remove_if_there(disk, &self.path(directory)) };
        match disk.rename(&self.path(directory), &successor.path(directory)) {
            Err(error) if error.is_not_found() => successor.create(disk, directory),
            renamed => renamed,
        }
    }

    /// Replaces the file by one that only remembers the offsets.
    pub(crate) fn mark_as_former(&self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        match disk.rename(&self.path(directory), &directory.join(former_name(&self.offsets))) {
            Err(error) if error.is_not_found() => Ok(()),
            renamed => renamed,
        }
    }

    pub(super) fn name(&self) -> String {
        format!("loss-{:020}-{:020}{}", self.offsets.start, self.offsets.end, self.state.suffix())
    }

    fn path(&self, directory: &Path) -> PathBuf {
        directory.join(self.name())
    }
}

pub(super) fn former_name(offsets: &Range<Offset>) -> String {
    format!("former-loss-{:020}-{:020}", offsets.start, offsets.end)
}

/// Creates a marker with some content, which only protects it from a cleanup of empty files.
pub(crate) fn create_with_line(disk: &dyn Disk, path: &Path) -> Result<()> {
    match disk.open(path, Open::CreateIfMissing)?.write_all_at(&[IoSlice::new(b"\n")], 0) {
        Err(error) if error.is_no_space() => Ok(()),
        written => written,
    }
}
