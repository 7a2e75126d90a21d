//! The run of one seed, from its options to its verdict.
//!
//! ```text
//! start ► create topics ► clients and faults ► end faults ► every client is served ► finale of groups ► drain
//! ► power cut ► drain ► stop ► compare disks
//! ```
//!
//! In a world of transactions, `transaction_run.rs` has the steps between the clients and the stop. In one of queues,
//! `queue_run.rs` has them, in one of streams `stream_run.rs`, and in one of schemas `registry_run.rs`.
//! `mirror/` has all steps of a world with two clusters, and `accidents/` and `backup/` those of their worlds.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic;
use std::time::Duration;

use futures_util::future::join_all;
use history::measures::Measures;
use history::{Report, replicas};
use ottla_base::SeededEntropy;
use ottla_net::timer;
use tokio::sync::watch;

use crate::client::{
    Admin, ClientContext, Consumer, MisbehavingClient, Operator, Phase, Producer, drain, keyed, topics,
};
use crate::climate::Climate;
use crate::group_finale::Finale;
use crate::group_run::GroupRun;
use crate::invariants::{Monitor, PartitionContents, epochs, leaders, offsets, promised_records};
use crate::journal::{PartitionId, trace_hash};
use crate::nemesis::{Nemesis, fault_count};
use crate::node::SimNode;
use crate::options::{Options, Promise};
use crate::queue_run::QueueRun;
use crate::registry_run::RegistryRun;
use crate::storage::{self, StorageRun};
use crate::stream_run::StreamRun;
use crate::transaction_run::TransactionRun;
use crate::world::{World, simulate};
use crate::{accidents, backup, balancing_run, mirror, names, power_cut, stored, tiering, verdict};

/// Time after the last fault within which every client must have been served.
const SERVED_WITHIN: Duration = Duration::from_secs(60);

/// Time limit for a drain. A Fetch returns records of only one segment, and some worlds have small segments and slow workers.
const DRAINED_WITHIN: Duration = Duration::from_secs(900);

/// The maximum number of lost records that are reported; the first ones are enough to find the cause.
const REPORTED_LOSSES_MAX: usize = 20;

/// The result of one seed.
#[derive(Debug)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// The violations; empty if the run was correct.
    pub violations: Vec<String>,
    /// One line for each event.
    pub trace: Vec<String>,
    /// A hash that differs between different traces.
    pub trace_hash: u64,
    /// Simulated time.
    pub simulated: Duration,
    /// The number of acknowledged records.
    pub acknowledged: usize,
    /// The number of records read.
    pub polled: usize,
    /// The number of acknowledged commits of offsets or of transactions.
    pub committed: usize,
    /// The number of anomalies that the flaw of the older transaction protocol explains.
    pub excused: usize,
    /// The number of injected faults.
    pub faults: usize,
    /// How often the run has used each feature that only some seeds have.
    pub exercised: BTreeMap<&'static str, usize>,
}

thread_local! {
    /// Panics on this thread. A panic in a task of the node would otherwise end only that task and go unnoticed.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Makes panics of all later runs count as violations. To be called once per process.
pub fn record_panics() {
    let before = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        before(panic);
        PANICS.with_borrow_mut(|panics| panics.push(panic.to_string()));
    }));
}

/// The clients and faults of a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    /// Producers, consumers, and clients that create and delete topics, under a minute of faults.
    Records,
    /// The same, while partitions move between nodes and disks, and records are deleted. It needs three nodes or more.
    Moves,
    /// The same with automatic balancing, which has to end evenly. It needs four nodes or more.
    Balancing,
    /// Groups and their committed offsets, with only a few records.
    Groups,
    /// Transactions in both generations of the protocol, whose requests also arrive late and twice.
    Transactions,
    /// Share groups that work off jobs, with delays, retries, dead letters, cancellations, schedules and order by key.
    Queues,
    /// A Redis stream with a group, which both protocols write and which is trimmed.
    Streams,
    /// Schemas that are registered, read and deleted at any node, and a topic that validates their ids.
    Registry,
    /// Two clusters, one of which mirrors the other until it is promoted or failed over.
    Mirror,
    /// All nodes lose their power under load, and return, often one of them late.
    PowerCut,
    /// All nodes lose their power under load, and one never returns.
    PowerCutWithLoss,
    /// Records, retention and compaction, while files are corrupted, lost and replaced. It needs three nodes or more.
    StorageRecords,
    /// The same, while partitions move between nodes and disks.
    StorageMoves,
    /// Transactions and compaction under the same faults.
    StorageTransactions,
    /// Older metadata, removed files, damaged internal topics and forgotten settings. It needs one node or three.
    Accidents,
    /// Transactions, compaction and trimming with a backup in a faulty store, from which other clusters restore.
    Backup,
    /// The same, while two topics keep their older records only in the store.
    Tiering,
    /// `storage-records` with tiered topics and a faulty store.
    TieredRecords,
    /// The same for `storage-moves`.
    TieredMoves,
    /// The same for `storage-transactions`.
    TieredTransactions,
    /// The same for `accidents`.
    TieredAccidents,
    /// The same for `streams`.
    TieredStreams,
}

