//! Tests of a mirror's life, from its creation to its deletion.

use ottla_base::{LeaderEpoch, Offset, Timestamp};

use super::*;
use crate::testing::{Cluster, name, new_topic};
use crate::{
    CopyEnd, CopyFailure, CopyStart, CreatePartitions, Ending, Error, MirrorSpec, MirrorState, NewPartitions,
    SourceEpoch, Topic,
};

const START: CopyStart = CopyStart { offset: Offset(11), base_offset: Offset(10) };

fn creation() -> CreateMirror {
    CreateMirror { name: "kafka".into(), source_cluster_id: "other".into(), spec: MirrorSpec::of("kafka") }
}

/// A cluster with a mirror of the topics `a` and `b`, each with two partitions.
fn mirroring() -> Cluster {
    mirroring_with(creation())
}

fn mirroring_with(creation: CreateMirror) -> Cluster {
    let mut cluster = Cluster::of(3);
    cluster.submit(&creation).unwrap();
    assert_eq!(cluster.add_mirrored(&["a", "b"]), Ok(vec![Ok(()); 2]));
    cluster
}

fn seen(epoch: i32) -> SourceEpoch {
    SourceEpoch { epoch: LeaderEpoch(epoch), offset: Offset(20) }
}

fn ended() -> CopyEvent {
    CopyEvent::Ended(CopyEnd { mirrored_end: Offset(30), writable_from: Offset(31), source_end: None, aborted: vec![] })
}

fn stop(topics: &[&str]) -> MirrorChange {
    MirrorChange::Stop { topics: topics.iter().map(|topic| name(topic)).collect(), ending: Ending::Promote }
}

impl Cluster {
    fn mirror(&self) -> &Mirror {
        &self.image.mirrors["kafka"]
    }

    fn mirrored(&self, topic: &str) -> &Topic {
        self.image.topics.by_name(topic).unwrap()
    }

    fn copy_of_a(&self) -> &MirroredPartition {
        self.mirrored("a").mirror.as_ref().unwrap().partition(PartitionIndex(0))
    }

    fn alter_mirror(&mut self, change: MirrorChange) -> Result<(), MirrorError> {
        self.submit(&AlterMirror { mirror_id: self.mirror().mirror_id, change })
    }

    fn alter_mirrored(&mut self, change: TopicsChange) -> Result<Vec<Result<(), Error>>, MirrorError> {
        self.submit(&AlterMirroredTopics { mirror_id: self.mirror().mirror_id, change })
    }

    fn add_mirrored(&mut self, topics: &[&str]) -> Result<Vec<Result<(), Error>>, MirrorError> {
        let new = |it: &&str| NewMirroredTopic { topic: new_topic(it, 2, 3), source_topic_id: None };
        self.alter_mirrored(TopicsChange::Create(topics.iter().map(new).collect()))
    }

    /// Reports `event` of a partition of `a`.
    fn report_copy(&mut self, partition: i32, leader_epoch: i32, event: CopyEvent) {
        let (topic_id, partition) = (self.mirrored("a").topic_id, PartitionIndex(partition));
        let report = CopyReport { topic_id, partition, leader_epoch: LeaderEpoch(leader_epoch), event };
        self.submit(&ReportCopies { reports: vec![report] });
        assert_eq!(self.through_snapshot(), self.image);
    }
}

#[test]
fn creation_can_be_repeated_only_with_the_same_options() {
    let mut cluster = mirroring();
    assert!(cluster.decide(&creation()).records.is_empty());
    let other = CreateMirror { spec: MirrorSpec { copies_acls: true, ..creation().spec }, ..creation() };
    assert_eq!(cluster.submit(&other), Err(MirrorError::Exists("kafka".into())));
}

#[test]
fn cluster_does_not_mirror_itself() {
    let mut cluster = mirroring();
    let source_cluster_id = cluster.image.cluster_id.unwrap().to_string();
    let created = cluster.submit(&CreateMirror { name: "own".into(), source_cluster_id, ..creation() });
    assert!(matches!(created, Err(MirrorError::Invalid(_))));
}

