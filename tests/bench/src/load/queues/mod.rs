//! Jobs of 100 bytes in a queue with one partition. Ottla and Kafka get the same requests from [`share_groups`], and
//! Redis those of [`bullmq`], whose program also runs on Ottla's package for Node.js. [`celery`] runs on both too.
//! [`crowd`], [`keys`] and [`schedules`] measure only Ottla.

mod bullmq;
mod celery;
mod crowd;
mod keys;
mod schedules;
mod share_groups;

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

pub(super) use self::schedules::with_schedules;
use super::{ACK_LATENCY, Driver};
use crate::case::{CeleryPart, Queue};
use crate::cluster::{Cluster, Server};
use crate::meter::Meter;
use crate::metric::{Metric, Round, latency_histogram, nanoseconds};
use crate::process::Process;

/// The jobs whose latency is measured, for each second of a window.
const SAMPLES_PER_SECOND: f64 = 100.0;

/// The members of a group send no heartbeats, so both windows of a turn must end within their session.
const SECONDS_MAX: f64 = 15.0;

/// The producers and workers of a new queue.
trait Clients {
    /// Adds jobs for a window, and returns their number.
    fn add(&mut self) -> Result<u64>;

    /// Finishes up to `added` jobs in about a window, and returns their number. No job is left half done.
    fn finish(&mut self, added: u64) -> Result<u64>;
}

/// Clients in another process. It prints a line when it is connected, and responds to each command with its number of jobs.
struct Program(Process);

impl Program {
    fn ready(mut process: Process) -> Result<Program> {
        process.receive::<u64>()?;
        Ok(Program(process))
    }
}

impl Clients for Program {
    fn add(&mut self) -> Result<u64> {
        self.0.send("add")?;
        self.0.receive()
    }

    fn finish(&mut self, _added: u64) -> Result<u64> {
        self.0.send("finish")?;
        self.0.receive()
    }
}

pub(super) struct Jobs<'c> {
    pub(super) cluster: &'c Cluster,
    pub(super) load: Queue,
}

impl Driver for Jobs<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let seconds = seconds.min(SECONDS_MAX);
        let span = Duration::from_secs_f64(seconds);
        match self.load {
            Queue::Throughput { workers, at_a_time } if self.cluster.server == Server::Redis => {
                self.throughput(meter, bullmq::many_workers(self.cluster, workers, at_a_time, span)?)
            }
            Queue::Throughput { workers, at_a_time } => {
                self.throughput(meter, share_groups::ShareGroup::open(self.cluster, workers, at_a_time, span)?)
            }
            Queue::Latency => self.latency(meter, (seconds * SAMPLES_PER_SECOND).ceil() as usize),
            Queue::Keys { is_ordered } => {
                self.throughput(meter, keys::KeyedJobs::open(self.cluster, is_ordered, span)?)
            }
            Queue::NodeWorker(worker) => self.throughput(meter, bullmq::one_worker(self.cluster, worker, span)?),
            Queue::Celery(CeleryPart::Whole) => self.adding_and_finishing(meter, celery::start(self.cluster, span)?),
            Queue::Celery(CeleryPart::Adding) => self.adding(meter, celery::start(self.cluster, span)?),
            Queue::Celery(CeleryPart::Working) => self.throughput(meter, celery::start(self.cluster, span)?),
            Queue::Crowd => crowd::measure(self.cluster, meter, span),
        }
    }
}

impl Jobs<'_> {
    /// The rate is that of finishing jobs. The CPU time of a job includes adding it.
    fn throughput(&self, meter: &Meter, mut clients: impl Clients) -> Result<Round> {
        let (added, adding) = meter.measure(&self.cluster.pids(), || clients.add())?;
        let (finished, mut usage) = meter.measure(&self.cluster.pids(), || clients.finish(added))?;
        ensure!(finished > 0, "no job was finished within the window");
        let cpu_seconds = adding.cpu_seconds / added as f64 + usage.cpu_seconds / finished as f64;
        usage.add(Metric::RecordsPerS, finished as f64 / usage.seconds);
        usage.add(Metric::CpuUsPerRecord, cpu_seconds * 1e6);
        Ok(usage.round)
    }

    fn adding(&self, meter: &Meter, mut clients: impl Clients) -> Result<Round> {
        let (added, mut usage) = meter.measure(&self.cluster.pids(), || clients.add())?;
        usage.add_count(Metric::RecordsPerS, Metric::CpuUsPerRecord, added);
        Ok(usage.round)
    }

    fn adding_and_finishing(&self, meter: &Meter, mut program: Program) -> Result<Round> {
        program.0.send("work")?;
        program.0.receive::<u64>()?;

        let run = || program.add().and_then(|added| program.finish(added));
        let (finished, mut usage) = meter.measure(&self.cluster.pids(), run)?;
        usage.add_count(Metric::RecordsPerS, Metric::CpuUsPerRecord, finished);
        Ok(usage.round)
    }

    fn latency(&self, meter: &Meter, samples: usize) -> Result<Round> {
        let sample = if self.cluster.server == Server::Redis { bullmq::latencies } else { share_groups::latencies };
        let (latencies, mut usage) = meter.measure(&self.cluster.pids(), || sample(self.cluster, samples))?;
        let mut histogram = latency_histogram();
        latencies.into_iter().for_each(|latency| histogram.saturating_record(nanoseconds(latency)));
        usage.add_latency(ACK_LATENCY, &histogram);
        Ok(usage.round)
    }
}

/// Runs `ottla queue create`, and returns the name of the new queue.
fn create_on_ottla(cluster: &Cluster) -> Result<String> {
    let Server::Ottla { binary } = &cluster.server else { bail!("the nodes do not run Ottla") };
    let queue = cluster.new_topic_name();
    let mut create = Command::new(binary);
    create.args(["queue", "create", &queue, "--partitions", "1", "--bootstrap-server"]);
    let output = create.arg(cluster.nodes[0].address.to_string()).output().context("run ottla")?;
    ensure!(output.status.success(), "create a queue: {}", String::from_utf8_lossy(&output.stderr));
    Ok(queue)
}
