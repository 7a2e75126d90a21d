//! The hot-path benchmark. It measures every case on the floor, on Ottla and optionally on Apache Kafka, in several rounds, and prints one
//! report.
//!
//! A round goes case by case, so that the compared figures are measured within seconds of one another. The order of the subjects changes
//! from round to round. The page cache is reset before every measurement. Round 0 warms everything up and does not count; an additional
//! round after the last is for the profiler.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use testkit::page_cache;

use crate::broker::{Broker, Kind};
use crate::case::{CASES, Case, Load};
use crate::machine::{self, Machine};
use crate::measurement::Measurement;
use crate::profile::Profiler;
use crate::report::{CaseReport, Report, Subject};
use crate::workload::{self, Workload};
use crate::{batches, disk, floor, topics, window};

/// The number of appends in each round of the fdatasync probe.
const PROBE_APPENDS: usize = 500;

/// The options of the benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The broker's binary; by default what `OTTLA_BIN` names
    #[arg(long, value_name = "PATH")]
    broker: Option<PathBuf>,
    /// Another binary of Ottla that takes turns with it, such as that before a change
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
    /// Measure no Ottla: only the floor, and Apache Kafka if it is given
    #[arg(long, conflicts_with = "broker")]
    without_broker: bool,
    /// A further setting for the broker (repeatable)
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
    /// Measured rounds; the table shows medians
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// Measure only this case (repeatable)
    #[arg(long = "case", value_name = "NAME", value_parser = case_names())]
    cases: Vec<String>,
    /// Where data is written: a disk, not a tmpfs
    #[arg(long, default_value = "target/bench")]
    dir: PathBuf,
    /// An Apache Kafka to measure in the same run
    #[arg(long, value_name = "ADDRESS:PORT", requires = "kafka_pid")]
    kafka: Option<SocketAddr>,
    /// Its process id
    #[arg(long, requires = "kafka")]
    kafka_pid: Option<u32>,
    /// After the measured rounds, record a profile of every broker in every case with `perf`, into this directory
    #[arg(long, value_name = "DIRECTORY")]
    perf: Option<PathBuf>,
    /// Print JSON instead of the table
    #[arg(long)]
    json: bool,
}

fn case_names() -> clap::builder::PossibleValuesParser {
    clap::builder::PossibleValuesParser::new(CASES.iter().map(|case| case.name))
}

/// Measures all chosen cases and prints the report. Errors: a limit was missed.
pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(options.runs > 0, "--runs must be at least 1");
    let is_chosen = |case: &&Case| options.cases.is_empty() || options.cases.iter().any(|name| name == case.name);
    let cases: Vec<&Case> = CASES.iter().filter(is_chosen).collect();
    let rounds = 1 + options.runs + usize::from(options.perf.is_some());

    let data = disk::temporary_directory(&options.dir)?;
    let machine = Machine::describe(data.path())?;
    let brokers = brokers(options, data.path())?;
    let bytes: u64 = cases.iter().map(|case| workload::bytes_written(case, rounds)).sum::<Result<u64>>()?;
    disk::ensure_space(data.path(), bytes * brokers.len().max(1) as u64)?;

    let reports = cases.iter().map(|case| CaseReport::new(case)).collect();
    let profiler = options.perf.as_deref().map(Profiler::new).transpose()?;
    let mut bench = Bench { data, brokers, runs: options.runs, profiler, reports, levelled: true };
    bench.prepare(&cases)?;
    for round in 0..rounds {
        for (index, case) in cases.iter().enumerate() {
            bench.measure_all(index, case, round)?;
        }
    }
    let levelled = bench.levelled;
    let report = Report { machine, runs: options.runs, levelled, cases: bench.finish(&cases, rounds)? };
    if options.json {
        println!("{}", serde_json::to_string_pretty(&report.summary()).context("write JSON")?);
    } else {
        print!("{}", report.summary().table());
    }
    ensure!(report.is_within_limits(), "a limit was missed");
    Ok(())
}

fn brokers(options: &Options, data: &Path) -> Result<Vec<Broker>> {
    let mut brokers = Vec::new();
    if !options.without_broker {
        brokers.push(Broker::start(Kind::Ottla, options.broker.as_deref(), &data.join("ottla"), &options.overrides)?);
    }
    if let Some(binary) = &options.baseline {
        brokers.push(Broker::start(Kind::Baseline, Some(binary), &data.join("baseline"), &options.overrides)?);
    }
    if let (Some(address), Some(pid)) = (options.kafka, options.kafka_pid) {
        brokers.push(Broker::external(address, pid));
    }
    Ok(brokers)
}

struct Bench {
    data: TempDir,
    brokers: Vec<Broker>,
    /// Rounds from 1 to this one count; a later one is profiled.
    runs: usize,
    profiler: Option<Profiler>,
    reports: Vec<CaseReport>,
    /// True if the page cache could be reset before every measurement so far.
    levelled: bool,
}

