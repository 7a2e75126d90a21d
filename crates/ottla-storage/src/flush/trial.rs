//! [`Trials`]: finds the quicker route for full batches on several logs, by measuring both.
//!
//! The journal writes each byte twice, in few large writes. That wins on a disk whose limit is latency or IOPS, and
//! loses on one whose limit is bandwidth. So the route in use is interrupted by a short trial of the other one, ever
//! more rarely while it keeps winning. Only the time that such flushes take is counted.
//!
//! A trial syncs the file system, so there is none while the journal keeps up.

use std::time::Duration;

const TRIAL: Duration = Duration::from_secs(1);

/// The time over which the route in use is measured: several cycles of a busy journal.
const PERIOD: Duration = Duration::from_secs(4);

/// The most periods between two trials.
const INTERVAL_MAX: u32 = 32;

/// The factor by which syncs of the segments must be quicker. If both routes keep up, the journal's latency is lower.
const MARGIN: f64 = 1.2;

/// The flusher is saturated if it is idle for less than this share of the time that its flushes take.
const IDLE_SHARE_MAX: f64 = 0.1;

/// The route in use, and its measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trials {
    uses_journal: bool,
    /// The number of periods between two trials.
    interval: u32,
    periods_since_trial: u32,
    /// During a trial, the score of the route that it has interrupted.
    score_to_beat: Option<f64>,
    /// True until the first flush of a trial, which also writes what the other route has left.
    is_settling: bool,
    bytes: u64,
    elapsed: Duration,
    idle: Duration,
}

impl Default for Trials {
    fn default() -> Trials {
        Trials {
            uses_journal: true,
            interval: 1,
            periods_since_trial: 0,
            score_to_beat: None,
            is_settling: false,
            bytes: 0,
            elapsed: Duration::ZERO,
            idle: Duration::ZERO,
        }
    }
}

impl Trials {
    pub(super) fn uses_journal(&self) -> bool {
        self.uses_journal
    }

    /// Counts a flush of `bytes` on the route in use, before which the flusher was `idle`.
    pub(super) fn record(&mut self, bytes: u64, took: Duration, idle: Duration) {
        if std::mem::take(&mut self.is_settling) {
            return;
        }
        self.bytes += bytes;
        self.elapsed += took;
        self.idle += idle;
        if self.elapsed < self.score_to_beat.map_or(PERIOD, |_| TRIAL) {
            return;
        }

        let is_saturated = std::mem::take(&mut self.idle) < self.elapsed.mul_f64(IDLE_SHARE_MAX);
        let rate = std::mem::take(&mut self.bytes) as f64 / std::mem::take(&mut self.elapsed).as_secs_f64();
        let score = if self.uses_journal { rate * MARGIN } else { rate };
        match self.score_to_beat.take() {
            None if self.uses_journal && !is_saturated => {}
            None if self.periods_since_trial + 1 < self.interval => self.periods_since_trial += 1,
            None => {
                self.periods_since_trial = 0;
                self.score_to_beat = Some(score);
                self.is_settling = true;
                self.uses_journal = !self.uses_journal;
            }
            Some(to_beat) if score > to_beat => self.interval = 1,
            Some(_) => {
                self.interval = (self.interval * 8).min(INTERVAL_MAX);
                self.uses_journal = !self.uses_journal;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds out of 1,000 for which the journal is used, on a disk with these rates.
    fn journaled_seconds(trials: &mut Trials, journal_rate: u64, segment_rate: u64) -> usize {
        let second = |_: &u32| {
            let uses_journal = trials.uses_journal();
            trials.record(
                if uses_journal { journal_rate } else { segment_rate },
                Duration::from_secs(1),
                Duration::ZERO,
            );
            uses_journal
        };
        (0..1_000).filter(second).count()
    }

    #[test]
    fn the_quicker_route_is_used_and_a_tie_goes_to_the_journal() {
        assert!(journaled_seconds(&mut Trials::default(), 250, 170) > 970);
        assert!(journaled_seconds(&mut Trials::default(), 100, 105) > 970);
        assert!(journaled_seconds(&mut Trials::default(), 62, 110) < 30);
    }

    #[test]
    fn a_journal_that_keeps_up_is_never_interrupted() {
        let mut trials = Trials::default();
        for _ in 0..1_000 {
            trials.record(62, Duration::from_secs(1), Duration::from_millis(200));
            assert!(trials.uses_journal());
        }
    }

    #[test]
    fn the_route_follows_a_change_of_the_load() {
        let mut trials = Trials::default();
        journaled_seconds(&mut trials, 62, 110);
        assert!(journaled_seconds(&mut trials, 62, 40) > 840);
    }
}
