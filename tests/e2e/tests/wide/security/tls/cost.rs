//! The broker's CPU time for records over TLS 1.3. In a proof, Apache Kafka takes turns with it.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use e2e::MeasuredBroker;
use ottla_base::Offset;
use ottla_records::{Compression, batches};
use testkit::certificates::Authority;
use testkit::{Client, Kafka, KafkaTools, TlsClient, page_cache, proof, requests};

use super::{Node, free_address};

const SUITE: &str = "ssl.cipher.suites=TLS_AES_256_GCM_SHA384";
const RECORDS_PER_BATCH: usize = 960;

/// The share of Kafka's CPU time that Ottla may take.
const SHARE_MAX: f64 = 0.7;

fn start_kafka(authority: &Authority) -> (MeasuredBroker, SocketAddr) {
    let (address, own) = (free_address(), authority.issue("kafka").settings().join("\n"));
    let protocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL";
    let properties = format!("listeners+=SSL://{address}\n{protocols}\n{SUITE}\n{own}");
    let kafka = KafkaTools::get().and_then(|tools| Kafka::start_with(&tools, &properties));
    (MeasuredBroker::Kafka(kafka.expect("Kafka starts")), address)
}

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
fn records_pass_intact_and_cheaply_and_no_mapped_page_is_touched() {
    let (rounds, count) = if proof::is_proving() { (12, 400) } else { (2, 32) };
    let Node { broker, authority, addresses } = Node::start(&["SSL"], SUITE);
    let mut brokers = vec![(MeasuredBroker::Ottla(Box::new(broker)), addresses["SSL"])];
    brokers.extend(proof::is_proving().then(|| start_kafka(&authority)));
    brokers
        .iter()
        .for_each(|(broker, _)| requests::make_topic(&mut broker.client(), "t", 1, &[("retention.ms", "-1")]));
    let batch = requests::batch(Compression::None, [[b'v'; 1024].as_slice(); RECORDS_PER_BATCH]);
    let mut costs: Vec<Vec<[Duration; 2]>> = vec![Vec::new(); brokers.len()];
    for round in 0..rounds {
        for ((broker, address), costs) in brokers.iter().zip(&mut costs) {
            if proof::is_proving() {
                assert!(page_cache::reset(), "a proof of what is written needs root, to drop the page cache");
                page_cache::warm(tempfile::tempdir().unwrap().path(), (count * batch.len()) as u64).unwrap();
            }
            let mut client = Client::over_tls(*address, &TlsClient::new(&authority, None)).unwrap();
            let (produce, _) = broker.cost_of(|| {
                // With acks=1 neither broker waits for its disk.
                for acks in std::iter::repeat_n(1, count - 1).chain([-1]) {
                    let response =
                        client.call(requests::PRODUCE_VERSION, &requests::produce("t", 0, batch.clone(), acks));
                    assert_eq!(response.unwrap().responses[0].partition_responses[0].error_code, 0);
                }
            });
            if proof::is_proving() {
                // Kafka syncs a closed segment in the background, which is no cost of reading.
                rustix::fs::sync();
            }
            let (fetch, resident_bytes) =
                broker.cost_of(|| read(&mut client, round * count..(round + 1) * count, batch.len()));
            // Each page of a map that the node touched would become resident.
            assert!(matches!(broker, MeasuredBroker::Kafka(_)) || resident_bytes < 16 << 20, "{resident_bytes} bytes");
            // The first rounds are a warm-up.
            costs.extend((round >= rounds / 4).then_some([produce, fetch]));
        }
    }
    let medians = [(0, "produced"), (1, "fetched")].map(|(column, what)| {
        let median = |((broker, _), costs): (&(MeasuredBroker, _), &mut Vec<[Duration; 2]>)| {
            costs.sort_by_key(|cost| cost[column]);
            let per_gb = costs[costs.len() / 2][column].mul_f64(1e9 / (count * batch.len()) as f64);
            broker.report(&format!("ms of CPU for a GB {what}"), per_gb.as_millis());
            per_gb
        };
        brokers.iter().zip(&mut costs).map(median).collect::<Vec<_>>()
    });
    for medians in medians {
        assert!(medians.get(1).is_none_or(|kafka| medians[0] <= kafka.mul_f64(SHARE_MAX)), "{medians:?} a GB");
    }
}
