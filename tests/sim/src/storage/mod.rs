//! [`StorageRun`]: the faults of a world whose files are flipped, shortened, removed and replaced by older copies.
//!
//! ```text
//! one node ends ► damage ► it starts, perhaps twice ► the cluster is whole ► the same again, or:
//! all nodes end ► damage to one or several ► they return one by one ► verdict
//! ```
//!
//! `plan.rs` has the options, `damage.rs` the faults, `supervisor.rs` the operator, and `survival.rs` the invariant.

mod census;
mod damage;
pub(crate) mod files;
mod health;
mod node_log;
mod plan;
mod supervisor;
mod survival;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use history::Report;
use ottla_base::{Entropy, SeededEntropy};
use ottla_storage::disk::sim::SimDisk;
use tokio::sync::watch;

pub use plan::{Reach, StoragePlan};

pub(crate) use node_log::NodeLog;
pub(crate) use supervisor::Ending;
pub(crate) use survival::evicted_records;

use crate::client::survey::survey;
use crate::client::{ClientContext, Phase};
use crate::invariants::Monitor;
use crate::journal::PartitionId;
use crate::world::World;
use census::Census;
use damage::{Damage, Harm, MetadataLoss};
use supervisor::Supervisor;
use survival::{Aftermath, Judge};

/// Time limit for a cluster to become whole, from the last planned start.
const HEALED_WITHIN: Duration = Duration::from_secs(30);

/// The delays with which nodes return from an outage. The longest outlasts a session and the wait for a better replica.
const RETURN_DELAYS_MS: [u64; 5] = [0, 300, 2000, 5000, 16_000];

/// The storage faults of a run.
pub(crate) struct StorageRun {
    plan: StoragePlan,
    entropy: SeededEntropy,
    monitor: Monitor,
    supervisor: Supervisor,
    /// For each node, its disk as it was each time before it was damaged.
    old_copies: Vec<Vec<Arc<SimDisk>>>,
    /// For each node, its disk a moment before the last fault.
    recent_copies: Vec<Arc<SimDisk>>,
    aftermath: Option<Aftermath>,
}

impl StorageRun {
    pub(crate) fn new(world: &World, plan: StoragePlan, monitor: Monitor, prints: bool) -> StorageRun {
        // Records of internal topics begin with zeros, and must not be taken for the first value.
        world.journal.new_number();
        StorageRun {
            plan,
            entropy: world.entropy.fork(),
            monitor,
            supervisor: Supervisor::new(world, prints),
            old_copies: vec![Vec::new(); world.nodes.len()],
            recent_copies: Vec::new(),
            aftermath: None,
        }
    }

    /// Injects all faults. Returns true if the cluster is whole again, and still owes its clients everything.
    pub(crate) async fn inject(&mut self, world: &mut World) -> bool {
        world.set_store_faulty(true);
        let is_whole = self.damage_twice(world).await;
        world.set_store_faulty(false);
        is_whole
    }

    async fn damage_twice(&mut self, world: &mut World) -> bool {
        let brokers = world.options.brokers() as u64;
        let first = self.entropy.below(brokers) as usize;
        // Only a node that was damaged before has an old copy that can come back.
        let second = if self.entropy.one_in(3) { self.entropy.below(brokers) as usize } else { first };
        // The first eviction takes several rounds of the backup.
        let warm_up_ms = if world.store.is_some() { 4000 } else { 1500 };
        self.supervisor.run_for(world, Duration::from_millis(warm_up_ms)).await;
        self.damage_one(world, first).await;
        if !self.heal(world, first).await {
            return false;
        }
        match self.plan.reach {
            Reach::OneNode => self.damage_one(world, second).await,
            Reach::OneInOutage => self.damage_in_outage(world, vec![second]).await,
            Reach::SeveralDetectably | Reach::Several => {
                let mut damaged = self.shuffled((0..brokers as usize).filter(|index| *index != second).collect());
                damaged.truncate(damaged.len() - self.entropy.below(2) as usize);
                damaged.insert(0, second);
                self.damage_in_outage(world, damaged).await;
                if let Err(what) = self.wait_until_whole(world, None).await {
                    world.journal.trace(format_args!("the cluster stays impaired: {what}"));
                }
                self.supervisor.run_for(world, Duration::from_secs(2)).await;
                return false;
            }
        }
        self.heal(world, second).await
    }

