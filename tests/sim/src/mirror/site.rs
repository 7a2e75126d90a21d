//! [`Site`]: one of the two clusters, with its faults and its clients.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_admin::{Admin, Options};
use ottla_base::PartitionIndex;
use ottla_metadata::{ElectLeaders, ElectionReason, Image, LogPosition, Partition};
use ottla_net::timer;
use ottla_net::transport::SimNetwork;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::client::Client;
use crate::client::{ClientContext, Connection, Phase};
use crate::invariants::Monitor;
use crate::journal::PartitionId;
use crate::nemesis::{Nemesis, heal_link};
use crate::world::World;

/// Time limit for an operation of an [`Admin`].
const ADMIN_TIMEOUT: Duration = Duration::from_secs(8);

/// Time between two looks at the metadata.
pub(super) const INTERVAL: Duration = Duration::from_millis(200);

/// A cluster.
pub(super) struct Site {
    pub(super) world: World,
    pub(super) nemesis: Nemesis,
    /// The client whose host and ledger all others share.
    pub(super) client: Client,
    phase: watch::Sender<Phase>,
    tasks: Vec<JoinHandle<()>>,
}

impl Site {
    /// The faults treat the other cluster's nodes, `peers`, like clients, and so strike the links to them.
    pub(super) fn new(mut world: World, name: &str, peers: &[IpAddr]) -> Site {
        let (phase, watched) = watch::channel(Phase::Faults);
        let monitor = Monitor::new(world.journal.clone());
        let context = ClientContext::new(&mut world, name.to_owned(), &monitor, watched);
        let nemesis = Nemesis::new(&world, [&[context.address()], peers].concat());
        Site { world, nemesis, client: Client { context, ledger: Arc::default() }, phase, tasks: Vec::new() }
    }

    /// Creates a client whose name begins with that of the site.
    pub(super) fn new_client(&self, role: &str) -> Client {
        self.client.another(&format!("{}-{role}", self.client.context.name))
    }

    pub(super) fn new_admin(&self) -> Admin {
        let nodes = self.client.context.cluster.nodes();
        let options = Options { timeout: ADMIN_TIMEOUT, ..Options::new(nodes.iter().map(Connection::peer).collect()) };
        Admin::new(Arc::new(nodes[0].host().clone()), options, self.world.clients.clone())
    }

    pub(super) fn spawn(&mut self, client: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push(self.world.clients.spawn(client));
    }

    /// Waits until each client was served once more, and has ended.
    pub(super) async fn finish_clients(&mut self) {
        self.phase.send_replace(Phase::Healed);
        join_all(self.tasks.drain(..)).await;
    }

    pub(super) fn abort_clients(&mut self) {
        self.tasks.drain(..).for_each(|task| task.abort());
    }

    /// Injects faults for a while, and then ends them. That includes all links between `hosts`, because a network
    /// partition of the other site may have divided this one.
    pub(super) async fn storm(&mut self, hosts: &[IpAddr]) {
        let until = self.world.elapsed() + self.world.options.fault_duration;
        Box::pin(self.nemesis.inject_faults(&mut self.world, until)).await;
        heal_links(&self.world.network, hosts);
        Box::pin(self.nemesis.heal(&mut self.world)).await;
        self.elect_for_new_partitions().await;
    }

    /// The operator's part if a machine is lost for good while a partition is created. The survivors have no log, and
    /// cannot tell that from a lost one, so the partition waits. The judges still demand every record that was read.
    pub(super) async fn elect_for_new_partitions(&self) {
        let Some(node) = self.world.nodes.iter().find_map(|node| node.running()) else { return };
        let is_stranded = |it: &Partition| {
            let is_empty = it.candidates.iter().all(|candidate| candidate.position == LogPosition::NONE);
            it.leader.is_none() && it.replicas.len() > 1 && it.candidates.len() == it.replicas.len() - 1 && is_empty
        };
        let mut stranded = Vec::new();
        for topic in node.image().topics.iter() {
            let partitions = topic.indexed_partitions().filter(|(_, partition)| is_stranded(partition));
            stranded.extend(partitions.map(|(index, _)| (topic.topic_id, index)));
        }
        if !stranded.is_empty() {
            self.world.journal.trace(format_args!("the operator elects leaders of {stranded:?}"));
            let request = ElectLeaders { reason: ElectionReason::Unclean, partitions: Some(stranded) };
            _ = timer::timeout(Duration::from_secs(15), node.submissions().submit(request)).await;
        }
    }

    /// The metadata of each running node.
    pub(super) fn images(&self) -> impl Iterator<Item = Arc<Image>> {
        self.world.nodes.iter().filter_map(|node| Some(node.running()?.image()))
    }

    /// The newest metadata.
    pub(super) fn image(&self) -> Arc<Image> {
        self.images().max_by_key(|image| image.metadata_offset).expect("a node runs")
    }

    /// The state of `partition` in the newest metadata, if it exists.
    pub(super) fn partition(&self, partition: PartitionId) -> Option<Arc<Partition>> {
        let image = self.image();
        let topic = image.topics.by_name(self.client.context.topic_of(partition))?;
        topic.partition(PartitionIndex(partition.partition)).cloned()
    }

    /// The partitions that exist.
    pub(super) fn partitions(&self) -> Vec<PartitionId> {
        let mut partitions = self.client.context.all_partitions();
        partitions.retain(|partition| self.partition(*partition).is_some());
        partitions
    }

    /// Waits until the replicas of all running nodes are in sync.
    pub(super) async fn await_replicas(&self) {
        let is_in_sync = |partition: Arc<Partition>| {
            let mut absent = partition.replicas.iter().filter(|id| !partition.isr.contains(id));
            absent.all(|id| !self.world.nodes[id.0 as usize - 1].is_running())
        };
        while !self.partitions().into_iter().filter_map(|partition| self.partition(partition)).all(is_in_sync) {
            timer::sleep(INTERVAL).await;
        }
    }
}

/// The addresses of the nodes of `world`.
pub(super) fn addresses(world: &World) -> Vec<IpAddr> {
    world.nodes.iter().map(|node| node.address().ip()).collect()
}

pub(super) fn heal_links(network: &SimNetwork, hosts: &[IpAddr]) {
    for (index, host) in hosts.iter().enumerate() {
        hosts[..index].iter().for_each(|other| heal_link(network, *host, *other));
    }
}
