//! [`Options`]: the command line of a run, and the [`Turn`]s that it selects.

use std::path::PathBuf;

use anyhow::{Error, Result, ensure};
use clap::ValueEnum;

use crate::case::{Case, Site};
use crate::cases::PageEntry;
use crate::subject::Subject;
use crate::{cases, report};

/// The name that selects the cases of the page.
const PAGE: &str = "page";
const ROUNDS: usize = 3;

#[derive(Debug, clap::Parser)]
#[group(skip)]
pub(crate) struct Options {
    /// Measure these cases, such as 'flood-*' or sustained-3x10:kafka,floor:1x60 (repeatable; the last match counts).
    /// `page` stands for those of docs/benchmarks.md
    #[arg(long = "case", value_name = "NAME[:SUBJECTS][:ROUNDSxSECONDS]", default_value = PAGE, value_parser = selection)]
    selections: Vec<Selection>,
    /// Leave these cases out (repeatable)
    #[arg(long, value_name = "NAME", value_parser = pattern)]
    skip: Vec<Selection>,
    /// Measure only these subjects
    #[arg(long, value_name = "SUBJECTS", value_delimiter = ',')]
    only: Vec<Subject>,
    /// The turns of each subject at each case [default: 3, but 1 to 5 in the page's cases]
    #[arg(long)]
    rounds: Option<usize>,
    /// The length of a window; a case with a fixed volume moves 128 MB for each second [default: 4 to 600, by case]
    #[arg(long, value_parser = seconds)]
    seconds: Option<f64>,
    /// Seconds of load for each node of a new Kafka cluster
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    pub(crate) warm_up: u64,
    /// The binary to measure; by default what `OTTLA_BIN` names
    #[arg(long, value_name = "PATH", value_parser = binary)]
    pub(crate) ottla: Option<PathBuf>,
    /// Another binary of Ottla that takes turns with it
    #[arg(long, value_name = "PATH", value_parser = binary)]
    pub(crate) baseline: Option<PathBuf>,
    /// The directory for the data, on a block device
    #[arg(long, default_value = "target/bench")]
    pub(crate) dir: PathBuf,
    /// A directory on XFS, for the case peak-xfs, which is left out otherwise
    #[arg(long, value_name = "DIR")]
    pub(crate) xfs: Option<PathBuf>,
    /// The file whose rows are replaced; only the default updates the documents
    #[arg(long, value_name = "FILE", default_value = report::RESULTS)]
    pub(crate) results: PathBuf,
}

/// One window of one subject.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn<'a> {
    pub(crate) case: &'a Case,
    pub(crate) subject: Subject,
    pub(crate) seconds: f64,
    /// It counts from 0.
    pub(crate) round: usize,
}

/// The value of a `--case`.
#[derive(Debug, Clone, Default)]
struct Selection {
    /// A name, a prefix and `*`, or [`PAGE`].
    pattern: String,
    /// Empty for all.
    subjects: Vec<Subject>,
    rounds: Option<usize>,
    seconds: Option<f64>,
}

impl Options {
    /// The turns at `cases`, in order. A machine's speed drifts, so two cases that a limit compares take their rounds by
    /// turns.
    pub(crate) fn all_turns<'a>(&self, cases: &'a [Case]) -> Vec<Turn<'a>> {
        let are_compared =
            |case: &Case, next: &Case| report::reference(&next.name).is_some_and(|(name, _)| name == case.name);
        let by_round = |compared: &'a [Case]| {
            let mut turns = Vec::from_iter(compared.iter().flat_map(|case| self.turns(case)));
            turns.sort_by_key(|turn| turn.round);
            turns
        };
        cases.chunk_by(are_compared).flat_map(by_round).collect()
    }

    /// The turns at `case`, in order. Another subject begins each round.
    fn turns<'a>(&self, case: &'a Case) -> Vec<Turn<'a>> {
        if self.skip.iter().any(|it| it.matches(case)) || (case.site == Site::Xfs && self.xfs.is_none()) {
            return Vec::new();
        }

        let mut entrants = Vec::from_iter(case.subjects().into_iter().filter_map(|it| self.entrant(case, it)));
        let mut turns = Vec::new();
        for round in 0..entrants.iter().map(|(_, rounds)| *rounds).max().unwrap_or(0) {
            let remaining = entrants.iter().filter(|(_, rounds)| round < *rounds);
            turns.extend(remaining.map(|(turn, _)| Turn { round, ..*turn }));
            entrants.rotate_left(1);
        }
        turns
    }

    /// The turn of `subject` and its number of rounds, if it takes part.
    fn entrant<'a>(&self, case: &'a Case, subject: Subject) -> Option<(Turn<'a>, usize)> {
        let is_chosen = self.only.is_empty() || self.only.contains(&subject);
        if !is_chosen || (subject == Subject::Baseline && self.baseline.is_none()) {
            return None;
        }

        let selection = self.selections.iter().rfind(|it| it.matches(case) && it.admits(case, subject))?;
        let entry = PageEntry::of(case);
        let seconds = selection.seconds.or(self.seconds).unwrap_or(entry.map_or(case.seconds, |it| it.seconds));
        let rounds = selection.rounds.or(self.rounds).unwrap_or(entry.map_or(ROUNDS, |it| it.rounds));
        Some((Turn { case, subject, seconds, round: 0 }, rounds))
    }
}

