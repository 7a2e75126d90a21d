use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::{Compression, TransactionResult, batches};

use super::fixture::*;
use crate::disk::Disk;
use crate::{AbortedTxn, Error, LogConfig, LogOpenOptions};

#[test]
fn appends_assign_consecutive_offsets() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    assert_eq!(append(&mut log, &["a", "b"]), 0);
    assert_eq!(append(&mut log, &["c"]), 2);
    assert_eq!(log.log_end_offset(), Offset(3));
    let records = [(0, "a".to_owned()), (1, "b".to_owned()), (2, "c".to_owned())];
    assert_eq!(read_all(&log.reader()), records);
}

#[test]
fn append_sets_base_offset_and_leader_epoch_and_keeps_the_rest() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append(&mut log, &["a"]);
    let sent = batch(&["b", "c"]);
    log.append(&sent, LeaderEpoch(7), NOW).unwrap();

    let stored = batches(read(&log.reader(), 1, i64::MAX).unwrap()).next().unwrap().unwrap();
    assert_eq!(stored.header().base_offset, Offset(1));
    assert_eq!(stored.header().leader_epoch, LeaderEpoch(7));
    assert_eq!(stored.bytes()[16..], sent.batch.bytes()[16..]);
    assert!(stored.crc_is_valid());
}

#[test]
fn a_repeated_batch_gets_the_original_offsets_and_is_not_written() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append(&mut log, &["a"]);
    let first = log.append(&sequenced(5, 0, 0, &["b", "c"]), LeaderEpoch(0), NOW).unwrap();
    let size = log.size_in_bytes();
    let again = log.append(&sequenced(5, 0, 0, &["b", "c"]), LeaderEpoch(0), NOW).unwrap();
    assert_eq!((first.base_offset, first.last_offset, first.duplicate), (Offset(1), Offset(2), false));
    assert_eq!((again.base_offset, again.last_offset, again.duplicate), (Offset(1), Offset(2), true));
    assert_eq!(log.size_in_bytes(), size);
}

#[test]
fn append_rejects_sequence_gap() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    log.append(&sequenced(5, 0, 0, &["a"]), LeaderEpoch(0), NOW).unwrap();
    let gap = log.append(&sequenced(5, 0, 2, &["c"]), LeaderEpoch(0), NOW);
    assert!(matches!(gap, Err(Error::OutOfOrderSequence { expected: 1, found: 2, .. })));
    assert_eq!(log.log_end_offset(), Offset(1));
}

#[test]
fn a_segment_is_rolled_before_it_grows_too_large() {
    let fixture = Fixture::with_small_segments(1000);
    let mut log = fixture.create();
    append_numbers(&mut log, 60);
    assert!(log.segment_count() > 3);
    assert_eq!(read_all(&log.reader()), numbers(0..60));
    let logs: Vec<_> = fixture.names().into_iter().filter(|name| name.ends_with(".log")).collect();
    assert_eq!(logs.len(), log.segment_count());
    for name in &logs {
        assert!(fixture.read_file(name).len() <= 1000);
    }

    fixture.flush(&mut log);
    for name in &logs[1..] {
        assert!(fixture.names().contains(&name.replace(".log", ".snapshot")), "a roll takes a snapshot");
    }
}

#[test]
fn appends_after_a_failed_roll_are_not_lost() {
    let fixture = Fixture::with_small_segments(1000);
    let mut log = fixture.create();
    append_numbers(&mut log, 5);
    fixture.disk.fail_next_set_len();
    let refused = log.append(&batch(&["x".repeat(900).as_str()]), LeaderEpoch(0), NOW);
    assert!(refused.expect_err("the next segment cannot be created").is_no_space());

    append(&mut log, &["this would have had room in the old segment"]);
    append(&mut log, &["and this"]);
    fixture.flush(&mut log);
    let records = read_all(&log.reader());
    let (log, recovered) = fixture.after_kill().recover(log.log_end_offset().0);
    assert_eq!((recovered.cut, recovered.missing), (None, vec![]));
    assert_eq!(read_all(&log.reader()), records);
}

