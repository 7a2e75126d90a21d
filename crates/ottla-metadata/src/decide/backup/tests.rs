use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_base::{LeaderEpoch, PartitionIndex, ProducerId, TopicId};

use super::*;
use crate::testing::{Cluster, name, new_topic};
use crate::{
    Bootstrap, Defaults, Ending, Error, IssuedIds, LogStart, MirroredTopic, MirroredTopicRecord, Record, TopicState,
    encode_records,
};

const ID: Uuid = Uuid([9; 16]);
const WHOLE: RestoreScope = RestoreScope::Cluster { is_drill: false, audit_topic: None };

fn cluster_of(count: i32) -> Cluster {
    let mut cluster = Cluster::founded_by(Bootstrap::of_several(&Defaults::default()));
    (0..count).for_each(|broker_id| cluster.start(broker_id, 1, true));
    cluster
}

fn original() -> Cluster {
    let mut cluster = cluster_of(3);
    cluster.create_on("t", &[0, 1, 2], &[("retention.ms", "5"), ("leader.replication.throttled.replicas", "*")]);
    cluster
}

fn root(number: u64, id: u8) -> RootId {
    RootId { number, id: Uuid([id; 16]) }
}

fn begin(scope: RestoreScope) -> AlterBackup {
    AlterBackup::BeginRestore(Restore {
        id: ID,
        root: root(7, 7),
        began_at: Timestamp(1),
        scope,
        brokers: Vec::new(),
        skipped: vec![ID],
        shares_chunks: false,
    })
}

fn finish(saved: &Image, cluster: &Cluster) -> AlterBackup {
    let mut snapshot = Vec::new();
    encode_records(&saved.snapshot_for_backup(), &mut snapshot);
    AlterBackup::FinishRestore(Import {
        restore_id: ID,
        snapshot: ImportedSnapshot::Bytes(snapshot),
        issued: IssuedIds {
            leader_epoch: LeaderEpoch(500_000),
            producer_id: ProducerId(1 << 50),
            schema_id: 9_000_000,
        },
        broker_epochs: cluster.image.brokers.iter().map(|it| (it.broker_id, it.broker_epoch)).collect(),
        now: Timestamp(2),
        foreign_root: None,
    })
}

#[test]
fn either_of_two_announced_roots_can_be_confirmed_but_no_other() {
    let mut cluster = cluster_of(1);
    let confirm = |root| AlterBackup::Confirm { root, newest_point_at: None };
    for id in [1, 2] {
        cluster.submit(&AlterBackup::Announce { after: None, root: root(1, id) }).unwrap();
    }
    assert_eq!(cluster.through_snapshot().backup, cluster.image.backup);

    assert!(cluster.submit(&confirm(root(1, 3))).is_err());
    assert!(cluster.submit(&confirm(root(1, 1))).is_ok());
    assert!(cluster.submit(&confirm(root(1, 2))).is_err());
    assert!(cluster.submit(&AlterBackup::Announce { after: None, root: root(1, 4) }).is_err());
}

#[test]
fn a_smaller_cluster_gets_the_topics_with_deletion_paused_and_ids_skipped() {
    let (saved, mut cluster) = (original().image, cluster_of(2));
    cluster.submit(&begin(WHOLE)).unwrap();
    assert_eq!(cluster.through_snapshot().backup, cluster.image.backup);
    assert_eq!(cluster.create(new_topic("other", 1, 1)), Err(Error::Restoring));
    cluster.submit(&finish(&saved, &cluster)).unwrap();

    let image = &cluster.image;
    let topic = image.topics.by_id(saved.topics.by_name("t").unwrap().topic_id).unwrap();
    assert_eq!(Vec::from_iter(topic.configs.keys()), ["retention.ms"]);
    assert_eq!(cluster.partition("t").isr.len(), 2);
    assert!(image.is_deletion_paused() && !image.backup.is_detached);
    let IssuedIds { leader_epoch, producer_id, schema_id } = image.issued_ids();
    assert!(leader_epoch.0 > 500_000 && producer_id.0 > 1 << 50 && schema_id > 9_000_000);
}

