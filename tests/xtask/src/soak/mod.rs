//! `cargo xtask soak`: the tests that exceed the budget of `.ci/run`, then fresh seeds and the fuzzers until the time
//! is up. Nothing is stored: the evidence is the report of a run.
//!
//! `parts` lists what can run, `plan` decides how much of it does, `method` builds the commands, and `report` prints
//! the outcomes. `cargo xtask bench limits` runs its tests in the same way.

mod method;
mod parts;
mod plan;
mod report;

use std::ops::Range;
use std::process::Command;
use std::time::{Duration, SystemTime};

use anyhow::ensure;
use testkit::proof;

use self::parts::Part;
use self::plan::Amount;
use self::report::Outcome;
use crate::command::{execute_reading, now};
use crate::install;

/// The parts to run, and how much of each.
#[derive(Debug, Default, clap::Parser)]
pub(crate) struct Options {
    #[command(flatten)]
    choice: Choice,
    /// The length of the run, without builds; each part runs at least once, however long that takes
    #[arg(long, default_value_t = 45, conflicts_with_all = ["full", "cases"])]
    minutes: u32,
    /// Run at full size, without a time budget; without names, this runs all parts and takes hours
    #[arg(long)]
    full: bool,
    /// Run exactly these seeds, kills or rounds; for a fuzzer, a case is one second
    #[arg(long, visible_alias = "seeds", value_name = "FIRST..END", requires = "names", value_parser = parse_cases)]
    cases: Option<Range<u64>>,
    /// Use the build of `cargo test` and the debug binary instead of optimised ones
    #[arg(long)]
    dev: bool,
    /// Assert no time that needs an idle machine
    #[arg(long)]
    busy: bool,
    /// True to run the binary of the packages instead of that of `cargo install`.
    #[arg(skip)]
    dist: bool,
}

/// Chooses the parts to run.
#[derive(Debug, Default, clap::Parser)]
pub(crate) struct Choice {
    /// Only these parts; a name may end in `*`
    names: Vec<String>,
    /// Show the parts instead of running them
    #[arg(long)]
    list: bool,
    /// Install missing Debian packages without asking
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    run_parts(parts::SOAK, options)
}

/// Runs the benchmarks that have limits, at full size and with the packages' binary.
pub(crate) fn run_limits(choice: Choice) -> anyhow::Result<()> {
    run_parts(parts::LIMITS, &Options { choice, full: true, dist: true, ..Options::default() })
}

fn run_parts(all: &'static [Part], options: &Options) -> anyhow::Result<()> {
    let parts = plan::choose(all, options)?;
    if options.choice.list {
        print!("{}", report::list(&parts));
        return Ok(());
    }

    let mut outcomes = Vec::new();
    if parts.iter().any(|part| part.method.needs_clients())
        && let Err(error) = install::run(options.choice.yes)
    {
        outcomes.push(Outcome::not_run("installation", &error));
    }

    // Everything is built first, so that a cold run tests as much as a warm one.
    let mut prepared = Vec::new();
    for part in parts {
        match part.method.prepare(options) {
            Ok(command) => prepared.push((part, command)),
            Err(error) => outcomes.push(Outcome::not_run(part.name, &error)),
        }
    }

    let deadline = now() + Duration::from_secs(60) * options.minutes;
    let first_seed = fresh_seed()?;
    let count = prepared.len();
    for (index, (part, command)) in prepared.into_iter().enumerate() {
        // The parts that fill the time come last, and divide what the others have left.
        let share = deadline.saturating_duration_since(now()) / (count - index) as u32;
        println!("\n== {} ({} of {count})", part.name, index + 1);
        outcomes.push(run_part(part, command, &Amount::of(part, options, first_seed, share), options));
    }

    print!("{}", report::render(&outcomes));
    let failed = outcomes.iter().filter(|outcome| outcome.failure.is_some()).count();
    ensure!(failed == 0, "{failed} of {} parts failed", outcomes.len());
    Ok(())
}

/// Runs the rounds of one part, up to the first that fails.
fn run_part(part: &Part, mut command: Command, amount: &Amount, options: &Options) -> Outcome {
    let started = now();
    let mut outcome = Outcome::new(part.name);

    for number in 0.. {
        let Some(round) = amount.round(part, number, started.elapsed()) else { break };
        if let Some(cases) = &round.cases {
            part.method.set_cases(&mut command, cases);
            outcome.add_cases(cases);
        }

        if let Err(error) = execute_reading(&mut command, |line| outcome.read(part, line)) {
            eprintln!("{error:#}");
            outcome.failure = Some(format!("replay: {}", plan::replay(part, &round, options)));
            break;
        }
    }

    outcome.took = started.elapsed();
    outcome
}

/// The time in milliseconds. No part runs a thousand seeds a second, so no earlier run has had the seeds from here on.
fn fresh_seed() -> anyhow::Result<u64> {
    Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_millis() as u64)
}

fn parse_cases(text: &str) -> Result<Range<u64>, &'static str> {
    proof::parse_cases(text).ok_or("expected FIRST..END with at least one case, such as 7..8")
}
