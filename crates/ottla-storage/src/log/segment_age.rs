//! [`SegmentAge`]: tells when `segment.ms` rolls the active segment.

use std::path::Path;
use std::sync::Arc;

use ottla_base::Timestamp;

use crate::error::Result;
use crate::segment::Segment;
use crate::{LogConfig, LogEnvironment};

/// The partitions of a topic reach `segment.ms` together, and a request that creates the files of a thousand segments takes a second.
/// So their rolls are spread over the last eighth of that time, but over at most this long.
const SPREAD_MAX_MS: u64 = 600_000;

/// A shorter `segment.ms` is exact, because tests and demos rely on it.
const SPREAD_FROM_MS: u64 = 30_000;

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

    /// True if the first batch of `active` is older than `segment_ms` allows, less the jitter and its share of the spread.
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
        let Ok(age_ms) = u64::try_from(age_ms) else { return Ok(false) };

        let limit_ms = segment_ms.saturating_sub(self.roll_jitter_ms);
        let spread_ms = if segment_ms < SPREAD_FROM_MS { 0 } else { SPREAD_MAX_MS.min(segment_ms / 8) };
        let exceeds_with = |early_ms| age_ms.saturating_add(early_ms) > limit_ms;
        Ok(exceeds_with(spread_ms) && exceeds_with(share_of(spread_ms, active.directory())))
    }
}

/// The part of `spread_ms` by which the log in `directory` rolls early. All its replicas have the same.
fn share_of(spread_ms: u64, directory: &Path) -> u64 {
    let name = directory.file_name().unwrap_or_default();
    u64::from(crc32c::crc32c(name.as_encoded_bytes())) % (spread_ms + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_partitions_of_a_topic_share_the_spread_evenly() {
        let mut counts = [0; 10];
        for partition in 0..1000 {
            let share_ms = share_of(SPREAD_MAX_MS - 1, Path::new(&format!("data/orders-{partition}")));
            counts[(share_ms * 10 / SPREAD_MAX_MS) as usize] += 1;
        }
        assert!(counts.iter().all(|count| (70..130).contains(count)), "{counts:?}");
    }
}
