//! Memory of a real broker process: every holder of memory that clients can fill has a bound.
//!
//! Each test fills one holder, and asserts the bound that `docs/internals/memory.md` has for it. The rows
//! without a test here are tested in `ottla-net/tests`, `bad_input/memory.rs`, and beside the code of the crates.

mod clients;
mod groups;
mod records;

use std::time::Duration;

use testkit::{Broker, ProcessUsage, wait};

const MIB: u64 = 1 << 20;

/// The anonymous memory that a broker takes besides the holder that a test fills.
const OWN_BYTES: u64 = 16 * MIB;

/// The anonymous memory of the broker's process.
fn anonymous_bytes(broker: &Broker) -> u64 {
    ProcessUsage::of(broker.pid()).expect("the broker runs").anonymous_bytes
}

/// The maximum of the broker's anonymous memory during `span`.
fn peak_during(broker: &Broker, span: Duration) -> u64 {
    let mut peak = 0;
    wait::observe(span, || {
        peak = peak.max(anonymous_bytes(broker));
        None::<()>
    });
    peak
}

/// Like [`peak_during`], from the moment in which half of `bound` is held: a busy machine takes its time to fill it.
fn peak_once_filled(broker: &Broker, bound: u64, span: Duration) -> u64 {
    let filled =
        wait::until("half of the bound is held", || Some(anonymous_bytes(broker)).filter(|held| *held >= bound / 2));
    filled.max(peak_during(broker, span))
}

/// Asserts that `peak` lies within `bound`, the row's, and the broker's own memory; and that the test has filled the holder at all.
#[track_caller]
fn assert_bound(peak: u64, bound: u64) {
    println!("{} MiB, where {} MiB may be held", peak / MIB, bound / MIB);
    assert!(peak <= bound + OWN_BYTES, "{} MiB are held, where {} MiB may be", peak / MIB, bound / MIB);
    assert!(peak >= bound / 2, "only {} MiB are held: the test does not reach the bound", peak / MIB);
}
