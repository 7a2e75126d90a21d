//! The verdict on a history.

use std::collections::BTreeMap;
use std::fmt;

use crate::anomalies::Anomaly;
use crate::history::History;
use crate::index::Index;
use crate::measures::Measures;
use crate::strays::Strays;

/// Reasons why a run proves nothing. Such a run has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortfall {
    /// No record's send was acknowledged.
    NothingWritten,
    /// No poll returned a record.
    NothingRead,
    /// No fault was injected.
    NoFault,
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NothingWritten => "no write was acknowledged",
            Self::NothingRead => "no record was read",
            Self::NoFault => "no fault was injected",
        })
    }
}

/// The result of the checker.
#[derive(Debug, Default)]
pub struct Report {
    /// The reasons why the run proves nothing; empty if it does prove something.
    pub shortfalls: Vec<Shortfall>,
    /// Anomalies that a broker must not show.
    pub anomalies: Vec<Anomaly>,
    /// Anomalies that Kafka's promises permit, but that are worth knowing.
    pub notes: Vec<Anomaly>,
    /// Anomalies that a [stray request](crate::strays) of the older transaction protocol explains. No broker can prevent them.
    pub excused: Vec<Anomaly>,
    /// Figures of the run.
    pub measures: Measures,
}

impl Report {
    /// The report of a run whose anomalies another checker finds.
    pub fn of(measures: Measures) -> Report {
        Report { shortfalls: shortfalls(&measures), measures, ..Report::default() }
    }

    /// True if the run has neither shortfalls nor forbidden anomalies.
    pub fn is_clean(&self) -> bool {
        self.shortfalls.is_empty() && self.anomalies.is_empty()
    }
}

/// Checks `history`. Takes linear time, except for the sorting of offsets.
pub fn check(history: &History) -> Report {
    let index = Index::new(history.operations());
    let measures = Measures::of(history, &index);
    let (notes, forbidden): (Vec<_>, Vec<_>) =
        Anomaly::find_all(history, &index).into_iter().partition(Anomaly::is_allowed);
    let strays = Strays::find(&index);
    let (excused, anomalies) = forbidden.into_iter().partition(|anomaly| strays.explain(anomaly));
    Report { shortfalls: shortfalls(&measures), anomalies, notes, excused, measures }
}

/// The number of anomalies of each name.
fn counts(list: &[Anomaly]) -> BTreeMap<&'static str, usize> {
    list.iter().fold(BTreeMap::new(), |mut counts, anomaly| {
        *counts.entry(anomaly.name()).or_default() += 1;
        counts
    })
}

fn shortfalls(measures: &Measures) -> Vec<Shortfall> {
    let missing = [
        (measures.acknowledged, Shortfall::NothingWritten),
        (measures.polled, Shortfall::NothingRead),
        (measures.faults, Shortfall::NoFault),
    ];
    missing.into_iter().filter(|(count, _)| *count == 0).map(|(_, shortfall)| shortfall).collect()
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// The maximum number of anomalies that are listed; the first ones are enough to find the cause.
        const LINES: usize = 20;
        let Measures { operations, acknowledged, polled, transactions, faults, worst_lag_ns, repeated, .. } =
            &self.measures;
        writeln!(f, "{operations} operations, {acknowledged} records acknowledged, {polled} polled, {faults} faults")?;
        if *transactions > 0 {
            writeln!(f, "{transactions} transactions committed")?;
        }
        if let Some((lag_ns, process, key)) = worst_lag_ns {
            writeln!(f, "worst lag {} ms ({process}, {key})", lag_ns / 1_000_000)?;
        }
        if repeated.records > 0 {
            writeln!(f, "{} records consumed more than once, at most {} times", repeated.records, repeated.most)?;
        }
        for shortfall in &self.shortfalls {
            writeln!(f, "FAILED: {shortfall}")?;
        }
        for (name, count) in counts(&self.notes) {
            writeln!(f, "allowed: {count} times {name}")?;
        }
        for (name, count) in counts(&self.excused) {
            writeln!(f, "excused by KAFKA-17754: {count} times {name}")?;
        }
        for (name, count) in counts(&self.anomalies) {
            writeln!(f, "FAILED: {count} times {name}")?;
        }
        for anomaly in self.anomalies.iter().take(LINES) {
            writeln!(f, "  {anomaly}")?;
        }
        write!(f, "{}", if self.is_clean() { "clean" } else { "NOT clean" })
    }
}
