//! [`SimNode`]: a real node on simulated seams, whose power can be cut.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use ottla_backup::store::Store;
use ottla_base::{Entropy, PartitionIndex, SeededEntropy, TopicName, TopicPartition};
use ottla_net::timer;
use ottla_net::transport::{Dialer, SimNetwork, SimTransport};
use ottla_node::{
    Environment, Node, RebuildOptions, RuntimeStarter, rebuild_metadata, recover_quorum, salvage_partition,
};
use ottla_settings::{Configuration, load};
use ottla_storage::disk::Disk;
use ottla_storage::disk::sim::SimDisk;
use tokio::runtime::Handle;

use crate::clock::SimClock;
use crate::names;
use crate::workers::SimWorkers;

/// The port of every node. Each node has its own address.
pub const PORT: u16 = 9092;

/// The port where the nodes of a cluster reach each other.
pub const CONTROLLER_PORT: u16 = 9093;

/// The port for Redis clients, in a world that has them.
pub(crate) const RESP_PORT: u16 = 6379;

/// The limit of open files of a simulated process. It is low, so that files are closed and opened again all the time.
const OPEN_FILES_MAX: u64 = 24;

/// The options of a node, without its address and disk.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The node's settings, each as `name=value`.
    pub settings: Vec<String>,
    /// The maximum delay before a worker starts a job, and again before it delivers the completion.
    pub worker_delay_max: Duration,
    /// The time that a sync of a log takes besides.
    pub sync_time: Duration,
}

impl Default for NodeOptions {
    fn default() -> NodeOptions {
        NodeOptions { settings: Vec::new(), worker_delay_max: Duration::from_millis(20), sync_time: Duration::ZERO }
    }
}

/// A machine with at most one running node.
pub struct SimNode {
    network: SimNetwork,
    transport: SimTransport,
    entropy: SeededEntropy,
    clock: Arc<SimClock>,
    options: NodeOptions,
    disk: Arc<SimDisk>,
    /// The workers of the node that is running or starting.
    workers: Option<SimWorkers>,
    /// The start that has begun. It goes on while somebody awaits [`SimNode::next_event`].
    starting: Option<Pin<Box<dyn Future<Output = anyhow::Result<Node>>>>>,
    running: Option<Node>,
    store: Option<Arc<dyn Store>>,
}

/// An event that a node causes by itself.
#[derive(Debug)]
pub enum NodeEvent {
    /// A start has ended, and clients are served.
    Started,
    /// A start has failed.
    NotStarted(anyhow::Error),
    /// A running node can no longer go on.
    Failed(anyhow::Error),
}

impl SimNode {
    /// Creates a machine at `address` with the disk `disk`, powered off.
    pub fn new(
        network: &SimNetwork,
        address: IpAddr,
        disk: Arc<SimDisk>,
        clock: Arc<SimClock>,
        options: NodeOptions,
        entropy: SeededEntropy,
    ) -> SimNode {
        let transport = network.host(&names::of(address), address);
        let (network, workers, starting, running) = (network.clone(), None, None, None);
        SimNode { network, transport, entropy, clock, options, disk, workers, starting, running, store: None }
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        SocketAddr::new(self.transport.address(), PORT)
    }

    /// Its disk.
    pub fn disk(&self) -> &Arc<SimDisk> {
        &self.disk
    }

    /// Replaces the disk of a machine that is off.
    pub fn replace_disk(&mut self, disk: Arc<SimDisk>) {
        assert!(self.is_off(), "a node keeps its disk while it runs");
        self.disk = disk;
    }

    /// The settings of the next start, each as `name=value`. Of two with one name, the later one counts.
    pub fn settings_mut(&mut self) -> &mut Vec<String> {
        &mut self.options.settings
    }

    /// Gives the next starts a bucket in `store`.
    pub(crate) fn set_store(&mut self, store: Arc<dyn Store>) {
        self.options.settings.push("bucket.url=s3://simulated".to_owned());
        self.store = Some(store);
    }

    /// The node, if one is running.
    pub fn running(&self) -> Option<&Node> {
        self.running.as_ref()
    }

    /// Its clock.
    pub fn clock(&self) -> &SimClock {
        &self.clock
    }

    /// The workers of the node that is running or starting, if there is one.
    pub fn workers(&self) -> Option<&SimWorkers> {
        self.workers.as_ref()
    }

    /// True if a node is running.
    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// True if a node is starting.
    pub fn is_starting(&self) -> bool {
        self.starting.is_some()
    }

    /// True if no node is running or starting.
    pub fn is_off(&self) -> bool {
        !self.is_running() && !self.is_starting()
    }

    /// The number of bytes that the node's files take.
    pub fn used_bytes(&self) -> u64 {
        let space = self.disk.file_system(Path::new("/")).and_then(|file_system| file_system.space());
        space.map_or(0, |space| space.total - space.free)
    }

    /// Starts the node, or waits for the start that has begun. The caller judges a failed start and sets a time limit. After a start that
    /// fails or takes too long, call [`SimNode::crash`] or [`SimNode::kill`].
    pub async fn start(&mut self) -> anyhow::Result<()> {
        if self.is_off() {
            self.begin_start();
        }
        match self.next_event().await {
            NodeEvent::Started => Ok(()),
            NodeEvent::NotStarted(error) | NodeEvent::Failed(error) => Err(error),
        }
    }

