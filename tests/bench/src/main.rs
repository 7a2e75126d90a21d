//! Benchmarks of the broker. `docs/benchmarks.md` has the method and the results, and `tests/bench/README.md` the further cases.
//!
//! [`cases`] lists what is measured, and the [`runner`] lets each [`subject`] take turns at them. For a turn it starts
//! a [`cluster`], creates a [`topic`] and applies a [`load`], while the [`meter`] reads CPU time, memory and the disk's
//! counters, and runs the [`probe`]. The [`report`] stores the medians, judges them and renders the documents.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a benchmark measures real processes, sockets and files against the real clock"
)]

mod batches;
mod case;
mod cases;
mod cluster;
mod data;
mod floor;
mod load;
mod machine;
mod meter;
mod metric;
mod micro;
mod options;
mod probe;
mod process;
mod report;
mod runner;
mod subject;
mod topic;

use std::path::Path;

use anyhow::{Result, ensure};
use clap::{Parser, Subcommand};
#[cfg(test)]
use features as _;

use crate::options::Options;
use crate::runner::Runner;

/// Measures Ottla beside Apache Kafka and Redis, and writes docs/benchmarks.md.
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true)]
#[command(after_help = "`cargo xtask bench limits --list` shows further benchmarks, which fail above a limit.")]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the cases with their subjects
    List,
    /// Write the documents and print the verdicts from the stored results, without measuring
    Render,
    /// Measure what single steps of the hot path cost inside a process
    Micro(micro::Options),
    #[command(hide = true)]
    Floor(floor::Options),
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    match arguments.command {
        None => measure(&arguments.options),
        Some(Command::List) => {
            cases::all().iter().for_each(|case| println!("{:20}{} {:?}", case.name, case.title, case.subjects()));
            Ok(())
        }
        Some(Command::Render) => report::publish(Path::new(report::RESULTS)),
        Some(Command::Micro(options)) => micro::run(&options),
        Some(Command::Floor(options)) => floor::run(&options),
    }
}

/// Errors: a measurement failed. A missed limit is no error.
fn measure(options: &Options) -> Result<()> {
    let failures = Runner::new(options)?.run()?;
    report::publish(&options.results)?;
    ensure!(failures.is_empty(), "these measurements failed:\n{}", failures.join("\n"));
    Ok(())
}
