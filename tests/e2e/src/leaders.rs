//! Waits for the leaders of all partitions of a topic. The requests are raw, so that no client library's backoff is part of a measured
//! time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;
use ottla_records::Compression;
use testkit::{Client, Cluster, requests, wait};

/// The pause between two attempts. Without it, the metadata of thousands of partitions would keep the nodes from their work.
const INTERVAL: Duration = Duration::from_millis(20);

/// The timestamp with which ListOffsets asks for the end.
const LATEST: i64 = -1;

/// Waits until each of the first `partitions` of `topic` has a leader that tells its end offset. The broker `guide` names the leaders.
///
/// # Panics
/// After [`wait::TIMEOUT`].
pub fn wait_until_led(cluster: &mut Cluster, guide: u8, topic: &str, partitions: i32) {
    ask_leaders(cluster, guide, topic, partitions, |client, led| {
        let mut request = requests::list_offsets(topic, 0, LATEST);
        let asked = &mut request.topics[0].partitions;
        *asked = led.iter().map(|partition| asked[0].clone().with_partition_index(*partition)).collect();
        let response = client.call(requests::LIST_OFFSETS_VERSION, &request)?;
        let results = response.topics.iter().flat_map(|topic| &topic.partitions);
        Ok(results.filter(|result| result.error_code == 0).map(|result| result.partition_index).collect())
    });
}

/// Writes a record with acks=all to each of the first `partitions` of `topic`, and repeats those that fail. The broker `guide` names the
/// leaders.
///
/// # Panics
/// After [`wait::TIMEOUT`].
pub fn write_to_each(cluster: &mut Cluster, guide: u8, topic: &str, partitions: i32) {
    write_value_to_each(cluster, guide, topic, partitions, b"record");
}

/// Does the same as [`write_to_each`] with records of this `value`.
pub fn write_value_to_each(cluster: &mut Cluster, guide: u8, topic: &str, partitions: i32, value: &[u8]) {
    let record = requests::batch(Compression::None, [value]);
    ask_leaders(cluster, guide, topic, partitions, |client, led| {
        let mut request = requests::produce(topic, 0, record.clone(), -1);
        let sent = &mut request.topic_data[0].partition_data;
        *sent = led.iter().map(|partition| sent[0].clone().with_index(*partition)).collect();
        let response = client.call(requests::PRODUCE_VERSION, &request)?;
        let results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        Ok(results.filter(|result| result.error_code == 0).map(|result| result.index).collect())
    });
}

/// Calls `ask` with each leader and its partitions, until it has returned every partition as served.
fn ask_leaders(
    cluster: &mut Cluster,
    guide: u8,
    topic: &str,
    partitions: i32,
    ask: impl Fn(&mut Client, &[i32]) -> Result<Vec<i32>>,
) {
    let mut unserved: BTreeSet<i32> = (0..partitions).collect();
    wait::for_up_to(wait::TIMEOUT, || {
        let mut by_leader: BTreeMap<u8, Vec<i32>> = BTreeMap::new();
        for (partition, state) in (0..).zip(cluster.partitions(guide, topic).unwrap_or_default()) {
            if let Some(leader) = state.leader.filter(|_| unserved.contains(&partition)) {
                by_leader.entry(leader).or_default().push(partition);
            }
        }
        for (leader, led) in by_leader {
            let served = cluster.node(leader).client().and_then(|mut client| ask(&mut client, &led));
            for partition in served.unwrap_or_default() {
                unserved.remove(&partition);
            }
        }
        wait::observe(INTERVAL, || unserved.is_empty().then_some(()))
    });
    assert!(
        unserved.is_empty(),
        "{} partitions of {topic} are not served, first {:?}",
        unserved.len(),
        unserved.first()
    );
}
