//! A cluster of the last release is upgraded node by node, under idempotent producers, groups and transactions. Its queue goes on.

use e2e::{TOPIC, under_load};
use testkit::{Cluster, ClusterPlan, ShareSession, build, proof, requests, wait};

use super::transactions::run;
use crate::queues::support::ottla;

const JOBS: &str = "jobs";

#[test]
#[ignore = "builds the last release: cargo xtask prove upgrade"]
fn a_rolling_upgrade_fails_no_delivery() {
    let released = build::released_binary().expect("the last release compiles");
    for case in proof::cases(1) {
        let mut cluster = ClusterPlan::combined(3).binary(&released).start().expect("the cluster starts");
        requests::make_replicated_topic(&mut cluster.node(1).client().expect("it listens"), JOBS, 1, 3, &[]);
        let from_the_start = format!("config alter --group {JOBS} --set share.auto.offset.reset=earliest");
        ottla(&cluster.bootstrap(), &from_the_start, "").expect("groups have settings");
        ottla(&cluster.bootstrap(), &format!("produce {JOBS}"), "finished\n").expect("the last release takes a record");
        finish_job(&mut cluster, "finished");
        ottla(&cluster.bootstrap(), &format!("produce {JOBS}"), "old job\n").expect("the last release takes a record");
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
                    wait::until("the cluster is healthy", || ottla(&cluster.bootstrap(), "cluster describe", "").ok());
                }
                transactions.wait_for_commits();
            });
            ottla(&cluster.bootstrap(), "cluster upgrade --yes", "").expect("all nodes have the new version");
            finish_job(cluster, "old job");
            load.wait_for_work(200, 5);
            assert_eq!(load.failed(), 0, "records whose delivery failed");
        });
    }
}

/// Takes the next job, which must be `expected`, and accepts it.
fn finish_job(cluster: &mut Cluster, expected: &str) {
    let (mut worker, jobs) = wait::until("the leader serves queues", || {
        let leader = cluster.leader(JOBS, 0);
        let mut worker = ShareSession::connect(cluster.node(leader).address(), JOBS, 0).ok()?;
        worker.take(1).ok().map(|jobs| (worker, jobs))
    });
    assert_eq!(jobs[0].value.as_deref(), Some(expected.as_bytes()));
    worker.accept().expect("the job is held");
}
