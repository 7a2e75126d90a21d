//! [`Rules`]: the conditions that a batch must meet.

use ottla_base::{ClockDoubt, Timestamp};

use crate::{Compression, TimestampType};

/// The conditions that a batch must meet, which depend on its topic and on the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The origin of the batch.
    pub origin: Origin,
    /// `max.message.bytes`: the largest size of a batch, as it is sent and as it is stored, in bytes.
    pub max_message_bytes: usize,
    /// `segment.bytes`: a batch must fit in one segment, in bytes.
    pub segment_bytes: usize,
    /// The largest size of a batch's decoded records, in bytes; at least `max_message_bytes`. They are in memory as a whole only if they
    /// must be compressed again.
    pub decoded_bytes_max: usize,
    /// The most bytes that this call may decode. A batch that needs more is refused with [`ValidationError::EffortExceeded`]. Compressing
    /// counts as a multiple of decoding.
    pub effort_max: usize,
    /// `compression.type`: the codec to store the batch with; `None` for `producer`.
    pub compression: Option<Compression>,
    /// False for Produce versions below 7, which are older than zstd.
    pub zstd_is_allowed: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: the most that a record's timestamp may be behind the leader's clock.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: the most that a record's timestamp may be ahead of the leader's clock.
    pub timestamp_after_max_ms: i64,
    /// True if `cleanup.policy` contains `compact`: every record needs a key.
    pub is_compacted: bool,
}

/// The origin of a batch. Source: Kafka `AppendOrigin`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A client. Its batches have the base offset 0 and no control records.
    Client,
    /// A coordinator of this broker, or one of its Redis streams.
    Coordinator,
}

/// The rules for a client's batch in a topic with the default settings of Kafka 4.
impl Default for Rules {
    fn default() -> Rules {
        Rules {
            origin: Origin::Client,
            max_message_bytes: 1024 * 1024 + 12,
            segment_bytes: 1 << 30,
            decoded_bytes_max: 64 << 20,
            effort_max: usize::MAX,
            compression: None,
            zstd_is_allowed: true,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: 60 * 60 * 1000,
            is_compacted: false,
        }
    }
}

impl Rules {
    /// Widens the limits of timestamps, so that a leader whose clock may be wrong accepts those that are right.
    pub fn allow_for(&mut self, doubt: ClockDoubt) {
        self.timestamp_before_max_ms = self.timestamp_before_max_ms.saturating_add_unsigned(doubt.ahead_ms);
        self.timestamp_after_max_ms = self.timestamp_after_max_ms.saturating_add_unsigned(doubt.behind_ms);
    }

    /// The earliest and the latest timestamp that a record may have, both inclusive.
    pub(super) fn timestamp_window(&self, now: Timestamp) -> (Timestamp, Timestamp) {
        match self.timestamp_type {
            TimestampType::LogAppendTime => (Timestamp(i64::MIN), Timestamp(i64::MAX)),
            TimestampType::CreateTime => (
                Timestamp(now.0.saturating_sub(self.timestamp_before_max_ms)),
                Timestamp(now.0.saturating_add(self.timestamp_after_max_ms)),
            ),
        }
    }
}
