//! Connections of other brokers, beside those of clients.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_net::{ConnectionInfo, Frame, Limits, RequestMemory, Service, ServiceOutcome, timer};

use crate::common::*;

const REPLY_BYTES: usize = 700_000;

/// Has a long reply for everybody, and takes those for brokers whose request begins with the key of PRODUCE.
struct Leader;

impl Service for Leader {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        if frame.bytes.starts_with(&PRODUCE.to_be_bytes()) {
            connection.session.mark_as_broker();
        }
        ServiceOutcome::Done(Bytes::from(vec![7; REPLY_BYTES]).into())
    }
}

#[tokio::test(start_paused = true)]
async fn slow_followers_neither_take_the_memory_of_clients_nor_are_closed_for_it() {
    let limits = Limits { held_reply_bytes_max: 1 << 20, ..Limits::default() };
    let world = World::build(steady(), 1, limits, RequestMemory::new(64 << 20), Arc::new(Leader));
    let mut followers = [world.connect().await, world.connect().await];
    for follower in &mut followers {
        send(follower, &request(PRODUCE, 10)).await;
        timer::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(world.acceptor.counts().held_reply_bytes, 0);

    let (mut silent, mut reader) = (world.connect().await, world.connect().await);
    send(&mut silent, &request(METADATA, 10)).await;
    timer::sleep(Duration::from_secs(1)).await;
    send(&mut reader, &request(METADATA, 10)).await;
    assert_eq!(receive(&mut reader).await.len(), REPLY_BYTES);
    assert_eq!(world.acceptor.counts().open, 3, "the silent client has made room");
    for follower in &mut followers {
        assert_eq!(receive(follower).await.len(), REPLY_BYTES);
    }
}
