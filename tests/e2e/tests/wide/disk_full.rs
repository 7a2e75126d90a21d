//! A full disk: writes are refused and reads continue; after a topic is deleted, writes succeed again without a restart.

use bytes::Bytes;
use ottla_base::Offset;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{FindCoordinatorRequest, StrBytes};
use ottla_records::{Compression, batches};
use testkit::{Broker, Client, Launcher, OttlaCli, Page, Tmpfs, requests, wait};

const DISK_MEBIBYTES: u32 = 64;
const BATCH_BYTES: usize = 256 * 1024;
/// More batches than the disk can hold.
const BATCHES_MAX: usize = DISK_MEBIBYTES as usize * 1024 * 1024 / BATCH_BYTES * 2;

/// A batch with one incompressible record that contains `number`.
fn batch(number: usize) -> Bytes {
    let mut value = number.to_be_bytes().to_vec();
    let mut random = number as u64 + 1;
    while value.len() < BATCH_BYTES {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        value.extend_from_slice(&random.to_be_bytes());
    }
    requests::batch(Compression::None, [value.as_slice()])
}

/// Writes one batch with acks=all, and returns its offset or the error.
fn write(client: &mut Client, topic: &str, number: usize) -> Result<i64, ErrorCode> {
    let request = requests::produce(topic, 0, batch(number), -1);
    let response = client.call(requests::PRODUCE_VERSION, &request).expect("Produce is answered");
    let partition = &response.responses[0].partition_responses[0];
    match ErrorCode::from_code(partition.error_code).expect("one of Kafka's codes") {
        ErrorCode::None => Ok(partition.base_offset),
        code => Err(code),
    }
}

/// Reads all records of partition 0 with their offsets.
fn read_all(client: &mut Client, topic: &str) -> Vec<(i64, Bytes)> {
    let mut records: Vec<(i64, Bytes)> = Vec::new();
    loop {
        let next = records.last().map_or(0, |(offset, _)| offset + 1);
        let request = requests::fetch(topic, 0, Offset(next), 8 << 20, 0);
        let response = client.call(requests::FETCH_VERSION, &request).expect("Fetch is answered");
        let partition = &response.responses[0].partitions[0];
        assert_eq!(partition.error_code, 0, "reads go on");
        if next >= partition.high_watermark {
            return records;
        }
        for batch in batches(partition.records.clone().expect("records up to the high watermark")) {
            // The last batch of a response may be cut.
            let Ok(batch) = batch else { break };
            assert!(batch.crc_is_valid());
            let read = batch.records(BATCH_BYTES * 2).map(|record| record.expect("a record"));
            records.extend(read.map(|record| (record.offset.0, record.value.expect("a value"))));
        }
    }
}

/// Asserts that `topic` holds every batch in `acknowledged` (pairs of offset and batch number), byte for byte.
fn assert_holds(client: &mut Client, topic: &str, acknowledged: &[(i64, usize)]) {
    let records = read_all(client, topic);
    for &(offset, number) in acknowledged {
        let read = records.iter().find(|(found, _)| *found == offset).map(|(_, value)| value.as_ref());
        let written = batches(batch(number)).next().expect("a batch").expect("a whole one");
        let written = written.records(BATCH_BYTES * 2).next().expect("one record").expect("a record");
        assert!(read == written.value.as_deref(), "{topic}, offset {offset}: batch {number}");
    }
}

fn start(disk: &Tmpfs) -> Broker {
    let launcher = Launcher::default().data_dir(&disk.path().join("data")).setting("log.segment.bytes", 4 << 20);
    launcher.setting("log.retention.check.interval.ms", 2000).start().expect("the broker starts")
}

/// Writes batches with ascending numbers from `first` until the disk is full, and returns their offsets and numbers. Returns `None` if it
/// never is.
fn fill(client: &mut Client, topic: &str, first: usize) -> Option<Vec<(i64, usize)>> {
    let mut written = Vec::new();
    for number in first..first + BATCHES_MAX {
        match write(client, topic, number) {
            Ok(offset) => written.push((offset, number)),
            Err(code) => {
                assert_eq!(code, ErrorCode::KafkaStorageError, "after {} batches", written.len());
                return Some(written);
            }
        }
    }
    None
}

