//! Segments of another log in the place of a log's own.

use std::io::IoSlice;
use std::path::Path;

use ottla_base::{LeaderEpoch, Offset};

use super::fixture::*;
use crate::disk::{Disk, Open, atomic_write};
use crate::{Log, Survey, has_foreign_segment};

const SEGMENTS: [&str; 3] = ["00000000000000000000.log", "00000000000000000001.log", "00000000000000000002.log"];

/// A closed log of three segments, with one record each.
fn log_of(value: &str, epoch: i32) -> (Fixture, Log) {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    for _ in 0..3 {
        log.roll(NOW).unwrap();
        log.append(&batch(&[value]), LeaderEpoch(epoch), NOW).unwrap();
        log.close().unwrap();
        log.reader().check_fingerprints().unwrap();
    }
    (fixture, log)
}

fn is_foreign(fixture: &Fixture, directory: &Path) -> [bool; 2] {
    let survey = Survey::read(&*fixture.disk, directory).unwrap();
    [false, true].map(|was_clean| has_foreign_segment(&*fixture.disk, &survey, was_clean))
}

#[test]
fn a_missing_segment_keeps_its_fingerprint() {
    let (fixture, log) = log_of("own", 0);
    let own = fixture.read_file(SEGMENTS[1]);
    drop(log);
    fixture.disk.remove_file(&fixture.path(SEGMENTS[1])).unwrap();

    let log = super::losses::open(&fixture, 3, super::losses::history(crate::Redundancy::Replicas));
    log.reader().check_fingerprints().unwrap();

    for (bytes, verdict) in [(log_of("not", 0).0.read_file(SEGMENTS[1]), true), (own, false)] {
        atomic_write(&*fixture.disk, &fixture.path(SEGMENTS[1]), &bytes).unwrap();
        assert_eq!(is_foreign(&fixture, log.directory()), [verdict; 2]);
    }
}

#[test]
fn a_directory_with_the_ids_of_two_topics_is_foreign() {
    let (fixture, log) = log_of("own", 0);
    for (id, verdict) in [(1, false), (2, true)] {
        atomic_write(&*fixture.disk, &fixture.path(&format!("topic-{}", ottla_base::Uuid([id; 16]))), b"").unwrap();
        assert_eq!(is_foreign(&fixture, log.directory()), [verdict; 2]);
    }
}

#[test]
fn each_segment_is_told_from_that_of_another_log() {
    for (epoch, verdicts) in [(0, [true, true]), (1, [false, true])] {
        for name in SEGMENTS {
            let (fixture, log) = log_of("own", 0);
            assert_eq!(fixture.names().iter().filter(|name| name.starts_with("fingerprint-")).count(), 3);
            assert_eq!(is_foreign(&fixture, log.directory()), [false, false]);

            atomic_write(&*fixture.disk, &fixture.path(name), &log_of("not", epoch).0.read_file(name)).unwrap();

            assert_eq!(is_foreign(&fixture, log.directory()), verdicts);
        }
    }
}

#[test]
fn a_segment_that_is_overwritten_while_it_is_open_fails_the_check() {
    let (fixture, mut log) = log_of("own", 0);
    log.append(&batch(&["more"]), LeaderEpoch(0), NOW).unwrap();
    assert!(!log.reader().needs_fingerprint_check());

    let file = fixture.disk.open(&fixture.path(SEGMENTS[2]), Open::Write).unwrap();
    file.write_all_at(&[IoSlice::new(&log_of("not", 0).0.read_file(SEGMENTS[2]))], 0).unwrap();

    assert!(log.reader().needs_fingerprint_check());
    log.reader().check_fingerprints().unwrap_err();
}

#[test]
fn no_flipped_bit_makes_a_segment_foreign() {
    let (fixture, log) = log_of("own", 0);
    let intact = fixture.read_file(SEGMENTS[0]);
    for position in 0..intact.len() {
        let mut bytes = intact.clone();
        bytes[position] ^= 1;
        atomic_write(&*fixture.disk, &fixture.path(SEGMENTS[0]), &bytes).unwrap();
        assert_eq!(is_foreign(&fixture, log.directory()), [false, false], "at {position}");
    }
}

#[test]
fn the_records_that_follow_a_truncation_are_not_foreign() {
    let (fixture, mut log) = log_of("own", 0);
    log.truncate_to(Offset::ZERO, DIVERGED, NOW).unwrap();
    log.append(&batch(&["new"]), LeaderEpoch(1), NOW).unwrap();
    log.close().unwrap();

    assert_eq!(is_foreign(&fixture, log.directory()), [false, false]);
}
