//! [`decide`]: the one table that decides what becomes of a log when its partition opens it. It does no I/O:
//! `log/findings.rs` reads the files before it, and `log/reconcile.rs` carries out its [`Plan`].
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

pub(crate) mod facts;
mod known_end;
#[cfg(test)]
mod tests;

use std::ops::Range;

use ottla_base::Offset;

use self::facts::{Added, Assignment, Findings, LogHistory, Misplaced, Place, Redundancy, Standing, Unproven};
use self::known_end::KnownEnd;
pub use self::known_end::OFFSETS_SKIPPED;
use crate::formats::condition::Condition;
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::survey::Head;

/// The widest gap that is filled with empty segments.
pub(crate) const GAP_MAX: i64 = 4096 << 30;

/// What becomes of a log.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Plan {
    /// The segments at these base offsets go, and the log is opened again.
    Correct(Misplaced, Vec<Offset>),
    Use(Verdict),
}

/// The terms on which a log is used. The default is that of an intact one without other copies.
#[derive(Debug, Default, PartialEq, Eq)]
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
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) enum Sequel {
    /// At its end.
    #[default]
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

    let findings = &Findings { head: restored_head(history, findings, assignment), ..findings.clone() };
    let mut verdict = Verdict::default();
    verdict.doubt_replica(history, findings, assignment);

    let was_placeholder = findings.offsets.end == Offset::ZERO && findings.losses.contains(&Loss::UNKNOWN);
    let known_end = KnownEnd::of(history, findings, assignment, verdict.is_placeholder || was_placeholder);
    verdict.is_end_open = !known_end.is_exact();
    verdict.distrust(&findings.unproven, findings, assignment);
    if let Some(added) = &findings.added {
        verdict.weigh_added(added, history, findings, assignment, known_end);
    }

    verdict.find_gaps(history, findings);
    verdict.weigh_end(history, findings, assignment, known_end);
    verdict.keeps_cut = known_end.is_exact() && findings.has_intact_cut;
    Plan::Use(verdict)
}

impl Verdict {
    /// Row 2: the log may not be the one that was in sync.
    fn doubt_replica(&mut self, history: &LogHistory, findings: &Findings, assignment: &Assignment) {
        if assignment.redundancy != Redundancy::Replicas {
            return;
        }

        let is_old = assignment.standing != Standing::New;
        let is_short = assignment.has_durable_acks && Some(findings.offsets.end) < history.high_watermark;
        self.is_placeholder = is_old && history.place == Place::Stranded && findings.offsets.end == Offset::ZERO;
        self.doubt(match history.place {
            _ if findings.is_created && is_old => Condition::Lacking,
            _ if findings.is_created => Condition::Sound,
            _ if is_short => Condition::Lacking,
            Place::Stranded => Condition::Lacking,
            Place::Moved { .. } => Condition::Suspect,
            Place::Assigned => Condition::Sound,
        });
    }

    /// Row 3. In a reported gap, the other replicas lack the records too.
    fn distrust(&mut self, segments: &[Unproven], findings: &Findings, assignment: &Assignment) {
        for segment in segments {
            let is_in_gap = findings.losses.iter().any(|loss| loss.is_reported_gap_at(segment.offsets.start));
            if assignment.redundancy.awaits_election() && !is_in_gap {
                self.doubt(Condition::Lacking);
                self.unproven.push((segment.clone(), LossState::Salvaged));
            } else {
                self.unproven.push((segment.clone(), LossState::Gap));
            }
        }
    }

    /// Row 4, or row 3 if no crash explains the segments.
    fn weigh_added(
        &mut self,
        added: &Added,
        history: &LogHistory,
        findings: &Findings,
        assignment: &Assignment,
        known_end: KnownEnd,
    ) {
        let lost =
            findings.losses.iter().map(|it| it.offsets.end).chain(findings.unproven.iter().map(|it| it.offsets.end));
        let reached = lost.chain(history.high_watermark).fold(known_end.offset(), Ord::max);
        if history.has_lost_recovery_point || reached.max(findings.offsets.start) > added.base_offset {
            // The log has had these offsets.
            return;
        }

        if known_end.is_exact() {
            self.distrust(&added.segments, findings, assignment);
        } else if added.foreign_from.is_some() {
            self.doubt(Condition::Suspect);
            self.cut_from = added.foreign_from;
        }
    }

