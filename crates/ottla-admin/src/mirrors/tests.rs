//! The description of a mirror and the outcome of its promotion, from the statuses of several brokers.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, ProducerId, TopicId, TopicName, Uuid};
use ottla_metadata::{
    CopyEnd, CopyFailure, Ending, Mirror, MirrorSpec, MirrorState, MirroredPartition, MirroredTopic, TopicState,
};

use super::operations::Statuses;
use super::*;
use crate::TopicPartition;

const PROMOTED: TopicState = TopicState::Promoted(Ending::Failover);

/// A broker's status of the mirror `old`, which has the topic `orders` with two partitions.
fn status(metadata_offset: i64, partitions: Vec<PartitionStatus>) -> MirrorStatus {
    let mirror_id = Uuid([1; 16]);
    let state = TopicState::Mirroring;
    let topic = TopicStatus {
        name: TopicName::new("orders").unwrap(),
        topic_id: TopicId(Uuid([2; 16])),
        topic: MirroredTopic { mirror_id, source_topic_id: None, keep_ms: None, state },
        partition_count: 2,
        partitions,
    };
    let mirror = Mirror {
        name: "old".to_owned(),
        mirror_id,
        source_cluster_id: "source".to_owned(),
        spec: MirrorSpec::of("kafka"),
        state: MirrorState::Mirroring,
        promoted: BTreeSet::new(),
    };
    MirrorStatus {
        extra_acls: Default::default(),
        metadata_offset: Offset(metadata_offset),
        mirror,
        topics: vec![topic],
        problems: vec![],
        groups: None,
    }
}

/// A partition that the broker leads, after `change` to its progress.
fn led(partition: i32, copied: i64, lag: u64, change: impl FnOnce(&mut Progress)) -> PartitionStatus {
    let mut progress = Progress {
        leader_epoch: LeaderEpoch(0),
        log_start: Offset(1000),
        high_watermark: Offset(1000 + copied),
        source_end: Some(Offset(1000 + copied + lag as i64)),
        source_end_age_ms: Some(50),
        lag: Some(lag),
        lag_ms: Some(lag * 10),
        catch_up_rate: (lag > 0).then_some(100),
        problem: None,
    };
    change(&mut progress);
    PartitionStatus { partition: PartitionIndex(partition), stored: Default::default(), progress: Some(progress) }
}

fn stored(partition: i32, stored: MirroredPartition) -> PartitionStatus {
    PartitionStatus { partition: PartitionIndex(partition), stored, progress: None }
}

fn ended(partition: i32, source_end: Option<i64>, failure: Option<CopyFailure>) -> PartitionStatus {
    let end = CopyEnd {
        mirrored_end: Offset(1010),
        writable_from: Offset(1012),
        source_end: source_end.map(Offset),
        aborted: vec![(ProducerId(7), Offset(1005))],
    };
    stored(partition, MirroredPartition { end: Some(end), failure, ..Default::default() })
}

fn in_state(state: TopicState, mut status: MirrorStatus) -> MirrorStatus {
    status.topics[0].topic.state = state;
    status
}

fn describe(statuses: &[MirrorStatus]) -> MirrorDescription {
    merge::describe(statuses, &[]).unwrap()
}

/// The lag, its age, the progress and the time left.
fn numbers(statuses: &[MirrorStatus]) -> (Option<u64>, Option<u64>, Option<u8>, Option<u64>) {
    let summary = describe(statuses).summary;
    (summary.lag, summary.lag_ms, summary.progress_percent, summary.time_left_ms)
}

fn outcome(statuses: Vec<MirrorStatus>, topics: &[String], before: Option<&MirrorDescription>) -> Outcome {
    let responses = statuses.len();
    let mirrors = BTreeMap::from([("old".to_owned(), statuses)]);
    Outcome::of(&Statuses { mirrors, responses, unresponsive: Vec::new() }, "old", topics, before).unwrap()
}

#[test]
fn lag_is_summed_over_all_leaders() {
    let statuses = [status(5, vec![led(0, 100, 300, |_| {})]), status(5, vec![led(1, 500, 100, |_| {})])];
    assert_eq!(numbers(&statuses), (Some(400), Some(3000), Some(60), Some(2000)));
}

#[test]
fn progress_is_complete_only_without_lag() {
    let with_lag = |copied, lag| numbers(&[status(5, vec![led(0, copied, lag, |_| {}), led(1, 0, 0, |_| {})])]);
    assert_eq!(with_lag(1_000_000, 1), (Some(1), Some(10), Some(99), Some(10)));
    assert_eq!(with_lag(0, 0), (Some(0), Some(0), Some(100), Some(0)));
}

#[test]
fn sums_are_unknown_without_one_leader() {
    let statuses = [status(5, vec![led(0, 100, 0, |_| {})])];
    assert_eq!(numbers(&statuses), (None, None, None, None));
    let mirror = describe(&statuses);
    assert_eq!(Vec::from_iter(mirror.partitions().map(|(_, it)| it.lag)), [Some(0), None]);
    assert_eq!(mirror.summary.problems[0].message, "orders-1: no broker that has responded leads the partition");
    assert!(serde_json::to_value(&mirror).unwrap().get("lag").unwrap().is_null());
}

#[test]
fn time_left_is_unknown_unless_the_lag_shrinks() {
    for rate in [None, Some(0), Some(-5)] {
        let partitions = vec![led(0, 10, 10, |it| it.catch_up_rate = rate), led(1, 10, 0, |_| {})];
        assert_eq!(numbers(&[status(5, partitions)]), (Some(10), Some(100), Some(66), None), "{rate:?}");
    }
}

