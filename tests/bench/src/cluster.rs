//! [`Cluster`]: the running nodes of one subject.

use std::fmt::Debug;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::{IncrementalAlterConfigsRequest, MetadataRequest, StrBytes};
use testkit::certificates::Authority;
use testkit::requests::METADATA_VERSION;
use testkit::{Broker, Client, DelayingProxy, Kafka, KafkaTools, Launcher, Redis, TlsClient, free_port, wait};

use crate::case::{Case, Load, Site};
use crate::data::DataDirectory;
use crate::{floor, topic};

/// The longest wait for anything outside a window, such as the creation of 30,000 replicas.
pub(crate) const PATIENCE: Duration = Duration::from_secs(180);

const ROUND_TRIP: Duration = Duration::from_millis(20);

pub(crate) const KAFKA_VERSION: &str = "4.4.0";
const KAFKA_SETTINGS: [&str; 4] = [
    // The files of a deleted topic go at once, and not during a later window.
    "log.segment.delete.delay.ms=100",
    "log.initial.task.delay.ms=100",
    // Queues are measured on one node.
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
];

/// Nodes that are all brokers and controllers. Dropping it kills them and removes their data.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) server: Server,
    /// The node with the id 1 is the first.
    pub(crate) nodes: Vec<Node>,
    /// The HTTP API of the first node, if its case needs it.
    pub(crate) http_address: Option<SocketAddr>,
    /// The same for Redis' protocol.
    pub(crate) redis_address: Option<SocketAddr>,
    /// The schema registry of each node, if its case needs it.
    pub(crate) registry_addresses: Vec<SocketAddr>,
    tls: Option<Tls>,
    topics: AtomicU32,
    _processes: Box<dyn Debug + Sync>,
    directory: DataDirectory,
}

/// The program that the nodes run.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Server {
    Ottla { binary: PathBuf },
    Kafka,
    Redis,
    Floor,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) address: SocketAddr,
    pub(crate) pid: u32,
    pub(crate) log_dir: PathBuf,
}

/// The TLS listener of a single node.
#[derive(Debug)]
struct Tls {
    address: SocketAddr,
    authority: Authority,
}

impl Cluster {
    fn new(server: Server, nodes: Vec<Node>, processes: Box<dyn Debug + Sync>, directory: DataDirectory) -> Cluster {
        let topics = AtomicU32::new(0);
        Cluster {
            server,
            nodes,
            http_address: None,
            redis_address: None,
            registry_addresses: Vec::new(),
            tls: None,
            topics,
            _processes: processes,
            directory,
        }
    }

    /// Starts `binary` for `case`, with `more` settings and its data below `parent`.
    pub(crate) fn ottla(binary: &Path, case: &Case, more: &[String], parent: &DataDirectory) -> Result<Cluster> {
        let site = case.site;
        let directory = parent.child()?;
        let addresses = || (0..site.nodes()).map(|_| free_address()).collect::<Result<Vec<_>>>();
        let clients = addresses()?;
        let controllers = addresses()?;
        let voters: Vec<String> = (1..).zip(&controllers).map(|(id, address)| format!("{id}@{address}")).collect();
        let relay = (site == Site::Distant).then(|| DelayingProxy::start(clients[0], ROUND_TRIP / 2)).transpose()?;
        let tls = case.is_tls().then(Tls::new).transpose()?;
        let http_address = case.uses_http().then(free_address).transpose()?;
        let has_redis = matches!(case.load, Load::Stream(_));
        let registry_addresses = if matches!(case.load, Load::Registry(_)) { addresses()? } else { Vec::new() };
        let mut brokers = Vec::new();
        for (index, (client, controller)) in clients.iter().zip(&controllers).enumerate() {
            let mut settings = vec![format!("node.id={}", index + 1)];
            if site.nodes() > 1 {
                let advertised = relay.as_ref().filter(|_| index == 0).map_or(*client, DelayingProxy::address);
                settings.push(format!("controller.quorum.voters={}", voters.join(",")));
                settings.push(format!("listeners=PLAINTEXT://{client},CONTROLLER://{controller}"));
                settings.push(format!("advertised.listeners=PLAINTEXT://{advertised},CONTROLLER://{controller}"));
            }
            if let Some(tls) = &tls {
                settings.push(format!("listeners=PLAINTEXT://{client},SSL://{}", tls.address));
                settings.extend(tls.settings());
            }
            if let Some(address) = http_address.filter(|_| index == 0) {
                settings.extend([format!("admin.listeners=http://{address}"), "console.access=open".to_owned()]);
            }
            settings
                .extend(registry_addresses.get(index).map(|address| format!("registry.listeners=http://{address}")));
            let log_dir = directory.path().join((index + 1).to_string());
            let launcher = Launcher::default().binary(binary).listen_at(*client).data_dir(&log_dir);
            let launcher = if has_redis { launcher.redis()? } else { launcher };
            brokers.push(launcher.settings(settings).settings(more).spawn()?);
        }
        brokers.iter_mut().try_for_each(Broker::wait_until_ready)?;
        let node = |it: &Broker| Node { address: it.address(), pid: it.pid(), log_dir: it.data_dir().to_owned() };
        let nodes = brokers.iter().map(node).collect();
        let redis_address = has_redis.then(|| brokers[0].redis_address());
        let cluster =
            Cluster::new(Server::Ottla { binary: binary.into() }, nodes, Box::new((brokers, relay)), directory);
        Cluster { http_address, redis_address, registry_addresses, tls, ..cluster }.joined()
    }

