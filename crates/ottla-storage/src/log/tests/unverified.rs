//! Segments that no fingerprint proves to be the log's own.

use ottla_base::{LeaderEpoch, Offset};
use ottla_records::TransactionResult;

use super::compacting::{EAGER, Table, advance, options};
use super::fixture::*;
use super::losses::{History, history, open};
use crate::disk::{Disk, atomic_write};
use crate::formats::fingerprint::Fingerprints;
use crate::{CompactionStep, Condition, Log, Redundancy, Salvage, SetAside, SetAsideReason};

const FIRST: &str = "00000000000000000000.log";
const SECOND: &str = "00000000000000000001.log";

fn table_of(segments: &[&str]) -> Table {
    let table = Table::with(EAGER);
    *table.log.lock() = open(&table.fixture, 0, history(Redundancy::None));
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

        assert!(table.log.lock().has_unverified_records_from(Offset(0)));

        acknowledge(&table);
        assert!(!table.log.lock().has_unverified_records_from(Offset(0)));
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
    let table = table_of(&[]);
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
        let truncate = |log: &mut Log, reason| log.truncate_to(Offset(0), reason, NOW).map(drop);
        let aside = log.preserving(Offset(0), Offset(3), SetAsideReason::Refetched, truncate).unwrap().unwrap();
        let disk = &log.environment.disk;
        assert!(SetAside::open(disk, aside.path()).unwrap().is_none(), "only an operator may delete it");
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
fn a_segment_has_its_fingerprint_with_its_first_records() {
    let fixture = Fixture::new();
    let mut log = open(&fixture, 0, history(Redundancy::None));
    log.append(&batch(&["a", "b"]), LeaderEpoch(1), NOW).unwrap();
    fixture.flush(&mut log);

    let fixture = fixture.after_kill();
    put(FIRST, &foreign_segment(false))(&fixture);

    let log = open(&fixture, 0, History { was_clean: false, ..history(Redundancy::None) });
    assert_eq!(log.losses(), [Offset(0)..Offset(2)]);
}

#[test]
fn a_compaction_is_no_loss_even_if_it_has_left_the_old_fingerprint() {
    let (table, twin) = (table_of(&["a=1 a=2"]), table_of(&["a=1 a=2"]));
    restart(&twin, Redundancy::None, |_| ());
    assert_eq!(twin.compacted(0), "a=2");

    restart(&table, Redundancy::None, |fixture| {
        fixture.disk.remove_file(&fixture.path("fingerprints-current.tmp")).unwrap();
        put(FIRST, &twin.fixture.read_file(FIRST))(fixture);
    });

    for table in [table, twin] {
        restart(&table, Redundancy::None, |_| ());
        assert_eq!(losses(&table), []);
    }
}

/// A log that ends at offset 1, and another log's segment that begins there.
fn table_and_sequel() -> (Table, Vec<u8>) {
    let table = table_of(&[]);
    table.append(0, "a=own");
    table.checkpoint();
    (table, table_of(&["x=1", "a=foreign"]).fixture.read_file(SECOND))
}

#[test]
fn a_segment_that_is_added_after_a_clean_shutdown_is_reported() {
    let (table, sequel) = table_and_sequel();

    restart(&table, Redundancy::None, put(SECOND, &sequel));
    restart(&table, Redundancy::None, |_| ());

    assert_eq!((losses(&table), table.compacted(0)), (vec![(1, 2)], "a=own a=foreign".into()));
}

#[test]
fn a_segment_that_is_added_after_a_crash_or_to_a_running_log_is_saved_and_not_served() {
    for has_crashed in [true, false] {
        let (table, sequel) = table_and_sequel();
        put(SECOND, &sequel)(&table.fixture);

        if has_crashed {
            *table.log.lock() = open(&table.fixture, 1, History { was_clean: false, ..history(Redundancy::None) });
        } else {
            table.log.lock().roll(NOW).unwrap();
        }

        assert_eq!(table.records(), "a=own");
        assert_eq!(table.fixture.read_file("00000000000000000001.cut"), sequel);
    }
}

#[test]
fn a_power_cut_takes_no_flushed_segment_for_an_added_one() {
    for (seed, lacks_fingerprints) in (0..40).map(|seed| (seed, seed % 2 == 0)) {
        let crashed = History { was_clean: false, ..history(Redundancy::Replicas) };
        let table = table_of(&["a=1"]);
        table.append(0, "b=1");
        table.fixture.flush(&mut table.log.lock());
        // Only sole replicas have this second witness.
        table.fixture.disk.remove_file(&table.fixture.path("flushed-2.tmp")).unwrap();
        if lacks_fingerprints {
            table.fixture.disk.remove_file(&table.fixture.path("fingerprints-current.tmp")).unwrap();
            Fingerprints::void(&*table.fixture.disk, &table.fixture.path(""), |it| it.base_offset.0 == 1).unwrap();
            open(&table.fixture, 1, crashed);
        }

        let log = open(&table.fixture.after_power_cut(seed), 1, crashed);

        assert_eq!(log.log_end_offset(), Offset(2), "seed {seed}");
    }
}

#[test]
fn a_flushed_marker_outlasts_the_unflushed_first_records_of_its_segment() {
    let fixture = Fixture::new();
    let mut log = open(&fixture, 0, history(Redundancy::None));
    log.append(&transactional(1, 0, &["committed"]), LeaderEpoch(0), NOW).unwrap();
    log.roll(NOW).unwrap();
    log.append(&marker(1, TransactionResult::Commit), LeaderEpoch(0), NOW).unwrap();
    fixture.flush(&mut log);
    log.append(&batch(&["unflushed"]), LeaderEpoch(0), NOW).unwrap();

    // A power failure may keep these records, and lose both names.
    let fixture = fixture.after_kill();
    fixture.disk.remove_file(&fixture.path("flushed-2.tmp")).unwrap();
    Fingerprints::void(&*fixture.disk, &fixture.path(""), |it| it.base_offset.0 == 1).unwrap();

    let log = open(&fixture, 1, History { was_clean: false, ..history(Redundancy::None) });
    assert_eq!((log.log_end_offset(), log.oldest_transaction_timestamp()), (Offset(2), None));
}

#[test]
fn a_marker_that_is_added_after_a_crash_ends_no_transaction() {
    for has_records_behind in [true, false] {
        let (own, other) = (Fixture::new(), Fixture::new());
        for fixture in [&own, &other] {
            let mut log = open(fixture, 0, history(Redundancy::None));
            log.append(&transactional(1, 0, &["undecided"]), LeaderEpoch(0), NOW).unwrap();
            if std::ptr::eq(fixture, &other) {
                log.roll(NOW).unwrap();
                log.append(&marker(1, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
                if has_records_behind {
                    log.append(&batch(&["foreign"]), LeaderEpoch(0), NOW).unwrap();
                }
            }
            fixture.flush(&mut log);
        }
        let (own, sequel) = (own.after_kill(), other.read_file(SECOND));
        put(SECOND, &sequel)(&own);

        let mut log = open(&own, 1, History { was_clean: false, ..history(Redundancy::None) });

        assert_eq!((log.log_end_offset(), log.last_stable_offset(Offset(1))), (Offset(1), Offset(0)));
        assert_eq!(own.read_file("00000000000000000001.cut"), sequel);
    }
}

#[test]
fn a_salvage_does_not_make_a_foreign_segment_pass() {
    for (is_foreign, lost_end) in [(true, 2), (false, 1)] {
        let table = table_of(&["a=own b=own", "c=own"]);
        let mut bytes = if is_foreign { foreign_segment(false) } else { table.fixture.read_file(FIRST) };
        bytes[65] ^= 1;

        restart(&table, Redundancy::None, |fixture| {
            put(FIRST, &bytes)(fixture);
            let (disk, directory) = (&*fixture.disk, &fixture.path(""));
            let salvage =
                Salvage { disk, directory, log_start_offset: Offset(0), recovery_point: Offset(3), was_clean: true };
            salvage.run("/data/salvaged".as_ref()).unwrap();
        });

        assert_eq!(losses(&table).into_iter().max(), Some((0, lost_end)));
    }
}

#[test]
fn a_compacted_file_that_is_put_back_ends_its_loss() {
    let table = table_of(&["a=1", "b=1 c=1", "b=2"]);
    let whole = table.fixture.read_file(SECOND);
    // As compaction leaves it: without its first batch.
    let compacted = &whole[whole.len() / 2..];
    restart(&table, Redundancy::None, |fixture| {
        put(SECOND, compacted)(fixture);
        Fingerprints::void(&*fixture.disk, &fixture.path(""), |_| true).unwrap();
    });
    restart(&table, Redundancy::None, |fixture| fixture.disk.remove_file(&fixture.path(SECOND)).unwrap());
    assert_eq!(losses(&table), [(1, 3)]);

    restart(&table, Redundancy::None, put(SECOND, compacted));

    assert_eq!(losses(&table), []);
}
