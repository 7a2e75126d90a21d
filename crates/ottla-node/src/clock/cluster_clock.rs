//! [`ClusterClock`]: this node's wall clock, compared with those of other brokers. A clock that is days ahead would delete every record,
//! and one that is days behind would stamp new records as expired.
//!
//! Brokers report their time in the response to DescribeCluster. Each reading is carried forward by the boot time, so that a jump of the
//! local wall clock shows at once, and a sleep does not. `clock_jumps.rs` decides how much of the resulting time counts for deletion.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_base::{Clock, ClockDoubt, Instant, Now, PendingJump, Timestamp};
use ottla_settings::LiveSettings;
use ottla_storage::{LogDirectory, ReplaceError};
use parking_lot::Mutex;

use super::clock_jumps::{self, ClockJumps, StoredJump, origin_of};
use super::stored_jumps;

/// The largest difference between two clocks that agree, in milliseconds.
const DIFFERENCE_MAX_MS: u64 = 60_000;

/// The largest step of the own clock that needs no new comparison, in milliseconds.
const STEP_MAX_MS: u64 = 1000;

/// The time for which readings stay valid if no broker responds. Afterwards the node trusts its own clock.
const READING_AGE_MAX: Duration = Duration::from_secs(60 * 60);

/// The clock for timestamps and expiry. Its wall time is the node's own, unless a majority of the clocks agree on another one.
#[derive(Debug)]
pub(crate) struct ClusterClock {
    own: Arc<dyn Clock>,
    settings: LiveSettings,
    /// `None` until the first comparison.
    readings: Mutex<Option<Vec<Reading>>>,
    /// The own wall time minus the monotonic time, when the readings last let it count. It spares Produce the lock.
    accepted_origin: AtomicI64,
    /// The bounds of the [`origin_of`] every time that this clock or the own one has shown.
    origin_min: AtomicI64,
    origin_max: AtomicI64,
    jumps: Mutex<ClockJumps>,
}

/// The time by which records are deleted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpiryTime {
    /// The wall time without `clock_lead`.
    pub(crate) now: Timestamp,
    /// See [`PendingJump::lead`].
    pub(crate) clock_lead: Duration,
}

/// The wall time of another broker at a boot time of this node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) wall: Timestamp,
    pub(crate) at: Instant,
}

impl ClusterClock {
    pub(crate) fn new(own: Arc<dyn Clock>, settings: LiveSettings) -> Arc<ClusterClock> {
        let now = clock_jumps::read(&*own);
        Arc::new(ClusterClock {
            own,
            settings,
            readings: Mutex::default(),
            accepted_origin: AtomicI64::new(i64::MIN),
            origin_min: AtomicI64::new(origin_of(now)),
            origin_max: AtomicI64::new(origin_of(now)),
            jumps: Mutex::new(ClockJumps::new(now)),
        })
    }

    /// Takes over the jumps that the last run has `stored`, and the last time at which it is known to have been active.
    pub(crate) fn on_started(&self, stored: Vec<StoredJump>, active_at: Option<Timestamp>) {
        let now = clock_jumps::read(&*self.own);
        let mut jumps = self.jumps.lock();
        stored.into_iter().for_each(|jump| jumps.restore(jump, now));
        if let Some(active_at) = active_at {
            jumps.on_started(active_at, now);
        }
    }

    /// Stores the jumps that do not count yet, unless `directory` has them as of `revision`. Returns their revision.
    /// Blocks.
    pub(crate) fn store_jumps(&self, directory: &LogDirectory, revision: u64) -> Result<u64, ReplaceError> {
        self.pending_jump();
        let jumps = self.jumps.lock();
        let (stored, current) = (jumps.stored(self.boot_time()), jumps.revision());
        drop(jumps);

        if current != revision {
            stored_jumps::write(directory, &stored)?;
        }
        Ok(current)
    }

    /// The time by which records are deleted, if [`ClusterClock::is_own_trusted`].
    pub(crate) fn expiry_time(&self) -> ExpiryTime {
        // In this order, a jump between the two readings makes the time earlier.
        let wall = self.wall();
        let clock_lead = self.pending_jump().unwrap_or_default().lead;
        ExpiryTime { now: Timestamp(wall.0.saturating_sub(clock_lead.as_millis() as i64)), clock_lead }
    }

    /// True if the node may delete by its own clock: most of the known clocks agree with it.
    pub(crate) fn is_own_trusted(&self) -> bool {
        self.times().is_some_and(|times| has_majority(times[0], &times))
    }

