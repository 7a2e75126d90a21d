//! Voters in one process for tests: simulated disks, random delays, paused time. A seed determines the run.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{
    BrokerId, Clock, Completion, DirectoryId, Entropy, Incarnation, Instant, Job, Lane, LeaderEpoch, Offset,
    PartitionIndex, Saturated, SeededEntropy, Timestamp, TopicName, Uuid, Workers,
};
use ottla_metadata::{
    AlterPartition, Bootstrap, Context, CreateTopics, Decide, Decision, Defaults, FenceBroker, Image, IsrMember,
    LeaderRecoveryState, Listener, LogPosition, NewTopic, Partition, PartitionAlteration, RegisterBroker,
    ReplicaReport, ReportReplicas, UnfenceBroker, supported_features,
};
use ottla_net::transport::BoxFuture;
use ottla_net::{TaskScope, timer};
use ottla_storage::Ballast;
use ottla_storage::disk::sim::{SimDisk, SimOptions};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle as Runtime};
use tokio::sync::mpsc;

use crate::{Call, CallError, Contact, Dial, Handle, Options, Peers, Reply, ReplyFuture, Seams, StartError, Target};

/// Runs `test` on one thread, with paused time and a seeded scheduler.
pub(crate) fn simulate<T>(seed: u64, test: impl Future<Output = T>) -> T {
    let seed = tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes());
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build();
    runtime.expect("a runtime without I/O").block_on(test)
}

/// The runtime's paused time, and a wall clock that follows it.
#[derive(Debug)]
pub(crate) struct SimClock {
    origin: timer::Instant,
}

impl SimClock {
    pub(crate) fn new() -> SimClock {
        SimClock { origin: timer::now() }
    }
}

impl Clock for SimClock {
    fn now(&self) -> Instant {
        Instant(timer::now() - self.origin)
    }

    fn wall(&self) -> Timestamp {
        Timestamp(1_700_000_000_000 + self.now().0.as_millis() as i64)
    }
}

/// Runs each job after a random delay, and its completion after another. The jobs of a lane run in order.
#[derive(Debug)]
pub(crate) struct SimWorkers {
    lanes: BTreeMap<Lane, mpsc::Sender<Job>>,
}

impl SimWorkers {
    pub(crate) fn new(scope: &TaskScope, entropy: &SeededEntropy) -> SimWorkers {
        let lane = |lane| {
            let (sender, mut jobs) = mpsc::channel::<Job>(1024);
            let entropy = entropy.fork();
            scope.spawn(async move {
                while let Some(job) = jobs.recv().await {
                    timer::sleep(Duration::from_millis(entropy.below(3))).await;
                    let completion: Completion = job();
                    timer::sleep(Duration::from_millis(entropy.below(3))).await;
                    completion();
                }
            });
            (lane, sender)
        };
        SimWorkers { lanes: [Lane::QuorumFlush, Lane::Background].map(lane).into() }
    }
}

impl Workers for SimWorkers {
    fn submit(&self, lane: Lane, job: Job) -> Result<(), Saturated> {
        self.lanes[&lane].try_send(job).map_err(|error| Saturated(error.into_inner()))
    }
}

pub(crate) const DIRECTORY: &str = "/data/quorum";

pub(crate) fn options(node_id: i32) -> Options {
    Options::new(BrokerId(node_id), PathBuf::from(DIRECTORY), directory_id(node_id))
}

pub(crate) fn directory_id(node_id: i32) -> DirectoryId {
    DirectoryId(Uuid([node_id as u8 + 1; 16]))
}

pub(crate) fn seams(scope: &TaskScope, disk: &Arc<SimDisk>, workers: Arc<dyn Workers>) -> Seams {
    Seams { scope: scope.clone(), disk: disk.clone(), workers, clock: Arc::new(SimClock::new()), ballast: None }
}

/// A node that can lose its power.
pub(crate) struct Node {
    pub(crate) disk: Arc<SimDisk>,
    pub(crate) scope: TaskScope,
    pub(crate) handle: Handle,
}

impl Node {
    /// Starts the sole voter on `disk`.
    pub(crate) async fn start(disk: Arc<SimDisk>, seed: u64, options: Options) -> Result<Node, StartError> {
        Node::start_with_ballast(disk, seed, options, None).await
    }

    pub(crate) async fn start_with_ballast(
        disk: Arc<SimDisk>,
        seed: u64,
        options: Options,
        ballast: Option<Arc<Ballast>>,
    ) -> Result<Node, StartError> {
        let (scope, seams) = Node::surroundings(&disk, seed);
        let seams = Seams { ballast, ..seams };
        let handle = scope.enter(Handle::start(options, seams)).await?;
        Ok(Node { disk, scope, handle })
    }

