//! Tests of the journal, with real logs and a real flusher on a simulated disk. `crashes.rs` cuts the power at every I/O.

mod background;
mod buffering;
mod crashes;
mod faults;
mod node;
mod outside_changes;

use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset};
use ottla_records::TransactionResult;

use self::node::{DATA, Node, partition};
use super::fixture::*;
use crate::disk::sim::{Fate, PAGE_SIZE, SimDisk, SimOptions, SyncFault};
use crate::disk::{Disk, atomic_write, read_file};
use crate::formats::journal_marker::Marker;
use crate::manifest::MANIFEST_FILES;
use crate::{Condition, DirectoryFailure, Erasure, Journal, LogConfig, Survey};

const JOURNAL_0: &str = "/data/journal-0";
const SEGMENT_0: &str = "/data/t-0/00000000000000000000.log";

fn start(disk: &Arc<SimDisk>, logs: usize) -> Node {
    Node::start(disk.clone(), &vec![LogConfig::default(); logs], 1 << 20, 1).unwrap()
}

/// Like [`start`], with journal files that need no job to grow.
fn start_grown(disk: &Arc<SimDisk>, logs: usize) -> Node {
    let node = start(disk, logs);
    for path in [JOURNAL_0, "/data/journal-1"] {
        atomic_write(&**disk, Path::new(path), &vec![0; 512 << 10]).unwrap();
    }
    node
}

fn new_disk() -> Arc<SimDisk> {
    SimDisk::new(SimOptions::default())
}

/// Appends one record to each log and flushes, `rounds` times.
fn write(node: &Node, rounds: usize) {
    for _ in 0..rounds {
        for index in 0..node.logs.len() {
            append_numbers(&mut node.log(index), 1);
            node.request(index);
        }
        node.workers.flush.run_all();
    }
}

fn erase(node: &Node) {
    let mut erasure = node.journal().begin_erasure();
    while erasure != Erasure::Done {
        node.workers.write_back.run_all();
        erasure = node.journal().erase();
    }
}

/// The disk after a power cut in which nothing unsynced has survived.
fn after_total_loss(disk: &SimDisk) -> Arc<SimDisk> {
    SimDisk::from_image(disk.crash_point().image_of(Fate::Lost), disk.options())
}

fn len_of(disk: &SimDisk, path: &str) -> Option<usize> {
    read_file(disk, Path::new(path), u64::MAX).unwrap().map(|bytes| bytes.len())
}

/// True if the manifest names a journal after a power cut.
fn has_journal(disk: &SimDisk) -> bool {
    Node::open_directory(after_total_loss(disk)).unwrap().journal_id().is_some()
}

#[test]
fn small_appends_survive_a_power_cut_without_a_sync_of_their_segments() {
    let disk = new_disk();
    let node = start(&disk, 50);
    write(&node, 3);
    assert!((0..50).all(|index| node.log(index).durable_offset() == Offset(3)));
    node.checkpoint();

    let disk = after_total_loss(&disk);
    assert_eq!(len_of(&disk, SEGMENT_0), Some(0));
    let node = start(&disk, 50);
    assert!(!node.replayed.is_damaged);
    assert!((0..50).all(|index| read_all(&node.log(index).reader()) == numbers(0..3)));
    assert_eq!(len_of(&disk, JOURNAL_0), None, "the replayed journal is removed");
}

#[test]
fn an_abort_is_journaled_and_a_recovery_indexes_it_again() {
    let disk = new_disk();
    let node = start(&disk, 1);
    for batch in [transactional(7, 0, &["aborted"]), marker(7, TransactionResult::Abort)] {
        node.log(0).append(&batch, LeaderEpoch(0), NOW).unwrap();
    }
    write(&node, 1);
    node.checkpoint();

    let disk = after_total_loss(&disk);
    assert_eq!(len_of(&disk, SEGMENT_0), Some(0));
    start(&disk, 1).close();

    let listed = crate::index::txn::read(&*after_total_loss(&disk), &Path::new(SEGMENT_0).with_extension("txnindex"));
    assert_eq!(Vec::from_iter(listed.unwrap().iter().map(|it| (it.first_offset.0, it.last_offset.0))), [(0, 1)]);
}

