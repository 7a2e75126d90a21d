//! Starts and idle brokers: the time until a record is acknowledged, in an empty folder and with a thousand partitions, and the memory and
//! wake-ups of an idle broker. The tests print the figures (see them with `--nocapture`) and assert limits as a benchmark.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_records::Compression;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use testkit::{Broker, Client, Launcher, OttlaCli, ProcessUsage, page_cache, proof, requests, wait};

const FIRST_RECORD: Duration = Duration::from_millis(30);
const STARTS: usize = 5;

const FIRST_RECORD_OF_GROUP: Duration = Duration::from_millis(500);

const ANONYMOUS_BYTES: u64 = 6_000_000;
const WAKE_UPS_PER_SECOND: f64 = 5.0;
const SETTLING: Duration = Duration::from_secs(3);
const REST: Duration = Duration::from_secs(10);

const PARTITIONS: i32 = 1_000;
const CLEAN_RESTART: Duration = Duration::from_secs(2);
const UNCLEAN_RESTART: Duration = Duration::from_secs(5);
const FEW_FILES: u32 = 1_024;

/// Requests of one connection that are not answered yet.
const IN_FLIGHT: usize = 16;

/// The size of each partition's first record.
fn partition_bytes() -> usize {
    if proof::is_full_size() { 1_000_000 } else { 10_000 }
}

fn print_or_assert(what: &str, took: Duration, limit: Duration) {
    proof::report(&format!("ms from exec to {what}"), took.as_millis());
    assert!(!proof::has_time_limits() || took < limit, "{what}: {took:?}");
}

/// The time from the start of the process until it has acknowledged a record in a new topic.
fn time_to_first_record(broker: &Broker) -> Duration {
    let record = requests::batch(Compression::None, [b"first".as_slice()]);
    let mut client = wait::until("the broker listens", || broker.client().ok());
    requests::make_topic(&mut client, "first", 1, &[]);
    wait::until("a record is acknowledged", || write(&mut client, "first", 0, record.clone()));
    wait::now() - broker.started()
}

/// Writes with acks=all. Returns `None` if the write was refused.
fn write(client: &mut Client, topic: &str, partition: i32, records: Bytes) -> Option<()> {
    let response = client.call(requests::PRODUCE_VERSION, &requests::produce(topic, partition, records, -1)).ok()?;
    (response.responses[0].partition_responses[0].error_code == 0).then_some(())
}

/// Writes `records` to each partition, with several requests in flight, and asserts that all are acknowledged.
fn write_to_each(client: &mut Client, records: &Bytes) {
    let mut unanswered = 0;
    let mut answers = 0;
    for partition in 0..PARTITIONS {
        let request = requests::produce("many", partition, records.clone(), -1);
        client.send(requests::PRODUCE_VERSION, &request).expect("the broker takes it");
        unanswered += 1;
        while unanswered == IN_FLIGHT || (unanswered > 0 && partition == PARTITIONS - 1) {
            let response = client.receive::<ottla_protocol::messages::ProduceRequest>(requests::PRODUCE_VERSION);
            let response = response.expect("Produce is answered");
            assert_eq!(response.responses[0].partition_responses[0].error_code, 0, "{response:?}");
            unanswered -= 1;
            answers += 1;
        }
    }
    assert_eq!(answers, PARTITIONS);
}

/// The time from the start of the process until all partitions have leaders and the last has acknowledged a record.
fn time_to_serve_all(broker: &Broker) -> Duration {
    let record = requests::batch(Compression::None, [b"again".as_slice()]);
    let mut client = wait::until("the broker listens", || broker.client().ok());
    requests::wait_for_leaders(&mut client, "many", PARTITIONS);
    wait::until("a record is acknowledged", || write(&mut client, "many", PARTITIONS - 1, record.clone()));
    wait::now() - broker.started()
}

/// Asserts that every partition can be read from its start.
fn read_from_each(client: &mut Client) {
    for partition in 0..PARTITIONS {
        let request = requests::fetch("many", partition, Offset::ZERO, 1, 0);
        let response = client.call(requests::FETCH_VERSION, &request).expect("Fetch is answered");
        let read = &response.responses[0].partitions[0];
        assert_eq!(read.error_code, 0, "partition {partition}");
        let records = read.records.as_ref().expect("records");
        assert!(records.len() > partition_bytes(), "partition {partition}: {} bytes", records.len());
    }
}

/// Writes to all partitions in turn until the broker is gone.
fn write_without_end(mut client: Client, records: &Bytes) {
    let mut partition = 0;
    while write(&mut client, "many", partition, records.clone()).is_some() {
        partition = (partition + 1) % PARTITIONS;
    }
}

