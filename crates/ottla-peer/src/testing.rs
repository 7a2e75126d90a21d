//! A cluster on a simulated network, disk and clock, for the tests of this crate.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::testing::InlineWorkers;
use ottla_base::{BrokerId, Clock, DirectoryId, Entropy, Incarnation, Instant, SeededEntropy, Timestamp, Uuid};
use ottla_controller::{Handle, Options, Seams, Submit};
use ottla_metadata::{Bootstrap, Defaults, Listener};
use ottla_net::transport::{Endpoint, SimNetwork, SimOptions, Transport};
use ottla_net::{Acceptor, ConnectionInfo, Frame, RequestMemory, Service, ServiceOutcome, TaskScope, timer};
use ottla_security::acl::Authorizer;
use ottla_storage::disk::sim::SimDisk;
use parking_lot::Mutex;
use tokio::runtime;
use tokio::sync::watch;

use crate::messages::{GREETING, QUORUM_CALL, VERSIONS, decode_call, split_frame};
use crate::{
    ConfiguredVoter, Connections, ControllerIdentity, Identity, LocalNode, PeerService, Submissions, join_quorum,
    keep_registered, limits,
};

pub(crate) const PORT: u16 = 9093;
pub(crate) const REQUEST_MAX: Duration = Duration::from_secs(2);

/// Runs `test` on one thread, with paused time and a seeded scheduler.
pub(crate) fn simulate<T>(seed: u64, test: impl Future<Output = T>) -> T {
    let seed = runtime::RngSeed::from_bytes(&seed.to_le_bytes());
    let runtime = runtime::Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build();
    runtime.expect("a runtime without I/O").block_on(test)
}

pub(crate) fn name(node_id: i32) -> String {
    format!("node-{node_id}")
}

pub(crate) fn address(host: i32) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, host as u8))
}

/// The voters as `controller.quorum.voters` names them, or without their ids as `controller.quorum.bootstrap.servers` does.
pub(crate) fn voters(with_ids: bool) -> Vec<ConfiguredVoter> {
    let voter = |id: i32| ConfiguredVoter {
        node_id: with_ids.then_some(BrokerId(id)),
        endpoint: Endpoint::new(name(id), PORT),
    };
    [1, 2, 3].map(voter).into()
}

/// The runtime's paused time.
#[derive(Debug)]
pub(crate) struct SimClock {
    origin: timer::Instant,
}

impl SimClock {
    pub(crate) fn new() -> Arc<SimClock> {
        Arc::new(SimClock { origin: timer::now() })
    }
}

impl Clock for SimClock {
    fn now(&self) -> Instant {
        Instant(self.origin.elapsed())
    }

    fn wall(&self) -> Timestamp {
        Timestamp(self.origin.elapsed().as_millis() as i64)
    }
}

/// Answers other nodes, and counts the calls of each kind that arrive.
struct CountingService {
    service: PeerService,
    calls: Arc<Mutex<BTreeMap<&'static str, usize>>>,
}

impl Service for CountingService {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let (header, body) = split_frame(frame.bytes.clone()).expect("a node sends whole headers");
        let kind = match header.key {
            GREETING => Some("greeting"),
            QUORUM_CALL => Some(decode_call(body).expect("a node sends whole calls").1.kind()),
            _ => None,
        };
        if let Some(kind) = kind {
            *self.calls.lock().entry(kind).or_default() += 1;
        }
        self.service.call(connection, frame)
    }
}

/// A node's log directory, which outlives its processes.
pub(crate) struct Directory {
    pub(crate) directory_id: DirectoryId,
    pub(crate) disk: Arc<SimDisk>,
    start_counter: u64,
}

impl Directory {
    /// An empty directory, whose id has the bytes `id`.
    pub(crate) fn new(id: u8) -> Directory {
        let disk = SimDisk::new(ottla_storage::disk::sim::SimOptions::default());
        Directory { directory_id: DirectoryId(Uuid([id; 16])), disk, start_counter: 0 }
    }
}

pub(crate) struct Node {
    /// The address of its host.
    address: IpAddr,
    directory: Directory,
    pub(crate) scope: TaskScope,
    pub(crate) connections: Connections,
    pub(crate) local: LocalNode,
    pub(crate) handle: Handle,
    pub(crate) submissions: Arc<dyn Submit>,
}

pub(crate) fn options(node_id: i32, directory_id: DirectoryId) -> Options {
    let options = Options::new(BrokerId(node_id), PathBuf::from("/data/quorum"), directory_id);
    Options { founding: Bootstrap::of_several(&Defaults::default()), snapshot_record_bytes: 2000, ..options }
}

pub(crate) fn seams(scope: &TaskScope, disk: Arc<SimDisk>) -> Seams {
    Seams { scope: scope.clone(), disk, workers: Arc::new(InlineWorkers), clock: SimClock::new(), ballast: None }
}

pub(crate) fn identity(
    node_id: i32,
    directory: &Directory,
    controller: Option<ControllerIdentity>,
    entropy: &dyn Entropy,
) -> Identity {
    Identity {
        versions: VERSIONS,
        node_id: BrokerId(node_id),
        incarnation: Incarnation(Uuid::random(entropy)),
        start_counter: directory.start_counter,
        directories: vec![directory.directory_id],
        cluster_id: None,
        position: None,
        is_new: true,
        generation: None,
        is_broker: true,
        controller,
    }
}

