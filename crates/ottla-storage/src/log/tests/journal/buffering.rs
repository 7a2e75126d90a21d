//! The write buffer of a log: who sees its records, and what drains it.

use super::*;
use crate::Log;

const VALUE_LEN: usize = 100;

fn value(offset: i64) -> String {
    format!("{offset:VALUE_LEN$}")
}

fn values(offsets: std::ops::Range<i64>) -> Vec<(i64, String)> {
    offsets.map(|offset| (offset, value(offset))).collect()
}

fn append_full_batch(log: &mut Log) -> crate::Result<()> {
    let batch = batch(&[&value(log.log_end_offset().0)]);
    log.append_for_flush(&batch, LeaderEpoch(0), NOW).map(drop)
}

fn write_full_batches(node: &Node, count: usize) {
    for _ in 0..count {
        append_full_batch(&mut node.log(0)).unwrap();
        node.request(0);
        node.workers.flush.run_all();
    }
}

/// A node whose log has three durable records, of which the file has only the first.
fn with_buffered_records(disk: &Arc<SimDisk>) -> Node {
    let node = start(disk, 1);
    write_full_batches(&node, 3);
    assert_eq!(node.log(0).durable_offset(), Offset(3));
    assert_eq!(len_of(disk, SEGMENT_0), Some(node.log(0).size_in_bytes() as usize / 3));
    node
}

fn records_after_restart(disk: Arc<SimDisk>) -> Vec<(i64, String)> {
    read_all(&start(&disk, 1).log(0).reader())
}

#[test]
fn buffered_records_can_be_read_and_survive_a_kill() {
    let disk = new_disk();
    let node = with_buffered_records(&disk);
    write_full_batches(&node, 30);

    let reader = node.log(0).reader();
    assert_eq!(read_all(&reader), values(0..33));
    assert_eq!(read_mapped(&reader, 0, 33).unwrap(), read(&reader, 0, 33).unwrap());
    assert_eq!(records_after_restart(disk.kill()), values(0..33));
}

#[test]
fn the_buffer_is_drained_before_anything_else_touches_the_file() {
    type Operation = fn(&Node);
    let operations: [(&str, Operation); 6] = [
        ("an unbuffered append", |node| append_numbers(&mut node.log(0), 1)),
        ("a roll", |node| node.log(0).roll_without_sync(NOW).unwrap()),
        ("a truncation", |node| assert!(node.log(0).truncate_to(Offset(2), DIVERGED, NOW).unwrap())),
        ("a stop", Node::close),
        ("an erasure", erase),
        ("a second", |node| (0..2).for_each(|_| _ = node.environment.buffer_pool().drain_old())),
    ];
    for (name, operation) in operations {
        let disk = new_disk();
        let node = with_buffered_records(&disk);
        operation(&node);

        assert_eq!(len_of(&disk, SEGMENT_0), Some(node.log(0).size_in_bytes() as usize), "after {name}");
        assert_eq!(node.environment.buffer_pool().leased_bytes(), 0, "after {name}");
    }
}

#[test]
fn buffered_records_are_saved_when_the_journal_is_removed() {
    let disk = new_disk();
    let node = with_buffered_records(&disk);
    disk.remove_file(Path::new(JOURNAL_0)).unwrap();
    write_full_batches(&node, 1);

    assert_eq!(records_after_restart(after_total_loss(&disk)), values(0..4));
}

#[test]
fn a_sync_of_the_file_system_covers_buffered_records() {
    let disk = new_disk();
    let node = start(&disk, 6);
    write(&node, 1);
    for index in 0..6 {
        append_full_batch(&mut node.log(index)).unwrap();
        node.log(index).dirty_files.mark_folder();
        node.request(index);
    }
    node.workers.flush.run_all();
    assert_eq!((disk.sync_counts().file_system > 0, node.log(5).durable_offset()), (true, Offset(2)));

    assert_eq!(start(&after_total_loss(&disk), 6).log(5).log_end_offset(), Offset(2));
}

#[test]
fn a_full_disk_rejects_the_append_and_not_the_drain() {
    let disk = new_disk();
    let node = with_buffered_records(&disk);
    disk.set_capacity(Some(0));

    let error = (0..1_000).find_map(|_| append_full_batch(&mut node.log(0)).err()).unwrap();
    assert!(error.is_no_space(), "{error}");
    node.log(0).drain_write_buffer().unwrap();
    assert_eq!(len_of(&disk, SEGMENT_0), Some(node.log(0).size_in_bytes() as usize));
}

#[test]
fn a_file_system_that_cannot_reserve_space_gets_no_buffer() {
    let disk = SimDisk::new(SimOptions { has_allocate: false, ..SimOptions::default() });
    let node = start(&disk, 1);
    write_full_batches(&node, 3);

    assert_eq!(len_of(&disk, SEGMENT_0), Some(node.log(0).size_in_bytes() as usize));
}
