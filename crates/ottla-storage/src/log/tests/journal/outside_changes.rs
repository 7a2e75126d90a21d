//! Files that are removed, replaced or on another file system while their logs are in use.

use ottla_base::LeaderEpoch;

use super::*;
use crate::disk::{Open, remove_tree};

fn is_offline(node: &Node) -> bool {
    node.directory.health().failure().is_some()
}

/// Appends a record to each log that is too large for the journal, and flushes.
fn write_bulk(node: &Node) {
    for index in 0..node.logs.len() {
        append(&mut node.log(index), &[&"x".repeat(300_000)]);
        node.request(index);
    }
    node.workers.flush.run_all();
}

fn bytes_of(disk: &SimDisk, path: impl AsRef<Path>) -> Vec<u8> {
    read_file(disk, path.as_ref(), u64::MAX).unwrap().unwrap()
}

fn assert_survive(disk: &SimDisk, logs: usize, end: i64) {
    let node = start(&after_total_loss(disk), logs);
    assert!(!node.replayed.is_damaged);
    for index in 0..logs {
        assert_eq!(node.log(index).log_end_offset(), Offset(end));
        assert_eq!(read_all(&node.log(index).reader()).len(), end as usize);
    }
}

#[test]
fn a_sync_does_not_count_for_a_removed_segment() {
    // One log is synced by itself, and two with their file system.
    for logs in [1, 2] {
        let disk = new_disk();
        let node = start(&disk, logs);
        write_bulk(&node);
        disk.remove_file(&node.log(logs - 1).active.path(".log")).unwrap();
        write_bulk(&node);
        assert!(is_offline(&node));
        assert_eq!(node.log(logs - 1).durable_offset(), Offset(1));
        assert_survive(&disk, logs, 2);
    }
}

#[test]
fn all_removed_segments_are_restored_once_one_is_missed() {
    let disk = new_disk();
    let node = start(&disk, 2);
    write_bulk(&node);
    for index in 0..2 {
        disk.remove_file(&node.log(index).active.path(".log")).unwrap();
        disk.sync_dir(node.log(index).directory()).unwrap();
    }
    node.log(0).close().unwrap_err();
    assert_survive(&disk, 2, 1);
}

#[test]
fn a_closed_segment_is_put_back_as_often_as_it_is_removed() {
    let disk = new_disk();
    let node = start(&disk, 1);
    write_bulk(&node);
    node.log(0).roll(NOW).unwrap();
    write_bulk(&node);
    let reader = node.log(0).reader();

    for _ in 0..2 {
        disk.remove_file(Path::new(SEGMENT_0)).unwrap();
        assert!(reader.has_displaced_closed_segments());
        reader.restore_closed_segments().unwrap();
        assert!(!reader.has_displaced_closed_segments());
    }
    assert_survive(&disk, 1, 2);

    atomic_write(&*disk, Path::new(SEGMENT_0), b"other bytes").unwrap();
    reader.restore_closed_segments().unwrap_err();
    assert_eq!(node.directory.folders().unwrap().stray.len(), 1);
}

#[test]
fn no_append_hides_that_an_open_segment_was_shortened() {
    let disk = new_disk();
    let node = start(&disk, 1);
    write(&node, 2);
    disk.open(Path::new(SEGMENT_0), Open::Write).unwrap().set_len(0).unwrap();

    let error = node.log(0).append(&batch(&["more"]), LeaderEpoch(0), NOW).unwrap_err();

    assert!(error.directory_failure().is_some());
    assert_survive(&disk, 1, 2);
}

#[test]
fn an_older_copy_in_the_place_of_a_segment_is_completed() {
    let disk = new_disk();
    let node = start(&disk, 1);
    write(&node, 2);
    atomic_write(&*disk, Path::new(SEGMENT_0), &bytes_of(&disk, SEGMENT_0)).unwrap();
    write(&node, 2);
    erase(&node);
    assert!(is_offline(&node));
    assert_survive(&disk, 1, 4);
}

#[test]
fn a_segment_whose_place_is_gone_or_taken_is_set_aside() {
    let accidents: [fn(&SimDisk); 3] = [
        |disk| remove_tree(disk, Path::new("/data/t-0")).unwrap(),
        |disk| disk.rename(Path::new("/data/t-0"), Path::new("/data/old")).unwrap(),
        |disk| atomic_write(disk, Path::new(SEGMENT_0), b"other bytes").unwrap(),
    ];
    for accident in accidents {
        let disk = new_disk();
        let node = start(&disk, 1);
        write(&node, 3);
        let written = bytes_of(&disk, SEGMENT_0);
        accident(&disk);
        erase(&node);
        assert!(is_offline(&node));

        let disk = after_total_loss(&disk);
        let stray = disk.list(Path::new(DATA)).unwrap().into_iter().find(|it| it.name.ends_with("-stray")).unwrap();
        assert_eq!(bytes_of(&disk, SEGMENT_0.replace("t-0", &stray.name)), written);
    }
}

#[test]
fn the_journal_keeps_the_only_copy_of_a_closed_segment() {
    let disk = new_disk();
    let node = start(&disk, 1);
    write(&node, 3);
    node.log(0).active.close_handles();
    disk.remove_file(Path::new(SEGMENT_0)).unwrap();
    erase(&node);
    assert!(is_offline(&node));
    assert_eq!(start(&disk.kill(), 1).replayed.set_aside.len(), 1);
}

#[test]
fn the_journal_keeps_the_only_copy_of_an_emptied_segment() {
    let disk = new_disk();
    let node = start(&disk, 1);
    write(&node, 3);
    disk.open(Path::new(SEGMENT_0), Open::Write).unwrap().set_len(0).unwrap();
    erase(&node);
    assert_survive(&disk, 1, 3);
}

#[test]
fn segments_take_over_from_a_removed_journal() {
    let disk = new_disk();
    let node = start(&disk, 3);
    write(&node, 3);
    disk.remove_file(Path::new(JOURNAL_0)).unwrap();
    disk.sync_dir(Path::new(DATA)).unwrap();
    write(&node, 2);
    assert!(!is_offline(&node));
    assert_survive(&disk, 3, 5);
}

#[test]
fn directories_and_files_on_other_file_systems_are_synced_too() {
    let disk = new_disk();
    let node = start(&disk, 3);
    disk.mount(Path::new("/data/t-1")).unwrap();
    disk.mount(&node.log(2).active.path(".log")).unwrap();
    write_bulk(&node);
    node.log(1).roll(NOW).unwrap();
    write_bulk(&node);
    assert_survive(&disk, 3, 2);
}
