//! Three nodes lose their power at once, in the moment in which a record is acknowledged.

mod seeds;

use sim::{Kind, Workload};

const ALL_RETURN: Workload = Workload { kind: Kind::PowerCut, nodes: 3 };

#[test]
fn partitions_with_either_kind_of_acks_have_leaders_and_equal_replicas_once_all_nodes_are_back() {
    seeds::assert_no_violations(ALL_RETURN, 15);
}

#[test]
fn durable_acks_lose_nothing_if_one_node_never_returns() {
    seeds::assert_no_violations(Workload { kind: Kind::PowerCutWithLoss, nodes: 3 }, 15);
}

#[test]
fn a_seed_always_gives_the_same_trace() {
    seeds::assert_deterministic(ALL_RETURN, &[3]);
}
