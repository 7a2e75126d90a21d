//! Clients that share a broker: quotas, load that hurts, and what clients tell of themselves.
//!
//! The ignored tests are benchmarks: only `cargo xtask bench limits` judges their times.

mod load;
mod quotas;
mod telemetry;

use std::time::Duration;

use ottla_records::Compression;
use testkit::{Broker, Client, Launcher, proof, requests, wait};

const VALUE: [u8; 1_000] = [7; 1_000];

/// Starts a broker with the topics `empty`, `neighbour` and `full`, which has `batches` of 100 KB.
fn start(batches: usize) -> Broker {
    let broker = Launcher::default().admin().and_then(Launcher::start).expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    for topic in ["empty", "neighbour", "full"] {
        requests::make_topic(&mut client, topic, 1, &[("retention.ms", "-1")]);
    }
    let batch = requests::batch(Compression::None, [VALUE.as_slice(); 100]);
    (0..batches).for_each(|_| write(&mut client, "full", &batch, -1));
    broker
}

/// Writes a batch as a client that has no quota.
fn write(client: &mut Client, topic: &str, batch: &bytes::Bytes, acks: i16) {
    let response = client.call(requests::PRODUCE_VERSION, &requests::produce(topic, 0, batch.clone(), acks));
    let response = response.expect("Produce is answered");
    assert_eq!((response.responses[0].partition_responses[0].error_code, response.throttle_time_ms), (0, 0));
}

/// The p99 of a client that writes a small record every few milliseconds, for 30 s at full size. Its connections are on all threads
/// of the broker, so that it shares one with any other client.
fn neighbours_p99(broker: &Broker) -> Duration {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let mut clients: Vec<_> = (0..4 * threads).map(|_| broker.client().expect("the broker listens")).collect();
    let (batch, mut times) = (requests::batch(Compression::None, [&VALUE[..100]]), Vec::new());
    wait::observe(Duration::from_secs(if proof::is_full_size() { 30 } else { 5 }), || {
        clients.rotate_left(1);
        let began_at = wait::now();
        write(&mut clients[0], "neighbour", &batch, 1);
        times.push(began_at.elapsed());
        None::<()>
    });
    times.sort_unstable();
    times[times.len() * 99 / 100]
}

/// Reports the neighbour's p99 without and with `load`. On an idle machine it may grow by `factor`.
fn judge_neighbour(load: &str, before: Duration, beside: Duration, factor: f64) {
    proof::report(&format!("µs of a neighbour's write before {load}, p99"), before.as_micros());
    proof::report(&format!("µs of a neighbour's write beside {load}, p99"), beside.as_micros());
    assert!(
        !proof::has_time_limits() || beside <= before.mul_f64(factor),
        "{before:?} before {load}, and then {beside:?}"
    );
}