#[test]
fn a_busy_journal_grows_and_is_replayed_whole() {
    let disk = new_disk();
    let node = Node::start(disk.clone(), &[LogConfig::default(), LogConfig::default()], 16 << 20, 1).unwrap();
    write(&node, 2100);
    assert!(len_of(&disk, JOURNAL_0).is_some_and(|len| (7 << 20..=8 << 20).contains(&len)));
    assert!(len_of(&disk, "/data/journal-1") > Some(PAGE_SIZE));

    assert_eq!(read_all(&start(&after_total_loss(&disk), 2).log(1).reader()), numbers(0..2100));
}

#[test]
fn bulk_data_is_written_once() {
    for (logs, len) in [(1, 16_000), (3, 300_000)] {
        let disk = new_disk();
        let node = start(&disk, logs);
        for index in 0..logs {
            append(&mut node.log(index), &[&"x".repeat(len)]);
            node.request(index);
        }
        node.workers.flush.run_all();
        assert_eq!((node.log(0).durable_offset(), len_of(&disk, JOURNAL_0)), (Offset(1), None));
    }
}

#[test]
fn a_journal_counts_from_its_first_write_until_it_is_closed() {
    let disk = new_disk();
    let node = start(&disk, 2);
    assert!(!has_journal(&disk));
    write(&node, 1);
    node.directory.raise_start_counter(7).unwrap();
    assert!(has_journal(&disk));

    node.close();
    let disk = after_total_loss(&disk);
    assert!(!has_journal(&disk));
    assert_eq!(read_all(&start(&disk, 2).log(1).reader()), numbers(0..1));
}

#[test]
fn the_files_make_way_for_a_topic_of_their_name() {
    let disk = new_disk();
    let node = start(&disk, 2);
    write(&node, 2);

    Journal::make_way(&node.directory, Some(node.journal()));
    disk.create_dir(Path::new(JOURNAL_0)).unwrap();
    write(&node, 1);

    let disk = after_total_loss(&disk);
    assert_eq!(len_of(&disk, SEGMENT_0), Some(0), "the journal has stayed in use");
    assert!(has_journal(&disk));
    let node = start(&disk, 2);
    assert!(!node.replayed.is_damaged);
    assert_eq!(read_all(&node.log(0).reader()), numbers(0..3));
}

#[test]
fn segments_are_synced_a_few_at_a_time_while_the_other_file_fills() {
    let disk = new_disk();
    let node = start_grown(&disk, 40);
    let jobs: Vec<_> = (0..252)
        .filter(|_| {
            write(&node, 1);
            let has_job = node.workers.write_back.jobs_waiting() > 0;
            node.workers.write_back.run_all();
            has_job
        })
        .collect();
    // A file takes 126 groups of one page, and a job syncs one segment.
    assert_eq!((jobs[0], jobs.len()), (126, 40));
    assert!(jobs.windows(2).all(|pair| (2..=3).contains(&(pair[1] - pair[0]))), "{jobs:?}");
}

#[test]
fn syncs_that_fall_behind_run_side_by_side_and_the_file_waits_for_the_last() {
    let disk = new_disk();
    let node = start_grown(&disk, 33);
    write(&node, 240);
    assert_eq!(node.workers.write_back.jobs_waiting(), 3, "one segment, and two batches of 16");
    for _ in 0..2 {
        node.workers.write_back.run_job();
        node.workers.write_back.complete();
    }
    write(&node, 5);
    let node = start(&after_total_loss(&disk), 33);
    assert!((0..33).all(|index| read_all(&node.log(index).reader()) == numbers(0..245)));
}

