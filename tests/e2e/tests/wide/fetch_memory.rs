//! The resident memory of a node while a consumer reads a log once, from the page cache.

use std::ops::Range;

use ottla_base::Offset;
use ottla_records::{Compression, batches};
use testkit::{Broker, Client, ProcessUsage, requests};

const TOPIC: &str = "once";
const RESIDENT_BYTES_MAX: u64 = 16 << 20;

/// Reads the records at `offsets`, with at most `fetch_bytes` in a response.
fn read(client: &mut Client, offsets: Range<usize>, fetch_bytes: usize) {
    let [mut from, end] = [offsets.start, offsets.end].map(|offset| Offset(offset as i64));
    while from < end {
        let fetch = requests::fetch(TOPIC, 0, from, fetch_bytes as i32, 1_000);
        let mut response = client.call(requests::FETCH_VERSION, &fetch).expect("Fetch is answered");
        let partition = response.responses[0].partitions.remove(0);
        assert_eq!(partition.error_code, 0);
        for batch in batches(partition.records.expect("records")).map(|batch| batch.expect("a whole batch")) {
            assert!(batch.header().base_offset == from && batch.crc_is_valid(), "{:?} at {from}", batch.header());
            from = batch.header().next_offset();
        }
    }
}

/// Reads `count` batches of so many `records`, `batches_per_fetch` at a time. Returns the growth of the node's resident memory.
fn resident_bytes(count: usize, records: usize, batches_per_fetch: usize) -> u64 {
    let batch = requests::batch(Compression::None, std::iter::repeat_n([b'v'; 1024].as_slice(), records));
    let broker = Broker::start_default().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    requests::make_topic(&mut client, TOPIC, 1, &[("retention.ms", "-1"), ("write.caching", "true")]);
    for _ in 0..count {
        let response = client.call(requests::PRODUCE_VERSION, &requests::produce(TOPIC, 0, batch.clone(), -1));
        assert_eq!(response.expect("Produce is answered").responses[0].partition_responses[0].error_code, 0);
    }
    ProcessUsage::growth_during(broker.pid(), || read(&mut client, 0..count * records, batches_per_fetch * batch.len()))
        .expect("the broker runs")
}

#[test]
fn large_fetches_stay_out_of_resident_memory() {
    let bytes = resident_bytes(64, 960, 4);
    assert!(bytes < RESIDENT_BYTES_MAX, "{bytes} bytes");
}

#[test]
fn small_fetches_stay_out_of_resident_memory() {
    let bytes = resident_bytes(800, 48, 1);
    assert!(bytes < RESIDENT_BYTES_MAX, "{bytes} bytes");
}
