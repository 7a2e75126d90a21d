//! Leaders of a cluster that are killed with -9 under load: clients go on with the next leader, and nothing is lost.

use e2e::{PARTITIONS, TOPIC, under_load};
use testkit::{ClusterPlan, proof};

/// Number of kills by default.
const FEW_KILLS: u64 = 5;

#[test]
fn a_killed_leader_takes_nothing_with_it() {
    let mut cluster = ClusterPlan::combined(3).start().expect("the cluster starts");
    under_load(&mut cluster, "cluster-kill", |cluster, load| {
        for case in proof::cases(FEW_KILLS) {
            load.wait_for_work(500, 10);
            let leader = cluster.leader(TOPIC, u32::try_from(case).expect("few cases") % PARTITIONS);
            load.recorder().fault(&format!("kill -9 of node {leader}"));
            cluster.node(leader).kill().expect("it ran until it was killed");
            load.wait_for_work(500, 10);
            load.recorder().fault(&format!("start of node {leader}"));
            cluster.node(leader).start().expect("it starts again");
            cluster.wait_until_in_sync(TOPIC);
        }
    });
    proof::report("kills of a leader", proof::cases(FEW_KILLS).count() as u128);
}
