//! [`ReadPacer`]: slows down consumers that read from disk while that stalls the syncs of the same log directory.
//!
//! A consumer with a backlog reads as fast as the disk allows. That fills the disk's queue, or uses up the quota of a
//! virtual disk, and acknowledgements wait behind it. The disk's limit is unknown, so the pacer searches for it as TCP
//! does: while syncs keep stalling, each halves the *share* of the time in which the consumers together may read, and
//! the share grows back slowly. A directory that syncs at its usual speed, however slow, or not at all, delays no read.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Instant};
use parking_lot::Mutex;

/// A sync has stalled if it took this many times as long as usual, and [`STALL_MIN`] more.
const STALL_FACTOR: u32 = 3;
const STALL_MIN: Duration = Duration::from_millis(10);

/// The stalls that are ignored at the start of a series, which ends after [`SERIES_GAP`] without one. A saturated disk
/// stalls again and again, while any disk does now and then.
const STALLS_IGNORED: usize = 3;
const SERIES_GAP: Duration = Duration::from_secs(1);

/// The share that readers keep whatever the syncs take: they may not be the cause.
const SHARE_MIN: f64 = 0.25;

/// The growth of the share per second. Each probe of the limit costs stalls, so it must be rare.
const SHARE_GROWTH: f64 = 0.02;

/// The longest pause, well below the timeouts of clients.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The time after which readers or writers count as gone.
const IDLE: Duration = Duration::from_millis(200);

/// The pacer of one log directory.
#[derive(Debug)]
pub struct ReadPacer {
    clock: Arc<dyn Clock>,
    pace: Mutex<Pace>,
}

impl ReadPacer {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Arc<ReadPacer> {
        Arc::new(ReadPacer { clock, pace: Mutex::default() })
    }

    /// Records a sync that has just ended.
    pub(crate) fn on_sync(&self, began_at: Instant) {
        self.pace.lock().on_sync(began_at..self.clock.now());
    }

    /// True if reads are followed by pauses now.
    pub fn is_pacing(&self) -> bool {
        self.pace.lock().share_in_force(self.clock.now()) < 1.0
    }

    /// Runs `read`, which waits for the disk. Returns its result, and the time for which the reader should then pause.
    pub fn measure<T>(&self, read: impl FnOnce() -> T) -> (T, Duration) {
        let began_at = self.clock.now();
        let result = read();
        (result, self.pace.lock().on_read(began_at..self.clock.now()))
    }
}

#[derive(Debug, Default)]
struct Pace {
    /// An estimate of the median duration of a sync that readers do not disturb.
    usual_sync: Option<Duration>,
    stalls_in_series: usize,
    last_stall_end: Instant,
    /// The time of the last halving, and the share that it left.
    last_cut: Option<(Instant, f64)>,
    has_writers_until: Instant,
    has_readers_until: Instant,
    last_read_end: Instant,
    /// The end of the pause that the reads so far have earned.
    resume_at: Instant,
}

impl Pace {
    fn on_sync(&mut self, sync: Range<Instant>) {
        let took = sync.end - sync.start;
        let usual = self.usual_sync.unwrap_or(took);
        let has_readers = sync.start < self.has_readers_until;
        if has_readers && took > usual * STALL_FACTOR + STALL_MIN {
            self.on_stall(&sync);
        }
        // Syncs that stay slow at the least share are slow for another reason, and become the usual ones.
        let may_rise = !has_readers || self.share(sync.end) <= SHARE_MIN;
        let step = usual / 16 + Duration::from_micros(1);
        self.usual_sync = Some(took.clamp(usual.saturating_sub(step), if may_rise { usual + step } else { usual }));
        self.has_writers_until = sync.end + took + IDLE;
    }

    fn on_stall(&mut self, sync: &Range<Instant>) {
        if sync.start - self.last_stall_end > SERIES_GAP {
            self.stalls_in_series = 0;
        }
        self.stalls_in_series += 1;
        self.last_stall_end = sync.end;
        if self.stalls_in_series > STALLS_IGNORED {
            self.last_cut = Some((sync.end, (self.share(sync.end) / 2.0).max(SHARE_MIN)));
        }
    }

