//! The table's rows for the accidents, and its invariants for all combinations of inputs.

use ottla_base::LeaderEpoch;

use super::facts::{Place, Redundancy, Standing};
use super::*;
use crate::formats::loss_marker::Loss;
use crate::formats::marker::ClosedMarker;
use crate::formats::survey::HeadSigns;

const REDUNDANCIES: [Redundancy; 4] =
    [Redundancy::None, Redundancy::Replicas, Redundancy::ForgottenReplica, Redundancy::MirrorSource];
const STANDINGS: [Standing; 4] = [Standing::InSync, Standing::Unproven, Standing::AmongOldCopies, Standing::New];

#[derive(Clone, Debug)]
struct Case {
    history: LogHistory,
    findings: Findings,
    assignment: Assignment,
}

type Change = fn(&mut Case);

fn range(start: i64, end: i64) -> Range<Offset> {
    Offset(start)..Offset(end)
}

impl Case {
    /// A log with the offsets 0 to 9, after a clean shutdown in leader epoch 3.
    fn intact(redundancy: Redundancy) -> Case {
        let history = LogHistory {
            log_start_offset: Some(Offset(0)),
            recovery_point: Some(Offset(10)),
            high_watermark: Some(Offset(10)),
            deleted_end: Some(Offset(0)),
            was_clean: true,
            ..LogHistory::default()
        };
        let findings = Findings {
            is_created: false,
            head: HeadSigns::Marked(Offset(0)),
            first_segment: Offset(0),
            offsets: range(0, 10),
            latest_epoch: Some(LeaderEpoch(3)),
            named_end: Offset(10),
            marked_end: Offset(0),
            closed: Some(ClosedMarker { leader_epoch: LeaderEpoch(3), end_offset: Offset(10) }),
            looks_closed: true,
            may_be_compacted_by_kafka: false,
            gaps: Vec::new(),
            unreadable: None,
            has_intact_cut: false,
            losses: Vec::new(),
            misplaced: Vec::new(),
            unproven: Vec::new(),
            added: None,
        };
        let standing = Standing::InSync;
        let assignment =
            Assignment { redundancy, standing, leader_epoch: LeaderEpoch(4), has_durable_acks: true, is_queue: false };
        Case { history, findings, assignment }
    }

    fn plan(&self) -> Plan {
        decide(&self.history, &self.findings, &self.assignment)
    }

    /// The plan in words.
    fn outcome(&self) -> String {
        let verdict = match self.plan() {
            Plan::Correct(kind, base_offsets) => return format!("{kind:?} {}", base_offsets[0]),
            Plan::Use(verdict) => verdict,
        };
        let show = |verb: &str, offsets: &Range<Offset>| format!("{verb} {}..{}", offsets.start, offsets.end);

        let mut words = Vec::new();
        words.extend((verdict.condition != Condition::Sound).then(|| format!("{:?}", verdict.condition)));
        words.extend(verdict.is_placeholder.then(|| "placeholder".to_owned()));
        words.extend(verdict.unproven.iter().map(|(segment, _)| show("distrust", &segment.offsets)));
        words.extend(verdict.cut_from.map(|offset| format!("cut {offset}")));
        words.extend(verdict.harmless_gaps.iter().map(|gap| show("accept", gap)));
        words.extend(verdict.missing.iter().chain(&verdict.unreadable).map(|lost| show("lose", lost)));
        words.extend(verdict.keeps_cut.then(|| "keep cut".to_owned()));
        match &verdict.sequel {
            Sequel::Skip { offsets, sets_all_aside: false } => words.push(show("skip", offsets)),
            Sequel::Skip { offsets, sets_all_aside: true } => words.push(show("set aside and skip", offsets)),
            Sequel::RejectWrites => words.push("reject writes".to_owned()),
            Sequel::Serve | Sequel::Replicate | Sequel::Mirror => {}
        }
        words.join(", ")
    }
}

/// Checks the outcomes of `changes` for a sole replica and for one of several. An empty one means that the log just serves.
#[track_caller]
fn row(changes: &[Change], alone: &str, replicated: &str) {
    for (redundancy, expected) in [(Redundancy::None, alone), (Redundancy::Replicas, replicated)] {
        let mut case = Case::intact(redundancy);
        changes.iter().for_each(|change| change(&mut case));
        assert_eq!(case.outcome(), expected, "{redundancy:?}");
    }
}

