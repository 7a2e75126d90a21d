//! [`Policy`]: the settings of group, topic and broker that a queue follows.

use std::time::Duration;

use ottla_base::{Offset, RetryOverride, TopicId};

use crate::RateLimit;

/// The settings of a queue. They may change at any time, and apply to what happens from then on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Policy {
    /// `share.record.lock.duration.ms`.
    pub lock_duration: Duration,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: u16,
    /// `share.partition.max.record.locks`: the most records that are reserved, granted or held.
    pub locks_max: u64,
    /// The partition's part of `share.active.records.max`, which limits the same records.
    pub active_max: Option<u64>,
    /// `queue.max.open.records`.
    pub open_max: u64,
    /// `share.retry.backoff.ms`.
    pub backoff: Duration,
    /// `share.retry.backoff.max.ms`.
    pub backoff_max: Duration,
    /// `share.retry.backoff.jitter`: the largest part of a backoff that is left out, from 0 to 1.
    pub jitter: f64,
    /// `share.delivery.rate.max`.
    pub rate_max: Option<RateLimit>,
    /// `share.delivery.strict`.
    pub is_strict: bool,
    /// `share.renew.acknowledge.enable`.
    pub allows_renew: bool,
    /// True if `share.isolation.level` is `read_committed`.
    pub is_read_committed: bool,
    /// True if records that are rejected or out of attempts wait for a dead letter.
    pub has_dead_letters: bool,
    /// The dead-letter topic, if it exists.
    pub letter_topic: Option<TopicId>,
    /// The topic's `queue.headers`.
    pub obeys_headers: bool,
    /// True if the topic is among `share.paused.topics`.
    pub is_paused: bool,
    /// `share.key.order.enable`.
    pub orders_by_key: bool,
    /// The memory for the reasons and outcomes of jobs.
    pub history_bytes_max: usize,
}

impl Policy {
    /// Returns true if the queue remembers how its jobs have ended. A plain share group pays nothing for that.
    pub(crate) fn keeps_history(&self) -> bool {
        self.is_strict
    }

    /// The most deliveries of a record with `retry`.
    pub(crate) fn attempts(&self, retry: RetryOverride) -> u16 {
        retry.attempts.unwrap_or(self.delivery_count_limit)
    }

    /// The pause of the record at `offset` after its delivery number `count` has failed.
    pub(crate) fn backoff_after(&self, count: u16, retry: RetryOverride, offset: Offset) -> Duration {
        let own = retry.backoff_ms.map(|millis| Duration::from_millis(millis.into()));
        let doublings = if retry.is_fixed { 0 } else { count.saturating_sub(1) };
        let factor = 1u32.checked_shl(doublings.into()).unwrap_or(u32::MAX);
        let longest = self.backoff_max.max(own.unwrap_or_default());
        let full = own.unwrap_or(self.backoff).saturating_mul(factor).min(longest);
        // Fibonacci hashing spreads consecutive offsets evenly, which is all that a jitter is for.
        let hash = (offset.0.cast_unsigned() ^ (u64::from(count) << 48)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        full.mul_f64(1.0 - self.jitter.clamp(0.0, 1.0) * (hash as f64 / u64::MAX as f64))
    }
}
