//! Connections that their client closes while they wait.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_net::{ConnectionInfo, Frame, Reply, Service, ServiceOutcome, timer};

use crate::common::{METADATA, PRODUCE, World, eventually, request, send};

type Wait = fn(&ConnectionInfo) -> ServiceOutcome;

/// Each way in which a request can keep its connection waiting.
const WAITS: [Wait; 4] = [
    |_| ServiceOutcome::later(pending()),
    |_| ServiceOutcome::LaterInOrder(Box::pin(pending()), &[]),
    |_| ServiceOutcome::LaterAlone(Box::pin(pending())),
    |connection| {
        connection.session.mute(timer::now() + Duration::from_secs(3600));
        ServiceOutcome::NoReply
    },
];

/// Takes a second to append a Produce, and lets all other requests wait.
struct Waiting {
    wait: Wait,
    appended: Arc<AtomicUsize>,
}

impl Service for Waiting {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        if !frame.bytes.starts_with(&PRODUCE.to_be_bytes()) {
            return (self.wait)(connection);
        }
        let appended = self.appended.clone();
        ServiceOutcome::LaterAlone(Box::pin(async move {
            timer::sleep(Duration::from_secs(1)).await;
            appended.fetch_add(1, Ordering::Relaxed);
            Reply::Nothing
        }))
    }
}

/// Returns the time until the connection is released, and the number of appends.
async fn send_and_close(wait: Wait, api_keys: &[i16]) -> (Duration, usize) {
    let appended = Arc::new(AtomicUsize::new(0));
    let world = World::serving(Arc::new(Waiting { wait, appended: appended.clone() }));
    let mut stream = world.connect().await;
    eventually("the connection is accepted", || world.acceptor.counts().open == 1).await;
    for api_key in api_keys {
        send(&mut stream, &request(*api_key, 3_000)).await;
    }
    drop(stream);
    let closed_at = timer::now();
    eventually("the connection is released", || world.acceptor.counts().open == 0).await;
    (closed_at.elapsed(), appended.load(Ordering::Relaxed))
}

#[tokio::test(start_paused = true)]
async fn a_closed_connection_is_released_whatever_it_waits_for() {
    for wait in WAITS {
        for count in [1, 5] {
            let (took, _) = send_and_close(wait, &vec![METADATA; count]).await;
            assert!(took < Duration::from_millis(300), "{took:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn records_that_were_sent_before_the_close_are_appended() {
    for wait in WAITS {
        let (_, appended) = send_and_close(wait, &[PRODUCE, METADATA, PRODUCE, METADATA, PRODUCE]).await;
        assert_eq!(appended, 3);
    }
}
