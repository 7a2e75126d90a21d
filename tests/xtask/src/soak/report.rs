//! The report at the end of a run, and the list of parts.

use std::ops::Range;
use std::time::Duration;

use testkit::proof;

use super::parts::{Part, Role};

/// The text before the command with which a world replays one seed.
const TRACE: &str = "to see it: ";

/// The result of one part.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    name: &'static str,
    cases: Option<Range<u64>>,
    /// The figures of a benchmark, or the commands that trace a world's failed seeds.
    details: Vec<String>,
    pub(super) took: Duration,
    /// The command that replays the failure, or the reason why the part did not run.
    pub(super) failure: Option<String>,
}

impl Outcome {
    pub(super) fn new(name: &'static str) -> Outcome {
        Outcome { name, ..Outcome::default() }
    }

    pub(super) fn not_run(name: &'static str, error: &anyhow::Error) -> Outcome {
        Outcome { failure: Some(format!("did not run: {error:#}")), ..Outcome::new(name) }
    }

    /// Adds the cases of a round, which follow those of the round before.
    pub(super) fn add_cases(&mut self, cases: &Range<u64>) {
        self.cases.get_or_insert_with(|| cases.clone()).end = cases.end;
    }

    /// Keeps what the report needs of a line of output. The name of a test may precede its first line.
    pub(super) fn read(&mut self, part: &Part, line: &str) {
        let marker = if part.role == Role::Benchmark { proof::FIGURE } else { TRACE };
        if let Some((_, detail)) = line.split_once(marker) {
            self.details.push(detail.to_owned());
        }
    }
}

/// The report. Failures come last, where the reader of a long log looks first.
pub(super) fn render(outcomes: &[Outcome]) -> String {
    let mut outcomes = Vec::from_iter(outcomes);
    outcomes.sort_by_key(|outcome| outcome.failure.is_some());

    let mut text = String::from("\n== The report\n");
    for outcome in outcomes {
        let verdict = if outcome.failure.is_some() { "FAILED" } else { "ok" };
        text += &format!("{:5} s  {verdict:6}  {}", outcome.took.as_secs(), outcome.name);
        if let Some(cases) = &outcome.cases {
            text += &format!(", cases {cases:?} ({})", cases.end - cases.start);
        }
        text += "\n";

        for line in outcome.failure.iter().chain(&outcome.details) {
            text += &format!("{:19}{line}\n", "");
        }
    }
    text
}

pub(super) fn list(parts: &[&Part]) -> String {
    let mut text = format!("{:28}{:24}CASES AT FULL SIZE\n", "PART", "RUNS");
    for part in parts {
        let runs = match part.role {
            Role::Once | Role::Benchmark => "once",
            Role::Named => "if named, or at --full",
            Role::Fresh => "for a share of the time",
        };
        text += &format!("{:28}{runs:24}{}\n", part.name, part.full);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::command;
    use crate::soak::parts::SOAK;
    use crate::soak::plan::Amount;
    use crate::soak::{Options, run_part};

    #[test]
    fn a_failed_round_ends_its_part_and_is_reported_last_with_its_replay() {
        let part = SOAK.iter().find(|part| part.name == "world").unwrap();
        let script = "test $TEST_CASES = 0..10 || { echo to see it: sim --seed 13; exit 1; }";
        let amount = Amount::Timed { first_seed: 0, share: Duration::MAX };
        let failed = run_part(part, command("sh", &["-c", script]), &amount, &Options::default());

        let report = render(&[Outcome { took: Duration::ZERO, ..failed }, Outcome::new("upgrade")]);
        let expected = [
            "0 s  ok      upgrade",
            "0 s  FAILED  world, cases 0..20 (20)",
            "replay: cargo xtask soak world --cases 10..20",
            "sim --seed 13",
        ];
        assert_eq!(Vec::from_iter(report.lines().skip(2).map(str::trim)), expected);
    }
}
