//! [`ClusterClock`]: this node's wall clock, compared with those of other brokers. A clock that is days ahead would delete every record,
//! and one that is days behind would stamp new records as expired.
//!
//! Brokers report their time in the response to DescribeCluster. Each reading is carried forward by the boot time, so that a jump of the
//! local wall clock shows at once, and a sleep does not. `clock_jumps.rs` decides how much of the resulting time counts for deletion.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, Clock, ClockDoubt, Instant, Lane, Now, PendingJump, Timestamp};
use ottla_broker::PublishedImage;
use ottla_metadata::Image;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{Client, ClientOptions, TaskScope, offload, timer};
use ottla_protocol::BrokerClock;
use ottla_protocol::messages::{DescribeClusterRequest, StrBytes};
use ottla_settings::LiveSettings;
use ottla_storage::{LogDirectory, ReplaceError};
use parking_lot::Mutex;

use super::clock_jumps::{self, ClockJumps, DOWNTIME_MAX, origin_of};
use super::stored_jumps;
use crate::lifecycle::NodeContext;
use crate::logs::{DirectoryLogs, Storage};
use crate::replication::ReplicationService;

/// The largest difference between two clocks that agree, in milliseconds.
const DIFFERENCE_MAX_MS: u64 = 60_000;

/// The largest step of the own clock that needs no new comparison, in milliseconds.
const STEP_MAX_MS: u64 = 1000;

/// The most brokers whose clocks are read.
const BROKERS_MAX: usize = 6;

/// The interval between two comparisons, and the same while the clocks differ or a broker does not respond.
const INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The timeout for connecting, and again for the response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The time for which readings stay valid if no broker responds. Afterwards the node trusts its own clock.
const READING_AGE_MAX: Duration = Duration::from_secs(60 * 60);

/// The most that a record may be dated ahead, and still show when the node was active, in milliseconds.
const DATED_AHEAD_MAX_MS: i64 = 3_600_000;

/// The time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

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
    pub(super) clock_lead: Duration,
}

/// The wall time of another broker at a boot time of this node.
#[derive(Clone, Copy, Debug)]
struct Reading {
    wall: Timestamp,
    at: Instant,
}

/// The task that reads the clocks of other brokers.
pub(crate) struct ClockMonitor {
    clock: Arc<ClusterClock>,
    broker_id: BrokerId,
    published: PublishedImage,
    /// The name of the inter-broker listener; `None` on a controller-only node.
    listener: Option<String>,
    transport: Arc<dyn Transport>,
    scope: TaskScope,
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

    /// Compares the clock with the traces from before the restart, before the node writes any records by this clock.
    pub(crate) async fn compare_with_logs(context: &NodeContext, storage: &Storage) {
        let clock = &context.cluster_clock;
        let logs = storage.logs.clone();
        let wall = clock.own.wall();

        let read = move || {
            let stored = logs.all().iter().map(|logs| stored_jumps::read(logs.directory())).max_by_key(Vec::len);
            (last_active_at(logs.all(), wall), stored.unwrap_or_default())
        };
        let (active_at, stored) = offload(&*context.environment.workers, Lane::Background, read).await;

        let now = clock_jumps::read(&*clock.own);
        let mut jumps = clock.jumps.lock();
        stored.into_iter().for_each(|jump| jumps.restore(jump, now));
        if let Some(active_at) = active_at {
            jumps.on_started(active_at, now);
        }
    }

