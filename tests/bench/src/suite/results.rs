//! [`Results`]: every measured round, as stored in `tests/bench/results.json`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::metric::{Metric, Round, significant};
use crate::machine::Machine;
use crate::measurement::median;
use crate::report::Subject;

/// The file of the published results.
pub(super) fn path() -> PathBuf {
    testkit::build::workspace_dir().join("tests/bench/results.json")
}

/// The latest measurement of each subject in each case.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Results {
    /// The runs that the series come from, by the Unix time at which they began.
    pub(super) runs: BTreeMap<u64, Run>,
    cases: BTreeMap<String, BTreeMap<Subject, Series>>,
}

/// The conditions of one invocation of the suite.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) machine: Machine,
    /// For each node; absent if Kafka did not take part.
    pub(super) kafka_warm_up_s: Option<u32>,
    /// False without root.
    pub(super) can_drop_page_cache: bool,
}

/// The rounds of one subject in one case.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Series {
    /// The key of its run.
    pub(super) run: u64,
    /// The nominal length of a window.
    pub(super) seconds: f64,
    /// Empty if any round failed: the others would look better than the subject is.
    pub(super) rounds: Vec<Round>,
}

impl Results {
    /// Reads the file, if there is one.
    pub(super) fn read(path: &Path) -> Result<Results> {
        if !path.exists() {
            return Ok(Results::default());
        }
        let text = std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
        serde_json::from_str(&text).with_context(|| format!("parse {}", path.display()))
    }

    pub(super) fn write(&self, path: &Path) -> Result<()> {
        let text = serde_json::to_string_pretty(self).context("encode the results")? + "\n";
        std::fs::write(path, text).with_context(|| format!("write {}", path.display()))
    }

    /// Replaces the series of `subject` in `case`, and no other.
    pub(super) fn put(&mut self, run: &Run, case: &str, subject: Subject, seconds: f64, mut rounds: Vec<Round>) {
        for round in &mut rounds {
            round.retain(|_, value| value.is_finite());
            round.values_mut().for_each(|value| *value = significant(*value, 4));
        }
        let key = run.machine.taken_at_unix_s;
        self.runs.insert(key, run.clone());
        self.cases.entry(case.to_owned()).or_default().insert(subject, Series { run: key, seconds, rounds });
        self.runs.retain(|key, _| self.cases.values().flat_map(BTreeMap::values).any(|series| series.run == *key));
    }

    /// The subjects that have taken part in `case`.
    pub(super) fn of_case(&self, case: &str) -> impl Iterator<Item = (Subject, &Series)> {
        self.cases.get(case).into_iter().flatten().map(|(subject, series)| (*subject, series))
    }

    pub(super) fn series(&self, case: &str, subject: Subject) -> Option<&Series> {
        self.cases.get(case)?.get(&subject)
    }

    pub(super) fn median(&self, case: &str, subject: Subject, metric: Metric) -> Option<f64> {
        self.series(case, subject)?.median(metric)
    }

    /// True if the subjects of `case` were not all measured in the same run.
    pub(super) fn is_mixed(&self, case: &str) -> bool {
        let runs = || self.of_case(case).map(|(_, series)| series.run);
        runs().min() != runs().max()
    }
}

impl Series {
    /// `None` unless every round has the metric.
    pub(super) fn median(&self, metric: Metric) -> Option<f64> {
        let values: Option<Vec<f64>> = self.rounds.iter().map(|round| round.get(&metric).copied()).collect();
        values.filter(|values| !values.is_empty()).map(|values| median(values.into_iter()))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Stores one round for each of `values`, as measured by the run that began at `run`.
    pub(in crate::suite) fn put(results: &mut Results, run: u64, of: (&str, Subject, Metric), values: &[f64]) {
        let machine = Machine { taken_at_unix_s: run, ..Machine::describe(Path::new("/")).unwrap() };
        let run = Run { machine, kafka_warm_up_s: None, can_drop_page_cache: true };
        results.put(&run, of.0, of.1, 8.0, values.iter().map(|value| Round::from([(of.2, *value)])).collect());
    }

    #[test]
    fn partial_run_replaces_only_what_it_measured() {
        let mut results = Results::default();
        put(&mut results, 1, ("a", Subject::Ottla, Metric::Cores), &[1.0]);
        put(&mut results, 2, ("a", Subject::Kafka, Metric::Cores), &[2.0]);
        put(&mut results, 3, ("a", Subject::Ottla, Metric::Cores), &[9.0, 3.0, 4.0]);
        let results: Results = serde_json::from_str(&serde_json::to_string(&results).unwrap()).unwrap();
        assert_eq!(results.median("a", Subject::Ottla, Metric::Cores), Some(4.0));
        assert_eq!(results.median("a", Subject::Kafka, Metric::Cores), Some(2.0));
        assert_eq!(Vec::from_iter(results.runs.keys().copied()), [2, 3]);
        assert!(results.is_mixed("a"));
    }

    #[test]
    fn failed_or_undefined_measurement_has_no_median() {
        let mut results = Results::default();
        put(&mut results, 1, ("failed", Subject::Ottla, Metric::Cores), &[]);
        put(&mut results, 1, ("undefined", Subject::Ottla, Metric::Cores), &[1.0, f64::NAN]);
        for case in ["failed", "undefined", "absent"] {
            assert_eq!(results.median(case, Subject::Ottla, Metric::Cores), None, "{case}");
        }
    }
}
