//! [`KnownEnd`]: how far a log had come, by all witnesses except its own batches.

use ottla_base::{LeaderEpoch, Offset};

use super::facts::{Assignment, Findings, LogHistory, Place, Redundancy, Standing};
use crate::formats::marker::ClosedMarker;
use crate::formats::survey::Head;

/// The offsets that are skipped if the known end may be outdated. No partition takes as many between two checkpoints.
pub const OFFSETS_SKIPPED: i64 = 100_000_000;

/// Bounds the empty segments that fill a gap. Epochs jump ahead at a recovery.
const MISSED_EPOCHS_MAX: i64 = 1000;

/// The end of the offsets that a log has issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KnownEnd {
    /// It was shut down cleanly. If its files end before this offset, exactly the records between are lost.
    Exact(Offset),
    /// It has crashed. If its files end before this offset, later records may be lost too.
    AtLeast(Offset),
    /// Any number of records may be lost. They are reported up to an assumed offset, which lies beyond the files.
    Unknown(Offset),
}

impl KnownEnd {
    /// Weighs the witnesses. `is_placeholder` is true if the log only stands in for one on a missing disk.
    pub(super) fn of(
        history: &LogHistory,
        findings: &Findings,
        assignment: &Assignment,
        is_placeholder: bool,
    ) -> KnownEnd {
        let end = findings.offsets.end;
        let mut known = checkpointed_end(history, assignment).raised_to(findings.marked_end);
        if assignment.standing == Standing::New {
            return known;
        }

        // An operator has put the log here, perhaps from a backup, or a node has run on an empty mount point.
        let mut is_unproven = history.had_placeholder && end > Offset::ZERO;
        if history.place != Place::Assigned && !findings.is_created {
            match end_before_move(history, findings, assignment) {
                Some(proven) => known = known.raised_to(proven),
                None => is_unproven |= assignment.standing == Standing::InSync && !is_placeholder,
            }
        }
        if is_unproven && let Some(missed) = offsets_missed(findings, assignment) {
            known = KnownEnd::Unknown(known.offset().max(end + missed));
        }

        // The checkpoints of an old copy are as old as its records.
        let has_newer_copy = match assignment.redundancy {
            Redundancy::None => false,
            Redundancy::Replicas | Redundancy::ForgottenReplica => assignment.standing != Standing::AmongOldCopies,
            Redundancy::MirrorSource => true,
        };
        if !has_newer_copy && let Some(earlier) = history.earlier_copies {
            known = KnownEnd::Unknown(known.offset().max(end + 1 + i64::from(earlier) * OFFSETS_SKIPPED));
        }

        // After a crash without a recovery point, only the names of the files are left. A log without any may have had records.
        if history.has_lost_recovery_point && !known.is_exact() {
            known = known.raised_to(findings.named_end.max(end + i64::from(findings.is_created)));
        }
        known
    }

    pub(super) fn offset(self) -> Offset {
        let (KnownEnd::Exact(offset) | KnownEnd::AtLeast(offset) | KnownEnd::Unknown(offset)) = self;
        offset
    }

    pub(super) fn is_exact(self) -> bool {
        matches!(self, KnownEnd::Exact(_))
    }

    fn raised_to(self, other: Offset) -> KnownEnd {
        match self {
            KnownEnd::Exact(offset) => KnownEnd::Exact(offset.max(other)),
            KnownEnd::AtLeast(offset) => KnownEnd::AtLeast(offset.max(other)),
            KnownEnd::Unknown(offset) => KnownEnd::Unknown(offset.max(other)),
        }
    }
}

fn checkpointed_end(history: &LogHistory, assignment: &Assignment) -> KnownEnd {
    if !history.has_vanished {
        // Recovery has compared the files with the recovery point, which a truncation may have voided.
        let durable = if assignment.has_durable_acks { history.high_watermark } else { None };
        let durable = durable.unwrap_or_default();
        return if history.was_clean { KnownEnd::Exact(durable) } else { KnownEnd::AtLeast(durable) };
    }

    let reached = history.recovery_point.max(history.high_watermark);
    let end = reached.max(history.log_start_offset).unwrap_or_default();
    // After a crash, even a log that was empty at its last checkpoint may have had records. So may other replicas of an emptied one.
    let is_emptied = end > Offset::ZERO && history.log_start_offset == Some(end);
    if history.was_clean && reached.is_some() && !(is_emptied && assignment.redundancy.awaits_election()) {
        KnownEnd::Exact(end)
    } else {
        KnownEnd::Unknown(end + 1)
    }
}

/// The offset that a log in another log directory has to reach, if anything proves one.
fn end_before_move(history: &LogHistory, findings: &Findings, assignment: &Assignment) -> Option<Offset> {
    // A relocation and an adoption write their checkpoints before the log arrives.
    let is_manual = assignment.redundancy == Redundancy::None && history.recovery_point.is_none();
    match history.place {
        Place::Moved { recovery_point: Some(end), was_clean: true } if is_manual => Some(end),
        Place::Moved { recovery_point: Some(_), .. } | Place::Stranded if is_manual => {
            // The loss of its leader has taken the partition one more epoch.
            let is_current = |it: &ClosedMarker| it.leader_epoch.0.saturating_add(1) >= assignment.leader_epoch.0;
            last_closed(findings).filter(is_current).map(|closed| closed.end_offset)
        }
        Place::Stranded => None,
        Place::Moved { .. } | Place::Assigned => Some(Offset::ZERO),
    }
}

/// Version 0.4 wrote no markers, so its logs count as closed where they end.
fn last_closed(findings: &Findings) -> Option<ClosedMarker> {
    if findings.closed.is_some() || matches!(findings.head, Head::Marked(_)) || !findings.looks_closed {
        return findings.closed;
    }
    Some(ClosedMarker { leader_epoch: findings.latest_epoch?, end_offset: findings.offsets.end })
}

/// The offsets that a log of unknown age is assumed to lack. They grow with the leader epochs that it has missed, or the second
/// restore of one backup would skip to the same offsets as the first.
fn offsets_missed(findings: &Findings, assignment: &Assignment) -> Option<i64> {
    let own_epoch = findings.latest_epoch.unwrap_or(LeaderEpoch(0));
    let epochs = (i64::from(assignment.leader_epoch.0) - i64::from(own_epoch.0) - 1).clamp(0, MISSED_EPOCHS_MAX);
    match assignment.redundancy {
        // It skips ahead once more by itself.
        Redundancy::None => Some(epochs * OFFSETS_SKIPPED + 1),
        // The loss must outlast the election of a replica that has only some of the records.
        Redundancy::Replicas | Redundancy::ForgottenReplica => Some((epochs + 1) * OFFSETS_SKIPPED),
        Redundancy::MirrorSource => None,
    }
}
