//! [`World`]: nodes, a network and clients that follow from one seed, on one thread with paused time.

use std::future::Future;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};
use ottla_net::TaskScope;
use ottla_net::transport::{SimNetwork, SimTransport};
use ottla_storage::disk::sim::{SimDisk, SimOptions as DiskOptions};
use tokio::runtime::{Builder, Handle, RngSeed};

use crate::client::Connection;
use crate::client::cluster::ClusterClient;
use crate::clock::SimClock;
use crate::journal::Journal;
use crate::node::{CONTROLLER_PORT, PORT, RESP_PORT, SimNode};
use crate::options::Options;
use crate::store::SimStore;

/// Nodes on simulated machines, with their network and clients.
pub struct World {
    /// The options that the world was created with.
    pub options: Options,
    /// The machines, which are powered off at first.
    pub nodes: Vec<SimNode>,
    /// The network between nodes and clients.
    pub network: SimNetwork,
    /// A clock that no fault affects.
    pub clock: Arc<SimClock>,
    /// The recorded events.
    pub journal: Journal,
    /// The clients' tasks.
    pub clients: TaskScope,
    /// The source of all further random choices.
    pub entropy: SeededEntropy,
    /// The bucket of the nodes, if they have one.
    pub(crate) store: Option<Arc<SimStore>>,
    /// The second byte of all its addresses.
    subnet: u8,
    client_count: u8,
}

/// Runs `story` on a runtime with paused time, whose every choice follows from `seed`.
pub fn simulate<F: Future>(seed: u64, story: impl FnOnce() -> F) -> F::Output {
    let mut builder = Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).rng_seed(RngSeed::from_bytes(&seed.to_le_bytes())).build();
    runtime.expect("a runtime without threads needs nothing of the system").block_on(async move { story().await })
}

impl World {
    /// Creates a world of `options.nodes` machines. Must be called in [`simulate`]. With `prints`, the trace is printed during the run.
    pub fn new(options: Options, entropy: SeededEntropy, prints: bool) -> World {
        let network = SimNetwork::new(options.network.clone(), Arc::new(entropy.fork()));
        let journal = Journal::new(&options.topics, prints);
        World::in_subnet(0, options, entropy, network, journal)
    }

    /// Creates the world of another cluster, which shares this one's network and journal.
    pub(crate) fn neighbour(&self, options: Options) -> World {
        self.neighbour_in(self.subnet + 1, options)
    }

    /// Like [`World::neighbour`], for one of several.
    pub(crate) fn neighbour_in(&self, subnet: u8, options: Options) -> World {
        World::in_subnet(subnet, options, self.entropy.fork(), self.network.clone(), self.journal.clone())
    }

    fn in_subnet(subnet: u8, options: Options, entropy: SeededEntropy, network: SimNetwork, journal: Journal) -> World {
        let machine = |number: u8| {
            let disk = SimDisk::new(DiskOptions { seed: entropy.next_u64(), ..options.disk });
            let address = IpAddr::from(Ipv4Addr::new(10, subnet, 0, number));
            let mut node = options.node.clone();
            node.settings.push(format!("node.id={number}"));
            // So that the producer ids of a mirror's two clusters collide.
            node.settings.push("first.producer.id=0".to_owned());
            if options.has_own_controller() {
                let last = options.nodes;
                let (role, listener) = match number == last {
                    true => ("controller", format!("CONTROLLER://{address}:{CONTROLLER_PORT}")),
                    false => ("broker", format!("PLAINTEXT://{address}:{PORT}")),
                };
                node.settings.extend([
                    format!("process.roles={role}"),
                    format!("listeners={listener}"),
                    format!("controller.quorum.voters={last}@10.{subnet}.0.{last}:{CONTROLLER_PORT}"),
                ]);
            } else if options.nodes > 1 {
                let voters: Vec<_> = (1..=options.nodes)
                    .map(|number| format!("{number}@10.{subnet}.0.{number}:{CONTROLLER_PORT}"))
                    .collect();
                node.settings.push(format!("controller.quorum.voters={}", voters.join(",")));
            }
            if options.stream.is_some() {
                let listeners = [("PLAINTEXT", PORT), ("CONTROLLER", CONTROLLER_PORT), ("RESP", RESP_PORT)];
                let listeners = listeners.map(|(name, port)| format!("{name}://{address}:{port}"));
                node.settings.push(format!("listeners={}", listeners.join(",")));
            }
            SimNode::new(&network, address, disk, Arc::new(SimClock::new()), node, entropy.fork())
        };
        let nodes = (1..=options.nodes).map(machine).collect();
        let clients = TaskScope::new("clients", Handle::current(), Arc::new(entropy.fork()));
        let clock = Arc::new(SimClock::new());
        let mut world =
            World { options, nodes, network, clock, journal, clients, entropy, store: None, subnet, client_count: 0 };
        if world.options.has_names && world.options.nodes > 1 {
            world.use_names();
        }
        world
    }

    /// The first node, for worlds that have only one.
    pub fn node(&mut self) -> &mut SimNode {
        &mut self.nodes[0]
    }

    /// Creates a client of the first node on a host of its own, without connecting.
    pub fn client(&mut self) -> Connection {
        let host = self.client_host();
        Connection::new(host, self.nodes[0].address(), self.clients.clone(), self.entropy.fork())
    }

    /// Creates a client of all brokers on a host of its own, without connecting.
    pub(crate) fn cluster_client(&mut self) -> ClusterClient {
        let host = self.client_host();
        let connect =
            |node: &SimNode| Connection::new(host.clone(), node.address(), self.clients.clone(), self.entropy.fork());
        ClusterClient::new(self.journal.clone(), self.nodes[..self.options.brokers()].iter().map(connect).collect())
    }

    fn client_host(&mut self) -> SimTransport {
        self.client_count += 1;
        let address = IpAddr::from(Ipv4Addr::new(10, self.subnet, 1, self.client_count));
        self.network.host(&format!("client-{address}"), address)
    }

    /// Makes room for new clients after all earlier ones were ended.
    pub(crate) fn renew_clients(&mut self) {
        self.clients = TaskScope::new("drain", Handle::current(), Arc::new(self.entropy.fork()));
    }

    /// Ends every client, and cuts the power of every node for good.
    pub async fn end(&mut self) {
        self.clients.abort();
        self.clients.ended().await;
        for node in &mut self.nodes {
            Box::pin(node.crash()).await;
        }
    }

    /// Simulated time since the world began.
    pub fn elapsed(&self) -> Duration {
        self.journal.elapsed()
    }
}
