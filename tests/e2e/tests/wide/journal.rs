//! The journal in real processes: it restores what a power cut takes from the segments, and a start with a full one is quick.
#![expect(clippy::disallowed_methods, reason = "empties the files of the process under test")]

use std::fs::File;
use std::ops::Range;
use std::time::Duration;

use ottla_records::Compression;
use testkit::{Broker, Client, Launcher, OttlaCli, proof, requests, wait};

const TOPIC: &str = "keyed";

/// Sends one request with a record of `len` bytes for each of `partitions`. Returns their offsets; `None` if any is not acknowledged.
fn write(client: &mut Client, partitions: Range<i32>, len: usize) -> Option<Vec<i64>> {
    let mut request = requests::produce(TOPIC, 0, requests::batch(Compression::None, [vec![7; len].as_slice()]), -1);
    let data = &mut request.topic_data[0].partition_data;
    *data = partitions.map(|index| data[0].clone().with_index(index)).collect();
    let response = client.call(requests::PRODUCE_VERSION, &request).ok()?;
    let results = response.responses[0].partition_responses.iter();
    results.map(|result| (result.error_code == 0).then_some(result.base_offset)).collect()
}

/// Starts a broker whose topic has three records in each of four partitions.
fn with_records(launcher: Launcher) -> Broker {
    let broker = launcher.start().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, TOPIC, 4, &[]);
    (0..3).for_each(|offset| assert_eq!(write(&mut client, 0..4, 100), Some(vec![offset; 4])));
    broker
}

/// Writes a record to each of the four partitions as soon as the broker takes it, and returns the offsets.
fn next_offsets(broker: &Broker) -> Vec<i64> {
    let mut client = broker.client().expect("the broker listens");
    requests::wait_for_leaders(&mut client, TOPIC, 4);
    (0..4)
        .flat_map(|index| wait::until("a record is acknowledged", || write(&mut client, index..index + 1, 100)))
        .collect()
}

#[test]
fn records_that_never_reached_their_segments_are_restored() {
    let mut broker = with_records(Launcher::default());
    broker.kill().expect("it ran until it was killed");
    for partition in 0..4 {
        let segment = broker.data_dir().join(format!("{TOPIC}-{partition}/{:020}.log", 0));
        File::create(segment).expect("the segment can be emptied");
    }
    broker.start().expect("it starts again");
    assert_eq!(next_offsets(&broker), [3; 4]);

    broker.stop().expect("it stops as it should");
    assert!(!broker.data_dir().join("journal-0").exists(), "a clean stop leaves no journal");
}

#[test]
fn a_topic_may_be_called_journal() {
    let mut broker = with_records(Launcher::default());
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "journal", "--partitions", "2"], b"").expect("the name is free");
    cli.run(&["produce", "journal", "--partition", "1"], b"entry\n").expect("its partitions are online");

    broker.kill().expect("it ran until it was killed");
    broker.start().expect("it starts again");

    assert_eq!(next_offsets(&broker), [3; 4]);
    assert_eq!(cli.run(&["consume", "journal", "--from", "beginning", "--exit"], b"").expect("it is read"), "entry\n");
}

#[test]
#[ignore = "only measures: cargo xtask bench limits journal"]
fn a_start_with_a_full_journal_and_10_000_partitions_is_quick() {
    const PARTITIONS: i32 = 10_000;
    /// Requests of 200 KiB that fill one file of the journal and 80 % of the other, where the first is still needed.
    const REQUESTS: i32 = 1150;
    for _ in proof::cases(1) {
        let mut broker = Broker::start_default().expect("the broker starts");
        let mut client = broker.client().expect("the broker listens");
        // As in Kafka, one request creates fewer than 10,000.
        requests::make_topic(&mut client, TOPIC, PARTITIONS / 2, &[]);
        let grow = ["topic", "alter", TOPIC, "--partitions", &PARTITIONS.to_string()];
        OttlaCli::new(broker.bootstrap()).run(&grow, b"").expect("the topic grows");
        for first in (0..REQUESTS).map(|request| request * 200 % PARTITIONS) {
            wait::until("the records are acknowledged", || write(&mut client, first..first + 200, 920));
        }
        broker.kill().expect("it ran until it was killed");
        broker.start().expect("it starts again");
        let last = PARTITIONS - 1..PARTITIONS;
        let offsets = wait::until("a record is acknowledged", || write(&mut broker.client().ok()?, last.clone(), 100));
        let took = wait::now() - broker.started();
        println!("{}\nacknowledged a record {took:?} after the start", broker.wait_for_log("replayed journal"));
        assert_eq!(offsets, [i64::from(REQUESTS * 200 / PARTITIONS)]);
        proof::report("ms from the start to an acknowledged record", took.as_millis());
        assert!(took < proof::limit(Duration::from_secs(10)), "the start took {took:?}");
    }
}
