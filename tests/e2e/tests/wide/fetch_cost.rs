//! Cost of a consumer that reads a log once, from the page cache: the broker's CPU time and resident memory. In a proof, Apache Kafka takes
//! turns with it.

use std::ops::Range;
use std::time::Duration;

use e2e::MeasuredBroker;
use ottla_base::Offset;
use ottla_records::{Compression, batches};
use testkit::{Broker, Client, proof, requests};

const TOPIC: &str = "once";
const RECORDS_PER_BATCH: usize = 960;
const BATCHES_PER_FETCH: usize = 4;

/// The share of Kafka's CPU time that Ottla may take.
const SHARE_MAX: f64 = 0.6;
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

#[test]
fn a_log_that_is_read_once_costs_little_and_stays_out_of_resident_memory() {
    let (rounds, count) = if proof::is_proving() { (6, 1000) } else { (2, 64) };
    let batch = requests::batch(Compression::None, [[b'v'; 1024].as_slice(); RECORDS_PER_BATCH]);
    let brokers = MeasuredBroker::all();
    let mut costs: Vec<Vec<(Duration, u64)>> = vec![Vec::new(); brokers.len()];
    brokers.iter().for_each(|broker| requests::make_topic(&mut broker.client(), TOPIC, 1, &[("retention.ms", "-1")]));
    for round in 0..rounds {
        for (broker, costs) in brokers.iter().zip(&mut costs) {
            let mut client = broker.client();
            for _ in 0..count {
                let response = client.call(requests::PRODUCE_VERSION, &requests::produce(TOPIC, 0, batch.clone(), -1));
                assert_eq!(response.expect("Produce is answered").responses[0].partition_responses[0].error_code, 0);
            }
            if proof::is_proving() {
                // Kafka syncs a closed segment in the background, which is no cost of reading.
                rustix::fs::sync();
            }
            let offsets = round * count * RECORDS_PER_BATCH..(round + 1) * count * RECORDS_PER_BATCH;
            let cost = broker.cost_of(|| read(&mut client, offsets, BATCHES_PER_FETCH * batch.len()));
            println!("round {round}, {}: {cost:?}", broker.name());
            // The first round is a warm-up.
            costs.extend((round > 0).then_some(cost));
        }
    }
    let resident_bytes = costs[0].iter().map(|cost| cost.1).max().expect("a round");
    brokers[0].report("KB more resident memory for a GB", (resident_bytes / 1000).into());
    assert!(resident_bytes < RESIDENT_BYTES_MAX, "{resident_bytes} bytes");
    let median = |(broker, mut costs): (&MeasuredBroker, Vec<(Duration, u64)>)| {
        costs.sort_unstable();
        let per_gb = costs[costs.len() / 2].0.mul_f64(1e9 / (count * batch.len()) as f64);
        broker.report("ms of CPU for a GB", per_gb.as_millis());
        per_gb
    };
    if let [ottla, kafka] = brokers.iter().zip(costs).map(median).collect::<Vec<_>>()[..] {
        assert!(ottla <= kafka.mul_f64(SHARE_MAX), "{ottla:?} and {kafka:?} a GB");
    }
}

#[test]
fn small_fetches_stay_out_of_resident_memory() {
    const RECORDS: usize = 24;
    const BATCHES: usize = 1600;
    let batch = requests::batch(Compression::None, [[b'v'; 1024].as_slice(); RECORDS]);
    let broker = MeasuredBroker::Ottla(Box::new(Broker::start_default().expect("the broker starts")));
    let mut client = broker.client();
    requests::make_topic(&mut client, TOPIC, 1, &[("retention.ms", "-1"), ("write.caching", "true")]);
    for _ in 0..BATCHES {
        let response = client.call(requests::PRODUCE_VERSION, &requests::produce(TOPIC, 0, batch.clone(), -1));
        assert_eq!(response.expect("Produce is answered").responses[0].partition_responses[0].error_code, 0);
    }
    let (_, resident_bytes) = broker.cost_of(|| read(&mut client, 0..BATCHES * RECORDS, batch.len()));
    assert!(resident_bytes < RESIDENT_BYTES_MAX, "{resident_bytes} bytes");
}
