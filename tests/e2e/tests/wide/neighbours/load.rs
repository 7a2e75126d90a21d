//! Load that hurts: many connections that do nothing, and clients that never read their responses.

use ottla_base::Offset;
use ottla_records::Compression;
use testkit::{Broker, Client, ProcessUsage, proof, requests, wait};

use super::{VALUE, judge_neighbour, neighbours_p99, start, write};

const KIB: u64 = 1024;

fn figures(broker: &Broker) -> ProcessUsage {
    ProcessUsage::of(broker.pid()).expect("the broker runs")
}

/// Opens `count` connections at full size, else a fifth of them.
fn connect(broker: &Broker, count: usize) -> Vec<Client> {
    let connect = |_| {
        let mut client = broker.client().expect("the broker listens");
        client.api_versions().expect("the broker takes the connection if `ulimit -Hn` is 16,384 or more");
        client
    };
    (0..if proof::is_full_size() { count } else { count / 5 }).map(connect).collect()
}

#[test]
#[ignore = "needs many descriptors: cargo xtask bench limits hurting-load"]
fn idle_connections_take_less_than_20_kib_each() {
    let broker = start(1);
    let before = figures(&broker).anonymous_bytes;
    let mut clients = connect(&broker, 10_000);
    let count = clients.len() as u64;
    let judge = |what: &str| {
        let each = || figures(&broker).anonymous_bytes.saturating_sub(before) / count;
        let is_small = wait::for_up_to(wait::TIMEOUT, || (each() < 20 * KIB).then_some(())).is_some();
        proof::report(what, each().into());
        assert!(is_small, "{} {what}", each());
    };
    judge("bytes for each new connection");
    let batch = requests::batch(Compression::None, [VALUE.as_slice(); 50]);
    clients.iter_mut().for_each(|client| write(client, "empty", &batch, 1));
    judge("bytes at most for each idle connection that has written 50 KB");
    assert!(clients.iter_mut().all(|client| client.api_versions().is_ok()), "all are still open");
}

#[test]
#[ignore = "measures for a minute: cargo xtask bench limits hurting-load"]
fn clients_that_fetch_and_never_read_take_bounded_memory_and_leave_their_neighbour_alone() {
    let broker = start(200);
    let (p99_before, before) = (neighbours_p99(&broker), figures(&broker).anonymous_bytes);
    let mut clients = connect(&broker, 1_000);
    let mut peak = 0;
    // They begin one after the other while the neighbour measures, and each asks for ten times 4 MB.
    let p99_beside = std::thread::scope(|scope| {
        let measuring = scope.spawn(|| neighbours_p99(&broker));
        for (client, batch) in clients.iter_mut().zip((0..150).cycle()) {
            let request = requests::fetch("full", 0, Offset(100 * batch), 4 << 20, 0);
            for _ in 0..10 {
                client.send(requests::FETCH_VERSION, &request).expect("the broker's socket takes it");
            }
        }
        while !measuring.is_finished() {
            peak = peak.max(figures(&broker).anonymous_bytes.saturating_sub(before));
            wait::observe(std::time::Duration::from_millis(500), || measuring.is_finished().then_some(()));
        }
        measuring.join().expect("the neighbour is served")
    });
    proof::report("KiB for all clients that never read", (peak / KIB).into());
    // Records take no memory, so of the table's rows only the buffers of connections are left.
    assert!(peak <= clients.len() as u64 * (64 + 4) * KIB, "{peak} bytes");
    judge_neighbour("clients that never read", p99_before, p99_beside, 2.0);

    let late = clients[0].receive::<ottla_protocol::messages::FetchRequest>(requests::FETCH_VERSION);
    let records = late.expect("the response has waited").responses.remove(0).partitions.remove(0).records;
    assert!(records.is_some_and(|records| records.len() > 1 << 20));
}
