//! [`Cluster`]: several brokers and controllers, each a process of its own, that form one cluster.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::{DescribeQuorumRequest, MetadataRequest, describe_quorum_request};

use crate::network::Network;
use crate::port::free_port;
use crate::{Broker, Client, Launcher, requests, wait};

/// Ports of the nodes in a [`Network`], where each has an address of its own.
const CLIENT_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;

/// DescribeQuorum with the controllers' directory ids.
const DESCRIBE_QUORUM_VERSION: i16 = 2;

/// The longest wait for a node that may be paused or cut off.
const PATIENCE: Duration = Duration::from_secs(1);

/// The nodes of a cluster that is not started yet. Nodes have the ids from 1 on: first the brokers, then the dedicated controllers.
#[derive(Debug, Clone)]
pub struct ClusterPlan<'n> {
    brokers: u8,
    controllers: u8,
    founder_alone: bool,
    prefix: Vec<String>,
    binary: Option<PathBuf>,
    has_admin_pages: bool,
    serves_redis: bool,
    serves_registry: bool,
    network: Option<&'n Network>,
    settings: Vec<(String, String)>,
    data_dirs: BTreeMap<u8, PathBuf>,
}

impl<'n> ClusterPlan<'n> {
    /// As many nodes, each broker and controller, on ports of 127.0.0.1.
    pub fn combined(nodes: u8) -> Self {
        Self {
            brokers: nodes,
            controllers: 0,
            founder_alone: false,
            prefix: Vec::new(),
            binary: None,
            has_admin_pages: false,
            serves_redis: false,
            serves_registry: false,
            network: None,
            settings: Vec::new(),
            data_dirs: BTreeMap::new(),
        }
    }

    /// Nodes that are only brokers, and nodes that are only controllers.
    pub fn dedicated(brokers: u8, controllers: u8) -> Self {
        Self { controllers, ..Self::combined(brokers) }
    }

    /// Has the first node found the cluster alone. The others know its address, and get no vote by themselves.
    #[must_use]
    pub fn founded_by_one(mut self) -> Self {
        self.founder_alone = true;
        self
    }

    /// Has each node serve its admin pages, on a free port of 127.0.0.1.
    #[must_use]
    pub fn with_admin_pages(mut self) -> Self {
        self.has_admin_pages = true;
        self
    }

    /// Has each broker serve Redis' protocol, on a free port of 127.0.0.1.
    #[must_use]
    pub fn with_redis(mut self) -> Self {
        self.serves_redis = true;
        self
    }

    /// Has each broker serve the schema registry, on a free port of 127.0.0.1.
    #[must_use]
    pub fn with_registry(mut self) -> Self {
        self.serves_registry = true;
        self
    }

    /// Starts each node through another command: see [`Launcher::started_by`].
    #[must_use]
    pub fn started_by(mut self, prefix: Vec<String>) -> Self {
        self.prefix = prefix;
        self
    }

    /// Starts the nodes from another binary than the one under test.
    #[must_use]
    pub fn binary(mut self, path: &Path) -> Self {
        self.binary = Some(path.to_owned());
        self
    }

    /// Puts each node on the host of `network` that has its id as number.
    #[must_use]
    pub fn within(mut self, network: &'n Network) -> Self {
        self.network = Some(network);
        self
    }

    /// Adds a setting of every node. `{node}` in the value stands for its id.
    #[must_use]
    pub fn setting(mut self, name: &str, value: impl ToString) -> Self {
        self.settings.push((name.into(), value.to_string()));
        self
    }

    /// Keeps the data of `node` in `dir`.
    #[must_use]
    pub fn data_dir(mut self, node: u8, dir: &Path) -> Self {
        self.data_dirs.insert(node, dir.into());
        self
    }

    /// Starts all nodes, and waits until every broker knows all others.
    pub fn start(self) -> Result<Cluster> {
        let mut cluster = self.spawn()?;
        cluster.wait_until_joined()?;
        Ok(cluster)
    }

    /// Starts all nodes without waiting for anything.
    pub fn spawn(self) -> Result<Cluster> {
        let nodes = self.launchers()?.into_iter().map(Launcher::spawn).collect::<Result<Vec<Broker>>>()?;
        Ok(Cluster { brokers: usize::from(self.brokers), nodes })
    }

