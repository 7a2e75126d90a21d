//! [`Pace`]: spreads the beginning of a round over time.
//!
//! At full speed, all brokers would spend the same second of each minute on reading and uploading, and clients would wait for cores.

use std::time::Duration;

use ottla_net::timer::Instant;

const BYTES_PER_SECOND: f64 = (16 << 20) as f64;

/// The share of the interval after which a round continues at full speed, so that no load is too high for it.
const INTERVAL_DIVISOR: u32 = 8;

pub(super) struct Pace {
    began_at: Instant,
    duration: Duration,
    bytes: u64,
}

impl Pace {
    /// The pace of a round that begins `now`. An `interval` of zero delays nothing.
    pub(super) fn new(interval: Duration, now: Instant) -> Pace {
        Pace { began_at: now, duration: interval / INTERVAL_DIVISOR, bytes: 0 }
    }

    pub(super) fn on_read(&mut self, bytes: u64) {
        self.bytes += bytes;
    }

    /// The time before which nothing more is read.
    pub(super) fn next_read_at(&self) -> Instant {
        self.began_at + Duration::from_secs_f64(self.bytes as f64 / BYTES_PER_SECOND).min(self.duration)
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::timer;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_round_is_delayed_by_its_bytes_and_by_an_eighth_of_the_interval_at_most() {
        for (interval, mebibytes, delay) in [(80, 0, 0), (80, 48, 3), (80, 4000, 10), (0, 48, 0)] {
            let mut pace = Pace::new(Duration::from_secs(interval), timer::now());
            pace.on_read(mebibytes << 20);
            assert_eq!(pace.next_read_at(), timer::now() + Duration::from_secs(delay));
        }
    }
}
