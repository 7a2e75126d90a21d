//! [`KnownEnd`]: how far a log had come, by all witnesses except its own batches. [`End`] compares its files with that.

use std::ops::Range;

use ottla_base::{LeaderEpoch, Offset};

use super::copies::Copies;
use super::facts::{Assignment, Findings, LogHistory, Place, Standing};
use super::head::Head;
use crate::formats::loss_marker::Loss;
use crate::formats::marker::ClosedMarker;

/// The offsets that are skipped if the known end may be outdated. No partition takes as many between two checkpoints.
pub const OFFSETS_SKIPPED: i64 = 100_000_000;

/// Bounds the empty segments that fill a gap. Epochs jump ahead at a recovery.
const MISSED_EPOCHS_MAX: i64 = 1000;

/// The end of a log's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// They reach the known end, or the offsets up to it were deleted.
    Intact,
    /// They end before these offsets.
    Lost(Range<Offset>),
    /// These durable offsets lie behind corruption.
    Corrupt(Range<Offset>),
}

/// The end of the offsets that a log has issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KnownEnd {
    pub(super) offset: Offset,
    /// True if a clean shutdown proves that it has issued no more. Otherwise any number of later records may be lost too.
    pub(super) is_exact: bool,
}

/// The evidence about a log that is in another log directory than the assigned one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Move {
    /// It has not moved, or its new log directory has its checkpoints, or other copies will correct it.
    Harmless,
    /// It ended at this offset before an operator moved it.
    EndedAt(Offset),
    /// It may be a backup of any age.
    Unproven,
}

impl End {
    pub(super) fn of(history: &LogHistory, findings: &Findings, known_end: KnownEnd) -> End {
        let log_start = history.log_start_offset.unwrap_or_default();
        let lost = findings.offsets.end.max(log_start)..known_end.offset;
        match &findings.unreadable {
            Some(offsets) => End::Corrupt(offsets.clone()),
            None if lost.is_empty() => End::Intact,
            None => End::Lost(lost),
        }
    }
}

impl KnownEnd {
    /// Asks one witness after the other. Each can only raise the offset, or take away its exactness.
    pub(super) fn of(
        history: &LogHistory,
        findings: &Findings,
        assignment: &Assignment,
        copies: Copies,
        head: Head,
    ) -> KnownEnd {
        let end = findings.offsets.end;
        let mut known = checkpointed_end(history, assignment, copies);
        known.raise_to(findings.marked_end);
        if assignment.standing == Standing::New {
            return known;
        }

        let moved = Move::of(history, findings, assignment, copies, head);
        if let Move::EndedAt(offset) = moved {
            known.raise_to(offset);
        }

        // An operator may have put a backup here: on another disk, or on the empty mount point that a node has run on.
        let was_placeholder = end == Offset::ZERO && findings.losses.contains(&Loss::UNKNOWN);
        let claims_all_records =
            assignment.standing == Standing::InSync && !copies.is_placeholder() && !was_placeholder;
        let has_replaced_placeholder = history.had_placeholder && end > Offset::ZERO;
        let may_be_backup = (moved == Move::Unproven && claims_all_records) || has_replaced_placeholder;
        if may_be_backup && let Some(missed) = offsets_missed(findings, assignment, copies) {
            known.assume(end + missed);
        }

        // The checkpoints of an old copy are as old as its records, and each earlier start on it may have skipped ahead.
        if let Some(earlier_starts) = history.earlier_copies
            && !has_newer_copy(copies, assignment.standing)
        {
            let skipped = i64::from(earlier_starts) * OFFSETS_SKIPPED;
            known.assume(end + skipped + 1);
        }

        // After a crash without a recovery point, only the names of the files are left. A log without any may have had records.
        if history.has_lost_recovery_point && !known.is_exact {
            known.raise_to(findings.named_end);
            known.raise_to(if findings.is_created { end + 1 } else { end });
        }
        known
    }

