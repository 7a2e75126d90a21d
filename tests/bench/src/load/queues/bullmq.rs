//! The program in `tests/clients/bullmq`, on BullMQ with Redis or Ottla as its backend.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::{Program, create_on_ottla};
use crate::case::NodeWorker;
use crate::cluster::{Cluster, Server};
use crate::process::Process;

/// The backlog of one worker for each second of a window, which ends early if the worker is faster.
const JOBS_PER_SECOND: f64 = 10_000.0;

pub(super) fn many_workers(redis: &Cluster, workers: usize, at_a_time: usize, span: Duration) -> Result<Program> {
    let arguments = [workers as f64, at_a_time as f64, span.as_secs_f64()];
    Program::ready(Process::start(&mut command(redis, "throughput", &arguments)?)?)
}

pub(super) fn one_worker(cluster: &Cluster, worker: NodeWorker, span: Duration) -> Result<Program> {
    let seconds = span.as_secs_f64();
    let arguments = [worker.concurrency as f64, seconds * JOBS_PER_SECOND, seconds, worker.failing_percent as f64];
    let mut command = command(cluster, "backlog", &arguments)?;
    if cluster.server != Server::Redis {
        command.env("OTTLA_BACKEND", testkit::build::workspace_dir().join("packaging/node/dist/index.js"));
    }
    Program::ready(Process::start(&mut command)?)
}

/// Adds `samples` jobs one by one, and returns the time until an idle worker had each.
pub(super) fn latencies(redis: &Cluster, samples: usize) -> Result<Vec<Duration>> {
    let mut process = Process::start(&mut command(redis, "latency", &[samples as f64])?)?;
    (0..samples).map(|_| process.receive().map(Duration::from_micros)).collect()
}

fn command(cluster: &Cluster, name: &str, arguments: &[f64]) -> Result<Command> {
    let (address, queue) = if cluster.server == Server::Redis {
        (cluster.nodes[0].address, cluster.new_topic_name())
    } else {
        (cluster.http_address.context("the node does not serve HTTP")?, create_on_ottla(cluster)?)
    };
    let mut command = testkit::bullmq_program()?;
    command.args([name, &address.port().to_string(), &queue]).args(arguments.iter().map(f64::to_string));
    Ok(command)
}
