//! [`Report`]: the rounds of the benchmark of queues, as Markdown tables with the verdicts on its limits.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Case, Subject, Throughput, Window};
use crate::measurement::median;
use crate::suite::number;

/// Ottla's p50 from adding a job until an idle worker has it.
const LATENCY_LIMIT_MS: f64 = 3.0;

const THROUGHPUT_HEAD: &str = "\
| workers | at a time | | jobs per CPU second | CPU to add, µs | CPU to finish, µs | finished jobs/s | Ottla's multiple |
|--:|--:|---|--:|--:|--:|--:|---|
";

const LATENCY_HEAD: &str = "\
| from adding a job to an idle worker | p50, ms | p99, ms | |
|---|--:|--:|---|
";

#[derive(Debug)]
pub(super) struct Report {
    heading: String,
    rounds: BTreeMap<(Case, Subject), Vec<Throughput>>,
    /// Sorted.
    latencies: BTreeMap<Subject, Vec<Duration>>,
}

impl Report {
    pub(super) fn new(heading: String) -> Report {
        Report { heading, rounds: BTreeMap::new(), latencies: BTreeMap::new() }
    }

    pub(super) fn add_throughput(&mut self, case: Case, subject: Subject, measured: Throughput) {
        self.rounds.entry((case, subject)).or_default().push(measured);
    }

    pub(super) fn add_latencies(&mut self, subject: Subject, measured: Vec<Duration>) {
        let latencies = self.latencies.entry(subject).or_default();
        latencies.extend(measured);
        latencies.sort();
    }

    pub(super) fn tables(&self) -> String {
        let throughput: String =
            self.rounds.keys().map(|(case, subject)| self.throughput_row(*case, *subject)).collect();
        let latency: String = self.latencies.iter().map(|(subject, sorted)| latency_row(*subject, sorted)).collect();
        format!("{}\n\n{THROUGHPUT_HEAD}{throughput}\n{LATENCY_HEAD}{latency}", self.heading)
    }

    fn throughput_row(&self, case: Case, subject: Subject) -> String {
        let of = |subject, figure: fn(&Throughput) -> f64| {
            self.rounds.get(&(case, subject)).map(|rounds| median(rounds.iter().map(figure)))
        };
        let figures: [fn(&Throughput) -> f64; 4] = [
            jobs_per_cpu_second,
            |round| cpu_us_per_job(round.adding),
            |round| cpu_us_per_job(round.working),
            |round| round.working.jobs as f64 / round.working.wall.as_secs_f64(),
        ];
        let figures = figures.map(|figure| of(subject, figure).map(number).unwrap_or_default()).join(" | ");
        let both = of(Subject::Ottla, jobs_per_cpu_second).zip(of(subject, jobs_per_cpu_second));
        let verdict = both.zip(subject.multiple_min()).map(|((ours, theirs), limit)| {
            format!("{}, at least {limit}: {}", number(ours / theirs), verdict(ours / theirs >= limit))
        });
        let Case { workers, at_a_time } = case;
        format!("| {workers} | {at_a_time} | {} | {figures} | {} |\n", subject.title(), verdict.unwrap_or_default())
    }
}

impl Subject {
    fn title(self) -> &'static str {
        match self {
            Subject::Ottla => "Ottla",
            Subject::Kafka => "Kafka",
            Subject::Bullmq => "BullMQ",
        }
    }

    /// The limit on Ottla's jobs per CPU second, as a multiple of this subject's.
    fn multiple_min(self) -> Option<f64> {
        match self {
            Subject::Ottla => None,
            Subject::Kafka => Some(3.0),
            Subject::Bullmq => Some(10.0),
        }
    }
}

fn latency_row(subject: Subject, sorted: &[Duration]) -> String {
    let [p50, p99] = [50, 99].map(|percent| sorted[sorted.len() * percent / 100].as_secs_f64() * 1e3);
    let verdict = match subject {
        Subject::Ottla => format!("p50 under {LATENCY_LIMIT_MS}: {}", verdict(p50 < LATENCY_LIMIT_MS)),
        Subject::Kafka | Subject::Bullmq => String::new(),
    };
    format!("| {} | {} | {} | {verdict} |\n", subject.title(), number(p50), number(p99))
}

fn verdict(is_kept: bool) -> &'static str {
    if is_kept { "kept" } else { "**missed**" }
}

/// A job is added, delivered and acknowledged.
fn jobs_per_cpu_second(round: &Throughput) -> f64 {
    1e6 / (cpu_us_per_job(round.adding) + cpu_us_per_job(round.working))
}

fn cpu_us_per_job(window: Window) -> f64 {
    window.cpu.as_secs_f64() * 1e6 / window.jobs as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subject_is_judged_by_its_own_limit_on_the_cost_of_adding_and_finishing() {
        let mut report = Report { heading: String::new(), rounds: BTreeMap::new(), latencies: BTreeMap::new() };
        let window = |jobs| Window { jobs, cpu: Duration::from_secs(1), wall: Duration::from_secs(2) };
        for (subject, jobs) in [(Subject::Ottla, 40_000), (Subject::Kafka, 10_000), (Subject::Bullmq, 10_000)] {
            let measured = Throughput { adding: window(jobs), working: window(jobs / 4) };
            report.add_throughput(Case { workers: 10, at_a_time: 1 }, subject, measured);
        }
        let tables = report.tables();
        assert!(tables.contains("| 10 | 1 | Ottla | 8,000 | 25 | 100 | 5,000 |  |\n"), "{tables}");
        assert!(tables.contains("| Kafka | 2,000 | 100 | 400 | 1,250 | 4, at least 3: kept |\n"), "{tables}");
        assert!(tables.contains("| 4, at least 10: **missed** |\n"), "{tables}");
    }
}
