//! `cargo xtask prove NAME`: runs a proof at full size.
//!
//! A proof is a test that must hold for any number of cases, such as seeds, kills or crash images. It runs in rounds until its goal is
//! reached or the time is up. Each round gets its cases as `PROVE_CASES=FIRST..END` in the environment, and prints its counts and figures
//! as lines of the form `proved: NAME NUMBER`. All rounds are recorded in the proof's total (`totals`), and the next run continues from
//! there, even on another machine. `page` shows the totals.

mod method;
mod page;
mod registry;
mod totals;

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, ensure};

use self::method::{Build, Method};
use self::registry::Proof;
use self::totals::{Total, Totals};
use crate::command::{command, execute, execute_reading, now, output};
use crate::packages;

/// The proofs to run, and for how long.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The proofs; one that fails does not stop the others
    #[arg(required_unless_present_any = ["list", "nightly"])]
    names: Vec<String>,
    /// Show the proofs with their states
    #[arg(long)]
    list: bool,
    /// Print the lists of proofs for the nightly workflow
    #[arg(long)]
    nightly: bool,
    /// Begin no further round of a proof after so many minutes
    #[arg(long, default_value_t = 30)]
    minutes: u64,
    /// Only mark the totals as outdated: after a change to what they prove
    #[arg(long, conflicts_with = "again")]
    outdate: bool,
    /// Mark the totals as outdated, and run a tenth of the full size
    #[arg(long)]
    again: bool,
    /// Use the build of `cargo test` and the debug binary; not for proofs of speed
    #[arg(long)]
    dev: bool,
    /// Skip the cases before this one, unless they have failed
    #[arg(long, default_value_t = 0)]
    first_case: u64,
    /// Install what is missing without asking
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    if options.list {
        return list();
    }
    if options.nightly {
        print_nightly();
        return Ok(());
    }
    let proofs = options.names.iter().map(|name| find(name, options)).collect::<anyhow::Result<Vec<_>>>()?;
    if options.outdate || options.again {
        update(|totals| proofs.iter().for_each(|proof| totals.outdate(proof)))?;
    }
    if options.outdate {
        return Ok(());
    }
    let mut failures = Vec::new();
    for proof in proofs {
        failures.extend(prove(proof, options).err().map(|error| format!("{}: {error:#}", proof.name)));
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

fn find(name: &str, options: &Options) -> anyhow::Result<&'static Proof> {
    let proof = registry::all().find(|proof| proof.name == name);
    let proof = proof.with_context(|| format!("there is no proof {name}; cargo xtask prove --list shows them"))?;
    ensure!(!options.dev || proof.method.allows_dev(), "{name} needs an optimised build: run it without --dev");
    Ok(proof)
}

fn list() -> anyhow::Result<()> {
    let totals = Totals::read()?;
    for proof in registry::all() {
        println!("{}: {}\n    {}", proof.name, page::state(proof, &totals.of(proof)), proof.shows);
    }
    Ok(())
}

/// Prints two outputs of a workflow's step, each an array in JSON. A shared runner cannot judge speed.
fn print_nightly() {
    let mut worlds = Vec::new();
    let mut others = Vec::new();
    for proof in registry::all() {
        match proof.method {
            Method::World { .. } => worlds.push(proof.name),
            Method::Unit { .. } | Method::RealBinary { .. } | Method::Fuzz { .. } => others.push(proof.name),
            Method::Speed { .. } => {}
        }
    }
    println!("worlds={worlds:?}\nproofs={others:?}");
}

/// Writes the table on the page of proofs from the totals.
pub(crate) fn write_page() -> anyhow::Result<()> {
    page::write(&Totals::read()?)
}

/// Changes the totals and the page. It reads them first, because another proof may have ended a round meanwhile.
fn update(change: impl FnOnce(&mut Totals)) -> anyhow::Result<Totals> {
    let mut totals = Totals::read()?;
    change(&mut totals);
    totals.write()?;
    page::write(&totals)?;
    Ok(totals)
}

fn prove(proof: &Proof, options: &Options) -> anyhow::Result<()> {
    let build = if options.dev { Build::Dev } else { Build::Optimised };
    let goal = if options.again { proof.goal.div_ceil(10) } else { proof.goal };
    let is_done = |total: &Total| total.failed_cases == 0 && total.count(proof.counted) >= goal;
    let mut total = Totals::read()?.of(proof);
    if is_done(&total) {
        println!("{}: {}; --again runs a tenth of it", proof.name, page::state(proof, &total));
        return Ok(());
    }
    if proof.method.needs_clients() {
        packages::install(&packages::confirm_missing(options.yes)?)?;
    }
    if let Some(mut preparation) = proof.method.preparation(build) {
        execute(&mut preparation)?;
    }
    let started = now();
    while !is_done(&total) && started.elapsed() < Duration::from_secs(options.minutes * 60) {
        let cases = next_cases(proof, &total, goal, options.first_case);
        let round = round(proof, cases.clone(), build)?;
        total = update(|totals| totals.add(proof, round))?.of(proof);
        println!("{}: {}", proof.name, page::state(proof, &total));
        ensure!(total.failed_cases == 0, "it does not hold; to see it again: PROVE_CASES={cases:?}");
    }
    Ok(())
}

/// The cases of the next round. A round that has failed is repeated whole.
fn next_cases(proof: &Proof, total: &Total, goal: u64, first_case: u64) -> Range<u64> {
    if total.failed_cases > 0 {
        return total.next_case..total.next_case + total.failed_cases;
    }
    let first = total.next_case.max(first_case);
    let is_divisible = proof.counted == "cases" && !proof.measures();
    first..first + if is_divisible { proof.round.min(goal - total.count("cases")) } else { proof.round }
}

/// Runs one round, and returns its outcome. Errors: its test cannot be built, which says nothing about the claim.
fn round(proof: &Proof, cases: Range<u64>, build: Build) -> anyhow::Result<Total> {
    let mut command = proof.method.round(cases.clone(), build)?;
    let mut round = Total { hardware: [hardware()].into(), has_dev_rounds: build == Build::Dev, ..Total::default() };
    round.note("cases", cases.end - cases.start);
    let outcome = execute_reading(&mut command, |line| {
        if let Some((name, number)) = counted(line) {
            round.note(name, number);
        }
    });
    Ok(match outcome.inspect_err(|error| eprintln!("{error:#}")) {
        Ok(()) => Total { next_case: cases.end, ..round },
        Err(_) => Total { next_case: cases.start, failed_cases: cases.end - cases.start, ..round },
    })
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
        for (i, proof) in registry::all().enumerate() {
            assert!(registry::all().take(i).all(|other| other.name != proof.name), "{}", proof.name);
            assert!(proof.goal > 0 && proof.round > 0, "{}", proof.name);
        }
    }
}