    /// Row 5.
    fn find_gaps(&mut self, history: &LogHistory, findings: &Findings) {
        let checkpointed = history.log_start_offset;
        let decided_start = match findings.head {
            Head::Marked(offset) => checkpointed.max(Some(offset)),
            Head::Unmarked { was_deleting: true, .. } if self.is_end_open => None,
            Head::Unmarked { has_early_index, .. } => checkpointed.or(has_early_index.then_some(Offset::ZERO)),
        };
        self.lost_head = decided_start.map(|start| start..findings.first_segment).filter(|head| !head.is_empty());
        if let Some(head) = self.lost_head.clone() {
            self.doubt(Condition::Lacking);
            self.missing.push(head);
        }

        let retained = findings.gaps.iter().map(|gap| gap.start.max(checkpointed.unwrap_or_default())..gap.end);
        self.missing.extend(retained.filter(|gap| !gap.is_empty()));
        if findings.may_be_compacted_by_kafka && !findings.is_created && !matches!(findings.head, Head::Marked(_)) {
            self.harmless_gaps.clone_from(&findings.gaps);
        }
    }

    /// Rows 6 and 7.
    fn weigh_end(&mut self, history: &LogHistory, findings: &Findings, assignment: &Assignment, known_end: KnownEnd) {
        let end = findings.offsets.end;
        let lost_end = end.max(history.log_start_offset.unwrap_or_default())..known_end.offset();
        if !lost_end.is_empty() && findings.unreadable.is_none() {
            self.missing.retain(|gap| gap.start != lost_end.start || gap.end > lost_end.end);
            self.missing.push(lost_end);
        }

        // Other batches have taken the offsets of the remaining kinds of loss.
        let on_record = findings.losses.iter().filter(|loss| loss.explains(&loss.offsets)).map(|loss| &loss.offsets);
        let issued_end = on_record.chain(&self.missing).map(|lost| lost.end).fold(end, Ord::max);
        self.sequel = match assignment.redundancy {
            Redundancy::Replicas | Redundancy::ForgottenReplica => {
                self.unreadable.clone_from(&findings.unreadable);
                Sequel::Replicate
            }
            _ if findings.unreadable.is_some() => Sequel::RejectWrites,
            Redundancy::MirrorSource => Sequel::Mirror,
            Redundancy::None if issued_end == end => Sequel::Serve,
            Redundancy::None => {
                let read_end = issued_end.max(history.high_watermark.unwrap_or_default()).min(end + GAP_MAX);
                let margin = if known_end.is_exact() { 0 } else { OFFSETS_SKIPPED };
                Sequel::Skip { offsets: end..read_end + margin, sets_all_aside: history.log_start_offset > Some(end) }
            }
        };
    }

    fn doubt(&mut self, condition: Condition) {
        self.condition = self.condition.max(condition);
    }
}

/// Gives a log that has lost its marker the log start that is on record. Otherwise it would begin with its first segment.
fn restored_head(history: &LogHistory, findings: &Findings, assignment: &Assignment) -> Head {
    if matches!(findings.head, Head::Marked(_)) || assignment.standing == Standing::New {
        return findings.head;
    }

    match (history.deleted_end, history.log_start_offset) {
        (Some(deleted_end), checkpointed) => {
            Head::Marked(deleted_end.max(checkpointed.unwrap_or_default()).min(findings.first_segment))
        }
        // No deletion is on record, so whatever is missing below the first segment is a loss.
        (None, None) => Head::Marked(Offset::ZERO),
        // Only the checkpoint knows the log, as after a run of an older version, which had no markers.
        (None, Some(_)) => findings.head,
    }
}
