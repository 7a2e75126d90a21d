//! Tests of the producer reset, which ends the records of a mirror.

use ottla_base::{LeaderEpoch, Timestamp};
use ottla_records::{EndTxnMarker, TransactionResult};
use parking_lot::Mutex;

use super::compacting::{EAGER, all_batches, compact, options};
use super::fixture::*;
use crate::{Log, LogConfig};

fn append_reset(log: &mut Log) {
    log.append(&marker(EndTxnMarker::PRODUCER_RESET.0, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
}

/// Appends the first batch of producer 0, and returns true if that was taken for a duplicate.
fn is_duplicate(log: &mut Log) -> bool {
    log.append(&sequenced(0, 0, 0, &["first"]), LeaderEpoch(0), NOW).unwrap().duplicate
}

#[test]
fn producer_with_an_earlier_ones_id_is_new_after_a_reset() {
    let mut log = Fixture::new().create();
    assert!(!is_duplicate(&mut log));
    assert!(is_duplicate(&mut log));
    append_reset(&mut log);
    assert!(!is_duplicate(&mut log));
    assert!(is_duplicate(&mut log));
}

#[test]
fn recovery_obeys_a_reset_behind_its_snapshot() {
    for seed in 0..8 {
        let fixture = Fixture::new();
        let mut log = fixture.create();
        is_duplicate(&mut log);
        log.roll(NOW).unwrap();
        append_reset(&mut log);
        fixture.flush(&mut log);
        let (mut recovered, _) = fixture.after_power_cut(seed).recover(0);
        assert!(!is_duplicate(&mut recovered), "seed {seed}");
    }
}

#[test]
fn compaction_keeps_a_reset_after_other_markers_have_gone() {
    let fixture = Fixture::with(LogConfig { compaction: Some(EAGER), ..small_segments(1 << 20) });
    let log = Mutex::new(fixture.create());
    append(&mut log.lock(), &["begins the epoch"]);
    log.lock().append(&marker(5, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
    append_reset(&mut log.lock());
    for round in 1..=3 {
        let now = Timestamp(NOW.0 + round * 10_000);
        let mut open = log.lock();
        append(&mut open, &["ends the segment"]);
        open.roll(now).unwrap();
        fixture.flush(&mut open);
        let point = open.recovery_point();
        open.on_checkpointed(point).unwrap();
        drop(open);
        assert!(compact(&log, options(now)).unwrap());
    }
    let batches = all_batches(&log.lock());
    let markers = batches.iter().map(|batch| batch.header()).filter(|header| header.attributes.is_control());
    assert_eq!(Vec::from_iter(markers.map(|header| header.producer_id)), [EndTxnMarker::PRODUCER_RESET]);
}
