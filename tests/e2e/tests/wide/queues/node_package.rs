//! The package of `packaging/node`, installed from a packed file. Its programs, in `tests/clients/node-package`, `bullmq`
//! and `nestjs`, check what becomes of their jobs.

use std::process::{ChildStdin, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use testkit::certificates::Authority;
use testkit::{Cluster, ClusterPlan, Launcher, NodePackage, OttlaCli, Redis, free_port, wait};

use super::worker::Process;

const QUEUE: &str = "email";

/// The topic of the NestJS application's queue.
const NESTJS_QUEUE: &str = "shop--mail";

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
fn the_patterns_of_the_guide_have_the_results_of_bullmq() -> Result<()> {
    let package = NodePackage::install()?;
    // Two patterns wait for the end of a lock.
    let mut cluster = ClusterPlan::combined(1)
        .with_admin_pages()
        .setting("console.access", "open")
        .setting("group.share.min.record.lock.duration.ms", 2 * LOCK_MS)
        .setting("group.share.record.lock.duration.ms", 2 * LOCK_MS)
        .start()?;
    package.run_guide(cluster.node(1).admin_address().port())
}

#[test]
fn bullmq_runs_under_jest_with_tls_and_a_login() -> Result<()> {
    let (package, authority, password) = (NodePackage::install()?, Authority::new(), "correct horse");
    let (plain, secure) = (format!("127.0.0.1:{}", free_port()?), free_port()?);
    let launcher = Launcher::default()
        .listen_at(plain.parse()?)
        .setting("listeners", format!("PLAINTEXT://{plain},SASL_SSL://127.0.0.1:{secure}"))
        .settings(authority.issue("node").settings())
        .setting("sasl.enabled.mechanisms", "SCRAM-SHA-256")
        .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        // The test adds its user through the listener without a login.
        .setting("super.users", "User:ANONYMOUS;User:jest")
        .setting("console.access", "login");
    let broker = launcher.admin()?.start()?;
    OttlaCli::new(plain).run(&["user", "add", "jest", "--password-stdin"], password.as_bytes())?;
    package.run_jest(broker.admin_address().port(), &authority.path(), password)
}

#[test]
#[ignore = "only checks the recorded results: cargo xtask soak bullmq-guide"]
fn bullmq_on_redis_has_the_recorded_results() -> Result<()> {
    let (package, redis) = (NodePackage::install()?, Redis::start()?);
    package.run_guide_on_bullmq(redis.address().port())
}

#[test]
fn a_program_and_a_nestjs_application_finish_every_job_while_nodes_are_killed_or_hang() -> Result<()> {
    let package = NodePackage::install()?;
    let mut cluster = ClusterPlan::combined(3)
        .with_admin_pages()
        .setting("console.access", "open")
        .setting("offsets.topic.num.partitions", 1)
        .setting("share.coordinator.state.topic.num.partitions", 1)
        .setting("group.share.min.record.lock.duration.ms", LOCK_MS)
        .setting("group.share.record.lock.duration.ms", LOCK_MS)
        .start()?;
    Program::start(package.program().arg("calls"), &mut cluster, &[1])?.finish()?;

    // The package uses the nodes in this order, so each fault hits the one that has issued its receipts.
    let nodes = from_leader_of(QUEUE, &cluster);
    let program = Program::start(package.program().arg("failover"), &mut cluster, &nodes)?;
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
    program.finish()?;

    OttlaCli::new(cluster.node(1).bootstrap()).run(&["queue", "create", NESTJS_QUEUE], b"")?;
    cluster.wait_until_in_sync(NESTJS_QUEUE);
    let nodes = from_leader_of(NESTJS_QUEUE, &cluster);
    let application = Program::start(&mut package.nestjs_application(), &mut cluster, &nodes)?;
    application.progress("in NestJS before the kill")?;
    cluster.node(nodes[0]).kill()?;
    application.progress("in NestJS after the kill")?;
    application.finish()
}

/// The three nodes, beginning with the leader of `queue`.
fn from_leader_of(queue: &str, cluster: &Cluster) -> [u8; 3] {
    let first = cluster.leader(queue, 0);
    [first, first % 3 + 1, (first + 1) % 3 + 1]
}

fn wait_until_in_sync(cluster: &Cluster) {
    [QUEUE, "__queue_state", "__consumer_offsets"].into_iter().for_each(|topic| cluster.wait_until_in_sync(topic));
}

/// A running program, which prints a line for each completed job.
struct Program {
    process: Process,
    input: Option<ChildStdin>,
}

impl Program {
    fn start(command: &mut Command, cluster: &mut Cluster, nodes: &[u8]) -> Result<Program> {
        command.args(nodes.iter().map(|node| cluster.node(*node).admin_address().port().to_string()));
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
