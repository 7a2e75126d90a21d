//! Counts the syncs that acknowledgements wait for, and those that they do not.

use super::*;
use crate::disk::sim::SyncCounts;
use crate::formats::file_names::{self, SNAPSHOT};

const LOGS: usize = 100;

/// The syncs that `work` makes.
fn syncs_of(disk: &SimDisk, work: impl FnOnce()) -> SyncCounts {
    let before = disk.sync_counts();
    work();
    let after = disk.sync_counts();
    SyncCounts {
        files: after.files - before.files,
        directories: after.directories - before.directories,
        file_system: after.file_system - before.file_system,
    }
}

fn roll_and_write(node: &Node) {
    (0..node.logs.len()).for_each(|index| node.log(index).roll_without_sync(NOW).unwrap());
    write(node, 1);
}

fn run_background_flushes(node: &Node) {
    while (0..node.logs.len()).any(|index| node.log(index).needs_background_flush(false)) {
        (0..node.logs.len()).for_each(|index| node.request_background(index));
        node.workers.write_back.run_all();
    }
}

fn has_snapshot(disk: &SimDisk, offset: i64) -> bool {
    disk.entry(&file_names::path(Path::new("/data/t-0"), Offset(offset), SNAPSHOT)).unwrap().is_some()
}

#[test]
fn a_write_that_rolls_every_segment_waits_for_one_sync() {
    let disk = new_disk();
    let node = start(&disk, LOGS);
    write(&node, 2);

    let awaited = syncs_of(&disk, || roll_and_write(&node));
    assert_eq!(awaited, SyncCounts { files: 1, directories: 0, file_system: 0 });
    assert!((0..LOGS).all(|index| node.log(index).durable_offset() == Offset(3)));

    assert_eq!(syncs_of(&disk, || run_background_flushes(&node)).file_system, 0);
    assert!(has_snapshot(&after_total_loss(&disk), 2));
}

#[test]
fn a_power_cut_before_the_syncs_of_a_roll_loses_nothing() {
    let disk = new_disk();
    let node = start(&disk, 2);
    write(&node, 2);
    roll_and_write(&node);
    roll_and_write(&node);
    node.checkpoint();

    let disk = after_total_loss(&disk);
    assert_eq!(len_of(&disk, "/data/t-0/00000000000000000002.log"), None);

    let node = start(&disk, 2);
    assert!(node.replayed.set_aside.is_empty());
    assert_eq!(read_all(&node.log(0).reader()), numbers(0..4));
    assert_eq!(node.log(0).check_indexes(), Ok(()));
}

#[test]
fn the_recovery_point_waits_for_the_name_of_a_new_segment() {
    let node = start(&new_disk(), 2);
    write(&node, 2);
    roll_and_write(&node);
    assert_eq!(node.log(0).recovery_point().offset, Offset(2));

    run_background_flushes(&node);
    assert_eq!(node.log(0).recovery_point().offset, Offset(3));
}

#[test]
fn a_removed_segment_whose_name_was_durable_is_not_taken_for_a_new_one() {
    let disk = new_disk();
    let node = start(&disk, 2);
    write(&node, 2);
    roll_and_write(&node);
    run_background_flushes(&node);
    node.checkpoint();

    let disk = disk.kill();
    disk.remove_file(Path::new("/data/t-0/00000000000000000002.log")).unwrap();
    assert_eq!(start(&disk, 2).replayed.set_aside.len(), 1);
}

#[test]
fn a_new_segment_keeps_its_name_when_the_journal_is_erased() {
    let disk = new_disk();
    let node = start(&disk, 2);
    write(&node, 2);
    roll_and_write(&node);
    erase(&node);

    assert_eq!(read_all(&start(&after_total_loss(&disk), 2).log(0).reader()), numbers(0..3));
}

#[test]
fn bulk_data_waits_only_for_its_segment_when_a_snapshot_is_due() {
    let disk = new_disk();
    let node = start(&disk, 1);
    append(&mut node.log(0), &[&"x".repeat(300_000)]);
    node.log(0).take_snapshot().unwrap();

    let awaited = syncs_of(&disk, || write(&node, 1));
    assert_eq!(awaited, SyncCounts { files: 1, directories: 0, file_system: 0 });
    assert!(!has_snapshot(&disk, 1), "its indexes are not durable yet");

    assert_eq!(syncs_of(&disk, || run_background_flushes(&node)).file_system, 0);
    assert!(has_snapshot(&disk, 1));
}

#[test]
fn the_roll_of_a_lone_busy_log_does_not_sync_the_file_system() {
    for len in [16_000, 300_000] {
        let disk = new_disk();
        let node = start(&disk, 1);
        append(&mut node.log(0), &[&"x".repeat(len)]);
        assert_eq!(syncs_of(&disk, || roll_and_write(&node)).file_system, 0);
        assert_eq!(node.log(0).durable_offset(), Offset(2));
    }
}

#[test]
fn a_deletion_needs_no_sync_under_the_lock_once_the_log_is_settled() {
    let disk = new_disk();
    let node = start(&disk, 1);
    write(&node, 2);
    roll_and_write(&node);
    node.log(0).advance_log_start_offset(Offset(2), Offset(3), REQUESTED).unwrap();
    let expired = node.log(0).expired_below_log_start(Offset(3));

    crate::Log::settle_below(|| node.log(0), expired.end).unwrap();
    let under_lock = syncs_of(&disk, || assert_eq!(node.log(0).delete(expired).unwrap().segment_count(), 1));
    assert_eq!(under_lock, SyncCounts::default());
    assert!(has_snapshot(&disk, 2));
}

#[test]
fn records_that_nobody_waits_for_do_not_delay_a_flush() {
    let disk = new_disk();
    let node = start(&disk, LOGS);
    write(&node, 1);
    for index in 1..LOGS {
        append_numbers(&mut node.log(index), 1);
        node.log(index).defer_flush();
        node.request_background(index);
    }

    append_numbers(&mut node.log(0), 1);
    node.request(0);
    assert_eq!(syncs_of(&disk, || node.workers.flush.run_all()).files, 1);
    assert_eq!([0, 1].map(|index| node.log(index).durable_offset().0), [2, 1]);

    assert_eq!(syncs_of(&disk, || node.workers.write_back.run_all()).file_system, 0);
    assert!((0..LOGS).all(|index| node.log(index).durable_offset() == Offset(2)));
}

#[test]
fn a_failed_background_sync_takes_the_directory_offline() {
    let disk = new_disk();
    let node = start(&disk, 2);
    write(&node, 2);
    roll_and_write(&node);
    node.workers.write_back.run_all();

    disk.fail_next_sync(SyncFault::DropsPages);
    node.request_background(0);
    node.workers.write_back.run_all();

    assert!(matches!(node.directory.health().failure(), Some(DirectoryFailure::SyncFailed(_))));
    assert_eq!(read_all(&start(&after_total_loss(&disk), 2).log(0).reader()), numbers(0..3));
}

#[test]
fn flushes_overwrite_zeros_that_were_written_ahead() {
    let disk = new_disk();
    let node = start(&disk, 1);
    write(&node, 1);
    for _ in 0..100 {
        node.workers.write_back.run_all();
        let len = len_of(&disk, JOURNAL_0);
        write(&node, 1);
        assert_eq!(len_of(&disk, JOURNAL_0), len);
    }

    assert_eq!(read_all(&start(&after_total_loss(&disk), 1).log(0).reader()), numbers(0..101));
}
