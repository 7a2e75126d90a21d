//! [`BullMq`]: the program in `tests/clients/bullmq`, on BullMQ and Redis or on Ottla's package for Node.js.

use std::time::Duration;

use anyhow::{Context as _, Result};

use super::{Clients, create_on_ottla};
use crate::cluster::{Cluster, Server};
use crate::process::Process;

/// The backlog of one worker for each second of a window, which ends early if the worker is faster.
const JOBS_PER_SECOND: f64 = 10_000.0;

pub(super) struct BullMq(Process);

impl BullMq {
    pub(super) fn open(redis: &Cluster, workers: usize, at_a_time: usize, span: Duration) -> Result<BullMq> {
        BullMq::ready(start(redis, "throughput", &[workers as f64, at_a_time as f64, span.as_secs_f64()])?)
    }

    pub(super) fn one_worker(cluster: &Cluster, concurrency: usize, span: Duration) -> Result<BullMq> {
        let seconds = span.as_secs_f64();
        BullMq::ready(start(cluster, "backlog", &[concurrency as f64, seconds * JOBS_PER_SECOND, seconds])?)
    }

    fn ready(mut process: Process) -> Result<BullMq> {
        process.receive::<u64>()?;
        Ok(BullMq(process))
    }
}

impl Clients for BullMq {
    fn add(&mut self) -> Result<u64> {
        self.0.send("add")?;
        self.0.receive()
    }

    fn finish(&mut self, _added: u64) -> Result<u64> {
        self.0.send("finish")?;
        self.0.receive()
    }
}

/// Adds `samples` jobs one by one, and returns the time until an idle worker had each.
pub(super) fn latencies(redis: &Cluster, samples: usize) -> Result<Vec<Duration>> {
    let mut process = start(redis, "latency", &[samples as f64])?;
    (0..samples).map(|_| process.receive().map(Duration::from_micros)).collect()
}

fn start(cluster: &Cluster, name: &str, arguments: &[f64]) -> Result<Process> {
    let mut command = testkit::bullmq_program()?;
    let (address, queue) = if cluster.server == Server::Redis {
        (cluster.nodes[0].address, cluster.new_topic_name())
    } else {
        command.env("QUEUE_MODULE", testkit::build::workspace_dir().join("packaging/node/dist/index.js"));
        (cluster.http_address.context("the node does not serve HTTP")?, create_on_ottla(cluster)?)
    };
    command.args([name, &address.port().to_string(), &queue]);
    Process::start(command.args(arguments.iter().map(f64::to_string)))
}
