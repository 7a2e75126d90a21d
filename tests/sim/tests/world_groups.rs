//! Worlds of groups: members that join, stall, leave and die, and the offsets that they commit.

mod seeds;

use sim::{Kind, Workload};

const WORKLOAD: Workload = Workload { kind: Kind::Groups, nodes: 1 };

#[test]
fn no_seed_loses_a_commit_or_a_member() {
    seeds::assert_no_violations(WORKLOAD, 100);
}

#[test]
fn a_seed_always_gives_the_same_trace() {
    seeds::assert_deterministic(WORKLOAD, &[2, 3, 11]);
}
