//! [`Results`]: the latest measurement of each subject in each case, stored as JSON with one row on a line.

use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::case::Case;
use crate::metric::{Metric, Round, significant};
use crate::subject::Subject;

/// A subject is overloaded if it takes less than this share of the offered records.
const RATE_SHARE_MIN: f64 = 0.95;
/// It is also overloaded if its p50 is that of a standing backlog, whose larger batches let it reach the rate.
const P50_MS_MAX: f64 = 250.0;

#[derive(Debug, Default, Deserialize)]
pub(crate) struct Results {
    /// That of the latest run.
    pub(crate) machine: String,
    rows: Vec<Row>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    case: String,
    subject: Subject,
    /// The Unix time at which its run began, in seconds.
    pub(super) run: i64,
    pub(super) rounds: usize,
    /// `None` if the subject was overloaded: its figures would only measure the backlog.
    medians: Option<Round>,
}

impl Results {
    pub(crate) fn read(path: &Path) -> Result<Results> {
        let text = std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
        serde_json::from_str(&text).with_context(|| format!("parse {}", path.display()))
    }

    pub(crate) fn write(&self, path: &Path) -> Result<()> {
        let machine = serde_json::to_string(&self.machine)?;
        let rows = self.rows.iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>()?.join(",\n");
        let text = format!("{{\"machine\":{machine},\"rows\":[\n{rows}\n]}}\n");
        std::fs::write(path, text).with_context(|| format!("write {}", path.display()))
    }

    /// Replaces the row of the same case and subject.
    pub(crate) fn put(&mut self, row: Row) {
        self.remove(&row.case, row.subject);
        self.rows.insert(self.rows.partition_point(|other| other.key() < row.key()), row);
    }

    pub(crate) fn remove(&mut self, case: &str, subject: Subject) {
        self.rows.retain(|row| row.key() != (case, subject));
    }

    pub(super) fn row(&self, case: &str, subject: Subject) -> Option<&Row> {
        self.rows.iter().find(|row| row.key() == (case, subject))
    }

    pub(super) fn median(&self, case: &str, subject: Subject, metric: Metric) -> Option<f64> {
        self.row(case, subject)?.median(metric)
    }
}

impl Row {
    /// Has the median of each metric that all `rounds` have, to three digits.
    pub(crate) fn new(case: &Case, subject: Subject, run: i64, rounds: &[Round]) -> Row {
        let median = |metric: &Metric| {
            let values = rounds.iter().map(|round| round.get(metric).copied().filter(|value| value.is_finite()));
            let mut values = values.collect::<Option<Vec<f64>>>()?;
            values.sort_by(f64::total_cmp);
            Some((*metric, significant(values[(values.len() - 1) / 2].midpoint(values[values.len() / 2]), 3)))
        };
        let medians: Round = rounds[0].keys().filter_map(median).collect();
        let keeps_up = case.offered_rate().is_none_or(|offered| {
            medians.get(&Metric::RecordsPerS).is_none_or(|rate| *rate >= RATE_SHARE_MIN * f64::from(offered))
                && medians.get(&Metric::P50Ms).is_none_or(|p50| *p50 <= P50_MS_MAX)
        });
        Row { case: case.name.clone(), subject, run, rounds: rounds.len(), medians: keeps_up.then_some(medians) }
    }

    pub(crate) fn overloaded(case: &Case, subject: Subject, run: i64) -> Row {
        Row { case: case.name.clone(), subject, run, rounds: 1, medians: None }
    }

    pub(super) fn is_overloaded(&self) -> bool {
        self.medians.is_none()
    }

    pub(super) fn median(&self, metric: Metric) -> Option<f64> {
        self.medians.as_ref()?.get(&metric).copied()
    }

    fn key(&self) -> (&str, Subject) {
        (&self.case, self.subject)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::cases;

    /// Results in which each subject has measured its value in three rounds.
    pub(in crate::report) fn measured(case: &str, metric: Metric, values: &[(Subject, f64)]) -> Results {
        let case = cases::named(case).unwrap();
        let row = |&(subject, value)| Row::new(&case, subject, 1, &vec![Round::from([(metric, value)]); 3]);
        Results { machine: String::new(), rows: values.iter().map(row).collect() }
    }

    #[test]
    fn partial_run_replaces_only_what_it_measured() -> Result<()> {
        let mut results = measured("compaction", Metric::Cores, &[(Subject::Ottla, 1.0), (Subject::Kafka, 2.0)]);
        let rounds = [9.0, 3.0, 4.321].map(|value| Round::from([(Metric::Cores, value), (Metric::MbPerS, f64::NAN)]));
        results.put(Row::new(&cases::named("compaction")?, Subject::Ottla, 2, &rounds));
        let file = tempfile::NamedTempFile::new()?;
        results.write(file.path())?;
        let results = Results::read(file.path())?;
        assert_eq!(results.median("compaction", Subject::Ottla, Metric::Cores), Some(4.32));
        assert_eq!(results.median("compaction", Subject::Ottla, Metric::MbPerS), None);
        assert_eq!(results.median("compaction", Subject::Kafka, Metric::Cores), Some(2.0));
        Ok(())
    }
}