/// Kills the broker while eight clients write, after each of them has written to every partition.
fn kill_under_load(broker: &mut Broker) {
    let records = requests::batch(Compression::None, [vec![7; 10_000].as_slice()]);
    let clients: Vec<Client> = (0..8).map(|_| broker.client().expect("the broker listens")).collect();
    std::thread::scope(|scope| {
        for client in clients {
            scope.spawn(|| write_without_end(client, &records));
        }
        let mut watcher = broker.client().expect("the broker listens");
        let written = |client: &mut Client| -> i64 {
            let request = requests::list_offsets("many", 0, -1);
            let response = client.call(requests::LIST_OFFSETS_VERSION, &request).expect("ListOffsets is answered");
            response.topics[0].partitions[0].offset
        };
        let before = written(&mut watcher);
        wait::until("each client has been everywhere", || (written(&mut watcher) >= before + 8).then_some(()));
        broker.kill().expect("it ran until it was killed");
    });
}

fn launcher(data_dir: &Path) -> Launcher {
    Launcher::default().data_dir(data_dir)
}

#[test]
#[ignore = "a measurement: cargo xtask bench limits start"]
fn a_new_node_acknowledges_its_first_record_quickly() {
    let mut times: Vec<_> = (0..STARTS)
        .map(|_| {
            let broker = Launcher::default().spawn().expect("the process starts");
            time_to_first_record(&broker)
        })
        .collect();
    times.sort_unstable();
    print_or_assert("the first acknowledged record (median)", times[STARTS / 2], FIRST_RECORD);
}

#[test]
#[ignore = "a measurement: cargo xtask bench limits start"]
fn a_lone_consumer_reads_its_first_record_quickly() {
    if proof::has_time_limits() {
        // Otherwise dirty pages of a preceding build would delay the creation of the first group's partitions.
        page_cache::reset();
    }
    let broker = Broker::start_default().expect("the broker starts");
    OttlaCli::new(broker.bootstrap()).run(&["produce", "lone"], b"record\n").expect("a topic is created and written");

    for group in ["first", "second"] {
        let settings = [("group.id", group), ("auto.offset.reset", "earliest")];
        let consumer: BaseConsumer = e2e::config(&broker.bootstrap(), &settings).create().expect("a consumer");

        let began_at = wait::now();
        consumer.subscribe(&["lone"]).expect("it subscribes");
        wait::until("a record arrives", || consumer.poll(Duration::from_millis(20))).expect("a record");
        let took = began_at.elapsed();

        proof::report(&format!("ms to the first record of the {group} group"), took.as_millis());
        assert!(took < proof::limit(FIRST_RECORD_OF_GROUP), "the {group} group waited {took:?}");
    }
}

#[test]
#[ignore = "a measurement: cargo xtask bench limits start"]
fn an_idle_broker_uses_little_memory_and_cpu() {
    let broker = Broker::start_default().expect("the broker starts");
    time_to_first_record(&broker);
    let figures = || ProcessUsage::of(broker.pid()).expect("the broker runs");
    wait::observe(SETTLING, || None::<()>);
    let before = figures();
    wait::observe(REST, || None::<()>);
    let after = figures();
    let wake_ups_per_second = (after.wake_ups - before.wake_ups) as f64 / REST.as_secs_f64();
    println!("at rest: {after:?}, {wake_ups_per_second} wake-ups a second");
    proof::report("MB of anonymous memory at rest", u128::from(after.anonymous_bytes / 1_000_000));
    if proof::has_time_limits() {
        assert!(after.anonymous_bytes < ANONYMOUS_BYTES, "{after:?}");
        assert!(wake_ups_per_second <= WAKE_UPS_PER_SECOND, "{wake_ups_per_second}");
    }
}

#[test]
fn a_thousand_partitions_are_served_soon_after_a_restart() {
    let data = tempfile::tempdir().expect("a folder for the data");
    let mut broker = launcher(data.path()).start().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "many", PARTITIONS, &[("retention.ms", "-1")]);
    write_to_each(&mut client, &requests::batch(Compression::None, [vec![7; partition_bytes()].as_slice()]));

    broker.stop().expect("it stops when it is told to");
    broker.spawn().expect("it starts again");
    print_or_assert("a thousand partitions after a clean stop", time_to_serve_all(&broker), CLEAN_RESTART);

    kill_under_load(&mut broker);
    broker.spawn().expect("it starts again");
    print_or_assert("a thousand partitions after kill -9 under load", time_to_serve_all(&broker), UNCLEAN_RESTART);
    kill_under_load(&mut broker);
    drop(broker);

    let few_files = launcher(data.path()).open_files_max(FEW_FILES);
    let mut broker = few_files.spawn().expect("the process starts");
    let took = time_to_serve_all(&broker);
    print_or_assert("a thousand partitions after kill -9 with 1024 descriptors", took, UNCLEAN_RESTART);
    let mut client = broker.client().expect("the broker listens");
    write_to_each(&mut client, &requests::batch(Compression::None, [b"small".as_slice()]));
    read_from_each(&mut client);
    println!("with a thousand partitions in use: {:?}", ProcessUsage::of(broker.pid()).expect("the broker runs"));
    assert!(broker.is_running());
}
