//! A cluster of the last release is upgraded node by node, under idempotent producers, groups and transactions.

use e2e::{TOPIC, under_load};
use testkit::{ClusterPlan, build, proof};

use super::transactions::run;

#[test]
#[ignore = "builds the last release: cargo xtask prove upgrade"]
fn a_rolling_upgrade_fails_no_delivery() {
    let released = build::released_binary().expect("the last release compiles");
    for case in proof::cases(1) {
        let mut cluster = ClusterPlan::combined(3).binary(&released).start().expect("the cluster starts");
        under_load(&mut cluster, "upgrade", |cluster, load| {
            run(cluster, case, |cluster, transactions| {
                // From case to case another node is the first, so that each version has the active controller in a mixed quorum.
                for id in (0..3).map(|turn| ((case + turn) % 3) as u8 + 1) {
                    load.wait_for_work(200, 5);
                    transactions.wait_for_commits();
                    load.recorder().fault(&format!("upgrade of node {id}"));
                    transactions.recorder.fault(&format!("upgrade of node {id}"));
                    cluster.node(id).stop().expect("it stops as it should");
                    cluster.node(id).upgrade();
                    cluster.node(id).start().expect("it starts with the new version");
                    [TOPIC, &transactions.topic].into_iter().for_each(|topic| cluster.wait_until_in_sync(topic));
                }
                transactions.wait_for_commits();
            });
            load.wait_for_work(200, 5);
            assert_eq!(load.failed(), 0, "records whose delivery failed");
        });
    }
}