#[test]
fn a_segment_is_rolled_when_its_first_batch_is_too_old() {
    let fixture = Fixture::with(LogConfig { segment_ms: 1000, ..LogConfig::default() });
    let mut log = fixture.create();
    log.append(&batch_at(5000, "a"), LeaderEpoch(0), NOW).unwrap();
    log.append(&batch_at(6000, "b"), LeaderEpoch(0), NOW).unwrap();
    assert_eq!(log.segment_count(), 1);
    log.append(&batch_at(6001, "c"), LeaderEpoch(0), NOW).unwrap();
    assert_eq!(log.segment_count(), 2);
}

#[test]
fn a_weekly_roll_comes_up_to_ten_minutes_early() {
    let fixture = Fixture::with(LogConfig::default());
    let mut log = fixture.create();
    let week_ms = LogConfig::default().segment_ms as i64;

    for (age_ms, segments) in [(0, 1), (week_ms - 600_000, 1), (week_ms, 2)] {
        log.append(&batch_at(5000 + age_ms, "a"), LeaderEpoch(0), NOW).unwrap();
        assert_eq!(log.segment_count(), segments, "at {age_ms} ms");
    }
}

#[test]
fn segments_without_timestamps_roll_by_the_clock() {
    let fixture = Fixture::with(LogConfig { segment_ms: 1000, ..LogConfig::default() });
    let mut log = fixture.create();
    log.append(&batch_at(-1, "a"), LeaderEpoch(0), NOW).unwrap();
    log.append(&batch_at(-1, "b"), LeaderEpoch(0), Timestamp(NOW.0 + 1000)).unwrap();
    assert_eq!(log.segment_count(), 1);
    log.append(&batch_at(-1, "c"), LeaderEpoch(0), Timestamp(NOW.0 + 1001)).unwrap();
    assert_eq!(log.segment_count(), 2);
}

#[test]
fn a_segment_is_rolled_when_its_index_is_full() {
    let config = LogConfig { segment_index_bytes: 36, index_interval_bytes: 1, ..LogConfig::default() };
    let fixture = Fixture::with(config);
    let mut log = fixture.create();
    // The first batch gets no entry, and the index has room for four entries of 8 bytes.
    append_numbers(&mut log, 5);
    assert_eq!(log.segment_count(), 1);
    append_numbers(&mut log, 1);
    assert_eq!(log.segment_count(), 2);
    assert_eq!(fixture.read_file("00000000000000000000.index").len(), 32);
}

#[test]
fn a_roll_releases_preallocated_space() {
    let fixture = Fixture::new();
    let capacity = 16 << 20;
    fixture.disk.set_capacity(Some(capacity));
    let mut log = fixture.create();
    let file_system = fixture.disk.file_system(fixture.path("").as_path()).unwrap();
    let taken = || capacity - file_system.space().unwrap().free;
    append(&mut log, &[&"x".repeat(2 << 20)]);
    assert!(taken() > 4 << 20, "{} bytes", taken());
    log.roll(NOW).unwrap();
    assert!(taken() < 3 << 20, "{} bytes", taken());
}

#[test]
fn a_batch_larger_than_a_segment_is_refused() {
    let fixture = Fixture::with_small_segments(100);
    let mut log = fixture.create();
    let value = "x".repeat(100);
    let refused = log.append(&batch(&[&value]), LeaderEpoch(0), NOW);
    assert!(matches!(refused, Err(Error::LargerThanSegment { segment_bytes: 100, .. })));
}

#[test]
fn a_full_disk_publishes_nothing_and_later_appends_work() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 3);
    fixture.flush(&mut log);
    fixture.disk.set_capacity(Some(4 * 4096));
    let large = "x".repeat(64 * 1024);
    let refused = log.append(&batch(&[&large]), LeaderEpoch(0), NOW).unwrap_err();
    assert!(refused.is_no_space(), "{refused}");
    assert_eq!(log.log_end_offset(), Offset(3));
    assert_eq!(read_all(&log.reader()), numbers(0..3));

    append_numbers(&mut log, 2);
    fixture.disk.set_capacity(None);
    append_numbers(&mut log, 2);
    assert_eq!(read_all(&log.reader()), numbers(0..7));
    fixture.flush(&mut log);
    assert_eq!(log.durable_offset(), Offset(7));
}

