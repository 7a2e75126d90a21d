//! The package of `packaging/node`, installed from a packed file. Its program, in `tests/clients/node-package`, checks
//! what becomes of its jobs.

use std::process::{ChildStdin, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use testkit::{Cluster, ClusterPlan, NodePackage, Redis, wait};

use super::worker::Process;

const QUEUE: &str = "email";

/// Short, because the jobs that a failed node has handed out wait for its end.
const LOCK_MS: u32 = 3_000;

/// The completed jobs that show that the program works: many more than it holds at a time.
const PROGRESS: usize = 50;

/// The time for a failover and a lock on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn the_package_passes_the_compiler_the_linter_and_its_own_tests() -> Result<()> {
    NodePackage::install()?.run_unit_tests()
}

#[test]
fn the_patterns_of_the_guide_have_the_results_of_bullmq_and_nestjs_and_jest_run() -> Result<()> {
    let package = NodePackage::install()?;
    // Two patterns wait for the end of a lock.
    let mut cluster = ClusterPlan::combined(1)
        .with_admin_pages()
        .setting("console.access", "open")
        .setting("group.share.min.record.lock.duration.ms", 2 * LOCK_MS)
        .setting("group.share.record.lock.duration.ms", 2 * LOCK_MS)
        .start()?;
    let port = cluster.node(1).admin_address().port();
    package.run_guide(port)?;
    package.run_frameworks(port)
}

#[test]
#[ignore = "only checks the recorded results: cargo xtask soak bullmq-guide"]
fn bullmq_on_redis_has_the_recorded_results() -> Result<()> {
    let (package, redis) = (NodePackage::install()?, Redis::start()?);
    package.run_guide_on_bullmq(redis.address().port())
}

#[test]
fn a_program_for_bullmq_finishes_every_job_while_one_node_is_killed_and_one_hangs() -> Result<()> {
    let package = NodePackage::install()?;
    let mut cluster = ClusterPlan::combined(3)
        .with_admin_pages()
        .setting("console.access", "open")
        .setting("offsets.topic.num.partitions", 1)
        .setting("share.coordinator.state.topic.num.partitions", 1)
        .setting("group.share.min.record.lock.duration.ms", LOCK_MS)
        .setting("group.share.record.lock.duration.ms", LOCK_MS)
        .start()?;
    Program::start(&package, "calls", &mut cluster, &[1])?.finish()?;

    // The package uses the nodes in this order, so each fault hits the one that has issued its receipts.
    let first = cluster.leader(QUEUE, 0);
    let nodes = [first, first % 3 + 1, (first + 1) % 3 + 1];
    let program = Program::start(&package, "failover", &mut cluster, &nodes)?;
    wait_until_in_sync(&cluster);
    program.progress("before the faults")?;

    cluster.node(nodes[0]).kill()?;
    program.progress("after the kill")?;
    cluster.node(nodes[0]).start()?;
    wait_until_in_sync(&cluster);

    cluster.node(nodes[1]).pause()?;
    program.progress("while a node hangs")?;
    cluster.node(nodes[1]).resume()?;
    wait_until_in_sync(&cluster);
    program.progress("after the hang")?;
    program.finish()
}

fn wait_until_in_sync(cluster: &Cluster) {
    [QUEUE, "__queue_state", "__consumer_offsets"].into_iter().for_each(|topic| cluster.wait_until_in_sync(topic));
}

/// A running command of the program.
struct Program {
    process: Process,
    input: Option<ChildStdin>,
}

impl Program {
    fn start(package: &NodePackage, name: &str, cluster: &mut Cluster, nodes: &[u8]) -> Result<Program> {
        let mut command = package.program();
        command.arg(name).args(nodes.iter().map(|node| cluster.node(*node).admin_address().port().to_string()));
        let mut input = None;
        let process = Process::start(|stdout, stderr| {
            let mut child = command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr).spawn()?;
            input = child.stdin.take();
            Ok(child)
        })?;
        Ok(Program { process, input })
    }

    /// Waits until it has completed further jobs.
    fn progress(&self, when: &str) -> Result<()> {
        let completed = || self.process.stdout().lines().count();
        let goal = completed() + PROGRESS;
        wait::for_up_to(PATIENCE, || (completed() >= goal).then_some(()))
            .with_context(|| format!("the program has stalled {when}:\n{}", self.process.stderr()))
    }

    /// Ends its input, and waits until it has passed its checks and has exited by itself.
    fn finish(mut self) -> Result<()> {
        drop(self.input.take());
        let status = wait::for_up_to(PATIENCE, || self.process.status());
        ensure!(
            status.is_some_and(|it| it.success()),
            "the program's status is {status:?}:\n{}",
            self.process.stderr()
        );
        Ok(())
    }
}
