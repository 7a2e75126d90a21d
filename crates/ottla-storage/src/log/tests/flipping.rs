//! A flipped bit in any byte of any file of a replica: no reader gets other records than were written, and a sound replica repairs it.

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::batches;

use super::fixture::*;
use crate::{Condition, Log, LogConfig, LogOpenOptions};

const RECORDS: i64 = 15;
const LAST_EPOCH: LeaderEpoch = LeaderEpoch(4);

/// A closed log of three segments with index entries, and of three leader epochs.
fn written() -> (Fixture, Log) {
    let fixture = Fixture::with(LogConfig { index_interval_bytes: 100, ..small_segments(450) });
    let mut log = fixture.create();
    for offset in 0..RECORDS {
        log.append(&batch_at(NOW.0 + offset, "value"), LeaderEpoch(offset as i32 / 5 * 2), NOW).unwrap();
    }
    log.close().unwrap();
    assert_eq!(log.segment_count(), 3);
    (fixture, log)
}

/// The batch at `offset`; `None` if the log refuses to read it.
fn batch_of(log: &Log, offset: i64) -> Option<Bytes> {
    let bytes = read(&log.reader(), offset, i64::MAX).ok()?;
    Some(batches(bytes).next().expect("no record is passed over").unwrap().bytes())
}

/// Does what a node does with the log of a replica: checks it, serves it if it seems sound, and fetches what it has to give up.
fn serve_and_repair(log: &mut Log, leader: &Log, case: &str) {
    log.reader().set_checked(true);
    log.check_epochs(LAST_EPOCH);
    if log.condition() == Condition::Sound && log.reader().damaged_from().is_none() {
        for offset in 0..RECORDS {
            let served = batch_of(log, offset);
            assert!(served.is_none() || served == batch_of(leader, offset), "{case}: offset {offset} is served wrong");
        }
    }
    // The first repair may leave a damaged batch before the place where the damage has shown.
    for _ in 0..2 {
        log.discard_damaged();
        log.truncate_to(log.fetch_offset(), DIVERGED, NOW).unwrap();
        for offset in log.log_end_offset().0..RECORDS {
            log.append_replicated(batch_of(leader, offset).unwrap(), NOW).unwrap();
        }
        (0..RECORDS).for_each(|offset| drop(batch_of(log, offset)));
    }
}

#[test]
fn no_flipped_bit_is_served_or_stays() {
    let (sound, leader) = written();
    for name in sound.names() {
        for (position, mask) in
            (0..sound.read_file(&name).len() as u64).flat_map(|at| [1, 2, 128].map(|mask| (at, mask)))
        {
            for was_clean in [true, false] {
                let case = format!("{name}, byte {position}, mask {mask}, clean: {was_clean}");
                let fixture = written().0.after_kill();
                fixture.disk.rot(&fixture.path(&name), position, mask).unwrap();
                let (mut log, _) = fixture.open_with(LogOpenOptions { was_clean, ..fixture.open_options(RECORDS) });
                serve_and_repair(&mut log, &leader, &case);

                assert_eq!((log.log_end_offset(), log.reader().damaged_from()), (Offset(RECORDS), None), "{case}");
                for offset in 0..RECORDS {
                    assert_eq!(batch_of(&log, offset), batch_of(&leader, offset), "{case}: offset {offset}");
                    let found = log.reader().offset_for_timestamp(Timestamp(NOW.0 + offset), Offset::MAX).unwrap();
                    assert_eq!(found.map(|found| found.offset), Some(Offset(offset)), "{case}");
                }
                for epoch in (0..=LAST_EPOCH.0).map(LeaderEpoch) {
                    assert_eq!(log.end_offset_for_epoch(epoch), leader.end_offset_for_epoch(epoch), "{case}");
                }
            }
        }
    }
}

#[test]
fn a_segment_can_be_given_up_though_its_indexes_cannot_be_read() {
    let (fixture, mut log) = written();
    let base_offset = log.segments()[1].base_offset();
    for suffix in ["index", "timeindex"] {
        fixture.disk.fail_reads(&fixture.path(&format!("{base_offset:020}.{suffix}")), 0..4096).unwrap();
    }
    assert!(log.truncate_to(base_offset, DIVERGED, NOW).unwrap());
    assert_eq!(log.log_end_offset(), base_offset);
}

#[test]
fn records_are_checked_once_they_have_aged_and_are_served_up_to_the_damage() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 3);
    let (reader, size) = (log.reader(), log.size_in_bytes());
    reader.set_checked(true);
    fixture.disk.rot(&fixture.path("00000000000000000000.log"), size - 1, 1).unwrap();
    reader.age_records();
    assert!(reader.is_fresh(Offset(0)));

    reader.age_records();
    assert_eq!(read_mapped(&reader, 0, 3).unwrap().len() as u64, size / 3 * 2);
    assert!(read_mapped(&reader, 2, 3).unwrap_err().is_damage());
    assert_eq!(reader.damaged_from(), Some(Offset(2)));

    append_numbers(&mut log, 1);
    (0..2).for_each(|_| reader.age_records());
    assert_eq!(read_mapped(&reader, 3, 4).unwrap().len() as u64, size / 3, "a consumer can skip the damaged batch");
}