#[test]
fn a_restored_cluster_awaits_its_takeover_until_it_is_attached_or_detached() {
    for is_detached in [false, true] {
        let mut cluster = cluster_of(1);
        cluster.submit(&AlterBackup::Announce { after: None, root: root(1, 1) }).unwrap();
        cluster.submit(&AlterBackup::Confirm { root: root(1, 1), newest_point_at: None }).unwrap();
        cluster.submit(&begin(WHOLE)).unwrap();
        let AlterBackup::FinishRestore(import) = finish(&original().image, &cluster) else { unreachable!() };
        cluster.submit(&AlterBackup::FinishRestore(Import { foreign_root: Some(9), ..import })).unwrap();

        let expected = PendingTakeover { point: root(7, 7), continues_point: false, last_root: 9 };
        assert_eq!(cluster.through_snapshot().pending_takeover(), Some(expected));
        assert_eq!(cluster.image.backup.confirmed, None);

        cluster.submit(&AlterBackup::SetDetached(is_detached)).unwrap();
        assert_eq!(cluster.image.cluster_setting(RECOVERED_TAKEOVER), None);
    }
}

#[test]
fn a_restore_replaces_nothing() {
    let mut cluster = original();
    let source = cluster.image.topics.by_name("t").unwrap().topic_id;
    cluster.submit(&begin(WHOLE)).unwrap();
    assert!(cluster.submit(&finish(&Image::empty(), &cluster)).is_err());
    cluster.submit(&AlterBackup::CancelRestore(ID)).unwrap();
    assert!(cluster.submit(&begin(RestoreScope::Topic { source, name: name("t") })).is_err());

    cluster.submit(&begin(RestoreScope::Topic { source, name: name("copy") })).unwrap();
    assert_eq!(cluster.through_snapshot().backup, cluster.image.backup);
    assert_eq!(cluster.create(new_topic("copy", 1, 1)), Err(Error::Restoring));
    cluster.submit(&finish(&cluster.image, &cluster)).unwrap();
    assert!(cluster.image.topics.by_id(TopicId(ID)).unwrap().deletion_paused_at().is_some());
    assert!(!cluster.image.is_deletion_paused());
}

#[test]
fn empty_topics_are_removed_only_while_the_restore_seals_them() {
    let saved = original().image;
    let mut cluster = cluster_of(1);
    cluster.create_on("early", &[0], &[]);
    let topic = cluster.image.topics.by_name("early").unwrap().clone();
    let remove = AlterBackup::RemoveEmptyTopics { restore_id: ID, topics: vec![topic.topic_id] };

    cluster.submit(&begin(WHOLE)).unwrap();
    cluster.submit(&AlterBackup::CancelRestore(ID)).unwrap();
    assert!(!cluster.image.is_sealed(&topic));
    assert!(cluster.submit(&remove).is_err());

    cluster.submit(&begin(WHOLE)).unwrap();
    assert!(cluster.image.is_sealed(&topic));
    cluster.submit(&remove).unwrap();
    cluster.submit(&remove).unwrap();
    cluster.submit(&finish(&saved, &cluster)).unwrap();
    assert_eq!(Vec::from_iter(cluster.image.topics.iter().map(|topic| topic.name.as_str())), ["t"]);
}

#[test]
fn only_a_cluster_without_brokers_begins_to_await_a_restore() {
    let mut formed = cluster_of(1);
    formed.submit(&AlterBackup::AwaitRestore).unwrap();
    assert!(!formed.image.awaits_restore());

    let mut cluster = cluster_of(0);
    cluster.submit(&AlterBackup::AwaitRestore).unwrap();
    cluster.submit(&AlterBackup::ForgoRestore).unwrap();
    assert!(!cluster.image.awaits_restore());

    cluster.submit(&AlterBackup::AwaitRestore).unwrap();
    cluster.start(0, 1, true);
    cluster.submit(&begin(WHOLE)).unwrap();
    cluster.submit(&AlterBackup::ForgoRestore).unwrap();
    assert!(cluster.through_snapshot().awaits_restore());

    cluster.submit(&finish(&original().image, &cluster)).unwrap();
    cluster.submit(&AlterBackup::AwaitRestore).unwrap();
    assert_eq!(cluster.image.cluster_setting(RESTORE_AWAITED), None);
}

#[test]
fn the_logs_of_a_broker_do_not_count_after_its_restart() {
    let (saved, mut cluster) = (original().image, cluster_of(2));
    cluster.submit(&begin(WHOLE)).unwrap();
    let outdated = finish(&saved, &cluster);
    cluster.fence(1);
    cluster.start(1, 2, false);

    assert!(cluster.submit(&outdated).is_err());
    cluster.submit(&AlterBackup::CancelRestore(ID)).unwrap();
    assert!(cluster.image.topics.is_empty() && cluster.image.backup.is_detached);
}

#[test]
fn a_point_lacks_the_secret_of_the_nodes() {
    let image = original().image;
    let saved = Image::from_snapshot(&image.snapshot_for_backup(), Offset::ZERO);
    assert!(image.generation.is_some() && saved.generation.is_none());
}

