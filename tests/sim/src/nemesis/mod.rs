//! [`Nemesis`]: injects faults into a world one after another, and ends them.
//!
//! It keeps a schedule of planned actions. A node that ends by itself is a violation unless its disk was made to fail. `fault.rs` has the
//! kinds of faults, `cluster.rs` injects those that involve several nodes.

mod cluster;
mod fault;
#[cfg(test)]
mod tests;
mod torn_logs;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::{join_all, select_all};
use ottla_base::{BrokerId, Entropy, Lane, SeededEntropy};
use ottla_net::timer;
use ottla_net::transport::{DnsFault, LinkFault, SimNetwork};
use ottla_storage::disk::sim::SyncFault;
use ottla_storage::disk::{Disk, EntryKind};

pub use fault::Fault;

use crate::journal::Journal;
use crate::node::{NodeEvent, SimNode};
use crate::world::World;

/// The lanes that a fault may hold, each on its own.
const HELD_LANES: &[Lane] =
    &[Lane::Flush, Lane::QuorumFlush, Lane::ColdRead, Lane::Replication, Lane::Roles, Lane::Background];

/// All lanes.
const LANES: &[Lane] = &[
    Lane::Flush,
    Lane::QuorumFlush,
    Lane::ColdRead,
    Lane::Replication,
    Lane::Roles,
    Lane::Background,
    Lane::Append,
    Lane::Groups,
];

/// Time limit for a start without faults.
const START_MAX: Duration = Duration::from_secs(60);

/// Time limit for a stop without faults.
const STOP_MAX: Duration = Duration::from_secs(20);

/// The maximum duration of a fault that has to be ended, in milliseconds.
const FAULT_MS_MAX: u64 = 8000;

/// The maximum duration of a fault of DNS, in milliseconds. It overlaps several other faults.
const DNS_FAULT_MS_MAX: u64 = 20_000;

/// The maximum time for which a machine is down, in milliseconds.
const DOWN_MS_MAX: u64 = 3000;

/// The maximum error of a wall clock, in milliseconds. It is less than the hour by which a record's timestamp may be ahead of the clock.
const SKEW_MS_MAX: u64 = 3_000_000;

/// A planned action.
#[derive(Clone, Copy, Debug)]
enum PlannedAction {
    InjectFault,
    Start(usize),
    /// Ends the node if it is still starting.
    InterruptStart(usize),
    Release(usize, Lane),
    GrantRoom(usize),
    Heal(IpAddr, IpAddr),
    SpeedUp(IpAddr, IpAddr),
    RepairDns(IpAddr),
}

/// The fault injector of one world.
pub(crate) struct Nemesis {
    entropy: SeededEntropy,
    faults: Vec<Fault>,
    fault_pause_max: Duration,
    clients: Vec<IpAddr>,
    agenda: BTreeMap<(Duration, u64), PlannedAction>,
    next_number: u64,
    /// For each node, true if its disk was made to fail since the last power cut.
    disk_is_bad: Vec<bool>,
    /// The machine that never returns, if there is one.
    lost_machine: Option<usize>,
    /// The nodes whose disks were unreadable at some time, so that they may have given up records.
    damaged: Vec<usize>,
}

/// The way in which a node ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NodeEnd {
    Power,
    Process,
}

impl Nemesis {
    pub(crate) fn new(world: &World, clients: Vec<IpAddr>) -> Nemesis {
        Nemesis {
            entropy: world.entropy.fork(),
            faults: world.options.faults.clone(),
            fault_pause_max: world.options.fault_pause_max,
            clients,
            agenda: BTreeMap::new(),
            next_number: 0,
            disk_is_bad: vec![false; world.nodes.len()],
            lost_machine: None,
            damaged: Vec::new(),
        }
    }

    /// Injects faults until the world's time is `until`.
    pub(crate) async fn inject_faults(&mut self, world: &mut World, until: Duration) {
        self.plan_fault(world);
        while world.journal.elapsed() < until {
            let ((due, _), _) = self.agenda.first_key_value().expect("the next strike is always planned");
            let pause = due.min(&until).saturating_sub(world.journal.elapsed());
            tokio::select! {
                biased;
                (node, event) = next_event(&mut world.nodes) => self.on_node_event(world, node, event).await,
                () = timer::sleep(pause) => self.run_due_action(world).await,
            }
        }
    }

