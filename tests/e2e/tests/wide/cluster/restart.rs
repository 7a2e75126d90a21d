//! A rolling restart under load: every client's records are delivered, and groups lose no commit.

use e2e::{TOPIC, under_load};
use testkit::{ClusterPlan, proof};

#[test]
fn a_rolling_restart_fails_no_delivery() {
    let mut cluster = ClusterPlan::combined(3).start().expect("the cluster starts");
    under_load(&mut cluster, "cluster-restart", |cluster, load| {
        for _ in proof::cases(1) {
            for id in cluster.ids() {
                load.wait_for_work(200, 5);
                load.recorder().fault(&format!("stop of node {id}"));
                cluster.node(id).stop().expect("it stops as it should");
                load.recorder().fault(&format!("start of node {id}"));
                cluster.node(id).start().expect("it starts again");
                cluster.wait_until_in_sync(TOPIC);
            }
        }
        load.wait_for_work(200, 5);
        assert_eq!(load.failed(), 0, "records whose delivery failed");
    });
}
