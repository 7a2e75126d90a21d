//! A cluster of the last release is upgraded node by node, while idempotent producers, groups, transactions, queues and
//! Redis streams are in use.

mod queues;

use std::path::Path;

use anyhow::{Result, ensure};
use e2e::{TOPIC, under_load};
use testkit::{Cluster, ClusterPlan, build, proof, wait};

use self::queues::Queues;
use super::transactions;
use crate::accidents::assert_no_alarm;
use crate::queues::support::ottla;
use crate::redis::faults::under_stream_load;

#[test]
#[ignore = "builds the last release: cargo xtask soak upgrade"]
fn a_rolling_upgrade_fails_no_delivery() -> Result<()> {
    let released = build::released_binary()?;
    for case in proof::cases(1) {
        // The first node varies, so that each version has the active controller in a mixed quorum.
        let order = [0, 1, 2].map(|turn| ((case + turn) % 3) as u8 + 1);
        // One cluster with all these clients would overload two cores.
        under_queues_and_streams(&released, order)?;
        under_groups_and_transactions(&released, order, case)?;
    }
    Ok(())
}

fn under_queues_and_streams(released: &Path, order: [u8; 3]) -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).with_redis().binary(released).start()?;
    let mut queues = Queues::start(released, cluster.bootstrap())?;
    leave_entry_pending(&mut cluster)?;
    under_stream_load(&mut cluster, |cluster, streams| {
        for id in order {
            streams.wait_for_progress(20)?;
            queues.add_jobs()?;
            upgrade_node(cluster, id);
            queues.add_jobs()?;
            queues.check_idle_queue()?;
            check_pending_entry(cluster)?;
            streams.list_pending(id.into())?;
        }
        ottla(&cluster.bootstrap(), "cluster upgrade --yes", "")?;
        streams.wait_for_progress(20)
    });
    queues.finish()?;
    cluster.ids().for_each(|id| assert_no_alarm(cluster.node(id)));
    Ok(())
}

fn under_groups_and_transactions(released: &Path, order: [u8; 3], case: u64) -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).binary(released).start()?;
    delete_some_records(&cluster.bootstrap())?;
    under_load(&mut cluster, "upgrade", |cluster, load| {
        transactions::run(cluster, case, |cluster, transactions| {
            for id in order {
                load.wait_for_work(200, 5);
                transactions.wait_for_commits();
                load.recorder().fault(&format!("upgrade of node {id}"));
                transactions.recorder.fault(&format!("upgrade of node {id}"));
                upgrade_node(cluster, id);
                [TOPIC, &transactions.topic].into_iter().for_each(|topic| cluster.wait_until_in_sync(topic));
            }
            transactions.wait_for_commits();
        });
        ottla(&cluster.bootstrap(), "cluster upgrade --yes", "").expect("all nodes have the new version");
        load.wait_for_work(200, 5);
        assert_eq!(load.failed(), 0, "records whose delivery failed");
        cluster.ids().for_each(|id| assert_no_alarm(cluster.node(id)));
    });
    Ok(())
}

/// Moves a log start, which must not look like a loss to the next release.
fn delete_some_records(bootstrap: &str) -> Result<()> {
    ottla(bootstrap, "topic create trimmed --partitions 1 --replication-factor 3 --config segment.ms=1", "")?;
    for record in ["a", "b", "c"] {
        ottla(bootstrap, "produce trimmed", record)?;
    }
    ottla(bootstrap, "topic delete-records trimmed --before 2 --yes", "").map(drop)
}

fn upgrade_node(cluster: &mut Cluster, id: u8) {
    cluster.node(id).stop().expect("it stops as it should");
    cluster.node(id).upgrade();
    cluster.node(id).start().expect("it starts with the new version");
    assert_no_alarm(cluster.node(id));
}

/// Creates a stream that stays unused, with an acknowledged, a pending and an undelivered entry.
fn leave_entry_pending(cluster: &mut Cluster) -> Result<()> {
    let mut client = cluster.node(1).redis_client()?;
    client.run("XGROUP CREATE unused g $ MKSTREAM")?;
    for number in 1..=3 {
        client.run(&format!("XADD unused {number}-0 n {number}"))?;
    }
    client.run("XREADGROUP GROUP g ann COUNT 2 STREAMS unused >")?;
    client.run("XACK unused g 1-0").map(drop)
}

/// Asks every node, so that two of them forward the commands.
fn check_pending_entry(cluster: &mut Cluster) -> Result<()> {
    for id in cluster.ids() {
        let mut run = |line: &str| wait::until(line, || cluster.node(id).redis_client().ok()?.run(line).ok());
        let pending = run("XREADGROUP GROUP g ann STREAMS unused 0").entries_read()?;
        ensure!(pending.len() == 1 && pending[0].words() == "n 2", "node {id}: {pending:?}");
        let groups = run("XINFO GROUPS unused");
        ensure!(groups.items()?[0].get("last-delivered-id")?.text()? == "2-0", "node {id}: {groups:?}");
    }
    Ok(())
}