#[test]
fn a_full_disk_at_a_roll_publishes_nothing_and_later_appends_work() {
    let fixture = Fixture::with_small_segments(1000);
    let mut log = fixture.create();
    append_numbers(&mut log, 13);
    assert_eq!(log.segment_count(), 1);
    fixture.disk.set_capacity(Some(0));
    for _ in 0..3 {
        assert!(log.append(&batch(&["no"; 20]), LeaderEpoch(0), NOW).unwrap_err().is_no_space());
    }
    fixture.disk.set_capacity(None);
    append_numbers(&mut log, 15);
    assert_eq!(read_all(&log.reader()), numbers(0..28));
}

#[test]
fn replicated_batches_keep_their_offsets_and_epochs() {
    let leader_fixture = Fixture::new();
    let mut leader = leader_fixture.create();
    leader.append(&sequenced(5, 0, 0, &["a", "b"]), LeaderEpoch(2), NOW).unwrap();
    leader.append(&batch(&["c"]), LeaderEpoch(3), NOW).unwrap();
    let bytes = read(&leader.reader(), 0, i64::MAX).unwrap();

    let fixture = Fixture::new();
    let mut follower = fixture.create();
    // The second batch is incomplete, as it can be in a fetch response.
    let appended = follower.append_replicated(bytes.slice(..bytes.len() - 1), NOW).unwrap().unwrap();
    assert_eq!((appended.base_offset, appended.last_offset), (Offset(0), Offset(1)));
    let rest = read(&leader.reader(), 2, i64::MAX).unwrap();
    follower.append_replicated(rest, NOW).unwrap();
    assert_eq!(read(&follower.reader(), 0, i64::MAX).unwrap(), bytes);
    assert_eq!(follower.end_offset_for_epoch(LeaderEpoch(2)), Some((LeaderEpoch(2), Offset(2))));
    assert_eq!(follower.producer_count(), 1);
}

#[test]
fn replicated_batches_with_a_wrong_offset_or_crc_are_refused() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append(&mut log, &["a"]);
    let bytes = read(&log.reader(), 0, i64::MAX).unwrap();
    let again = log.append_replicated(bytes.clone(), NOW);
    assert!(matches!(again, Err(Error::UnexpectedOffset { found: Offset(0), expected: Offset(1) })));

    let mut corrupt = bytes.to_vec();
    corrupt[7] = 1;
    *corrupt.last_mut().unwrap() ^= 1;
    let corrupt = log.append_replicated(corrupt.into(), NOW);
    assert!(matches!(corrupt, Err(Error::CorruptBatch { offset: Offset(1) })));
    assert_eq!(log.append_replicated(bytes.slice(..20), NOW).unwrap(), None);
    assert_eq!(log.log_end_offset(), Offset(1));
}

#[test]
fn replicated_batches_that_share_a_write_make_the_same_files() {
    let few_entries = LogConfig { index_interval_bytes: 1, segment_index_bytes: 96, ..LogConfig::default() };
    let short_lived = LogConfig { segment_ms: 25, ..LogConfig::default() };
    let mut leader = Fixture::new().create();
    for number in 0..60 {
        let batch = match number % 20 {
            18 => transactional(1, number / 20, &["aborted"]),
            19 => marker(1, TransactionResult::Abort),
            _ => batch_at(NOW.0 + i64::from(number), "value"),
        };
        leader.append(&batch, LeaderEpoch(number / 25), NOW).unwrap();
    }
    let bytes = read(&leader.reader(), 0, i64::MAX).unwrap();
    for config in [LogConfig::default(), small_segments(1_000), few_entries, short_lived] {
        let replicate = |responses: Vec<_>| {
            let fixture = Fixture::with(config.clone());
            let mut log = fixture.create();
            responses.into_iter().for_each(|bytes| _ = log.append_replicated(bytes, NOW).unwrap());
            log.close().unwrap();
            let files: Vec<_> = fixture.names().into_iter().map(|name| (fixture.read_file(&name), name)).collect();
            (files, fixture.disk.io_count())
        };
        let (files, io_count) = replicate(vec![bytes.clone()]);
        let (expected, io_count_apart) = replicate(batches(bytes.clone()).map(|it| it.unwrap().bytes()).collect());
        assert!(files == expected, "{config:?}");
        assert!(io_count + 20 < io_count_apart, "{io_count} against {io_count_apart} with {config:?}");
    }
}

