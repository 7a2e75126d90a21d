//! Segments that no fingerprint proves to be the log's own.

use ottla_base::{LeaderEpoch, Offset};

use super::compacting::{EAGER, Table, advance, options};
use super::fixture::*;
use super::losses::{history, open};
use crate::disk::{Disk, atomic_write};
use crate::formats::fingerprint::{self, Fingerprints};
use crate::{CompactionStep, Condition, LogHistory, Redundancy};

const FIRST: &str = "00000000000000000000.log";
const SECOND: &str = "00000000000000000001.log";

fn table_of(segments: &[&str]) -> Table {
    let table = Table::with(EAGER);
    segments.iter().for_each(|records| table.segment(0, records));
    table
}

/// Stops the log, and starts it again after `accident`.
fn restart(table: &Table, redundancy: Redundancy, accident: impl FnOnce(&Fixture)) {
    let mut log = table.log.lock();
    log.reader().check_fingerprints().unwrap();
    log.close().unwrap();
    accident(&table.fixture);
    *log = open(&table.fixture, log.log_end_offset().0, history(redundancy));
    if redundancy == Redundancy::None {
        log.on_in_sync().unwrap();
    }
}

fn put(name: &str, bytes: &[u8]) -> impl FnOnce(&Fixture) {
    move |fixture| atomic_write(&*fixture.disk, &fixture.path(name), bytes).unwrap()
}

fn losses(table: &Table) -> Vec<(i64, i64)> {
    table.log.lock().losses().iter().map(|lost| (lost.start.0, lost.end.0)).collect()
}

fn acknowledge(table: &Table) {
    table.log.lock().acknowledge_losses().unwrap()().unwrap();
}

/// The first segment of another log, with the offsets 0 and 1.
fn foreign_segment(is_compacted: bool) -> Vec<u8> {
    let other = table_of(&["a=foreign a=foreign"]);
    if is_compacted {
        other.compacted(0);
    }
    other.fixture.read_file(FIRST)
}

#[test]
fn a_file_in_a_gap_replaces_no_key_until_the_loss_is_acknowledged() {
    let foreign = table_of(&["x=1", "a=foreign"]).fixture.read_file(SECOND);
    for (has_fingerprint, was_acknowledged) in [(true, false), (true, true), (false, false), (false, true)] {
        let table = table_of(&["a=own", "b=own", "c=own"]);
        restart(&table, Redundancy::None, |fixture| {
            fixture.disk.remove_file(&fixture.path(SECOND)).unwrap();
            Fingerprints::void(&*fixture.disk, &fixture.path(""), |_| !has_fingerprint).unwrap();
        });
        if was_acknowledged {
            acknowledge(&table);
        }

        restart(&table, Redundancy::None, put(SECOND, &foreign));
        restart(&table, Redundancy::None, |_| ());
        assert_eq!((losses(&table), table.compacted(0)), (vec![(1, 2)], "a=own a=foreign c=own".into()));

        acknowledge(&table);
        restart(&table, Redundancy::None, |_| ());
        assert_eq!((losses(&table), table.compacted(0)), (vec![], "a=foreign c=own".into()));
    }
}

#[test]
fn an_overwritten_segment_is_a_loss_whichever_log_was_compacted() {
    for (is_own_compacted, is_other_compacted) in [(true, true), (true, false), (false, true)] {
        let table = table_of(&["a=own a=own"]);
        if is_own_compacted {
            table.compacted(0);
        }

        restart(&table, Redundancy::None, put(FIRST, &foreign_segment(is_other_compacted)));

        assert_eq!(losses(&table), [(0, 2)], "{:?}", table.fixture.names());
    }
}

#[test]
fn the_right_file_ends_the_loss_and_overwrites_no_later_record() {
    let table = Table::with(EAGER);
    table.append(0, "a=own b=own");
    table.checkpoint();
    let own = table.fixture.read_file(FIRST);
    restart(&table, Redundancy::None, put(FIRST, &foreign_segment(false)));
    table.append(0, "c=own");

    restart(&table, Redundancy::None, put(FIRST, &own));

    assert_eq!((losses(&table), table.records()), (vec![], "a=own b=own c=own".into()));
}

#[test]
fn a_replica_fetches_an_unverified_segment_again() {
    let table = table_of(&["a=own b=own", "c=own"]);
    restart(&table, Redundancy::Replicas, put(FIRST, &foreign_segment(true)));
    {
        let mut log = table.log.lock();
        assert_eq!((log.condition(), log.whole_up_to()), (Condition::Lacking, Offset(0)));
        log.truncate_to(Offset(0), DIVERGED, NOW).unwrap();
    }

    table.segment(0, "b=fetched b=fetched c=fetched");
    table.log.lock().settle_losses(None).unwrap();
    restart(&table, Redundancy::Replicas, |_| ());

    assert_eq!((losses(&table), table.log.lock().whole_up_to()), (vec![], Offset(3)));
}

#[test]
fn a_segment_that_is_overwritten_under_a_running_log_fails_its_compaction() {
    let table = table_of(&["a=own", "b=own"]);
    table.log.lock().reader().check_fingerprints().unwrap();
    put(SECOND, &table_of(&["x=1", "a=not"]).fixture.read_file(SECOND))(&table.fixture);
    let first = table.fixture.read_file(FIRST);

    let mut compaction = table.log.lock().plan_compaction(Offset::MAX, options(NOW)).unwrap().unwrap();
    while compaction.next_step() == CompactionStep::Work {
        advance(&mut compaction, &table.log).unwrap();
    }

    compaction.swap(|| table.log.lock()).unwrap_err();
    assert_eq!(table.fixture.read_file(FIRST), first);
}

#[test]
fn a_sole_replica_has_the_fingerprint_with_the_first_flush() {
    let fixture = Fixture::new();
    let mut log = open(&fixture, 0, history(Redundancy::None));
    log.append(&batch(&["a", "b"]), LeaderEpoch(1), NOW).unwrap();
    fixture.flush(&mut log);

    let fixture = fixture.after_kill();
    put(FIRST, &foreign_segment(false))(&fixture);

    let log = open(&fixture, 0, LogHistory { was_clean: false, ..history(Redundancy::None) });
    assert_eq!(log.losses(), [Offset(0)..Offset(2)]);
}

#[test]
fn a_compaction_is_no_loss_even_if_an_older_version_has_made_it() {
    let (table, twin) = (table_of(&["a=1 a=2"]), table_of(&["a=1 a=2"]));
    restart(&twin, Redundancy::None, |_| ());
    assert_eq!(twin.compacted(0), "a=2");

    restart(&table, Redundancy::None, |fixture| {
        fixture.disk.remove_file(&fixture.path(fingerprint::CURRENT)).unwrap();
        put(FIRST, &twin.fixture.read_file(FIRST))(fixture);
    });

    for table in [table, twin] {
        restart(&table, Redundancy::None, |_| ());
        assert_eq!(losses(&table), []);
    }
}
