//! [`under_load`]: the story that all tests of a cluster's faults share.

use std::collections::BTreeMap;
use std::thread;

use history::replicas::{self, Replica};
use history::waits::waits;
use history::{Key, Offset};
use testkit::{Cluster, requests, wait};

use crate::Load;
use crate::stored_replicas::stored_replica;

/// The topic under load. Every broker has a replica.
pub const TOPIC: &str = "history";

/// The number of its partitions. With three brokers, each leads one or two.
pub const PARTITIONS: u32 = 4;

/// Has clients on librdkafka and Java write, read and commit while `faults` runs, which must leave a whole cluster. Then it judges what
/// they saw and what the nodes have on disk: no record is lost, doubled or moved, no committed offset goes back, and all replicas are
/// equal.
///
/// # Panics
/// If any of that does not hold. The recording is kept in a file whose name begins with `name`.
pub fn under_load(cluster: &mut Cluster, name: &str, faults: impl FnOnce(&mut Cluster, &Load)) {
    let load = Load::new(cluster.bootstrap(), TOPIC.into(), PARTITIONS).with_java_and_groups();
    run_and_judge(cluster, load, name, faults);
}

/// Like [`under_load`], without Java and groups.
pub fn under_librdkafka_load(cluster: &mut Cluster, name: &str, faults: impl FnOnce(&mut Cluster, &Load)) {
    run_and_judge(cluster, Load::new(cluster.bootstrap(), TOPIC.into(), PARTITIONS), name, faults);
}

fn run_and_judge(cluster: &mut Cluster, load: Load, name: &str, faults: impl FnOnce(&mut Cluster, &Load)) {
    let mut client = cluster.node(1).client().expect("the first broker listens");
    let (partitions, replicas) = (PARTITIONS as i32, cluster.broker_ids().count() as i16);
    requests::make_replicated_topic(&mut client, TOPIC, partitions, replicas, &[("min.insync.replicas", "2")]);
    cluster.wait_until_in_sync(TOPIC);
    thread::scope(|scope| {
        let workers = load.start(scope);
        // A JVM starts and groups form, which must not count against the first fault.
        wait::for_up_to(wait::TIMEOUT * 3, || load.time_to_work(1, 1).ok()).expect("the clients begin");
        faults(cluster, &load);
        load.stop(workers);
    });
    let recorded = load.drain();
    for wait in waits(&recorded.history) {
        println!("{}: clients waited up to {:?}", wait.fault, wait.longest);
    }
    recorded.assert_clean(name);
    cluster.wait_until_in_sync(TOPIC);
    cluster.stop().expect("all nodes stop");
    assert_equal_replicas(cluster, &recorded.ends());
}

/// Compares the replicas of all partitions up to the end of each.
fn assert_equal_replicas(cluster: &mut Cluster, ends: &BTreeMap<Key, Offset>) {
    let mut differences = Vec::new();
    for (Key(partition), Offset(end)) in ends {
        let folder = format!("{TOPIC}-{partition}");
        let brokers = cluster.broker_ids();
        let stored = |id| stored_replica(id, &cluster.node(id).data_dir().join(&folder)).expect("a replica");
        let mut replicas: Vec<Replica> = brokers.map(stored).collect();
        differences.extend(replicas::check(&replicas, *end).into_iter().map(|what| format!("{folder}: {what}")));
        // A check that misses this has compared nothing.
        replicas[0].batches.pop();
        assert!(!replicas::check(&replicas, *end).is_empty(), "{folder}: a missing batch is not noticed");
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