pub(crate) struct Cluster {
    pub(crate) network: SimNetwork,
    pub(crate) entropy: SeededEntropy,
    pub(crate) nodes: BTreeMap<i32, Node>,
    /// The voters in the settings of a node that is started from now on.
    pub(crate) voters: Vec<ConfiguredVoter>,
    /// The number of calls of each kind that have arrived.
    pub(crate) calls: Arc<Mutex<BTreeMap<&'static str, usize>>>,
}

impl Cluster {
    pub(crate) fn new(seed: u64, with_ids: bool) -> Cluster {
        let entropy = SeededEntropy::new(seed);
        let network = SimNetwork::new(SimOptions::default(), Arc::new(entropy.fork()));
        for node_id in [1, 2, 3] {
            network.host(&name(node_id), address(node_id));
        }
        Cluster { network, entropy, nodes: BTreeMap::new(), voters: voters(with_ids), calls: Arc::default() }
    }

    pub(crate) async fn of_three(seed: u64) -> Cluster {
        let mut cluster = Cluster::new(seed, true);
        for node_id in [1, 2, 3] {
            cluster.boot(node_id, Directory::new(node_id as u8)).await;
        }
        cluster
    }

    /// Starts a node on the host that has its name.
    pub(crate) async fn boot(&mut self, node_id: i32, directory: Directory) {
        self.boot_at(node_id, directory, address(node_id)).await;
    }

    /// Starts a node on the host with `address`, which gets the node's name.
    pub(crate) async fn boot_at(&mut self, node_id: i32, directory: Directory, address: IpAddr) {
        self.boot_named(node_id, directory, &name(node_id), address).await;
    }

    /// Starts a node on another host, whose name it advertises.
    pub(crate) async fn boot_on(&mut self, node_id: i32, directory: Directory, host: i32) {
        self.boot_named(node_id, directory, &name(host), address(host)).await;
    }

    async fn boot_named(&mut self, node_id: i32, mut directory: Directory, host: &str, address: IpAddr) {
        directory.start_counter += 1;
        let (directory_id, disk) = (directory.directory_id, directory.disk.clone());
        let entropy = Arc::new(SeededEntropy::new(self.entropy.next_u64()));
        let scope = TaskScope::new("node", runtime::Handle::current(), entropy.clone());
        let transport = Arc::new(self.network.host(host, address));
        let listener = transport.bind(SocketAddr::new(address, PORT)).expect("free");

        let connections = Connections::new(transport, scope.clone());
        let (options, seams) = (options(node_id, directory_id), seams(&scope, disk));
        let started = scope.enter(Handle::start_voter(options, seams, Arc::new(connections.clone()))).await;
        let handle = started.expect("its disk is sound");
        handle.look_after_brokers(Arc::new(connections.clone()));

        let voter = ControllerIdentity::new(directory_id, false);
        let identity = identity(node_id, &directory, Some(voter), &*entropy);
        let local = LocalNode::new(identity, handle.images(), Some(handle.clone()));
        local.add_configured(self.voters.iter().map(|voter| voter.endpoint.clone()));
        local.add_configured([Endpoint::new(host, PORT)]);
        connections.introduce(local.clone());
        let service = CountingService {
            service: PeerService::new(local.clone(), Authorizer::default()),
            calls: self.calls.clone(),
        };
        let runtimes = Arc::new([runtime::Handle::current()]);
        let acceptor = Acceptor::new(Arc::new(service), limits(), RequestMemory::new(64 << 20), runtimes);
        acceptor.serve("CONTROLLER", listener, &scope);
        let submissions = Arc::new(Submissions::new(connections.clone(), local.clone(), REQUEST_MAX));
        let voters = self.voters.clone();
        let joining = (connections.clone(), local.clone());
        scope.spawn(async move { join_quorum(&joining.0, &joining.1, &voters).await.expect("its disk is sound") });
        let listener = Listener { name: "CONTROLLER".into(), host: host.into(), port: PORT, security_protocol: None };
        let (_, start_counter) = watch::channel(directory.start_counter);
        scope.spawn(keep_registered(
            connections.clone(),
            local.clone(),
            submissions.clone(),
            vec![listener],
            start_counter,
        ));
        self.nodes.insert(node_id, Node { address, directory, scope, connections, local, handle, submissions });
    }

    /// Ends the process of a node. Its host goes on, and closes the process's connections.
    pub(crate) async fn kill(&mut self, node_id: i32) -> Directory {
        let node = self.nodes.remove(&node_id).expect("it runs");
        node.scope.abort();
        node.scope.ended().await;
        Directory { disk: node.directory.disk.kill(), ..node.directory }
    }

    /// Cuts the power of a node. Returns what is left on its disk.
    pub(crate) async fn crash(&mut self, node_id: i32) -> Directory {
        let node = self.nodes.remove(&node_id).expect("it runs");
        self.network.power_off(node.address);
        let disk = node.directory.disk.crash(self.entropy.next_u64());
        node.scope.abort();
        node.scope.ended().await;
        Directory { disk, ..node.directory }
    }

    pub(crate) async fn restart(&mut self, node_id: i32, directory: Directory) {
        self.network.power_on(address(node_id));
        self.boot(node_id, directory).await;
    }

    /// Waits for an active controller, and returns its id.
    pub(crate) async fn active(&self) -> i32 {
        let deadline = timer::now() + Duration::from_secs(20);
        loop {
            if let Some((node_id, _)) = self.nodes.iter().find(|(_, node)| node.handle.is_active()) {
                return *node_id;
            }
            assert!(timer::now() < deadline, "nobody is elected");
            timer::sleep(Duration::from_millis(10)).await;
        }
    }
}
