//! Lag in seconds and processing latency in `/metrics`, the API and `ottla group describe`, against a consumer that measures its own.
//!
//! The records are hours old and ten minutes apart, so nothing has to wait, and a measurement of the wrong record is far off.

use std::ops::RangeInclusive;

use anyhow::{Context as _, Result, ensure};
use e2e::Sample;
use ottla_protocol::messages::BrokerId;
use ottla_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::{Message as _, Offset, TopicPartitionList};
use serde_json::Value;
use testkit::{Cluster, HttpClient, OttlaCli, requests, wait};

use super::support::{client_of, elements, now_ms, open_cluster};
use crate::exactly_once::support::{Key, coordinator};

const GROUP: &str = "billing";
const RECORDS: usize = 20;
const MINUTE_MS: i64 = 60_000;

/// A consumer of the only partition of a topic, and what it has measured.
struct Consumer {
    topic: &'static str,
    client: BaseConsumer,
    /// The timestamps of all records, as it has read them.
    timestamps: Vec<i64>,
    committed: usize,
    /// The median latency of its last commit, by its clock before and after the commit.
    latency_ms: RangeInclusive<i64>,
}

/// The lag in records, the lag in milliseconds and the processing latency in milliseconds.
type Reported = [Option<i64>; 3];

#[test]
fn lag_and_latency_agree_with_a_consumer_also_after_its_coordinator_is_killed() -> Result<()> {
    let mut cluster = open_cluster()?;
    let victim = coordinator(&mut cluster, Key::Group, GROUP);
    cluster.wait_until_in_sync("__consumer_offsets");
    let survivors = [victim % 3 + 1, (victim + 1) % 3 + 1];
    // Whichever node coordinates the group, it has no replica of one of the first two topics.
    let replicas = [
        ("first", &survivors[..1]),
        ("second", &survivors[1..]),
        ("everywhere", &[victim, survivors[0], survivors[1]]),
    ];
    let consumers = replicas
        .into_iter()
        .zip(0..)
        .map(|((topic, replicas), age)| Consumer::start(&mut cluster, topic, replicas, age));
    let mut consumers = consumers.collect::<Result<Vec<_>>>()?;
    for consumer in &mut consumers {
        consumer.commit(4)?;
        consumer.commit(9)?;
    }
    let nodes = [survivors[0], survivors[1], victim].map(|id| client_of(cluster.node(id)));
    let cli = OttlaCli::new(cluster.node(survivors[0]).bootstrap());
    all_agree(&consumers, &nodes, &cli);

    // An idle consumer commits the same offset again.
    let last = now_ms();
    wait::until("the clock has moved on", || (now_ms() > last + 10).then_some(()));
    consumers.iter().try_for_each(|consumer| consumer.send_commit(consumer.committed))?;
    all_agree(&consumers, &nodes, &cli);

    cluster.node(victim).kill()?;
    all_agree(&consumers, &nodes[..2], &cli);
    consumers[0].commit(10)?;
    consumers[1].commit(RECORDS)?;
    all_agree(&consumers, &nodes[..2], &cli);
    retention_is_warned_of(&consumers[0], &nodes[..2], &cli)
}

impl Consumer {
    /// Creates `topic` with records that begin ten hours and `minutes` ago, and reads them.
    fn start(cluster: &mut Cluster, topic: &'static str, replicas: &[u8], minutes: i64) -> Result<Consumer> {
        let brokers = replicas.iter().map(|id| BrokerId(i32::from(*id))).collect();
        let (mut request, mut kafka) = (requests::create_topic(topic, -1, &[]), cluster.node(replicas[0]).client()?);
        request.topics[0].replication_factor = -1;
        request.topics[0].assignments = vec![CreatableReplicaAssignment::default().with_broker_ids(brokers)];
        ensure!(kafka.call(requests::CREATE_TOPICS_VERSION, &request)?.topics[0].error_code == 0, "no topic {topic}");
        requests::wait_for_leaders(&mut kafka, topic, 1);

        let (bootstrap, first_ms) = (cluster.node(replicas[0]).bootstrap(), now_ms() - (600 + minutes) * MINUTE_MS);
        let sample = |index| {
            let timestamp = Some(first_ms + index as i64 * 10 * MINUTE_MS);
            Sample { key: None, value: Some(b"invoice".to_vec()), headers: Vec::new(), timestamp }
        };
        let samples = Vec::from_iter((0..RECORDS).map(sample));
        // The committed offsets fall within batches.
        let deliveries = e2e::produce(&bootstrap, topic, 0, &[("batch.num.messages", "7")], &samples);
        ensure!(deliveries.iter().all(Result::is_ok), "{deliveries:?}");
        let client = e2e::consumer(&cluster.bootstrap(), topic, 0, Offset::Beginning, &[("group.id", GROUP)]);
        let timestamps = e2e::read_messages(&client, RECORDS, |it| it.timestamp().to_millis().expect("it has one"));
        Ok(Consumer { topic, client, timestamps, committed: 0, latency_ms: 0..=0 })
    }