    /// Ends any node at once, and injects one more fault. The next [`Nemesis::inject_faults`] ends both.
    pub(crate) async fn strike(&mut self, world: &mut World) {
        let node = self.entropy.below(world.nodes.len() as u64) as usize;
        let fault = if self.entropy.one_in(3) { Fault::Kill } else { Fault::PowerCut };
        self.inject(world, node, fault).await;
        self.inject_any(world).await;
    }

    /// Ends every fault, and starts every node that is not running.
    pub(crate) async fn heal(&mut self, world: &mut World) {
        world.journal.trace(format_args!("the trouble is over"));
        self.agenda.clear();
        let nodes: Vec<_> = world.nodes.iter().map(|node| node.address().ip()).collect();
        for (index, address) in nodes.iter().enumerate() {
            for peer in self.clients.iter().chain(&nodes[..index]) {
                heal_link(&world.network, *peer, *address);
            }
            world.network.set_dns_fault(*address, DnsFault::default());
            let node = &mut world.nodes[index];
            node.clock().set_skew_ms(0);
            world.journal.clock_set(index, 0);
            node.disk().set_capacity(world.options.disk.capacity);
            if let Some(workers) = node.workers() {
                LANES.iter().for_each(|lane| workers.release(*lane));
            }
            if self.disk_is_bad[index] {
                self.cut_power(world, index).await;
            }
        }
        self.start_all(world).await;
    }

    /// Cuts the power of every node, and then starts them again.
    pub(crate) async fn power_cycle(&mut self, world: &mut World) {
        for index in 0..world.nodes.len() {
            self.cut_power(world, index).await;
        }
        self.start_all(world).await;
    }

    /// Keeps a machine from being started; `None` lets all return.
    pub(crate) fn set_lost_machine(&mut self, index: Option<usize>) {
        self.lost_machine = index;
    }

    /// Stops every running node in order, and returns their indexes.
    pub(crate) async fn stop_all(&mut self, world: &mut World) -> Vec<usize> {
        let running: Vec<_> = (0..world.nodes.len()).filter(|index| world.nodes[*index].is_running()).collect();
        for index in &running {
            self.stop(world, *index).await;
        }
        running
    }

    /// Ends every node by a random method and starts it again, one after another.
    pub(crate) async fn restart(&mut self, world: &mut World) {
        for index in 0..world.nodes.len() {
            match self.entropy.below(3) {
                0 => self.cut_power(world, index).await,
                1 => {
                    world.journal.fault(format_args!("{}: kill -9", world.nodes[index].address().ip()));
                    Box::pin(world.nodes[index].kill()).await;
                }
                _ => {
                    world.journal.fault(format_args!("{}: stop", world.nodes[index].address().ip()));
                    self.stop(world, index).await;
                }
            }
            self.start_all(world).await;
        }
    }

    fn plan(&mut self, world: &World, after: Duration, due: PlannedAction) {
        self.next_number += 1;
        self.agenda.insert((world.journal.elapsed() + after, self.next_number), due);
    }

    fn plan_fault(&mut self, world: &World) {
        let respite_ms = u64::try_from(self.fault_pause_max.as_millis()).expect("a short time");
        let after = self.entropy.below(respite_ms);
        self.plan(world, Duration::from_millis(after), PlannedAction::InjectFault);
    }

    fn plan_end(&mut self, world: &World, due: PlannedAction) {
        let after = 1 + self.entropy.below(FAULT_MS_MAX);
        self.plan(world, Duration::from_millis(after), due);
    }

    fn plan_start(&mut self, world: &World, node: usize) {
        let after = self.entropy.below(DOWN_MS_MAX);
        self.plan(world, Duration::from_millis(after), PlannedAction::Start(node));
    }

    async fn run_due_action(&mut self, world: &mut World) {
        let Some(entry) = self.agenda.first_entry() else { return };
        if entry.key().0 > world.journal.elapsed() {
            return;
        }
        match entry.remove() {
            PlannedAction::InjectFault => {
                self.inject_any(world).await;
                self.plan_fault(world);
            }
            PlannedAction::Start(node) => self.start(world, node),
            PlannedAction::InterruptStart(node) if world.nodes[node].is_starting() => {
                world.journal.fault(format_args!("{}: a start ends before its time", world.nodes[node].address().ip()));
                self.end_node(world, node).await;
                self.plan_start(world, node);
            }
            PlannedAction::InterruptStart(_) => {}
            PlannedAction::Release(node, lane) => {
                world.journal.trace(format_args!("{lane:?} goes on"));
                if let Some(workers) = world.nodes[node].workers() {
                    workers.release(lane);
                }
            }
            PlannedAction::GrantRoom(node) => {
                world.journal.trace(format_args!("there is room again"));
                world.nodes[node].disk().set_capacity(world.options.disk.capacity);
            }
            PlannedAction::Heal(from, to) => {
                world.journal.trace(format_args!("{from} is heard by {to} again"));
                world.network.heal(from, to);
            }
            PlannedAction::SpeedUp(from, to) => world.network.set_rate(from, to, None),
            PlannedAction::RepairDns(node) => {
                world.journal.trace(format_args!("{node}: DNS works again"));
                world.network.set_dns_fault(node, DnsFault::default());
            }
        }
    }

