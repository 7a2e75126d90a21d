//! Tests of transactions through [`TransactionShard`]. After every step the log is replayed and compared with the live shard.

mod ending;
mod histories;
mod keeping;
mod producers;

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Instant, LeaderEpoch, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{BatchBuilder, TransactionResult};

use super::state::LAST_EPOCH;
use super::*;
use crate::record::{Encoded, TransactionRecord};
use crate::testing::{MemoryLog, partition, seconds};
use crate::{Now, Producer};

const ID: &str = "payments";
const TIMEOUT: Duration = seconds(60);
const TIMEOUT_MAX: Duration = seconds(900);
const EXPIRATION: Duration = seconds(7 * 24 * 3600);
const CHECK_INTERVAL: Duration = seconds(24 * 3600);

fn config() -> TransactionConfig {
    TransactionConfig {
        timeout_max: TIMEOUT_MAX,
        expiration: EXPIRATION,
        expiration_check_interval: CHECK_INTERVAL,
        memory_bytes_max: 1 << 20,
        tally: Arc::default(),
    }
}

fn producer(id: i64, epoch: i16) -> Producer {
    Producer { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

/// A coordinator under test.
struct Coordinator {
    shard: TransactionShard<MemoryLog>,
    config: TransactionConfig,
    now: Now,
    /// The transactional id of the requests.
    id: Arc<str>,
    /// The producer ids that are left.
    producer_ids: std::ops::Range<i64>,
}

impl Coordinator {
    fn new() -> Coordinator {
        Coordinator::with(MemoryLog::default(), config())
    }

    fn with(log: MemoryLog, config: TransactionConfig) -> Coordinator {
        let now = Now { monotonic: Instant(seconds(1)), wall: Timestamp(1_000_000) };
        let (shard, _) = TransactionShard::load(log, LeaderEpoch(0), config.clone(), || now).unwrap();
        Coordinator { shard, config, now, id: ID.into(), producer_ids: 1..i64::MAX }
    }

    /// A coordinator whose producer, with the id 0, has `epochs_left` after its current one.
    fn near_last_epoch(epochs_left: i16) -> (Coordinator, Producer) {
        let producer = producer(0, LAST_EPOCH.0 - epochs_left);
        let value = Transaction::empty(producer, None, TIMEOUT.as_millis() as i32, Timestamp(1_000_000));
        let Encoded { key, value } = TransactionRecord { transactional_id: ID.into(), value: Some(value) }.encode();
        let (mut batch, mut log) = (BatchBuilder::default(), MemoryLog::default());
        batch.append(Timestamp(1), Some(&key), value.as_deref());
        log.push(batch.build());
        (Coordinator::with(log, config()), producer)
    }

    fn log(&mut self) -> &mut MemoryLog {
        &mut self.shard.journal.writer
    }

    /// Moves the shard to another node, which loads the same log.
    fn fail_over(&mut self) {
        self.log().failure = None;
        let log = self.log().clone();
        self.shard = TransactionShard::load(log, LeaderEpoch(1), self.config.clone(), || self.now).unwrap().0;
    }

    fn step<R>(&mut self, reply: Reply<R>) -> Result<R, TransactionError> {
        assert!(reply.wait_for <= self.shard.end_offset());
        self.assert_replays();
        reply.response
    }

    /// The log has all that the live shard has, but for completions that wait for the next record.
    fn assert_replays(&mut self) {
        let log = self.log().clone();
        let (loaded, report) = TransactionShard::load(log, LeaderEpoch(1), config(), || self.now).unwrap();
        assert_eq!(report.skipped, []);
        assert_eq!(loaded.iter().count(), self.shard.iter().count());
        for ((loaded_id, loaded), (id, live)) in loaded.iter().zip(self.shard.iter()) {
            let expected = match (loaded.state, live.state) {
                (TransactionState::Prepare(result), TransactionState::Complete(_)) => {
                    loaded.completed(result, live.updated_at)
                }
                _ => loaded.clone(),
            };
            assert_eq!((id, live), (loaded_id, &expected));
        }
    }

    fn init(&mut self, current: Option<Producer>) -> Result<Producer, TransactionError> {
        self.init_with(InitProducer { timeout_ms: TIMEOUT.as_millis() as i32, current })
    }

    fn init_with(&mut self, request: InitProducer) -> Result<Producer, TransactionError> {
        let mut new_id = || self.producer_ids.next().map(ProducerId);
        let reply = self.shard.init_producer(&self.id, request, &mut new_id, self.now);
        self.step(reply)
    }

    /// Adds a partition of `orders`.
    fn add(&mut self, producer: Producer, index: i32) -> Result<(), TransactionError> {
        let partitions = &[partition("orders", index)];
        let request = AddPartitions { producer, partitions, version: TransactionVersion::V1 };
        let reply = self.shard.add_partitions(&self.id, request, self.now);
        self.step(reply)
    }

    fn verify(&mut self, producer: Producer, index: i32) -> Result<bool, TransactionError> {
        let partitions = &[partition("orders", index)];
        let request = AddPartitions { producer, partitions, version: TransactionVersion::V1 };
        self.shard.verify_partitions(&self.id, request).response.map(|are_added| are_added[0])
    }

    fn end(
        &mut self,
        producer: Producer,
        result: TransactionResult,
        version: TransactionVersion,
    ) -> Result<Producer, TransactionError> {
        let mut new_id = || self.producer_ids.next().map(ProducerId);
        let request = EndTransaction { producer, result, version };
        let reply = self.shard.end_transaction(&self.id, request, &mut new_id, self.now);
        self.step(reply)
    }

    /// A new producer, which has begun a transaction in partition 0.
    fn begin(&mut self) -> Producer {
        let producer = self.init(None).unwrap();
        self.add(producer, 0).unwrap();
        producer
    }

    /// Completes the one transaction that is decided, and returns the producer and the result of its markers.
    fn write_markers(&mut self) -> (Producer, TransactionResult) {
        let [ending] = self.shard.take_endings().try_into().unwrap();
        self.shard.complete(&ending.transactional_id, self.now);
        self.assert_replays();
        (ending.producer, ending.result)
    }

    /// Advances the time by `span`, from deadline to deadline.
    fn advance(&mut self, span: Duration) {
        let end = self.now.monotonic + span;
        loop {
            let next = self.shard.next_deadline().clamp(self.now.monotonic, end);
            let wall = Timestamp(self.now.wall.0 + next.since(self.now.monotonic).as_millis() as i64);
            self.now = Now { monotonic: next, wall };
            self.shard.on_time(self.now);
            assert!(self.shard.next_deadline() > next, "no passed deadline is left");
            if next == end {
                return self.assert_replays();
            }
        }
    }

    fn state(&mut self) -> &'static str {
        self.shard.describe(&self.id).response.unwrap().map_or("Dead", |transaction| transaction.state.as_str())
    }
}
