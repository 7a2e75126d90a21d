//! Kafka's console tools, and the verifiable producer and consumer of Kafka's own system tests.

use std::collections::BTreeSet;

use e2e::Target;
use serde_json::Value;
use testkit::{KafkaTools, Kcat};

const CONSOLE_PRODUCER: &str = "org.apache.kafka.tools.ConsoleProducer";
const CONSOLE_CONSUMER: &str = "org.apache.kafka.tools.consumer.ConsoleConsumer";
const VERIFIABLE_PRODUCER: &str = "org.apache.kafka.tools.VerifiableProducer";
const VERIFIABLE_CONSUMER: &str = "org.apache.kafka.tools.VerifiableConsumer";

/// The JSON objects with the given `name` in the output of a verifiable program.
fn events(lines: &str, name: &str) -> Vec<Value> {
    let events = lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("a line of JSON"));
    events.filter(|event| event["name"] == name).collect()
}

/// Sorts the lines by their keys, and keeps the order within each key.
fn by_key(lines: &str) -> Vec<&str> {
    let mut lines = Vec::from_iter(lines.lines());
    lines.sort_by_key(|line| line.split('\t').next());
    lines
}

#[test]
fn the_console_tools_write_and_read_in_a_group() {
    let target = Target::start();
    let topic = target.create_topic("console", 1, &[]);
    let tools = KafkaTools::get().expect("Kafka's tools");
    // Each line has headers, key and value.
    let lines = "trace:4bf92f35,hop:2\tkäse\tbrot\nempty:\t\t\nlast:one\tkey\tvalue with spaces\n";
    let server = ["--bootstrap-server", target.bootstrap(), "--topic", &topic];
    let parse = ["--reader-property", "parse.key=true", "--reader-property", "parse.headers=true"];
    tools.run_class(CONSOLE_PRODUCER, &[&server[..], &parse].concat(), lines.as_bytes()).expect("it writes");

    let print = ["--formatter-property", "print.key=true", "--formatter-property", "print.headers=true"];
    let group = ["--group", &topic, "--from-beginning", "--max-messages", "3"];
    let read = tools.run_class(CONSOLE_CONSUMER, &[&server[..], &print, &group].concat(), b"").expect("it reads");
    assert_eq!(read, lines);
}

/// Each round of the producer has more small batches than fit into one request. Its requests queue up, and are acknowledged together.
#[test]
fn a_saturated_producer_on_many_partitions_writes_each_record_once_and_in_order() {
    let target = Target::start();
    let topic = target.create_topic("saturated", 1_000, &[]);
    let tools = KafkaTools::get().expect("Kafka's tools");
    let lines: String = (0..20_000).map(|i| format!("{:04}\t{i}\n", i % 5_000)).collect();

    let mut options = vec!["--bootstrap-server", target.bootstrap(), "--topic", &topic];
    options.extend(["--reader-property", "parse.key=true"]);
    for setting in ["acks=all", "linger.ms=50", "batch.size=128", "max.request.size=32768", "request.timeout.ms=30000"]
    {
        options.extend(["--command-property", setting]);
    }
    tools.run_class(CONSOLE_PRODUCER, &options, lines.as_bytes()).expect("it writes");

    let read = Kcat::new(target.bootstrap()).run_text(&["-C", "-e", "-q", "-t", &topic, "-f", "%k\t%s\n"], b"");
    let read = read.expect("kcat reads");
    assert!(by_key(&read) == by_key(&lines), "{} records were read", read.lines().count());
}

#[test]
fn the_verifiable_consumer_reads_every_record_acknowledged_to_the_verifiable_producer() {
    const RECORDS: usize = 2_000;
    let target = Target::start();
    let topic = target.create_topic("verifiable", 3, &[]);
    let tools = KafkaTools::get().expect("Kafka's tools");
    let server = ["--bootstrap-server", target.bootstrap(), "--topic", &topic, "--max-messages", "2000"];
    let produced = tools.run_class(VERIFIABLE_PRODUCER, &[&server[..], &["--acks", "-1"]].concat(), b"");
    let produced = events(&produced.expect("it writes"), "producer_send_success");
    let value = |event: &Value| event["value"].as_str().expect("a value").to_owned();
    let written: BTreeSet<String> = produced.iter().map(value).collect();
    assert_eq!((produced.len(), written.len()), (RECORDS, RECORDS), "every record is acknowledged");

    let group = ["--group-id", &topic, "--reset-policy", "earliest", "--verbose"];
    let consumed = tools.run_class(VERIFIABLE_CONSUMER, &[&server[..], &group].concat(), b"").expect("it reads");
    let read: Vec<String> = events(&consumed, "record_data").iter().map(value).collect();
    assert_eq!(read.len(), RECORDS, "each once");
    assert_eq!(read.into_iter().collect::<BTreeSet<_>>(), written);
    let commits = events(&consumed, "offsets_committed");
    assert!(!commits.is_empty() && commits.iter().all(|commit| commit["success"] == true), "{commits:?}");
}