impl Bench {
    /// Prepares the data of the fetch cases: a topic on every broker, and a file for the floor.
    fn prepare(&self, cases: &[&Case]) -> Result<()> {
        for case in cases {
            let Load::Fetch { batch, working_set, .. } = case.load else { continue };
            let bytes = batches::build(batch)?;
            let count = working_set / bytes.len();
            disk::write_repeated(&self.served_file(case), &bytes, count)?;
            let fetches = workload::fetches(case)?;
            let topic = workload::topic(case, 0);
            for broker in &self.brokers {
                topics::create_filled(broker.address, &topic, &bytes, count as u64)?;
                topics::check_fetches(broker.address, &topic, &fetches.offsets, fetches.bytes)?;
            }
        }
        Ok(())
    }

    fn measure_all(&mut self, index: usize, case: &Case, round: usize) -> Result<()> {
        // Builds of Ottla share a window. Kafka has its own, because a JVM goes on working when its turn is over.
        let builds = self.brokers.iter().filter(|broker| broker.is_started_here()).count();
        // The first subject changes with each round.
        for turn in round..round + 3 {
            match turn % 3 {
                0 if case.has_floor() => self.measure_floor(index, case, round)?,
                0 => self.probe_disk(index, case, round)?,
                1 => self.measure_brokers(index, case, round, 0..builds)?,
                _ => self.measure_brokers(index, case, round, builds..self.brokers.len())?,
            }
        }
        Ok(())
    }

    fn probe_disk(&mut self, index: usize, case: &Case, round: usize) -> Result<()> {
        self.levelled &= reset_page_cache(self.data.path(), case, 1)?;
        let latency = machine::probe_fdatasync(self.data.path(), PROBE_APPENDS)?;
        if self.is_counted(round) {
            self.reports[index].fdatasync.push(latency);
        }
        Ok(())
    }

    fn measure_floor(&mut self, index: usize, case: &Case, round: usize) -> Result<()> {
        let workload = Workload::new(case, round)?;
        let written = self.data.path().join("floor");
        disk::create(&written)?;
        self.levelled &= reset_page_cache(self.data.path(), case, 1)?;
        let (floor, address) = floor::start(case, &workload, &written, &self.served_file(case))?;
        let measurement = window::measure(case, &[(address, floor.pid())], &workload)
            .with_context(|| format!("measure the floor, {}", case.name))?
            .remove(0);
        drop(floor);
        disk::remove(&written)?;
        self.record(index, case, round, Subject::Floor, measurement);
        Ok(())
    }

    fn measure_brokers(&mut self, index: usize, case: &Case, round: usize, brokers: Range<usize>) -> Result<()> {
        let mut brokers: Vec<&Broker> = self.brokers[brokers].iter().collect();
        if brokers.is_empty() {
            return Ok(());
        }
        if round % 2 == 1 {
            brokers.reverse();
        }
        if let Load::Produce { batch, partitions, acks } = case.load {
            let (topic, batch) = (workload::topic(case, round), batches::build(batch)?);
            for broker in &brokers {
                topics::create(broker.address, &topic, partitions, broker.topic_configs(acks), &batch)?;
            }
        }
        let workload = Workload::new(case, round)?;
        self.levelled &= reset_page_cache(self.data.path(), case, brokers.len())?;
        let subjects: Vec<Subject> = brokers.iter().map(|broker| broker.kind.into()).collect();
        let mut recordings = Vec::new();
        if let Some(profiler) = self.profiler.as_ref().filter(|_| round > self.runs) {
            for broker in &brokers {
                recordings.push(profiler.record(broker.pid, case.name, broker.kind.into())?);
            }
        }
        let servers: Vec<_> = brokers.iter().map(|broker| (broker.address, broker.pid)).collect();
        let measurements = window::measure(case, &servers, &workload)
            .with_context(|| format!("measure {subjects:?}, {}", case.name))?;
        recordings.into_iter().try_for_each(|recording| recording.finish())?;
        for (subject, measurement) in subjects.into_iter().zip(measurements) {
            self.record(index, case, round, subject, measurement);
        }
        Ok(())
    }

    fn record(&mut self, index: usize, case: &Case, round: usize, subject: Subject, measurement: Measurement) {
        eprintln!("round {round}, {}, {subject}: {}", case.name, measurement.line());
        if self.is_counted(round) {
            self.reports[index].add(subject, measurement);
        }
    }

    fn is_counted(&self, round: usize) -> bool {
        (1..=self.runs).contains(&round)
    }

    fn served_file(&self, case: &Case) -> PathBuf {
        self.data.path().join(format!("served-{}", case.name))
    }

    /// Stops the brokers that the benchmark has started, deletes the topics on the others, and returns the reports.
    fn finish(self, cases: &[&Case], rounds: usize) -> Result<Vec<CaseReport>> {
        for broker in self.brokers {
            if !broker.is_started_here() {
                for topic in cases.iter().flat_map(|case| workload::topics(case, rounds)) {
                    topics::delete(broker.address, &topic)?;
                }
            }
            broker.stop()?;
        }
        Ok(self.reports)
    }
}

/// Brings memory into the same state before each measurement: an empty page cache, and enough memory for the case that the host already
/// backs. Returns false if resetting the page cache is not permitted.
fn reset_page_cache(data: &Path, case: &Case, servers: usize) -> Result<bool> {
    let levelled = page_cache::reset();
    page_cache::warm(data, workload::bytes_written(case, servers)?)?;
    Ok(levelled)
}