fn crash(case: &mut Case) {
    case.history.was_clean = false;
}

/// The directory is a backup from leader epoch 1, which ends at offset 6.
fn backup(case: &mut Case) {
    case.findings.offsets.end = Offset(6);
    case.findings.named_end = Offset(6);
    case.findings.latest_epoch = Some(LeaderEpoch(1));
    case.findings.closed = Some(ClosedMarker { leader_epoch: LeaderEpoch(1), end_offset: Offset(6) });
}

fn no_files(case: &mut Case) {
    case.findings.is_created = true;
    case.findings.offsets = range(0, 0);
    case.findings.named_end = Offset(0);
    case.findings.latest_epoch = None;
    case.findings.closed = None;
    no_markers(case);
}

fn vanished(case: &mut Case) {
    no_files(case);
    case.history.has_vanished = true;
}

fn no_markers(case: &mut Case) {
    case.findings.head = HeadSigns::Unmarked { was_deleting: false, has_early_index: false };
}

fn no_checkpoints(case: &mut Case) {
    let LogHistory { was_clean, place, .. } = case.history;
    case.history = LogHistory { was_clean, place, ..LogHistory::default() };
}

fn lost_checkpoints(case: &mut Case) {
    no_checkpoints(case);
    case.history.has_lost_recovery_point = true;
}

fn lost_head(case: &mut Case) {
    case.findings.first_segment = Offset(4);
    case.findings.offsets.start = Offset(4);
}

fn gap(case: &mut Case) {
    case.findings.gaps = vec![range(4, 6)];
}

fn corrupt(case: &mut Case) {
    case.findings.offsets.end = Offset(6);
    case.findings.unreadable = Some(range(6, 10));
}

fn moved(case: &mut Case) {
    case.history.place = Place::Moved { recovery_point: Some(Offset(10)), was_clean: case.history.was_clean };
    no_checkpoints(case);
}

fn on_new_disk(case: &mut Case) {
    case.history.place = Place::Stranded;
    no_checkpoints(case);
}

fn old_copy(case: &mut Case) {
    case.history.earlier_copies = Some(0);
}

fn unproven(case: &mut Case) {
    case.findings.unproven = vec![Unproven { base_offset: Offset(4), offsets: range(4, 6), is_abandoned: false }];
}

fn added(case: &mut Case) {
    let segment = Unproven { base_offset: Offset(10), offsets: range(10, 12), is_abandoned: false };
    case.findings.offsets.end = Offset(12);
    case.findings.added =
        Some(Added { base_offset: Offset(10), foreign_from: Some(Offset(10)), segments: vec![segment] });
}

#[test]
fn misplaced_segments_go_one_kind_at_a_time() {
    row(&[|it| it.findings.misplaced = vec![(Misplaced::Deleted, Offset(0))], backup], "Deleted 0", "Deleted 0");

    let both: Change =
        |it| it.findings.misplaced = vec![(Misplaced::Outdated, Offset(0)), (Misplaced::Overlapping, Offset(4))];
    row(&[both], "Overlapping 4", "Overlapping 4");
}

#[test]
fn a_vanished_directory_is_a_loss() {
    row(&[vanished], "lose 0..10, skip 0..10", "Lacking, lose 0..10");
    row(&[vanished, crash], "lose 0..11, skip 0..100000011", "Lacking, lose 0..11");
    row(&[lost_checkpoints, vanished, crash], "lose 0..1, skip 0..100000001", "Lacking, lose 0..1");
}

#[test]
fn a_missing_segment_is_a_loss_and_moves_no_offset() {
    row(&[gap], "lose 4..6", "lose 4..6");
    row(&[gap, |it| it.history.log_start_offset = Some(Offset(6))], "", "");
}

#[test]
fn a_lost_head_is_found_without_its_marker_and_its_checkpoint() {
    let lost = "Lacking, lose 0..4";
    row(&[lost_head], lost, lost);
    row(&[lost_head, crash], lost, lost);
    row(&[lost_head, no_markers], lost, lost);
    row(&[lost_head, no_markers, lost_checkpoints], lost, lost);
    row(&[lost_head, no_markers, moved], lost, lost);
}