    /// Has the lookups of one node or of all be slow, fail, or both.
    fn disturb_dns(&mut self, world: &World) {
        let delay = Duration::from_millis([0, 300, 5000, 12_000][self.entropy.below(4) as usize]);
        let fault = DnsFault { delay, fails: delay.is_zero() || self.entropy.one_in(3) };
        let lasts = Duration::from_millis(1 + self.entropy.below(DNS_FAULT_MS_MAX));

        let one = self.entropy.below(world.nodes.len() as u64) as usize;
        let nodes = if self.entropy.one_in(2) { &world.nodes[..] } else { &world.nodes[one..=one] };
        for node in nodes.iter().map(|node| node.address().ip()) {
            world.journal.trace(format_args!("{node}: {fault:?}"));
            world.network.set_dns_fault(node, fault);
            self.plan(world, lasts, PlannedAction::RepairDns(node));
        }
    }

    async fn inject_any(&mut self, world: &mut World) {
        if world.options.has_names && self.entropy.one_in(3) {
            self.disturb_dns(world);
        }

        let node = self.entropy.below(world.nodes.len() as u64) as usize;
        let fault = self.faults[self.entropy.below(self.faults.len() as u64) as usize];
        self.inject(world, node, fault).await;
    }

    async fn inject(&mut self, world: &mut World, index: usize, fault: Fault) {
        if fault.nodes_min() > 1 {
            return self.inject_into_cluster(world, index, fault).await;
        }
        if !world.nodes[index].is_running() {
            return;
        }
        let journal = world.journal.clone();
        let client = self.clients[self.entropy.below(self.clients.len() as u64) as usize];
        let node = world.nodes[index].address().ip();
        match fault {
            Fault::PowerCut => {
                let (ios, ms) = (self.entropy.below(30), self.entropy.below(60));
                journal.fault(format_args!("{node}: power cut within {ios} I/Os"));
                self.count_power_cut(world, index);
                Box::pin(world.nodes[index].crash_within(ios, Duration::from_millis(ms))).await;
                self.plan_start(world, index);
            }
            Fault::Kill => {
                journal.fault(format_args!("{node}: kill -9"));
                Box::pin(world.nodes[index].kill()).await;
                self.plan_start(world, index);
            }
            Fault::Stop => {
                journal.fault(format_args!("{node}: stop"));
                self.stop(world, index).await;
                self.plan_start(world, index);
            }
            Fault::HoldLane => {
                let lane = HELD_LANES[self.entropy.below(HELD_LANES.len() as u64) as usize];
                journal.fault(format_args!("{node}: {lane:?} is held"));
                if let Some(workers) = world.nodes[index].workers() {
                    workers.hold(lane);
                }
                self.plan_end(world, PlannedAction::Release(index, lane));
            }
            Fault::FailSync => {
                let fault = if self.entropy.one_in(2) { SyncFault::DropsPages } else { SyncFault::KeepsPages };
                journal.fault(format_args!("{node}: the next sync fails: {fault:?}"));
                self.disk_is_bad[index] = true;
                world.nodes[index].disk().fail_next_sync(fault);
            }
            Fault::FailWrite => {
                journal.fault(format_args!("{node}: the next write fails"));
                self.disk_is_bad[index] = true;
                world.nodes[index].disk().fail_next_write();
            }
            Fault::FailOpen => {
                journal.fault(format_args!("{node}: no descriptor for the next file"));
                self.disk_is_bad[index] = true;
                world.nodes[index].disk().fail_next_open();
            }
            Fault::FailReads => self.fail_reads(world, index),
            Fault::FillDisk => {
                let room = self.entropy.below(100_000);
                journal.fault(format_args!("{node}: the disk has room for {room} bytes"));
                self.disk_is_bad[index] = true;
                let used = world.nodes[index].used_bytes();
                world.nodes[index].disk().set_capacity(Some(used + room));
                self.plan_end(world, PlannedAction::GrantRoom(index));
            }
            Fault::Cut => {
                journal.fault(format_args!("{client} and {node} do not hear each other"));
                world.network.cut(client, node);
                world.network.cut(node, client);
                self.plan_end(world, PlannedAction::Heal(client, node));
                self.plan_end(world, PlannedAction::Heal(node, client));
            }
            Fault::CutOneWay => {
                let (from, to) = if self.entropy.one_in(2) { (client, node) } else { (node, client) };
                journal.fault(format_args!("{from} is not heard by {to}"));
                world.network.cut(from, to);
                self.plan_end(world, PlannedAction::Heal(from, to));
            }
            Fault::Reset => {
                journal.fault(format_args!("the connections of {client} are reset"));
                world.network.reset(client, node);
            }
            Fault::BreakOff => {
                let (from, to) = if self.entropy.one_in(2) { (client, node) } else { (node, client) };
                let bytes = self.entropy.below(3000) as usize;
                journal.fault(format_args!("the connections of {client} break after {bytes} bytes from {from}"));
                world.network.break_after(from, to, bytes, LinkFault::Reset);
            }
            Fault::SlowLink => {
                let rate = 1 + self.entropy.below(200);
                journal.fault(format_args!("{client} gets {rate} bytes a millisecond"));
                world.network.set_rate(node, client, Some(rate));
                self.plan_end(world, PlannedAction::SpeedUp(node, client));
            }
            Fault::ClockJump => {
                let skew_ms_max = world.options.stream.and_then(|plan| plan.skew_ms_max).unwrap_or(SKEW_MS_MAX);
                let skew_ms = self.entropy.below(2 * skew_ms_max) as i64 - skew_ms_max as i64;
                journal.fault(format_args!("{node}: the clock is ahead by {skew_ms} ms"));
                world.nodes[index].clock().set_skew_ms(skew_ms);
                journal.clock_set(index, skew_ms);
            }
            Fault::Partition
            | Fault::PartitionOneWay
            | Fault::Isolate
            | Fault::Pause
            | Fault::MinorityPowerCut
            | Fault::LoseMachine => unreachable!("these faults need several nodes"),
        }
    }