#[test]
fn a_corrupt_batch_shares_no_write_with_those_before_it() {
    let mut leader = Fixture::new().create();
    append_numbers(&mut leader, 5);
    let mut bytes = read(&leader.reader(), 0, i64::MAX).unwrap().to_vec();
    *bytes.last_mut().unwrap() ^= 1;
    let fixture = Fixture::new();
    let mut log = fixture.create();
    assert!(matches!(log.append_replicated(bytes.into(), NOW), Err(Error::CorruptBatch { offset: Offset(4) })));
    assert_eq!(read_all(&log.reader()), numbers(0..4));
    assert_eq!(fixture.read_file("00000000000000000000.log"), read(&leader.reader(), 0, 4).unwrap());
}

#[test]
fn batches_of_a_short_write_do_not_return_behind_those_of_the_next_leader() {
    let mut leader = Fixture::new().create();
    append_numbers(&mut leader, 500);
    let fixture = Fixture::new();
    let mut log = fixture.create();
    log.append_replicated(read(&leader.reader(), 0, 1).unwrap(), NOW).unwrap();
    fixture.flush(&mut log);
    fixture.disk.set_capacity(Some(4 * 4096));
    fixture.disk.fail_next_set_len();
    assert!(log.append_replicated(read(&leader.reader(), 1, 500).unwrap(), NOW).unwrap_err().is_no_space());
    assert_eq!(log.log_end_offset(), Offset(1));
    assert!(fixture.read_file("00000000000000000000.log").len() > 4000, "the write has left whole batches");

    fixture.disk.set_capacity(None);
    log.append(&batch(&["x"]), LeaderEpoch(1), NOW).unwrap();
    fixture.flush(&mut log);
    let records = read_all(&log.reader());
    let (recovered, _) = fixture.after_kill().recover(0);
    assert_eq!(read_all(&recovered.reader()), records);
}

#[test]
fn replicated_batches_may_skip_offsets() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    let gap = batch(&["z"]).batch.with_position(Offset(10), LeaderEpoch(1));
    log.append_replicated(gap.bytes(), NOW).unwrap();
    assert_eq!(log.log_end_offset(), Offset(11));
    assert_eq!(read_all(&log.reader()), [(10, "z".to_owned())]);
    let far = batch(&["z"]).batch.with_position(Offset(1 << 40), LeaderEpoch(1));
    assert!(matches!(log.append_replicated(far.bytes(), NOW), Err(Error::UnexpectedOffset { .. })));
}

#[test]
fn locating_skips_aborted_transactions_over_segments_but_no_record_between_them() {
    let fixture = Fixture::with_small_segments(20_000);
    let mut log = fixture.create();
    let mut append = |batch| log.append(&batch, LeaderEpoch(0), NOW).unwrap();
    for sequence in 0..600 {
        append(transactional(1, sequence, &["aborted"]));
        append(marker(1, TransactionResult::Abort));
    }
    append(transactional(1, 600, &["aborted"]));
    append(transactional(2, 0, &["committed"]));
    append(marker(2, TransactionResult::Commit));
    append(marker(1, TransactionResult::Abort));
    append(transactional(1, 601, &["open"]));
    let reader = log.reader();
    let at = |offset| Some(reader.locate(Offset(offset)..Offset(offset + 1)).unwrap().unwrap());
    let first = |start, end| reader.locate_committed(Offset(start)..Offset(end)).unwrap();
    assert_eq!([first(0, 1201), first(1202, 1204), first(2000, 1205)], [None; 3]);
    assert_eq!([first(0, 1205), first(1202, 1205)], [at(1201), at(1204)]);
    assert_ne!(at(1200), at(1201));
}

