//! Memory of records that are read, and of the files that they are in.
#![expect(clippy::disallowed_methods, reason = "the files of the process under test")]

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use ottla_base::Offset;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::FetchRequest;
use ottla_records::{Compression, batches};
use testkit::{Broker, Client, Launcher, ProcessUsage, Reply, requests, wait};

use super::{MIB, OWN_BYTES, peak_during};

const BATCH_BYTES: usize = 1_000_000;

fn write(client: &mut Client, topic: &str, batches: usize, value_bytes: usize) {
    let batch = requests::batch(Compression::None, [vec![7; value_bytes].as_slice()]);
    for _ in 0..batches {
        let response = client.call(requests::PRODUCE_VERSION, &requests::produce(topic, 0, batch.clone(), -1));
        assert_eq!(response.expect("Produce is answered").responses[0].partition_responses[0].error_code, 0);
    }
}

fn segments(broker: &Broker, topic: &str) -> Vec<PathBuf> {
    let folder = broker.data_dir().join(format!("{topic}-0"));
    let files = fs::read_dir(folder).expect("the partition has a folder").map(|entry| entry.expect("a name").path());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect()
}

/// Has the kernel forget what it has in memory of the topic's files.
fn forget_pages(broker: &Broker, topic: &str) {
    for path in segments(broker, topic) {
        let file = File::open(path).expect("the segment is there");
        file.sync_all().expect("the disk is well");
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).expect("it is a hint");
    }
}

#[test]
fn records_that_are_sent_take_no_memory() {
    let broker = Broker::start_default().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "old", 1, &[("retention.ms", "-1"), ("segment.bytes", "20000000")]);
    write(&mut client, "old", 50, BATCH_BYTES);
    forget_pages(&broker, "old");
    let request = |offset| requests::fetch("old", 0, Offset(offset), 50 << 20, 0);
    let mut silent: Vec<Client> = (0..40).map(|_| broker.client().expect("the broker listens")).collect();
    for (offset, client) in silent.iter_mut().enumerate() {
        client.send(requests::FETCH_VERSION, &request(offset as i64)).expect("the broker takes it");
    }
    let peak = peak_during(&broker, Duration::from_millis(500));
    assert!(peak <= OWN_BYTES, "{} MiB are held", peak / MIB);

    forget_pages(&broker, "old");
    for (offset, client) in silent.iter_mut().enumerate() {
        let response = client.receive::<FetchRequest>(requests::FETCH_VERSION).expect("Fetch is answered");
        let records = response.responses[0].partitions[0].records.clone().expect("there are some");
        let first = batches(records).next().expect("a batch").expect("it is well");
        assert!(first.crc_is_valid());
        assert_eq!(first.header().base_offset, Offset(offset as i64));
    }
}

/// The kernel treats what is cut off a mapped file like pages that the disk cannot read: it kills a process that touches them.
#[test]
fn records_that_the_disk_cannot_read_are_an_error_of_their_partition() {
    let mut broker = Broker::start_default().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "damaged", 1, &[("retention.ms", "-1")]);
    write(&mut client, "damaged", 8, BATCH_BYTES);
    let segment = &segments(&broker, "damaged")[0];
    File::options().write(true).open(segment).expect("it is there").set_len(5_500_000).expect("it is cut");

    let request = |offset| requests::fetch("damaged", 0, Offset(offset), 50 << 20, 0);
    let read = |offset| {
        let mut client = broker.client().expect("the broker listens");
        client.send(requests::FETCH_VERSION, &request(offset)).expect("the broker takes it");
        match client.read_reply() {
            Ok(Reply::Frame(frame)) => {
                let (_, response) =
                    ottla_protocol::Response::decode(requests::FETCH_VERSION, frame).expect("a response");
                let response: ottla_protocol::messages::FetchResponse = response;
                let partition = &response.responses[0].partitions[0];
                let records = partition.records.clone().expect("never null");
                Some((ErrorCode::from_code(partition.error_code), batches(records).count()))
            }
            // The response had begun to go out when the disk failed.
            _ => None,
        }
    };
    let first = read(0).or_else(|| read(0)).expect("the second attempt is answered");
    assert_eq!(first, (Some(ErrorCode::None), 5), "what lies before can be read");
    assert_eq!(read(5), Some((Some(ErrorCode::KafkaStorageError), 0)));
    assert!(broker.is_running());
}

#[test]
fn segments_have_half_of_the_descriptors() {
    const FILES_MAX: u32 = 200;
    const TOPICS: usize = 150;
    let broker = Launcher::default().open_files_max(FILES_MAX).start().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, "many", TOPICS as i32, &[]);
    let batch = requests::batch(Compression::None, [b"x".as_slice()]);
    for partition in 0..TOPICS as i32 {
        let request = requests::produce("many", partition, batch.clone(), 1);
        let response = client.call(requests::PRODUCE_VERSION, &request).expect("Produce is answered");
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
    // A sync holds the files of its logs beyond that, until it ends.
    let open_files = || ProcessUsage::of(broker.pid()).expect("the broker runs").open_files;
    let settled = wait::for_up_to(wait::TIMEOUT, || (50..=150).contains(&open_files()).then_some(()));
    assert!(settled.is_some(), "{} of {FILES_MAX} descriptors are used", open_files());
}