#[test]
fn only_the_mirror_adds_partitions_and_only_to_its_own_topics() {
    let mut cluster = mirroring();
    cluster.create(new_topic("own", 1, 3)).unwrap();
    let grown = |topic| vec![NewPartitions { name: name(topic), count: 3, assignments: None }];
    let by_client = CreatePartitions { topics: grown("a"), validate_only: false };
    assert_eq!(cluster.submit(&by_client), [Err(Error::MirroredTopic)]);
    assert_eq!(cluster.alter_mirrored(TopicsChange::Grow(grown("a"))), Ok(vec![Ok(())]));
    assert_eq!(cluster.alter_mirrored(TopicsChange::Grow(grown("own"))), Err(MirrorError::ForeignTopic(name("own"))));
    assert_eq!(cluster.add_mirrored(&["own"]), Ok(vec![Err(Error::TopicExists { name: name("own") })]));
    assert!(!cluster.mirrored("own").is_mirrored());
}

#[test]
fn late_reports_are_ignored() {
    let mut cluster = mirroring();
    cluster.report_copy(0, 0, CopyEvent::Began(START, Timestamp(1)));
    cluster.report_copy(0, 0, CopyEvent::SawEpoch(seen(5)));
    let before = cluster.copy_of_a().clone();
    assert_eq!((before.start, before.source_epoch), (Some(START), Some(seen(5))));
    cluster.report_copy(0, 0, CopyEvent::Began(START, Timestamp(2)));
    cluster.report_copy(0, 0, CopyEvent::SawEpoch(seen(4)));
    cluster.report_copy(0, 0, ended());
    cluster.fence(cluster.partition("a").leader.unwrap().0);
    cluster.report_copy(0, 0, CopyEvent::SawEpoch(seen(6)));
    cluster.report_copy(0, 0, CopyEvent::Failed(CopyFailure::Recreated));
    assert_eq!(*cluster.copy_of_a(), before);
}

#[test]
fn copy_that_keeps_its_records_does_not_begin_again() {
    let spec = MirrorSpec { keep_ms: Some(1000), ..creation().spec };
    let mut cluster = mirroring_with(CreateMirror { spec, ..creation() });
    cluster.report_copy(0, 0, CopyEvent::Began(START, Timestamp(1)));
    cluster.report_copy(0, 0, CopyEvent::SawEpoch(seen(5)));

    cluster.report_copy(
        0,
        0,
        CopyEvent::Began(CopyStart { offset: Offset(99), base_offset: Offset(99) }, Timestamp(2)),
    );
    assert_eq!(cluster.copy_of_a().start, Some(START));
}

#[test]
fn markers_are_the_copied_resets_and_those_of_the_promotion() {
    let mut cluster = mirroring();
    cluster.report_copy(0, 0, CopyEvent::Began(START, Timestamp(1)));
    for offset in [15, 15, 12, 30] {
        cluster.report_copy(0, 0, CopyEvent::SawReset(Offset(offset)));
    }
    assert_eq!(cluster.copy_of_a().copied_resets, [Offset(15), Offset(30)]);

    let CopyEvent::Ended(end) = ended() else { unreachable!() };
    let promoted = MirroredPartition { end: Some(end), ..cluster.copy_of_a().clone() };
    assert_eq!(promoted.markers(), [Offset(15)..Offset(16), Offset(30)..Offset(31)].into_iter().collect());
}

#[test]
fn copy_remembers_its_last_seam() {
    let mut cluster = mirroring();
    cluster.report_copy(0, 0, CopyEvent::Began(START, Timestamp(1)));
    for offset in [15, 30, 20] {
        cluster.report_copy(0, 0, CopyEvent::SawSeam(Offset(offset)));
    }
    assert_eq!(cluster.copy_of_a().seam, Some(Offset(30)));
}

