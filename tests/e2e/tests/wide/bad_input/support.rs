//! Hand-made frames, and the limit on the broker's memory.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use bytes::{BufMut as _, BytesMut};
use ottla_protocol::ApiKey;
use testkit::{Broker, Client, ProcessUsage, Reply, wait};

use super::samples::{Sample, samples};

/// Memory limit for all clients together: what a broker holds for requests (`queued.max.request.bytes`), the same again for responses while
/// they are built, and the same again for the rest, which is 40 MB of its own, data being sent, and memory that the allocator keeps.
const BUDGET_BYTES: u64 = 3 * 134_217_728;

/// A request's header with the client id "c".
pub(crate) fn header(api_key: i16, version: i16, is_flexible: bool) -> BytesMut {
    let mut header = BytesMut::new();
    header.put_i16(api_key);
    header.put_i16(version);
    header.put_i32(7);
    header.put_i16(1);
    header.put_u8(b'c');
    if is_flexible {
        header.put_u8(0);
    }
    header
}

/// The version range of each API, as the broker reports it.
pub(crate) fn served(client: &mut Client) -> BTreeMap<ApiKey, RangeInclusive<i16>> {
    let response = client.api_versions().expect("ApiVersions is answered");
    let entry = |served: &ottla_protocol::messages::api_versions_response::ApiVersion| {
        Some((ApiKey::try_from(served.api_key).ok()?, served.min_version..=served.max_version))
    };
    let served: BTreeMap<_, _> = response.api_keys.iter().filter_map(entry).collect();
    let is_optional = |api| matches!(api, ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry);
    let is_complete = ApiKey::ALL.iter().all(|api| served.contains_key(api) || is_optional(*api));
    assert!(is_complete, "every API that there are samples of: {served:?}");
    served
}

/// The samples whose versions the broker serves. It serves the APIs of telemetry without advertising them.
pub(crate) fn served_samples(client: &mut Client) -> Vec<Sample> {
    let served = served(client);
    samples()
        .into_iter()
        .filter(|sample| served.get(&sample.api).is_none_or(|versions| versions.contains(&sample.version)))
        .collect()
}

/// Sends `frame` over a new connection, closes the sending side, and waits for a response or the connection's end.
pub(crate) fn send_alone(address: SocketAddr, frame: &[u8]) -> Reply {
    send_among(1, address, frame)
}

/// Like [`send_alone`], for one of so many `clients`. The broker may serve each of the others first.
pub(crate) fn send_among(clients: u32, address: SocketAddr, frame: &[u8]) -> Reply {
    let mut client = Client::connect_within(address, wait::TIMEOUT * clients).expect("the broker listens");
    // The broker may close the connection before it has received everything.
    if client.send_frame(frame).and_then(|()| client.finish_sending()).is_err() {
        return Reply::Closed;
    }
    client.read_reply().expect("an answer, or the end")
}

/// Asserts that the broker runs, answers and has kept to its memory limit since its peak was last reset. Returns that peak in bytes.
#[track_caller]
pub(crate) fn assert_healthy(broker: &mut Broker) -> u64 {
    assert!(broker.is_running(), "the broker has ended");
    broker.client().and_then(|mut client| client.api_versions()).expect("the broker answers");
    let figures = ProcessUsage::of(broker.pid()).expect("the broker runs");
    assert!(figures.peak_bytes < BUDGET_BYTES, "{figures:?}");
    figures.peak_bytes
}

/// Starts a broker and resets its memory peak.
pub(crate) fn start() -> Broker {
    let broker = Broker::start_default().expect("the broker starts");
    ProcessUsage::reset_peak(broker.pid()).expect("the broker runs");
    broker
}