    /// The time on each known clock, the own one first; `None` before the first comparison.
    pub(crate) fn times(&self) -> Option<Vec<Timestamp>> {
        let readings = self.readings.lock();
        let now = clock_jumps::read(&*self.own);
        let others = readings.as_ref()?.iter().filter_map(|reading| {
            let age = Some(now.monotonic.since(reading.at)).filter(|age| *age <= READING_AGE_MAX)?;
            Some(Timestamp(reading.wall.0.saturating_add(age.as_millis() as i64)))
        });
        Some([now.wall].into_iter().chain(others).collect())
    }

    /// Stores the result of a comparison. If no broker has responded, the previous readings stay.
    pub(crate) fn update(&self, new: Vec<Reading>) {
        let mut readings = self.readings.lock();
        if readings.is_none() || !new.is_empty() {
            *readings = Some(new);
        }
        self.accepted_origin.store(i64::MIN, Ordering::Relaxed);
    }

    fn note_as_possible(&self, wall: Timestamp) {
        let origin = origin_of(Now { monotonic: self.boot_time(), wall });
        self.origin_min.fetch_min(origin, Ordering::Relaxed);
        self.origin_max.fetch_max(origin, Ordering::Relaxed);
    }
}

impl Clock for ClusterClock {
    fn now(&self) -> Instant {
        self.own.now()
    }

    fn boot_time(&self) -> Instant {
        self.own.boot_time()
    }

    fn wall(&self) -> Timestamp {
        let own = self.own.wall();
        let origin = own.0.saturating_sub(self.own.now().0.as_millis() as i64);
        if origin.abs_diff(self.accepted_origin.load(Ordering::Relaxed)) <= STEP_MAX_MS {
            return own;
        }

        self.note_as_possible(own);
        let times = self.times().unwrap_or_default();
        if let Some(other @ 1..) = times.iter().position(|time| has_majority(*time, &times)) {
            self.note_as_possible(times[other]);
            return times[other];
        }
        self.accepted_origin.store(origin, Ordering::Relaxed);
        own
    }

    fn pending_jump(&self) -> Option<PendingJump> {
        let times = self.times().filter(|times| times.len() > 1).unwrap_or_default();
        let resumed_at = Timestamp(self.settings.get().storage.deletion_resumed_at);
        let mut jumps = self.jumps.lock();
        let now = clock_jumps::read(self);

        if times.iter().any(|time| has_majority(*time, &times)) {
            jumps.on_majority(now);
        }
        if resumed_at != Timestamp::NONE {
            jumps.on_resumed(resumed_at, now);
        }
        jumps.pending(now)
    }

    fn doubt(&self) -> ClockDoubt {
        let origin_min = self.origin_min.load(Ordering::Relaxed);
        let origin_max = self.origin_max.load(Ordering::Relaxed);
        if origin_min.abs_diff(origin_max) <= STEP_MAX_MS {
            return ClockDoubt::NONE;
        }

        let origin = origin_of(clock_jumps::read(self));
        ClockDoubt { ahead_ms: origin.abs_diff(origin_min), behind_ms: origin.abs_diff(origin_max) }
    }
}

fn has_majority(time: Timestamp, times: &[Timestamp]) -> bool {
    2 * times.iter().filter(|other| other.0.abs_diff(time.0) <= DIFFERENCE_MAX_MS).count() > times.len()
}

#[cfg(test)]
mod tests {
    use ottla_base::testing::HandClock;

    use super::*;

    const DAY_MS: i64 = 86_400_000;

    /// A clock whose machine sleeps, and whose wall time jumps.
    #[derive(Debug, Default)]
    struct Machine {
        awake: HandClock,
        asleep: HandClock,
        skew_ms: AtomicI64,
    }

    impl Clock for Machine {
        fn now(&self) -> Instant {
            self.awake.now()
        }

        fn boot_time(&self) -> Instant {
            self.awake.now() + self.asleep.now().0
        }

        fn wall(&self) -> Timestamp {
            Timestamp(self.boot_time().0.as_millis() as i64 + self.skew_ms.load(Ordering::Relaxed))
        }
    }

