//! Worlds of records: producers, consumers, and topics that come and go.

mod seeds;

use sim::{Kind, Workload};

const WORKLOAD: Workload = Workload { kind: Kind::Records, nodes: 1 };

#[test]
fn no_seed_loses_or_invents_anything() {
    seeds::assert_no_violations(WORKLOAD, 100);
}

#[test]
fn a_seed_always_gives_the_same_trace() {
    seeds::assert_deterministic(WORKLOAD, &[1, 7, 14, 40]);
}