    fn on_read(&mut self, read: Range<Instant>) -> Duration {
        // Time in which several reads were under way counts once.
        let start = read.start.max(self.last_read_end);
        let share = self.share_in_force(read.end);
        self.resume_at = if share < 1.0 {
            (self.resume_at.max(start) + (read.end - start).div_f64(share)).min(read.end + PAUSE_MAX)
        } else {
            read.end
        };
        self.last_read_end = read.end;
        self.has_readers_until = self.resume_at + IDLE;
        self.resume_at - read.end
    }

    fn share(&self, now: Instant) -> f64 {
        self.last_cut.map_or(1.0, |(at, share)| (share + SHARE_GROWTH * (now - at).as_secs_f64()).min(1.0))
    }

    fn share_in_force(&self, now: Instant) -> f64 {
        if now < self.has_writers_until { self.share(now) } else { 1.0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A directory whose syncs and reads follow one another. Times are in milliseconds.
    #[derive(Default)]
    struct Directory {
        pace: Pace,
        now: Instant,
    }

    impl Directory {
        /// A directory with syncs of 1 ms, of which a reader has just stalled `stalls` more than are ignored.
        fn stalled(stalls: usize) -> Directory {
            let mut directory = Directory::default();
            directory.sync(1);
            directory.read(10);
            directory.rounds(STALLS_IGNORED + stalls, 100);
            directory
        }

        fn pass(&mut self, millis: u64) -> Range<Instant> {
            let start = self.now;
            self.now = start + Duration::from_millis(millis);
            start..self.now
        }

        fn sync(&mut self, millis: u64) {
            let sync = self.pass(millis);
            self.pace.on_sync(sync);
        }

        /// Reads and pauses. Returns the pause, rounded up.
        fn read(&mut self, millis: u64) -> u128 {
            let read = self.pass(millis);
            let pause = self.pace.on_read(read);
            self.now = self.now + pause;
            pause.as_micros().div_ceil(1000)
        }

        /// Alternates syncs with reads of 10 ms. Returns the pauses.
        fn rounds(&mut self, count: usize, sync_millis: u64) -> Vec<u128> {
            let round = |_| {
                self.sync(sync_millis);
                self.read(10)
            };
            (0..count).map(round).collect()
        }
    }

    #[test]
    fn stalls_halve_the_share_down_to_a_quarter_and_it_grows_back() {
        let mut directory = Directory::stalled(0);
        assert_eq!(directory.rounds(2, 8), [0, 0]);
        assert_eq!(directory.rounds(4, 100), [10, 30, 30, 30]);
        let pauses = directory.rounds(3000, 1);
        assert!(pauses.iter().rev().is_sorted());
        assert_eq!(pauses.last(), Some(&0));
    }

    #[test]
    fn a_disk_that_is_always_slow_delays_no_read() {
        let mut directory = Directory::default();
        for millis in [500, 400, 900, 500] {
            assert_eq!(directory.rounds(50, millis), [0; 50]);
        }
    }

    #[test]
    fn occasional_stalls_delay_no_read() {
        let mut directory = Directory::default();
        for _ in 0..10 {
            assert_eq!(directory.rounds(150, 1), [0; 150]);
            assert_eq!(directory.rounds(2, 100), [0; 2]);
        }
    }

    #[test]
    fn pacing_ends_if_it_does_not_help() {
        assert_eq!(Directory::stalled(0).rounds(200, 500).last(), Some(&0));
    }

    #[test]
    fn a_stall_without_readers_delays_no_later_read() {
        let mut directory = Directory::stalled(0);
        directory.pass(500);
        assert_eq!(directory.rounds(1, 100), [0]);
    }

    #[test]
    fn pacing_ends_with_the_writes() {
        let mut directory = Directory::stalled(3);
        directory.pass(300);
        assert_eq!(directory.read(10), 0);
    }

    #[test]
    fn concurrent_readers_share_one_pause() {
        let mut directory = Directory::stalled(1);
        let read = directory.pass(10);
        let pause = directory.pace.on_read(read.clone());
        assert!(!pause.is_zero());
        assert_eq!(directory.pace.on_read(read), pause);
    }

    #[test]
    fn a_pause_is_bounded() {
        let mut directory = Directory::stalled(3);
        directory.sync(5000);
        assert_eq!(directory.read(5000), PAUSE_MAX.as_millis());
    }
}
