//! `tests/xtask/proofs.tsv`: the totals of each proof, from which the next run continues.
//!
//! Each line has the name of a proof, the name of a count, and the number, separated by tabs. The names in the
//! constants below are not counts of the test.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, anyhow};

use super::registry::Proof;
use crate::workspace;

/// The name that marks the line with a proof's hardware.
const HARDWARE: &str = "hardware";

/// The separator between machines in that line.
const SEPARATOR: &str = "; ";

const NEXT_CASE: &str = "next case";
const FAILED: &str = "cases in the failed round";
const EARLIER: &str = "held before a change";
const OUTDATED: &str = "outdated";
const DEV: &str = "debug build";

/// The evidence for one proof.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Total {
    /// The machines on which the rounds ran.
    pub(crate) hardware: BTreeSet<String>,
    /// The counts of the successful rounds, by name.
    pub(crate) counts: BTreeMap<String, u64>,
    /// The first case of the next round.
    pub(crate) next_case: u64,
    /// The size of the round from `next_case` on, if that has failed; else 0.
    pub(crate) failed_cases: u64,
    /// The count towards the goal from before the last change to the proof's subject.
    pub(crate) earlier: u64,
    /// True if `counts` are from before that change. They stay for their figures, until the next round.
    pub(crate) is_outdated: bool,
    /// True if a round since that change ran in the debug build.
    pub(crate) has_dev_rounds: bool,
}

impl Total {
    /// The count called `name`; 0 if there is none, or if it is outdated.
    pub(crate) fn count(&self, name: &str) -> u64 {
        self.counts.get(name).copied().filter(|_| !self.is_outdated).unwrap_or(0)
    }

    /// Adds to a count. Of durations, the longest stays.
    pub(crate) fn note(&mut self, name: &str, number: u64) {
        let count = self.counts.entry(name.to_owned()).or_default();
        let is_duration = name.starts_with("ms ") || name.starts_with("µs ");
        *count = if is_duration { number.max(*count) } else { number + *count };
    }

    /// Notes that the subject of `proof` has changed. A failure stays until its cases pass.
    pub(crate) fn outdate(&mut self, proof: &Proof) {
        self.earlier += self.count(proof.counted);
        self.is_outdated = true;
        self.has_dev_rounds &= self.failed_cases > 0;
    }

    /// Adds a round. A proof that measures figures keeps only those of its last round.
    fn add(&mut self, round: Total, measures: bool) {
        self.next_case = round.next_case;
        self.failed_cases = round.failed_cases;
        self.has_dev_rounds = round.has_dev_rounds || self.has_dev_rounds && self.count("cases") > 0;
        if round.failed_cases > 0 {
            return;
        }
        if measures || self.is_outdated {
            self.counts = BTreeMap::from([("cases".to_owned(), self.count("cases"))]);
            self.hardware.clear();
            self.is_outdated = false;
        }
        self.hardware.extend(round.hardware);
        round.counts.iter().for_each(|(name, number)| self.note(name, *number));
    }
}

/// The totals of all proofs, by name.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Totals(BTreeMap<String, Total>);

impl Totals {
    pub(crate) fn read() -> anyhow::Result<Totals> {
        let text = workspace::read(&path()).with_context(|| format!("read {}", path().display()))?;
        Totals::parse(&text.unwrap_or_default()).with_context(|| format!("read {}", path().display()))
    }

    pub(crate) fn write(&self) -> anyhow::Result<()> {
        workspace::write(&path(), &self.text()).with_context(|| format!("write {}", path().display()))
    }

    /// The total of a proof; empty before its first round.
    pub(crate) fn of(&self, proof: &Proof) -> Total {
        self.0.get(proof.name).cloned().unwrap_or_default()
    }

    /// Adds a round of a proof.
    pub(crate) fn add(&mut self, proof: &Proof, round: Total) {
        self.0.entry(proof.name.to_owned()).or_default().add(round, proof.measures());
    }

