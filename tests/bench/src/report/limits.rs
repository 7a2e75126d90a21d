//! The limits that Ottla is held to, and their verdicts.

use self::Bound::{AboveCase, Absolute, OfCase, OfMetric, Times};
use super::results::{Results, Row};
use super::tables;
use crate::cases;
use crate::metric::Metric::{self, *};
use crate::metric::number;
use crate::subject::Subject::{self, Baseline, Floor, Kafka, MirrorMaker, Ottla, Redis};

const PEAK: &[Bound] = &[Times(1.0, Kafka), Times(0.85, Floor)];
/// The client that compresses is the bound of the rate.
const COMPRESSED: &[Bound] = &[Times(0.6, Kafka)];
const SUSTAINED: &[Bound] = &[Absolute(25.0), Times(1.5, Floor)];
const NEW_NODE: &[Bound] = &[Times(1.5, Kafka), Times(1.5, Floor)];

/// A case, a metric, and the bounds of which Ottla must meet one.
const LIMITS: &[(&str, Metric, &[Bound])] = &[
    ("peak-1x10", RecordsPerS, &[Times(1.15, Kafka)]),
    ("peak-1x1000", RecordsPerS, &[Times(1.15, Kafka)]),
    ("peak-xfs", RecordsPerS, &[Times(1.0, Kafka)]),
    ("long-life", BeyondProbeMs, &[Absolute(50.0)]),
    ("rolls", RollRatio, &[Absolute(1.3)]),
    ("lone-3-defaults", P99Ms, &[OfMetric(2.0, P50Ms)]),
    ("flood-1x10", RecordsPerS, &[Times(1.05, Kafka)]),
    ("flood-1x1000", RecordsPerS, &[Times(1.0, Kafka)]),
    ("full-1x1000", RecordsPerS, &[Times(1.0, Kafka)]),
    ("lz4-java-1x10", CpuUsPerRecord, COMPRESSED),
    ("lz4-rdkafka-1x10", CpuUsPerRecord, COMPRESSED),
    ("zstd-java-1x10", CpuUsPerRecord, COMPRESSED),
    ("zstd-rdkafka-1x10", CpuUsPerRecord, COMPRESSED),
    ("lz4-java-1x1000", CpuUsPerRecord, COMPRESSED),
    ("lz4-rdkafka-1x1000", CpuUsPerRecord, COMPRESSED),
    ("zstd-java-1x1000", CpuUsPerRecord, COMPRESSED),
    ("zstd-rdkafka-1x1000", CpuUsPerRecord, COMPRESSED),
    ("bulk-1-defaults", MbPerS, PEAK),
    ("bulk-3-defaults", MbPerS, PEAK),
    ("sustained-3x10", Cores, &[Times(0.4, Kafka)]),
    ("sustained-3x10", P99Ms, SUSTAINED),
    ("sustained-3x100", P99Ms, SUSTAINED),
    ("sustained-3x1000", P99Ms, SUSTAINED),
    ("java-1x10", NewP99Ms, NEW_NODE),
    ("java-1x10", AfterBurstP99Ms, NEW_NODE),
    ("catch-up-disk", P99Ms, &[Times(1.0, Kafka)]),
    ("jobs-ordered", RecordsPerS, &[OfCase(0.7, "jobs-unordered")]),
    ("jobs-bullmq-10", RecordsPerS, &[Times(0.85, Redis)]),
    ("jobs-bullmq-100", RecordsPerS, &[Times(1.0, Redis)]),
    ("jobs-bullmq-failures", RecordsPerS, &[Times(1.0, Redis)]),
    ("jobs-celery", RecordsPerS, &[Times(1.0, Redis)]),
    ("jobs-celery-add", RecordsPerS, &[Times(1.0, Redis)]),
    ("jobs-celery-work", RecordsPerS, &[Times(1.0, Redis)]),
    ("jobs-crowd", ResidentMb, &[Absolute(200.0)]),
    ("jobs-schedules", Cores, &[Absolute(0.01)]),
    ("registry-validated", CpuRatio, &[Absolute(1.15)]),
    ("registry-look-up", CpuUsPerRequest, &[Absolute(50.0)]),
    ("registry-failover", FailoverMs, &[Absolute(2_000.0)]),
    ("mirror", MbPerS, &[Times(2.0, MirrorMaker)]),
    ("mirror", CpuSPerGb, &[Times(0.2, MirrorMaker)]),
    ("mirror-distant", MbPerS, &[Absolute(50.0)]),
    ("mirror-partitions", ResidentMb, &[AboveCase(100.0, "mirror-none")]),
    ("backup-on-1x100", P99Ms, &[OfCase(1.1, "backup-off-1x100")]),
    ("backup-on-1x100", Cores, &[OfCase(1.15, "backup-off-1x100")]),
    ("backup-on-1x100", ResidentMb, &[AboveCase(128.0, "backup-off-1x100")]),
    ("backup-on-1x1000", P99Ms, &[OfCase(1.1, "backup-off-1x1000")]),
    ("backup-on-1x1000", Cores, &[OfCase(1.15, "backup-off-1x1000")]),
    ("backup-on-1x1000", ResidentMb, &[AboveCase(128.0, "backup-off-1x1000")]),
    ("backup-on-3x100", P99Ms, &[OfCase(1.1, "backup-off-3x100")]),
    ("backup-on-3x100", Cores, &[OfCase(1.15, "backup-off-3x100")]),
    ("backup-on-3x100", ResidentMb, &[AboveCase(128.0, "backup-off-3x100")]),
    ("backup-on-1x1000", PutsPerMinute, &[Absolute(20.0)]),
    ("restore", DownloadRatio, &[Absolute(0.7)]),
    ("tiered-replay", MbPerS, &[Absolute(150.0), OfMetric(0.7, DownloadMbPerS)]),
    ("tiered-replay", FirstRecordMs, &[Absolute(500.0)]),
    ("tiered-replay", P99Ms, &[OfMetric(1.5, DiskReplayP99Ms)]),
    ("tiered-replay", CacheRatio, &[Absolute(1.0)]),
];

