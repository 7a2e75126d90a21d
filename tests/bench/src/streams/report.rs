//! [`Report`]: the rounds of the benchmark of streams, as a Markdown table with the verdicts on its limits.

use std::collections::BTreeMap;

use super::{Case, Subject};
use crate::measurement::median;
use crate::queues::Window;
use crate::suite::number;

const HEAD: &str = "\
| | Ottla, entries/s | Redis, entries/s | Ottla, CPU µs an entry | Redis, CPU µs an entry | Ottla's multiple |
|---|--:|--:|--:|--:|---|
";

#[derive(Debug)]
pub(super) struct Report {
    heading: String,
    rounds: BTreeMap<Case, BTreeMap<Subject, Vec<Window>>>,
}

impl Report {
    pub(super) fn new(heading: String) -> Report {
        Report { heading, rounds: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, case: Case, subject: Subject, window: Window) {
        self.rounds.entry(case).or_default().entry(subject).or_default().push(window);
    }

    pub(super) fn table(&self) -> String {
        let rows: String = self.rounds.iter().map(|(case, rounds)| row(*case, rounds)).collect();
        format!("{}\n\n{HEAD}{rows}", self.heading)
    }
}

fn row(case: Case, rounds: &BTreeMap<Subject, Vec<Window>>) -> String {
    let medians = |figure: fn(&Window) -> f64| {
        [Subject::Ottla, Subject::Redis].map(|subject| rounds.get(&subject).map(|it| median(it.iter().map(figure))))
    };
    let rates = medians(|window| window.jobs as f64 / window.wall.as_secs_f64());
    let costs = medians(|window| window.cpu.as_secs_f64() * 1e6 / window.jobs as f64);
    let figures: Vec<String> = rates.iter().chain(&costs).map(|it| it.map(number).unwrap_or_default()).collect();
    let (title, limit) = match case {
        Case::Add { pipelined: 1 } => ("XADD".to_owned(), 1.0),
        Case::Add { pipelined } => (format!("XADD, {pipelined} in a pipeline"), 1.0),
        Case::Work { count } => (format!("XREADGROUP with COUNT {count}, then XACK"), 0.7),
    };
    let verdict = rates[0].zip(rates[1]).map(|(ours, theirs)| {
        let word = if ours / theirs >= limit { "kept" } else { "**missed**" };
        format!("{}, at least {limit}: {word}", number(ours / theirs))
    });
    format!("| {title} | {} | {} |\n", figures.join(" | "), verdict.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn adding_and_working_have_their_own_limits() {
        let mut report = Report::new(String::new());
        let window = |jobs| Window { jobs, cpu: Duration::from_secs(1), wall: Duration::from_secs(2) };
        for case in [Case::Add { pipelined: 1 }, Case::Work { count: 10 }] {
            report.add(case, Subject::Ottla, window(40_000));
            report.add(case, Subject::Redis, window(50_000));
        }
        let table = report.table();
        assert!(table.contains("| XADD | 20,000 | 25,000 | 25 | 20 | 0.8, at least 1: **missed** |\n"), "{table}");
        assert!(table.contains("then XACK | 20,000 | 25,000 | 25 | 20 | 0.8, at least 0.7: kept |\n"), "{table}");
    }
}