    /// Notes that the subject of a proof has changed.
    pub(crate) fn outdate(&mut self, proof: &Proof) {
        if let Some(total) = self.0.get_mut(proof.name) {
            total.outdate(proof);
        }
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for (proof, total) in &self.0 {
            if !total.hardware.is_empty() {
                let hardware = total.hardware.iter().map(String::as_str).collect::<Vec<_>>().join(SEPARATOR);
                text += &format!("{proof}\t{HARDWARE}\t{hardware}\n");
            }
            let state = [
                (NEXT_CASE, total.next_case),
                (FAILED, total.failed_cases),
                (EARLIER, total.earlier),
                (OUTDATED, total.is_outdated.into()),
                (DEV, total.has_dev_rounds.into()),
            ];
            let counts = total.counts.iter().map(|(name, number)| (name.as_str(), *number));
            let lines = state.into_iter().filter(|(_, number)| *number > 0).chain(counts);
            text.extend(lines.map(|(name, number)| format!("{proof}\t{name}\t{number}\n")));
        }
        text
    }

    fn parse(text: &str) -> anyhow::Result<Totals> {
        let mut totals = Totals::default();
        for line in text.lines() {
            totals.parse_line(line).ok_or_else(|| anyhow!("neither a count nor hardware: {line}"))?;
        }
        Ok(totals)
    }

    fn parse_line(&mut self, line: &str) -> Option<()> {
        let [proof, name, value] = line.split('\t').collect::<Vec<_>>()[..] else { return None };
        let total = self.0.entry(proof.to_owned()).or_default();
        let number = value.parse::<u64>().ok();
        match name {
            HARDWARE => total.hardware = value.split(SEPARATOR).map(str::to_owned).collect(),
            NEXT_CASE => total.next_case = number?,
            FAILED => total.failed_cases = number?,
            EARLIER => total.earlier = number?,
            OUTDATED => total.is_outdated = number? > 0,
            DEV => total.has_dev_rounds = number? > 0,
            _ => _ = total.counts.insert(name.to_owned(), number?),
        }
        Some(())
    }
}

fn path() -> PathBuf {
    workspace::root().join("tests/xtask/proofs.tsv")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prove::method::Method;

    const METHOD: Method = Method::World { name: "p" };
    const COUNTS: Proof =
        Proof { name: "c", shows: "It holds.", method: METHOD, counted: "images", goal: 100, round: 10 };
    const MEASURES: Proof = Proof { name: "m", counted: "cases", goal: 1, round: 1, ..COUNTS };

    fn round(hardware: &str, cases: u64, images: u64) -> Total {
        let counts = [("cases", cases), ("images", images)].map(|(name, number)| (name.to_owned(), number));
        Total { hardware: BTreeSet::from([hardware.to_owned()]), counts: BTreeMap::from(counts), ..Total::default() }
    }

    #[test]
    fn counts_add_up_over_rounds_and_machines() {
        let mut totals = Totals::default();
        totals.add(&COUNTS, round("2 cores", 10, 17));
        totals.add(&COUNTS, round("4 cores", 10, 5));
        let total = totals.of(&COUNTS);
        assert_eq!((total.count("cases"), total.count("images"), total.hardware.len()), (20, 22, 2));
    }

    #[test]
    fn figures_are_those_of_the_last_round() {
        let mut totals = Totals::default();
        totals.add(&MEASURES, round("2 cores", 1, 100));
        totals.add(&MEASURES, round("4 cores", 1, 50));
        let total = totals.of(&MEASURES);
        assert_eq!((total.count("cases"), total.count("images")), (2, 50));
        assert_eq!(total.hardware, BTreeSet::from(["4 cores".to_owned()]));
    }

    #[test]
    fn durations_are_not_summed() {
        let mut total = Total::default();
        [4, 7, 5].into_iter().for_each(|ms| total.note("ms to recover", ms));
        assert_eq!(total.count("ms to recover"), 7);
    }

    #[test]
    fn totals_survive_their_file() {
        let mut totals = Totals::default();
        totals.add(&COUNTS, round("2 cores, Linux 6.18", 10, 17));
        totals.add(&COUNTS, round("4 cores, Linux 6.18", 10, 5));
        totals.add(&MEASURES, round("2 cores, Linux 6.18", 1, 100));
        totals.outdate(&COUNTS);
        totals.add(&COUNTS, Total { next_case: 20, failed_cases: 10, has_dev_rounds: true, ..Total::default() });
        assert_eq!(Totals::parse(&totals.text()).unwrap(), totals);
        assert!(Totals::parse("c\tcases\tmany\n").is_err());
        assert!(Totals::parse("c\tcases\n").is_err());
    }
}
