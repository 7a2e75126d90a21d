//! Quotas, as librdkafka and an operator see them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rdkafka::Offset;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use testkit::{Broker, OttlaCli, Page, proof, requests, wait};

use super::{VALUE, judge_neighbour, neighbours_p99, start};

const POLL: Duration = Duration::from_millis(20);

/// A client with the id `greedy` that moves records as fast as it can. It tells its second argument the bytes of values so far, until that
/// returns false.
type Greedy = fn(&Broker, &dyn Fn(u64) -> bool);

fn produce(broker: &Broker, goes_on: &dyn Fn(u64) -> bool) {
    let settings = [("client.id", "greedy"), ("batch.size", "100000"), ("queue.buffering.max.messages", "5000")];
    let producer: BaseProducer = e2e::config(&broker.bootstrap(), &settings).create().expect("valid settings");
    let mut observer = broker.client().expect("the broker listens");
    loop {
        while producer.send(BaseRecord::<(), _>::to("empty").payload(&VALUE)).is_ok() {}
        producer.poll(POLL);
        let end = observer.call(requests::LIST_OFFSETS_VERSION, &requests::list_offsets("empty", 0, -1));
        let records = end.expect("ListOffsets is answered").topics[0].partitions[0].offset;
        if !goes_on(records.unsigned_abs() * VALUE.len() as u64) {
            return assert!(producer.in_flight_count() > 0, "the producer wants more");
        }
    }
}

fn consume(broker: &Broker, goes_on: &dyn Fn(u64) -> bool) {
    let consumer = e2e::consumer(&broker.bootstrap(), "full", 0, Offset::Beginning, &[("client.id", "greedy")]);
    let mut bytes = 0;
    while goes_on(bytes) {
        bytes += consumer.poll(POLL).map_or(0, |record| record.expect("it can be read").payload_len() as u64);
    }
}

fn quota(broker: &Broker, words: &str) -> String {
    let arguments: Vec<_> = ["quota"].into_iter().chain(words.split(' ')).collect();
    OttlaCli::new(broker.bootstrap()).run(&arguments, b"").expect("the command succeeds")
}

#[test]
fn quotas_outlast_a_restart_and_slow_their_clients_down() {
    let mut broker = start(10);
    quota(&broker, "set --client greedy producer_byte_rate=200000 consumer_byte_rate=200000");
    broker.kill().and_then(|()| broker.start()).expect("the broker starts again");
    for greedy in [produce as Greedy, consume] {
        let began_at = wait::now();
        greedy(&broker, &|bytes| bytes < 800_000 && began_at.elapsed() < wait::TIMEOUT);
        // One second's worth is there at once, and the last request is paid for afterwards.
        assert!((Duration::from_secs(2)..wait::TIMEOUT).contains(&began_at.elapsed()), "{:?}", began_at.elapsed());
    }
    let page = Page::get(broker.admin_address(), "/metrics").expect("the page is served").body;
    let series = r#"ottla_quota_limit{quota="producer_byte_rate",entity="client-id=greedy",user="",client=""} 200000"#;
    assert!(page.contains(series), "{page}");

    quota(&broker, "delete --client greedy producer_byte_rate");
    let left: serde_json::Value = quota(&broker, "list --json").parse().expect("it is JSON");
    assert_eq!(
        left,
        serde_json::json!([{"entity": {"client-id": "greedy"}, "quotas": {"consumer_byte_rate": 200_000.0}}])
    );
}

#[test]
#[ignore = "measures for two minutes: cargo xtask bench limits quotas"]
fn a_greedy_client_keeps_to_its_quota_and_leaves_its_neighbour_alone() {
    const RATE: u64 = 2_000_000;
    let broker = start(if proof::is_full_size() { 1_000 } else { 250 });
    quota(&broker, &format!("set --client greedy producer_byte_rate={RATE} consumer_byte_rate={RATE}"));
    for (name, greedy) in [("a greedy producer", produce as Greedy), ("a greedy consumer", consume)] {
        let (before, moved) = (neighbours_p99(&broker), AtomicU64::new(0));
        let (beside, rate) = std::thread::scope(|scope| {
            let measuring = scope.spawn(|| {
                let bytes = || moved.load(Ordering::Relaxed);
                wait::until("the first credit is used up", || (bytes() > 2 * RATE).then_some(()));
                let (first, began_at) = (bytes(), wait::now());
                (neighbours_p99(&broker), (bytes() - first) as f64 / began_at.elapsed().as_secs_f64())
            });
            greedy(&broker, &|bytes| {
                moved.store(bytes, Ordering::Relaxed);
                !measuring.is_finished()
            });
            measuring.join().expect("the neighbour is served")
        });
        proof::report(&format!("bytes of values per second of {name}"), rate as u128);
        assert!(
            !proof::has_time_limits() || (rate / RATE as f64 - 1.0).abs() <= 0.05,
            "{name} has {rate} bytes per second"
        );
        judge_neighbour(name, before, beside, 1.5);
    }
}
