//! [`decide`]: the one table that decides what becomes of a log when its partition opens it. It does no I/O:
//! `log/findings.rs` reads the files before it, and `log/reconcile.rs` carries out its [`Plan`]. It first classifies the
//! log's [`Copies`], its [`Head`] and its [`End`], each in its own file. The rows match on those.
//!
//! | | finding | with other replicas | alone |
//! |--:|---|---|---|
//! | 1 | segments that were deleted before, overlap, or predate a compaction | set them aside, and decide again | same |
//! | 2 | a log that is new, short or on another disk than assigned | doubt | - |
//! | 3 | a segment that may be another log's, or is abandoned | doubt, repair | serve, report, do not compact |
//! | 4 | unproven segments behind all known offsets, after a crash | cut, keep the bytes, doubt | same |
//! | 5 | offsets from the log start to the last segment lack files | doubt, repair | report |
//! | 6 | corruption below the recovery point | repair | reject writes |
//! | 7 | the files end before the known end, or that is unknown | repair; the election compares | report, skip |
//! | 8 | intact batches behind a torn one, after a clean shutdown | keep them for good | same |
//! | 9 | otherwise | serve | serve |
//!
//! A mirror copies a lost end again. A directory does not come this far if it cannot be listed, has another partition's number
//! or another log's id or segment, or is not assigned: it stays closed or is set aside as a whole.

mod copies;
mod end;
pub(crate) mod facts;
mod head;
#[cfg(test)]
mod tests;

use std::ops::Range;

use ottla_base::Offset;

use self::copies::Copies;
pub use self::end::OFFSETS_SKIPPED;
use self::end::{End, KnownEnd};
use self::facts::{Added, Assignment, Findings, LogHistory, Misplaced, Unproven};
use self::head::Head;
use crate::formats::condition::Condition;
use crate::formats::loss_marker::LossState;

/// The widest gap that is filled with empty segments.
pub(crate) const GAP_MAX: i64 = 4096 << 30;

/// What becomes of a log.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Plan {
    /// The segments at these base offsets go, and the log is opened again.
    Correct(Misplaced, Vec<Offset>),
    Use(Verdict),
}

/// The terms on which a log is used.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// The doubt that has to be stored, because the next start might not find its reason.
    pub(crate) condition: Condition,
    /// True if the log only stands in for one whose disk is missing.
    pub(crate) is_placeholder: bool,
    /// Segments whose offsets count as lost, each with the state of that loss.
    pub(crate) unproven: Vec<(Unproven, LossState)>,
    /// The records from here on go to a `.cut` file.
    pub(crate) cut_from: Option<Offset>,
    /// Gaps that never had records.
    pub(crate) harmless_gaps: Vec<Range<Offset>>,
    /// The offsets before the first segment. Empty segments stand in for them: other replicas would follow a higher log start.
    pub(crate) lost_head: Option<Range<Offset>>,
    /// All offsets whose files are missing, the head and the end included.
    pub(crate) missing: Vec<Range<Offset>>,
    /// Corrupt offsets that a follower will truncate, although its leader may lack them too.
    pub(crate) unreadable: Option<Range<Offset>>,
    /// True if the log may have issued offsets beyond its missing ones.
    pub(crate) is_end_open: bool,
    /// True if somebody has put the records that recovery has cut off behind the log's end, and may have moved them there.
    pub(crate) keeps_cut: bool,
    pub(crate) sequel: Sequel,
}

/// The way in which a log continues behind its losses, if it has any.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Sequel {
    /// At its end.
    Serve,
    /// Replication repairs them, or an election makes them final.
    Replicate,
    /// Its mirror copies a lost end again.
    Mirror,
    /// Not until a salvage.
    RejectWrites,
    /// Behind these offsets, which it may have issued. With `sets_all_aside`, its checkpointed log start is beyond its records. That
    /// may be another log's, and would erase them.
    Skip { offsets: Range<Offset>, sets_all_aside: bool },
}

