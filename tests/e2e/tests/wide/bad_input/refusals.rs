//! Clients that are turned away stand in the node's log, each kind once a minute, with names that cannot forge a line.

use bytes::{BufMut as _, BytesMut};
use ottla_protocol::ApiKey;
use testkit::Launcher;

use super::support::{header, send_alone};

/// A request's header whose client id begins a new line.
fn forging_header(api: ApiKey, version: i16) -> BytesMut {
    let client_id = b"old\nERROR forged";
    let mut header = BytesMut::new();
    header.put_i16(api.code());
    header.put_i16(version);
    header.put_i32(7);
    header.put_i16(client_id.len() as i16);
    header.put_slice(client_id);
    header
}

#[test]
fn the_log_names_clients_that_are_turned_away() {
    let broker = Launcher::default().setting("max.connections.per.ip", 20).start().expect("the broker starts");
    let address = broker.address();
    for _ in 0..10 {
        send_alone(address, &forging_header(ApiKey::Produce, 0));
    }
    const READ_SHARE_GROUP_STATE: i16 = 84;
    send_alone(address, &header(READ_SHARE_GROUP_STATE, 1, false));
    for bytes in [&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3][..], b"GET / HTTP/1.1\r\n\r\n"] {
        let mut client = broker.client().expect("the broker listens");
        client.send_bytes(bytes).expect("a few bytes are taken");
        client.read_reply().expect("the end");
    }
    let held: Vec<_> = (0..30).map(|_| broker.client()).collect();

    let line = |part: &str| {
        let log = broker.wait_for_log(part);
        let mut lines = log.lines().filter(|line| line.contains(part));
        let line = lines.next().expect("it was found").to_owned();
        assert_eq!(lines.next(), None, "one line for each kind");
        assert!(line.contains("WARN") && line.contains("client=127.0.0.1:"), "{line}");
        line
    };
    let old = line("rejected client: Produce version 0 is too old");
    assert!(old.ends_with(r#"client_id="old\nERROR forged""#), "{old}");
    assert!(line("the API with key 84 (version 1) is not supported").ends_with(r#"client_id="c""#));
    line("TLS handshake on a listener without TLS");
    line("HTTP request on a Kafka listener");
    line("20 connections are open from its address");
    drop(held);
}