    /// Reads what is served, and judges the fate of every acknowledged record. The clients must have ended.
    pub(crate) async fn judge(&self, world: &mut World) -> Report {
        world.renew_clients();
        let (_phase, healed) = watch::channel(Phase::Healed);
        let surveys = survey(&ClientContext::new(world, "survey".to_owned(), &self.monitor, healed)).await;
        let aftermath = self.aftermath.as_ref();
        let judge = Judge { world, monitor: &self.monitor, supervisor: &self.supervisor, aftermath };
        let mut report = Report::default();
        report.measures.polled = judge.check(&surveys);
        report.measures.acknowledged = survival::acknowledged(world).values().map(|records| records.len()).sum();
        report.measures.faults = crate::nemesis::fault_count(&world.journal);
        if report.measures.acknowledged == 0 {
            world.journal.violation(format_args!("the run proves nothing: no record was acknowledged"));
        }
        report
    }

    async fn damage_one(&mut self, world: &mut World, index: usize) {
        self.let_clients_work(world, &[index]).await;
        self.supervisor.end(world, index, Ending::draw(&self.entropy)).await;
        let harms = self.damage(world, index, false, MetadataLoss::Any);
        self.supervisor.machines[index].may_have_duplicates = harms.len() > 1;
        self.plan_return(world, index, self.entropy.below(1500));
    }

    /// Ends all nodes and damages some. The first of those often ends last and returns first, which makes it the leader.
    async fn damage_in_outage(&mut self, world: &mut World, damaged: Vec<usize>) {
        self.let_clients_work(world, &damaged).await;
        let brokers = world.options.brokers();
        let mut order = self.shuffled((0..brokers).collect());
        if self.entropy.one_in(2) {
            order.sort_by_key(|index| *index == damaged[0]);
        }
        order.extend(brokers..world.nodes.len());
        let ending = Ending::draw(&self.entropy);
        for index in order {
            self.supervisor.end(world, index, ending).await;
        }
        let undamaged = world.nodes.iter().map(|node| Census::of(node.disk())).collect();
        let is_detectable = self.plan.reach != Reach::Several;
        let mut harms = Vec::new();
        for index in &damaged {
            let metadata_loss = match self.plan.has_own_controller {
                true => MetadataLoss::Any,
                false if *index == damaged[0] => MetadataLoss::NoRecentCopy,
                false => MetadataLoss::None,
            };
            harms.extend(self.damage(world, *index, is_detectable, metadata_loss));
        }
        for index in 0..world.nodes.len() {
            let is_early = index == brokers || index == damaged[0] && !self.entropy.one_in(3);
            let delay_ms = if is_early { self.entropy.below(500) } else { pick(&self.entropy, &RETURN_DELAYS_MS) };
            match damaged.contains(&index) || index == brokers {
                true => self.plan_return(world, index, delay_ms),
                false => self.supervisor.machines[index].start_at = Some(after(world, delay_ms)),
            }
        }
        if damaged.len() > 1 {
            allow_losses(world, &harms);
            self.aftermath = Some(Aftermath {
                disks: world.nodes.iter().map(|node| Census::of(node.disk())).collect(),
                undamaged,
                damaged,
                harms,
                is_detectable,
                acknowledged: survival::acknowledged(world),
                last_value: world.journal.new_number(),
                first_line: self.supervisor.log.line_count(),
            });
        } else {
            self.supervisor.machines[damaged[0]].may_have_duplicates = harms.len() > 1;
        }
    }

    /// Lets some time pass, in which all disks are copied and a write-back may fail on the nodes `damaged`.
    async fn let_clients_work(&mut self, world: &mut World, damaged: &[usize]) {
        self.supervisor.run_for(world, Duration::from_millis(500 + self.entropy.below(1000))).await;
        self.recent_copies = world.nodes.iter().map(|node| files::snapshot(node.disk())).collect();
        if self.entropy.one_in(4) {
            self.fail_write_back(world, pick(&self.entropy, damaged));
        }
        self.supervisor.run_for(world, Duration::from_millis(300 + self.entropy.below(1500))).await;
    }