    /// Stores the jumps that do not count yet, unless `directory` has them as of `revision`. Returns their revision.
    /// Blocks.
    pub(super) fn store_jumps(&self, directory: &LogDirectory, revision: u64) -> Result<u64, ReplaceError> {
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
    fn times(&self) -> Option<Vec<Timestamp>> {
        let readings = self.readings.lock();
        let now = clock_jumps::read(&*self.own);
        let others = readings.as_ref()?.iter().filter_map(|reading| {
            let age = Some(now.monotonic.since(reading.at)).filter(|age| *age <= READING_AGE_MAX)?;
            Some(Timestamp(reading.wall.0.saturating_add(age.as_millis() as i64)))
        });
        Some([now.wall].into_iter().chain(others).collect())
    }

    /// Stores the result of a comparison. If no broker has responded, the previous readings stay.
    fn update(&self, new: Vec<Reading>) {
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

/// The last time at which the node is known to have run, or any that is recent. Blocks.
fn last_active_at(logs: &[Arc<DirectoryLogs>], now: Timestamp) -> Option<Timestamp> {
    let recent_from = Timestamp(now.0.saturating_sub(DOWNTIME_MAX.as_millis() as i64));
    let recent = recent_from..Timestamp(now.0.saturating_add(DATED_AHEAD_MAX_MS));

    // An idle node has no recent record, and the files of a directory cost less to check than its logs.
    let of_directories = logs.iter().filter_map(|logs| logs.directory().last_active_at());
    let of_directories = of_directories.filter(|time| *time < recent.end).max();
    if of_directories >= Some(recent.start) {
        return of_directories;
    }
    logs.iter().filter_map(|logs| logs.newest_timestamp(&recent)).chain(of_directories).max()
}

fn has_majority(time: Timestamp, times: &[Timestamp]) -> bool {
    2 * times.iter().filter(|other| other.0.abs_diff(time.0) <= DIFFERENCE_MAX_MS).count() > times.len()
}

impl ClockMonitor {
    /// Compares the clocks from now on, and warns if they differ.
    pub(crate) fn start(context: &NodeContext, replication: &ReplicationService, published: &PublishedImage) {
        let settings = &context.settings;
        let listener = settings.inter_broker_listener().filter(|_| settings.node.process_roles.broker);
        let monitor = ClockMonitor {
            clock: context.cluster_clock.clone(),
            broker_id: context.node_id,
            published: published.clone(),
            listener: listener.map(|own| own.listener.clone()),
            transport: replication.transport.clone(),
            scope: replication.scope.clone(),
        };
        let stopping = replication.scope.stopping();
        replication.scope.spawn(async move {
            tokio::select! {
                biased;
                () = stopping => (),
                () = monitor.run() => (),
            }
        });
    }

    async fn run(mut self) {
        let mut warned_at: Option<timer::Instant> = None;
        loop {
            let others = self.others(&self.published.get());
            let readings: Vec<_> =
                join_all(others.iter().map(|other| self.read_clock(other))).await.into_iter().flatten().collect();
            let has_responses = readings.len() == others.len();
            self.clock.update(readings);
            // This warns of a jump before any deletion is due.
            self.clock.pending_jump();
            let is_trusted = self.clock.is_own_trusted();
            if is_trusted && warned_at.take().is_some() {
                tracing::info!("clock skew resolved; resumed time-based retention and compaction");
            } else if !is_trusted && warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                warned_at = Some(timer::now());
                self.warn();
            }

            let interval = if is_trusted && has_responses { INTERVAL } else { RETRY_INTERVAL };
            tokio::select! {
                biased;
                is_running = self.wait_for_other_brokers(&others) => if !is_running {
                    return;
                },
                () = timer::sleep(interval), if !others.is_empty() => (),
            }
        }
    }

    /// Waits for a broker that is not among the `known` ones, and may make a majority. Returns false if the node stops.
    async fn wait_for_other_brokers(&mut self, known: &[Endpoint]) -> bool {
        while self.others(&self.published.get()).iter().all(|other| known.contains(other)) {
            if !self.published.changed().await {
                return false;
            }
        }
        true
    }

    fn warn(&self) {
        let times = self.clock.times().unwrap_or_default();
        let seconds_ahead_of_others: Vec<_> =
            times.iter().skip(1).map(|other| times[0].0.saturating_sub(other.0) / 1000).collect();
        tracing::warn!(
            code = "clock-skew",
            ?seconds_ahead_of_others,
            "clock skew detected; suspended time-based retention and compaction: synchronize the clocks (`ottla cluster describe` \
             compares them)"
        );
    }

    fn others(&self, image: &Image) -> Vec<Endpoint> {
        let others = image.brokers.unfenced().filter(|broker| broker.broker_id != self.broker_id);
        let listeners = others.filter_map(|broker| broker.listener(self.listener.as_ref()?));
        listeners.take(BROKERS_MAX).map(|listener| Endpoint::new(&listener.host, listener.port)).collect()
    }

    async fn read_clock(&self, endpoint: &Endpoint) -> Option<Reading> {
        let client_id = StrBytes::from_string(format!("broker-{}-clock", self.broker_id));
        let options = ClientOptions { client_id, ..ClientOptions::default() };
        let client = Client::connect(&*self.transport, endpoint, options, TIMEOUT, &self.scope).await.ok()?;

        let sent_at = self.clock.boot_time();
        let response = client.call(0, &DescribeClusterRequest::default(), TIMEOUT).await.ok()?;
        let BrokerClock(wall) = BrokerClock::of(&response)?;
        let at = self.clock.boot_time();

        // The timeout does not count a sleep, and a response from before one is outdated.
        (at - sent_at <= TIMEOUT).then_some(Reading { wall, at })
    }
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
