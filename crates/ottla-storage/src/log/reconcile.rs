//! Carries out what the table of `fate/` decides for a log. Each doubt and each loss is durable before a step removes its
//! evidence, so a start after a crash at any point finds either. `losses.rs` follows the losses from here.

use std::ops::Range;

use ottla_base::{Offset, Timestamp};

use super::flush_marker::FlushMarkers;
use super::{Log, TruncationReason};
use crate::disk::{Open, remove_if_there};
use crate::due::DueIndex;
use crate::error::Result;
use crate::fate::facts::{Assignment, LogHistory, Misplaced, Redundancy};
use crate::fate::{GAP_MAX, Plan, Sequel, Verdict, decide};
use crate::formats::condition::Condition;
use crate::formats::file_names::{self, LOG, TXN_INDEX};
use crate::formats::log_start_marker;
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::marker::Marker;
use crate::formats::survey::Survey;
use crate::{RecoveryReport, SetAsideReason};

impl Log {
    /// Compares the log with what is known of it, and records its doubts and losses durably. Those that no operator has
    /// acknowledged are left in `recovered`. The owner calls this before it uses the log, with the `survey` that opened it.
    ///
    /// Returns true if files have changed, so that the log must be opened again for another call. So it must after an error:
    /// `Disk`, `Sync`, `HalfRemoved`.
    pub fn reconcile(
        &mut self,
        survey: &Survey,
        recovered: &mut RecoveryReport,
        history: &LogHistory,
        assignment: &Assignment,
        now: Timestamp,
    ) -> Result<bool> {
        let verdict = match decide(history, &self.examine(survey, recovered, history)?, assignment) {
            Plan::Correct(kind, base_offsets) => return self.correct(kind, &base_offsets).map(|()| true),
            Plan::Use(verdict) => verdict,
        };
        self.flush_markers = FlushMarkers::found(survey.flushed.clone());
        // A loss from an earlier start may be from a crash.
        self.is_end_open = verdict.is_end_open || survey.losses.iter().any(|loss| loss.state == LossState::Pending);

        self.record_doubts(&verdict)?;
        self.renew_fingerprints(&survey.fingerprints)?;
        if self.restore_transactions(&verdict, &recovered.missing, assignment)? {
            return Ok(true);
        }
        if let Some(offset) = verdict.cut_from {
            self.cut_unproven_end(offset, now)?;
        }

        self.end_filled_gaps(assignment.is_queue || assignment.redundancy == Redundancy::Replicas)?;
        self.record_losses(&verdict, assignment.redundancy)?;
        self.remove_stale_files(survey, assignment.redundancy)?;
        if verdict.keeps_cut && self.losses.is_empty() {
            self.set_cut_end_aside()?;
        }

        let is_acknowledged =
            |gap: &_| self.losses.iter().any(|it| it.state == LossState::Acknowledged && it.explains(gap));
        recovered.missing = verdict.missing.into_iter().filter(|gap| !is_acknowledged(gap)).collect();
        if verdict.sequel != Sequel::Replicate && !self.losses.is_empty() {
            self.continue_alone(verdict.sequel, now)?;
            recovered.corrupt_at = self.corrupt_at();
        }
        Ok(false)
    }

    fn correct(&mut self, kind: Misplaced, base_offsets: &[Offset]) -> Result<()> {
        let (reason, which) = match kind {
            Misplaced::RestoredMarkers => {
                for suffix in [TXN_INDEX, LOG] {
                    remove_if_there(self.disk(), &file_names::path(&self.directory, base_offsets[0], suffix))?;
                }
                return Ok(self.disk().sync_dir(&self.directory)?);
            }
            Misplaced::DeletedLast => {
                self.write_snapshot_at(self.log_end_offset(), &self.producers)?;
                self.disk().open(&file_names::path(&self.directory, self.log_end_offset(), LOG), Open::CreateNew)?;
                return Ok(self.disk().sync_dir(&self.directory)?);
            }
            Misplaced::Deleted => (SetAsideReason::ReturnedLate, "that were put back below the log start"),
            Misplaced::Overlapping => (SetAsideReason::Overlapping, "that overlap another one"),
            Misplaced::Outdated => (SetAsideReason::Outdated, "from before a compaction"),
        };
        let (misplaced, kept): (Vec<_>, Vec<_>) =
            self.segments().iter().cloned().partition(|segment| base_offsets.contains(&segment.base_offset()));
        if let Some(aside) = self.set_segments_aside(&misplaced, reason)? {
            tracing::error!(code = "records-set-aside", path = %aside.path().display(), "set aside segments {which}");
        }

        if let Some(last) = kept.last().filter(|last| last.base_offset() < self.active.base_offset()) {
            // The other log's files are no evidence of a lost end. Recovery finds a real one again.
            self.remove_snapshots_above(last.base_offset())?;
            self.update_losses(|_, loss| match loss.state {
                LossState::Pending if loss.offsets.start >= last.base_offset() => None,
                state => Some(state),
            })?;
        }

        // With the newest first, a crash leaves an overlap, so that the next start continues.
        for segment in misplaced.iter().rev() {
            self.disk().remove_file(&segment.path(LOG))?;
            self.disk().sync_dir(&self.directory)?;
        }
        Ok(())
    }

    fn record_doubts(&mut self, verdict: &Verdict) -> Result<()> {
        if verdict.is_placeholder {
            self.mark_as_placeholder()?;
        }
        if verdict.condition != Condition::Sound {
            self.mark(verdict.condition)?;
        }
        verdict.unproven.iter().try_for_each(|(segment, state)| self.report_unverified(segment, *state))
    }

