//! [`Shared`]: state that all clients of one load share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use history::{Key, Value};
use rdkafka::config::ClientConfig;

use crate::{Recorder, config};

/// Clients reconnect quickly, since a broker is away only for a moment. They give up a request after some seconds: a broker that falls
/// silent closes no connection, and with the default they would wait a minute for its answer. They never bootstrap again, after
/// which a consumer can stay with a dead leader (`docs/using/clients.md`).
const SETTINGS: [(&str, &str); 4] = [
    ("reconnect.backoff.ms", "10"),
    ("reconnect.backoff.max.ms", "50"),
    ("socket.timeout.ms", "3000"),
    ("metadata.recovery.strategy", "none"),
];

/// The clients' target, their recorder, and the flags that stop them.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) bootstrap: String,
    pub(super) topic: String,
    pub(super) partitions: u32,
    pub(super) recorder: Recorder,
    next_number: AtomicU64,
    writing_is_over: AtomicBool,
    is_over: AtomicBool,
}

impl Shared {
    pub(super) fn new(bootstrap: String, topic: String, partitions: u32) -> Self {
        Self {
            bootstrap,
            topic,
            partitions,
            recorder: Recorder::default(),
            next_number: AtomicU64::new(0),
            writing_is_over: AtomicBool::new(false),
            is_over: AtomicBool::new(false),
        }
    }

    /// The base configuration of librdkafka clients.
    pub(super) fn config(&self) -> ClientConfig {
        config(&self.bootstrap, &SETTINGS)
    }

    /// All partitions.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        (0..self.partitions).map(Key)
    }

    /// Reserves `count` unique numbers for values or commits, and returns the first.
    pub(super) fn take_numbers(&self, count: u32) -> u64 {
        self.next_number.fetch_add(u64::from(count), Ordering::Relaxed)
    }

    pub(super) fn end_writing(&self) {
        self.writing_is_over.store(true, Ordering::Release);
    }

    pub(super) fn writing_is_over(&self) -> bool {
        self.writing_is_over.load(Ordering::Acquire)
    }

    pub(super) fn end(&self) {
        self.is_over.store(true, Ordering::Release);
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Acquire)
    }
}

/// The partition as an `i32`, for librdkafka.
pub(super) fn number_of(Key(partition): Key) -> i32 {
    i32::try_from(partition).expect("few partitions")
}

/// The partition, offset and value of a message.
pub(super) fn record_of(message: &impl rdkafka::Message) -> history::Record {
    let value = message.payload().and_then(|payload| payload.first_chunk()).expect("a value");
    history::Record {
        key: Key(u32::try_from(message.partition()).expect("a partition")),
        offset: history::Offset(message.offset()),
        value: Value(u64::from_be_bytes(*value)),
    }
}
