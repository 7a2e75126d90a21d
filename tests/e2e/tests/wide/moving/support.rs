//! The command line, as these tests use it.

use serde_json::Value;
use testkit::{Cluster, OttlaCli, RunningCommand, wait};

/// The size of each record of [`fill`].
pub(crate) const RECORD_BYTES: usize = 1000;

/// Starts a command of `ottla`.
pub(crate) fn spawn(cluster: &Cluster, command: &str) -> RunningCommand {
    OttlaCli::new(cluster.bootstrap()).spawn(&Vec::from_iter(command.split(' '))).expect("ottla runs")
}

/// Waits for a command, which must succeed, and returns its standard output.
#[track_caller]
pub(crate) fn succeed(command: RunningCommand) -> String {
    let ended = command.end().expect("it ends");
    assert_eq!(ended.code, Some(0), "{}{}", ended.stdout, ended.stderr);
    ended.stdout
}

#[track_caller]
pub(crate) fn ottla(cluster: &Cluster, command: &str) -> String {
    succeed(spawn(cluster, command))
}

#[track_caller]
pub(crate) fn json(cluster: &Cluster, command: &str) -> Value {
    serde_json::from_str(&ottla(cluster, &format!("{command} --json"))).expect("one line of JSON")
}

/// The number of partitions that are moving.
pub(crate) fn moving(cluster: &Cluster) -> usize {
    json(cluster, "partition reassignments").as_array().expect("a list").len()
}

/// Writes records that go to all partitions of `topic` by their keys.
pub(crate) fn fill(cluster: &Cluster, topic: &str, records: usize) {
    let lines: String = (0..records).map(|number| format!("{number}:{number:0RECORD_BYTES$}\n")).collect();
    let produce = ["produce", topic, "--key-separator", ":"];
    OttlaCli::new(cluster.bootstrap()).run(&produce, lines.as_bytes()).expect("the records are written");
}

/// All records of `topic`, each with its partition and offset.
pub(crate) fn contents(cluster: &Cluster, topic: &str) -> Vec<String> {
    let mut records: Vec<_> =
        ottla(cluster, &format!("consume {topic} --exit --json")).lines().map(str::to_owned).collect();
    records.sort();
    records
}

/// Waits until both `topic` and the first broker have settings of a throttle, or neither has.
#[track_caller]
pub(crate) fn expect_throttle(cluster: &Cluster, topic: &str, is_expected: bool) {
    for owner in [&format!("--topic {topic}"), "--broker 1"] {
        let is_set = || ottla(cluster, &format!("config describe --changed {owner}")).contains("throttled");
        wait::until(&format!("{owner} is throttled: {is_expected}"), || (is_set() == is_expected).then_some(()));
    }
}
