//! Compacted topics: one that has every shape of batch that compaction leaves, and the records that a node has of one.

use ottla_base::Offset;
use ottla_records::Record;
use testkit::{Broker, Client, Launcher, requests, wait};

use crate::{Sample, produce};

/// The settings of a node that compacts without delay.
pub const EAGER_CLEANER: [(&str, &str); 2] =
    [("log.cleaner.backoff.ms", "100"), ("log.flush.offset.checkpoint.interval.ms", "50")];

/// The settings of a topic in which no record waits for compaction, with the smallest segments that Kafka allows.
pub const EAGER_TOPIC: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1"), ("segment.bytes", "1048576")];

/// A launcher with [`EAGER_CLEANER`].
pub fn eager_launcher() -> Launcher {
    EAGER_CLEANER.iter().fold(Launcher::default(), |launcher, (name, value)| launcher.setting(name, value))
}

/// Creates `topic` on a broker of [`eager_launcher`], fills it and waits until it is compacted. Returns the records that are left.
///
/// Batches have then lost records at their beginning and end, or all of them, or have a delete horizon, and a segment ends with a gap.
pub fn compacted_topic(broker: &Broker, topic: &str, codec: &str) -> Vec<Sample> {
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, topic, 1, &EAGER_TOPIC);
    let mut random = 1_u64;
    let mut noise = move || {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        random.to_be_bytes()
    };
    let sample = |number: i64| Sample {
        key: Some(match number {
            20..100 | 290.. if number % 3 == 0 => format!("once-{number}").into(),
            _ => format!("often-{}", number % 4).into(),
        }),
        value: (number % 11 != 0).then(|| (0..1000).flat_map(|_| noise()).chain([0; 500]).collect()),
        headers: vec![("number".to_owned(), Some(number.to_string().into()))],
        timestamp: Some(1_700_000_000_000 + number),
    };
    let written: Vec<Sample> = (0..300).map(sample).collect();
    let settings = [("compression.codec", codec), ("enable.idempotence", "true"), ("batch.num.messages", "7")];
    for delivery in produce(&broker.bootstrap(), topic, 0, &settings, &written) {
        delivery.expect("every record is delivered");
    }
    let is_newest = |(at, sample): &(usize, &Sample)| written[at + 1..].iter().all(|later| later.key != sample.key);
    let left: Vec<Sample> = written.iter().enumerate().filter(is_newest).map(|(_, sample)| sample.clone()).collect();
    wait::until("the topic is compacted", || fetch_all(&mut client, topic).filter(|found| found.len() == left.len()));
    left
}

/// The records of partition 0 up to the high watermark, from a leader or a follower; `None` if the node answers with an error.
pub fn fetch_all(client: &mut Client, topic: &str) -> Option<Vec<Record>> {
    let (mut records, mut from) = (Vec::new(), Offset::ZERO);
    loop {
        let mut response = client.call(requests::FETCH_VERSION, &requests::fetch(topic, 0, from, 1 << 20, 0)).ok()?;
        let partition = response.responses.pop()?.partitions.pop().filter(|partition| partition.error_code == 0)?;
        if from.0 >= partition.high_watermark {
            return Some(records);
        }
        // Kafka may end a response within a batch.
        for batch in ottla_records::batches(partition.records?).map_while(Result::ok) {
            records.extend(batch.records(1 << 24).map(|record| record.expect("a record")));
            from = batch.header().next_offset();
        }
    }
}
