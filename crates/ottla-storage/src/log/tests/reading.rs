use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::batches;

use super::fixture::*;
use crate::disk::sim::SimOptions;
use crate::{Access, Error, Log, LogConfig, Read, ReadRequest};

fn request(from: i64, up_to: i64, bytes_max: usize) -> ReadRequest {
    ReadRequest { from: Offset(from), up_to: Offset(up_to), bytes_max, at_least_one_batch: false, access: Access::Copy }
}

fn base_offsets(read: &Read) -> Vec<i64> {
    batches(read.bytes.clone()).map_while(Result::ok).map(|batch| batch.header().base_offset.0).collect()
}

#[test]
fn a_read_begins_with_the_batch_that_has_the_offset_and_ends_before_the_bound() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    for _ in 0..5 {
        append(&mut log, &["a", "b", "c"]);
    }
    let reader = log.reader();
    let read = |from, up_to| base_offsets(&reader.read(request(from, up_to, 1 << 20)).unwrap());
    assert_eq!(read(4, 12), [3, 6, 9]);
    assert_eq!(read(4, 11), [3, 6], "the batch at 9 ends behind the bound");
    assert_eq!(read(4, 4), [] as [i64; 0]);
    assert_eq!(read(15, 15), [] as [i64; 0]);
    assert_eq!(read(3, i64::MAX), [3, 6, 9, 12]);
}

#[test]
fn reads_find_large_and_small_batches_in_one_log() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    let (large, small) = ("x".repeat(20_000), "y".repeat(30));
    let mut expected = Vec::new();
    for n in 0..40 {
        let base_offset = log.log_end_offset().0;
        let value = if n % 7 < 4 { &large } else { &small };
        append(&mut log, &[value, "b", "c"]);
        expected.extend([base_offset; 3]);
    }
    let check = |log: &Log| {
        for (offset, base_offset) in expected.iter().enumerate() {
            let read = log.reader().read(request(offset as i64, i64::MAX, 1 << 20)).unwrap();
            assert_eq!(base_offsets(&read)[0], *base_offset, "{offset}");
        }
    };
    check(&log);
    log.close().unwrap();
    check(&fixture.reopen());
}

#[test]
fn reads_below_the_log_start_or_above_the_end_fail() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 5);
    log.advance_log_start_offset(Offset(2), Offset(5), REQUESTED).unwrap();
    let reader = log.reader();
    for offset in [1, 6] {
        let error = reader.read(request(offset, i64::MAX, 100)).unwrap_err();
        assert!(matches!(error, Error::OffsetOutOfRange { .. }), "{offset}");
    }
    assert!(reader.read(request(5, i64::MAX, 100)).unwrap().bytes.is_empty(), "the end gives nothing yet");
}

#[test]
fn the_size_limit_leaves_out_batches_that_do_not_fit() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 3);
    let reader = log.reader();
    let size = reader.read(request(0, 1, 1 << 20)).unwrap().bytes.len();
    let read = |bytes_max, at_least_one_batch| {
        reader.read(ReadRequest { at_least_one_batch, ..request(0, 3, bytes_max) }).unwrap().bytes.len()
    };
    assert_eq!(read(size + 10, false), size);
    assert_eq!(read(2 * size, false), 2 * size);
    assert_eq!(read(size - 1, false), 0);
    assert_eq!(read(0, true), size);
}

#[test]
fn a_read_ends_with_its_segment_and_the_next_one_continues() {
    let fixture = Fixture::with_small_segments(500);
    let mut log = fixture.create();
    append_numbers(&mut log, 40);
    let first = log.reader().read(request(0, i64::MAX, 1 << 20)).unwrap();
    assert!(first.end_offset < Offset(40));
    assert_eq!(base_offsets(&first).last(), Some(&(first.end_offset.0 - 1)));
    assert_eq!(read_all(&log.reader()), numbers(0..40));
}

#[test]
fn mapped_reads_refuse_cold_data() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 5);
    log.roll(NOW).unwrap();
    append_numbers(&mut log, 5);
    let read = |from, access| log.reader().read(ReadRequest { access, ..request(from, i64::MAX, 100) });
    // The simulated disk has no maps, so the active segment counts as in memory, and closed segments as cold.
    let map = |may_block| Access::Map { loaded_bytes: 1 << 20, may_block };
    assert!(matches!(read(2, map(false)), Err(Error::NotInMemory)));
    assert!([read(2, Access::Copy), read(2, map(true)), read(7, map(false))].iter().all(Result::is_ok));
}