/// The table.
pub(crate) fn decide(history: &LogHistory, findings: &Findings, assignment: &Assignment) -> Plan {
    // Row 1. Each correction may change the other findings.
    if let Some(first) = findings.misplaced.iter().map(|(kind, _)| *kind).min() {
        let segments = findings.misplaced.iter().filter(|(kind, _)| *kind == first);
        return Plan::Correct(first, segments.map(|(_, base_offset)| *base_offset).collect());
    }

    let copies = Copies::of(history, findings, assignment);
    let head = Head::of(history, findings, assignment.standing);
    let known_end = KnownEnd::of(history, findings, assignment, copies, head);
    let end = End::of(history, findings, known_end);

    // Rows 3 and 4. No crash explains added segments behind an exact end.
    let (distrusted, cut_from) = match added_behind_known_offsets(history, findings, known_end) {
        Some(added) if known_end.is_exact => (added.segments.as_slice(), None),
        Some(added) => (&[][..], added.foreign_from),
        None => (&[][..], None),
    };
    let unproven = findings.unproven.iter().chain(distrusted);
    let unproven = Vec::from_iter(unproven.map(|segment| (segment.clone(), loss_state(segment, findings, copies))));

    // Row 5.
    let lost_head = lost_head(head, findings, known_end);
    let missing = missing_offsets(history, findings, lost_head.clone(), &end);
    let has_kafkas_gaps = findings.may_be_compacted_by_kafka && !findings.is_created && !head.is_recorded();

    // Rows 6 and 7.
    let (sequel, unreadable) = match (copies, end) {
        (Copies::Replicated { .. }, End::Corrupt(offsets)) => (Sequel::Replicate, Some(offsets)),
        (Copies::Replicated { .. }, End::Intact | End::Lost(_)) => (Sequel::Replicate, None),
        (Copies::Sole | Copies::Mirrored, End::Corrupt(_)) => (Sequel::RejectWrites, None),
        (Copies::Mirrored, End::Intact | End::Lost(_)) => (Sequel::Mirror, None),
        (Copies::Sole, End::Intact | End::Lost(_)) => (sequel_alone(history, findings, &missing, known_end), None),
    };

    // The worst doubt of rows 2 to 5 counts.
    let awaits_repair = unproven.iter().any(|(_, state)| *state == LossState::Salvaged);
    let condition = if awaits_repair || lost_head.is_some() {
        Condition::Lacking
    } else if cut_from.is_some() {
        Condition::Suspect
    } else {
        Condition::Sound
    };

    Plan::Use(Verdict {
        condition: condition.max(copies.doubt()),
        is_placeholder: copies.is_placeholder(),
        unproven,
        cut_from,
        harmless_gaps: if has_kafkas_gaps { findings.gaps.clone() } else { Vec::new() },
        lost_head,
        missing,
        unreadable,
        is_end_open: !known_end.is_exact,
        // Row 8.
        keeps_cut: known_end.is_exact && findings.has_intact_cut,
        sequel,
    })
}

/// The added segments, unless the log may have had their offsets.
fn added_behind_known_offsets<'a>(
    history: &LogHistory,
    findings: &'a Findings,
    known_end: KnownEnd,
) -> Option<&'a Added> {
    let added = findings.added.as_ref()?;
    let is_reached = |offset: Offset| offset > added.base_offset;
    let may_be_own = history.has_lost_recovery_point
        || is_reached(known_end.offset)
        || is_reached(findings.offsets.start)
        || history.high_watermark.is_some_and(is_reached)
        || findings.losses.iter().any(|loss| is_reached(loss.offsets.end))
        || findings.unproven.iter().any(|segment| is_reached(segment.offsets.end));
    if may_be_own { None } else { Some(added) }
}

/// Replication repairs the offsets of an unproven segment, except in a reported gap: there the other replicas lack them too.
fn loss_state(segment: &Unproven, findings: &Findings, copies: Copies) -> LossState {
    let is_in_gap = findings.losses.iter().any(|loss| loss.is_reported_gap_at(segment.offsets.start));
    if copies.is_replicated() && !is_in_gap { LossState::Salvaged } else { LossState::Gap }
}

fn lost_head(head: Head, findings: &Findings, known_end: KnownEnd) -> Option<Range<Offset>> {
    let start = match head {
        Head::Recorded(start) | Head::Inferred(start) => start,
        Head::Deleting(start) if known_end.is_exact => start,
        Head::Deleting(_) | Head::Unknown => return None,
    };
    (start < findings.first_segment).then_some(start..findings.first_segment)
}

/// The lost head, the gaps above the log start, and the lost end.
fn missing_offsets(
    history: &LogHistory,
    findings: &Findings,
    lost_head: Option<Range<Offset>>,
    end: &End,
) -> Vec<Range<Offset>> {
    let log_start = history.log_start_offset.unwrap_or_default();
    let retained_gaps = findings.gaps.iter().map(|gap| gap.start.max(log_start)..gap.end);
    let mut missing = Vec::from_iter(lost_head);
    missing.extend(retained_gaps.filter(|gap| !gap.is_empty()));

    if let End::Lost(lost) = end {
        // Recovery may have found its beginning as a gap.
        missing.retain(|gap| gap.start != lost.start || gap.end > lost.end);
        missing.push(lost.clone());
    }
    missing
}

/// A sole replica continues behind every offset that it may have issued.
fn sequel_alone(history: &LogHistory, findings: &Findings, missing: &[Range<Offset>], known_end: KnownEnd) -> Sequel {
    let end = findings.offsets.end;
    // Other batches have taken the offsets of the remaining kinds of loss.
    let on_record = findings.losses.iter().filter(|loss| loss.explains(&loss.offsets)).map(|loss| &loss.offsets);
    let issued_end = on_record.chain(missing).map(|lost| lost.end).fold(end, Ord::max);
    if issued_end == end {
        return Sequel::Serve;
    }

    let read_end = issued_end.max(history.high_watermark.unwrap_or_default());
    let margin = if known_end.is_exact { 0 } else { OFFSETS_SKIPPED };
    let skipped_end = read_end.min(end + GAP_MAX) + margin;
    Sequel::Skip { offsets: end..skipped_end, sets_all_aside: history.log_start_offset > Some(end) }
}