#[test]
fn a_deleted_head_is_no_loss() {
    row(&[lost_head, |it| it.findings.head = HeadSigns::Marked(Offset(4))], "", "");
    row(&[lost_head, no_markers, |it| it.history.deleted_end = Some(Offset(4))], "", "");
}

#[test]
fn an_older_directory_is_a_loss() {
    row(&[backup], "lose 6..10, skip 6..10", "Lacking, lose 6..10");
    row(&[backup, crash], "lose 6..10, skip 6..100000010", "Lacking, lose 6..10");
}

#[test]
fn the_log_start_of_another_partition_erases_no_log() {
    let foreign_start: Change = |it| it.history.log_start_offset = Some(Offset(8));
    row(&[backup, foreign_start], "lose 8..10, set aside and skip 6..10", "Lacking, lose 8..10");
}

#[test]
fn a_log_that_is_moved_by_hand_continues_at_its_end() {
    row(&[moved], "", "Suspect");
    row(&[on_new_disk], "", "Lacking, lose 10..100000010");
}

#[test]
fn a_backup_on_another_disk_reuses_no_offset() {
    row(&[backup, moved], "lose 6..10, skip 6..10", "Suspect");
    row(&[backup, on_new_disk], "lose 6..200000007, skip 6..300000007", "Lacking, lose 6..300000006");

    let second_restore: Change = |it| it.assignment.leader_epoch = LeaderEpoch(6);
    row(&[backup, on_new_disk, second_restore], "lose 6..400000007, skip 6..500000007", "Lacking, lose 6..500000006");
}

#[test]
fn a_replica_that_was_out_of_sync_is_not_blamed_for_its_disk() {
    row(&[backup, on_new_disk, |it| it.assignment.standing = Standing::Unproven], "", "Lacking");
}

#[test]
fn an_empty_log_stands_in_for_a_missing_disk_until_records_are_put_there() {
    row(&[no_files, on_new_disk], "", "Lacking, placeholder");

    let had_placeholder: Change = |it| it.history.had_placeholder = true;
    row(&[backup, no_checkpoints, had_placeholder], "lose 6..200000007, skip 6..300000007", "lose 6..300000006");
}

#[test]
fn an_old_copy_of_a_disk_has_an_unknown_end_unless_a_newer_one_exists() {
    row(&[old_copy], "lose 10..11, skip 10..100000011", "");
    row(&[|it| it.history.earlier_copies = Some(1)], "lose 10..100000011, skip 10..200000011", "");

    let all_old: Change = |it| it.assignment.standing = Standing::AmongOldCopies;
    row(&[old_copy, all_old], "lose 10..11, skip 10..100000011", "lose 10..11");
}

#[test]
fn an_unfinished_copy_that_is_renamed_by_hand_is_a_loss() {
    row(&[|it| it.findings.marked_end = Offset(20)], "lose 10..20, skip 10..20", "lose 10..20");
}

#[test]
fn a_segment_of_unknown_origin_is_distrusted_or_cut() {
    row(&[unproven], "distrust 4..6", "Lacking, distrust 4..6");
    row(&[added], "distrust 10..12", "Lacking, distrust 10..12");
    row(&[added, crash], "Suspect, cut 10", "Suspect, cut 10");
    row(&[added, crash, |it| it.history.high_watermark = Some(Offset(12))], "", "");
}

#[test]
fn corruption_waits_for_a_repair_or_a_salvage() {
    row(&[corrupt], "reject writes", "Lacking, lose 6..10");
}

#[test]
fn intact_batches_behind_the_end_are_kept_unless_a_crash_explains_them() {
    let cut: Change = |it| it.findings.has_intact_cut = true;
    row(&[cut], "keep cut", "keep cut");
    row(&[cut, crash], "", "");
}

#[test]
fn the_gaps_of_kafkas_compaction_are_accepted() {
    let from_kafka: Change = |it| {
        it.findings.may_be_compacted_by_kafka = true;
        it.history.deleted_end = None;
    };
    row(&[gap, no_markers, from_kafka], "accept 4..6, lose 4..6", "accept 4..6, lose 4..6");
}

