//! Tests of the directory that a partition's log is in, with two directories on one simulated disk.

use ottla_base::{Offset, PartitionIndex, Timestamp, TopicName, Uuid};
use ottla_storage::disk::sim::{SimDisk, SimOptions, SyncFault};
use ottla_storage::disk::{self, ensure_dir};
use ottla_storage::manifest::Row;
use ottla_storage::{LogConfig, QUORUM_FOLDER};

use super::*;

const TOPIC: TopicId = TopicId(Uuid([1; 16]));
const OTHER: TopicId = TopicId(Uuid([2; 16]));
const NOWHERE: DirectoryId = DirectoryId(Uuid([9; 16]));

fn name(topic: &str) -> TopicPartition {
    TopicPartition::new(TopicName::new(topic).unwrap(), PartitionIndex(0))
}

/// The logs of `/a` and `/b`, and the ids of these directories.
fn node_logs(disk: &Arc<SimDisk>) -> (NodeLogs, [DirectoryId; 2]) {
    let environment = crate::testing::environment(disk);
    let settings = ["log.dirs=/a,/b", "metadata.log.dir=/meta"].map(str::to_owned);
    let settings = ottla_settings::load(None, &settings).unwrap().broker;
    let directories = LogDirectories::open(&environment.disk, &settings, &*environment.entropy).unwrap();
    ensure_dir(&**disk, &directories.metadata().path().join(QUORUM_FOLDER)).unwrap();
    directories.adopt_cluster("cluster").unwrap();
    let ids = [directories.data()[0].id(), directories.data()[1].id()];
    (NodeLogs::new(&directories, &environment, &settings), ids)
}

fn claim(node_logs: &NodeLogs, name: &TopicPartition, topic_id: TopicId, assigned: DirectoryId) -> Arc<DirectoryLogs> {
    let logs = node_logs.place(name, topic_id, assigned).unwrap();
    logs.claim(name, topic_id, &LogConfig::default()).unwrap();
    logs.clone()
}

fn fail(logs: &DirectoryLogs, disk: &SimDisk) {
    disk.fail_next_sync(SyncFault::DropsPages);
    logs.directory().update_manifest(|manifest| manifest.header.old_copy_count += 1).unwrap_err();
}

#[test]
fn a_new_log_is_created_in_its_assigned_directory_and_found_there_later() {
    let disk = SimDisk::new(SimOptions::default());
    let (before, [a, b]) = node_logs(&disk);
    assert_eq!(claim(&before, &name("t"), TOPIC, b).directory().id(), b);
    assert_eq!(before.place(&name("t"), TOPIC, a).unwrap().directory().id(), b, "it is there");
    assert_eq!(before.place(&name("t"), OTHER, a).unwrap().directory().id(), a, "this is another");
    drop(before);

    let disk = disk.kill();
    let (after, _) = node_logs(&disk);
    after.all()[1].recover(&name("t")).unwrap();
    assert_eq!((after.directory_of(&name("t"), TOPIC), after.directory_of(&name("t"), OTHER)), (Some(b), None));
    assert_eq!(after.place(&name("t"), TOPIC, a).unwrap().directory().path(), std::path::Path::new("/b"));
    assert_eq!(after.place(&name("t"), TOPIC, NOWHERE).unwrap().directory().path(), std::path::Path::new("/b"));
}

#[test]
fn a_new_log_goes_to_another_directory_if_its_disk_is_full() {
    let disk = SimDisk::new(SimOptions::default());
    let (node_logs, [a, b]) = node_logs(&disk);
    claim(&node_logs, &name("old"), TOPIC, a);
    let row = Row { recovery_point: Some(Offset(1)), ..Row::default() };
    node_logs.all()[0].checkpoints().replace(|_| [(name("lost"), row)].into()).unwrap();
    let health = |index: usize| node_logs.all()[index].directory().health();
    let refusal = disk::Error::new("write", std::path::Path::new("/a"), disk::Cause::Os(28));
    health(0).report_full_disk(&refusal, Timestamp(0));
    let place = |topic, id| node_logs.place(&name(topic), id, a).unwrap().directory().id();
    assert_eq!(place("new", OTHER), b);
    assert_eq!(place("old", TOPIC), a, "it is there");
    assert_eq!(place("lost", OTHER), a, "its loss must be noticed");
    health(1).report_full_disk(&refusal, Timestamp(0));
    assert_eq!(place("new", OTHER), a, "neither has room");
}

#[test]
fn no_empty_log_is_created_if_the_assigned_directory_is_missing() {
    let (node_logs, _) = node_logs(&SimDisk::new(SimOptions::default()));
    let refusal = node_logs.place(&name("t"), TOPIC, NOWHERE).map(drop);
    assert!(matches!(refusal, Err(PlacementError::NotInLogDirs(NOWHERE))));
}

#[test]
fn a_log_that_could_not_be_opened_is_not_created_elsewhere() {
    let disk = SimDisk::new(SimOptions::default());
    let (before, [_, b]) = node_logs(&disk);
    claim(&before, &name("t"), TOPIC, b);
    drop(before);
    let disk = disk.kill();
    let (after, [a, b]) = node_logs(&disk);
    disk.fail_next_open();
    after.all()[1].recover(&name("t")).unwrap_err();
    assert_eq!(claim(&after, &name("t"), TOPIC, a).directory().id(), b);
}

