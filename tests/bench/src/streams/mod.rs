//! The benchmark of Redis' protocol: entries a second on Ottla, and on a Redis that also syncs each write before it replies.
//!
//! Both get the same commands from `load`. They take turns in each case, each time with an empty directory, and `report` compares the
//! medians of the rounds.

mod load;
mod report;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use testkit::{Launcher, Redis, RespClient};

use self::load::Load;
use self::report::Report;
use crate::disk;
use crate::machine::Machine;
use crate::queues::Window;

const CASES: [Case; 4] =
    [Case::Add { pipelined: 1 }, Case::Add { pipelined: 16 }, Case::Work { count: 1 }, Case::Work { count: 10 }];

const CLIENTS: usize = 50;

/// The most entries of a window, for each of its seconds. A faster window ends early.
const ENTRIES_A_SECOND_MAX: f64 = 1e6;

/// The options of the benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Finish within two minutes: few rounds of short windows
    #[arg(long)]
    quick: bool,
    /// Measure only these
    #[arg(long, value_name = "SUBJECTS", value_delimiter = ',', default_value = "ottla,redis")]
    only: Vec<Subject>,
    /// Measured rounds [default: 7; quick: 3]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: Option<u8>,
    /// Length of a window [default: 5; quick: 2.5]
    #[arg(long)]
    seconds: Option<f64>,
    /// Where data is written: a disk, not a tmpfs
    #[arg(long, default_value = "target/bench")]
    dir: PathBuf,
    /// Put the table into docs/benchmarks.md
    #[arg(long)]
    write: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
enum Subject {
    Ottla,
    Redis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Case {
    /// Each client sends so many XADDs, and waits for their replies.
    Add { pipelined: u64 },
    /// Each client takes so many entries with XREADGROUP, and then sends one XACK for them.
    Work { count: u64 },
}

/// Measures all cases and prints the report. Errors: a measurement failed. A missed limit is no error.
pub(crate) fn run(options: &Options) -> Result<()> {
    let (rounds, seconds) = if options.quick { (3, 2.5) } else { (7, 5.0) };
    let (rounds, seconds) = (options.rounds.unwrap_or(rounds), options.seconds.unwrap_or(seconds));
    // Redis has all entries of a window in memory.
    ensure!((0.1..=15.0).contains(&seconds), "--seconds is from 0.1 to 15");
    let span = Duration::from_secs_f64(seconds);

    let data = disk::temporary_directory(&options.dir)?;
    let mut report = Report::new(Machine::describe(data.path())?.heading(rounds, span));
    for round in 1..=rounds {
        for case in CASES {
            for subject in &options.only {
                let measured = measure(*subject, case, span, data.path());
                let window = measured.with_context(|| format!("measure {subject:?}, {case:?}"))?;
                eprintln!("round {round}, {case:?}, {subject:?}: {window:?}");
                report.add(case, *subject, window);
            }
        }
    }
    let table = report.table();
    print!("{table}");
    if options.write { crate::suite::write_part("streams", table) } else { Ok(()) }
}

fn measure(subject: Subject, case: Case, span: Duration, data: &Path) -> Result<Window> {
    let data = disk::temporary_directory(data)?;
    match subject {
        Subject::Ottla => {
            let broker = Launcher::default().data_dir(data.path()).redis()?.start()?;
            measure_at(broker.redis_address(), broker.pid(), case, span)
        }
        Subject::Redis => {
            let redis = Redis::start_durable(data.path())?;
            measure_at(redis.address(), redis.pid(), case, span)
        }
    }
}

fn measure_at(address: SocketAddr, pid: u32, case: Case, span: Duration) -> Result<Window> {
    let mut load = Load::connect(address, CLIENTS)?;
    RespClient::connect(address)?.run("XGROUP CREATE events workers 0 MKSTREAM")?;
    let entries_max = (span.as_secs_f64() * ENTRIES_A_SECOND_MAX) as u64;
    match case {
        Case::Add { pipelined } => {
            load.add(pipelined, entries_max, span / 10)?;
            Window::measure(pid, || load.add(pipelined, entries_max, span))
        }
        Case::Work { count } => {
            // Adding is several times faster than working, so this backlog lasts.
            let backlog = load.add(100, entries_max * count.min(5) / 10, span)?;
            let finished = load.work(count, backlog / 10, span / 10)?;
            Window::measure(pid, || load.work(count, backlog - finished, span))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_servers_finish_entries_under_the_load() -> Result<()> {
        let data = tempfile::tempdir()?;
        for subject in [Subject::Ottla, Subject::Redis] {
            let window = measure(subject, Case::Work { count: 10 }, Duration::from_millis(100), data.path())?;
            assert!(window.jobs >= 10 * CLIENTS as u64, "{subject:?}: {window:?}");
        }
        Ok(())
    }
}