    fn launchers(&self) -> Result<Vec<Launcher>> {
        let nodes = 1..=self.brokers + self.controllers;
        let addresses = nodes.map(|node| self.addresses(node)).collect::<Result<Vec<_>>>()?;
        let is_voter = |node: &u8| self.controllers == 0 || *node > self.brokers;
        let numbered = || (1..).zip(&addresses);
        let voters: Vec<String> = numbered()
            .filter(|(node, _)| is_voter(node))
            .map(|(node, (_, controller))| format!("{node}@{controller}"))
            .collect();
        let launcher = |(node, (client, controller)): (u8, &(SocketAddr, SocketAddr))| {
            let (plaintext, peers) = (format!("PLAINTEXT://{client}"), format!("CONTROLLER://{controller}"));
            let (roles, listeners) = match (node <= self.brokers, is_voter(&node)) {
                (true, true) => ("broker,controller", format!("{plaintext},{peers}")),
                (true, false) => ("broker", plaintext.clone()),
                (false, _) => ("controller", peers),
            };
            let quorum = match self.founder_alone {
                false => ("controller.quorum.voters", voters.join(",")),
                true if node == 1 => ("controller.quorum.voters", voters[0].clone()),
                true => ("controller.quorum.bootstrap.servers", addresses[0].1.to_string()),
            };
            let mut launcher = Launcher::default()
                .name(&format!("node {node}"))
                .started_by(self.prefix.clone())
                .listen_at(if node <= self.brokers { *client } else { *controller })
                .setting("node.id", node)
                .setting("process.roles", roles)
                .setting(quorum.0, &quorum.1)
                .setting("controller.listener.names", "CONTROLLER")
                .setting("listeners", listeners);
            if node <= self.brokers {
                launcher = launcher.setting("advertised.listeners", plaintext);
            }
            if let Some(network) = self.network {
                launcher = launcher.started_by(network.command_on(node));
            }
            if let Some(binary) = &self.binary {
                launcher = launcher.binary(binary);
            }
            if let Some(dir) = self.data_dirs.get(&node) {
                launcher = launcher.data_dir(dir);
            }
            if self.serves_redis && node <= self.brokers {
                launcher = launcher.redis()?;
            }
            if self.serves_registry && node <= self.brokers {
                launcher = launcher.registry()?;
            }
            if self.has_admin_pages {
                launcher = launcher.admin()?;
            }
            let own = |value: &str| value.replace("{node}", &node.to_string());
            Ok(self.settings.iter().fold(launcher, |launcher, (name, value)| launcher.setting(name, own(value))))
        };
        numbered().map(launcher).collect()
    }

    /// The addresses of `node` for clients and for other nodes.
    fn addresses(&self, node: u8) -> Result<(SocketAddr, SocketAddr)> {
        Ok(match self.network {
            Some(network) => (network.socket(node, CLIENT_PORT), network.socket(node, CONTROLLER_PORT)),
            None => ((Ipv4Addr::LOCALHOST, free_port()?).into(), (Ipv4Addr::LOCALHOST, free_port()?).into()),
        })
    }
}

/// The nodes of one cluster. Each can be stopped, killed, paused and started again by itself.
#[derive(Debug)]
pub struct Cluster {
    /// The number of brokers, which are the first nodes.
    brokers: usize,
    nodes: Vec<Broker>,
}

/// A partition as one broker describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionState {
    /// The leader's id; `None` if there is no leader.
    pub leader: Option<u8>,
    /// The leader's epoch.
    pub leader_epoch: i32,
    /// The ids of the in-sync replicas, in order.
    pub in_sync_replicas: Vec<u8>,
}

impl Cluster {
    /// The addresses of all brokers, in the form of `bootstrap.servers`.
    pub fn bootstrap(&self) -> String {
        self.nodes[..self.brokers].iter().map(Broker::bootstrap).collect::<Vec<_>>().join(",")
    }

    /// The ids of all nodes.
    pub fn ids(&self) -> impl Iterator<Item = u8> + use<> {
        (1..).take(self.nodes.len())
    }

    /// The ids of the brokers.
    pub fn broker_ids(&self) -> impl Iterator<Item = u8> + use<> {
        (1..).take(self.brokers)
    }

    /// The node with this id.
    pub fn node(&mut self, id: u8) -> &mut Broker {
        &mut self.nodes[usize::from(id) - 1]
    }

    /// Stops all nodes at the same time, as an operator does who shuts everything down. Errors: a node does not stop as it should.
    pub fn stop(&mut self) -> Result<()> {
        thread::scope(|scope| {
            let stops: Vec<_> = self.nodes.iter_mut().map(|node| scope.spawn(|| node.stop())).collect();
            stops.into_iter().try_for_each(|stop| stop.join().expect("a stop ends with a result"))
        })
    }