    fn fail_write_back(&mut self, world: &World, index: usize) {
        let disk = world.nodes[index].disk();
        let mut paths = self.shuffled(files::below(disk, Path::new("/"))).into_iter();
        if let Some(path) = paths.find(|path| files::is_segment(path) && disk.fail_write_back(path) == Ok(true)) {
            world.journal.fault(format_args!("node {}: the write-back of {} fails", index + 1, path.display()));
            self.supervisor.machines[index].has_io_error = true;
        }
    }

    /// Does up to three pieces of damage to a node that is off.
    fn damage(&mut self, world: &World, index: usize, is_detectable: bool, metadata_loss: MetadataLoss) -> Vec<Harm> {
        let disk = world.nodes[index].disk();
        let undamaged = files::snapshot(disk);
        let damage = Damage {
            disk,
            entropy: &self.entropy,
            old_copies: &self.old_copies[index],
            recent_copy: &self.recent_copies[index],
            is_detectable,
            metadata_loss,
        };
        let harms = Vec::from_iter((0..20).filter_map(|_| damage.inflict()).take(1 + self.entropy.below(3) as usize));
        for harm in &harms {
            world.journal.fault(format_args!("node {}: {}", index + 1, harm.description));
            self.supervisor.machines[index].may_reject_disk |= harm.may_prevent_start;
        }
        self.old_copies[index].push(undamaged);
        harms
    }

    /// Plans a start in which a read may fail, and which may be followed by another at once.
    fn plan_return(&mut self, world: &World, index: usize, delay_ms: u64) {
        let entropy = &self.entropy;
        let machine = &mut self.supervisor.machines[index];
        machine.start_at = Some(after(world, delay_ms));
        machine.failing_read = entropy.one_in(3).then(|| entropy.below(pick(entropy, &[30, 100, 300])));
        let lifetime_ms = entropy.below(pick(entropy, &[200, 1500]));
        machine.interrupt_at = entropy.one_in(3).then(|| after(world, delay_ms + lifetime_ms));
    }

    /// Waits until the damage to one node has healed. Returns false, with a violation, if it does not.
    async fn heal(&mut self, world: &mut World, index: usize) -> bool {
        let healed = self.wait_until_whole(world, Some(index)).await;
        match &healed {
            Ok(()) => world.journal.trace(format_args!("the cluster is whole")),
            Err(what) => world.journal.violation(format_args!("damage to one node does not heal: {what}")),
        }
        self.supervisor.end_faults(world);
        healed.is_ok()
    }

    async fn wait_until_whole(&mut self, world: &mut World, repaired: Option<usize>) -> Result<(), String> {
        let last_start = self.supervisor.machines.iter().filter_map(|machine| machine.start_at).max();
        let deadline = last_start.unwrap_or(world.elapsed()) + HEALED_WITHIN;
        // A fault may be on its way to the controller, so one look is not enough.
        let mut was_whole = false;
        loop {
            self.supervisor.run_for(world, Duration::from_millis(500)).await;
            let state = match self.supervisor.is_idle(world) {
                true => health::check_members(world).await,
                false => Err("a node does not start".to_owned()),
            };
            let state = state.and_then(|()| repaired.map_or(Ok(()), |it| health::check_disk(world, &self.monitor, it)));
            if was_whole && state.is_ok() || world.elapsed() > deadline {
                return state;
            }
            was_whole = state.is_ok();
        }
    }

    fn shuffled<T>(&self, mut left: Vec<T>) -> Vec<T> {
        (0..left.len()).map(|_| left.swap_remove(self.entropy.below(left.len() as u64) as usize)).collect()
    }
}

/// Excuses the signs of a loss in the partitions that `harms` have reached.
fn allow_losses(world: &World, harms: &[Harm]) {
    if harms.iter().any(|harm| harm.reaches("__transaction_state-")) {
        world.journal.allow_lost_transactions();
    }
    for (topic, plan) in world.options.topics.iter().enumerate() {
        for partition in (0..plan.partitions).map(|partition| PartitionId { topic, partition }) {
            if harms.iter().any(|harm| harm.reaches(&survival::directory_name(world, partition))) {
                world.journal.allow_loss(partition);
            }
        }
    }
}

/// The world's time in `delay_ms` from now.
fn after(world: &World, delay_ms: u64) -> Duration {
    world.elapsed() + Duration::from_millis(delay_ms)
}

pub(crate) fn pick<T: Clone>(entropy: &dyn Entropy, choices: &[T]) -> T {
    choices[entropy.below(choices.len() as u64) as usize].clone()
}
