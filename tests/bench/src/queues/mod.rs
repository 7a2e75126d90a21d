//! The benchmark of queues: the CPU time that a server takes for a job, and the time from adding a job until an idle worker has it.
//!
//! Ottla and Apache Kafka get the same requests from `share_groups`, and Redis those of `bullmq`. The servers take turns in each case, and
//! `report` compares the medians of the rounds.

mod bullmq;
mod report;
mod share_groups;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use testkit::{CpuTime, wait};

use self::bullmq::BullMq;
use self::report::Report;
use self::share_groups::ShareGroups;
use crate::disk;
use crate::machine::Machine;

const CASES: [Case; 9] = [
    Case { workers: 1, at_a_time: 1 },
    Case { workers: 10, at_a_time: 1 },
    Case { workers: 100, at_a_time: 1 },
    Case { workers: 1, at_a_time: 10 },
    Case { workers: 10, at_a_time: 10 },
    Case { workers: 100, at_a_time: 10 },
    Case { workers: 1, at_a_time: 100 },
    Case { workers: 10, at_a_time: 100 },
    Case { workers: 100, at_a_time: 100 },
];

/// The latency is measured on so many jobs for each second of a window.
const SAMPLES_A_SECOND: f64 = 100.0;

/// The options of the benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Finish within four minutes: one round of short windows
    #[arg(long)]
    quick: bool,
    /// Measure only these
    #[arg(long, value_name = "SUBJECTS", value_delimiter = ',', default_value = "ottla,kafka,bullmq")]
    only: Vec<Subject>,
    /// Measured rounds [default: 3; quick: 1]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: Option<u8>,
    /// Length of a window [default: 5; quick: 1.5]
    #[arg(long)]
    seconds: Option<f64>,
    /// Seconds of load for Kafka before the first round [default: 90; quick: 45]
    #[arg(long, value_name = "SECONDS")]
    warm_up: Option<u64>,
    /// Where data is written: a disk, not a tmpfs
    #[arg(long, default_value = "target/bench")]
    dir: PathBuf,
    /// Put the tables into docs/benchmarks.md
    #[arg(long)]
    write: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
enum Subject {
    Ottla,
    Kafka,
    Bullmq,
}

/// So many connections add jobs, and then as many work on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Case {
    workers: usize,
    /// The jobs that a connection adds with one request, and that a worker holds.
    at_a_time: usize,
}

/// The jobs of one window, and their cost.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Window {
    pub(crate) jobs: u64,
    pub(crate) cpu: Duration,
    pub(crate) wall: Duration,
}

#[derive(Debug, Clone, Copy)]
struct Throughput {
    adding: Window,
    working: Window,
}

/// A running server with its load generator. Each call creates a queue of its own.
trait Server {
    /// Adds jobs for `span`, and then works on them for about as long. No job is left half done.
    fn throughput(&mut self, case: Case, span: Duration) -> Result<Throughput>;

    /// Adds `samples` jobs one by one, and returns the time until an idle worker had each.
    fn latencies(&mut self, samples: usize) -> Result<Vec<Duration>>;
}

/// Measures all cases and prints the report. Errors: a measurement failed. A missed limit is no error.
pub(crate) fn run(options: &Options) -> Result<()> {
    let (rounds, seconds, warm_up) = if options.quick { (1, 1.5, 45) } else { (3, 5.0, 90) };
    let (rounds, seconds) = (options.rounds.unwrap_or(rounds), options.seconds.unwrap_or(seconds));
    // The members of a group send no heartbeats during a case, which must end within their session.
    ensure!((0.1..=15.0).contains(&seconds), "--seconds is from 0.1 to 15");
    let (span, warm_up) = (Duration::from_secs_f64(seconds), Duration::from_secs(options.warm_up.unwrap_or(warm_up)));

    let data = disk::temporary_directory(&options.dir)?;
    let mut report = Report::new(Machine::describe(data.path())?.heading(rounds, span));
    let started = options.only.iter().map(|subject| Ok((*subject, start(*subject, data.path(), warm_up)?)));
    let mut servers = started.collect::<Result<Vec<_>>>()?;
    for round in 1..=rounds {
        for case in CASES {
            for (subject, server) in &mut servers {
                let measured =
                    server.throughput(case, span).with_context(|| format!("measure {subject:?}, {case:?}"))?;
                eprintln!("round {round}, {case:?}, {subject:?}: {measured:?}");
                report.add_throughput(case, *subject, measured);
            }
        }
        for (subject, server) in &mut servers {
            let latencies = server.latencies((seconds * SAMPLES_A_SECOND) as usize);
            report.add_latencies(*subject, latencies.with_context(|| format!("measure the latency of {subject:?}"))?);
        }
    }
    let tables = report.tables();
    print!("{tables}");
    if options.write { crate::suite::write_part("queues", tables) } else { Ok(()) }
}

fn start(subject: Subject, data: &Path, warm_up: Duration) -> Result<Box<dyn Server>> {
    Ok(match subject {
        Subject::Ottla => Box::new(ShareGroups::ottla(&data.join("ottla"))?),
        Subject::Bullmq => Box::new(BullMq::start(&data.join("redis"))?),
        Subject::Kafka => {
            let mut kafka = ShareGroups::kafka(&data.join("kafka"))?;
            let end = wait::now() + warm_up;
            for case in CASES.into_iter().rev().cycle().take_while(|_| wait::now() < end) {
                kafka.throughput(case, warm_up / 32).context("warm Kafka up")?;
            }
            Box::new(kafka)
        }
    })
}

impl Window {
    /// Measures the process `pid` during `work`, which returns its number of jobs.
    pub(crate) fn measure(pid: u32, work: impl FnOnce() -> Result<u64>) -> Result<Window> {
        let (before, began_at) = (CpuTime::without_jit(pid)?, wait::now());
        let jobs = work()?;
        let wall = wait::now() - began_at;
        ensure!(jobs > 0, "the window has no job");
        Ok(Window { jobs, cpu: CpuTime::without_jit(pid)?.since(&before), wall })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ottla_finishes_jobs_under_the_load() -> Result<()> {
        let data = tempfile::tempdir()?;
        let mut ottla = start(Subject::Ottla, data.path(), Duration::ZERO)?;
        let measured = ottla.throughput(Case { workers: 3, at_a_time: 10 }, Duration::from_millis(100))?;
        assert!((10..=measured.adding.jobs).contains(&measured.working.jobs), "{measured:?}");
        assert_eq!(ottla.latencies(3)?.len(), 3);
        Ok(())
    }
}