/// Submits `change` for the partition of `t`, and returns its log start offset afterwards.
fn move_start(cluster: &mut Cluster, change: LogStartChange) -> Option<i64> {
    let (topic_id, partition) = (cluster.image.topics.by_name("t").unwrap().topic_id, PartitionIndex(0));
    cluster.submit(&AlterBackup::MoveLogStarts(vec![LogStartMove { topic_id, partition, change }])).unwrap();
    let restarted = cluster.through_snapshot();
    restarted.topics.by_name("t").unwrap().log_starts.get(&partition).map(|start| start.offset.0)
}

fn start(offset: i64, leader_epoch: i32) -> LogStart {
    LogStart { offset: Offset(offset), leader_epoch: LeaderEpoch(leader_epoch) }
}

#[test]
fn a_late_change_of_a_log_start_deletes_nothing() {
    use LogStartChange::{Advance, Remove};
    let mut cluster = cluster_of(2);
    cluster.create_on("t", &[0, 1], &[("remote.storage.enable", "true")]);
    let remove = |leader_epoch, known| Remove { leader_epoch: LeaderEpoch(leader_epoch), known };

    assert_eq!(move_start(&mut cluster, Advance(start(5, 0))), Some(5));
    assert_eq!(move_start(&mut cluster, Advance(start(3, 0))), Some(5));
    assert_eq!(move_start(&mut cluster, remove(0, start(5, 0))), Some(5), "the topic still wants it");

    cluster.fence(0);
    assert_eq!(move_start(&mut cluster, Advance(start(9, 0))), Some(5), "the leader is deposed");
    assert_eq!(move_start(&mut cluster, remove(0, start(5, 0))), Some(5));
    assert_eq!(move_start(&mut cluster, remove(1, start(3, 0))), Some(5));
    assert_eq!(move_start(&mut cluster, remove(1, start(5, 0))), None);
}

#[test]
fn only_the_bucket_makes_a_topic_without_remote_storage_tiered() {
    let mut cluster = original();

    assert_eq!(move_start(&mut cluster, LogStartChange::Advance(start(5, 0))), None);
    assert_eq!(move_start(&mut cluster, LogStartChange::Inherit(Offset(5))), Some(5));
    assert_eq!(move_start(&mut cluster, LogStartChange::Inherit(Offset(3))), Some(5));
}

#[test]
fn a_restored_topic_is_tiered_only_if_it_shares_chunks() {
    for shares_chunks in [false, true] {
        let mut cluster = original();
        let source = cluster.image.topics.by_name("t").unwrap().topic_id;
        move_start(&mut cluster, LogStartChange::Inherit(Offset(5)));
        let AlterBackup::BeginRestore(restore) = begin(RestoreScope::Topic { source, name: name("copy") }) else {
            unreachable!()
        };
        cluster.submit(&AlterBackup::BeginRestore(Restore { shares_chunks, ..restore })).unwrap();

        // A point has the log starts of its own instant.
        let AlterBackup::FinishRestore(mut import) = finish(&cluster.image, &cluster) else { unreachable!() };
        let mut snapshot = Vec::new();
        encode_records(&cluster.image.snapshot(), &mut snapshot);
        import.snapshot = ImportedSnapshot::Base64(BASE64_STANDARD.encode(snapshot));
        cluster.submit(&AlterBackup::FinishRestore(import)).unwrap();

        let copy = cluster.image.topics.by_id(TopicId(ID)).unwrap();
        assert_eq!(copy.log_starts.get(&PartitionIndex(0)).map(|it| it.offset), shares_chunks.then_some(Offset(5)));
    }
}

#[test]
fn a_promoted_topic_that_is_restored_under_its_name_knows_its_copied_records() {
    let promoted = TopicState::Promoted(Ending::Promote);
    for (state, new_name, kept) in
        [(promoted, "t", Some(promoted)), (promoted, "copy", None), (TopicState::Mirroring, "t", None)]
    {
        let saved = original().image;
        let topic_id = saved.topics.by_name("t").unwrap().topic_id;
        let state = MirroredTopic { mirror_id: ID, source_topic_id: None, keep_ms: None, state };
        let saved = saved.apply(&[Record::MirroredTopic(MirroredTopicRecord { topic_id, state })], Offset(1_000));

        let mut cluster = cluster_of(3);
        cluster.submit(&begin(RestoreScope::Topic { source: topic_id, name: name(new_name) })).unwrap();
        cluster.submit(&finish(&saved, &cluster)).unwrap();
        assert_eq!(cluster.image.topics.by_name(new_name).unwrap().mirror_state(), kept);
    }
}
