//! [`Salvage`]: makes a corrupt log whole again while its node is stopped. `plan.rs` decides on the new content.
//!
//! Intact batches keep their offsets. Empty batches take the offsets of the others, so that none is issued twice. Each
//! step is durable before the next one begins, and after a crash the salvage can be repeated:
//!
//! ```text
//!   keep the original segments ──► record the loss ──► replace each segment ──► write the leader epochs
//! ```
//!
//! The producer snapshots stay, because they know the sequences and markers of the lost batches.

mod plan;
mod remains;

use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::Offset;

use self::plan::{Original, Piece, Planner};
use crate::clean::compaction;
use crate::disk::file_copy::{append_to_file, copy_to_new_file};
use crate::disk::{self, Disk, Open, atomic_write, ensure_dir, remove_if_there};
use crate::error::{Error, Result};
use crate::formats::file_names::{self, CLEANED, EPOCHS, LOG, OFFSET_INDEX, REBUILDING, SNAPSHOT, TIME_INDEX};
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::partition_metadata;
use crate::formats::stray_notes::REASON;
use crate::formats::survey::Survey;
use crate::formats::truncation_file::read_truncation;
use crate::log::epochs::LeaderEpochs;
use crate::segment::fingerprint::renew_fingerprint;

/// A log to salvage. It must not be open, and no journal may have entries for it.
#[derive(Clone, Copy, Debug)]
pub struct Salvage<'a> {
    /// Its disk.
    pub disk: &'a dyn Disk,
    /// Its directory.
    pub directory: &'a Path,
    /// The checkpointed log start offset. Records below it are no loss.
    pub log_start_offset: Offset,
    /// The checkpointed recovery point.
    pub recovery_point: Offset,
    /// True after a clean shutdown.
    pub was_clean: bool,
}

/// The findings of a [`Salvage`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SalvageReport {
    /// False if there is nothing to change.
    pub is_corrupt: bool,
    /// The offsets of the lost batches, ascending.
    pub lost: Vec<Range<Offset>>,
    /// True if a transaction was open at one of them, so that it may lack records.
    pub interrupts_transactions: bool,
    /// The offsets with intact records of transactions whose outcome is unknown. They are reported like lost ones.
    pub in_doubt: Vec<Range<Offset>>,
    /// The stray directory with the original segments, if any were replaced.
    pub kept_in: Option<PathBuf>,
}

struct Plan {
    report: SalvageReport,
    /// The corrupt segments by base offset, with their new content.
    segments: Vec<(Offset, Vec<Piece>)>,
    epochs: LeaderEpochs,
}