#[test]
fn a_segment_is_written_early_and_that_counts_as_no_sync() {
    let disk = new_disk();
    let node = start_grown(&disk, 1);
    let mut jobs = Vec::new();
    for _ in 0..40 {
        append(&mut node.log(0), &[&"x".repeat(10_000)]);
        node.request(0);
        node.workers.flush.run_all();
        jobs.push(node.workers.write_back.jobs_waiting());
        node.workers.write_back.run_all();
    }
    assert_eq!((jobs[26], jobs.iter().sum()), (1, 1), "one job, after 256 KiB");
    assert_eq!(start(&after_total_loss(&disk), 1).log(0).log_end_offset(), Offset(40));
}

#[test]
fn a_group_is_padded_with_zeros_and_not_with_the_one_before() {
    let disk = new_disk();
    let node = start(&disk, 1);
    append(&mut node.log(0), &[&"x".repeat(3_000)]);
    write(&node, 2);
    let bytes = read_file(&*disk, Path::new(JOURNAL_0), u64::MAX).unwrap().unwrap();
    assert!(bytes[2 * PAGE_SIZE + 200..].iter().all(|byte| *byte == 0));
}

#[test]
fn a_full_journal_leaves_the_syncs_to_the_segments() {
    let disk = new_disk();
    let node = start_grown(&disk, 2);
    write(&node, 300);
    assert_eq!((node.workers.write_back.jobs_waiting(), node.log(1).durable_offset()), (1, Offset(300)));
    assert_eq!(len_of(&after_total_loss(&disk), SEGMENT_0), len_of(&disk, SEGMENT_0));

    // The job that has waited syncs one segment, and the next one the rest.
    for _ in 0..2 {
        node.workers.write_back.run_all();
        write(&node, 1);
    }
    let after = after_total_loss(&disk);
    assert!(len_of(&after, SEGMENT_0) < len_of(&disk, SEGMENT_0), "the journal is in use again");
    assert_eq!(read_all(&start(&after, 2).log(0).reader()), numbers(0..302));
}

#[test]
fn a_disk_without_space_for_a_journal_syncs_segments() {
    let disk = SimDisk::new(SimOptions { capacity: Some(512 << 10), ..SimOptions::default() });
    let node = start(&disk, 2);
    write(&node, 2);
    assert_eq!((node.log(0).durable_offset(), len_of(&disk, JOURNAL_0)), (Offset(2), None));
}

#[test]
fn a_failed_sync_of_the_journal_or_behind_it_takes_the_directory_offline() {
    for is_behind in [false, true] {
        let disk = new_disk();
        let node = start(&disk, 2);
        write(&node, 128);
        disk.fail_next_sync(SyncFault::DropsPages);
        if is_behind {
            node.workers.write_back.run_all();
        } else {
            write(&node, 1);
        }
        assert!(matches!(node.directory.health().failure(), Some(DirectoryFailure::SyncFailed(_))));
        assert_eq!(node.log(0).durable_offset(), Offset(128));

        // The page cache still shows the dropped pages to the next process.
        let disk = disk.kill();
        drop(start(&disk, 2));
        assert_eq!(read_all(&start(&after_total_loss(&disk), 2).log(0).reader())[..128], numbers(0..128));
    }
}

#[test]
fn only_the_last_group_may_be_torn() {
    for (group, is_damaged, end) in [(1, true, 0), (2, true, 1), (3, false, 2)] {
        let disk = new_disk();
        write(&start(&disk, 2), 3);
        let disk = after_total_loss(&disk);
        disk.rot(Path::new(JOURNAL_0), (group * PAGE_SIZE + 100) as u64, 1).unwrap();
        let node = start(&disk, 2);
        assert_eq!((node.replayed.is_damaged, node.log(0).log_end_offset()), (is_damaged, Offset(end)));
    }
}

#[test]
fn records_of_a_deleted_journal_count_as_lost() {
    let disk = new_disk();
    let node = start(&disk, 2);
    write(&node, 3);
    node.checkpoint();
    let disk = after_total_loss(&disk);
    disk.remove_file(Path::new(JOURNAL_0)).unwrap();
    let node = start(&disk, 2);
    assert_eq!((node.replayed.is_damaged, node.log(0).condition()), (true, Condition::Lacking));
}

