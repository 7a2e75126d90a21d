use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset};

use super::fixture::*;
use crate::LogConfig;
use crate::disk::sim::SimDisk;
use crate::disk::sim::judge::{Judge, Promises};

/// The recovery point lies at the log's end already, so recovery reads no batch behind the snapshot that the close writes.
#[test]
fn a_crash_while_a_log_is_closed_loses_no_leader_epoch() {
    let fixture = Fixture::with_small_segments(1 << 20);
    let mut log = fixture.create();
    for offset in 0..40 {
        log.append(&batch(&["x"]), LeaderEpoch(offset.min(2)), NOW).unwrap();
    }
    fixture.flush(&mut log);
    let close = |_: &Arc<SimDisk>, _: &Promises<()>| log.close().unwrap();
    let check = |disk, (): &()| {
        let (log, _) = Fixture::on(disk, LogConfig::default()).recover(40);
        let epochs = [0, 1, 2].map(|offset| log.epoch_at(Offset(offset)));
        if epochs == [0, 1, 2].map(|epoch| Some(LeaderEpoch(epoch))) { Ok(()) } else { Err(format!("{epochs:?}")) }
    };
    Judge { seed: 1, tries_per_point: 64 }.run(&fixture.disk, (), close, check).assert_kept(20);
}

#[test]
fn closing_a_new_log_takes_four_flushes_and_no_sync_of_its_own() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 3);
    let mut flushes = 0;
    while let Some(plan) = log.closing_flush().unwrap() {
        let is_durable = || fixture.disk.crash_point().effect_count() == 0;
        assert!(!is_durable(), "the caller syncs");
        sync(&*fixture.disk, &plan);
        assert!(is_durable());
        log.on_flushed(plan.ticket);
        flushes += 1;
    }
    assert_eq!(flushes, 4);
}