#[test]
fn first_copy_is_confirmed_also_by_a_leader_whose_clock_is_behind() {
    let mut cluster = mirroring();
    cluster.report_copy(0, 0, CopyEvent::Began(START, Timestamp(9)));
    cluster.report_copy(0, 0, CopyEvent::Synced(Timestamp(5), Offset(50)));
    cluster.report_copy(0, 0, CopyEvent::Synced(Timestamp(4), Offset(40)));
    assert_eq!(cluster.copy_of_a().synced_end, Some(Offset(50)));
}

#[test]
fn copy_without_records_may_begin_again_at_a_higher_offset() {
    let mut cluster = mirroring();
    let later = CopyStart { offset: Offset(99), base_offset: Offset(99) };
    for start in [START, later, START] {
        cluster.report_copy(0, 0, CopyEvent::Began(start, Timestamp(1)));
    }
    assert_eq!(cluster.copy_of_a().start, Some(later));
}

#[test]
fn recovery_of_the_quorum_pauses_a_mirror() {
    let mut cluster = mirroring();
    cluster.submit(&crate::RecoverQuorum::at(ottla_base::Timestamp(0))).unwrap();
    assert_eq!(cluster.mirror().state, MirrorState::Paused);
}

#[test]
fn only_a_gap_is_skipped_and_only_on_request() {
    let overtaken = CopyFailure::Overtaken { position: Offset(20), log_start: Offset(50) };
    let truncated = CopyFailure::Truncated { end: Offset(15) };
    for (failure, afterwards) in [(overtaken, None), (truncated, Some(truncated))] {
        let mut cluster = mirroring();
        cluster.report_copy(0, 0, CopyEvent::Failed(failure));
        cluster.alter_mirror(MirrorChange::Resume { skips_gaps: false }).unwrap();
        assert_eq!(cluster.copy_of_a().failure, Some(failure));
        cluster.alter_mirror(MirrorChange::Resume { skips_gaps: true }).unwrap();
        assert_eq!(cluster.copy_of_a().failure, afterwards);
    }
}

#[test]
fn topic_is_promoted_with_its_last_partition_and_never_mirrored_again() {
    let mut cluster = mirroring();
    cluster.alter_mirror(stop(&["a"])).unwrap();
    assert_eq!(cluster.partition("a").leader_epoch, LeaderEpoch(1));
    assert_eq!(cluster.copy_of_a().stop_epoch, Some(LeaderEpoch(1)));
    cluster.report_copy(0, 1, ended());
    assert_eq!(cluster.mirrored("a").mirror_state(), Some(TopicState::Stopping(Ending::Promote)));
    cluster.report_copy(1, 1, ended());
    assert_eq!(cluster.mirrored("a").mirror_state(), Some(TopicState::Promoted(Ending::Promote)));
    assert_eq!(cluster.mirrored("b").mirror_state(), Some(TopicState::Mirroring));

    let entries = cluster.entries.len();
    cluster.alter_mirror(stop(&["a"])).unwrap();
    assert_eq!(cluster.entries.len(), entries);
    assert_eq!(cluster.add_mirrored(&["a"]), Err(MirrorError::ForeignTopic(name("a"))));
}

#[test]
fn stopped_mirror_is_final_and_leaves_no_read_only_topic_behind() {
    let mut cluster = mirroring();
    cluster.alter_mirror(stop(&[])).unwrap();
    assert_eq!(cluster.mirror().state, MirrorState::Stopping);
    assert_eq!(cluster.alter_mirror(MirrorChange::Resume { skips_gaps: false }), Err(MirrorError::Ended));
    assert_eq!(cluster.add_mirrored(&["c"]), Err(MirrorError::Ended));
    cluster.report_copy(0, 1, ended());
    cluster.report_copy(1, 1, ended());
    for change in [MirrorChange::Finish, MirrorChange::Delete { deletes_topics: false }] {
        assert_eq!(cluster.alter_mirror(change), Err(MirrorError::NotPromoted(name("b"))));
    }
    cluster.alter_mirror(MirrorChange::Delete { deletes_topics: true }).unwrap();
    assert!(cluster.image.mirrors.is_empty());
    assert_eq!(Vec::from_iter(cluster.image.topics.iter().map(|topic| topic.name.as_str())), ["a"]);
}
