//! Tests of the manifest on the simulated disk: its copies, and their loss.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::{
    BrokerEpoch, BrokerId, DirectoryId, Incarnation, LeaderEpoch, Offset, PartitionIndex, SeededEntropy, TopicId,
    TopicName, TopicPartition, Uuid,
};

use super::*;
use crate::disk::sim::{SimDisk, SimOptions};
use crate::disk::{Disk, atomic_write, ensure_dir, read_file};
use crate::{CleanShutdown, LogDirectory, LogDirectoryOptions, OpenError};

pub(crate) const DATA: &str = "/data";
pub(crate) const TOPIC: TopicId = TopicId(Uuid([7; 16]));
pub(crate) const MARK: CleanShutdown = CleanShutdown { broker_epoch: Some(BrokerEpoch(9)) };

fn try_open(disk: &Arc<SimDisk>) -> Result<LogDirectory, OpenError> {
    let options = LogDirectoryOptions { path: DATA.into(), node_id: BrokerId(1), ballast_bytes: 0 };
    LogDirectory::open(disk.clone(), options, Some("cluster"), &SeededEntropy::new(1))
}

pub(crate) fn open(disk: &Arc<SimDisk>) -> LogDirectory {
    try_open(disk).unwrap()
}

pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(DATA).join(name)
}

pub(crate) fn put(disk: &SimDisk, name: &str, text: &str) {
    atomic_write(disk, &path(name), text.as_bytes()).unwrap();
}

pub(crate) fn text(disk: &SimDisk, name: &str) -> Option<String> {
    read_file(disk, &path(name), 1 << 20).unwrap().map(|bytes| String::from_utf8(bytes).unwrap())
}

pub(crate) fn name() -> TopicPartition {
    TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(3))
}

/// A directory whose manifest has a value in every field, after a clean shutdown.
pub(crate) fn filled(disk: &Arc<SimDisk>) -> LogDirectory {
    let directory = open(disk);
    ensure_dir(&**disk, &path("t-3")).unwrap();
    put(disk, "t-3/partition.metadata", &format!("version: 0\ntopic_id: {}", TOPIC.0));
    put(disk, "cluster_position", "41");

    let notes = Notes {
        losses: vec![Offset(20)..Offset(25), Offset(30)..Offset(31)],
        epoch_jump: Some(EpochJump { offset: Offset(50), leader_epoch: LeaderEpoch(10_001) }),
        is_placeholder: true,
        is_start_unconfirmed: false,
    };
    let [recovery_point, log_start, high_watermark, deleted_end] = [100, 12, 99, 10].map(|it| Some(Offset(it)));
    let row = Row { topic_id: Some(TOPIC), recovery_point, log_start, high_watermark, deleted_end, notes };

    let other = DirectoryId(Uuid([8; 16]));
    let revision = |count| Some(Revision { run: 1, started_at: 1000, count });
    let fill = |manifest: &mut Manifest| {
        manifest.rows.insert(name(), row);
        let header = &mut manifest.header;
        header.runs = Runs::default().followed_by(Incarnation(Uuid([9; 16])), 1);
        header.revision = revision(4);
        header.siblings.insert(other, Sibling { start_counter: 1, revision: revision(6) });
        header.departures.push(Departure { topic_id: TOPIC, partition: PartitionIndex(4), to: other });
        header.is_old_copy = true;
        header.old_copy_count = 2;
    };
    directory.update_manifest(fill).unwrap();
    directory.mark_clean_shutdown(MARK).unwrap();
    directory
}

/// The manifest without what every start changes.
pub(crate) fn facts(directory: &LogDirectory) -> Manifest {
    let mut manifest = Manifest::clone(&directory.manifest());
    manifest.header.start_counter = 0;
    manifest.header.clean_shutdown = None;
    manifest.header.is_imported = false;
    manifest
}

#[test]
fn one_spoilt_copy_changes_nothing_and_is_written_again() {
    let disk = SimDisk::new(SimOptions::default());
    let expected = facts(&filled(&disk));

    for copy in MANIFEST_FILES {
        for at in (0..text(&disk, copy).unwrap().len() as u64).step_by(7) {
            let disk = SimDisk::new(SimOptions::default());
            drop(filled(&disk));
            disk.rot(&path(copy), at, 1 << (at % 8)).unwrap();

            let directory = open(&disk);
            assert_eq!((facts(&directory), directory.clean_shutdown()), (expected.clone(), Some(MARK)), "byte {at}");
            assert_eq!(text(&disk, MANIFEST_FILES[0]), text(&disk, MANIFEST_FILES[1]));
        }
    }
}