    /// Waits until every broker answers and knows all others.
    pub fn wait_until_joined(&mut self) -> Result<()> {
        self.nodes[..self.brokers].iter_mut().try_for_each(Broker::wait_until_ready)?;
        for id in self.broker_ids() {
            let knows_all = || self.metadata(id, None).is_ok_and(|(brokers, _)| brokers == self.brokers);
            ensure!(
                wait::for_up_to(wait::TIMEOUT, || knows_all().then_some(())).is_some(),
                "node {id} does not know all {} brokers\n{}",
                self.brokers,
                self.nodes.iter().map(Broker::log).collect::<Vec<_>>().join("\n")
            );
        }
        Ok(())
    }

    /// The leader of a partition. The brokers may disagree, and the one that knows the newest epoch is right.
    ///
    /// # Panics
    /// If no broker names one within [`wait::TIMEOUT`].
    pub fn leader(&self, topic: &str, partition: u32) -> u8 {
        wait::until("the partition has a leader", || {
            let described = self.broker_ids().filter_map(|id| self.partitions(id, topic).ok());
            let newest = described.filter_map(|mut partitions| {
                let is_there = (partition as usize) < partitions.len();
                is_there.then(|| partitions.swap_remove(partition as usize))
            });
            newest.max_by_key(|state| state.leader_epoch)?.leader
        })
    }

    /// The node with the active controller, as the broker `id` tells it.
    ///
    /// # Panics
    /// If the broker names none within [`wait::TIMEOUT`].
    pub fn active_controller(&self, id: u8) -> u8 {
        let partition = describe_quorum_request::PartitionData::default();
        let topic = describe_quorum_request::TopicData::default()
            .with_topic_name(requests::topic_name("__cluster_metadata"))
            .with_partitions(vec![partition]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
        wait::until("the quorum has a leader", || {
            let mut client = Client::connect_within(self.nodes[usize::from(id) - 1].address(), PATIENCE).ok()?;
            let response = client.call(DESCRIBE_QUORUM_VERSION, &request).ok()?;
            u8::try_from(response.topics.first()?.partitions.first()?.leader_id.0).ok()
        })
    }

    /// The partitions of `topic` as the broker `id` describes them. Errors: it does not answer within a second, or does not know the topic.
    pub fn partitions(&self, id: u8, topic: &str) -> Result<Vec<PartitionState>> {
        self.metadata(id, Some(topic)).map(|(_, partitions)| partitions)
    }

    /// Waits until each partition of `topic` has all brokers as in-sync replicas, and a leader, in the words of every broker.
    ///
    /// # Panics
    /// After [`wait::TIMEOUT`].
    pub fn wait_until_in_sync(&self, topic: &str) {
        let is_whole = |state: &PartitionState| {
            state.leader.is_some() && state.in_sync_replicas.iter().copied().eq(self.broker_ids())
        };
        for id in self.broker_ids() {
            let mut last = None;
            let found = wait::for_up_to(wait::TIMEOUT, || {
                let partitions = self.partitions(id, topic);
                let is_in_sync = partitions.as_ref().is_ok_and(|partitions| partitions.iter().all(is_whole));
                last = Some(partitions);
                is_in_sync.then_some(())
            });
            assert!(found.is_some(), "node {id}: the replicas of {topic} are not in sync: {last:?}");
        }
    }

    /// The number of brokers that the broker `id` knows, and the partitions of `topic`.
    fn metadata(&self, id: u8, topic: Option<&str>) -> Result<(usize, Vec<PartitionState>)> {
        let mut client = Client::connect_within(self.nodes[usize::from(id) - 1].address(), PATIENCE)?;
        let topics = topic.map(|topic| MetadataRequestTopic::default().with_name(Some(requests::topic_name(topic))));
        let request = MetadataRequest::default()
            .with_topics(Some(topics.into_iter().collect()))
            .with_allow_auto_topic_creation(false);
        let response = client.call(requests::METADATA_VERSION, &request)?;
        let mut partitions = Vec::new();
        for topic in response.topics {
            ensure!(topic.error_code == 0, "error {} for the topic", topic.error_code);
            let mut described = topic.partitions;
            described.sort_by_key(|partition| partition.partition_index);
            partitions.extend(described.into_iter().map(|partition| {
                let mut in_sync_replicas: Vec<u8> =
                    partition.isr_nodes.iter().filter_map(|id| u8::try_from(id.0).ok()).collect();
                in_sync_replicas.sort_unstable();
                PartitionState {
                    leader: u8::try_from(partition.leader_id.0).ok(),
                    leader_epoch: partition.leader_epoch,
                    in_sync_replicas,
                }
            }));
        }
        Ok((response.brokers.len(), partitions))
    }
}
