//! [`Throttle`]: limits the bytes a second with which replicas catch up (KIP-73).
//!
//! A node has one throttle for what it sends as a leader, and one for what it receives as a follower. Each applies to the partitions that
//! their topic's settings name, and only to replicas for which no producer waits. Unlike in Kafka, the bytes of in-sync replicas do not
//! count: they could take the whole rate, and a move would never end.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Instant, PartitionIndex};
use parking_lot::Mutex;

use crate::Partition;

/// An allowance is at least the bytes of this time, so that reads are not tiny.
const SLICE: Duration = Duration::from_millis(20);
/// Unused bytes are saved for this long, which makes up for short stalls.
const SAVED_MAX: Duration = Duration::from_millis(500);
/// The longest pause. By its end the rate may have changed, or the replica may be needed.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// The throttles of a node.
#[derive(Debug, Default)]
pub struct Throttles {
    /// `leader.replication.throttled.rate`.
    pub leader: Throttle,
    /// `follower.replication.throttled.rate`.
    pub follower: Throttle,
}

/// A token bucket that can be overdrawn, because batches are only sent as a whole. It begins without a limit.
#[derive(Debug, Default)]
pub struct Throttle {
    bucket: Mutex<Option<Bucket>>,
}

#[derive(Debug)]
struct Bucket {
    bytes_per_second: f64,
    /// The bytes that could be taken at `filled_at`. Negative if more were taken.
    bytes: f64,
    filled_at: Instant,
}

/// The amount that throttled replicas may copy at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowance {
    /// No rate is set.
    Unlimited,
    /// This many bytes, or one batch that is larger.
    Bytes(usize),
    /// Nothing: ask again after this time.
    Pause(Duration),
}

impl Throttle {
    /// Sets the rate. Kafka's default, the largest `i64`, is no limit.
    pub fn set_rate(&self, bytes_per_second: u64, now: Instant) {
        let mut bucket = self.bucket.lock();
        let bytes = bucket.as_mut().map_or(0.0, |bucket| bucket.fill(now));
        let is_limited = bytes_per_second < i64::MAX.unsigned_abs();
        *bucket = is_limited.then_some(Bucket { bytes_per_second: bytes_per_second as f64, bytes, filled_at: now });
    }

    /// The amount that may be copied now. It is not reserved: callers that share it pause for longer afterwards.
    pub fn allowance(&self, now: Instant) -> Allowance {
        let Some(bucket) = &mut *self.bucket.lock() else { return Allowance::Unlimited };
        let bytes = bucket.fill(now);
        let lacking = bucket.bytes_per_second * SLICE.as_secs_f64() - bytes;
        if lacking < 0.0 {
            return Allowance::Bytes(bytes.ceil() as usize);
        }
        let pause = Duration::try_from_secs_f64(lacking / bucket.bytes_per_second).unwrap_or(PAUSE_MAX);
        Allowance::Pause(pause.clamp(Duration::from_millis(1), PAUSE_MAX))
    }

    /// Counts bytes that were copied.
    pub fn charge(&self, bytes: usize) {
        if let Some(bucket) = &mut *self.bucket.lock() {
            bucket.bytes -= bytes as f64;
        }
    }
}

impl Bucket {
    fn fill(&mut self, now: Instant) -> f64 {
        let earned = self.bytes_per_second * now.since(self.filled_at).as_secs_f64();
        self.bytes = (self.bytes + earned).min(self.bytes_per_second * SAVED_MAX.as_secs_f64());
        self.filled_at = self.filled_at.max(now);
        self.bytes
    }
}

/// The partitions of a topic to which this node applies its throttles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Throttled {
    /// From `leader.replication.throttled.replicas`.
    pub as_leader: PartitionSet,
    /// From `follower.replication.throttled.replicas`.
    pub as_follower: PartitionSet,
    /// From `auto.balance.moves`. Only the replicas that a move adds are throttled, and not one that rejoins the ISR meanwhile.
    pub when_added: PartitionSet,
}

/// Partitions of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PartitionSet {
    /// No partition.
    #[default]
    None,
    /// These partitions.
    Some(Arc<BTreeSet<PartitionIndex>>),
    /// All partitions.
    All,
}

impl PartitionSet {
    /// Adds a partition.
    pub fn insert(&mut self, index: PartitionIndex) {
        match self {
            PartitionSet::None => *self = PartitionSet::Some(Arc::new([index].into())),
            PartitionSet::Some(indexes) => _ = Arc::make_mut(indexes).insert(index),
            PartitionSet::All => {}
        }
    }

    pub(crate) fn contains(&self, partition: &Partition) -> bool {
        match self {
            PartitionSet::None => false,
            PartitionSet::Some(indexes) => indexes.contains(&partition.topic_partition().partition),
            PartitionSet::All => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant(Duration::from_secs(seconds))
    }

    /// The bytes that a reader of whole batches gets between two times.
    fn copied(throttle: &Throttle, batch_bytes: usize, mut now: Instant, end: Instant) -> usize {
        let mut copied = 0;
        while now < end {
            match throttle.allowance(now) {
                Allowance::Unlimited => panic!("a rate is set"),
                Allowance::Pause(pause) => now = now + pause,
                Allowance::Bytes(bytes) => {
                    let bytes = (bytes / batch_bytes).max(1) * batch_bytes;
                    throttle.charge(bytes);
                    copied += bytes;
                }
            }
        }
        copied
    }

    #[test]
    fn the_rate_holds_whatever_the_size_of_batches() {
        for (rate, batch_bytes) in [(1, 1), (1_000, 70), (1 << 20, 100), (1 << 20, 1 << 20), (1 << 30, 16_000)] {
            let throttle = Throttle::default();
            throttle.set_rate(rate, at(0));
            let share = copied(&throttle, batch_bytes, at(0), at(100)) as f64 / (100 * rate) as f64;
            assert!((0.99..=1.01).contains(&share), "{share} of {rate} with batches of {batch_bytes}");
        }
    }

    #[test]
    fn an_idle_throttle_saves_half_a_second() {
        let throttle = Throttle::default();
        throttle.set_rate(1_000, at(0));
        assert_eq!(throttle.allowance(at(60)), Allowance::Bytes(500));
    }

    #[test]
    fn a_new_rate_applies_at_once_and_forgives_no_debt() {
        let throttle = Throttle::default();
        throttle.set_rate(0, at(0));
        assert_eq!(throttle.allowance(at(1)), Allowance::Pause(PAUSE_MAX));
        throttle.charge(900);
        throttle.set_rate(1_000, at(1));
        assert_eq!(throttle.allowance(at(2)), Allowance::Bytes(100));
        throttle.set_rate(i64::MAX.unsigned_abs(), at(2));
        assert_eq!(throttle.allowance(at(2)), Allowance::Unlimited);
    }
}
