//! `cargo xtask prove NAME`: runs a proof at full size.
//!
//! A proof is a test that must hold for any number of cases, such as seeds, kills or crash images. It runs in rounds until its goal is
//! reached or the time is up. Each round gets its cases as `PROVE_CASES=FIRST..END` in the environment, and prints its counts and figures
//! as lines of the form `proved: NAME NUMBER`. Successful rounds are added to the proof's total (`totals`), and the next run continues from
//! there, even on another machine. `page` shows the totals.

mod method;
mod page;
mod registry;
mod totals;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, bail};

use self::registry::{PROOFS, Proof};
use self::totals::{Total, Totals};
use crate::command::{command, execute, execute_reading, now, output};
use crate::packages;

/// The proof to run, and for how long.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The proof
    #[arg(required_unless_present = "list")]
    name: Option<String>,
    /// Show the proofs, and how far each has come
    #[arg(long)]
    list: bool,
    /// Begin no further round after so many minutes
    #[arg(long, default_value_t = 30)]
    minutes: u64,
    /// Prove a tenth of the full size again, whatever was proved before: after a change to what it proves
    #[arg(long)]
    again: bool,
    /// Install what is missing without asking
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    if options.list {
        return list();
    }
    let name = options.name.as_deref().expect("clap demands a name without --list");
    match PROOFS.iter().find(|proof| proof.name == name) {
        Some(proof) => prove(proof, options),
        None => bail!("there is no proof {name}; cargo xtask prove --list shows them"),
    }
}

fn list() -> anyhow::Result<()> {
    let totals = Totals::read()?;
    for proof in PROOFS {
        let proved = totals.of(proof).count(proof.counted);
        println!("{}: {proved} of {} {}\n    {}", proof.name, proof.goal, proof.counted, proof.shows);
    }
    Ok(())
}

/// Writes the table on the page of proofs from the totals.
pub(crate) fn write_page() -> anyhow::Result<()> {
    page::write(&Totals::read()?)
}

fn prove(proof: &Proof, options: &Options) -> anyhow::Result<()> {
    let started = now();
    let limit = Duration::from_secs(options.minutes * 60);
    let hardware = hardware();
    let mut totals = Totals::read()?;
    let mut proved = totals.of(proof).count(proof.counted);
    let goal = if options.again { proved + proof.goal.div_ceil(10) } else { proof.goal };
    if proved >= goal {
        println!("{} is proved: {proved} of {goal} {}; --again runs a tenth of it", proof.name, proof.counted);
        return Ok(());
    }
    if proof.method.needs_clients() {
        packages::install(&packages::confirm_missing(options.yes)?)?;
    }
    if let Some(mut preparation) = proof.method.preparation() {
        execute(&mut preparation)?;
    }
    while proved < goal && started.elapsed() < limit {
        let first = totals.of(proof).count("cases");
        let round = round(proof, first, &hardware).with_context(|| {
            format!("{} does not hold; to see it again: PROVE_CASES={first}..{}", proof.name, first + proof.round)
        })?;
        // Another proof may have ended a round meanwhile.
        totals = Totals::read()?;
        totals.add(proof, round);
        totals.write()?;
        page::write(&totals)?;
        proved = totals.of(proof).count(proof.counted);
        println!("{}: {proved} of {goal} {}", proof.name, proof.counted);
    }
    Ok(())
}

/// Runs one round, whose first case is `first`. Errors: a case failed.
fn round(proof: &Proof, first: u64, hardware: &str) -> anyhow::Result<Total> {
    let mut counts = BTreeMap::from([("cases".to_owned(), proof.round)]);
    let mut round = proof.method.round(first..first + proof.round)?;
    execute_reading(&mut round, |line| {
        if let Some((name, number)) = counted(line) {
            *counts.entry(name.to_owned()).or_default() += number;
        }
    })?;
    Ok(Total { hardware: BTreeSet::from([hardware.to_owned()]), counts })
}

/// Parses a line of the form `proved: NAME NUMBER`. Where tests run one after the other, the name of the test may come first.
fn counted(line: &str) -> Option<(&str, u64)> {
    let (name, number) = line.trim().split_once("proved: ")?.1.rsplit_once(' ')?;
    Some((name, number.parse().ok()?))
}

fn hardware() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let kernel = output(&mut command("uname", &["-sr"])).unwrap_or_else(|| std::env::consts::OS.to_owned());
    // Only the version itself: distributions append a suffix of their own.
    format!("{cores} cores, {}", kernel.split('-').next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_with_a_number_are_counted() {
        assert_eq!(counted("proved: images 20011"), Some(("images", 20011)));
        assert_eq!(counted("test kills ... proved: acked records 5"), Some(("acked records", 5)));
        assert_eq!(counted("proved: images many"), None);
        assert_eq!(counted("test crash_images ... ok"), None);
    }

    #[test]
    fn proofs_have_unique_names_and_positive_goals() {
        for (i, proof) in PROOFS.iter().enumerate() {
            assert!(PROOFS[..i].iter().all(|other| other.name != proof.name), "{}", proof.name);
            assert!(proof.goal > 0 && proof.round > 0, "{}", proof.name);
        }
    }
}