    pub(crate) fn surroundings(disk: &Arc<SimDisk>, seed: u64) -> (TaskScope, Seams) {
        let entropy = SeededEntropy::new(seed);
        let workers_entropy = entropy.fork();
        let scope = TaskScope::new("node", Runtime::current(), Arc::new(entropy));
        let workers = Arc::new(SimWorkers::new(&scope, &workers_entropy));
        let seams = seams(&scope, disk, workers);
        (scope, seams)
    }

    /// Cuts the power. Returns the disk with the writes that `seed` lets survive.
    pub(crate) async fn crash(self, seed: u64) -> Arc<SimDisk> {
        let disk = self.disk.crash(seed);
        self.scope.abort();
        self.scope.ended().await;
        disk
    }

    /// Stops in order. Returns the disk with everything that was written.
    pub(crate) async fn stop(self) -> Arc<SimDisk> {
        self.handle.stop().await;
        self.scope.abort();
        self.scope.ended().await;
        self.disk.kill()
    }
}

pub(crate) fn new_disk() -> Arc<SimDisk> {
    SimDisk::new(SimOptions::default())
}

/// A request that writes a record each time: another incarnation of broker 7.
pub(crate) fn registration(start: u64) -> RegisterBroker {
    let mut incarnation = [7; 16];
    incarnation[..8].copy_from_slice(&start.to_be_bytes());
    RegisterBroker {
        broker_id: BrokerId(7),
        incarnation: Incarnation(Uuid(incarnation)),
        start_counter: start,
        clean_shutdown: true,
        directories: vec![DirectoryId(Uuid([7; 16]))],
        listeners: vec![Listener {
            name: "PLAINTEXT".into(),
            host: "localhost".into(),
            port: 9092,
            security_protocol: None,
        }],
        rack: None,
        features: supported_features(),
        is_dialable: false,
        deletion_defaults: None,
    }
}

/// The first start of a broker.
pub(crate) fn registration_of(broker_id: i32) -> RegisterBroker {
    let (broker_id, directories) = (BrokerId(broker_id), vec![directory_id(broker_id)]);
    RegisterBroker { broker_id, directories, is_dialable: true, ..registration(1) }
}

/// Metadata without a quorum: each request is decided and applied at once.
pub(crate) struct Metadata {
    pub(crate) image: Arc<Image>,
    entropy: SeededEntropy,
}

impl Metadata {
    /// A cluster of brokers 1 to `count`, which are not fenced.
    pub(crate) fn of(count: i32) -> Metadata {
        let mut metadata = Metadata { image: Arc::default(), entropy: SeededEntropy::new(1) };
        metadata.submit(&founding());
        for broker_id in 1..=count {
            metadata.submit(&registration_of(broker_id)).expect("a new broker");
            metadata.unfence(broker_id);
        }
        metadata
    }

    pub(crate) fn submit<R: Decide>(&mut self, request: &R) -> R::Response {
        let context = Context { image: &self.image, entropy: &self.entropy, defaults: &Defaults::default() };
        let Decision { records, response } = request.decide(&context);
        if !records.is_empty() {
            self.image = Arc::new(self.image.apply(&records, self.image.metadata_offset + 1));
        }
        response
    }

    pub(crate) fn unfence(&mut self, broker_id: i32) {
        let request = unfencing(&self.image, broker_id);
        self.submit(&request).expect("it has caught up");
    }

    pub(crate) fn fence(&mut self, broker_id: i32) {
        let UnfenceBroker { broker_id, broker_epoch, .. } = unfencing(&self.image, broker_id);
        self.submit(&FenceBroker { broker_id, broker_epoch }).expect("it is registered");
    }

    /// Has a broker report its sound replica of partition 0 of `topic`.
    pub(crate) fn report(&mut self, broker_id: i32, topic: &str) {
        let (topic_id, leader_epoch) = {
            let topic = self.image.topics.by_name(topic).expect("it exists");
            (topic.topic_id, topic.partitions[0].leader_epoch)
        };
        let position = LogPosition { leader_epoch: LeaderEpoch(0), end_offset: Offset(1) };
        let replicas = vec![ReplicaReport::at(topic_id, PartitionIndex(0), leader_epoch, position)];
        let UnfenceBroker { broker_id, broker_epoch, .. } = unfencing(&self.image, broker_id);
        self.submit(&ReportReplicas { broker_id, broker_epoch, replicas }).expect("it is registered");
    }

    /// Creates `topic` with one partition on `replicas`.
    pub(crate) fn create_on(&mut self, topic: &str, replicas: &[i32]) {
        let replicas = replicas.iter().copied().map(BrokerId).collect();
        let topic = NewTopic {
            name: TopicName::new(topic).expect("a legal name"),
            partitions: -1,
            replication_factor: -1,
            assignments: vec![(PartitionIndex(0), replicas)],
            configs: BTreeMap::new(),
        };
        let created = self.submit(&CreateTopics { topics: vec![topic], validate_only: false });
        assert!(created[0].is_ok(), "{created:?}");
    }

