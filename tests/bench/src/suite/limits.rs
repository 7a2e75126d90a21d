//! The limits that Ottla is held to, and their verdicts.

use std::fmt;

use super::cases::{self, PARTITIONS, Site};
use super::metric::{Metric, number};
use super::results::{Results, Series};
use super::{ROUNDS, SUSTAINED_SECONDS};
use crate::report::Subject;

/// The CPU time of everything but brokers and clients above which the machine was not idle.
const OTHER_CORES_MAX: f64 = 0.5;

/// A bound on one of Ottla's medians.
#[derive(Debug)]
pub(super) struct Limit {
    pub(super) case: String,
    pub(super) metric: Metric,
    reference: Reference,
    bound: Bound,
    /// The same load in shorter windows, which is judged if `case` was not measured.
    stand_in: Option<String>,
}

/// The unit of a bound.
#[derive(Debug, Clone)]
enum Reference {
    /// The metric's own.
    Absolute,
    /// Another subject's median in the same case.
    Subject(Subject),
    /// Ottla's median in another case.
    Case(String),
}

#[derive(Debug, Clone, Copy)]
enum Bound {
    AtMost(f64),
    AtLeast(f64),
}

/// The outcome of a limit whose medians were all measured.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) is_met: bool,
    /// The ratio or the value, with the medians behind it and any reason to doubt them.
    pub(super) evidence: String,
}

pub(super) fn all() -> Vec<Limit> {
    use Bound::{AtLeast, AtMost};
    use Metric::*;
    use Reference::Absolute;
    const KAFKA: Reference = Reference::Subject(Subject::Kafka);
    const BASELINE: Reference = Reference::Subject(Subject::Baseline);
    const SITES: [Site; 2] = [Site::OneNode, Site::ThreeNodes];
    let limit = |case: &str, metric, bound, reference| Limit {
        case: case.to_owned(),
        metric,
        reference,
        bound,
        stand_in: None,
    };
    let mut limits = Vec::new();

    for (site, partitions) in SITES.into_iter().flat_map(|site| PARTITIONS.map(|partitions| (site, partitions))) {
        let [long, short] = ["sustained", "keyed"].map(|prefix| cases::name(prefix, site, partitions));
        for (metric, bound) in [(DiskWritesPerS, 2_500.0), (DiskBytesPerByte, 5.0)] {
            limits.push(Limit { stand_in: Some(short.clone()), ..limit(&long, metric, AtMost(bound), Absolute) });
        }
    }
    for case in PARTITIONS.map(|partitions| cases::name("keyed", Site::OneNode, partitions)) {
        let bounds = [(P50Ms, 1.25), (P99Ms, 1.5), (Cores, 1.0)];
        limits.extend(bounds.map(|(metric, bound)| limit(&case, metric, AtMost(bound), KAFKA)));
    }
    limits.extend([
        limit("keyed-3x1000", Cores, AtMost(0.5), BASELINE),
        limit("keyed-3x1000", P99Ms, AtMost(0.5), BASELINE),
        limit("flood-3x1000", RecordsPerS, AtLeast(4.0), BASELINE),
        limit("neighbour-3x1000", P99Ms, AtMost(0.5), BASELINE),
        limit("neighbour-1x1000", P99Ms, AtMost(0.5), BASELINE),
        limit("bulk-1-defaults", MbPerS, AtLeast(1.0), BASELINE),
        limit("bulk-1-defaults", DiskBytesPerByte, AtMost(1.2), Absolute),
        limit("bulk-1-cached", P99Ms, AtMost(1.0), KAFKA),
        limit("lone-3-cached", CpuUsPerRequest, AtMost(1.0 / 3.0), KAFKA),
        limit("lone-3-synced", CpuUsPerRequest, AtMost(1.0 / 3.0), KAFKA),
    ]);
    for nodes in SITES.map(Site::nodes) {
        let fetch = |suffix| format!("fetch-{nodes}-{suffix}");
        limits.push(limit(&fetch("cache"), CpuSPerGb, AtMost(0.7), KAFKA));
        limits.push(limit(&fetch("disk"), CpuSPerGb, AtMost(0.9), KAFKA));
        limits
            .extend(["cache", "disk", "100k", "16k"].map(|it| limit(&fetch(it), ResidentMb, AtMost(100.0), Absolute)));
    }
    limits.push(limit("distance", MbPerS, AtLeast(3.0), BASELINE));

    let mut tenfold = |case: &str, of: &str| {
        limits.push(limit(case, CpuUsPerBatch, AtMost(1.25), Reference::Case(of.to_owned())));
    };
    for site in SITES {
        for pair in PARTITIONS.windows(2) {
            tenfold(&cases::name("keyed", site, pair[1]), &cases::name("keyed", site, pair[0]));
        }
    }
    tenfold("connections-500", "connections-50");
    tenfold("groups-10", "groups-1");

    limits.extend([
        limit("batch-3-cached", CpuUsPerRequest, AtMost(0.5), KAFKA),
        limit("batch-3-synced", CpuUsPerRequest, AtMost(0.5), KAFKA),
        limit("bulk-3-cached", CpuUsPerRequest, AtMost(2.0 / 3.0), KAFKA),
        limit("bulk-3-synced", CpuUsPerRequest, AtMost(2.0 / 3.0), KAFKA),
        limit("tls-1-cached", CpuSPerGb, AtMost(0.7), KAFKA),
        limit("fetch-1-tls", CpuSPerGb, AtMost(0.7), KAFKA),
        limit("transactions-1", CpuUsPerRecord, AtMost(1.0 / 3.0), KAFKA),
        limit("transactions-32", CpuUsPerRecord, AtMost(1.0 / 3.0), KAFKA),
        limit("compaction", CpuSPerGb, AtMost(1.0), KAFKA),
        limit("compaction", ResidentMb, AtMost(200.0), Absolute),
        limit("http-50", CpuUsPerRequest, AtMost(40.0), Absolute),
    ]);
    limits
}

