use std::sync::atomic::{AtomicBool, Ordering};

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::{Batch, TransactionResult, batches};

use super::fixture::*;
use crate::disk::Disk;
use crate::disk::sim::{Fate, SimDisk};
use crate::{Error, Log};

#[test]
fn truncation_removes_records_and_appends_continue_there() {
    let fixture = Fixture::with_small_segments(500);
    let mut log = fixture.create();
    append_numbers(&mut log, 40);
    assert!(log.truncate_to(Offset(17), DIVERGED, NOW).unwrap());
    assert!(!log.truncate_to(Offset(17), DIVERGED, NOW).unwrap(), "there is nothing left to cut");
    assert_eq!(read_all(&log.reader()), numbers(0..17));
    assert!(matches!(read(&log.reader(), 18, 40), Err(Error::OffsetOutOfRange { .. })));
    append(&mut log, &["new"]);
    assert_eq!(read_all(&log.reader())[16..], [(16, "16".to_owned()), (17, "new".to_owned())]);
    fixture.flush(&mut log);
    assert_eq!(log.durable_offset(), Offset(18));
}

#[test]
fn truncation_is_durable_on_return() {
    let fixture = Fixture::with_small_segments(500);
    let mut log = fixture.create();
    append_numbers(&mut log, 40);
    fixture.flush(&mut log);
    log.truncate_to(Offset(9), DIVERGED, NOW).unwrap();
    for seed in 0..8 {
        let point = fixture.disk.crash_point();
        let image = SimDisk::from_image(point.image(&point.draw_fates(seed)), fixture.disk.options());
        // The checkpoint still has the recovery point 40.
        let (log, recovered) = Fixture::on(image, fixture.config.clone()).recover(40);
        assert_eq!((recovered.cut, recovered.corrupt_at), (None, None));
        assert_eq!(read_all(&log.reader()), numbers(0..9));
    }
}

#[test]
fn records_appended_after_a_truncation_are_not_taken_for_durable() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 40);
    fixture.flush(&mut log);
    log.truncate_to(Offset(9), DIVERGED, NOW).unwrap();
    append(&mut log, &["new"]);
    let point = fixture.disk.crash_point();
    let lost = SimDisk::from_image(point.image(&vec![Fate::Lost; point.effect_count()]), fixture.disk.options());
    let (log, recovered) = Fixture::on(lost, fixture.config).recover(40);
    assert_eq!(recovered.corrupt_at, None, "the recovery point of before the cut is void");
    assert_eq!(read_all(&log.reader()), numbers(0..9));
}

#[test]
fn checkpointing_the_new_recovery_point_removes_the_truncation_file() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 10);
    fixture.flush(&mut log);
    let stale = log.recovery_point();
    log.truncate_to(Offset(5), DIVERGED, NOW).unwrap();
    let has_note = || fixture.names().contains(&"truncation-checkpoint".to_owned());
    log.on_checkpointed(stale).unwrap();
    assert!(has_note(), "a checkpoint that was taken before the cut proves nothing");
    log.on_checkpointed(log.recovery_point()).unwrap();
    assert!(!has_note());
}

#[test]
fn truncating_unsynced_records_writes_no_truncation_file() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 5);
    fixture.flush(&mut log);
    append_numbers(&mut log, 5);
    log.truncate_to(Offset(7), DIVERGED, NOW).unwrap();
    assert!(!fixture.names().contains(&"truncation-checkpoint".to_owned()));
}

#[test]
fn truncating_inside_a_batch_removes_the_whole_batch() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append(&mut log, &["0", "1", "2"]);
    append(&mut log, &["3", "4", "5"]);
    log.truncate_to(Offset(4), DIVERGED, NOW).unwrap();
    assert_eq!(log.log_end_offset(), Offset(3));
}