    /// Gives the transactions around the `gaps` their outcomes. Returns true if the log must be opened again.
    fn restore_transactions(
        &mut self,
        verdict: &Verdict,
        gaps: &[Range<Offset>],
        assignment: &Assignment,
    ) -> Result<bool> {
        self.lost_markers = self.find_lost_markers(if verdict.harmless_gaps.is_empty() { gaps } else { &[] })?;
        if verdict.sequel == Sequel::Replicate {
            return Ok(false);
        }

        // A queue has skipped the jobs that were in doubt, so they stay in the report.
        if !assignment.is_queue {
            self.withdraw_doubts()?;
        }
        self.end_transactions_in_gaps()?;
        self.correct_snapshots(gaps)
    }

    fn record_losses(&mut self, verdict: &Verdict, redundancy: Redundancy) -> Result<()> {
        verdict.harmless_gaps.iter().try_for_each(|gap| self.add_loss(gap.clone(), LossState::Acknowledged))?;
        for lost in verdict.missing.iter().chain(&verdict.unreadable) {
            self.add_loss(lost.clone(), LossState::Pending)?;
        }
        if let Some(head) = &verdict.lost_head {
            self.begin_with_gap(head.start.max(head.end + -GAP_MAX)..head.end)?;
        }

        // Other replicas may have what a salvage has lost.
        let is_salvaged = |loss: &Loss| loss.state == LossState::Salvaged;
        if !redundancy.awaits_election() {
            return self.update_losses(|_, it| Some(if is_salvaged(it) { LossState::Truncated } else { it.state }));
        }
        if let Some(first) = self.losses.iter().filter(|it| is_salvaged(it)).map(|it| it.offsets.start).min() {
            self.integrity.on_gap(first.max(self.log_start_offset()).min(self.whole_up_to()));
        }
        Ok(())
    }

    /// Puts empty segments at `offsets`, which end at the first one, durably.
    fn begin_with_gap(&mut self, offsets: Range<Offset>) -> Result<()> {
        let mut segments = self.create_empty_segments(offsets.clone())?;
        segments.extend(self.segments().iter().cloned());
        self.publish_segments(segments);
        self.shared.log_start_offset.set(offsets.start);
        self.integrity.on_gap(offsets.start);
        self.check_invariants();
        Ok(())
    }

    /// Removes the evidence of what is on record now, and the files that are no longer true.
    fn remove_stale_files(&mut self, survey: &Survey, redundancy: Redundancy) -> Result<()> {
        self.place_start_marker(survey.log_start())?;
        if let Some(original_end) = survey.original_end {
            Marker::Unfinished(original_end).remove(self.disk(), &self.directory)?;
        }
        if survey.compacted.iter().any(|marker| marker.offsets.end > self.active.base_offset()) {
            self.remove_compaction_markers_above(self.active.base_offset())?;
        }
        self.void_fingerprints_of_lost_end(&survey.fingerprints, redundancy)?;

        // Recovery has left the transaction indexes of lost segments.
        let segments = self.segments();
        for base_offset in survey.offsets_of(TXN_INDEX) {
            let path = |suffix| file_names::path(&self.directory, base_offset, suffix);
            let is_loaded = segments.binary_search_by_key(&base_offset, |segment| segment.base_offset()).is_ok();
            if !is_loaded && self.disk().entry(&path(LOG))?.is_none() {
                remove_if_there(self.disk(), &path(TXN_INDEX))?;
                self.disk().sync_dir(&self.directory)?;
            }
        }

        if self.losses.iter().any(|loss| loss.state != LossState::Acknowledged) {
            // It has the unique ids of lost jobs, or lacks the due times of those that were put back. Other replicas
            // may have lost the same jobs.
            DueIndex::remove_files(self.disk(), &self.directory)?;
        }
        Ok(())
    }

    /// Puts the marker, which was `found` at some offset, at the first segment. The next flush makes that durable.
    fn place_start_marker(&mut self, found: Option<Offset>) -> Result<()> {
        let first = self.segments()[0].base_offset();
        let placed = match found {
            Some(offset) if offset == first => return Ok(()),
            Some(_) => log_start_marker::place_at(self.disk(), &self.directory, first),
            None => Marker::LogStart(first).create(self.disk(), &self.directory),
        };
        self.dirty_files.mark_folder();
        match placed {
            // Retention frees nothing in a log that is not open. The next start tries again.
            Err(error) if error.is_no_space() => Ok(()),
            placed => Ok(placed?),
        }
    }

    /// Makes the losses of a log without other replicas final, durably.
    fn continue_alone(&mut self, sequel: Sequel, now: Timestamp) -> Result<()> {
        if sequel != Sequel::RejectWrites {
            self.truncate_to(self.log_end_offset(), TruncationReason::NoRecords, now)?;
            if self.active.is_unverified() {
                // An operator may replace the file, so it must not get new records.
                self.roll(now)?;
            }
        }

        match sequel {
            Sequel::Skip { offsets, sets_all_aside } => {
                self.add_loss(offsets.clone(), LossState::Pending)?;
                self.set_cut_end_aside()?;
                if sets_all_aside {
                    self.set_segments_aside(&self.segments(), SetAsideReason::BelowLogStart)?;
                }
                self.skip_to(offsets.end, now)?;
                self.cross_gap_at_end(now)?;
            }
            Sequel::Serve => self.cross_gap_at_end(now)?,
            Sequel::Mirror => self.leave_end_to_mirror()?,
            Sequel::RejectWrites | Sequel::Replicate => {}
        }

        self.update_losses(|_, loss| match loss.state {
            LossState::Pending if loss.offsets.is_empty() => None,
            LossState::Pending => Some(LossState::Gap),
            state => Some(state),
        })?;
        self.sync_now()
    }
}
