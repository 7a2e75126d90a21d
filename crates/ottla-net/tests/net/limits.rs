//! The limits that clients run into.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use ottla_net::transport::{Endpoint, Listener, Stream, Transport};
use ottla_net::{ConnectionInfo, Frame, Limits, PreAuthLimits, Reply, RequestMemory, Service, ServiceOutcome, timer};
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt;

use crate::common::*;

/// Writes `bytes` over and over until the broker takes no more. Returns the number of bytes taken.
async fn flood(stream: &mut Box<dyn Stream>, bytes: &[u8]) -> usize {
    let mut taken = 0;
    let full = Duration::from_secs(5);
    while let Ok(written) = timer::timeout(full, stream.write(&bytes[taken % bytes.len()..])).await {
        taken += written.expect("open");
    }
    taken
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_is_not_read_from() {
    let calls = Arc::new(AtomicUsize::new(0));
    let reply = Bytes::from(vec![7; 10_000]);
    let limits = Limits { unsent_bytes_max: 100_000, ..Limits::default() };
    let world = World::new(limits, {
        let calls = calls.clone();
        move |_| {
            calls.fetch_add(1, Ordering::Relaxed);
            ServiceOutcome::Done(reply.clone().into())
        }
    });
    let mut stream = world.connect().await;
    let written = flood(&mut stream, &numbered(0, 0)).await;
    let served = calls.load(Ordering::Relaxed);
    // The limit of unsent bytes, one reply more, and the window of the network.
    assert!(served * 10_000 <= 100_000 + 10_000 + 64 * 1024, "{served} replies are held");
    // Besides the served requests, the broker's receive buffer and the window hold some.
    assert!(written <= served * 14 + 2 * 64 * 1024);
    for _ in 0..written / 14 {
        receive(&mut stream).await;
    }
    assert_eq!(calls.load(Ordering::Relaxed), written / 14, "and then all are served");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_requests_large_replies_and_reads_none_makes_the_broker_hold_one() {
    let calls = Arc::new(AtomicUsize::new(0));
    let world = World::new(Limits { unsent_bytes_max: 50_000, ..Limits::default() }, {
        let calls = calls.clone();
        move |_| {
            calls.fetch_add(1, Ordering::Relaxed);
            ServiceOutcome::LaterAlone(Box::pin(async {
                timer::sleep(Duration::from_millis(50)).await;
                Reply::Send(Bytes::from(vec![7; 1 << 20]).into())
            }))
        }
    });
    let mut stream = world.connect().await;
    send(&mut stream, &[numbered(0, 0), numbered(1, 0), numbered(2, 0)].concat()).await;
    timer::sleep(Duration::from_secs(10)).await;
    assert_eq!(calls.load(Ordering::Relaxed), 1);
    for _ in 0..3 {
        receive(&mut stream).await;
    }
    assert_eq!(calls.load(Ordering::Relaxed), 3, "and then all are served");
}

#[tokio::test(start_paused = true)]
async fn many_long_replies_that_are_there_at_one_moment_are_finished_by_turns() {
    let finished = Arc::new(AtomicUsize::new(0));
    let limits = Limits { unsent_bytes_max: 250_000, ..Limits::default() };
    let world = World::new(limits, {
        let finished = finished.clone();
        move |frame: Frame| {
            let (finished, (id, delay)) = (finished.clone(), id_and_delay(&frame));
            ServiceOutcome::later(async move {
                timer::sleep(delay).await;
                finished.fetch_add(1, Ordering::Relaxed);
                Reply::Send(Bytes::from(vec![id as u8; 100_000]).into())
            })
        }
    });
    let mut stream = world.connect().await;
    // The first reply comes last.
    let requests: Vec<_> = (0..20).map(|id| numbered(id, if id == 0 { 60 } else { 50 })).collect();
    send(&mut stream, &requests.concat()).await;
    timer::sleep(Duration::from_millis(55)).await;
    assert_eq!(finished.load(Ordering::Relaxed), 3);
    timer::sleep(Duration::from_secs(5)).await;
    assert!(finished.load(Ordering::Relaxed) <= 5, "{finished:?}");
    for id in 0..20 {
        assert_eq!(receive(&mut stream).await, vec![id; 100_000]);
    }
}

/// Clients that request long replies and read none, and one that reads its own.
#[tokio::test(start_paused = true)]
async fn replies_that_nobody_takes_have_a_bound_together() {
    let bytes_max = 1 << 20;
    let limits = Limits { held_reply_bytes_max: bytes_max, ..Limits::default() };
    let world = World::new(limits, |_| ServiceOutcome::Done(Bytes::from(vec![7; 200_000]).into()));
    let mut silent = Vec::new();
    for id in 0..40 {
        let mut stream = world.connect().await;
        send(&mut stream, &numbered(id, 0)).await;
        silent.push(stream);
    }
    let mut reader = world.connect().await;
    for id in 0..5 {
        send(&mut reader, &numbered(id, 0)).await;
        let begin = timer::now();
        assert_eq!(receive(&mut reader).await.len(), 200_000);
        assert!(begin.elapsed() < Duration::from_secs(10), "{:?}", begin.elapsed());
        assert!(world.acceptor.counts().held_reply_bytes <= bytes_max);
    }
    timer::sleep(Duration::from_secs(10)).await;
    let counts = world.acceptor.counts();
    assert!(counts.held_reply_bytes <= bytes_max / 2, "{} bytes", counts.held_reply_bytes);
    assert_eq!(counts.ended.iter().map(|(_, ended)| ended).sum::<u64>(), 41 - counts.open as u64);
    let unread = counts.ended.iter().find(|(cause, _)| *cause == "unread").expect("it is counted").1;
    assert!(unread >= 35, "{:?}", counts.ended);
}

/// As a consumer that requests metadata while its Fetch waits for records.
#[tokio::test(start_paused = true)]
async fn a_client_whose_long_reply_waits_for_its_own_long_poll_gets_both() {
    let limits = Limits { held_reply_bytes_max: 1 << 20, ..Limits::default() };
    let world = World::new(limits, |frame: Frame| match id_and_delay(&frame).1 {
        Duration::ZERO => ServiceOutcome::Done(Bytes::from(vec![7; 600_000]).into()),
        _ => echo_after_delay(frame),
    });
    let mut long_poll = numbered(0, 5000);
    long_poll[4..6].copy_from_slice(&PRODUCE.to_be_bytes());
    let mut polling = world.connect().await;
    send(&mut polling, &[&long_poll[..], &numbered(1, 0)].concat()).await;
    eventually("the second reply waits", || world.acceptor.counts().held_reply_bytes >= 600_000).await;
    let mut other = world.connect().await;
    send(&mut other, &numbered(2, 0)).await;
    assert_eq!(receive(&mut polling).await, long_poll[4..]);
    assert_eq!(receive(&mut polling).await.len(), 600_000);
    assert_eq!(receive(&mut other).await.len(), 600_000);
}

/// As when a rebalance ends, and each member gets its part.
#[tokio::test(start_paused = true)]
async fn clients_that_take_long_replies_of_one_moment_by_turns_get_them_all() {
    let limits = Limits { held_reply_bytes_max: 1 << 20, ..Limits::default() };
    let world = World::new(limits, |_| {
        ServiceOutcome::later(async {
            timer::sleep(Duration::from_millis(500)).await;
            Reply::Send(Bytes::from(vec![7; 200_000]).into())
        })
    });
    let mut streams = Vec::new();
    for id in 0..40 {
        let mut stream = world.connect().await;
        send(&mut stream, &numbered(id, 0)).await;
        streams.push(stream);
    }
    for stream in &mut streams {
        assert_eq!(receive(stream).await.len(), 200_000);
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_holds_its_memory_until_all_of_it_is_taken() {
    let world = World::new(Limits::default(), |_| ServiceOutcome::Done(Bytes::from(vec![7; 200_000]).into()));
    let mut stream = world.connect().await;
    send(&mut stream, &numbered(0, 0)).await;
    timer::sleep(Duration::from_millis(10)).await;
    let held_bytes = world.acceptor.counts().held_reply_bytes;
    assert!(held_bytes >= 200_000, "{held_bytes}, though the network has taken a part");
    receive(&mut stream).await;
    assert_eq!(world.acceptor.counts().held_reply_bytes, 0);
}

/// Requests whose replies are mostly short do not wait for room, and still hold no more than allowed.
#[tokio::test(start_paused = true)]
async fn replies_that_nobody_expects_to_be_long_have_the_same_bound() {
    let bytes_max = 1 << 20;
    let limits = Limits { held_reply_bytes_max: bytes_max, ..Limits::default() };
    let world = World::new(limits, |_| ServiceOutcome::Done(Bytes::from(vec![7; 200_000]).into()));
    let mut silent = Vec::new();
    for _ in 0..40 {
        let mut stream = world.connect().await;
        send(&mut stream, &request(PRODUCE, 100)).await;
        silent.push(stream);
        timer::sleep(Duration::from_millis(2)).await;
        assert!(world.acceptor.counts().held_reply_bytes <= bytes_max + 200_000);
    }
    let counts = world.acceptor.counts();
    assert!((4..=5).contains(&counts.open), "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn a_half_closed_connection_ends_though_a_reply_is_pending() {
    let limits = Limits { idle_max: Duration::from_secs(5), ..Limits::default() };
    let world = World::new(limits, |_| ServiceOutcome::later(std::future::pending()));
    let mut stream = world.connect().await;
    send(&mut stream, &numbered(0, 0)).await;
    timer::sleep(Duration::from_secs(20)).await;
    assert_eq!(world.acceptor.counts().open, 1, "a client that waits for a reply is not idle");
    stream.shutdown().await.expect("open");
    eventually("the connection ends", || world.acceptor.counts().open == 0).await;
}

#[tokio::test(start_paused = true)]
async fn no_more_requests_are_in_flight_than_the_limit_allows() {
    let calls = Arc::new(AtomicUsize::new(0));
    let limits = Limits { requests_in_flight_max: 3, ..Limits::default() };
    let world = World::new(limits, {
        let calls = calls.clone();
        move |frame| {
            calls.fetch_add(1, Ordering::Relaxed);
            echo_after_delay(frame)
        }
    });
    let mut stream = world.connect().await;
    let requests: Vec<_> = (0..10).map(|id| numbered(id, 100)).collect();
    send(&mut stream, &requests.concat()).await;
    timer::sleep(Duration::from_millis(50)).await;
    assert_eq!(calls.load(Ordering::Relaxed), 3);
    for request in &requests {
        assert_eq!(receive(&mut stream).await, request[4..]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_invalid_length_closes_the_connection_and_does_not_reach_the_service() {
    let world = World::new(Limits::default(), |frame: Frame| match frame.bytes.len() {
        10 => echo_after_delay(frame),
        size => panic!("a frame of {size} bytes was let through"),
    });
    let plain_max = Limits::default().plain_frame_bytes_max;
    let record_max = Limits::default().record_frame_bytes_max;
    for bad in [
        (-1_i32).to_be_bytes().to_vec(),
        i32::MIN.to_be_bytes().to_vec(),
        i32::MAX.to_be_bytes().to_vec(),
        0_i32.to_be_bytes().to_vec(),
        7_i32.to_be_bytes().to_vec(),
        request(METADATA, plain_max + 1)[..6].to_vec(),
        [&(record_max as i32 + 1).to_be_bytes()[..], &PRODUCE.to_be_bytes()].concat(),
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
    ] {
        let mut stream = world.connect().await;
        send(&mut stream, &[numbered(0, 0), bad].concat()).await;
        assert_eq!(receive(&mut stream).await, numbered(0, 0)[4..], "what came before is answered");
        assert!(is_over(&mut stream).await);
        eventually("the connection ends", || world.acceptor.counts().open == 0).await;
    }
    assert_eq!(world.memory.available(), 64 << 20);
}

#[tokio::test(start_paused = true)]
async fn the_announced_length_alone_charges_no_memory() {
    let world = World::new(Limits::default(), |_| ServiceOutcome::NoReply);
    let begun = [&50_000_000_i32.to_be_bytes()[..], &PRODUCE.to_be_bytes(), &[0; 60_000]].concat();
    let mut streams = Vec::new();
    for _ in 0..100 {
        let mut stream = world.connect().await;
        send(&mut stream, &begun).await;
        streams.push(stream);
    }
    timer::sleep(Duration::from_secs(1)).await;
    assert_eq!(world.memory.available(), 64 << 20);
}

#[tokio::test(start_paused = true)]
async fn large_requests_take_their_turn_in_a_budget_that_holds_one() {
    let size = 400_000;
    let served = Arc::new(AtomicUsize::new(0));
    let world = World::with(steady(), 1, Limits::default(), RequestMemory::new(550_000), {
        let served = served.clone();
        move |frame: Frame| {
            assert_eq!(frame.memory.bytes(), size);
            served.fetch_add(1, Ordering::Relaxed);
            let Frame { bytes, memory } = frame;
            ServiceOutcome::later(async move {
                timer::sleep(Duration::from_millis(10)).await;
                drop(memory);
                Reply::Send(bytes.slice(..8).into())
            })
        }
    });
    let mut streams = Vec::new();
    for _ in 0..8 {
        streams.push(world.connect().await);
    }
    let one = async |stream: &mut Box<dyn Stream>| {
        for _ in 0..3 {
            send(stream, &request(PRODUCE, size)).await;
            receive(stream).await;
        }
    };
    let all = streams.iter_mut().map(one);
    timer::timeout(Duration::from_secs(60), futures_util::future::join_all(all)).await.expect("no deadlock");
    assert_eq!(served.load(Ordering::Relaxed), 24);
    assert_eq!(world.memory.available(), 550_000);
}

#[tokio::test(start_paused = true)]
async fn a_request_above_the_whole_budget_is_served_alone() {
    let world = World::with(steady(), 1, Limits::default(), RequestMemory::new(100_000), |frame: Frame| {
        ServiceOutcome::Done(frame.bytes.slice(..8).into())
    });
    let mut stream = world.connect().await;
    send(&mut stream, &request(PRODUCE, 1_000_000)).await;
    receive(&mut stream).await;
}

#[tokio::test(start_paused = true)]
async fn replies_go_out_while_the_next_request_waits_for_memory() {
    let held = Arc::new(Mutex::new(None));
    let world = World::with(steady(), 1, Limits::default(), RequestMemory::new(100_000), {
        let held = held.clone();
        move |mut frame: Frame| {
            held.lock().get_or_insert(std::mem::replace(&mut frame.memory, ottla_net::MemoryPermit::none()));
            ServiceOutcome::Done(frame.bytes.slice(..8).into())
        }
    });
    let mut stream = world.connect().await;
    send(&mut stream, &[request(PRODUCE, 60_000), request(PRODUCE, 60_001)].concat()).await;
    receive(&mut stream).await;
    let second = timer::timeout(Duration::from_secs(5), receive(&mut stream)).await;
    assert!(second.is_err(), "somebody else has the memory");
    held.lock().take();
    receive(&mut stream).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_replies_holds_no_memory_for_its_next_request() {
    let memory = RequestMemory::new(100_000);
    let limits = Limits { unsent_bytes_max: 50_000, ..Limits::default() };
    let world = World::with(steady(), 1, limits, memory.clone(), |_| {
        ServiceOutcome::later(async {
            timer::sleep(Duration::from_millis(50)).await;
            Reply::Send(Bytes::from(vec![7; 1 << 20]).into())
        })
    });
    let mut stream = world.connect().await;
    send(&mut stream, &request(PRODUCE, 10_000)).await;
    timer::sleep(Duration::from_millis(10)).await;
    let others = memory.try_acquire(100_000).expect("the first request is served");
    send(&mut stream, &request(PRODUCE, 10_001)).await;
    timer::sleep(Duration::from_millis(100)).await;
    // By now the first reply is stuck, so the second request could not be handled. It still waits for memory.
    drop(others);
    timer::sleep(Duration::from_millis(10)).await;
    assert_eq!(memory.available(), 100_000);
    receive(&mut stream).await;
    receive(&mut stream).await;
}

#[tokio::test(start_paused = true)]
async fn a_frame_that_holds_memory_must_make_progress() {
    let limits = Limits { frame_transfer_max: Duration::from_secs(3), ..Limits::default() };
    let world = World::new(limits, |_| ServiceOutcome::NoReply);
    let mut stream = world.connect().await;
    // 100,000 received bytes allow 3 s and 1 s. Single bytes now and then do not extend that, and neither does the announced length.
    send(&mut stream, &request(PRODUCE, 1_000_000)[..100_000]).await;
    let begin = timer::now();
    eventually("memory is charged", || world.memory.available() < 64 << 20).await;
    let dripping = async {
        while stream.write_all(&[0]).await.is_ok() {
            timer::sleep(Duration::from_secs(1)).await;
        }
    };
    timer::timeout(Duration::from_secs(60), dripping).await.expect("closed");
    assert!((4..=6).contains(&begin.elapsed().as_secs()), "{:?}", begin.elapsed());
    assert_eq!(world.memory.available(), 64 << 20);
}

#[tokio::test(start_paused = true)]
async fn a_frame_that_arrives_at_the_slowest_allowed_rate_is_served() {
    let limits = Limits { frame_transfer_max: Duration::from_secs(3), ..Limits::default() };
    let world = World::new(limits, |frame: Frame| ServiceOutcome::Done(frame.bytes.slice(..8).into()));
    let mut stream = world.connect().await;
    for part in request(PRODUCE, 1_000_000).chunks(64 * 1024) {
        send(&mut stream, part).await;
        timer::sleep(Duration::from_secs(1)).await;
    }
    receive(&mut stream).await;
}

#[tokio::test(start_paused = true)]
async fn clients_that_stall_in_large_requests_do_not_stop_small_ones() {
    let world = World::with(steady(), 1, Limits::default(), RequestMemory::new(1_000_000), |frame: Frame| {
        ServiceOutcome::Done(frame.bytes.slice(..8).into())
    });
    let mut stalled = Vec::new();
    for _ in 0..3 {
        let mut stream = world.connect().await;
        send(&mut stream, &request(PRODUCE, 900_000)[..100_000]).await;
        stalled.push(stream);
    }
    eventually("memory is charged", || world.memory.available() == 250_000).await;
    let mut stream = world.connect().await;
    send(&mut stream, &request(PRODUCE, 1000)).await;
    timer::timeout(Duration::from_secs(1), receive(&mut stream)).await.expect("there is room for it");
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_is_closed_in_time_and_a_busy_one_is_not() {
    let limits = Limits { idle_max: Duration::from_secs(10), ..Limits::default() };
    let world = World::new(limits, echo_after_delay);
    let mut stream = world.connect().await;
    for id in 0..5 {
        timer::sleep(Duration::from_secs(9)).await;
        send(&mut stream, &numbered(id, 0)).await;
        receive(&mut stream).await;
    }
    let begin = timer::now();
    assert!(is_over(&mut stream).await);
    assert_eq!(begin.elapsed().as_secs(), 10);
}

/// Admits clients whose request begins with the key of METADATA, and echoes.
struct Admitting;

impl Service for Admitting {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        if frame.bytes.starts_with(&METADATA.to_be_bytes()) {
            connection.session.admit();
        }
        ServiceOutcome::Done(frame.bytes.into())
    }
}

fn world_with_pre_auth_limits() -> World {
    let pre_auth = Some(PreAuthLimits { time_max: Duration::from_secs(10), frame_bytes_max: 1000 });
    let limits = Limits { pre_auth, ..Limits::default() };
    World::build(steady(), 1, limits, RequestMemory::new(64 << 20), Arc::new(Admitting))
}

#[tokio::test(start_paused = true)]
async fn a_stranger_is_closed_in_time_whatever_it_sends() {
    let world = world_with_pre_auth_limits();
    let (mut silent, mut busy, mut known) = (world.connect().await, world.connect().await, world.connect().await);
    send(&mut known, &request(METADATA, 10)).await;
    receive(&mut known).await;
    for _ in 0..9 {
        send(&mut busy, &request(PRODUCE, 10)).await;
        receive(&mut busy).await;
        timer::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(world.acceptor.counts().open, 3);
    timer::sleep(Duration::from_secs(2)).await;
    assert!(is_over(&mut silent).await && is_over(&mut busy).await);
    timer::sleep(Duration::from_secs(100)).await;
    assert_eq!(world.acceptor.counts().open, 1);
}

#[tokio::test(start_paused = true)]
async fn a_stranger_gets_few_replies() {
    let world = world_with_pre_auth_limits();
    let mut stream = world.connect().await;
    for _ in 0..PreAuthLimits::REQUESTS_MAX {
        send(&mut stream, &request(PRODUCE, 10)).await;
        receive(&mut stream).await;
    }
    send(&mut stream, &request(PRODUCE, 10)).await;
    assert!(is_over(&mut stream).await);
}

#[tokio::test(start_paused = true)]
async fn a_stranger_begins_no_large_frame_and_a_known_client_does() {
    let world = world_with_pre_auth_limits();
    let mut stream = world.connect().await;
    send(&mut stream, &request(METADATA, 1000)).await;
    receive(&mut stream).await;
    send(&mut stream, &request(METADATA, 100_000)).await;
    assert_eq!(receive(&mut stream).await.len(), 100_000);

    let mut stream = world.connect().await;
    send(&mut stream, &request(METADATA, 1001)).await;
    assert!(is_over(&mut stream).await);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_waits_for_its_reply_is_not_idle() {
    let limits = Limits { idle_max: Duration::from_secs(10), ..Limits::default() };
    let world = World::new(limits, echo_after_delay);
    let mut stream = world.connect().await;
    send(&mut stream, &numbered(0, 35_000)).await;
    assert_eq!(receive(&mut stream).await, numbered(0, 35_000)[4..]);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_take_its_replies_is_idle() {
    let limits = Limits { idle_max: Duration::from_secs(10), ..Limits::default() };
    let world = World::new(limits, |_| ServiceOutcome::Done(Bytes::from(vec![0; 1 << 20]).into()));
    let mut stream = world.connect().await;
    send(&mut stream, &[numbered(0, 0), numbered(1, 0)].concat()).await;
    timer::sleep(Duration::from_secs(9)).await;
    assert_eq!(world.acceptor.counts().open, 1);
    eventually("it is closed", || world.acceptor.counts().open == 0).await;
}

#[tokio::test(start_paused = true)]
async fn connections_are_limited_in_total_and_by_address() {
    let limits = Limits { connections_max: 4, connections_per_ip_max: 3, ..Limits::default() };
    let world = World::new(limits, echo_after_delay);
    let mut mine = Vec::new();
    for _ in 0..3 {
        mine.push(world.connect().await);
    }
    assert!(is_over(&mut world.connect().await).await, "a fourth from one address");
    let other = world.network.host("other", "10.0.0.3".parse().expect("an address"));
    let endpoint = Endpoint::new("broker", PORT);
    let mut fourth = other.connect(&endpoint).await.expect("taken");
    assert!(is_over(&mut other.connect(&endpoint).await.expect("taken")).await, "a fifth in all");
    send(&mut fourth, &numbered(0, 0)).await;
    receive(&mut fourth).await;
    let counts = world.acceptor.counts();
    assert_eq!((counts.open, counts.accepted, counts.refused), (4, 4, 2));

    mine.clear();
    eventually("the places are free again", || world.acceptor.counts().open == 1).await;
    let mut next = world.connect().await;
    send(&mut next, &numbered(0, 0)).await;
    receive(&mut next).await;
}

#[tokio::test(start_paused = true)]
async fn an_exempt_listener_takes_connections_when_the_others_are_full() {
    let exempt = Some(ottla_net::ExemptListener { name: "BROKERS".to_owned(), connections_max: 2 });
    let world = World::new(Limits { connections_max: 1, exempt, ..Limits::default() }, echo_after_delay);
    let listener = world.broker.bind((BROKER, PORT + 1).into()).expect("free");
    world.acceptor.serve("BROKERS", listener, &world.scope);
    let _client = world.connect().await;
    assert!(is_over(&mut world.connect().await).await, "a second client");

    let endpoint = Endpoint::new("broker", PORT + 1);
    let mut follower = world.client.connect(&endpoint).await.expect("taken");
    send(&mut follower, &numbered(0, 0)).await;
    receive(&mut follower).await;
    assert!(is_over(&mut world.client.connect(&endpoint).await.expect("taken")).await, "beyond its own limit");
}

/// A listener whose first accepts fail for want of descriptors.
#[derive(Debug)]
struct ExhaustedListener {
    failures: usize,
    inner: Box<dyn Listener>,
}

impl Listener for ExhaustedListener {
    fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>> {
        if self.failures > 0 {
            self.failures -= 1;
            const EMFILE: i32 = 24;
            return Poll::Ready(Err(io::Error::from_raw_os_error(EMFILE)));
        }
        self.inner.poll_accept(context)
    }

    fn local_address(&self) -> SocketAddr {
        self.inner.local_address()
    }
}

#[tokio::test(start_paused = true)]
async fn accepting_pauses_while_there_are_no_descriptors() {
    let world = World::new(Limits::default(), echo_after_delay);
    let inner = world.broker.bind(SocketAddr::new(BROKER, 9093)).expect("free");
    world.acceptor.serve("SHORT", Box::new(ExhaustedListener { failures: 3, inner }), &world.scope);
    let begin = timer::now();
    let mut stream = world.client.connect(&Endpoint::new("broker", 9093)).await.expect("queued");
    send(&mut stream, &numbered(0, 0)).await;
    receive(&mut stream).await;
    assert_eq!(world.acceptor.counts().pauses, 3);
    assert!(begin.elapsed() >= Duration::from_millis(290));
}
