//! [`History`]: samples of the traffic and of the lag of groups, in bounded rings in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BUCKET_BOUNDS, CollectMap as _, DurationCounts, Instant, Timestamp, TopicName};
use ottla_net::timer;
use ottla_protocol::ApiKey;
use ottla_protocol::report::{GroupReport, Rates, Sample};
use ottla_replica::Traffic;

use super::{Reports, lag, topics};

/// The time between two samples. They are taken at its multiples on the wall clock, so that those of all brokers add
/// up.
const INTERVAL_MS: i64 = 10_000;

/// The number of samples that are kept: three hours.
const SAMPLES_MAX: usize = 1080;

/// The most points in the curves of all groups together, at 24 bytes each, unless that leaves a group fewer than
/// [`POINTS_MIN`].
const POINTS_MAX: usize = 40_000;
const POINTS_MIN: usize = 4;

/// The lag is sampled less often for each of this many committed offsets, so that its cost stays the same.
const OFFSETS_PER_INTERVAL: usize = 10_000;

/// The time, the lag in records and the lag in milliseconds.
type LagPoint = (i64, i64, i64);

/// The recent past of a broker.
pub(super) struct History {
    samples: VecDeque<Sample>,
    /// The counters at the last sample, and at the one before.
    latest: Arc<Counters>,
    earlier: Arc<Counters>,
    groups: BTreeMap<String, VecDeque<LagPoint>>,
}

/// The counters of a broker at one time.
pub(super) struct Counters {
    at: Instant,
    total: Traffic,
    /// Only topics that have had traffic.
    by_topic: BTreeMap<TopicName, Traffic>,
    produce: DurationCounts,
}

/// Takes samples until the node stops.
pub async fn keep_history(reports: Arc<Reports>) {
    let mut intervals_to_skip = 0;
    loop {
        let pause_ms = INTERVAL_MS - reports.clock.wall().0.rem_euclid(INTERVAL_MS);
        timer::sleep(Duration::from_millis(pause_ms.unsigned_abs())).await;
        let at = Timestamp((reports.clock.wall().0 + INTERVAL_MS / 2) / INTERVAL_MS * INTERVAL_MS);
        let counters = Counters::read(&reports);
        reports.history.lock().add_sample(at, counters);
        if intervals_to_skip > 0 {
            intervals_to_skip -= 1;
            continue;
        }
        let lags = lag::of_all(&reports).await;
        intervals_to_skip = lags.offset_count / OFFSETS_PER_INTERVAL;
        reports.history.lock().add_lags(at, &lags.groups, lags.is_complete);
    }
}

impl History {
    pub(super) fn new(now: Instant) -> History {
        let (total, by_topic, produce) = Default::default();
        let start = Arc::new(Counters { at: now, total, by_topic, produce });
        History { samples: VecDeque::new(), latest: start.clone(), earlier: start, groups: BTreeMap::new() }
    }

    pub(super) fn samples(&self) -> Vec<Sample> {
        self.samples.iter().copied().collect()
    }

    pub(super) fn of_group(&self, group: &str) -> Vec<LagPoint> {
        self.groups.get(group).into_iter().flatten().copied().collect()
    }

    /// The counters from which current rates are measured. They are one to two intervals old.
    pub(super) fn baseline(&self) -> Arc<Counters> {
        self.earlier.clone()
    }

    fn add_sample(&mut self, at: Timestamp, counters: Counters) {
        // A timer may fire just before the wall clock gets there, and the clock may be set back.
        if self.samples.back().is_some_and(|last| last.at == at.0) {
            return;
        }
        self.samples.retain(|sample| sample.at < at.0);
        let durations = Vec::from_iter(
            counters.produce.counts.iter().zip(self.latest.produce.counts).map(|(now, then)| now - then),
        );
        let produce_ms = quantile_ms(&durations, 0.5).zip(quantile_ms(&durations, 0.99));
        let rates = rates(self.latest.total, counters.total, counters.at - self.latest.at);
        push_bounded(&mut self.samples, Sample { at: at.0, rates, produce_ms }, SAMPLES_MAX);
        self.earlier = std::mem::replace(&mut self.latest, Arc::new(counters));
    }

    /// Adds a point for each group whose lag has changed. If `groups` are all, the curves of the others are dropped.
    fn add_lags(&mut self, at: Timestamp, groups: &[GroupReport], are_all: bool) {
        if are_all {
            self.groups.retain(|name, _| groups.binary_search_by(|group| group.group.cmp(name)).is_ok());
        }
        let points_max = (POINTS_MAX / groups.len().max(1)).clamp(POINTS_MIN, SAMPLES_MAX);
        for group in groups {
            let Some(lag) = group.lag().filter(|lag| !lag.is_partial) else { continue };
            let records = lag.records;
            let age_ms = lag.age_ms.unwrap_or(0);
            let points = self.groups.entry(group.group.clone()).or_default();
            if points.back().is_none_or(|last| (last.1, last.2) != (records, age_ms)) {
                push_bounded(points, (at.0, records, age_ms), points_max);
            }
        }
    }
}

