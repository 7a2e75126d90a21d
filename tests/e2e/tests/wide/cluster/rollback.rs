//! A cluster of the last release is upgraded node by node, goes back, and is upgraded for good.

use std::path::Path;

use anyhow::Result;
use e2e::{TOPIC, under_load};
use testkit::{Cluster, ClusterPlan, build};

use crate::accidents::assert_no_alarm;
use crate::queues::support::ottla;

#[test]
#[ignore = "builds the last release: cargo xtask soak rollback"]
fn a_cluster_can_go_back_until_its_upgrade() -> Result<()> {
    let released = build::released_binary()?;
    let mut cluster = ClusterPlan::combined(3).binary(&released).start()?;
    let bootstrap = cluster.bootstrap();
    let run = |command: &str, input: &str| ottla(&bootstrap, command, input);
    run("topic create trimmed --partitions 1 --replication-factor 3 --config segment.ms=1", "")?;
    run("topic create alone --partitions 3 --replication-factor 1", "")?;
    run("produce alone", "a\nb\nc")?;
    run("produce trimmed", "0")?;

    under_load(&mut cluster, "rollback", |cluster, load| {
        for (round, binary) in (1..).zip([None, Some(released.as_path()), None]) {
            // Each release leaves a new log start and a deleted topic to the other one.
            run("produce trimmed", &round.to_string()).expect("it is written");
            run(&format!("topic delete-records trimmed --before {round} --yes"), "").expect("they are deleted");
            run("topic create scratch --replication-factor 3", "").expect("it is created");
            run("topic delete scratch --yes", "").expect("it is deleted");

            for id in cluster.ids() {
                load.wait_for_work(200, 5);
                load.recorder().fault(&format!("another release on node {id}"));
                replace_release(cluster, id, binary).expect("it starts");
            }
            assert_eq!(run("consume trimmed --from beginning --exit", "").expect("it is read"), format!("{round}\n"));
            assert_eq!(run("consume alone --from beginning --exit", "").expect("it is read").lines().count(), 3);
            run("cluster describe", "").expect("it has no problem");
        }

        run("cluster upgrade --yes", "").expect("all nodes have the new version");
        load.wait_for_work(200, 5);
        assert_eq!(load.failed(), 0, "records whose delivery failed");
    });
    Ok(())
}

/// Restarts a node with `binary`, or with the one under test. Node 2 is killed, the others stop cleanly.
fn replace_release(cluster: &mut Cluster, id: u8, binary: Option<&Path>) -> Result<()> {
    let node = cluster.node(id);
    match id {
        2 => node.kill()?,
        _ => node.stop()?,
    }
    match binary {
        None => node.upgrade(),
        Some(binary) => node.downgrade(binary),
    }

    node.start()?;
    assert_no_alarm(node);
    [TOPIC, "trimmed"].into_iter().for_each(|topic| cluster.wait_until_in_sync(topic));
    Ok(())
}
