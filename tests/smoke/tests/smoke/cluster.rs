//! Three nodes.

use e2e::{TOPIC, under_librdkafka_load};
use testkit::ClusterPlan;

#[test]
fn a_killed_leader_loses_no_acknowledged_record() {
    let mut cluster = ClusterPlan::combined(3).start().expect("the cluster starts");
    under_librdkafka_load(&mut cluster, "smoke", |cluster, load| {
        load.wait_for_work(200, 0);
        let leader = cluster.leader(TOPIC, 0);
        load.recorder().fault(&format!("kill -9 of node {leader}"));
        cluster.node(leader).kill().expect("it ran until it was killed");
        load.wait_for_work(200, 0);
        load.recorder().fault(&format!("start of node {leader}"));
        cluster.node(leader).start().expect("it starts again");
    });
}