#[test]
fn a_partition_that_cannot_take_its_part_gets_it_in_a_later_replay() {
    let disk = new_disk();
    write(&start(&disk, 2), 3);
    let disk = after_total_loss(&disk);
    let directory = Node::open_directory(disk.clone()).unwrap();
    disk.fail_next_write();
    let replayed = Journal::replay(&directory, &[partition(0), partition(1)]);
    assert_eq!(replayed.failed.len(), 1, "{replayed:?}");
    drop(directory);

    let node = start(&disk, 2);
    assert!((0..2).all(|index| read_all(&node.log(index).reader()) == numbers(0..3)));
    assert!(disk.list(Path::new(DATA)).unwrap().iter().all(|entry| !entry.name.starts_with("journal")));
}

#[test]
fn the_advice_for_a_lost_start_counter_keeps_the_journal() {
    let disk = new_disk();
    write(&start(&disk, 2), 3);
    let (disk, path) = (after_total_loss(&disk), Path::new("/data/.start_counter"));
    // An older release has no manifest.
    MANIFEST_FILES.iter().for_each(|name| disk.remove_file(&Path::new(DATA).join(name)).unwrap());
    disk.remove_file(path).unwrap();
    let advice = Node::open_directory(disk.clone()).unwrap_err().to_string();
    atomic_write(&*disk, path, advice.split('"').nth(1).unwrap().replace('N', "9").as_bytes()).unwrap();
    assert_eq!(read_all(&start(&disk, 2).log(0).reader()), numbers(0..3));
}

#[test]
fn a_marker_above_the_active_segment_is_replaced() {
    let disk = new_disk();
    start(&disk, 1).close();
    let (disk, folder) = (disk.kill(), Path::new("/data/t-0"));
    let marker = Survey::read(&*disk, folder).unwrap().journal[0];
    disk.rename(&marker.path(folder), &Marker { from: Offset(50), ..marker }.path(folder)).unwrap();
    write(&start(&disk, 1), 3);
    assert_eq!(read_all(&start(&after_total_loss(&disk), 1).log(0).reader()), numbers(0..3));
}

#[test]
fn an_erasure_leaves_no_earlier_record_in_either_file() {
    for rounds in [1, 130, 260] {
        let disk = new_disk();
        let node = start(&disk, 3);
        for _ in 0..rounds {
            append(&mut node.log(0), &["secret"]);
            write(&node, 1);
            node.workers.write_back.run_all();
        }
        let has_secret = |path: &str| {
            let bytes = read_file(&*disk, Path::new(path), u64::MAX).unwrap().unwrap();
            bytes.windows(6).any(|window| window == b"secret")
        };
        assert_eq!([JOURNAL_0, "/data/journal-1"].map(has_secret), [true, rounds > 1]);
        erase(&node);
        assert_eq!([JOURNAL_0, "/data/journal-1"].map(has_secret), [false, false]);

        write(&node, 1);
        let node = start(&after_total_loss(&disk), 3);
        assert!(node.replayed.bytes > 0 && !node.replayed.is_damaged);
        assert_eq!(read_all(&node.log(1).reader()), numbers(0..rounds + 1));
    }
}

#[test]
fn journaled_logs_do_not_wait_for_the_files_of_others_in_their_flush() {
    let node = start(&new_disk(), 4);
    write(&node, 1);
    for index in 0..4 {
        if index % 2 == 1 {
            node.log(index).dirty_files.mark_folder();
        }
        append_numbers(&mut node.log(index), index + 1);
        node.request(index);
    }
    let durable = || [0, 1, 2, 3].map(|index| node.log(index).durable_offset().0);

    node.workers.flush.run_job();
    node.workers.flush.complete();
    assert_eq!(durable(), [2, 1, 4, 1]);
    node.workers.flush.run_all();
    assert_eq!(durable(), [2, 3, 4, 5]);
}
