//! Reads whole partitions, to compare two clusters without `ottla mirror verify`.

use std::time::Duration;

use e2e::{Sample, consumer, sample};
use ottla_base::{LeaderEpoch, Offset};
use ottla_records::Batch;
use rdkafka::Message as _;
use rdkafka::error::KafkaError;
use testkit::{Client, requests, wait};

/// The records that librdkafka reads from a partition, each with its offset.
pub(super) fn records(cluster: &str, topic: &str, partition: i32, isolation_level: &str) -> Vec<(i64, Sample)> {
    let settings =
        [("isolation.level", isolation_level), ("enable.partition.eof", "true"), ("fetch.wait.max.ms", "10")];
    let consumer = consumer(cluster, topic, partition, rdkafka::Offset::Beginning, &settings);
    let mut records = Vec::new();
    wait::until("the partition is read", || {
        loop {
            match consumer.poll(Duration::from_millis(10))? {
                Ok(message) => records.push((message.offset(), sample(&message))),
                Err(KafkaError::PartitionEOF(_)) => return Some(()),
                Err(error) => panic!("{topic}-{partition} of {cluster}: {error}"),
            }
        }
    });
    records
}

/// The values of [`records`] in partition 0, as text.
pub(super) fn values(cluster: &str, topic: &str, isolation_level: &str) -> Vec<String> {
    let text = |(_, sample): (i64, Sample)| String::from_utf8(sample.value.unwrap_or_default()).expect("text");
    records(cluster, topic, 0, isolation_level).into_iter().map(text).collect()
}

/// The log start offset of a partition, and its batches without their leader epochs.
pub(super) fn batches(cluster: &str, topic: &str, partition: i32) -> (Offset, Vec<Batch>) {
    let from_broker = |address: &str| from_leader(&mut Client::connect(address.parse().ok()?).ok()?, topic, partition);
    wait::until("the partition has a leader", || cluster.split(',').find_map(from_broker))
}

/// Returns `None` if the broker is not the leader.
fn from_leader(client: &mut Client, topic: &str, partition: i32) -> Option<(Offset, Vec<Batch>)> {
    let mut listed = client.call(requests::LIST_OFFSETS_VERSION, &requests::list_offsets(topic, partition, -2)).ok()?;
    let log_start = Offset(listed.topics.pop()?.partitions.pop().filter(|it| it.error_code == 0)?.offset);
    let mut from = log_start;
    let mut batches = Vec::new();
    loop {
        let request = requests::fetch(topic, partition, from, 1 << 20, 100);
        let mut response = client.call(requests::FETCH_VERSION, &request).ok()?;
        let fetched = response.responses.pop()?.partitions.pop().filter(|it| it.error_code == 0)?;
        if from.0 >= fetched.high_watermark {
            return Some((log_start, batches));
        }
        // Kafka may end a response within a batch.
        for batch in ottla_records::batches(fetched.records?).map_while(Result::ok) {
            let base_offset = batch.header().base_offset;
            from = batch.header().next_offset();
            batches.push(batch.with_position(base_offset, LeaderEpoch(0)));
        }
    }
}