#[test]
fn truncation_restores_producers_epochs_and_transactions() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    log.append(&sequenced(1, 0, 0, &["0"]), LeaderEpoch(1), NOW).unwrap();
    log.append(&transactional(2, 0, &["1"]), LeaderEpoch(1), NOW).unwrap();
    log.append(&sequenced(1, 0, 1, &["2"]), LeaderEpoch(4), NOW).unwrap();
    log.append(&marker(2, TransactionResult::Abort), LeaderEpoch(4), NOW).unwrap();
    log.truncate_to(Offset(2), DIVERGED, NOW).unwrap();

    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(1)));
    assert_eq!(log.last_stable_offset(Offset(2)), Offset(1), "the transaction is open again");
    assert!(log.reader().aborted_transactions(Offset(0)..Offset(2)).unwrap().is_empty());
    let again = log.append(&sequenced(1, 0, 1, &["2"]), LeaderEpoch(5), NOW).unwrap();
    assert!(!again.duplicate, "its first attempt was cut");
    assert_eq!(log.end_offset_for_epoch(LeaderEpoch(4)), Some((LeaderEpoch(1), Offset(2))));
}

#[test]
fn truncation_updates_the_largest_timestamp() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    for timestamp in [10, 40, 20, 90] {
        log.append(&batch_at(timestamp, "x"), LeaderEpoch(0), NOW).unwrap();
    }
    log.truncate_to(Offset(3), DIVERGED, NOW).unwrap();
    let reader = log.reader();
    assert_eq!(reader.offset_of_max_timestamp(Offset(3)).unwrap().unwrap().offset, Offset(1));
    assert_eq!(reader.offset_for_timestamp(Timestamp(41), Offset(3)).unwrap(), None);
}

#[test]
fn truncating_below_the_first_segment_empties_the_log() {
    let fixture = Fixture::with_small_segments(500);
    let mut log = fixture.create();
    append_numbers(&mut log, 40);
    log.truncate_fully_and_start_at(Offset(100), DIVERGED, NOW).unwrap();
    check_empty_at(&mut log, 100);
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(0)));
    log.truncate_to(Offset(50), DIVERGED, NOW).unwrap();
    check_empty_at(&mut log, 50);
    let (mut log, recovered) = fixture.after_kill().recover(40);
    assert_eq!((recovered.cut, recovered.corrupt_at), (None, None));
    assert_eq!(log.log_start_offset(), Offset(50));
    append(&mut log, &["51"]);
}

#[test]
fn a_truncation_that_fails_changes_nothing_or_says_that_the_log_is_half_removed() {
    type Cut = fn(&mut Log) -> Result<(), Error>;
    let cuts: [Cut; 3] = [
        |log| log.truncate_fully_and_start_at(Offset(100), DIVERGED, NOW),
        |log| log.truncate_to(Offset(9), DIVERGED, NOW).map(drop),
        |log| {
            read_mapped(&log.reader(), 19, i64::MAX).unwrap();
            log.truncate_to(Offset(9), DIVERGED, NOW).map(drop)
        },
    ];
    for cut in cuts {
        let mut half_removals = 0;
        for io in 0.. {
            let fixture = Fixture::with_small_segments(500);
            let mut log = fixture.create();
            append_numbers(&mut log, 20);
            fixture.flush(&mut log);
            fixture.disk.fail_io_at(fixture.disk.io_count() + io);
            match cut(&mut log) {
                Ok(()) => break,
                Err(Error::HalfRemoved(_)) => half_removals += 1,
                Err(error) => assert_eq!(read_all(&log.reader()), numbers(0..20), "I/O {io}: {error}"),
            }
            let (log, recovered) = fixture.after_kill().recover(20);
            let (start, end) = (log.log_start_offset().0, log.log_end_offset().0);
            assert_eq!((recovered.corrupt_at, read_all(&log.reader())), (None, numbers(start..end)), "I/O {io}");
        }
        assert!(half_removals > 0);
    }
}