#[test]
fn an_aborted_transaction_is_listed_and_a_committed_one_is_not() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    let mut append = |batch| log.append(&batch, LeaderEpoch(0), NOW).unwrap();
    append(transactional(1, 0, &["a"]));
    append(transactional(2, 0, &["b"]));
    append(marker(1, TransactionResult::Abort));
    append(marker(2, TransactionResult::Commit));
    let aborted = AbortedTxn {
        producer_id: ottla_base::ProducerId(1),
        first_offset: Offset(0),
        last_offset: Offset(2),
        last_stable_offset: Offset(1),
    };
    let reader = log.reader();
    assert_eq!(reader.aborted_transactions(Offset(0)..Offset(4)).unwrap(), [aborted]);
    assert_eq!(reader.aborted_transactions(Offset(3)..Offset(4)).unwrap(), []);
    assert_eq!(fixture.read_file("00000000000000000000.txnindex").len(), 34);
    assert_eq!(log.last_stable_offset(Offset(2)), Offset(0));
    assert_eq!(log.last_stable_offset(Offset(4)), Offset(4));
}

#[test]
fn a_marker_whose_index_entry_fails_does_not_stay_in_a_closed_segment() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    log.append(&transactional(1, 0, &["0"]), LeaderEpoch(0), NOW).unwrap();
    fixture.disk.fail_next_open();
    log.append(&marker(1, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap_err();
    log.roll(NOW).unwrap();
    append_numbers(&mut log, 1);
    log.close().unwrap();
    assert_eq!(read_all(&fixture.reopen().reader()), numbers(0..2));
}

#[test]
fn compressed_batches_are_stored_unchanged() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    let mut builder = ottla_records::BatchBuilder::new(Compression::Gzip);
    builder.append(NOW, None, Some(b"0"));
    builder.append(NOW, None, Some(b"1"));
    let (batch, max_timestamp) = (builder.build(), NOW);
    let validated =
        ottla_records::Validated { batch, max_timestamp, offset_delta_of_max_timestamp: 0, log_append_time: None };
    log.append(&validated, LeaderEpoch(0), NOW).unwrap();
    assert_eq!(read_all(&log.reader()), numbers(0..2));
}

#[test]
fn the_folder_of_another_topic_is_not_opened() {
    let fixture = Fixture::new();
    let topic = |byte| Some(ottla_base::TopicId(ottla_base::Uuid([byte; 16])));
    fixture.open_with(LogOpenOptions { topic_id: topic(1), ..fixture.open_options(0) });
    assert!(fixture.disk.entry(&fixture.path("partition.metadata")).unwrap().is_some());
    let environment = environment(fixture.disk.clone());
    let other = LogOpenOptions { topic_id: topic(2), ..fixture.open_options(0) };
    let refused = crate::Log::open(&environment, std::path::Path::new(DIRECTORY), other);
    assert!(matches!(refused, Err(Error::InvalidFile { .. })));
    let (log, _) = fixture.open_with(LogOpenOptions { topic_id: topic(1), ..fixture.open_options(0) });
    assert_eq!(log.topic_id(), topic(1));
}

#[test]
fn a_log_that_is_opened_anew_repeats_no_generation() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    (0..3).for_each(|_| log.invalidate_flushes());
    let before = log.generation();
    drop(log);
    assert!(fixture.recover(0).0.generation() > before);
}

#[test]
fn the_append_that_takes_a_snapshot_is_known_to_block() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append(&mut log, &["a"]);
    let next = batch(&["b"]).batch.with_position(Offset(1), LeaderEpoch(0));

    for (bytes_since_snapshot, blocks) in [(0, false), ((64 << 20) - 1, true)] {
        log.bytes_since_snapshot = bytes_since_snapshot;
        assert_eq!(log.append_may_block(&next, NOW).unwrap(), blocks);
        assert_eq!(log.takes_without_sync(&next.bytes(), NOW), !blocks);
        assert_eq!(log.has_room_without_roll(next.size_in_bytes(), NOW), !blocks);
    }
}
