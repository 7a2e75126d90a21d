//! Worlds of records on three nodes: leaders and controllers die, disks fail, and the network falls apart.

mod seeds;

use sim::{Kind, Workload};

const WORKLOAD: Workload = Workload { kind: Kind::Records, nodes: 3 };

#[test]
fn no_seed_loses_or_invents_anything() {
    seeds::assert_no_violations(WORKLOAD, 50);
}

#[test]
fn a_seed_always_gives_the_same_trace() {
    seeds::assert_deterministic(WORKLOAD, &[3, 8]);
}
