//! The condition of a log after a start, and that a log which lacks records does not forget it.

use std::path::Path;

use ottla_base::{Offset, TopicId, Uuid};

use super::fixture::*;
use crate::disk::{Disk, Open};
use crate::{Condition, Log, LogOpenOptions};

const TOPIC: TopicId = TopicId(Uuid([7; 16]));

fn of_topic(fixture: &Fixture) -> LogOpenOptions {
    LogOpenOptions { topic_id: Some(TOPIC), ..fixture.open_options(0) }
}

#[test]
fn a_log_that_was_created_anew_lacks_records_until_the_replica_is_in_sync() {
    for seed in 0..40 {
        let fixture = Fixture::new();
        let mut log =
            Log::recreate(&environment(fixture.disk.clone()), Path::new(DIRECTORY), of_topic(&fixture)).unwrap().0;
        assert_eq!(log.condition(), Condition::Lacking);
        if seed % 2 == 0 {
            append_numbers(&mut log, 3);
        }

        let fixture = fixture.after_power_cut(seed);
        let (mut log, _) = fixture.recover(0);
        assert_eq!(log.condition(), Condition::Lacking, "seed {seed}");
        if log.topic_id().is_none() {
            log.assign_topic_id(TOPIC).unwrap();
        }
        fixture.flush(&mut log);
        let fixture = fixture.after_power_cut(seed);
        let (mut log, _) = fixture.recover(0);
        assert_eq!(log.condition(), Condition::Lacking, "seed {seed}");

        assert!(log.on_in_sync().unwrap(), "there is something to flush");
        fixture.flush(&mut log);
        let (mut log, _) = fixture.after_power_cut(seed).recover(0);
        assert_eq!((log.condition(), log.topic_id()), (Condition::Sound, Some(TOPIC)), "seed {seed}");
        assert!(!log.on_in_sync().unwrap());
    }
}

#[test]
fn the_log_of_a_new_topic_lacks_nothing() {
    let fixture = Fixture::new();
    let (mut log, _) = fixture.open_with(of_topic(&fixture));
    assert_eq!(log.condition(), Condition::Sound);
    fixture.flush(&mut log);
    assert_eq!(fixture.recover(0).0.condition(), Condition::Sound);
}

#[test]
fn a_log_with_a_gap_continues_there_and_goes_on_lacking_records() {
    for is_shortened in [false, true] {
        let fixture = Fixture::with_small_segments(200);
        let (mut log, _) = fixture.open_with(of_topic(&fixture));
        append_numbers(&mut log, 12);
        log.close().unwrap();
        let bases: Vec<i64> = log.segments().iter().map(|segment| segment.base_offset().0).collect();
        let damaged = fixture.path(&format!("{:020}.log", bases[1]));
        if is_shortened {
            fixture.disk.open(&damaged, Open::Write).unwrap().set_len(9).unwrap();
        } else {
            fixture.disk.remove_file(&damaged).unwrap();
        }

        let (mut log, _) = fixture.recover(12);
        assert_eq!((log.condition(), log.whole_up_to()), (Condition::Lacking, Offset(bases[1])));
        log.truncate_to(log.fetch_offset(), DIVERGED, NOW).unwrap();
        assert_eq!(log.log_end_offset(), Offset(bases[1]));
        append_numbers(&mut log, 5);
        assert_eq!(read_all(&log.reader()), numbers(0..bases[1] + 5));
        assert_eq!(log.whole_up_to(), log.log_end_offset());
        fixture.flush(&mut log);

        let (log, recovered) = fixture.after_power_cut(1).recover(0);
        assert_eq!((log.condition(), recovered.missing), (Condition::Lacking, vec![]), "nothing but the mark tells");
        assert_eq!(read_all(&log.reader()), numbers(0..bases[1] + 5));
    }
}

#[test]
fn doubt_outlives_the_truncation_of_its_evidence() {
    for (was_clean, expected) in [(false, Condition::Suspect), (true, Condition::Lacking)] {
        let fixture = Fixture::new();
        let (mut log, _) = fixture.open_with(of_topic(&fixture));
        append_numbers(&mut log, 5);
        log.close().unwrap();
        // The magic byte of the first batch.
        fixture.disk.rot(&fixture.path("00000000000000000000.log"), 16, 1).unwrap();
        let fixture = fixture.after_kill();
        let (log, _) = fixture.open_with(LogOpenOptions { was_clean, ..fixture.open_options(0) });
        assert_eq!((log.condition(), log.log_end_offset()), (expected, Offset(0)));

        let (log, recovered) = fixture.after_power_cut(1).recover(0);
        assert_eq!((log.condition(), recovered.cut), (expected, None));
    }
}
