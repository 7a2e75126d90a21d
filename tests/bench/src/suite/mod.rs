//! The benchmark suite. It measures Ottla, Apache Kafka, a baseline binary and the floor by turns, and writes `docs/benchmarks.md`.
//!
//! [`cases`] lists what is measured, and the [`runner`] goes through them. It starts a [`cluster`] of each subject, creates a [`topic`],
//! and lets the subjects take turns under a [`load`], while the [`meter`] reads CPU time, memory and the disk's counters. Each round goes
//! into the [`results`], from which the [`limits`] are judged and the [`page`] with its [`plot`]s is rendered.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a benchmark measures real processes, sockets and files against the real clock"
)]

mod cases;
mod cluster;
mod data;
mod limits;
mod load;
mod meter;
mod metric;
mod page;
mod plot;
mod results;
mod runner;
mod topic;

use std::path::PathBuf;

use anyhow::{Result, ensure};

use self::cases::Case;
pub(crate) use self::metric::number;
pub(crate) use self::page::write_part;
use self::results::Results;
use self::runner::Runner;
use crate::report::Subject;

const ROUNDS: usize = 3;
const SECONDS: f64 = 8.0;
const QUICK_SECONDS: f64 = 1.5;

/// The length of a sustained window: three cycles of the journal, each of 128 MiB or 40 s at the standard rate.
const SUSTAINED_SECONDS: f64 = 120.0;

/// The options of the suite.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Options {
    /// Finish within ten minutes: short windows, fewer cases, and three rounds only where a limit needs them
    #[arg(long)]
    quick: bool,
    /// Measure only this case (repeatable)
    #[arg(long = "case", value_name = "NAME", value_parser = known_case)]
    cases: Vec<String>,
    /// Measure only these
    #[arg(long, value_name = "SUBJECTS", value_delimiter = ',')]
    only: Vec<Subject>,
    /// Measured rounds [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: Option<u8>,
    /// Length of a window; a case with a fixed volume moves 128 MB for each second [default: 8; sustained: 120; quick: 1.5]
    #[arg(long)]
    seconds: Option<f64>,
    /// Seconds of load for each node of a new Kafka cluster [default: 90; quick: 25]
    #[arg(long, value_name = "SECONDS")]
    warm_up: Option<u32>,
    /// The binary to measure; by default what `OTTLA_BIN` names
    #[arg(long, value_name = "PATH")]
    ottla: Option<PathBuf>,
    /// Another binary of Ottla that takes turns with it, such as the last release
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
    /// Where data is written: a file system on a block device
    #[arg(long, default_value = "target/bench")]
    dir: PathBuf,
    /// Leave the logs in that directory: removing thousands of partitions can take minutes
    #[arg(long)]
    keep_data: bool,
    /// Keep the results in this file instead of the repository's, and leave the documents alone
    #[arg(long, value_name = "FILE")]
    results: Option<PathBuf>,
}

/// The options of rendering.
#[derive(Debug, clap::Args)]
pub(crate) struct RenderOptions {
    /// Render this file instead of the repository's
    #[arg(long, value_name = "FILE")]
    results: Option<PathBuf>,
}

fn known_case(name: &str) -> Result<String, String> {
    let names: Vec<String> = cases::all().into_iter().map(|case| case.name).collect();
    names.iter().find(|known| *known == name).cloned().ok_or_else(|| format!("the cases are {}", names.join(" ")))
}

/// Measures the chosen cases, prints the verdicts and renders the documents. Errors: a measurement failed. A missed limit is no error.
pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(options.seconds.is_none_or(|seconds| (0.1..=3600.0).contains(&seconds)), "--seconds is from 0.1 to 3600");
    ensure!(options.baseline.is_some() || !options.only.contains(&Subject::Baseline), "--baseline is missing");
    for binary in [&options.ottla, &options.baseline].into_iter().flatten() {
        ensure!(binary.is_file(), "there is no file {}", binary.display());
    }
    let path = options.results.clone().unwrap_or_else(results::path);
    let failures = Runner::new(options, &path)?.run()?;
    let results = Results::read(&path)?;
    limits::print(&results);
    if options.results.is_none() {
        page::write(&results)?;
    }
    ensure!(failures.is_empty(), "these measurements failed:\n{}", failures.join("\n"));
    Ok(())
}

/// Renders the documents from stored results, and prints the verdicts.
pub(crate) fn render(options: &RenderOptions) -> Result<()> {
    let path = options.results.clone().unwrap_or_else(results::path);
    ensure!(path.is_file(), "there is no file {}", path.display());
    let results = Results::read(&path)?;
    limits::print(&results);
    page::write(&results)
}

impl Options {
    /// The number of measured rounds of `subject` in `case`; 0 if it does not take part.
    fn rounds(&self, case: &Case, subject: Subject) -> usize {
        let is_chosen = (self.cases.is_empty() || self.cases.contains(&case.name))
            && (self.only.is_empty() || self.only.contains(&subject))
            && (subject != Subject::Baseline || self.baseline.is_some());
        if !is_chosen || !case.applies_to(subject) {
            return 0;
        }
        let rounds = if self.is_abridged() { case.quick.rounds(subject) } else { ROUNDS };
        if rounds > 0 { self.rounds.map_or(rounds, usize::from) } else { 0 }
    }

    /// True if the run leaves out what does not fit into ten minutes. Cases that are named are always measured in full.
    fn is_abridged(&self) -> bool {
        self.quick && self.cases.is_empty()
    }

    fn seconds(&self, case: &Case) -> f64 {
        let usual = if self.quick { QUICK_SECONDS } else { SECONDS };
        self.seconds.unwrap_or(if case.is_sustained() { SUSTAINED_SECONDS } else { usual })
    }

    fn warm_up_seconds(&self) -> u32 {
        self.warm_up.unwrap_or(if self.quick { 25 } else { 90 })
    }
}