#[test]
fn a_mirror_copies_its_lost_end_again() {
    let mut case = Case::intact(Redundancy::MirrorSource);
    backup(&mut case);
    assert!(matches!(case.plan(), Plan::Use(Verdict { sequel: Sequel::Mirror, .. })));
    assert_eq!(case.outcome(), "lose 6..10");
}

/// Each combination of one change from each of `dimensions`, for each redundancy and standing.
fn all_cases(dimensions: &[&[Change]]) -> Vec<Case> {
    let mut cases = Vec::new();
    for redundancy in REDUNDANCIES {
        for standing in STANDINGS {
            let mut case = Case::intact(redundancy);
            case.assignment.standing = standing;
            cases.push(case);
        }
    }

    for changes in dimensions {
        for unchanged in cases.clone() {
            for change in *changes {
                let mut case = unchanged.clone();
                change(&mut case);
                cases.push(case);
            }
        }
    }
    cases
}

#[test]
fn an_intact_log_just_serves() {
    let lagging: Change = |it| it.history.high_watermark = Some(Offset(7));
    let unsynced: Change = |it| it.assignment.has_durable_acks = false;
    for case in all_cases(&[&[crash], &[no_markers], &[no_checkpoints, lost_checkpoints, lagging], &[unsynced]]) {
        assert_eq!(case.outcome(), "", "{case:?}");
    }
}

#[test]
fn no_combination_erases_a_record_hides_a_gap_or_reuses_an_offset() {
    let pending: Change = |it| it.findings.losses = vec![Loss { offsets: range(6, 14), state: LossState::Pending }];
    let cases = all_cases(&[
        &[crash],
        &[backup, vanished, corrupt, added, lost_head, gap, unproven],
        &[no_markers],
        &[pending, |it| it.findings.marked_end = Offset(20)],
        &[lost_checkpoints, moved, on_new_disk],
        &[old_copy, |it| it.history.had_placeholder = true],
        &[|it| it.assignment.has_durable_acks = false],
    ]);

    for case in &cases {
        let Plan::Use(verdict) = case.plan() else { panic!("nothing is misplaced: {case:?}") };
        let Case { history, findings, assignment } = case;
        let durable = if assignment.has_durable_acks || history.has_vanished { history.high_watermark } else { None };
        let lost_ends = findings.losses.iter().map(|loss| loss.offsets.end);
        let issued_end = lost_ends.chain(durable).fold(findings.marked_end, Ord::max);

        let is_cut_harmless = |from| !history.was_clean && from >= issued_end && Some(from) >= history.high_watermark;
        assert!(verdict.cut_from.is_none_or(is_cut_harmless), "{case:?}");
        assert!(findings.gaps.iter().all(|gap| verdict.missing.contains(gap)), "{case:?}");
        assert!(verdict.unproven.len() >= findings.unproven.len(), "{case:?}");
        if findings.first_segment > Offset::ZERO && assignment.standing != Standing::New {
            assert_eq!(verdict.lost_head, Some(range(0, 4)), "{case:?}");
        }

        let end = findings.offsets.end;
        let on_record = findings.losses.iter().map(|loss| &loss.offsets).chain(&verdict.missing);
        let recorded_end = on_record.map(|lost| lost.end).fold(end, Ord::max);
        let is_old_copy = history.earlier_copies.is_some() && assignment.standing != Standing::New;
        match verdict.sequel {
            Sequel::Serve => assert!(issued_end <= end && !is_old_copy, "{case:?}"),
            Sequel::Skip { offsets, .. } => {
                let margin = if history.was_clean && !is_old_copy { 0 } else { OFFSETS_SKIPPED };
                assert!(offsets.start == end && offsets.end >= issued_end.max(end) + margin, "{case:?}");
            }
            Sequel::RejectWrites => assert!(findings.unreadable.is_some(), "{case:?}"),
            Sequel::Replicate | Sequel::Mirror => {
                assert!(recorded_end >= issued_end || verdict.unreadable.is_some(), "{case:?}");
            }
        }
    }
}
