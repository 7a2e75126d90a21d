//! `tests/xtask/proofs.tsv`: the totals of each proof, from which the next run continues.
//!
//! Each line has the name of a proof, the name of a count, and the number, separated by tabs. For each proof, one line lists its hardware
//! instead.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, anyhow};

use super::registry::Proof;
use crate::workspace;

/// The name that marks the line with a proof's hardware.
const HARDWARE: &str = "hardware";

/// The separator between machines in that line.
const SEPARATOR: &str = "; ";

/// The sum of a proof's successful rounds.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Total {
    /// The machines on which the rounds ran.
    pub(crate) hardware: BTreeSet<String>,
    /// The counts by name. `cases` always exists, and is also the first case of the next round.
    pub(crate) counts: BTreeMap<String, u64>,
}

impl Total {
    /// The count called `name`, or 0 if there is none.
    pub(crate) fn count(&self, name: &str) -> u64 {
        self.counts.get(name).copied().unwrap_or(0)
    }

    /// Adds a round. Counts are summed; a proof that measures figures keeps only those of its last round.
    fn add(&mut self, mut round: Total, measures: bool) {
        if measures {
            *round.counts.entry("cases".to_owned()).or_default() += self.count("cases");
            *self = round;
            return;
        }
        self.hardware.extend(round.hardware);
        for (name, number) in round.counts {
            *self.counts.entry(name).or_default() += number;
        }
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

    fn text(&self) -> String {
        let mut text = String::new();
        for (proof, Total { hardware, counts }) in &self.0 {
            let hardware = hardware.iter().map(String::as_str).collect::<Vec<_>>().join(SEPARATOR);
            text += &format!("{proof}\t{HARDWARE}\t{hardware}\n");
            text.extend(counts.iter().map(|(name, number)| format!("{proof}\t{name}\t{number}\n")));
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
        if name == HARDWARE {
            total.hardware = value.split(SEPARATOR).map(str::to_owned).collect();
        } else {
            total.counts.insert(name.to_owned(), value.parse().ok()?);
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
        Total { hardware: BTreeSet::from([hardware.to_owned()]), counts: BTreeMap::from(counts) }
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
    fn totals_survive_their_file() {
        let mut totals = Totals::default();
        totals.add(&COUNTS, round("2 cores, Linux 6.18", 10, 17));
        totals.add(&COUNTS, round("4 cores, Linux 6.18", 10, 5));
        totals.add(&MEASURES, round("2 cores, Linux 6.18", 1, 100));
        assert_eq!(Totals::parse(&totals.text()).unwrap(), totals);
        assert!(Totals::parse("c\tcases\tmany\n").is_err());
        assert!(Totals::parse("c\tcases\n").is_err());
    }
}
