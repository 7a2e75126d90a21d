//! Worlds of consumer groups on three nodes, whose coordinators move with their partitions.

mod seeds;

use sim::{Kind, Workload};

const WORKLOAD: Workload = Workload { kind: Kind::Groups, nodes: 3 };

#[test]
fn no_seed_takes_back_a_commit() {
    seeds::assert_no_violations(WORKLOAD, 40);
}

#[test]
fn a_seed_always_gives_the_same_trace() {
    seeds::assert_deterministic(WORKLOAD, &[2]);
}