    /// Makes part of a random segment or index unreadable until the next power cut.
    fn fail_reads(&mut self, world: &World, index: usize) {
        if self.lost_machine.is_some() {
            // Damage would take a second of three copies.
            return;
        }
        let disk = world.nodes[index].disk();
        let mut files = Vec::new();
        for folder in disk.list(std::path::Path::new("/data")).unwrap_or_default().into_iter().filter(|it| it.is_dir) {
            let folder = std::path::Path::new("/data").join(folder.name);
            files.extend(disk.list(&folder).unwrap_or_default().into_iter().map(|file| folder.join(file.name)));
        }
        if files.is_empty() {
            return;
        }
        let path = files.swap_remove(self.entropy.below(files.len() as u64) as usize);
        let Ok(Some(EntryKind::File { len })) = disk.entry(&path) else { return };
        let from = self.entropy.below(len + 1);
        let bytes = from..from + 1 + self.entropy.below(10_000);
        world.journal.fault(format_args!(
            "{}: bytes {bytes:?} of {} cannot be read",
            world.nodes[index].address().ip(),
            path.display()
        ));
        self.damaged.push(index);
        self.disk_is_bad[index] = disk.fail_reads(&path, bytes).is_ok() || self.disk_is_bad[index];
    }

    async fn on_node_event(&mut self, world: &mut World, index: usize, event: NodeEvent) {
        let node = world.nodes[index].address().ip();
        let what = match event {
            NodeEvent::Started => return world.journal.trace(format_args!("{node} runs")),
            NodeEvent::NotStarted(error) => format!("{node} does not start: {error:#}"),
            NodeEvent::Failed(reason) => format!("{node} has ended by itself: {reason:#}"),
        };
        match self.disk_is_bad[index] {
            true => world.journal.trace(format_args!("{what}")),
            false => world.journal.violation(format_args!("{what}")),
        }
        self.end_node(world, index).await;
        self.plan_start(world, index);
    }

    /// Ends a node that has failed: either its process is killed, or its machine is switched off.
    async fn end_node(&mut self, world: &mut World, index: usize) -> NodeEnd {
        if self.entropy.one_in(2) {
            world.journal.trace(format_args!("its process ends"));
            Box::pin(world.nodes[index].kill()).await;
            return NodeEnd::Process;
        }
        self.cut_power(world, index).await;
        NodeEnd::Power
    }

