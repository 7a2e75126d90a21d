//! Cost of librdkafka's records: the broker's CPU time for a million records produced with a linger of 5 ms and consumed in a group, and
//! the time until a lone consumer with default settings reads its first record. The tests print the figures (see them with `--nocapture`).
//! In a proof they also assert limits, and measure Apache Kafka in the same run.

use std::time::Duration;

use e2e::{MeasuredBroker, config};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use rdkafka::types::RDKafkaErrorCode;
use testkit::{CpuTime, page_cache, proof, wait};

const VALUE: [u8; 100] = [b'v'; 100];
/// CPU time limit for producing a million records.
const PRODUCED: Duration = Duration::from_millis(100);
/// CPU time limit for consuming a million records.
const CONSUMED: Duration = Duration::from_millis(80);
/// Time limit from subscribing to the first record.
const FIRST_RECORD: Duration = Duration::from_millis(500);
const ROUNDS: usize = 9;
const POLL: Duration = Duration::from_millis(20);

/// Records of one measurement. They take half a second; memory does not stay in the same state for much longer.
fn record_count() -> usize {
    if proof::is_proving() { 1_000_000 } else { 200_000 }
}

/// The broker's CPU time for a million records, extrapolated from `work`, in which it handles [`record_count`] of them.
fn cpu_per_million(broker: &MeasuredBroker, work: impl FnOnce()) -> Duration {
    let cpu_time = || CpuTime::of(broker.pid()).expect("the broker runs");
    let before = cpu_time();
    work();
    cpu_time().since(&before).mul_f64(1e6 / record_count() as f64)
}

fn produce(bootstrap: &str, topic: &str) {
    let settings = [("linger.ms", "5"), ("queue.buffering.max.messages", "1000000")];
    let producer: BaseProducer = config(bootstrap, &settings).create().expect("a producer");
    for _ in 0..record_count() {
        let mut record = BaseRecord::<(), _>::to(topic).payload(VALUE.as_slice());
        while let Err((error, refused)) = producer.send(record) {
            assert_eq!(error.rdkafka_error_code(), Some(RDKafkaErrorCode::QueueFull), "{error}");
            producer.poll(POLL);
            record = refused;
        }
    }
    producer.flush(wait::TIMEOUT).expect("every record is acknowledged");
}

/// Reads `count` records in a new group, and returns the time until the first.
fn consume(bootstrap: &str, topic: &str, group: &str, count: usize) -> Duration {
    let settings = [("group.id", group), ("auto.offset.reset", "earliest")];
    let consumer: BaseConsumer = config(bootstrap, &settings).create().expect("a consumer");
    let began_at = wait::now();
    consumer.subscribe(&[topic]).expect("it subscribes");
    let mut first = None;
    let mut read = 0;
    while read < count {
        match consumer.poll(POLL) {
            Some(message) => {
                message.expect("a record");
                first.get_or_insert_with(|| wait::now() - began_at);
                read += 1;
            }
            None => assert!(wait::now() - began_at < 10 * wait::TIMEOUT, "{read} of {count} records"),
        }
    }
    first.expect("there was a record")
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}

/// Brings memory into the same state before each round. Otherwise the first round would cost half as much as the last: see [`page_cache`].
fn reset_page_cache() {
    let folder = tempfile::tempdir().expect("a folder");
    let is_level = page_cache::reset();
    assert!(is_level || !proof::is_proving(), "a proof of what is written needs root, to drop the page cache");
    page_cache::warm(folder.path(), (record_count() * VALUE.len()) as u64).expect("a sparse file is read");
}

#[test]
#[ignore = "a measurement: cargo xtask prove cost"]
fn a_million_small_records_cost_little() {
    let brokers = MeasuredBroker::all();
    let rounds = if proof::is_proving() { ROUNDS } else { 1 };
    let mut costs = vec![(Vec::new(), Vec::new()); brokers.len()];
    for round in 0..=rounds {
        for (broker, (produced, consumed)) in brokers.iter().zip(&mut costs) {
            let topic = format!("cost-{}-{round}", std::process::id());
            reset_page_cache();
            let to_produce = cpu_per_million(broker, || produce(&broker.bootstrap(), &topic));
            let read = || _ = consume(&broker.bootstrap(), &topic, &topic, record_count());
            let to_consume = cpu_per_million(broker, read);
            println!(
                "round {round}, {}: produced {to_produce:.1?}, consumed {to_consume:.1?} a million",
                broker.name()
            );
            // The first round is a warm-up.
            if round > 0 {
                produced.push(to_produce);
                consumed.push(to_consume);
            }
        }
    }
    for (broker, (produced, consumed)) in brokers.iter().zip(costs) {
        let (produced, consumed) = (median(produced), median(consumed));
        broker.report("µs of CPU to produce a million records", produced.as_micros());
        broker.report("µs of CPU to consume a million records", consumed.as_micros());
        if broker.has_limits() {
            assert!(produced <= PRODUCED, "produced {produced:?} (limit {PRODUCED:?}) a million");
            assert!(consumed <= CONSUMED, "consumed {consumed:?} (limit {CONSUMED:?}) a million");
        }
    }
}

#[test]
#[ignore = "a measurement: cargo xtask prove cost"]
fn a_lone_consumer_reads_its_first_record_quickly() {
    // Otherwise dirty pages of a preceding build would delay the creation of the first group's partitions.
    page_cache::reset();
    for broker in MeasuredBroker::all() {
        let topic = format!("first-{}", std::process::id());
        let producer: BaseProducer = config(&broker.bootstrap(), &[]).create().expect("a producer");
        producer.send(BaseRecord::<(), _>::to(&topic).payload(VALUE.as_slice())).expect("it is queued");
        producer.flush(wait::TIMEOUT).expect("it is acknowledged");
        let group = |number: usize| format!("{topic}-{number}");
        let first_of_all = consume(&broker.bootstrap(), &topic, &group(0), 1);
        let others = (1..=ROUNDS).map(|number| consume(&broker.bootstrap(), &topic, &group(number), 1)).collect();
        let others = median(others);
        broker.report("ms to the first record of the first group", first_of_all.as_millis());
        broker.report("ms to the first record of a later group", others.as_millis());
        if broker.has_limits() {
            assert!(first_of_all < FIRST_RECORD && others < FIRST_RECORD, "{first_of_all:?}, {others:?}");
        }
    }
}