    /// A clock at time 0, after other brokers have reported these times.
    fn compared_with(others: &[i64]) -> (Arc<Machine>, Arc<ClusterClock>) {
        let own = Arc::new(Machine::default());
        let loaded = ottla_settings::load(None, &[]).unwrap();
        let settings = LiveSettings::new(Arc::new(loaded.broker), Arc::new(loaded.layers));
        let clock = ClusterClock::new(own.clone(), settings);
        assert!(!clock.is_own_trusted(), "nobody has been asked");
        clock.update(others.iter().map(|wall| Reading { wall: Timestamp(*wall), at: own.now() }).collect());
        (own, clock)
    }

    #[test]
    fn the_own_clock_counts_if_most_clocks_agree_with_it() {
        let check = |others: &[i64], is_trusted: bool, wall: i64| {
            let (_, clock) = compared_with(others);
            assert_eq!((clock.is_own_trusted(), clock.wall()), (is_trusted, Timestamp(wall)), "{others:?}");
        };
        check(&[], true, 0);
        check(&[-60_000], true, 0);
        check(&[DAY_MS, 500], true, 0);
        check(&[-DAY_MS], false, 0);
        check(&[-DAY_MS, DAY_MS], false, 0);
        check(&[-DAY_MS, 500 - DAY_MS], false, -DAY_MS);
        check(&[0, DAY_MS, DAY_MS], false, 0);
    }

    #[test]
    fn new_readings_overrule_a_clock_that_was_accepted() {
        let (own, clock) = compared_with(&[0, 0]);
        assert_eq!(clock.wall(), Timestamp(0));
        clock.update(vec![Reading { wall: Timestamp(DAY_MS), at: own.now() }; 2]);
        assert_eq!(clock.wall(), Timestamp(DAY_MS));
    }

    #[test]
    fn downtime_counts_at_once_only_if_other_clocks_confirm_it() {
        for (others, expiry_time) in [(&[][..], -4 * DAY_MS), (&[DAY_MS], -4 * DAY_MS), (&[0], 0)] {
            let (own, clock) = compared_with(others);
            clock.jumps.lock().on_started(Timestamp(-4 * DAY_MS), Now::of(&*own));
            assert_eq!(clock.expiry_time().now, Timestamp(expiry_time), "{others:?}");
        }
    }

    #[test]
    fn a_jump_of_most_clocks_together_does_not_count_at_once() {
        let (own, clock) = compared_with(&[0, 0]);
        assert_eq!(clock.expiry_time().now, Timestamp(0));

        clock.update(vec![Reading { wall: Timestamp(DAY_MS), at: own.now() }; 2]);
        assert_eq!((clock.wall(), clock.expiry_time().now), (Timestamp(DAY_MS), Timestamp(0)));
    }

    #[test]
    fn a_sleep_counts_at_once() {
        for (others, minutes) in [(&[][..], 840), (&[0, 0], 840), (&[0, 0], 30)] {
            let (own, clock) = compared_with(others);
            assert_eq!(clock.expiry_time().now, Timestamp(0));

            own.asleep.advance(Duration::from_secs(60 * minutes));
            assert!(clock.is_own_trusted());
            assert_eq!(clock.expiry_time().now, own.wall());
            assert_eq!(clock.doubt(), ClockDoubt::NONE);
        }
    }

    #[test]
    fn the_times_before_and_after_a_jump_are_both_possible() {
        let check = |others: &[i64], skew_ms: i64, ahead_ms: i64, behind_ms: i64| {
            let (own, clock) = compared_with(others);
            own.skew_ms.store(skew_ms, Ordering::Relaxed);
            clock.wall();
            let expected = ClockDoubt { ahead_ms: ahead_ms as u64, behind_ms: behind_ms as u64 };
            assert_eq!(clock.doubt(), expected, "{others:?}, {skew_ms}");
        };
        check(&[], DAY_MS, DAY_MS, 0);
        check(&[], -DAY_MS, 0, DAY_MS);
        // The others may have jumped too since they were read.
        check(&[0, 0], DAY_MS, 0, DAY_MS);
    }

    #[test]
    fn readings_count_for_an_hour_if_no_broker_responds() {
        let (own, clock) = compared_with(&[DAY_MS, DAY_MS]);
        own.awake.advance(READING_AGE_MAX);
        clock.update(Vec::new());
        assert_eq!((clock.is_own_trusted(), clock.wall().0), (false, own.wall().0 + DAY_MS));
        own.awake.advance(Duration::from_secs(1));
        assert_eq!((clock.is_own_trusted(), clock.wall()), (true, own.wall()));
    }
}
