//! Compaction in real nodes: of a folder that grew without it, and in a cluster whose nodes are killed.

use std::collections::BTreeMap;
use std::time::Duration;

use e2e::{EAGER_CLEANER, EAGER_TOPIC, Sample, eager_launcher, fetch_all, produce};
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, requests, wait};

const TOPIC: &str = "table";

/// The newest value of each key; `None` is a tombstone.
type Table = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// Writes `records`, and notes them in `table`.
fn write(bootstrap: &str, table: &mut Table, records: impl Iterator<Item = (u32, Option<String>)>) {
    let sample = |(key, value): (u32, Option<String>)| {
        let (key, value) = (key.to_string().into_bytes(), value.map(String::into_bytes));
        table.insert(key.clone(), value.clone());
        Sample { key: Some(key), value, headers: Vec::new(), timestamp: None }
    };
    let samples: Vec<Sample> = records.map(sample).collect();
    for delivery in produce(bootstrap, TOPIC, 0, &[("enable.idempotence", "true"), ("batch.size", "16384")], &samples) {
        delivery.expect("every record is delivered");
    }
}

/// Some 3 MB of values for a hundred keys.
fn values(round: u32) -> impl Iterator<Item = (u32, Option<String>)> {
    (0..3000).map(move |number| (number % 100, Some(format!("{round}{number:1000}"))))
}

/// True if the replica on `node` has one record for each entry of `table`, and no other.
fn has_exactly(node: &Broker, table: &Table) -> bool {
    let Some(records) = node.client().ok().and_then(|mut client| fetch_all(&mut client, TOPIC)) else { return false };
    let entries = records.iter().map(|r| (r.key.clone().unwrap_or_default().into(), r.value.clone().map(Vec::from)));
    records.len() == table.len() && entries.collect::<Table>() == *table
}

fn wait_for(node: &Broker, table: &Table) {
    wait::until("the replica has the newest record of each key alone", || has_exactly(node, table).then_some(()));
}

#[test]
fn a_folder_that_grew_without_compaction_shrinks_no_faster_than_its_rate() {
    let (folder, mut table) = (tempfile::tempdir().expect("a folder"), Table::new());
    let start = |launcher: Launcher| launcher.data_dir(folder.path()).start().expect("the broker starts");
    let mut broker = start(eager_launcher().setting("log.cleaner.enable", false));
    requests::make_topic(&mut broker.client().expect("it listens"), TOPIC, 1, &EAGER_TOPIC);
    write(&broker.bootstrap(), &mut table, values(0));
    broker.stop().expect("it stops when it is told to");

    let broker = start(eager_launcher().setting("log.cleaner.io.max.bytes.per.second", 2_000_000));
    wait_for(&broker, &table);
    assert!(wait::now() - broker.started() > Duration::from_secs(2), "3 MB are read twice");
    let consumed = OttlaCli::new(broker.bootstrap()).run(&["consume", TOPIC, "--exit"], b"");
    assert_eq!(consumed.expect("it reads to the end").lines().count(), table.len());
}

#[test]
fn replicas_that_are_killed_or_miss_tombstones_end_with_the_same_table() {
    let plan = EAGER_CLEANER.iter().fold(ClusterPlan::combined(3), |plan, (name, value)| plan.setting(name, value));
    let (mut cluster, mut table) = (plan.start().expect("the cluster starts"), Table::new());
    let configs = [EAGER_TOPIC.as_slice(), &[("delete.retention.ms", "1")]].concat();
    requests::make_replicated_topic(&mut cluster.node(1).client().expect("it listens"), TOPIC, 1, 3, &configs);
    for round in 0..3 {
        write(&cluster.bootstrap(), &mut table, values(round));
        let absent = cluster.leader(TOPIC, 0);
        cluster.node(absent).kill().expect("it ran until it was killed");
        write(&cluster.bootstrap(), &mut table, (0..100).step_by(7).map(|key| (key, None)));
        // The tombstones outlive these compactions, because the absent replica still has their values.
        for later in 0..3 {
            write(&cluster.bootstrap(), &mut table, [(1, Some(later.to_string()))].into_iter());
            cluster.ids().filter(|id| *id != absent).for_each(|id| wait_for(cluster.node(id), &table));
        }
        cluster.node(absent).start().expect("it starts again");
        cluster.wait_until_in_sync(TOPIC);
        table.retain(|_, value| value.is_some());
        cluster.ids().for_each(|id| wait_for(cluster.node(id), &table));
    }
}
