//! A cluster with default settings whose every sync takes 250 ms.

use std::time::Duration;

use ottla_records::Compression;
use testkit::{Cluster, ClusterPlan, proof, requests, slow_disk, wait};

const TOPIC: &str = "slow";
const SYNC_DELAY: Duration = Duration::from_millis(250);

/// The limit from the kill of the active controller to the next acknowledged record.
const FAILOVER_MAX: Duration = Duration::from_secs(10);

/// The limit of a start, which takes some tens of syncs.
const START_MAX: Duration = Duration::from_secs(120);

/// True if one of `nodes` acknowledges a record of `partition` with acks=all.
fn is_written(cluster: &mut Cluster, nodes: &[u8], partition: i32) -> bool {
    let request = requests::produce(TOPIC, partition, requests::batch(Compression::None, [&b"record"[..]]), -1);
    nodes.iter().any(|id| {
        let response =
            cluster.node(*id).client().and_then(|mut client| client.call(requests::PRODUCE_VERSION, &request));
        response.is_ok_and(|response| response.responses[0].partition_responses[0].error_code == 0)
    })
}

fn wait_for_start(cluster: &mut Cluster, id: u8) {
    let has_started = || cluster.node(id).stderr().contains("listening on").then_some(());
    assert!(wait::for_up_to(START_MAX, has_started).is_some(), "{}", cluster.node(id).stderr());
}

#[test]
fn a_killed_active_controller_is_replaced() {
    for _ in proof::cases(1) {
        let mut cluster = ClusterPlan::combined(3).started_by(slow_disk(SYNC_DELAY)).spawn().expect("strace runs");
        cluster.ids().for_each(|id| wait_for_start(&mut cluster, id));
        let mut client = cluster.node(1).client().expect("it listens");
        requests::make_replicated_topic(&mut client, TOPIC, 3, 3, &[]);
        cluster.wait_until_in_sync(TOPIC);
        let active = cluster.active_controller(1);
        let partition = (0..3).find(|partition| cluster.leader(TOPIC, *partition) == active).unwrap_or(0) as i32;
        let all: Vec<u8> = cluster.ids().collect();
        wait::until("a record is acknowledged", || is_written(&mut cluster, &all, partition).then_some(()));

        let killed_at = wait::now();
        cluster.node(active).kill().expect("it ran until it was killed");
        let others: Vec<u8> = cluster.ids().filter(|id| *id != active).collect();
        let written =
            wait::for_up_to(proof::limit(FAILOVER_MAX), || is_written(&mut cluster, &others, partition).then_some(()));
        let took = wait::now() - killed_at;
        assert!(
            written.is_some() && took <= proof::limit(FAILOVER_MAX),
            "{took:?}\n{}",
            cluster.node(others[0]).stderr()
        );
        proof::report("ms from the kill to the next record", took.as_millis());
    }
}
