//! Connections that their service mutes.

use std::sync::Arc;
use std::time::Duration;

use ottla_net::{ConnectionInfo, Frame, Limits, RequestMemory, Service, ServiceOutcome, timer};

use crate::common::{World, id_and_delay, numbered, receive, send, steady};

/// Echoes at once, and mutes the connection for the delay of the request.
struct Muting;

impl Service for Muting {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        connection.session.mute(timer::now() + id_and_delay(&frame).1);
        ServiceOutcome::Done(frame.bytes.into())
    }
}

#[tokio::test(start_paused = true)]
async fn a_muted_connection_gets_its_reply_holds_no_memory_and_is_not_idle() {
    let limits = Limits { idle_max: Duration::from_secs(2), ..Limits::default() };
    let world = World::build(steady(), 1, limits, RequestMemory::new(1 << 20), Arc::new(Muting));
    let (mut stream, begin) = (world.connect().await, timer::now());
    send(&mut stream, &[numbered(1, 5_000), numbered(2, 1_000), numbered(3, 0), numbered(4, 0)].concat()).await;
    for expected in [0, 5, 6, 6] {
        receive(&mut stream).await;
        assert_eq!((begin.elapsed().as_secs(), world.memory.available()), (expected, 1 << 20));
    }
}
