//! [`BullMq`]: the program in `tests/clients/bullmq`, as a client of Redis.

use std::time::Duration;

use anyhow::Result;

use super::Clients;
use crate::cluster::Cluster;
use crate::process::Process;

pub(super) struct BullMq(Process);

impl BullMq {
    pub(super) fn open(redis: &Cluster, workers: usize, at_a_time: usize, span: Duration) -> Result<BullMq> {
        let mut process = start(redis, "throughput", &[workers as f64, at_a_time as f64, span.as_secs_f64()])?;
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

fn start(redis: &Cluster, name: &str, arguments: &[f64]) -> Result<Process> {
    let mut command = testkit::bullmq_program()?;
    command.args([name, &redis.nodes[0].address.port().to_string(), &redis.new_topic_name()]);
    Process::start(command.args(arguments.iter().map(f64::to_string)))
}
