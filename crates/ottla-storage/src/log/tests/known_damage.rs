//! Damage that no consumer meets, in a log without other replicas.

use ottla_base::{Offset, Timestamp};

use super::fixture::*;
use crate::LogConfig;
use crate::disk::{Disk, Open};

const SEGMENT: &str = "00000000000000000000.log";

#[test]
fn a_shortened_segment_is_damage() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 3);
    log.reader().probe_shortened_segments();
    assert_eq!(log.reader().damaged_from(), None);

    fixture.disk.open(&fixture.path(SEGMENT), Open::Write).unwrap().set_len(0).unwrap();
    log.reader().probe_shortened_segments();

    assert_eq!(log.reader().damaged_from(), Some(Offset::ZERO));
}

#[test]
fn damage_is_known_after_a_restart_until_it_is_mended() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append(&mut log, &[&"x".repeat(100)]);
    log.close().unwrap();
    let flip = || fixture.disk.rot(&fixture.path(SEGMENT), 100, 1).unwrap();

    flip();
    log.reader().probe(Offset::ZERO);
    log.reader().store_damage().unwrap();
    drop(log);
    assert_eq!(fixture.reopen().reader().damaged_from(), Some(Offset::ZERO));

    flip();
    let mended = fixture.reopen().reader();
    mended.store_damage().unwrap();
    assert_eq!(mended.damaged_from(), None);
    assert!(!fixture.names().contains(&"corrupt-0".to_owned()));
}

#[test]
fn damage_that_retention_removes_stays_reported_as_a_loss() {
    let fixture = Fixture::with(LogConfig { retention_ms: Some(1), ..LogConfig::default() });
    let mut log = fixture.create();
    append(&mut log, &[&"x".repeat(100)]);
    fixture.disk.rot(&fixture.path(SEGMENT), 100, 1).unwrap();
    log.reader().probe(Offset::ZERO);

    log.delete_old_segments(Offset(1), Timestamp(i64::MAX)).unwrap().rename().unwrap();
    drop(log);

    let log = fixture.reopen();
    assert_eq!((log.log_start_offset(), log.losses().pop()), (Offset(1), Some(Offset::ZERO..Offset(1))));
}
