//! Worlds of records on four nodes, in which partitions move and records are deleted under all faults.

mod seeds;

use sim::{Kind, Workload};

const WORKLOAD: Workload = Workload { kind: Kind::Moves, nodes: 4 };

#[test]
fn no_seed_loses_anything_or_brings_it_back() {
    seeds::assert_no_violations(WORKLOAD, 4);
}

#[test]
fn a_seed_always_gives_the_same_trace() {
    seeds::assert_deterministic(WORKLOAD, &[1]);
}