    /// Begins to start the node. The start goes on while somebody awaits [`SimNode::next_event`], which returns its outcome.
    pub fn begin_start(&mut self) {
        assert!(self.is_off(), "a machine runs one node");
        self.network.power_on(self.transport.address());
        let workers = SimWorkers::new(self.entropy.fork(), self.options.worker_delay_max);
        workers.set_sync_time(self.options.sync_time);
        self.workers = Some(workers.clone());
        let (environment, configuration) = (self.environment(workers), self.configuration());
        self.starting = Some(Box::pin(async move { Node::start(environment, configuration?).await }));
    }

    /// Runs `ottla quorum recover` on a machine that is off.
    pub fn recover_quorum(&mut self) -> anyhow::Result<()> {
        self.run_tool(|environment, loaded| recover_quorum(environment, loaded, &[]))
    }

    /// Runs `ottla quorum rebuild` on a single node that is off.
    pub(crate) fn rebuild_metadata(&mut self) -> anyhow::Result<()> {
        let options = RebuildOptions { is_single_node: true, allows_empty_log_dirs: true, ..RebuildOptions::default() };
        self.run_tool(|environment, configuration| rebuild_metadata(environment, configuration, options, |_| Ok(())))
    }

    /// Runs `ottla log salvage` for the first partition of `topic`, on a machine that is off.
    pub(crate) fn salvage(&mut self, topic: &str) -> anyhow::Result<()> {
        let partition = TopicPartition::new(TopicName::new(topic)?, PartitionIndex(0));
        self.run_tool(|environment, configuration| salvage_partition(environment, configuration, &partition, false))
    }

    fn run_tool<T>(
        &mut self,
        tool: impl FnOnce(&Environment, &Configuration) -> anyhow::Result<T>,
    ) -> anyhow::Result<()> {
        let workers = SimWorkers::new(self.entropy.fork(), self.options.worker_delay_max);
        let outcome = tool(&self.environment(workers), &self.configuration()?);
        self.disk = self.disk.kill();
        outcome.map(drop)
    }

    fn environment(&self, workers: SimWorkers) -> Environment {
        Environment {
            clock: self.clock.clone(),
            entropy: Arc::new(self.entropy.fork()) as Arc<dyn Entropy>,
            workers: Arc::new(workers),
            disk: self.disk.clone(),
            open_files_max: OPEN_FILES_MAX,
            buffer_sizes: ottla_storage::BufferSizes::TINY,
            loggers: None,
            configuration_reader: None,
            store: self.store.clone(),
            transport: Arc::new(Dialer::over(self.transport.clone())),
            data: Arc::new([Handle::current(), Handle::current()]),
            on_demand: RuntimeStarter::of(Handle::current()),
            control: Handle::current(),
        }
    }

    fn configuration(&self) -> anyhow::Result<Configuration> {
        let address = self.transport.address();
        let listeners = format!("listeners=PLAINTEXT://{address}:{PORT},CONTROLLER://{address}:{CONTROLLER_PORT}");
        let own =
            [listeners, "admin.listeners=".to_owned(), "console.access=off".to_owned(), "log.dirs=/data".to_owned()];
        let settings: Vec<_> = own.into_iter().chain(self.options.settings.iter().cloned()).collect();
        load(None, &settings).context("the world's own settings")
    }

    /// Waits until a start has ended, or until a running node fails. Never resolves if the machine is off.
    pub async fn next_event(&mut self) -> NodeEvent {
        if let Some(starting) = &mut self.starting {
            let started = starting.await;
            self.starting = None;
            return match started {
                Ok(node) => {
                    self.running = Some(node);
                    NodeEvent::Started
                }
                Err(error) => NodeEvent::NotStarted(error),
            };
        }
        match &self.running {
            Some(node) => NodeEvent::Failed(node.failed().await),
            None => std::future::pending().await,
        }
    }

    /// Cuts the power after `ios` more I/Os, or after `at_most` if the node does fewer. The node is off the network from the start. The
    /// seed decides which unsynced data survive.
    pub async fn crash_within(&mut self, ios: u64, at_most: Duration) {
        self.network.power_off(self.transport.address());
        self.disk.lose_power_at(self.disk.io_count() + ios);
        timer::sleep(at_most).await;
        self.crash().await;
    }

    /// Cuts the power. The seed decides which unsynced data survive.
    pub async fn crash(&mut self) {
        let seed = self.entropy.next_u64();
        self.end().await;
        self.disk = self.disk.crash(seed);
    }

    /// Kills the process. The machine keeps running, and with it the page cache.
    pub async fn kill(&mut self) {
        self.end().await;
        self.disk = self.disk.kill();
    }

    /// Stops the node in order.
    pub async fn stop(&mut self) {
        if let Some(node) = self.running.take() {
            Box::pin(node.stop()).await;
        }
        self.kill().await;
    }

    async fn end(&mut self) {
        self.network.power_off(self.transport.address());
        if let Some(workers) = self.workers.take() {
            workers.crash();
        }
        self.starting = None;
        if let Some(node) = self.running.take() {
            node.kill().await;
        }
    }
}
