//! Memory of connections: their buffers, and requests that arrive.

use std::time::Duration;

use ottla_protocol::messages::CreateTopicsRequest;
use testkit::{Broker, Client, Launcher, Page, requests, wait};

use super::{MIB, anonymous_bytes, assert_bound, peak_once_filled};

const PRODUCE: i16 = 0;
const METADATA: i16 = 3;

fn connect(broker: &Broker, count: usize) -> Vec<Client> {
    (0..count).map(|_| broker.client().expect("the broker listens")).collect()
}

/// The first `sent` bytes of a request whose frame is announced to have `announced` bytes.
fn beginning(api_key: i16, announced: i32, sent: usize) -> Vec<u8> {
    let mut bytes = vec![0; sent];
    bytes[..4].copy_from_slice(&announced.to_be_bytes());
    bytes[4..6].copy_from_slice(&api_key.to_be_bytes());
    bytes
}

#[test]
fn memory_of_closed_connections_is_returned() {
    let broker = Broker::start_default().expect("the broker starts");
    let bound = anonymous_bytes(&broker) + 3 * MIB;
    for _ in 0..4 {
        for client in &mut connect(&broker, 900) {
            client.api_versions().expect("ApiVersions is answered");
        }
    }
    let returned = wait::for_up_to(wait::TIMEOUT, || (anonymous_bytes(&broker) <= bound).then_some(()));
    assert!(returned.is_some(), "{} bytes stay, where {bound} may", anonymous_bytes(&broker));
}

#[test]
fn a_connection_has_64_kib_for_receiving_and_4_kib_for_sending() {
    const CONNECTIONS: usize = 800;
    let broker = Broker::start_default().expect("the broker starts");
    let mut clients = connect(&broker, CONNECTIONS);
    for client in &mut clients {
        client.api_versions().expect("ApiVersions is answered");
        client.send_bytes(&beginning(METADATA, 4_000_000, 60_000)).expect("the broker takes it");
    }
    let bound = CONNECTIONS as u64 * (64 + 4 + 8) * 1024;
    assert_bound(peak_once_filled(&broker, bound, Duration::from_secs(1)), bound);
}

/// Three quarters of the memory of requests are for those that are arriving.
#[test]
fn requests_that_arrive_hold_96_mib_together() {
    let broker = Broker::start_default().expect("the broker starts");
    let begun = beginning(PRODUCE, 10_000_000, 9_900_000);
    std::thread::scope(|scope| {
        let clients: Vec<_> = connect(&broker, 30)
            .into_iter()
            .map(|mut client| {
                scope.spawn(|| {
                    client.give_up_sending_after(Duration::from_secs(3)).expect("a live socket");
                    // Most of them wait until the others have sent theirs.
                    let _ = client.send_bytes(&begun);
                    client
                })
            })
            .collect();
        assert_bound(peak_once_filled(&broker, 96 * MIB, Duration::from_millis(1_500)), 96 * MIB);
        drop(clients);
    });
}

#[test]
fn a_page_of_metrics_has_a_thousand_topics() {
    let broker = Launcher::default().admin().and_then(Launcher::start).expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    let topics = (0..1_050).flat_map(|n| requests::create_topic(&format!("topic-{n}"), 1, &[]).topics).collect();
    let request = CreateTopicsRequest::default().with_timeout_ms(30_000).with_topics(topics);
    client.call(requests::CREATE_TOPICS_VERSION, &request).expect("CreateTopics is answered");
    let page = Page::get(broker.admin_address(), "/metrics").expect("the page is served").body;
    let series = page.lines().filter(|line| line.starts_with("ottla_topic_log_size_bytes{")).count();
    assert_eq!(series, 1_000);
    assert!(page.contains("\nottla_topics 1050\n"), "the total counts them all");
}
