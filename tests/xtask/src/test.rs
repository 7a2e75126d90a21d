//! `cargo xtask test`: the wide tests, which `cargo test` leaves out because they need more than Rust, or too much time.
//!
//! They are the tests of the packages that are no default members, and the fixed seeds of the simulation. Tests of real processes
//! mostly wait, so several run at once, and the simulation gets the CPU time that they leave.

use std::io::{self, Write as _};
use std::process::Output;
use std::thread;

use anyhow::{Context as _, ensure};

use crate::command::{cargo, execute, with_low_priority};
use crate::{clients, harness, packages};

/// Tests of real processes that run at once, for each two cores.
const TESTS_FOR_TWO_CORES: usize = 4;

/// Marks the tests that only let time pass. They run in a process of their own, so that they keep no other test waiting.
const IDLE: &str = "::idle_for_";

/// Marks the tests with containers or Chromium. These get scheduling groups of their own, each with the same CPU share as all other tests
/// together, which then miss their deadlines. So they run before the others, one for each core.
const GREEDY: [&str; 3] = ["compose::", "console::", "http::secured::"];

/// The tests of real processes, in two parts that run side by side. Cargo alone would run one executable at a time.
const END_TO_END: &[&str] = &["test", "--locked", "--no-fail-fast", "--package=e2e"];
const TOOLS: &[&str] = &[
    "test",
    "--locked",
    "--no-fail-fast",
    "--package=bench",
    "--package=parity",
    "--package=history",
    "--package=testkit",
    "--package=xtask",
];
/// The short tests of whole nodes, which find most faults first.
const SHORT: &[&str] = &["test", "--locked", "--no-fail-fast", "--package=sim", "--package=smoke"];
const WIDE: &[&str] = &["test", "--locked", "--package", "e2e", "--test", "wide"];
const SIMULATION: &[&str] = &["test", "--locked", "--package", "sim", "--test", "sim"];

/// The options of the chore.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Only the tests of real processes that have one of these in their names, such as `compose` or `security::tls`
    filters: Vec<String>,
    /// Install what is missing without asking
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    prepare(options.yes)?;
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let threads = format!("--test-threads={}", (cores * TESTS_FOR_TWO_CORES).div_ceil(2));
    if !options.filters.is_empty() {
        let is_wanted = |path: &str| options.filters.iter().any(|filter| path.contains(filter));
        return execute(harness::select(&[TOOLS, &["--package=e2e"]].concat(), is_wanted)?.arg(threads));
    }
    let short = execute(&mut cargo(SHORT));

    let mut worlds = harness::select(SIMULATION, |path| path.starts_with("worlds::fixed_seeds::"))?;
    // Two at once, because the last seed of a world and a repeated one each use only one core.
    let mut simulation = with_low_priority(worlds.args(["--ignored", "--test-threads=2"]));
    let mut idle = harness::select(WIDE, |path| path.contains(IDLE))?;
    thread::scope(|scope| {
        let simulating = scope.spawn(|| simulation.output());
        let greedy = execute(cargo(END_TO_END).args(["--", "--skip", IDLE]).args(GREEDY));

        let background = [
            ("the idle tests", scope.spawn(|| idle.output())),
            ("the tests of the tools", scope.spawn(|| cargo(TOOLS).output())),
            ("the simulation", simulating),
        ];
        let skipped = GREEDY.into_iter().chain([IDLE]).flat_map(|mark| ["--skip", mark]);
        let others = execute(cargo(END_TO_END).args(["--", &threads]).args(skipped));

        // Printed last, so that their lines do not mix.
        let reports = background.map(|(name, run)| report(name, run.join().expect("it only waits")));
        reports.into_iter().fold(short.and(greedy).and(others), Result::and)
    })
}

/// Prints the output of tests that ran in the background. Errors: they failed.
fn report(name: &str, output: io::Result<Output>) -> anyhow::Result<()> {
    let output = output.with_context(|| format!("run {name}"))?;
    io::stderr().write_all(&output.stderr)?;
    io::stdout().write_all(&output.stdout)?;
    ensure!(output.status.success(), "{name} failed: {}", output.status);
    Ok(())
}

/// Installs what the tests need while they are compiled.
fn prepare(yes: bool) -> anyhow::Result<()> {
    let missing = packages::confirm_missing(yes)?;
    thread::scope(|scope| {
        let downloads = scope.spawn(|| packages::install(&missing).and_then(|()| clients::install()));
        [END_TO_END, TOOLS, SHORT].into_iter().try_for_each(|tests| execute(cargo(tests).arg("--no-run")))?;
        println!("the binary under test is {}", testkit::binary().display());
        downloads.join().expect("an installation ends with a result")
    })
}