/// The share by which any figure of a case may be worse than the baseline's.
const REGRESSION_MAX: f64 = 0.05;

/// The least throughput, or the most of anything else.
#[derive(Debug, Clone, Copy)]
enum Bound {
    Absolute(f64),
    /// A multiple of another subject's figure in the same case.
    Times(f64, Subject),
    /// A multiple of Ottla's figure in the case before it: round by round, if they were measured together.
    OfCase(f64, &'static str),
    /// So much more than Ottla's figure in another case.
    AboveCase(f64, &'static str),
    /// A multiple of another of Ottla's figures in the same case.
    OfMetric(f64, Metric),
}

/// The other case of which the first such limit of `case` is a multiple, and the limit's metric.
pub(crate) fn reference(case: &str) -> Option<(&'static str, Metric)> {
    LIMITS.iter().find_map(|limit| match *limit {
        (name, metric, &[OfCase(_, other)]) if name == case => Some((other, metric)),
        _ => None,
    })
}

/// A line for each limit that can be judged: first those against the baseline, then the [`LIMITS`].
pub(super) fn verdicts(results: &Results) -> Vec<String> {
    let mut lines = Vec::new();
    for case in cases::all() {
        for metric in tables::layout(case.table).compared_metrics() {
            let factor = if metric.is_throughput() { 1.0 - REGRESSION_MAX } else { 1.0 + REGRESSION_MAX };
            lines.extend(verdict(results, &case.name, metric, &[Times(factor, Baseline)]));
        }
    }
    lines.extend(LIMITS.iter().filter_map(|(case, metric, bounds)| verdict(results, case, *metric, bounds)));
    lines
}

fn verdict(results: &Results, case: &str, metric: Metric, bounds: &[Bound]) -> Option<String> {
    let ottla = results.row(case, Ottla)?;
    let compared = |name: &str, other: &Row| {
        let remark = if other.run == ottla.run { "" } else { " (another run)" };
        Some((other.median(metric)?, format!("{name} {}{remark}", evidence(other, metric))))
    };
    let multiple = |factor: f64, name: &str, other: &Row| {
        compared(name, other).map(|(figure, text)| (factor * figure, format!("{factor} × {text}")))
    };
    let resolve = |bound: &Bound| match *bound {
        Absolute(limit) => Some((limit, number(limit))),
        Times(factor, subject) => multiple(factor, &subject.to_string(), results.row(case, subject)?),
        OfCase(factor, other) => match ottla.median(metric).zip(ottla.median(PairedRatio)) {
            Some((own, ratio)) if reference(case) == Some((other, metric)) => {
                Some((factor * own / ratio, format!("{factor} × {other} (paired rounds: {ratio} ×)")))
            }
            _ => multiple(factor, other, results.row(other, Ottla)?),
        },
        AboveCase(more, other) => compared(other, results.row(other, Ottla)?)
            .map(|(figure, text)| (more + figure, format!("{more} + {text}"))),
        OfMetric(factor, other) => {
            ottla.median(other).map(|it| (factor * it, format!("{factor} × {} ({})", number(it), other.title())))
        }
    };
    let (limits, texts): (Vec<f64>, Vec<String>) = bounds.iter().filter_map(resolve).unzip();
    if limits.is_empty() {
        return None;
    }
    let is_met = ottla.median(metric).is_some_and(|own| limits.iter().any(|limit| metric.deficit(own, *limit) <= 0.0));
    let word = if is_met { "met" } else { "MISSED" };
    Some(format!("{word:6} {case:18} {:21} {}; limit {}", metric.title(), evidence(ottla, metric), texts.join(" or ")))
}

fn evidence(row: &Row, metric: Metric) -> String {
    let figure = tables::figure(Some(row), metric);
    if row.rounds < 3 { format!("{figure} ({} of 3 rounds)", row.rounds) } else { figure }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::results::tests::measured;

    fn is_met(case: &str, metric: Metric, values: &[(Subject, f64)]) -> Option<bool> {
        verdicts(&measured(case, metric, values)).first().map(|line| line.starts_with("met"))
    }

    #[test]
    fn every_limit_names_a_case_and_its_subjects() {
        for (name, _, bounds) in LIMITS {
            let subjects = cases::named(name).unwrap().subjects();
            assert!(!bounds.iter().any(|bound| matches!(bound, Times(_, it) if !subjects.contains(it))), "{name}");
        }
    }

    #[test]
    fn one_measured_bound_must_be_met() {
        assert_eq!(is_met("bulk-1-defaults", MbPerS, &[(Ottla, 90.0)]), None);
        assert_eq!(is_met("bulk-1-defaults", MbPerS, &[(Ottla, 90.0), (Kafka, 100.0)]), Some(false));
        assert_eq!(is_met("bulk-1-defaults", MbPerS, &[(Ottla, 90.0), (Kafka, 100.0), (Floor, 100.0)]), Some(true));
    }

    #[test]
    fn bound_may_be_a_share_of_another_case() {
        let verdict = |ordered| {
            let mut results = measured("jobs-unordered", RecordsPerS, &[(Ottla, 100.0)]);
            results.put(Row::new(&cases::named("jobs-ordered").unwrap(), Ottla, 1, &[[(RecordsPerS, ordered)].into()]));
            verdicts(&results).remove(0)
        };
        assert!(verdict(71.0).starts_with("met"));
        assert!(verdict(69.0).starts_with("MISSED"));
    }

    #[test]
    fn paired_rounds_count_instead_of_the_medians() {
        let verdict = |ratio| {
            let mut results = measured("jobs-unordered", RecordsPerS, &[(Ottla, 100.0)]);
            let case = cases::named("jobs-ordered").unwrap();
            results.put(Row::new(&case, Ottla, 1, &[[(RecordsPerS, 40.0), (PairedRatio, ratio)].into()]));
            verdicts(&results).remove(0)
        };
        assert!(verdict(0.71).starts_with("met"));
        assert!(verdict(0.69).starts_with("MISSED"));
    }

    #[test]
    fn bound_may_be_a_margin_above_another_case() {
        let verdict = |megabytes| {
            let mut results = measured("mirror-none", ResidentMb, &[(Ottla, 200.0)]);
            let case = cases::named("mirror-partitions").unwrap();
            results.put(Row::new(&case, Ottla, 1, &[[(ResidentMb, megabytes)].into()]));
            verdicts(&results).remove(0)
        };
        assert!(verdict(299.0).starts_with("met"));
        assert!(verdict(301.0).starts_with("MISSED"));
    }

    #[test]
    fn less_throughput_more_cost_and_overload_are_regressions() {
        assert_eq!(is_met("distance", MbPerS, &[(Ottla, 94.0), (Baseline, 100.0)]), Some(false));
        assert_eq!(is_met("distance", CpuSPerGb, &[(Ottla, 104.0), (Baseline, 100.0)]), Some(true));
        assert_eq!(is_met("distance", CpuSPerGb, &[(Ottla, 106.0), (Baseline, 100.0)]), Some(false));
        assert_eq!(is_met("keyed-1x10", P50Ms, &[(Ottla, 900.0), (Baseline, 5.0)]), Some(false));
    }
}