impl Kind {
    /// The kind to which this one only adds tiered storage.
    fn untiered(self) -> Kind {
        match self {
            Kind::TieredRecords => Kind::StorageRecords,
            Kind::TieredMoves => Kind::StorageMoves,
            Kind::TieredTransactions => Kind::StorageTransactions,
            Kind::TieredAccidents => Kind::Accidents,
            Kind::TieredStreams => Kind::Streams,
            other => other,
        }
    }
}

/// The kind and size of a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Workload {
    /// The clients and faults.
    pub kind: Kind,
    /// The number of nodes.
    pub nodes: u8,
}

/// Runs `seed` on this thread. With `prints`, the trace is printed during the run.
pub fn run(workload: Workload, seed: u64, prints: bool) -> Outcome {
    PANICS.take();
    let is_tiered = workload.kind != workload.kind.untiered();
    let workload = Workload { kind: workload.kind.untiered(), ..workload };
    simulate(seed, || async move {
        let entropy = SeededEntropy::new(seed);
        let mut options = match workload.kind {
            Kind::Records | Kind::StorageRecords | Kind::TieredRecords => Options::draw(&entropy, workload.nodes),
            Kind::Moves | Kind::StorageMoves | Kind::TieredMoves => Operator::draw_options(&entropy, workload.nodes),
            Kind::Balancing => balancing_run::draw_options(&entropy, workload.nodes),
            Kind::Groups => Options::draw_with_groups(seed, &entropy, workload.nodes),
            Kind::Transactions | Kind::StorageTransactions | Kind::TieredTransactions => {
                Options::draw_with_transactions(&entropy, workload.nodes)
            }
            Kind::Queues => Options::draw_with_queues(&entropy, workload.nodes),
            Kind::Streams | Kind::TieredStreams => Options::draw_with_stream(&entropy, workload.nodes),
            Kind::Registry => Options::draw_with_registry(&entropy, workload.nodes),
            Kind::Accidents | Kind::TieredAccidents => {
                return Box::pin(accidents::run(seed, workload.nodes, is_tiered, prints)).await;
            }
            Kind::Backup | Kind::Tiering => return Box::pin(backup::run(seed, workload, prints)).await,
            Kind::Mirror => return Box::pin(mirror::run(seed, workload.nodes, prints)).await,
            Kind::PowerCut | Kind::PowerCutWithLoss => power_cut::draw_options(&entropy, workload),
        };
        if matches!(workload.kind, Kind::StorageRecords | Kind::StorageMoves | Kind::StorageTransactions) {
            options.add_storage_faults(seed, &entropy);
        } else {
            Climate::draw(seed, &entropy).apply(&mut options);
        }
        if options.storage.is_none() && !matches!(workload.kind, Kind::PowerCut | Kind::PowerCutWithLoss) {
            options.has_names = names::are_used(seed);
        }
        if is_tiered {
            options.add_tiering(&entropy);
        }
        let mut world = World::new(options, entropy, prints);
        if is_tiered {
            world.add_store();
        }
        world.journal.trace(format_args!("seed {seed}: {:?}", world.options));
        let monitor = Monitor::new(world.journal.clone());
        let groups = world.options.groups.clone().map(|plan| GroupRun::new(&world, plan, monitor.clone()));
        let transactions =
            world.options.transactions.clone().map(|plan| TransactionRun::new(&world, plan, monitor.clone()));
        let queues = world.options.queues.clone().map(|plan| QueueRun::new(&world, plan, monitor.clone()));
        let stream = world.options.stream.map(|plan| StreamRun::new(plan, monitor.clone()));
        let registry = world.options.registry.map(|plan| RegistryRun::new(plan, monitor.clone()));
        let storage_run = world.options.storage.map(|plan| StorageRun::new(&world, plan, monitor.clone(), prints));
        let mut run = Run {
            kind: workload.kind,
            monitor,
            groups,
            transactions,
            queues,
            stream,
            registry,
            storage: storage_run,
            drains: Vec::new(),
        };
        let mut report = run.execute(&mut world).await;
        if let Some(report) = report.as_mut().filter(|_| is_tiered) {
            let evicted = match &run.stream {
                Some(stream) => stream.evicted_entries(&world),
                None => storage::evicted_records(&world),
            };
            report.measures.exercised.insert(tiering::EVICTED, evicted);
        }
        let committed = run.groups.map_or(0, |groups| groups.ledger.counts().0);
        outcome(seed, &world, report, committed)
    })
}

