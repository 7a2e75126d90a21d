//! An operator upgrades a running cluster node by node, although its release is too old for that.

use std::process::Command;

use anyhow::Result;
use e2e::{TOPIC, under_librdkafka_load};
use testkit::{Cluster, ClusterPlan, build, wait};

use crate::accidents::assert_no_alarm;
use crate::queues::support::ottla;
use crate::stored_data::{FULL_STOP_REQUIRED, checksums};

#[test]
#[ignore = "builds an earlier release: cargo xtask soak full-stop"]
fn one_new_node_changes_nothing_and_a_majority_keeps_the_old_one_out() -> Result<()> {
    let outdated = build::outdated_binary()?;
    let mut cluster = ClusterPlan::combined(3).binary(&outdated).start()?;

    under_librdkafka_load(&mut cluster, "full-stop", |cluster, load| {
        load.wait_for_work(200, 0);
        load.recorder().fault("this release on node 1");
        try_one_node(cluster).expect("the node waits");
        load.wait_for_work(200, 0);

        cluster.node(1).downgrade(&outdated);
        cluster.node(1).start().expect("the former release starts again");
        cluster.wait_until_in_sync(TOPIC);
        load.wait_for_work(200, 0);

        load.recorder().fault("this release on nodes 1 and 2");
        upgrade_majority(cluster).expect("they form a quorum");
        load.recorder().fault("this release on node 3");
        upgrade_last_node(cluster).expect("it joins");
        load.wait_for_work(200, 0);

        assert_eq!(ottla(&cluster.bootstrap(), "consume afterwards --exit", "").expect("it is read"), "new\n");
        cluster.ids().for_each(|id| assert_no_alarm(cluster.node(id)));
    });

    // The load has stopped the nodes cleanly.
    let node = cluster.node(1);
    node.downgrade(&outdated);
    let error = node.start().expect_err("there is no way back");
    assert!(format!("{error:#}").contains(".start_counter"), "{error:#}");
    Ok(())
}

#[test]
#[ignore = "builds an earlier release: cargo xtask soak full-stop"]
fn a_broker_starts_although_the_first_voter_was_forgotten() -> Result<()> {
    let mut cluster = ClusterPlan::dedicated(1, 3).binary(&build::outdated_binary()?).start()?;
    let broker = cluster.broker_ids().next().expect("it has one");
    let upgraded_voters = Vec::from_iter(cluster.ids().filter(|id| *id != broker).skip(1));

    for id in [broker].into_iter().chain(upgraded_voters) {
        cluster.node(id).stop()?;
        cluster.node(id).upgrade();
        cluster.node(id).spawn()?;
        if id == broker {
            cluster.node(id).wait_for_log(FULL_STOP_REQUIRED);
        }
    }

    cluster.node(broker).wait_until_ready()
}

#[test]
#[ignore = "builds earlier releases: cargo xtask soak full-stop"]
fn a_voter_that_has_missed_the_upgrade_of_the_features_needs_no_full_stop() -> Result<()> {
    let released = build::released_binary()?;
    let mut cluster = ClusterPlan::combined(3).binary(&build::outdated_binary()?).start()?;
    for id in cluster.ids() {
        cluster.node(id).stop()?;
        cluster.node(id).downgrade(&released);
        cluster.node(id).start()?;
    }
    cluster.node(3).stop()?;
    let mut upgrade = Command::new(&released);
    upgrade.args(["cluster", "upgrade", "--yes", "--bootstrap-server", &cluster.node(1).bootstrap()]);
    assert!(upgrade.status()?.success());

    cluster.node(3).upgrade();
    cluster.node(3).start()
}

fn try_one_node(cluster: &mut Cluster) -> Result<()> {
    let node = cluster.node(1);
    node.stop()?;
    let before = checksums(node.data_dir())?;

    node.upgrade();
    node.spawn()?;
    node.wait_for_log(FULL_STOP_REQUIRED);
    node.stop()?;
    assert_eq!(checksums(node.data_dir())?, before);
    Ok(())
}

fn upgrade_majority(cluster: &mut Cluster) -> Result<()> {
    for id in [1, 2] {
        cluster.node(id).stop()?;
        cluster.node(id).upgrade();
        cluster.node(id).spawn()?;
    }
    [1, 2].into_iter().try_for_each(|id| cluster.node(id).wait_until_ready())?;
    wait::until("node 3 leads no partition", || {
        cluster.partitions(1, TOPIC).ok().filter(|all| all.iter().all(|partition| partition.leader != Some(3)))
    });

    let upgraded = cluster.node(1).bootstrap();
    ottla(&upgraded, "topic create afterwards --partitions 1 --replication-factor 2", "")?;
    ottla(&upgraded, "produce afterwards", "new")?;
    cluster.partitions(3, "afterwards").expect_err("the old node gets no metadata");
    Ok(())
}

fn upgrade_last_node(cluster: &mut Cluster) -> Result<()> {
    let node = cluster.node(3);
    // A node that the others reject may have exited.
    if node.is_running() {
        node.kill()?;
    }
    node.upgrade();
    node.start()?;
    cluster.wait_until_in_sync(TOPIC);
    Ok(())
}