    async fn cut_power(&mut self, world: &mut World, index: usize) {
        world.journal.fault(format_args!("{}: power cut", world.nodes[index].address().ip()));
        self.count_power_cut(world, index);
        Box::pin(world.nodes[index].crash()).await;
    }

    /// Records a power cut. It ends all faults of the disk, except that a full disk stays full.
    fn count_power_cut(&mut self, world: &World, index: usize) {
        world.journal.power_cut();
        self.disk_is_bad[index] = world.nodes[index].disk().options().capacity != world.options.disk.capacity;
    }

    async fn stop(&mut self, world: &mut World, index: usize) {
        let releases = self.release_lanes_on_time(world);
        let stopped = tokio::select! {
            biased;
            stopped = timer::timeout(STOP_MAX, Box::pin(world.nodes[index].stop())) => stopped.is_ok(),
            never = releases => match never {},
        };
        if stopped {
            return;
        }
        if !self.is_held(index) && !self.disk_is_bad[index] {
            world.journal.violation(format_args!("a stop takes longer than {STOP_MAX:?}"));
        }
        Box::pin(world.nodes[index].kill()).await;
    }

    /// Stands in for the agenda during a stop. A lane that stayed held for longer than planned would pass for a hung disk.
    fn release_lanes_on_time(&self, world: &World) -> impl Future<Output = Infallible> + use<> {
        let releases = self.agenda.iter().filter_map(|((due, _), action)| match action {
            PlannedAction::Release(node, lane) => Some((*due, world.nodes[*node].workers()?.clone(), *lane)),
            _ => None,
        });
        let (releases, journal) = (Vec::from_iter(releases), world.journal.clone());

        async move {
            for (due, workers, lane) in releases {
                timer::sleep(due.saturating_sub(journal.elapsed())).await;
                workers.release(lane);
            }
            std::future::pending().await
        }
    }

    fn is_held(&self, index: usize) -> bool {
        self.agenda.values().any(|due| matches!(due, PlannedAction::Release(node, _) if *node == index))
    }

    /// Begins to start a node, and sometimes plans to end it during the start.
    fn start(&mut self, world: &mut World, index: usize) {
        if !world.nodes[index].is_off() || self.lost_machine == Some(index) {
            return;
        }
        world.journal.trace(format_args!("{} is started", world.nodes[index].address().ip()));
        world.nodes[index].begin_start();
        if self.entropy.one_in(4) {
            let patience = Duration::from_millis(self.entropy.below(300));
            self.plan(world, patience, PlannedAction::InterruptStart(index));
        }
    }

    /// Starts every node that is off, all at once, and waits until they run. The nodes of a cluster need each other to start.
    pub(crate) async fn start_all(&mut self, world: &mut World) {
        let missing = |(index, node): &(usize, &mut SimNode)| !node.is_running() && self.lost_machine != Some(*index);
        let starts = world
            .nodes
            .iter_mut()
            .enumerate()
            .filter(missing)
            .map(|(index, node)| async move { (index, timer::timeout(START_MAX, node.start()).await) });
        for (index, started) in join_all(starts).await {
            let event = match started {
                Ok(Ok(())) => NodeEvent::Started,
                Ok(Err(error)) => NodeEvent::NotStarted(error),
                Err(_) => NodeEvent::NotStarted(anyhow::anyhow!("it takes longer than {START_MAX:?}")),
            };
            self.on_node_event(world, index, event).await;
        }
        if let Some(index) = self.lost_machine {
            Box::pin(torn_logs::elect_leaders(world, BrokerId(index as i32 + 1))).await;
        }
    }
}

/// The next event of any node.
pub(crate) async fn next_event(nodes: &mut [SimNode]) -> (usize, NodeEvent) {
    let events =
        nodes.iter_mut().enumerate().map(|(index, node)| Box::pin(async move { (index, node.next_event().await) }));
    select_all(events).await.0
}

/// Ends the faults of the links between two hosts.
pub(crate) fn heal_link(network: &SimNetwork, one: IpAddr, other: IpAddr) {
    for (from, to) in [(one, other), (other, one)] {
        network.heal(from, to);
        network.set_rate(from, to, None);
    }
}

/// The number of faults in the journal. A run without one proves nothing.
pub(crate) fn fault_count(journal: &Journal) -> usize {
    journal.with_log(|log| {
        log.entries.iter().filter(|entry| matches!(entry.event, crate::journal::Event::Fault(_))).count()
    })
}