impl Selection {
    fn matches(&self, case: &Case) -> bool {
        if self.pattern == PAGE {
            return PageEntry::of(case).is_some();
        }
        self.pattern.strip_suffix('*').map_or(case.name == self.pattern, |prefix| case.name.starts_with(prefix))
    }

    fn admits(&self, case: &Case, subject: Subject) -> bool {
        if !self.subjects.is_empty() {
            return self.subjects.contains(&subject);
        }
        match subject {
            Subject::Floor if self.pattern == PAGE => false,
            Subject::Baseline if self.pattern == PAGE => PageEntry::of(case).is_some_and(|entry| entry.is_headline),
            _ => true,
        }
    }
}

fn pattern(text: &str) -> Result<Selection> {
    let selection = Selection { pattern: text.to_owned(), ..Selection::default() };
    ensure!(cases::all().iter().any(|case| selection.matches(case)), "no such case; `list` prints them");
    Ok(selection)
}

fn selection(text: &str) -> Result<Selection> {
    let mut parts = text.split(':');
    let mut selection = pattern(parts.next().unwrap_or_default())?;
    for part in parts {
        if let Some((rounds, length)) = part.split_once('x') {
            selection.rounds = Some(rounds.parse()?);
            selection.seconds = Some(seconds(length)?);
        } else {
            let subjects = part.split(',').map(|name| Subject::from_str(name, true).map_err(Error::msg));
            selection.subjects = subjects.collect::<Result<_>>()?;
        }
    }
    Ok(selection)
}

fn seconds(text: &str) -> Result<f64> {
    let seconds = text.parse()?;
    ensure!((0.1..=3600.0).contains(&seconds), "a window lasts from 0.1 to 3600 seconds");
    Ok(seconds)
}

/// A node runs in a directory of its own, so a relative path would not work.
fn binary(path: &str) -> std::io::Result<PathBuf> {
    std::fs::canonicalize(path)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn last_selection_counts_and_another_subject_begins_each_round() {
        let options = Options::parse_from("bench --rounds 2 --case flood-* --case flood-1x10:kafka:1x7".split(' '));
        let case = cases::named("flood-1x10").unwrap();
        let turns = Vec::from_iter(options.turns(&case).iter().map(|it| format!("{} {}", it.subject, it.seconds)));
        assert_eq!(turns, ["Ottla 20", "Kafka 7", "floor 20", "floor 20", "Ottla 20"]);
        assert!(options.turns(&cases::named("distance").unwrap()).is_empty());
    }

    #[test]
    fn compared_cases_alternate() {
        let options = Options::parse_from(
            "bench --rounds 2 --case jobs-unordered --case jobs-ordered --case jobs-schedules".split(' '),
        );
        let cases = cases::all();
        let names = Vec::from_iter(options.all_turns(&cases).iter().map(|turn| &turn.case.name["jobs-".len()..]));
        assert_eq!(names, ["unordered", "ordered", "unordered", "ordered", "schedules", "schedules"]);
    }

    #[test]
    fn page_has_no_floor_and_a_baseline_only_in_its_headline() {
        let options = Options::parse_from("bench --baseline / --skip long-life".split(' '));
        let count = |name| options.turns(&cases::named(name).unwrap()).len();

        assert_eq!(count("lone-3-defaults"), 5 * 3);
        assert_eq!(count("lone-3-cached"), 3 * 2);
        assert_eq!(["long-life", "peak-xfs", "flood-1x10"].map(count), [0, 0, 0]);
    }

    #[test]
    fn malformed_selection_is_rejected() {
        for text in ["flood", "distance:nobody", "distance:3x", "distance:1x0"] {
            assert!(selection(text).is_err(), "{text}");
        }
    }
}