/// The log would go on with the producers of the removed batches, and take their next attempts for duplicates.
#[test]
fn a_lack_of_descriptors_in_the_midst_of_a_truncation_takes_the_directory_offline() {
    for offset in [0, 1] {
        let fixture = Fixture::new();
        let mut log = fixture.create();
        append_numbers(&mut log, 2);
        fixture.disk.fail_next_open();
        let cut = match offset {
            0 => log.truncate_fully_and_start_at(Offset(offset), DIVERGED, NOW),
            _ => log.truncate_to(Offset(offset), DIVERGED, NOW).map(drop),
        };
        assert!(cut.unwrap_err().directory_failure().is_some());
    }
}

fn check_empty_at(log: &mut Log, offset: i64) {
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (Offset(offset), Offset(offset)));
    assert_eq!(append(log, &["x"]), offset);
    assert_eq!(read_all(&log.reader()), [(offset, "x".to_owned())]);
}

#[test]
fn readers_keep_truncated_bytes_that_they_have_mapped() {
    let directory = tempfile::tempdir().unwrap();
    let environment = environment(std::sync::Arc::new(crate::disk::OsDisk));
    let fixture = Fixture::new();
    let (mut log, _) = Log::open(&environment, directory.path(), fixture.open_options(0)).unwrap();
    append_numbers(&mut log, 100);
    let held = read_mapped(&log.reader(), 0, i64::MAX).unwrap();
    let copy = held.to_vec();
    log.truncate_to(Offset(1), DIVERGED, NOW).unwrap();
    for _ in 0..200 {
        append(&mut log, &["something else"]);
    }
    assert!(held == copy, "the old file is as it was");
    assert_eq!(log.log_end_offset(), Offset(201));
    assert_eq!(read_all(&log.reader()).len(), 201);
}

#[test]
fn mapped_reads_return_whole_batches_during_truncations() {
    let directory = tempfile::tempdir().unwrap();
    let environment = environment(std::sync::Arc::new(crate::disk::OsDisk));
    let fixture = Fixture::new();
    let (mut log, _) = Log::open(&environment, directory.path(), fixture.open_options(0)).unwrap();
    // Batches larger than an index interval, so that each has its own index entry and is found without a search.
    let large = "x".repeat(20_000);
    let reader = log.reader();
    let writes = AtomicBool::new(true);
    std::thread::scope(|threads| {
        let reading = threads.spawn(|| {
            let (mut from, mut batches_read) = (0, 0);
            while writes.load(Ordering::SeqCst) || batches_read == 0 {
                match read_mapped(&reader, from, i64::MAX) {
                    Ok(bytes) => {
                        let found: Vec<_> = batches(bytes).map_while(Result::ok).collect();
                        assert!(found.iter().all(Batch::crc_is_valid), "{from}");
                        batches_read += found.len();
                    }
                    Err(error) => assert!(matches!(error, Error::OffsetOutOfRange { .. }), "{error}"),
                }
                from = (from + 7) % 40;
            }
            batches_read
        });
        for round in 0..100 {
            for _ in 0..20 {
                append(&mut log, &[&large]);
            }
            log.truncate_to(Offset(round % 20), DIVERGED, NOW).unwrap();
        }
        append(&mut log, &[&large]);
        writes.store(false, Ordering::SeqCst);
        assert!(reading.join().unwrap() > 0);
    });
}

#[test]
fn truncation_without_space_for_a_copy_changes_nothing() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 200);
    fixture.flush(&mut log);
    // The simulated disk has no maps, but a read that asks for one still raises `mapped_end`, so the truncation needs a copy.
    assert!(!read_mapped(&log.reader(), 0, i64::MAX).unwrap().is_empty());
    fixture.disk.set_capacity(Some(6 * 4096));
    let refused = log.truncate_to(Offset(150), DIVERGED, NOW).unwrap_err();
    assert!(refused.is_no_space(), "{refused}");
    assert_eq!(read_all(&log.reader()), numbers(0..200));
    fixture.disk.set_capacity(None);
    log.truncate_to(Offset(150), DIVERGED, NOW).unwrap();
    assert_eq!(read_all(&log.reader()), numbers(0..150));
    assert!(fixture.disk.entry(&fixture.path("00000000000000000000.log.cleaned")).unwrap().is_none());
}