#[test]
fn what_lies_before_damage_can_be_read() {
    for has_maps in [false, true] {
        let fixture = Fixture::on_disk_with(SimOptions { has_maps, ..SimOptions::default() }, LogConfig::default());
        let mut log = fixture.create();
        for _ in 0..10 {
            append(&mut log, &["x".repeat(10_000).as_str()]);
        }
        let batch_size = log.reader().read(request(0, 1, 1 << 20)).unwrap().bytes.len();
        let damaged = (5 * batch_size + 4000) as u64;
        fixture.disk.fail_reads(&fixture.path("00000000000000000000.log"), damaged..damaged + 1).unwrap();
        for access in [Access::Copy, Access::Map { loaded_bytes: 1 << 20, may_block: true }] {
            let read = |from| log.reader().read(ReadRequest { access, ..request(from, i64::MAX, 1 << 20) });
            let before = read(2).unwrap();
            assert_eq!((base_offsets(&before), before.end_offset), (vec![2, 3, 4], Offset(5)), "{access:?}");
            assert!(matches!(read(5), Err(Error::Disk(_))), "{access:?}");
            assert_eq!(base_offsets(&read(6).unwrap()), [6, 7, 8, 9], "{access:?}");
        }
    }
}

#[test]
fn a_search_begins_before_what_was_appended_meanwhile() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append(&mut log, &["x".repeat(10_000).as_str()]);
    let indexed = log.active.published().size;
    append(&mut log, &["x"]);
    append(&mut log, &["has no index entry"]);
    let size = log.active.published().size;
    let search_position = |log: &Log| log.active.search_position(&*fixture.disk, Offset(2), size).unwrap();
    assert_eq!(search_position(&log), indexed);
    for _ in 0..2 {
        append(&mut log, &["x".repeat(10_000).as_str()]);
    }
    assert_eq!(search_position(&log), indexed, "the next entry lies behind the offset's batch");
}

#[test]
fn a_disk_without_maps_copies_no_more_than_is_to_be_in_memory() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    for _ in 0..10 {
        append(&mut log, &["x".repeat(10_000).as_str()]);
    }
    let read = |loaded_bytes, at_least_one_batch| {
        let access = Access::Map { loaded_bytes, may_block: false };
        let read =
            log.reader().read(ReadRequest { access, at_least_one_batch, ..request(0, i64::MAX, 1 << 20) }).unwrap();
        (base_offsets(&read), read.end_offset.0)
    };
    assert_eq!(read(35_000, false), (vec![0, 1, 2], 3));
    assert_eq!(read(0, true), (vec![0], 1));
    assert_eq!(read(0, false), (vec![], 0));
}

#[test]
fn the_first_record_at_or_after_a_time_is_found_among_unordered_timestamps() {
    let fixture = Fixture::with_small_segments(400);
    let mut log = fixture.create();
    let timestamps = [50, 10, 70, 30, 20, 90, 40, 60, 80, 15, 95, 5];
    for timestamp in timestamps {
        log.append(&batch_at(timestamp, "x"), LeaderEpoch(3), NOW).unwrap();
    }
    assert!(log.segment_count() > 1);
    let reader = log.reader();
    for start in 0..timestamps.len() {
        log.advance_log_start_offset(Offset(start as i64), Offset(12), REQUESTED).unwrap();
        for end in start..=timestamps.len() {
            for wanted in (0..=100).step_by(5) {
                let expected = (start..end).find(|at| timestamps[*at] >= wanted);
                let found = reader.offset_for_timestamp(Timestamp(wanted), Offset(end as i64)).unwrap();
                assert_eq!(found.map(|found| found.offset.0 as usize), expected, "{wanted} in {start}..{end}");
            }
            let largest = timestamps[start..end].iter().max();
            let expected =
                largest.map(|largest| start + timestamps[start..end].iter().position(|t| t == largest).unwrap());
            let found = reader.offset_of_max_timestamp(Offset(end as i64)).unwrap();
            assert_eq!(found.map(|found| found.offset.0 as usize), expected, "{start}..{end}");
            assert!(found.is_none_or(|found| found.leader_epoch == LeaderEpoch(3)));
        }
    }
}

#[test]
fn a_record_within_a_batch_is_found_by_its_own_time() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    let mut builder = ottla_records::BatchBuilder::new(ottla_records::Compression::Lz4);
    for timestamp in [10, 30, 20, 30] {
        builder.append(Timestamp(timestamp), None, Some(b"x"));
    }
    let batch = builder.build();
    let max_timestamp = batch.header().max_timestamp;
    let validated =
        ottla_records::Validated { batch, max_timestamp, offset_delta_of_max_timestamp: 1, log_append_time: None };
    log.append(&validated, LeaderEpoch(0), NOW).unwrap();
    let reader = log.reader();
    let found = reader.offset_for_timestamp(Timestamp(15), Offset(4)).unwrap().unwrap();
    assert_eq!((found.offset, found.timestamp), (Offset(1), Timestamp(30)));
    assert_eq!(reader.offset_of_max_timestamp(Offset(4)).unwrap().unwrap().offset, Offset(1));
}

