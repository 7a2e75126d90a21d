//! [`BullMq`]: a Redis that syncs every write, under the program in `tests/clients/bullmq`.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result};
use testkit::{Client, free_port, wait};

use super::{Case, Server, Throughput, Window};
use crate::disk;
use crate::process::ChildGuard;

/// Snapshots and rewrites of the log are off, because the CPU time of the process that Redis forks for them would not be counted.
const REDIS_SETTINGS: [[&str; 2]; 5] = [
    ["--bind", "127.0.0.1"],
    ["--appendonly", "yes"],
    ["--appendfsync", "always"],
    ["--save", ""],
    ["--auto-aof-rewrite-percentage", "0"],
];

#[derive(Debug)]
pub(super) struct BullMq {
    redis: ChildGuard,
    port: u16,
    queues_made: u32,
}

/// One run of the program.
struct Load {
    _process: ChildGuard,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl BullMq {
    pub(super) fn start(data: &Path) -> Result<BullMq> {
        disk::create(data)?;
        let (port, mut command) = (free_port()?, Command::new("redis-server"));
        command.args(REDIS_SETTINGS.concat()).args(["--port", &port.to_string()]).current_dir(data);
        let redis =
            command.stdout(Stdio::null()).spawn().context("run redis-server; Debian's package has that name")?;
        let redis = ChildGuard::new(redis);
        let listens = || Client::connect(([127, 0, 0, 1], port).into()).ok();
        wait::for_up_to(wait::TIMEOUT, listens).context("Redis does not listen")?;
        Ok(BullMq { redis, port, queues_made: 0 })
    }

    fn load(&mut self, name: &str, arguments: &[f64]) -> Result<Load> {
        self.queues_made += 1;
        let mut command = testkit::bullmq_program()?;
        command.args([name, &self.port.to_string(), &format!("jobs-{}", self.queues_made)]);
        command.args(arguments.iter().map(f64::to_string)).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().context("run node")?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).expect("both were asked for");
        Ok(Load { _process: ChildGuard::new(child), input, output: BufReader::new(output).lines() })
    }
}

impl Server for BullMq {
    fn throughput(&mut self, case: Case, span: Duration) -> Result<Throughput> {
        let mut load = self.load("throughput", &[case.workers as f64, case.at_a_time as f64, span.as_secs_f64()])?;
        load.read_number()?;
        let adding = Window::measure(self.redis.pid(), || load.next_window())?;
        Ok(Throughput { adding, working: Window::measure(self.redis.pid(), || load.next_window())? })
    }

    fn latencies(&mut self, samples: usize) -> Result<Vec<Duration>> {
        let mut load = self.load("latency", &[samples as f64])?;
        (0..samples).map(|_| load.read_number().map(Duration::from_micros)).collect()
    }
}

impl Load {
    fn next_window(&mut self) -> Result<u64> {
        writeln!(self.input).context("write to the program on BullMQ")?;
        self.read_number()
    }

    fn read_number(&mut self) -> Result<u64> {
        let line = self.output.next().context("the program on BullMQ has ended")??;
        line.parse().with_context(|| format!("the program on BullMQ has printed {line:?}"))
    }
}