    fn raise_to(&mut self, offset: Offset) {
        self.offset = self.offset.max(offset);
    }

    /// Nobody knows the end, so a loss is reported up to `offset` at least, which lies beyond the files.
    fn assume(&mut self, offset: Offset) {
        self.raise_to(offset);
        self.is_exact = false;
    }
}

impl Move {
    fn of(history: &LogHistory, findings: &Findings, assignment: &Assignment, copies: Copies, head: Head) -> Move {
        if findings.is_created {
            return Move::Harmless;
        }

        // A relocation and an adoption write their checkpoints before the log arrives.
        let is_manual = copies == Copies::Sole && history.recovery_point.is_none();
        match history.place {
            Place::Moved { recovery_point: Some(end), was_clean: true } if is_manual => Move::EndedAt(end),
            Place::Moved { recovery_point: Some(_), .. } | Place::Stranded if is_manual => {
                // The loss of its leader has taken the partition one more epoch.
                let is_current = |it: ClosedMarker| it.leader_epoch.0.saturating_add(1) >= assignment.leader_epoch.0;
                match last_closed(findings, head) {
                    Some(closed) if is_current(closed) => Move::EndedAt(closed.end_offset),
                    _ => Move::Unproven,
                }
            }
            Place::Stranded => Move::Unproven,
            Place::Moved { .. } | Place::Assigned => Move::Harmless,
        }
    }
}

fn checkpointed_end(history: &LogHistory, assignment: &Assignment, copies: Copies) -> KnownEnd {
    if !history.has_vanished {
        // Recovery has compared the files with the recovery point, which a truncation may have voided.
        let durable = if assignment.has_durable_acks { history.high_watermark } else { None };
        return KnownEnd { offset: durable.unwrap_or_default(), is_exact: history.was_clean };
    }

    let reached = history.recovery_point.max(history.high_watermark);
    let end = reached.max(history.log_start_offset).unwrap_or_default();

    // After a crash, even a log that was empty at its last checkpoint may have had records. So may other replicas of an emptied one.
    let is_emptied = end > Offset::ZERO && history.log_start_offset == Some(end);
    let is_exact = history.was_clean && reached.is_some() && !(is_emptied && copies.is_replicated());
    KnownEnd { offset: if is_exact { end } else { end + 1 }, is_exact }
}

fn has_newer_copy(copies: Copies, standing: Standing) -> bool {
    match copies {
        Copies::Sole => false,
        Copies::Mirrored => true,
        Copies::Replicated { .. } => standing != Standing::AmongOldCopies,
    }
}

/// A log that has never had markers counts as closed where it ends with a snapshot.
fn last_closed(findings: &Findings, head: Head) -> Option<ClosedMarker> {
    if findings.closed.is_some() || head.is_recorded() || !findings.looks_closed {
        return findings.closed;
    }
    Some(ClosedMarker { leader_epoch: findings.latest_epoch?, end_offset: findings.offsets.end })
}

/// The offsets that a log of unknown age is assumed to lack. They grow with the leader epochs that it has missed, or the second
/// restore of one backup would skip to the same offsets as the first.
fn offsets_missed(findings: &Findings, assignment: &Assignment, copies: Copies) -> Option<i64> {
    let own_epoch = findings.latest_epoch.unwrap_or(LeaderEpoch(0));
    let epochs_between = i64::from(assignment.leader_epoch.0) - i64::from(own_epoch.0) - 1;
    let skipped = epochs_between.clamp(0, MISSED_EPOCHS_MAX) * OFFSETS_SKIPPED;
    match copies {
        // It skips ahead once more by itself.
        Copies::Sole => Some(skipped + 1),
        Copies::Mirrored => None,
        // The loss must outlast the election of a replica that has only some of the records.
        Copies::Replicated { .. } => Some(skipped + OFFSETS_SKIPPED),
    }
}