#[test]
fn only_the_partitions_of_a_failed_directory_are_offline() {
    let disk = SimDisk::new(SimOptions::default());
    let (node_logs, [a, b]) = node_logs(&disk);
    claim(&node_logs, &name("lost"), TOPIC, a);
    claim(&node_logs, &name("kept"), TOPIC, b);
    fail(&node_logs.all()[0], &disk);
    for assigned in [a, b] {
        assert!(matches!(node_logs.place(&name("lost"), TOPIC, assigned), Err(PlacementError::Offline { .. })));
        assert_eq!(node_logs.place(&name("kept"), TOPIC, assigned).unwrap().directory().id(), b);
    }
}

#[test]
fn a_topic_deleted_while_its_directory_was_offline_is_moved_aside_by_the_next_start() {
    let disk = SimDisk::new(SimOptions::default());
    let (before, [a, b]) = node_logs(&disk);
    claim(&before, &name("t"), TOPIC, a);
    fail(&before.all()[0], &disk);
    assert!(
        before.move_to_delete(&name("t"), TOPIC, DeletionReason::Moved).unwrap().is_none(),
        "its folder cannot be touched"
    );
    assert_eq!(claim(&before, &name("t"), OTHER, b).directory().id(), b);
    drop(before);

    let disk = disk.kill();
    let (after, _) = node_logs(&disk);
    after.all().iter().for_each(|logs| logs.recover(&name("t")).unwrap());
    assert_eq!(claim(&after, &name("t"), OTHER, b).directory().path(), std::path::Path::new("/b"));
    after.set_strays_aside();
    let folders = after.all()[0].directory().folders().unwrap();
    assert_eq!((folders.live.len(), folders.stray.len()), (0, 1), "kept for the operator");
}

#[test]
fn a_deleted_partition_is_moved_in_the_directory_that_holds_it() {
    let disk = SimDisk::new(SimOptions::default());
    let (node_logs, [_, b]) = node_logs(&disk);
    claim(&node_logs, &name("t"), TOPIC, b);
    assert!(node_logs.move_to_delete(&name("t"), OTHER, DeletionReason::Moved).unwrap().is_none());
    let (logs, folder) =
        node_logs.move_to_delete(&name("t"), TOPIC, DeletionReason::Moved).unwrap().expect("it is there");
    assert_eq!((logs.directory().id(), folder.starts_with("/b")), (b, true));
    assert!(node_logs.move_to_delete(&name("t"), TOPIC, DeletionReason::Moved).unwrap().is_none());
}

/// The logs after a restart. Before it, the replica has left the node while `/a` was offline, and has come back to `/b`.
fn with_partition_in_both_directories() -> (NodeLogs, [DirectoryId; 2]) {
    let disk = SimDisk::new(SimOptions::default());
    let (before, [a, b]) = node_logs(&disk);
    claim(&before, &name("t"), TOPIC, a);
    fail(&before.all()[0], &disk);
    assert!(
        before.move_to_delete(&name("t"), TOPIC, DeletionReason::Moved).unwrap().is_none(),
        "its folder cannot be touched"
    );
    assert_eq!(claim(&before, &name("t"), TOPIC, b).directory().id(), b);
    drop(before);
    let (after, ids) = node_logs(&disk.kill());
    after.all().iter().for_each(|logs| logs.recover(&name("t")).unwrap());
    (after, ids)
}

fn live_and_stray_folders(node_logs: &NodeLogs) -> Vec<(usize, usize)> {
    let folders = node_logs.all().iter().map(|logs| logs.directory().folders().unwrap());
    folders.map(|folders| (folders.live.len(), folders.stray.len())).collect()
}

#[test]
fn of_two_folders_of_a_partition_the_assigned_one_counts_and_the_other_is_kept() {
    let (node_logs, [_, b]) = with_partition_in_both_directories();
    node_logs.resolve_duplicates(&name("t"), TOPIC, b).unwrap();
    assert_eq!(claim(&node_logs, &name("t"), TOPIC, b).directory().id(), b);
    assert_eq!(node_logs.directory_of(&name("t"), TOPIC), Some(b));
    assert_eq!(live_and_stray_folders(&node_logs), [(0, 1), (1, 0)]);
}

#[test]
fn an_empty_folder_does_not_win_over_one_with_the_log() {
    let disk = SimDisk::new(SimOptions::default());
    let (before, [a, b]) = node_logs(&disk);
    claim(&before, &name("t"), TOPIC, b);
    ottla_storage::disk::ensure_dir(&*disk, &before.all()[0].directory().partition_path(&name("t"))).unwrap();
    drop(before);
    let (after, _) = node_logs(&disk.kill());
    after.all().iter().for_each(|logs| logs.recover(&name("t")).unwrap());
    assert!(after.resolve_duplicates(&name("t"), TOPIC, a).is_err());
    assert_eq!(live_and_stray_folders(&after), [(1, 0), (1, 0)]);
}

#[test]
fn two_folders_of_which_none_is_assigned_are_left_to_the_operator() {
    let (node_logs, _) = with_partition_in_both_directories();
    for _ in 0..2 {
        let message = node_logs.resolve_duplicates(&name("t"), TOPIC, NOWHERE).unwrap_err().to_string();
        assert!(message.contains("/a/t-0 and /b/t-0"), "{message}");
        node_logs.set_strays_aside();
    }
    assert_eq!(node_logs.directory_of(&name("t"), TOPIC), None);
    assert_eq!(live_and_stray_folders(&node_logs), [(1, 0), (1, 0)]);
}
