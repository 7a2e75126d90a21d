//! [`Supervisor`]: ends and starts nodes, and does for them what `docs/operating/recovery.md` asks of an operator.
//!
//! It restarts a node that has failed or lost a directory after an I/O error, and empties one that rejects its disk.
//! A node that needs either without such a fault is a violation. Only after several harms does it choose between two copies of a replica.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_base::{Entropy, Offset};
use ottla_net::timer;
use ottla_storage::disk::sim::SimDisk;
use ottla_storage::disk::{Disk, remove_tree};

use super::files;
use super::node_log::NodeLog;
use crate::nemesis::next_event;
use crate::node::NodeEvent;
use crate::world::World;

const TICK: Duration = Duration::from_millis(50);
const RESTART_DELAY: Duration = Duration::from_millis(300);

/// The number of failures after which a node counts as rejecting its disk.
const FAILURES_MAX: usize = 3;

/// Words of the error about a replica that is in two log directories.
const DUPLICATE: &str = "the current copy cannot be determined";

/// The supervisor of all nodes.
pub(super) struct Supervisor {
    pub(super) log: NodeLog,
    pub(super) machines: Vec<Machine>,
}

/// The state of one machine since the cluster was last whole.
#[derive(Clone, Default)]
pub(super) struct Machine {
    /// The world's time of its next start.
    pub(super) start_at: Option<Duration>,
    /// The world's time at which it is ended once more.
    pub(super) interrupt_at: Option<Duration>,
    /// The number of the read of its next start that fails.
    pub(super) failing_read: Option<u64>,
    pub(super) has_io_error: bool,
    pub(super) may_reject_disk: bool,
    /// True if it has suffered several harms at once, and the other nodes none.
    pub(super) may_have_duplicates: bool,
    pub(super) is_emptied: bool,
    failures: usize,
    /// The number of the first line of the log that may be about its process.
    first_line: usize,
}

impl Supervisor {
    pub(super) fn new(world: &World, prints: bool) -> Supervisor {
        let machines = vec![Machine::default(); world.nodes.len()];
        Supervisor { log: NodeLog::capture(prints), machines }
    }

    /// True if all nodes run, and nothing is planned for them.
    pub(super) fn is_idle(&self, world: &World) -> bool {
        world.nodes.iter().zip(&self.machines).all(|(node, it)| node.is_running() && it.interrupt_at.is_none())
    }

    /// Ends the faults of all disks, and with them every excuse for a failure.
    pub(super) fn end_faults(&mut self, world: &World) {
        world.nodes.iter().for_each(|node| node.disk().fail_read_at(u64::MAX));
        self.machines.fill(Machine { first_line: self.log.line_count(), ..Machine::default() });
    }

    /// Looks after the nodes for `span`.
    pub(super) async fn run_for(&mut self, world: &mut World, span: Duration) {
        let until = world.elapsed() + span;
        while world.elapsed() < until {
            for index in 0..self.machines.len() {
                self.look_after(world, index).await;
            }
            match timer::timeout(TICK, next_event(&mut world.nodes)).await {
                Ok((index, NodeEvent::Started)) => world.journal.trace(format_args!("node {} runs", index + 1)),
                Ok((index, NodeEvent::NotStarted(error) | NodeEvent::Failed(error))) => {
                    self.on_failure(world, index, &error).await;
                }
                Err(_) => {}
            }
        }
    }

    async fn look_after(&mut self, world: &mut World, index: usize) {
        let now = world.elapsed();
        let machine = &mut self.machines[index];
        let first_line = machine.first_line;
        let node = &mut world.nodes[index];
        if machine.start_at.take_if(|at| *at <= now).is_some() {
            world.journal.trace(format_args!("node {} is started", index + 1));
            if let Some(read) = machine.failing_read.take() {
                world.journal.fault(format_args!("node {}: read {read} of its start fails", index + 1));
                node.disk().fail_read_at(node.disk().read_count() + read);
                machine.has_io_error = true;
            }
            machine.first_line = self.log.line_count();
            node.begin_start();
        } else if machine.interrupt_at.take_if(|at| *at <= now).is_some()
            || machine.has_io_error && node.is_running() && self.log.has(first_line, &["log-dir-offline"])
        {
            self.restart(world, index).await;
        } else if machine.may_reject_disk && self.log.has(first_line, &["old copy", &format!("node {}", index + 1)]) {
            self.empty(world, index).await;
        } else if machine.may_have_duplicates && node.is_running() && self.log.has(first_line, &[DUPLICATE]) {
            self.remove_duplicates(world, index).await;
        }
    }