    /// Commits `offset`, and measures the latency. It should cover an odd number of records, so that they have a median.
    fn commit(&mut self, offset: usize) -> Result<()> {
        let (median, before) = (self.timestamps[(self.committed + offset - 1) / 2], now_ms());
        self.send_commit(offset)?;
        (self.committed, self.latency_ms) = (offset, before - median..=now_ms() - median);
        Ok(())
    }

    fn send_commit(&self, offset: usize) -> Result<()> {
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition_offset(self.topic, 0, Offset::Offset(offset as i64))?;
        wait::until("the offset is committed", || self.client.commit(&offsets, CommitMode::Sync).ok());
        Ok(())
    }

    /// Returns true if a broker has measured this between `since_ms` and now.
    fn agrees(&self, [records, lag_ms, latency_ms]: Reported, since_ms: i64) -> bool {
        let age_ms = self.timestamps.get(self.committed).map_or(0..=0, |oldest| since_ms - oldest..=now_ms() - oldest);
        records == Some((RECORDS - self.committed) as i64)
            && lag_ms.is_some_and(|it| age_ms.contains(&it))
            && latency_ms.is_some_and(|it| self.latency_ms.contains(&it))
    }
}

/// Waits until each source agrees with each consumer. Brokers may reuse a measurement for a few seconds.
#[track_caller]
fn all_agree(consumers: &[Consumer], nodes: &[HttpClient], cli: &OttlaCli) {
    let since_ms = now_ms();
    let of_cli =
        |topic: &str| of_group(&serde_json::from_str(&cli.run(&["group", "describe", GROUP, "--json"], b"")?)?, topic);
    let of_api =
        |node: &HttpClient, topic: &str| of_group(&node.get(&format!("/api/v1/groups/{GROUP}"))?.json()?, topic);
    let of_metrics = |topic: &str| {
        let pages = scrape(nodes)?;
        let value = |name, unit: f64| Some((series(&pages, name, topic)? * unit).round() as i64);
        Ok([value("lag_records", 1.0), value("lag_seconds", 1000.0), value("processing_latency_seconds", 1000.0)])
    };
    type Source<'a> = &'a dyn Fn(&str) -> Result<Reported>;
    let sources: [(&str, Source<'_>); 4] = [
        ("/metrics", &of_metrics),
        ("the API of one node", &|topic| of_api(&nodes[0], topic)),
        ("the API of another node", &|topic| of_api(&nodes[nodes.len() - 1], topic)),
        ("ottla group describe", &of_cli),
    ];
    for (name, source) in sources {
        for consumer @ Consumer { topic, latency_ms, .. } in consumers {
            let mut last = None;
            let agreed = wait::for_up_to(wait::TIMEOUT, || {
                last.insert(source(topic)).as_ref().is_ok_and(|it| consumer.agrees(*it, since_ms)).then_some(())
            });
            assert!(
                agreed.is_some(),
                "{name} has {last:?} for {topic}, whose consumer has a latency of {latency_ms:?}"
            );
        }
    }
}

fn of_group(described: &Value, topic: &str) -> Result<Reported> {
    let group = described.get(0).unwrap_or(described);
    let partition = elements(&group["partitions"]).iter().find(|it| it["topic"] == topic).context("no such topic")?;
    let ms = |field: &str| Some((partition[field].as_f64()? * 1000.0).round() as i64);
    Ok([partition["lag"].as_i64(), ms("lag_seconds"), ms("processing_latency_seconds")])
}

fn scrape(nodes: &[HttpClient]) -> Result<String> {
    nodes.iter().map(|node| Ok(node.get("/metrics")?.body)).collect()
}

/// The value of a series of the group; `None` unless exactly one node has it.
fn series(pages: &str, name: &str, topic: &str) -> Option<f64> {
    let prefix = format!("ottla_group_{name}{{group={GROUP:?},topic={topic:?}}} ");
    let mut values = pages.lines().filter_map(|line| line.strip_prefix(&prefix)?.parse().ok());
    values.next().filter(|_| values.next().is_none())
}

fn retention_is_warned_of(consumer: &Consumer, nodes: &[HttpClient], cli: &OttlaCli) -> Result<()> {
    const WARNING: &str = "% of the retention";
    let warnings = || {
        let (described, page) =
            (cli.run(&["group", "describe", GROUP], b"")?, nodes[0].get(&format!("/group?id={GROUP}"))?);
        anyhow::Ok([described.contains(WARNING), page.body.contains(WARNING)])
    };
    assert_eq!(warnings()?, [false, false]);
    let retention_ms = (now_ms() - consumer.timestamps[consumer.committed]) * 10 / 9;
    let change = format!(r#"{{"configs": {{"retention.ms": "{retention_ms}"}}}}"#);
    nodes[0].call("PATCH", &format!("/api/v1/topics/{}", consumer.topic), change)?.json()?;
    wait::until("the metric is at 90 %", || {
        series(&scrape(nodes).ok()?, "retention_used_ratio", consumer.topic).filter(|used| (0.899..0.91).contains(used))
    });
    assert_eq!(warnings()?, [true, true]);
    let used = nodes[1].get(&format!("/api/v1/groups/{GROUP}"))?.json()?["retention_used"].as_f64();
    assert!(used.is_some_and(|used| (0.899..0.91).contains(&used)), "{used:?}");
    Ok(())
}
