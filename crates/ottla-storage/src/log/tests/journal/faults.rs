//! The journal on a faulty disk: reads that fail, writes that are lost, and files that are corrupt or missing.

use std::io::IoSlice;

use ottla_base::{TopicId, Uuid};

use super::*;
use crate::disk::{File, Open, remove_tree};
use crate::manifest::MANIFEST_FILES;

const FOLDER_0: &str = "/data/t-0";
const JOURNAL_1: &str = "/data/journal-1";

/// The disk of two sound logs after a power failure. Their three records each are only in the journal.
fn crashed() -> Arc<SimDisk> {
    let disk = new_disk();
    let node = start(&disk, 2);
    for index in 0..2 {
        node.log(index).assign_topic_id(TopicId(Uuid([1; 16]))).unwrap();
        node.log(index).on_in_sync().unwrap();
        node.log(index).sync_now().unwrap();
    }
    node.checkpoint();
    write(&node, 3);
    after_total_loss(&disk)
}

/// Replays the journal, and removes it if that allows it, as a start does before it opens any log.
fn replay(disk: &Arc<SimDisk>) -> Option<crate::Replayed> {
    let directory = Node::open_directory(disk.clone()).ok()?;
    let replayed = Journal::replay(&directory, &directory.folders().ok()?.live);
    if replayed.failed.is_empty() {
        Journal::discard(&directory).ok()?;
    }
    Some(replayed)
}

fn assert_complete(disk: &Arc<SimDisk>) {
    let node = start(disk, 2);
    for index in 0..2 {
        assert_eq!(node.log(index).condition(), Condition::Sound);
        assert_eq!(read_all(&node.log(index).reader()), numbers(0..3));
    }
}

fn marker_path(disk: &SimDisk) -> std::path::PathBuf {
    Survey::read(disk, Path::new(FOLDER_0)).unwrap().journal[0].path(Path::new(FOLDER_0))
}

#[test]
fn a_read_that_fails_once_at_any_step_of_a_start_changes_nothing() {
    for read in 0.. {
        let disk = crashed();
        disk.fail_read_at(read);
        drop(start(&disk, 2));
        assert_complete(&after_total_loss(&disk));
        if disk.read_count() <= read {
            return assert!(read > 15, "{read} reads");
        }
    }
}

#[test]
fn an_unreadable_journal_stays_until_it_can_be_read() {
    for group in 1..4 {
        let disk = crashed();
        let position = (group * PAGE_SIZE + 40) as u64;
        disk.fail_reads(Path::new(JOURNAL_0), position..position + 1).unwrap();
        let replayed = replay(&disk).unwrap();
        assert_complete(&after_total_loss(&disk));
        assert_eq!((replayed.failed.len(), replayed.is_damaged), (2, false));
    }
}

#[test]
fn the_doubt_is_durable_before_a_corrupt_journal_goes() {
    let harms: [fn(&SimDisk); 5] = [
        |disk| disk.rot(Path::new(JOURNAL_0), 2 * PAGE_SIZE as u64 + 100, 1).unwrap(),
        |disk| disk.remove_file(Path::new(JOURNAL_0)).unwrap(),
        |disk| disk.open(Path::new(JOURNAL_0), Open::Write).unwrap().set_len(PAGE_SIZE as u64 + 9).unwrap(),
        |disk| MANIFEST_FILES.iter().for_each(|name| disk.remove_file(&Path::new(DATA).join(name)).unwrap()),
        |disk| atomic_write(disk, Path::new("/data/.start_counter"), b"1 journal=bad:").unwrap(),
    ];
    for (case, harm) in harms.into_iter().enumerate() {
        for step in 0.. {
            let disk = crashed();
            harm(&disk);
            disk.file_system(Path::new(DATA)).unwrap().sync().unwrap();
            disk.lose_power_at(disk.io_count() + step);
            let is_done = replay(&disk).is_some_and(|replayed| replayed.failed.is_empty());
            let node = start(&disk.crash(step), 2);
            assert!((0..2).all(|index| node.log(index).condition() != Condition::Sound), "case {case}, step {step}");
            if is_done {
                break;
            }
        }
    }
}

#[test]
fn a_journal_that_was_zeroed_or_emptied_is_corrupt() {
    let harms: [fn(&dyn File); 2] = [
        |file| file.write_all_at(&[IoSlice::new(&vec![0; file.len().unwrap() as usize])], 0).unwrap(),
        |file| file.set_len(0).unwrap(),
    ];
    // After 130 rounds the newest groups are in the second file, and the first one is intact by itself.
    let cases = [(3, &[JOURNAL_0][..]), (3, &[JOURNAL_0, JOURNAL_1]), (130, &[JOURNAL_1])];
    for (rounds, paths) in cases {
        for harm in harms {
            let disk = new_disk();
            write(&start(&disk, 2), rounds);
            let disk = after_total_loss(&disk);

            paths.iter().for_each(|path| harm(&*disk.open(Path::new(path), Open::Write).unwrap()));

            let node = start(&disk, 2);
            assert!(node.replayed.is_damaged && node.directory.is_old_copy(), "{paths:?}");
        }
    }
}