#[test]
fn a_full_disk_refuses_writes_until_there_is_room_and_loses_nothing() {
    let disk = Tmpfs::mount(DISK_MEBIBYTES).expect("root mounts a tmpfs");
    let mut broker = start(&disk);
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "kept", 1, &[("retention.ms", "-1")]);
    requests::make_topic(&mut client, "deleted", 1, &[("retention.ms", "-1")]);

    let mut kept = Vec::new();
    for number in 0..8 {
        kept.push((write(&mut client, "kept", number).expect("there is room"), number));
    }
    let filling = fill(&mut client, "deleted", 100).expect("nothing makes room");
    assert!(filling.len() > 64, "most of the disk could be used: {} batches", filling.len());
    assert_eq!(write(&mut client, "kept", 8), Err(ErrorCode::KafkaStorageError), "no room for anybody");

    assert_holds(&mut client, "kept", &kept);
    assert_holds(&mut client, "deleted", &filling);
    assert!(broker.is_running());

    let response = client.call(requests::DELETE_TOPICS_VERSION, &requests::delete_topic("deleted")).expect("an answer");
    assert_eq!(response.responses[0].error_code, 0, "a topic can be deleted on the full disk");
    let offset = wait::until("writes go on", || write(&mut client, "kept", 9).ok());
    kept.push((offset, 9));
    for number in 10..40 {
        kept.push((write(&mut client, "kept", number).expect("there is room again"), number));
    }
    assert_holds(&mut client, "kept", &kept);

    broker.kill().expect("it ran until it was killed");
    broker.start().expect("it starts again");
    let mut client = broker.client().expect("the broker listens");
    requests::wait_for_leaders(&mut client, "kept", 1);
    assert_holds(&mut client, "kept", &kept);
}

#[test]
fn records_are_refused_early_while_groups_and_deletion_go_on() {
    let disk = Tmpfs::mount(DISK_MEBIBYTES).expect("root mounts a tmpfs");
    let launcher = Launcher::default().data_dir(&disk.path().join("data")).setting("log.dir.min.free.bytes", 32 << 20);
    let broker = launcher.admin().expect("a free port").start().expect("the broker starts");
    let (cli, mut client) = (OttlaCli::new(broker.bootstrap()), broker.client().expect("the broker listens"));
    cli.run(&["produce", "small"], b"a\n").expect("there is room");
    requests::make_topic(&mut client, "large", 1, &[("retention.ms", "-1")]);
    let written = fill(&mut client, "large", 0).expect("nothing makes room").len() * BATCH_BYTES;
    assert!((20 << 20..32 << 20).contains(&written), "{written} bytes");

    let consume = || cli.run(&["consume", "small", "--group", "g", "--exit"], b"").expect("a group works");
    assert_eq!([consume(), consume()], ["a\n", ""], "its offset was committed");
    let described = cli.run_to_end(&["cluster", "describe"], b"").expect("it ends").stdout;
    assert!(described.contains("on broker 1 is full") && described.contains("(large "), "{described}");
    let metrics = Page::get(broker.admin_address(), "/metrics").expect("an answer").body;
    let largest = metrics.lines().find(|line| line.starts_with("ottla_log_directory_topic_size_bytes"));
    assert!(largest.is_some_and(|line| line.contains("topic=\"large\"")), "{metrics}");

    cli.run(&["topic", "delete-records", "large", "--before", "end", "--yes"], b"").expect("deletion works");
    wait::until("writes go on", || write(&mut client, "large", 0).ok());
    cli.run(&["cluster", "describe"], b"").expect("it is healthy");
}

#[test]
fn retention_makes_room_on_a_full_disk() {
    let disk = Tmpfs::mount(DISK_MEBIBYTES).expect("root mounts a tmpfs");
    let broker = start(&disk);
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "short", 1, &[("retention.ms", "-1"), ("retention.bytes", "8388608")]);
    fill(&mut client, "short", 0).expect("the disk fills faster than retention looks");
    for number in 1000..1010 {
        wait::until("writes go on", || write(&mut client, "short", number).ok());
    }
    let response = client.call(requests::LIST_OFFSETS_VERSION, &requests::list_offsets("short", 0, -2));
    assert!(response.expect("ListOffsets is answered").topics[0].partitions[0].offset > 0, "the oldest are gone");
}