struct Run {
    kind: Kind,
    monitor: Monitor,
    groups: Option<GroupRun>,
    transactions: Option<TransactionRun>,
    queues: Option<QueueRun>,
    stream: Option<StreamRun>,
    registry: Option<RegistryRun>,
    storage: Option<StorageRun>,
    /// The start time and the contents of each drain.
    drains: Vec<(Duration, BTreeMap<PartitionId, PartitionContents>)>,
}

impl Run {
    /// Runs all steps. Returns the checker's report, or `None` if the run ended before it.
    async fn execute(&mut self, world: &mut World) -> Option<Report> {
        if let Err(error) = timer::timeout(SERVED_WITHIN, self.begin(world)).await {
            world.journal.violation(format_args!("a new node does not serve: {error}"));
            return None;
        }
        let (phase, _) = watch::channel(Phase::Faults);
        let clients = self.start_clients(world, &phase);
        let (addresses, tasks): (Vec<_>, Vec<_>) = clients.into_iter().unzip();
        let mut nemesis = Nemesis::new(world, addresses);
        let until = world.elapsed() + world.options.fault_duration;
        match self.kind {
            Kind::Records
            | Kind::Moves
            | Kind::Balancing
            | Kind::Groups
            | Kind::Transactions
            | Kind::Queues
            | Kind::Streams
            | Kind::TieredStreams
            | Kind::Registry => Box::pin(nemesis.inject_faults(world, until)).await,
            Kind::Mirror | Kind::Accidents | Kind::TieredAccidents | Kind::Backup | Kind::Tiering => {
                unreachable!("these worlds have a run of their own")
            }
            Kind::PowerCut | Kind::PowerCutWithLoss => {
                Box::pin(power_cut::inject(world, &mut nemesis, self.kind)).await
            }
            Kind::StorageRecords
            | Kind::StorageMoves
            | Kind::StorageTransactions
            | Kind::TieredRecords
            | Kind::TieredMoves
            | Kind::TieredTransactions => {
                let storage = self.storage.as_mut().expect("the options have storage faults");
                if !Box::pin(storage.inject(world)).await {
                    world.clients.abort();
                    world.clients.ended().await;
                    return Some(Box::pin(storage.judge(world)).await);
                }
            }
        }
        Box::pin(nemesis.heal(world)).await;
        phase.send_replace(Phase::Healed);
        let served_by = timer::now() + SERVED_WITHIN;
        for (name, task) in tasks {
            if timer::timeout(served_by.duration_since(timer::now()), task).await.is_err() {
                world
                    .journal
                    .violation(format_args!("{name} is not served within {SERVED_WITHIN:?} after the trouble"));
            }
        }
        world.clients.abort();
        world.clients.ended().await;
        if let Some(storage) = &self.storage {
            Box::pin(storage.judge(world)).await;
        }
        if let Some(groups) = &self.groups {
            Box::pin(Finale::new(groups, world, &mut nemesis).run()).await;
            groups.judge(world);
        }
        let finished = match (&self.transactions, &self.queues, &self.stream, &self.registry) {
            (Some(transactions), ..) => Some(Box::pin(transactions.finish(world, &mut nemesis)).await),
            (None, Some(queues), ..) => Some(Box::pin(queues.finish(world, &mut nemesis)).await),
            (None, None, Some(stream), _) => Some(Box::pin(stream.finish(world, &mut nemesis)).await),
            (None, None, None, Some(registry)) => Some(Box::pin(registry.finish(world, &mut nemesis)).await),
            (None, None, None, None) => None,
        };
        if let Some((report, ends)) = finished {
            let stopped = Box::pin(nemesis.stop_all(world)).await;
            judge_disks(world, &stopped, ends.into_iter().flatten());
            return Some(report);
        }
        let balance =
            if self.kind == Kind::Balancing { Box::pin(balancing_run::finish(world)).await } else { BTreeMap::new() };
        self.drain(world).await?;
        let mut report = self.judge_history(world);
        if let Some(report) = &mut report {
            report.measures.exercised.extend(balance);
        }
        Box::pin(nemesis.power_cycle(world)).await;
        self.drain(world).await?;
        self.judge_last_drain(world);
        let stopped = Box::pin(nemesis.stop_all(world)).await;
        let (_, held) = self.drains.last().expect("it comes after a drain");
        judge_disks(world, &stopped, held.iter().map(|(partition, held)| (*partition, held.high_watermark)));
        report
    }