#[test]
fn the_records_of_a_large_batch_are_found_in_its_start_and_after_it() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    let mut builder = ottla_records::BatchBuilder::default();
    for (timestamp, len) in [(10, 1), (20, 3 << 20), (30, 1)] {
        builder.append(Timestamp(timestamp), None, Some(&vec![0; len]));
    }
    let (batch, max_timestamp) = (builder.build(), Timestamp(30));
    let validated =
        ottla_records::Validated { batch, max_timestamp, offset_delta_of_max_timestamp: 2, log_append_time: None };
    log.append(&validated, LeaderEpoch(0), NOW).unwrap();
    let find =
        |timestamp| log.reader().offset_for_timestamp(Timestamp(timestamp), Offset(3)).unwrap().unwrap().offset.0;
    assert_eq!([5, 15, 25].map(find), [0, 1, 2]);
}

#[test]
fn lookups_by_time_pass_over_the_deleted_records_of_a_batch() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    let timestamps = [90, 10, 70, 30, 20, 40, 25, 15];
    for batch in timestamps.chunks(4) {
        let mut builder = ottla_records::BatchBuilder::default();
        for timestamp in batch {
            builder.append(Timestamp(*timestamp), None, Some(b"x"));
        }
        log.append(&validated(builder.build()), LeaderEpoch(0), NOW).unwrap();
    }
    let reader = log.reader();
    for (start, largest) in (0..).zip([0, 2, 2, 5, 5, 5, 6, 7]) {
        log.advance_log_start_offset(Offset(start), Offset(8), REQUESTED).unwrap();
        let found = reader.offset_of_max_timestamp(Offset(8)).unwrap();
        assert_eq!(found.map(|found| found.offset.0), Some(largest), "from {start}");
        for wanted in (0..100).step_by(5) {
            let found = reader.offset_for_timestamp(Timestamp(wanted), Offset(8)).unwrap();
            let expected = (start..8).find(|at| timestamps[*at as usize] >= wanted);
            assert_eq!(found.map(|found| found.offset.0), expected, "{wanted} from {start}");
        }
    }
}

#[test]
fn a_read_across_segments_joins_small_ones_within_its_limit() {
    let fixture = Fixture::with_small_segments(150);
    let mut log = fixture.create();
    append_numbers(&mut log, 9);
    assert_eq!(log.segment_count(), 5);
    let batch_size = log.size_in_bytes() as usize / 9;
    let read = |from, up_to, batches| {
        let read = log.reader().read_across_segments(request(from, up_to, batches * batch_size)).unwrap();
        (base_offsets(&read), read.end_offset.0)
    };
    assert_eq!(read(1, i64::MAX, 100), (Vec::from_iter(1..9), 9));
    assert_eq!(read(1, 5, 100), (vec![1, 2, 3, 4], 5));
    assert_eq!(read(1, i64::MAX, 4), (vec![1, 2, 3], 4));
    assert_eq!(read(9, i64::MAX, 100), (vec![], 9));
}

#[test]
fn records_without_timestamps_are_not_found_by_time() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    log.append(&batch_at(-1, "x"), LeaderEpoch(0), NOW).unwrap();
    assert_eq!(log.reader().offset_for_timestamp(Timestamp(0), Offset(1)).unwrap(), None);
    assert_eq!(log.reader().offset_of_max_timestamp(Offset(1)).unwrap(), None);
}

#[test]
fn lookups_work_across_index_blocks_on_file_and_in_memory() {
    let config = LogConfig { index_interval_bytes: 0, ..LogConfig::default() };
    let fixture = Fixture::with(config);
    let mut log = fixture.create();
    append_numbers(&mut log, 2000);
    let reader = log.reader();
    for from in [0, 1, 2, 511, 512, 513, 1023, 1024, 1025, 1700, 1999] {
        let bytes = read(&reader, from, i64::MAX).unwrap();
        assert_eq!(batches(bytes).next().unwrap().unwrap().header().base_offset, Offset(from));
    }
}

#[test]
fn reads_outside_the_log_are_out_of_range() {
    let fixture = Fixture::with_small_segments(500);
    let mut log = fixture.create();
    append_numbers(&mut log, 60);
    fixture.flush(&mut log);
    log.advance_log_start_offset(Offset(30), Offset(60), REQUESTED).unwrap();
    log.delete_old_segments(Offset(60), NOW).unwrap().rename().unwrap();
    let reader = log.reader();
    for offset in [i64::MIN, -1, 0, i64::MAX] {
        assert!(matches!(read(&reader, offset, i64::MAX), Err(Error::OffsetOutOfRange { .. })), "{offset}");
    }
}