impl Salvage<'_> {
    /// Reads the whole log, and reports what [`Salvage::run`] would do. Errors: `Disk`, `InvalidFile`.
    pub fn examine(&self) -> Result<SalvageReport> {
        Ok(self.plan()?.report)
    }

    /// Salvages the log, and keeps its corrupt segments in the new directory `stray`. Errors: `Disk`, also for a sector
    /// that cannot be read; `InvalidFile`.
    pub fn run(&self, stray: &Path) -> Result<SalvageReport> {
        let Plan { mut report, segments, epochs } = self.plan()?;
        if !report.is_corrupt {
            return Ok(report);
        }
        if !segments.is_empty() {
            self.keep_originals(segments.iter().map(|(base_offset, _)| *base_offset), stray)?;
            report.kept_in = Some(stray.to_owned());
        }

        partition_metadata::mark_lacking(self.disk, self.directory)?;
        for offsets in report.lost.iter().chain(&report.in_doubt) {
            Loss { offsets: offsets.clone(), state: LossState::Salvaged }.create(self.disk, self.directory)?;
        }
        self.disk.sync_dir(self.directory)?;

        segments.iter().try_for_each(|(base_offset, pieces)| self.replace(*base_offset, pieces))?;
        atomic_write(self.disk, &self.directory.join(EPOCHS), &epochs.encode())?;
        Ok(report)
    }

    fn plan(&self) -> Result<Plan> {
        let mut survey = Survey::read(self.disk, self.directory)?;
        compaction::recover(self.disk, &mut survey)?;
        let base_offsets = Vec::from_iter(survey.offsets_of(LOG));
        let snapshots = Vec::from_iter(survey.offsets_of(SNAPSHOT));
        let durable_end = self.durable_end(&survey)?;
        let epochs = LeaderEpochs::decode(&self.read(&self.directory.join(EPOCHS))?).unwrap_or_default();
        let epochs_end = snapshots.into_iter().rfind(|offset| *offset <= durable_end).unwrap_or_default();
        let mut planner = Planner::new(epochs, epochs_end, survey.losses);

        let mut segments = Vec::new();
        for (at, &base_offset) in base_offsets.iter().enumerate() {
            let next = base_offsets.get(at + 1).copied();
            let original = self.open(base_offset..next.unwrap_or(durable_end.max(base_offset)), next.is_none())?;
            segments.extend(planner.plan(&original)?.map(|pieces| (base_offset, pieces)));
        }
        let above_start = |ranges: &[Range<Offset>]| {
            let clipped = ranges.iter().map(|offsets| offsets.start.max(self.log_start_offset)..offsets.end);
            clipped.filter(|offsets| !offsets.is_empty()).collect()
        };
        let report = SalvageReport {
            is_corrupt: !segments.is_empty() || planner.has_other_epochs,
            lost: above_start(&planner.lost),
            in_doubt: above_start(&planner.in_doubt),
            interrupts_transactions: planner.interrupts_transactions,
            kept_in: None,
        };
        Ok(Plan { report, segments, epochs: planner.epochs })
    }

    /// The offset below which the log is known to have had all records on disk.
    fn durable_end(&self, survey: &Survey) -> Result<Offset> {
        let truncated_to = read_truncation(self.disk, survey)?.unwrap_or(Offset::MAX);
        let closed_at =
            if self.was_clean { survey.offsets_of(SNAPSHOT).max().unwrap_or_default() } else { Offset::ZERO };
        Ok(self.recovery_point.min(truncated_to).max(closed_at))
    }

    fn open(&self, offsets: Range<Offset>, is_active: bool) -> Result<Original<'_>> {
        let path = self.path(offsets.start, LOG);
        if u32::try_from(offsets.end - offsets.start).is_err() {
            return Err(Error::invalid_file(&path, format!("it cannot reach offset {}", offsets.end)));
        }
        let file = self.disk.open(&path, Open::Read)?;
        Ok(Original { disk: self.disk, directory: self.directory, file, offsets, is_active })
    }

    fn keep_originals(&self, base_offsets: impl Iterator<Item = Offset>, stray: &Path) -> Result<()> {
        ensure_dir(self.disk, stray)?;
        atomic_write(self.disk, &stray.join(REASON), b"the corrupt segments that `ottla log salvage` has replaced\n")?;
        for base_offset in base_offsets {
            // A hard link would change with the original if a crash came before the replacement.
            let file = self.disk.open(&self.path(base_offset, LOG), Open::Read)?;
            copy_to_new_file(self.disk, &*file, 0..file.len()?, &file_names::path(stray, base_offset, LOG))?;
        }
        Ok(self.disk.sync_dir(stray)?)
    }

    /// Replaces a segment atomically. The next start rebuilds its indexes.
    fn replace(&self, base_offset: Offset, pieces: &[Piece]) -> Result<()> {
        let path = |suffix| self.path(base_offset, suffix);
        let original = self.disk.open(&path(LOG), Open::Read)?;
        remove_if_there(self.disk, &path(CLEANED))?;
        let copy = self.disk.open(&path(CLEANED), Open::CreateNew)?;
        for piece in pieces {
            match piece {
                Piece::Kept(bytes) => append_to_file(self.disk, &*original, bytes.clone(), &path(CLEANED))?,
                Piece::New(bytes) => copy.write_all_at(&[IoSlice::new(bytes)], copy.len()?)?,
            }
        }
        copy.sync_data()?;

        self.disk.open(&path(REBUILDING), Open::CreateIfMissing)?;
        [OFFSET_INDEX, TIME_INDEX].into_iter().try_for_each(|suffix| remove_if_there(self.disk, &path(suffix)))?;
        self.disk.sync_dir(self.directory)?;
        let swap = || self.disk.rename(&path(CLEANED), &path(LOG)).and_then(|()| self.disk.sync_dir(self.directory));
        Ok(renew_fingerprint(self.disk, self.directory, base_offset, swap)?)
    }

    /// The content of a file; empty if it is missing.
    fn read(&self, path: &Path) -> Result<Vec<u8>> {
        Ok(disk::read_file(self.disk, path, u32::MAX.into())?.unwrap_or_default())
    }

    fn path(&self, base_offset: Offset, suffix: &str) -> PathBuf {
        file_names::path(self.directory, base_offset, suffix)
    }
}