    async fn begin(&mut self, world: &mut World) {
        for started in join_all(world.nodes.iter_mut().map(SimNode::start)).await {
            if let Err(error) = started {
                world.journal.violation(format_args!("a new node does not start: {error:#}"));
            }
        }
        world.enable_tiering().await;
        let mut cluster = world.cluster_client();
        for topic in world.options.topics.clone() {
            topics::create(&mut cluster, &world.journal, &topic.name, topic.partitions, &topic.configs).await;
        }
        if let Some(groups) = &self.groups {
            groups.begin(world).await;
        }
        if let Some(transactions) = &self.transactions {
            transactions.begin(world).await;
        }
        if let Some(queues) = &self.queues {
            Box::pin(queues.begin(world)).await;
        }
        if let Some(stream) = &self.stream {
            Box::pin(stream.begin(world)).await;
        }
        if let Some(registry) = &self.registry {
            Box::pin(registry.begin(world)).await;
        }
    }

    /// Starts all clients, and returns their addresses, names and tasks.
    fn start_clients(&self, world: &mut World, phase: &watch::Sender<Phase>) -> Vec<Client> {
        let Options { producers, consumers, admins, misbehaving_clients, .. } = world.options.clone();
        let mut clients = Vec::new();
        for (number, plan) in producers.into_iter().enumerate() {
            let producer = Producer::new(
                ClientContext::new(world, format!("producer-{number}"), &self.monitor, phase.subscribe()),
                plan,
            );
            clients.push((format!("producer-{number}"), producer.address(), world.clients.spawn(producer.run())));
        }
        for number in 0..consumers {
            let consumer = Consumer::new(ClientContext::new(
                world,
                format!("consumer-{number}"),
                &self.monitor,
                phase.subscribe(),
            ));
            clients.push((format!("consumer-{number}"), consumer.address(), world.clients.spawn(consumer.run())));
        }
        for number in 0..admins {
            let admin =
                Admin::new(ClientContext::new(world, format!("admin-{number}"), &self.monitor, phase.subscribe()));
            clients.push((format!("admin-{number}"), admin.address(), world.clients.spawn(admin.run())));
        }
        for number in 0..misbehaving_clients {
            let client = MisbehavingClient::new(ClientContext::new(
                world,
                format!("misbehaving-{number}"),
                &self.monitor,
                phase.subscribe(),
            ));
            clients.push((format!("misbehaving-{number}"), client.address(), world.clients.spawn(client.run())));
        }
        if let Some(topic) = world.options.topics.iter().position(|topic| topic.promise == Promise::Compacted) {
            let context = ClientContext::new(world, "keyed".to_owned(), &self.monitor, phase.subscribe());
            let partition = PartitionId { topic, partition: 0 };
            clients.push((
                context.name.clone(),
                context.address(),
                world.clients.spawn(keyed::produce(context, partition)),
            ));
        }
        let balances = self.kind == Kind::Balancing;
        if matches!(self.kind, Kind::Moves | Kind::StorageMoves)
            || (balances && balancing_run::has_operator(&world.options))
        {
            let name = "operator".to_owned();
            let operator =
                Operator::new(ClientContext::new(world, name.clone(), &self.monitor, phase.subscribe()), balances);
            clients.push((name, operator.address(), world.clients.spawn(operator.run())));
        }
        if let Some(groups) = &self.groups {
            clients.extend(groups.start_clients(world, phase));
        }
        if let Some(transactions) = &self.transactions {
            clients.extend(transactions.start_clients(world, phase));
        }
        if let Some(queues) = &self.queues {
            clients.extend(queues.start_clients(world, phase));
        }
        if let Some(stream) = &self.stream {
            clients.extend(stream.start_clients(world, phase));
        }
        if let Some(registry) = &self.registry {
            clients.extend(registry.start_clients(world, phase));
        }
        clients.into_iter().map(|(name, address, task)| (address, (name, task))).collect()
    }