impl Counters {
    fn read(reports: &Reports) -> Counters {
        let replicas = reports.partitions.replicas();
        let all = replicas.all();
        let by_topic = topics::by_topic(&all).map(|it| (it[0].topic_partition().topic.clone(), topics::traffic(it)));
        Counters {
            at: reports.clock.now(),
            total: replicas.traffic(),
            by_topic: by_topic.filter(|(_, traffic)| *traffic != Traffic::default()).collect_map(),
            produce: reports.request_metrics.times.of(ApiKey::Produce),
        }
    }

    /// The rates of `topic` from these counters up to `traffic`.
    pub(super) fn rates_of(&self, topic: &TopicName, traffic: Traffic, now: Instant) -> Rates {
        rates(self.by_topic.get(topic).copied().unwrap_or_default(), traffic, now - self.at)
    }
}

fn push_bounded<T>(ring: &mut VecDeque<T>, item: T, len_max: usize) {
    ring.drain(..(ring.len() + 1).saturating_sub(len_max));
    ring.shrink_to(len_max);
    ring.push_back(item);
}

/// The counters of a topic fall when a replica leaves the broker, which reads as no traffic.
fn rates(from: Traffic, to: Traffic, elapsed: Duration) -> Rates {
    let rate = |from: u64, to: u64| to.saturating_sub(from) as f32 / elapsed.as_secs_f32().max(1.0);
    Rates {
        records_in: rate(from.appended_records, to.appended_records),
        bytes_in: rate(from.appended_bytes, to.appended_bytes),
        bytes_out: rate(from.read_bytes, to.read_bytes),
    }
}

/// Estimates a quantile from the `counts` of buckets, as Prometheus' `histogram_quantile` does; `None` if they are
/// empty.
fn quantile_ms(counts: &[u64], quantile: f32) -> Option<f32> {
    let mut rank = counts.iter().sum::<u64>() as f32 * quantile;
    let bound_ms = |bucket: usize| BUCKET_BOUNDS[bucket.min(BUCKET_BOUNDS.len() - 1)].as_secs_f32() * 1000.0;
    for (bucket, &count) in counts.iter().enumerate().filter(|(_, count)| **count > 0) {
        if rank <= count as f32 {
            let lower = bucket.checked_sub(1).map_or(0.0, bound_ms);
            return Some(lower + (bound_ms(bucket) - lower) * rank / count as f32);
        }
        rank -= count as f32;
    }
    None
}

#[cfg(test)]
mod tests {
    use ottla_protocol::report::{Lag, TopicLag};

    use super::*;

    fn counters(seconds: u64, appended_records: u64) -> Counters {
        let at = Instant::default() + Duration::from_secs(seconds);
        let total = Traffic { appended_records, ..Traffic::default() };
        Counters { at, total, by_topic: BTreeMap::new(), produce: DurationCounts::default() }
    }

    fn group(name: impl ToString, records: i64) -> GroupReport {
        let lag = TopicLag { lag: Lag { records, ..Lag::default() }, ..TopicLag::default() };
        GroupReport { group: name.to_string(), topics: vec![lag], ..GroupReport::default() }
    }

    #[test]
    fn the_ring_keeps_three_hours_of_rates() {
        let mut history = History::new(Instant::default());
        for tick in 1..=2000 {
            history.add_sample(Timestamp(tick * 10_000), counters(tick as u64 * 10, tick as u64 * 70));
            history.add_sample(Timestamp(tick * 10_000), counters(tick as u64 * 10, tick as u64 * 70));
        }
        let samples = history.samples();
        assert_eq!((samples.len(), samples[0].at), (SAMPLES_MAX, 9_210_000));
        assert!(samples.iter().all(|sample| sample.rates.records_in == 7.0 && sample.produce_ms.is_none()));
    }

    #[test]
    fn a_curve_has_only_changes_and_ends_with_its_group() {
        let mut history = History::new(Instant::default());
        for (at, records) in [(1, 0), (2, 0), (3, 5), (4, 5)] {
            history.add_lags(Timestamp(at), &[group("g", records)], true);
        }
        history.add_lags(Timestamp(5), &[], false);
        assert_eq!(history.of_group("g"), [(1, 0, 0), (3, 5, 0)]);
        history.add_lags(Timestamp(6), &[], true);
        assert_eq!(history.of_group("g"), []);
    }

    #[test]
    fn many_groups_share_the_points() {
        let mut history = History::new(Instant::default());
        for at in 0..30 {
            history.add_lags(Timestamp(at), &Vec::from_iter((1000..3000).map(|name| group(name, at))), true);
        }
        assert_eq!(history.groups.values().map(VecDeque::len).sum::<usize>(), POINTS_MAX);
    }

    #[test]
    fn quantiles_are_interpolated_within_their_bucket() {
        // 50 durations between 0.5 and 1 ms, and 50 between 1 and 2.5 ms.
        let counts = [0, 0, 0, 0, 50, 50];
        let micros = |quantile| (quantile_ms(&counts, quantile).unwrap() * 1000.0).round();
        assert_eq!([micros(0.25), micros(0.5), micros(0.99)], [750.0, 1000.0, 2470.0]);
    }
}