#[test]
fn a_start_finishes_the_renaming_of_the_files() {
    let disk = crashed();
    disk.rename(Path::new(JOURNAL_0), Path::new("/data/journal_0")).unwrap();

    let node = start(&disk, 2);

    assert!(!node.replayed.is_damaged);
    assert_eq!(node.log(0).log_end_offset(), Offset(3));
}

#[test]
fn a_corrupt_journal_is_kept_under_another_name() {
    let disk = crashed();
    disk.rot(Path::new(JOURNAL_0), PAGE_SIZE as u64 + 100, 1).unwrap();
    let bytes = read_file(&*disk, Path::new(JOURNAL_0), u64::MAX).unwrap();
    replay(&disk).unwrap();
    let disk = after_total_loss(&disk);
    let kept = disk.list(Path::new(DATA)).unwrap().into_iter().find(|entry| entry.name.ends_with(".damaged")).unwrap();
    assert_eq!(read_file(&*disk, &Path::new(DATA).join(kept.name), u64::MAX).unwrap(), bytes);
}

#[test]
fn entries_whose_marker_segment_or_directory_is_lost_are_set_aside() {
    let harms: [fn(&SimDisk); 4] = [
        |disk| disk.remove_file(&marker_path(disk)).unwrap(),
        |disk| disk.remove_file(Path::new(SEGMENT_0)).unwrap(),
        |disk| remove_tree(disk, Path::new(FOLDER_0)).unwrap(),
        |disk| atomic_write(disk, Path::new("/data/t-0/00000000000000000000-0000000000000001.journal"), b"").unwrap(),
    ];
    for (case, harm) in harms.into_iter().enumerate() {
        let disk = crashed();
        harm(&disk);
        let stray = replay(&disk).unwrap().set_aside.pop_first().unwrap();
        let disk = after_total_loss(&disk);
        let kept = read_file(&*disk, &stray.join("00000000000000000000.log"), u64::MAX).unwrap().unwrap();
        let node = start(&disk, 2);
        assert_eq!(kept, read(&node.log(1).reader(), 0, 3).unwrap(), "case {case}: both logs had the same batches");
        assert_eq!([0, 1].map(|index| node.log(index).condition() == Condition::Sound), [false, true], "case {case}");
    }
}

#[test]
fn a_write_that_is_lost_with_its_closed_segment_keeps_the_journal() {
    let syncs: [fn(&Node); 4] = [
        |node| {
            for _ in 0..260 {
                write(node, 1);
                node.workers.write_back.run_all();
            }
        },
        erase,
        |node| assert!(node.log(0).close().is_err()),
        |node| assert!(node.log(0).truncate_to(Offset(2), DIVERGED, NOW).is_err()),
    ];
    for sync in syncs {
        let disk = SimDisk::new(SimOptions { has_syncfs: false, ..SimOptions::default() });
        // Two segments can be open.
        let node = start(&disk, 4);
        write(&node, 3);
        assert!(disk.fail_write_back(Path::new(SEGMENT_0)).unwrap());
        write(&node, 1);
        sync(&node);
        assert!(read_all(&start(&after_total_loss(&disk), 4).log(0).reader()).starts_with(&numbers(0..4)));
    }
}

#[test]
fn a_write_that_is_lost_before_its_flush_is_not_acknowledged() {
    // The first one is read for the journal, and the second one skips it.
    for len in [100_000, 300_000] {
        let disk = SimDisk::new(SimOptions { has_syncfs: false, ..SimOptions::default() });
        let node = start(&disk, 10);
        append(&mut node.log(0), &[&"x".repeat(len)]);
        assert!(disk.fail_write_back(Path::new(SEGMENT_0)).unwrap());
        (1..10).for_each(|index| append_numbers(&mut node.log(index), 1));
        (0..10).for_each(|index| node.request(index));
        node.workers.flush.run_all();
        assert_eq!(node.log(0).durable_offset(), Offset::ZERO);
        assert!(node.directory.health().failure().is_some());
    }
}

#[test]
fn a_lost_write_of_a_small_file_fails_its_flush() {
    let disk = new_disk();
    let node = start(&disk, 1);
    write(&node, 1);
    let mut log = node.log(0);
    log.roll_without_sync(NOW).unwrap();

    let snapshot = Path::new("/data/t-0/00000000000000000001.snapshot");
    let mut plan = log.begin_background_flush(false).unwrap();
    while disk.entry(snapshot).unwrap().is_none() {
        log.sync(plan).unwrap();
        plan = log.begin_background_flush(false).unwrap();
    }
    assert!(disk.fail_write_back(snapshot).unwrap());
    assert!(log.sync(plan).is_err());
}
