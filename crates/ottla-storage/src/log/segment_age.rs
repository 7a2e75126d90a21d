//! [`SegmentAge`]: tells when `segment.ms` rolls the active segment.

use std::sync::Arc;

use ottla_base::Timestamp;

use crate::error::Result;
use crate::segment::Segment;
use crate::{LogConfig, LogEnvironment};

#[derive(Debug)]
pub(super) struct SegmentAge {
    /// The time from which the active segment's age is counted if its first batch has no timestamp.
    active_since: Timestamp,
    /// The timestamp of the active segment's first batch: `None` if it has not been looked up yet, `Some(None)` if the
    /// batch has no timestamp.
    first_timestamp: Option<Option<Timestamp>>,
    /// Milliseconds by which the active segment is rolled earlier than `segment.ms` says.
    roll_jitter_ms: u64,
}

impl SegmentAge {
    /// Each segment draws its own jitter, so that segments created together are not rolled together.
    pub(super) fn new(environment: &LogEnvironment, config: &LogConfig, now: Timestamp) -> SegmentAge {
        let roll_jitter_ms = match config.segment_jitter_ms.min(config.segment_ms) {
            0 => 0,
            jitter_ms => environment.entropy.below(jitter_ms),
        };
        SegmentAge { active_since: now, first_timestamp: None, roll_jitter_ms }
    }

    pub(super) fn restart(&mut self, now: Timestamp) {
        self.active_since = now;
        self.first_timestamp = None;
    }

    pub(super) fn forget_first_batch(&mut self) {
        self.first_timestamp = None;
    }

    /// True if the first batch of `active` is older than `segment_ms` allows, less the jitter.
    pub(super) fn exceeds(
        &mut self,
        segment_ms: u64,
        environment: &LogEnvironment,
        active: &Arc<Segment>,
        max_timestamp: Timestamp,
        now: Timestamp,
    ) -> Result<bool> {
        let first_timestamp = match self.first_timestamp {
            Some(known) => known,
            None => active.first_timestamp(&*environment.disk, &environment.segment_cache)?,
        };
        self.first_timestamp = Some(first_timestamp);
        let age_ms = match first_timestamp {
            Some(first) => max_timestamp.0.saturating_sub(first.0),
            None => now.0.saturating_sub(self.active_since.0),
        };
        let limit_ms = segment_ms.saturating_sub(self.roll_jitter_ms);
        Ok(u64::try_from(age_ms).is_ok_and(|age_ms| age_ms > limit_ms))
    }
}