    /// Starts Apache Kafka with `more` settings and its data below `parent`.
    pub(crate) fn kafka(site: Site, has_tls: bool, more: &[String], parent: &DataDirectory) -> Result<Cluster> {
        let directory = parent.child()?;
        let tls = has_tls.then(Tls::new).transpose()?;
        let mut settings = Vec::from(KAFKA_SETTINGS.map(str::to_owned));
        settings.extend_from_slice(more);
        settings.push(format!("log.dirs={}/{{node}}", directory.path().display()));
        if let Some(tls) = &tls {
            settings.push(format!("listeners+=SSL://{}", tls.address));
            settings.push("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL".to_owned());
            settings.extend(tls.settings());
        }
        let kafkas =
            Kafka::start_cluster(&KafkaTools::of_release(KAFKA_VERSION)?, site.nodes() as u8, &settings.join("\n"))?;
        let log_dirs = (1..).map(|id: u8| directory.path().join(id.to_string()));
        let node = |(it, log_dir): (&Kafka, _)| Node { address: it.address(), pid: it.pid(), log_dir };
        let nodes = kafkas.iter().zip(log_dirs).map(node).collect();
        Cluster { tls, ..Cluster::new(Server::Kafka, nodes, Box::new(kafkas), directory) }.joined()
    }

    /// Starts a Redis that syncs each write before it replies.
    pub(crate) fn redis(parent: &DataDirectory) -> Result<Cluster> {
        let directory = parent.child()?;
        let redis = Redis::start_durable(directory.path())?;
        let redis_address = Some(redis.address());
        let node = Node { address: redis.address(), pid: redis.pid(), log_dir: directory.path().into() };
        Ok(Cluster { redis_address, ..Cluster::new(Server::Redis, vec![node], Box::new(redis), directory) })
    }

    /// Starts the floor of `case`. One process stands for all nodes.
    pub(crate) fn floor(case: &Case, parent: &DataDirectory) -> Result<Cluster> {
        let directory = parent.child()?;
        let mut process = floor::start(case, directory.path())?;
        let node = |_| Ok(Node { address: process.receive()?, pid: process.pid(), log_dir: directory.path().into() });
        let nodes = (0..case.site.nodes()).map(node).collect::<Result<_>>()?;
        Ok(Cluster::new(Server::Floor, nodes, Box::new(process), directory))
    }

    /// Waits until every node knows all others.
    fn joined(self) -> Result<Cluster> {
        for node in 0..self.nodes.len() {
            let mut client = self.connect(node)?;
            wait_for("the nodes to know each other", || {
                let brokers = client.call(METADATA_VERSION, &MetadataRequest::default())?.brokers;
                Ok((brokers.len() == self.nodes.len()).then_some(()))
            })?;
        }
        Ok(self)
    }

    /// Connects to the node with this index.
    pub(crate) fn connect(&self, node: usize) -> Result<Client> {
        Client::connect_within(self.nodes[node].address, PATIENCE)
    }

    /// Connects to the TLS listener.
    pub(crate) fn connect_over_tls(&self) -> Result<Client> {
        let tls = self.tls.as_ref().context("the node has no TLS listener")?;
        Client::over_tls(tls.address, &TlsClient::new(&tls.authority, None))
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        let mut pids = Vec::from_iter(self.nodes.iter().map(|node| node.pid));
        pids.dedup();
        pids
    }

    /// A name that no topic or group of this cluster has had.
    pub(crate) fn new_topic_name(&self) -> String {
        topic::name(self.topics.fetch_add(1, Ordering::Relaxed))
    }

    /// Sets a config of the topic or group `name`.
    pub(crate) fn configure(
        &self,
        resource_type: i8,
        name: &str,
        key: &'static str,
        value: &'static str,
    ) -> Result<()> {
        let resource = AlterConfigsResource::default()
            .with_resource_type(resource_type)
            .with_resource_name(StrBytes::from_string(name.to_owned()))
            .with_configs(vec![AlterableConfig::default().with_name(key.into()).with_value(Some(value.into()))]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let results = self.connect(0)?.call(1, &request)?.responses;
        ensure!(results.iter().all(|result| result.error_code == 0), "set {key}: {results:?}");
        Ok(())
    }

    /// A directory on the nodes' file system.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }
}

impl Tls {
    fn new() -> Result<Tls> {
        Ok(Tls { address: free_address()?, authority: Authority::new() })
    }

    fn settings(&self) -> Vec<String> {
        [self.authority.issue("node").settings(), vec!["ssl.cipher.suites=TLS_AES_256_GCM_SHA384".to_owned()]].concat()
    }
}

pub(crate) fn free_address() -> Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, free_port()?).into())
}

/// Calls `attempt` until it returns a value or an error, for up to [`PATIENCE`]. Between two attempts it pauses for as
/// long as the last one took, so that the nodes get on with their work.
pub(crate) fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    let outcome = wait::for_up_to(PATIENCE, || {
        let began_at = wait::now();
        let outcome = attempt().transpose();
        if outcome.is_none() {
            std::thread::sleep(began_at.elapsed());
        }
        outcome
    });
    outcome.context("timed out").flatten().with_context(|| format!("wait for {what}"))
}
