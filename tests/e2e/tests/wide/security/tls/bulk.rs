//! Large batches over TLS 1.3.

use std::ops::Range;

use ottla_base::Offset;
use ottla_records::{Compression, batches};
use testkit::{Client, ProcessUsage, TlsClient, requests};

use super::Node;

const RECORDS_PER_BATCH: usize = 960;
const BATCHES_PER_ROUND: usize = 32;

/// Reads the batches with these numbers, four at a time.
fn read(client: &mut Client, numbers: Range<usize>, batch_len: usize) {
    let [mut from, end] = [numbers.start, numbers.end].map(|batch| Offset((batch * RECORDS_PER_BATCH) as i64));
    while from < end {
        let fetch = requests::fetch("t", 0, from, 4 * batch_len as i32, 1_000);
        let partition =
            client.call(requests::FETCH_VERSION, &fetch).expect("an answer").responses[0].partitions.remove(0);
        assert_eq!(partition.error_code, 0);
        for batch in batches(partition.records.expect("records")).map(|batch| batch.expect("a whole batch")) {
            assert!(batch.header().base_offset == from && batch.crc_is_valid(), "{:?} at {from}", batch.header());
            from = batch.header().next_offset();
        }
    }
}

#[test]
fn records_pass_intact_and_no_mapped_page_is_touched() {
    let Node { broker, authority, addresses } = Node::start(&["SSL"], "ssl.cipher.suites=TLS_AES_256_GCM_SHA384");
    requests::make_topic(&mut broker.client().unwrap(), "t", 1, &[("retention.ms", "-1")]);
    let batch = requests::batch(Compression::None, [[b'v'; 1024].as_slice(); RECORDS_PER_BATCH]);
    for first in [0, BATCHES_PER_ROUND] {
        let mut client = Client::over_tls(addresses["SSL"], &TlsClient::new(&authority, None)).unwrap();
        for acks in std::iter::repeat_n(1, BATCHES_PER_ROUND - 1).chain([-1]) {
            let response = client.call(requests::PRODUCE_VERSION, &requests::produce("t", 0, batch.clone(), acks));
            assert_eq!(response.unwrap().responses[0].partition_responses[0].error_code, 0);
        }
        let read_round = || read(&mut client, first..first + BATCHES_PER_ROUND, batch.len());
        let resident_bytes = ProcessUsage::growth_during(broker.pid(), read_round).unwrap();
        // Each page of a map that the node touched would become resident.
        assert!(resident_bytes < 16 << 20, "{resident_bytes} bytes");
    }
}