/// If the broker returned a coordinator here, the client would be sent to a broker that does not know its group, and back, for ever.
#[test]
fn find_coordinator_fails_on_a_full_disk_and_succeeds_once_there_is_room() {
    let disk = Tmpfs::mount(DISK_MEBIBYTES).expect("root mounts a tmpfs");
    let broker = start(&disk);
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "large", 1, &[("retention.ms", "-1")]);
    fill(&mut client, "large", 0).expect("nothing makes room");
    let small = requests::produce("large", 0, requests::batch(Compression::None, [[7; 1000].as_slice()]), -1);
    wait::until("there is no room for the smallest either", || {
        let response = client.call(requests::PRODUCE_VERSION, &small).expect("Produce is answered");
        (response.responses[0].partition_responses[0].error_code != 0).then_some(())
    });

    let find = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("c"));
    let found = client.call(3, &find).expect("FindCoordinator is answered");
    assert_eq!(ErrorCode::from_code(found.error_code), Some(ErrorCode::CoordinatorNotAvailable));
    assert!(found.error_message.is_some_and(|words| words.contains("disk is full")));

    let response = client.call(requests::DELETE_TOPICS_VERSION, &requests::delete_topic("large")).expect("an answer");
    assert_eq!(response.responses[0].error_code, 0);
    wait::until("the group has a coordinator", || {
        let found = client.call(3, &find).expect("FindCoordinator is answered");
        (found.error_code == 0).then_some(())
    });
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "takes room on the node's disk as another program does, outside of any simulation"
)]
fn a_full_disk_is_told_to_operators_and_a_stop_on_it_is_clean() {
    let disk = Tmpfs::mount(DISK_MEBIBYTES).expect("root mounts a tmpfs");
    let launcher = Launcher::default().data_dir(&disk.path().join("data")).admin().expect("a free port");
    // A checkpoint borrows the reserve for a moment, in which the disk would not count as full.
    let launcher = launcher.setting("log.flush.offset.checkpoint.interval.ms", 600_000);
    let mut broker = launcher.start().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "large", 1, &[]);
    let page = |broker: &Broker, path| Page::get(broker.admin_address(), path).expect("an answer");
    assert!(!page(&broker, "/healthz").body.contains("problems"));
    fill(&mut client, "large", 0).expect("nothing makes room");
    // Other programs take what small writes would still find.
    let filler = disk.path().join("filler");
    let mut file = std::fs::File::create(&filler).expect("a name takes no room");
    while std::io::Write::write_all(&mut file, &[7; 4096]).is_ok() {}

    let health = page(&broker, "/healthz");
    assert_eq!(health.status, 200, "reads go on, and a restart would not help");
    assert!(health.body.contains("\"status\":\"healthy\"") && health.body.contains("is full"), "{}", health.body);
    let directory = broker.data_dir().display().to_string();
    let metrics = page(&broker, "/metrics").body;
    let full = format!("ottla_log_directory_full{{directory=\"{directory}\"}}");
    assert!(metrics.contains(&format!("{full} 1")), "{metrics}");
    let warning = "disk is full; rejecting writes";
    let log = broker.wait_for_log(warning);
    let line = log.lines().find(|line| line.contains(warning)).expect("it was found");
    assert!(line.contains(&directory) && line.contains("largest=\"large "), "{line}");

    let request = requests::create_topic("new", 1, &[]);
    let created = client.call(requests::CREATE_TOPICS_VERSION, &request).expect("CreateTopics is answered");
    assert_eq!(created.topics[0].error_code, ErrorCode::KafkaStorageError.code());

    broker.stop().expect("it ran");
    assert!(broker.stderr().contains("shut down cleanly"), "{}", broker.stderr());
    broker.start().expect("it starts on the full disk");
    let mut client = broker.client().expect("the broker listens");
    std::fs::remove_file(&filler).expect("it is there");
    let response = client.call(requests::DELETE_TOPICS_VERSION, &requests::delete_topic("large")).expect("an answer");
    assert_eq!(response.responses[0].error_code, 0);
    wait::until("the gauge falls", || page(&broker, "/metrics").body.contains(&format!("{full} 0")).then_some(()));
    requests::make_topic(&mut client, "new", 1, &[]);
}

#[test]
fn produce_gives_up_all_of_its_input_at_once() {
    let disk = Tmpfs::mount(DISK_MEBIBYTES).expect("root mounts a tmpfs");
    let broker = start(&disk);
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "filler", 1, &[("retention.ms", "-1")]);
    requests::make_topic(&mut client, "lines", 1, &[]);
    fill(&mut client, "filler", 0).expect("nothing makes room");

    // Some 8 MB, of which about one is sent at a time. A little of it may still find room.
    let input: String = (0..100_000).map(|number| format!("{number:080}\n")).collect();
    let cli = OttlaCli::new(broker.bootstrap());
    let ended = cli.run_to_end(&["produce", "lines", "--timeout", "2", "--json"], input.as_bytes()).expect("it ends");
    assert_eq!(ended.code, Some(1));
    let counts: serde_json::Value = serde_json::from_str(&ended.stdout).expect("JSON");
    let written = counts["written"].as_u64().expect("a number");
    assert_eq!(counts["failed"], 100_000 - written);
    assert_eq!(counts["in_doubt"], 0);

    let complaints: Vec<&str> = ended.stderr.lines().collect();
    let (last, others) = complaints.split_last().expect("it says why it failed");
    assert!(last.starts_with(&format!("ottla: {} of 100000 records were not written to lines", 100_000 - written)));
    assert!(last.contains(": timed out after 2s: ") && last.ends_with("(KAFKA_STORAGE_ERROR)"), "{last}");
    let (unsent, tried) = others.split_last().expect("most was not tried");
    assert!(unsent.ends_with(" to 100000: not sent"), "{unsent}");
    assert!(tried.len() <= 2, "only what was sent first had to wait: {tried:?}");
    let shown = cli.run(&["consume", "lines", "--exit"], b"").expect("read");
    assert!(input.starts_with(&shown) && shown.lines().count() as u64 == written, "{written} records were written");
}