#[test]
fn an_older_copy_loses_to_the_newer_one() {
    for copy in MANIFEST_FILES {
        let disk = SimDisk::new(SimOptions::default());
        drop(open(&disk));
        let older = text(&disk, copy).unwrap();
        let expected = facts(&filled(&disk));

        put(&disk, copy, &older);

        assert_eq!(facts(&open(&disk)), expected);
    }
}

#[test]
fn the_manifest_of_a_clone_moves_no_log_start() {
    let staging = SimDisk::new(SimOptions::default());
    drop(filled(&staging));
    let delete = |manifest: &mut Manifest| manifest.rows.values_mut().for_each(|row| row.log_start = Some(Offset(90)));
    open(&staging).update_manifest(delete).unwrap();

    for (replaced, start_counter) in [(&MANIFEST_FILES[..1], 2), (&MANIFEST_FILES[..], 3)] {
        let disk = SimDisk::new(SimOptions::default());
        drop(filled(&disk));
        replaced.iter().for_each(|copy| put(&disk, copy, &text(&staging, copy).unwrap()));

        let directory = open(&disk);
        assert_eq!(directory.manifest().offset(Checkpoint::LogStartOffset, &name()), Some(Offset(12)));
        assert_eq!(directory.start_counter(), start_counter);
    }
}

#[test]
fn an_unreadable_copy_is_replaced() {
    let disk = SimDisk::new(SimOptions::default());
    let expected = facts(&filled(&disk));

    disk.fail_reads(&path(MANIFEST_FILES[1]), 0..1).unwrap();

    assert_eq!(facts(&open(&disk)), expected);
    assert_eq!(text(&disk, MANIFEST_FILES[0]), text(&disk, MANIFEST_FILES[1]));
}

#[test]
fn a_deleted_directory_is_noted_from_the_removal_of_its_row_until_its_own() {
    let disk = SimDisk::new(SimOptions::default());
    let directory = filled(&disk);
    let rows = directory.manifest().rows.clone();
    let deleted = directory.move_to_delete(&name(), &SeededEntropy::new(2)).unwrap();
    let noted_after = |rows: &Rows| {
        directory.update_manifest(|manifest| manifest.rows = rows.clone()).unwrap();
        directory.manifest().header.deleted.len()
    };

    assert_eq!([&rows, &Rows::new(), &rows].map(noted_after), [0, 1, 1]);
    crate::disk::remove_tree(&*disk, &deleted).unwrap();
    assert_eq!(noted_after(&Rows::new()), 0);
}

#[test]
fn a_failed_read_is_no_missing_manifest() {
    let disk = SimDisk::new(SimOptions::default());
    let expected = facts(&filled(&disk));
    disk.remove_file(&path(MANIFEST_FILES[0])).unwrap();
    disk.sync_dir(Path::new(DATA)).unwrap();

    disk.fail_reads(&path(MANIFEST_FILES[1]), 0..1).unwrap();

    assert!(matches!(try_open(&disk), Err(OpenError::Manifest(ManifestError::Disk(_)))));
    assert_eq!(facts(&open(&disk.crash(0))), expected);
}

#[test]
fn a_manifest_of_a_later_version_is_not_overwritten() {
    let disk = SimDisk::new(SimOptions::default());
    drop(filled(&disk));
    let later = "ottla-manifest 2 99\n";
    put(&disk, MANIFEST_FILES[1], &format!("{later}{:08x}\n", crc32c::crc32c(later.as_bytes())));

    assert!(try_open(&disk).unwrap_err().to_string().contains("manifest.1 is of a newer release"));
}

#[test]
fn without_both_copies_only_the_checkpoints_of_the_last_shutdown_count() {
    for has_crashed in [false, true] {
        let disk = SimDisk::new(SimOptions::default());
        drop(filled(&disk));
        if has_crashed {
            drop(open(&disk));
        }
        MANIFEST_FILES.iter().for_each(|copy| disk.remove_file(&path(copy)).unwrap());

        let manifest = open(&disk).manifest();
        let row = &manifest.rows[&name()];
        assert_eq!(manifest.header.start_counter, 2 + u64::from(has_crashed));
        assert_eq!(manifest.header.has_lost_recovery_points, has_crashed);
        assert_eq!(row.recovery_point, (!has_crashed).then_some(Offset(100)));
        assert_eq!((row.log_start, row.notes.is_start_unconfirmed), (Some(Offset(12)), true));
    }
}