    /// Partition 0 of `topic`.
    pub(crate) fn partition(&self, topic: &str) -> &Arc<Partition> {
        &self.image.topics.by_name(topic).expect("it exists").partitions[0]
    }

    /// Has the leader of partition 0 of `topic` change the ISR.
    pub(crate) fn set_isr(&mut self, topic: &str, isr: &[i32]) {
        let partition = self.partition(topic);
        let leader = partition.leader.expect("it has a leader");
        let epoch = |id| self.image.brokers.get(id).expect("registered").broker_epoch;
        let member = |id: &i32| IsrMember { broker_id: BrokerId(*id), broker_epoch: epoch(BrokerId(*id)) };
        let alteration = PartitionAlteration {
            topic_id: self.image.topics.by_name(topic).expect("it exists").topic_id,
            partition: PartitionIndex(0),
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: isr.iter().map(member).collect(),
            recovery_state: LeaderRecoveryState::Recovered,
            make_durable: false,
            successor: None,
        };
        let UnfenceBroker { broker_id, broker_epoch, .. } = unfencing(&self.image, leader.0);
        let altered = self.submit(&AlterPartition { broker_id, broker_epoch, partitions: vec![alteration] });
        assert_eq!(altered, Ok(vec![Ok(())]));
    }
}

/// The beginning of a cluster with the newest level of the metadata.
pub(crate) fn founding() -> Bootstrap {
    Bootstrap::of_several(&Defaults::default())
}

/// The request of a registered broker that has caught up with `image`.
pub(crate) fn unfencing(image: &Image, broker_id: i32) -> UnfenceBroker {
    let broker = image.brokers.get(BrokerId(broker_id)).expect("registered");
    UnfenceBroker {
        broker_id: broker.broker_id,
        broker_epoch: broker.broker_epoch,
        metadata_offset: image.metadata_offset,
        generation: image.generation_id(),
        replicas: Vec::new(),
    }
}

/// Voters 1, 2 and 3, a network between them with random delays that can be cut, and the trace of the run.
pub(crate) struct Cluster {
    pub(crate) network: Arc<Network>,
    pub(crate) nodes: BTreeMap<i32, Node>,
    pub(crate) entropy: SeededEntropy,
}

#[derive(Debug)]
pub(crate) struct Network {
    entropy: SeededEntropy,
    origin: timer::Instant,
    state: Mutex<NetworkState>,
}

#[derive(Debug, Default)]
struct NetworkState {
    nodes: BTreeMap<i32, (Handle, TaskScope)>,
    cut_off: BTreeSet<i32>,
    calls: BTreeMap<&'static str, usize>,
    trace: Vec<String>,
    /// The outcome of a dial to each broker.
    contacts: BTreeMap<i32, Contact>,
}

impl Network {
    pub(crate) fn trace(&self, event: impl std::fmt::Display) {
        let at = (timer::now() - self.origin).as_micros();
        self.state.lock().trace.push(format!("{at} {event}"));
    }

    pub(crate) fn take_trace(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().trace)
    }

    /// Number of answered calls of this kind.
    pub(crate) fn calls(&self, kind: &str) -> usize {
        self.state.lock().calls.get(kind).copied().unwrap_or(0)
    }

    /// Blocks all calls from and to the node.
    pub(crate) fn cut_off(&self, node_id: i32) {
        self.trace(format_args!("cut off {node_id}"));
        self.state.lock().cut_off.insert(node_id);
    }

    pub(crate) fn heal(&self) {
        self.trace("heal");
        self.state.lock().cut_off.clear();
    }

    /// Sets the outcome of dials to this broker.
    pub(crate) fn set_contact(&self, broker_id: i32, contact: Contact) {
        self.state.lock().contacts.insert(broker_id, contact);
    }

    fn reach(&self, from: i32, to: i32) -> Result<(Handle, TaskScope), CallError> {
        let state = self.state.lock();
        let is_cut = state.cut_off.contains(&from) || state.cut_off.contains(&to);
        let node = state.nodes.get(&to).filter(|_| !is_cut);
        node.cloned().ok_or(CallError::Unreachable { node_id: BrokerId(to) })
    }

    async fn delay(&self) {
        timer::sleep(Duration::from_millis(self.entropy.below(8))).await;
    }

    async fn carry(self: Arc<Self>, from: i32, target: Target, call: Call) -> Result<Reply, CallError> {
        let (to, kind) = (target.node_id.0, call.kind());
        self.delay().await;
        if self.entropy.one_in(33) {
            self.trace(format_args!("lost {kind} {from} -> {to}"));
            return std::future::pending().await;
        }
        let (handle, scope) = self.reach(from, to)?;
        self.trace(format_args!("{kind} {from} -> {to}"));
        let call = Call::decode(&call.encode().into()).expect("encoded a moment ago");
        let reply = scope.enter(handle.answer(target, call)).await?;
        let reply = Reply::decode(&reply.encode()).expect("encoded a moment ago");
        *self.state.lock().calls.entry(kind).or_default() += 1;
        self.delay().await;
        self.reach(to, from)?;
        Ok(reply)
    }
}