    /// Of each replica that an error names, keeps the copy with the newest records.
    async fn remove_duplicates(&mut self, world: &mut World, index: usize) {
        self.end(world, index, Ending::Stop).await;
        let disk = world.nodes[index].disk();
        disk.fail_read_at(u64::MAX);

        let first_line = self.machines[index].first_line;
        let is_named = |path: &PathBuf| self.log.has(first_line, &[DUPLICATE, &format!("{}", path.display())]);
        let log_directories = files::directories(disk, Path::new("/"));
        let directories = log_directories.iter().flat_map(|it| files::directories(disk, it));
        let mut copies = Vec::from_iter(directories.filter(|it| files::is_replica(it)).filter(is_named));
        copies.sort_by_cached_key(|copy| (files::name(copy).to_owned(), last_batch_offset(disk, copy)));

        for pair in copies.windows(2).filter(|pair| files::name(&pair[0]) == files::name(&pair[1])) {
            world.journal.trace(format_args!("node {}: {} is moved out of log.dirs", index + 1, pair[0].display()));
            remove_tree(&**disk, &pair[0]).expect("the disk has no fault");
            disk.sync_dir(files::parent(&pair[0])).expect("the disk has no fault");
        }

        self.machines[index].may_have_duplicates = false;
        self.machines[index].start_at = Some(world.elapsed() + RESTART_DELAY);
    }

    async fn on_failure(&mut self, world: &mut World, index: usize, error: &anyhow::Error) {
        let machine = &mut self.machines[index];
        machine.failures += 1;
        let what = format!("node {} has failed: {error:#}", index + 1);
        world.journal.trace(format_args!("{what}"));
        if machine.may_reject_disk && machine.failures == FAILURES_MAX {
            return self.empty(world, index).await;
        }
        if machine.failures > FAILURES_MAX || !(machine.may_reject_disk || machine.has_io_error) {
            world.journal.violation(format_args!("{what}"));
            return Box::pin(world.nodes[index].kill()).await;
        }
        Box::pin(world.nodes[index].kill()).await;
        machine.start_at = Some(world.elapsed() + RESTART_DELAY);
    }

    async fn restart(&mut self, world: &mut World, index: usize) {
        let ending = Ending::draw(&world.entropy);
        self.end(world, index, ending).await;
        self.machines[index].start_at = Some(world.elapsed() + RESTART_DELAY);
    }

    async fn empty(&mut self, world: &mut World, index: usize) {
        world.journal.trace(format_args!("node {} rejects its disk, and gets an empty one", index + 1));
        let start_at = Some(world.elapsed() + RESTART_DELAY);
        let node = &mut world.nodes[index];
        Box::pin(node.kill()).await;
        node.replace_disk(SimDisk::new(world.options.disk));
        self.machines[index] = Machine { start_at, is_emptied: true, ..Machine::default() };
    }

    /// Ends a node, which then stays off.
    pub(super) async fn end(&mut self, world: &mut World, index: usize, ending: Ending) {
        self.machines[index].start_at = None;
        ending.apply(world, index).await;
    }
}

/// The base offset of the last intact batch in the directory of a replica.
fn last_batch_offset(disk: &SimDisk, directory: &Path) -> Option<Offset> {
    let segments = files::below(disk, directory).into_iter().filter(|path| files::is_segment(path));
    let batches = segments.flat_map(|path| files::intact_batches(&files::read(disk, &path)));
    batches.map(|(_, batch)| batch.header().base_offset).max()
}

/// The ways to end a node.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ending {
    Stop,
    Kill,
    PowerCut,
}

impl Ending {
    pub(crate) fn draw(entropy: &dyn Entropy) -> Ending {
        super::pick(entropy, &[Ending::Stop, Ending::Kill, Ending::PowerCut, Ending::PowerCut])
    }

    pub(crate) async fn apply(self, world: &mut World, index: usize) {
        world.journal.fault(format_args!("node {}: {self:?}", index + 1));
        let node = &mut world.nodes[index];
        match self {
            Ending::Stop => Box::pin(node.stop()).await,
            Ending::Kill => Box::pin(node.kill()).await,
            Ending::PowerCut => {
                world.journal.power_cut();
                Box::pin(node.crash()).await;
            }
        }
    }
}