    /// Reads all partitions. Returns `None` if that exceeds the time limit.
    async fn drain(&mut self, world: &mut World) -> Option<()> {
        world.renew_clients();
        let begin = world.elapsed();
        let (_phase, healed) = watch::channel(Phase::Healed);
        let mut context = ClientContext::new(world, "drain".to_owned(), &self.monitor, healed);
        match timer::timeout(DRAINED_WITHIN, Box::pin(drain::drain(&mut context))).await {
            Ok(held) => {
                self.drains.push((begin, held));
                Some(())
            }
            Err(_) => {
                let offline = offline_partitions(world);
                world
                    .journal
                    .violation(format_args!("not everything can be read within {DRAINED_WITHIN:?}: {offline:?}"));
                None
            }
        }
    }

    fn judge_history(&self, world: &World) -> Option<Report> {
        let (_, held) = self.drains.last().expect("it comes after a drain");
        let until = world.elapsed();
        let judged = world.journal.with_log(|log| verdict::judge(log, &world.options.topics, until, held));
        match judged {
            Ok(report) => {
                for anomaly in &report.anomalies {
                    world.journal.violation(format_args!("{anomaly}"));
                }
                for shortfall in &report.shortfalls {
                    world.journal.violation(format_args!("the run proves nothing: {shortfall}"));
                }
                Some(report)
            }
            Err(malformed) => {
                world.journal.violation(format_args!("the history is malformed: {malformed}"));
                None
            }
        }
    }

    /// Checks the contents of all drains, including the one after the last power cut.
    fn judge_last_drain(&self, world: &World) {
        let topics = &world.options.topics;
        for (at, held) in &self.drains {
            let lost = world.journal.with_log(|log| promised_records::check(log, topics, *at, held));
            for what in lost.into_iter().take(REPORTED_LOSSES_MAX) {
                world.journal.violation(format_args!("{what}"));
            }
            for (partition, held) in held {
                if let Err(what) = offsets::check_contents(held).and_then(|()| epochs::check(&held.batches)) {
                    world.journal.violation(format_args!("{partition}: {what}"));
                }
            }
        }
        for what in world.journal.with_log(|log| leaders::check(&log.partition_states)) {
            world.journal.violation(format_args!("{what}"));
        }
        if fault_count(&world.journal) == 0 {
            world.journal.violation(format_args!("the run proves nothing: no fault was injected"));
        }
        let is_promised = |promise: Promise| promise != Promise::Cached;
        assert!(
            topics.iter().any(|topic| is_promised(topic.promise)),
            "every world has a topic that keeps what it has"
        );
    }
}

type Client = (std::net::IpAddr, (String, tokio::task::JoinHandle<()>));

/// Checks the replicas on the disks of the nodes `stopped`, which were running when each partition had its high watermark.
pub(crate) fn judge_disks(world: &World, stopped: &[usize], ends: impl Iterator<Item = (PartitionId, i64)>) {
    let read_replica = match world.options.storage {
        Some(_) => stored::read_damaged_replica,
        None => stored::read_replica,
    };
    for (partition, high_watermark) in ends {
        let folder = format!("{}-{}", world.options.topics[partition.topic].name, partition.partition);
        let read = stopped.iter().map(|node| read_replica(world.nodes[*node].disk(), *node, &folder));
        let violations = match read.collect::<Result<Vec<_>, _>>() {
            Ok(found) => replicas::check(&Vec::from_iter(found.into_iter().flatten()), high_watermark),
            Err(damage) => vec![damage],
        };
        for what in violations {
            world.journal.violation(format_args!("{partition}: {what}"));
        }
    }
}

pub(crate) fn outcome(seed: u64, world: &World, report: Option<Report>, committed: usize) -> Outcome {
    for panic in PANICS.take() {
        world.journal.violation(format_args!("{panic}"));
    }
    let (measures, excused) = report.map(|report| (report.measures, report.excused.len())).unwrap_or_default();
    let Measures { acknowledged, polled, transactions, faults, exercised, .. } = measures;
    world.journal.with_log(|log| Outcome {
        seed,
        violations: log.violations.clone(),
        trace_hash: trace_hash(&log.trace),
        trace: log.trace.clone(),
        simulated: world.elapsed(),
        acknowledged,
        polled,
        committed: committed + transactions,
        excused,
        faults,
        exercised,
    })
}

/// The state of each partition without a leader, as a running node has it.
fn offline_partitions(world: &World) -> Vec<String> {
    let Some(image) = world.nodes.iter().find_map(|node| Some(node.running()?.image())) else { return Vec::new() };
    let mut offline = Vec::new();
    for topic in image.topics.iter() {
        let leaderless = topic.indexed_partitions().filter(|(_, partition)| partition.leader.is_none());
        offline.extend(leaderless.map(|(index, partition)| format!("{}-{index}: {partition:?}", topic.name)));
    }
    offline
}