/// Prints a line for each limit that can be judged, and the cases of the others.
pub(super) fn print(results: &Results) {
    let mut open = Vec::new();
    for limit in all() {
        let Some(verdict) = limit.verdict(results) else {
            open.push(limit.case);
            continue;
        };
        let word = if verdict.is_met { "met" } else { "MISSED" };
        println!("{word:6} {:17} {:19} {limit}: {}", limit.case, limit.metric.title(), verdict.evidence);
    }
    open.sort();
    open.dedup();
    if !open.is_empty() {
        println!("limits without a measurement: {}", open.join(" "));
    }
}

impl Limit {
    /// `None` if a median is missing.
    pub(super) fn verdict(&self, results: &Results) -> Option<Verdict> {
        let stand_in = || results.series(self.stand_in.as_ref()?, Subject::Ottla);
        let ottla = results.series(&self.case, Subject::Ottla).or_else(stand_in)?;
        let other = match &self.reference {
            Reference::Absolute => None,
            Reference::Subject(subject) => Some(results.series(&self.case, *subject)?),
            Reference::Case(case) => Some(results.series(case, Subject::Ottla)?),
        };
        let own = ottla.median(self.metric)?;
        let (value, evidence) = match other {
            None => (own, number(own)),
            Some(other) => {
                let other = other.median(self.metric)?;
                (own / other, format!("{} × ({} / {})", number(own / other), number(own), number(other)))
            }
        };
        let is_met = match self.bound {
            Bound::AtMost(bound) => value <= bound,
            Bound::AtLeast(bound) => value >= bound,
        };
        Some(Verdict { is_met, evidence: evidence + &self.doubts(ottla, other) })
    }

    fn doubts(&self, ottla: &Series, other: Option<&Series>) -> String {
        let mut doubts = String::new();
        if self.stand_in.is_some() && ottla.seconds < SUSTAINED_SECONDS {
            doubts += &format!("; only {} s, less than three journal cycles", ottla.seconds);
        }
        let rounds = ottla.rounds.len().min(other.map_or(usize::MAX, |other| other.rounds.len()));
        if rounds < ROUNDS {
            doubts += &format!("; only {rounds} of {ROUNDS} rounds");
        }
        if other.is_some_and(|other| other.run != ottla.run) {
            doubts += "; from different runs";
        }
        let others = [Some(ottla), other].into_iter().flatten().filter_map(|series| series.median(Metric::OtherCores));
        if let Some(cores) = others.reduce(f64::max).filter(|cores| *cores > OTHER_CORES_MAX) {
            doubts += &format!("; JIT compilers or other processes used {cores:.1} cores");
        }
        doubts
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.bound {
            Bound::AtMost(bound) => write!(f, "≤ {}", number(bound))?,
            Bound::AtLeast(bound) => write!(f, "≥ {}", number(bound))?,
        }
        match &self.reference {
            Reference::Absolute => Ok(()),
            Reference::Subject(subject) => write!(f, " × {subject}"),
            Reference::Case(case) => write!(f, " × `{case}`"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::results::tests::put;

    fn verdict(results: &Results, case: &str, metric: Metric) -> Option<(bool, String)> {
        let limit = all().into_iter().find(|limit| limit.case == case && limit.metric == metric).unwrap();
        limit.verdict(results).map(|verdict| (verdict.is_met, verdict.evidence))
    }

    #[test]
    fn every_limit_names_cases_that_exist() {
        let names: Vec<String> = cases::all().into_iter().map(|case| case.name).collect();
        for limit in all() {
            let other = if let Reference::Case(other) = &limit.reference { Some(other) } else { None };
            let mut named = [Some(&limit.case), other, limit.stand_in.as_ref()].into_iter().flatten();
            assert!(named.all(|name| names.contains(name)), "{limit:?}");
        }
    }

    #[test]
    fn ratio_needs_both_sides_and_admits_to_different_runs() {
        let (mut results, case, metric) = (Results::default(), "distance", Metric::MbPerS);
        put(&mut results, 1, (case, Subject::Ottla, metric), &[150.0; 3]);
        assert_eq!(verdict(&results, case, metric), None);
        put(&mut results, 1, (case, Subject::Baseline, metric), &[50.0; 3]);
        assert_eq!(verdict(&results, case, metric), Some((true, "3 × (150 / 50)".into())));
        put(&mut results, 2, (case, Subject::Baseline, metric), &[60.0]);
        let evidence = "2.5 × (150 / 60); only 1 of 3 rounds; from different runs";
        assert_eq!(verdict(&results, case, metric), Some((false, evidence.into())));
    }

    #[test]
    fn short_window_stands_in_for_a_sustained_one_and_says_so() {
        let (mut results, metric) = (Results::default(), Metric::DiskBytesPerByte);
        put(&mut results, 1, ("keyed-1x10", Subject::Ottla, metric), &[5.1; 3]);
        let evidence = "5.1; only 8 s, less than three journal cycles";
        assert_eq!(verdict(&results, "sustained-1x10", metric), Some((false, evidence.into())));
    }
}
