//! [`Run`]: the state that the clients and the test share.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use history::streams::{Ack, Outcome, Span, StreamHistory};
use testkit::{RespClient, wait};

use super::redis_clients::Client;

/// The time in which the clients must get something done: elections and restarts on a busy machine.
pub(super) const PATIENCE: Duration = Duration::from_secs(90);

pub(crate) struct Run {
    pub(super) streams: [Stream; 3],
    nodes: Vec<SocketAddr>,
    began_at: Instant,
    next_number: AtomicU64,
    is_writing: AtomicBool,
    is_reading: AtomicBool,
}

pub(super) struct Stream {
    pub(super) key: &'static str,
    history: Mutex<StreamHistory>,
    /// The XADDs, Kafka's records and XACKs that were confirmed.
    confirmed: [AtomicU64; 3],
}

impl Run {
    pub(super) fn new(nodes: Vec<SocketAddr>) -> Run {
        let stream = |key| Stream { key, history: Mutex::default(), confirmed: Default::default() };
        Run {
            streams: ["orders", "payments", "shipments"].map(stream),
            nodes,
            began_at: wait::now(),
            next_number: AtomicU64::new(0),
            is_writing: AtomicBool::new(true),
            is_reading: AtomicBool::new(true),
        }
    }

    /// Connects to a node. They take turns as `turn` rises.
    pub(super) fn connect(&self, turn: usize) -> Result<RespClient> {
        RespClient::connect(self.nodes[turn % self.nodes.len()])
    }

    pub(super) fn now_ns(&self) -> u64 {
        (wait::now() - self.began_at).as_nanos() as u64
    }

    pub(super) fn take_numbers(&self, count: u64) -> Range<u64> {
        let first = self.next_number.fetch_add(count, Relaxed);
        first..first + count
    }

    pub(super) fn is_writing(&self) -> bool {
        self.is_writing.load(Relaxed)
    }

    pub(super) fn is_reading(&self) -> bool {
        self.is_reading.load(Relaxed)
    }

    pub(super) fn stop_writing(&self) {
        self.is_writing.store(false, Relaxed);
    }

    pub(super) fn stop(&self) {
        self.stop_writing();
        self.is_reading.store(false, Relaxed);
    }

    /// Notes the pending entries of each stream. `turn` chooses the node that is asked first.
    pub(crate) fn list_pending(&self, turn: usize) -> Result<()> {
        self.streams.iter().try_for_each(|stream| Client::new(self, stream, turn).list_pending())
    }

    /// Waits until each stream has had `count` more confirmations of each kind. Errors: that takes too long, or a client has failed.
    pub(crate) fn wait_for_progress(&self, count: u64) -> Result<()> {
        let confirmed = || self.streams.iter().flat_map(|stream| &stream.confirmed).map(|it| it.load(Relaxed));
        let before: Vec<u64> = confirmed().collect();
        let has_risen = || confirmed().zip(&before).all(|(now, before)| now >= before + count);
        wait::for_up_to(PATIENCE, || (has_risen() || !self.is_reading()).then_some(()));
        ensure!(has_risen(), "the clients stand still: from {before:?} to {:?}", confirmed().collect::<Vec<_>>());
        Ok(())
    }
}

impl Stream {
    pub(super) fn history(&self) -> MutexGuard<'_, StreamHistory> {
        self.history.lock().expect("nobody panics holding it")
    }

    pub(super) fn note_write(&self, number: u64, outcome: Outcome, span: Span) {
        self.history().writes.insert(number, (outcome, span));
        self.confirmed[0].fetch_add(matches!(outcome, Outcome::Added(_)).into(), Relaxed);
        self.confirmed[1].fetch_add(matches!(outcome, Outcome::Produced(_)).into(), Relaxed);
    }

    pub(super) fn note_ack(&self, ack: Ack) {
        self.history().acks.push(ack);
        self.confirmed[2].fetch_add(ack.was_pending.is_some().into(), Relaxed);
    }
}