#[test]
fn leader_with_the_higher_epoch_is_right() {
    let deposed = status(4, vec![led(0, 10, 0, |_| {}), led(1, 10, 0, |_| {})]);
    let elected = status(5, vec![led(0, 10, 70, |it| it.leader_epoch = LeaderEpoch(1))]);
    assert_eq!(numbers(&[deposed.clone(), elected.clone()]).0, Some(70));
    assert_eq!(numbers(&[elected, deposed]).0, Some(70));
}

#[test]
fn newest_metadata_has_the_states() {
    let behind = status(4, vec![led(0, 10, 0, |_| {}), led(1, 10, 0, |_| {})]);
    let mut paused = status(5, Vec::new());
    paused.mirror.state = MirrorState::Paused;
    let statuses = [paused, behind];
    assert_eq!(describe(&statuses).topics[0].state, CopyState::Paused);
    assert_eq!(numbers(&statuses), (None, None, None, None));
}

#[test]
fn failed_partition_fails_its_topic_and_mirror_with_a_remedy() {
    let failure = Some(CopyFailure::Overtaken { position: Offset(3), log_start: Offset(9) });
    let failed = stored(1, MirroredPartition { failure, ..Default::default() });
    let mirror = describe(&[status(5, vec![failed]), status(4, vec![led(0, 3, 0, |_| {}), led(1, 3, 0, |_| {})])]);
    assert_eq!((mirror.summary.state, mirror.topics[0].state), (CopyState::Failed, CopyState::Failed));
    assert_eq!(mirror.summary.lag, None);
    let [problem] = &mirror.summary.problems[..] else { panic!("{mirror:?}") };
    assert_eq!(problem.kind, MirrorProblemKind::Overtaken);
    assert!(problem.remedy.contains("`ottla mirror resume old --skip-gaps`"), "{problem:?}");
}

#[test]
fn shared_problems_are_listed_once() {
    let denied = |it: &mut Progress| it.problem = Some(Problem::new(ProblemKind::AccessDenied, "denied"));
    let mut statuses = [status(5, vec![led(0, 0, 0, denied)]), status(5, vec![led(1, 0, 0, denied)])];
    for status in &mut statuses {
        status.problems.push(Problem::new(ProblemKind::SourceUnreachable, "silent"));
    }
    let problems = describe(&statuses).summary.problems;
    let messages = Vec::from_iter(problems.iter().map(|problem| problem.message.as_str()));
    assert_eq!(messages, ["silent", "orders-0 (and 1 more partition): denied"]);
    assert!(problems[0].remedy.contains("mirror.source.kafka.bootstrap.servers"), "{problems:?}");
}

#[test]
fn promoted_topic_does_not_count_for_the_lag() {
    let mut both = status(5, vec![led(0, 10, 5, |_| {}), led(1, 10, 0, |_| {})]);
    let promoted = in_state(PROMOTED, status(5, vec![ended(0, None, None), ended(1, None, None)])).topics.remove(0);
    both.topics.push(TopicStatus { topic_id: TopicId(Uuid([3; 16])), ..promoted });
    let mirror = describe(&[both]);
    assert_eq!((mirror.summary.lag, mirror.topics[1].lag), (Some(5), None));
    assert_eq!(mirror.topics[1].partitions[0].mirrored_end, Some(1010));
    assert!(mirror.summary.problems.is_empty(), "{mirror:?}");
}

#[test]
fn promotion_is_complete_once_all_brokers_have_it() {
    let topics = ["orders".to_owned()];
    let stopping = in_state(TopicState::Stopping(Ending::Failover), status(5, vec![ended(0, None, None)]));
    let mut promoted = in_state(PROMOTED, status(6, vec![ended(0, None, None), ended(1, None, None)]));
    assert_eq!(outcome(vec![stopping.clone()], &topics, None).waiting_for, [TopicPartition::new("orders", 1)]);
    assert!(!outcome(vec![stopping, promoted.clone()], &topics, None).is_complete);
    assert!(outcome(vec![promoted.clone()], &topics, None).is_complete);
    assert!(!outcome(vec![promoted.clone()], &[], None).is_complete);
    promoted.mirror.state = MirrorState::Promoted;
    assert!(outcome(vec![promoted], &[], None).is_complete);
}

#[test]
fn failover_reports_what_any_leader_knew_of_the_source() {
    let before = describe(&[status(5, vec![led(0, 10, 30, |_| {})])]);
    let after = in_state(PROMOTED, status(6, vec![ended(0, None, None), ended(1, Some(1015), None)]));
    let outcome = outcome(vec![after], &[], Some(&before));
    let missing = Vec::from_iter(outcome.partitions.iter().map(|it| (it.missing, it.source_end_age_ms)));
    assert_eq!(missing, [(Some(30), Some(50)), (Some(5), None)]);
    assert_eq!(outcome.missing(), Some(35));
    assert_eq!(outcome.partitions[0].aborted_transactions, [AbortedTransaction { producer_id: 7, first_offset: 1005 }]);
}

#[test]
fn loss_is_unknown_if_the_source_was_never_seen_or_has_diverged() {
    let after = status(6, vec![ended(0, None, None), ended(1, Some(1010), Some(CopyFailure::Recreated))]);
    let outcome = outcome(vec![in_state(PROMOTED, after)], &[], None);
    assert_eq!(Vec::from_iter(outcome.partitions.iter().map(|it| it.missing)), [None, None]);
    assert_eq!(outcome.missing(), None);
}

#[test]
fn each_kind_of_problem_is_one_string_in_json() {
    let kinds = [MirrorProblemKind::NoLeader, MirrorProblemKind::Reported(ProblemKind::Other)];
    assert_eq!(serde_json::to_string(&kinds).unwrap(), r#"["no_leader","other"]"#);
}
