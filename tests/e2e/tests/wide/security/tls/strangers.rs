//! Connections that have not authenticated: the memory and the time that they get, and the cost of many new ones to their neighbours.

use std::io::Read as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::thread;
use std::time::Duration;

use ottla_records::Compression;
use testkit::{Client, ProcessUsage, Reply, TlsClient, proof, requests, wait};

use super::Node;

const SECOND: Duration = Duration::from_secs(1);

fn start() -> Node {
    Node::start(&["SSL", "SASL_PLAINTEXT", "SASL_SSL"], "sasl.enabled.mechanisms=SCRAM-SHA-256")
}

/// Has many clients of `listener` send the most that it takes, and stall before the end of that.
fn stall(listener: &str) {
    let (node, count) = (start(), if proof::is_full_size() { 1000 } else { 200 });
    let (address, tls) = (node.addresses[listener], TlsClient::new(&node.authority, None));
    let connect = || {
        let client = if listener == "SASL_SSL" { Client::over_tls(address, &tls) } else { Client::connect(address) };
        let mut client = client.expect("the node listens");
        // A record of a handshake, or a SaslAuthenticate, of 16 KiB.
        let head: [u8; 6] = if listener == "SSL" { [22, 3, 1, 64, 0, 1] } else { [0, 0, 64, 0, 0, 36] };
        client.send_bytes(&[&head[..], &[0; 16_370]].concat()).expect("the socket takes it");
        (client, wait::now())
    };
    let memory = || ProcessUsage::of(node.broker.pid()).expect("the node runs").anonymous_bytes;
    let (before, mut peak) = (memory(), 0);
    let mut clients: Vec<_> = (0..count).map(|_| connect()).collect();
    let (mut last, connected_at) = clients.pop().expect("there are many");
    wait::until("the node closes the connection", || {
        peak = peak.max(memory());
        (last.read_reply_for(SECOND / 10).expect("a socket") == Reply::Closed).then_some(())
    });
    let (lasted, each) = (connected_at.elapsed(), peak.saturating_sub(before) / count);
    proof::report(&format!("bytes for a stalled connection ({listener})"), each.into());
    proof::report(&format!("ms until it is closed ({listener})"), lasted.as_millis());
    let slack = if proof::has_time_limits() { SECOND / 4 } else { 7 * SECOND };
    assert!(each <= 64 * 1024 && lasted.abs_diff(10 * SECOND) <= slack, "{listener}: {each} bytes for {lasted:?}");
    assert!(clients.iter_mut().all(|(client, _)| client.read_reply_for(SECOND).ok() == Some(Reply::Closed)));
}

#[test]
fn idle_for_ten_seconds_a_stranger_holds_64_kib_and_is_disconnected() {
    thread::scope(|scope| {
        for listener in ["SSL", "SASL_PLAINTEXT", "SASL_SSL"] {
            scope.spawn(|| stall(listener));
        }
    });
}

/// Calls `act` at even intervals, `rate` times a second for `span`, and returns the rate that was reached.
fn pace(rate: u32, span: Duration, mut act: impl FnMut()) -> u32 {
    let (began_at, mut count) = (wait::now(), 0);
    while began_at.elapsed() < span {
        act();
        count += 1;
        // The pauses are the shape of the load, and shorter than those of `wait`.
        thread::park_timeout((SECOND * count / rate).saturating_sub(began_at.elapsed()));
    }
    count / span.as_secs() as u32
}

/// The 99th percentile of a producer's waits for a record of 1 KiB with `acks=all`.
fn p99(client: &mut Client, span: Duration) -> Duration {
    let request = requests::produce("t", 0, requests::batch(Compression::None, [[b'v'; 1024].as_slice()]), -1);
    let mut waits = Vec::new();
    // A prime, so that the records do not keep step with the connections.
    pace(499, span, || {
        let sent_at = wait::now();
        let response = client.call(requests::PRODUCE_VERSION, &request).expect("Produce is answered");
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
        waits.push(sent_at.elapsed());
    });
    waits.sort_unstable();
    waits[waits.len() * 99 / 100]
}

/// A listener that only accepts and closes. Connections to it show what the clients and the kernel cost a neighbour on the same cores.
#[expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "a listener of the test's own")]
fn bare_listener() -> SocketAddr {
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    rustix::net::listen(&listener, 1024).expect("the node's backlog");
    let address = listener.local_addr().expect("it is bound");
    thread::spawn(move || listener.incoming().flatten().for_each(|mut client| _ = client.read(&mut [0])));
    address
}

#[test]
#[ignore = "measures for a minute: cargo xtask bench limits strangers"]
fn a_storm_of_connections_raises_a_neighbours_p99_within_limits() {
    let (rounds, span) = if proof::is_full_size() { (7, 2 * SECOND) } else { (1, SECOND) };
    let node = start();
    let tls = TlsClient::new(&node.authority, None);
    let mut neighbour = node.connect("SSL", &tls).unwrap();
    requests::make_topic(&mut neighbour, "t", 1, &[]);
    let bare = bare_listener();
    let connect = |listener: &str| match listener {
        "a bare listener" => Client::connect(bare),
        "SASL_SSL" => node.connect(listener, &tls),
        _ => Client::connect(node.addresses[listener]),
    };
    let [plain, encrypted, _] =
        [("SASL_PLAINTEXT", 5000), ("SASL_SSL", 300), ("a bare listener", 5000)].map(|(listener, rate)| {
            let round = |_| {
                let alone = p99(&mut neighbour, span);
                thread::scope(|scope| {
                    let storm = scope.spawn(|| pace(rate, span, || drop(connect(listener).unwrap())));
                    [alone.as_micros(), p99(&mut neighbour, span).as_micros(), storm.join().unwrap().into()]
                })
            };
            let mut figures: Vec<_> = (0..rounds).map(round).collect();
            let [alone, beside, reached] =
                [0, 1, 2].map(|column| figures.select_nth_unstable_by_key(rounds / 2, |it| it[column]).1[column]);
            proof::report(&format!("connections a second ({listener})"), reached);
            proof::report(&format!("µs of p99 without them ({listener})"), alone);
            proof::report(&format!("µs of p99 beside them ({listener})"), beside);
            let factor_max = if listener == "SASL_SSL" { 2 } else { 3 };
            beside <= factor_max * alone && reached * 100 >= u128::from(rate) * 99
        });
    assert!(!proof::has_time_limits() || (plain && encrypted));
}