/// The network, as one node uses it.
#[derive(Debug)]
struct Port {
    node_id: i32,
    network: Arc<Network>,
}

impl Peers for Port {
    fn call(&self, target: Target, call: Call) -> ReplyFuture {
        Box::pin(self.network.clone().carry(self.node_id, target, call))
    }
}

impl Dial for Network {
    fn dial(&self, broker_id: BrokerId, _listeners: &[Listener]) -> BoxFuture<Contact> {
        self.trace(format_args!("dial {broker_id}"));
        *self.state.lock().calls.entry("dial").or_default() += 1;
        let contact = self.state.lock().contacts.get(&broker_id.0).copied();
        Box::pin(async move {
            timer::sleep(Duration::from_millis(1)).await;
            contact.unwrap_or(Contact::Silent)
        })
    }

    fn has_moved(&self, _image: &ottla_metadata::Image) -> bool {
        false
    }

    fn has_met(&self, _node_id: BrokerId) -> bool {
        true
    }
}

impl Cluster {
    pub(crate) async fn start(seed: u64, disks: BTreeMap<i32, Arc<SimDisk>>) -> Cluster {
        let entropy = SeededEntropy::new(seed);
        let state = Mutex::default();
        let network = Arc::new(Network { entropy: entropy.fork(), origin: timer::now(), state });
        let mut cluster = Cluster { network, nodes: BTreeMap::new(), entropy };
        for (node_id, disk) in disks {
            cluster.boot(node_id, disk).await;
        }
        cluster
    }

    pub(crate) async fn of_three(seed: u64) -> Cluster {
        let cluster = Cluster::start(seed, [1, 2, 3].map(|node_id| (node_id, new_disk())).into()).await;
        cluster.found().await;
        cluster
    }

    /// Founds the quorum of voters 1, 2 and 3.
    pub(crate) async fn found(&self) {
        let voters = [1, 2, 3].map(|id| (BrokerId(id), directory_id(id))).into();
        assert!(self.nodes[&1].handle.found(&voters).await.expect("its disk is sound"));
    }

    pub(crate) async fn boot(&mut self, node_id: i32, disk: Arc<SimDisk>) {
        self.boot_in(directory_id(node_id), node_id, disk).await;
    }

    /// Starts a node whose log lies in the directory `directory_id`.
    pub(crate) async fn boot_in(&mut self, directory_id: DirectoryId, node_id: i32, disk: Arc<SimDisk>) {
        self.boot_with_ballast(directory_id, node_id, disk, None).await;
    }

    pub(crate) async fn boot_with_ballast(
        &mut self,
        directory_id: DirectoryId,
        node_id: i32,
        disk: Arc<SimDisk>,
        ballast: Option<Arc<Ballast>>,
    ) {
        self.network.trace(format_args!("boot {node_id}"));
        let (scope, seams) = Node::surroundings(&disk, self.entropy.next_u64());
        let seams = Seams { ballast, ..seams };
        let peers = Arc::new(Port { node_id, network: self.network.clone() });
        let options = Options {
            directory_id,
            has_other_voters: true,
            snapshot_record_bytes: 2000,
            founding: founding(),
            ..options(node_id)
        };
        let started = scope.enter(Handle::start_voter(options, seams, peers)).await;
        let handle = started.expect("its disk is sound");
        handle.look_after_brokers(self.network.clone());
        self.network.state.lock().nodes.insert(node_id, (handle.clone(), scope.clone()));
        self.nodes.insert(node_id, Node { disk, scope, handle });
    }

    pub(crate) async fn crash(&mut self, node_id: i32) -> Arc<SimDisk> {
        self.network.trace(format_args!("crash {node_id}"));
        self.network.state.lock().nodes.remove(&node_id);
        let seed = self.entropy.next_u64();
        self.nodes.remove(&node_id).expect("it runs").crash(seed).await
    }

    /// Waits until one of the reachable nodes is the active controller, and returns its id.
    pub(crate) async fn active(&self) -> i32 {
        loop {
            let cut_off = self.network.state.lock().cut_off.clone();
            let mut running = self.nodes.iter().filter(|(node_id, _)| !cut_off.contains(node_id));
            if let Some((node_id, _)) = running.find(|(_, node)| node.handle.is_active()) {
                return *node_id;
            }
            timer::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// The quorum's directory.
pub(crate) fn directory() -> &'static Path {
    Path::new(DIRECTORY)
}
