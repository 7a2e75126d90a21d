//! Worlds of transactions on three nodes, in both generations of the protocol, whose requests also arrive late and twice.

mod seeds;

use sim::{Kind, Workload};

const WORKLOAD: Workload = Workload { kind: Kind::Transactions, nodes: 3 };

#[test]
fn no_seed_breaks_a_transaction() {
    seeds::assert_no_violations(WORKLOAD, 50);
}

#[test]
fn a_seed_always_gives_the_same_trace() {
    seeds::assert_deterministic(WORKLOAD, &[1]);
}
