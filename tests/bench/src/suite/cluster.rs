//! [`Cluster`]: the running nodes of one subject.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use ottla_protocol::messages::MetadataRequest;
use testkit::certificates::Authority;
use testkit::requests::METADATA_VERSION;
use testkit::{Broker, Client, DelayingProxy, Kafka, KafkaTools, Launcher, TlsClient, free_port, wait};

use super::cases::{Case, Site};
use super::data::DataDirectory;
use crate::report::Subject;

/// The longest wait for anything outside a window, such as the creation of 30,000 replicas.
pub(super) const PATIENCE: Duration = Duration::from_secs(180);

const ROUND_TRIP: Duration = Duration::from_millis(20);

/// Kafka removes the files of a deleted topic at once, and not during a later window.
const KAFKA_SETTINGS: [&str; 2] = ["log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=100"];

/// Nodes that are all brokers and controllers. Dropping it kills them and removes their data.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) subject: Subject,
    /// The node with the id 1 is the first.
    pub(super) nodes: Vec<Node>,
    /// The HTTP API of the first node, if its case needs it.
    pub(super) http_address: Option<SocketAddr>,
    tls: Option<Tls>,
    _processes: (Vec<Broker>, Vec<Kafka>, Option<DelayingProxy>),
    directory: DataDirectory,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) address: SocketAddr,
    pub(super) pid: u32,
    pub(super) log_dir: PathBuf,
}

/// The TLS listener of a single node.
#[derive(Debug)]
struct Tls {
    address: SocketAddr,
    authority: Authority,
}

impl Cluster {
    /// Starts `binary`, or the binary under test, for `case`, with its data below `parent`.
    pub(super) fn ottla(
        subject: Subject,
        binary: Option<&Path>,
        case: &Case,
        parent: &DataDirectory,
    ) -> Result<Cluster> {
        let (site, directory) = (case.site, parent.child()?);
        let binary = binary.map_or_else(|| Ok(testkit::binary()), std::path::absolute).context("find the binary")?;
        let addresses = || (0..site.nodes()).map(|_| free_address()).collect::<Result<Vec<_>>>();
        let (clients, controllers) = (addresses()?, addresses()?);
        let voters: Vec<String> = (1..).zip(&controllers).map(|(id, address)| format!("{id}@{address}")).collect();
        let relay = (site == Site::Distant).then(|| DelayingProxy::start(clients[0], ROUND_TRIP / 2)).transpose()?;
        let tls = case.is_tls().then(Tls::new).transpose()?;
        let http_address = case.is_http().then(free_address).transpose()?;
        let mut brokers = Vec::new();
        for (index, (client, controller)) in clients.iter().zip(&controllers).enumerate() {
            let mut settings = vec![format!("node.id={}", index + 1)];
            if site != Site::OneNode {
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
            let log_dir = directory.path().join((index + 1).to_string());
            let launcher = Launcher::default().binary(&binary).listen_at(*client).data_dir(&log_dir);
            brokers.push(launcher.settings(settings).spawn()?);
        }
        brokers.iter_mut().try_for_each(Broker::wait_until_ready)?;
        let node = |it: &Broker| Node { address: it.address(), pid: it.pid(), log_dir: it.data_dir().to_owned() };
        let nodes = brokers.iter().map(node).collect();
        Cluster { subject, nodes, http_address, tls, _processes: (brokers, Vec::new(), relay), directory }.joined()
    }

    /// Starts Apache Kafka with its data below `parent`.
    pub(super) fn kafka(site: Site, has_tls: bool, parent: &DataDirectory) -> Result<Cluster> {
        let directory = parent.child()?;
        let tls = has_tls.then(Tls::new).transpose()?;
        let mut settings = Vec::from(KAFKA_SETTINGS.map(str::to_owned));
        settings.push(format!("log.dirs={}/{{node}}", directory.path().display()));
        if let Some(tls) = &tls {
            settings.push(format!("listeners+=SSL://{}", tls.address));
            settings.push("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL".to_owned());
            settings.extend(tls.settings());
        }
        let kafkas = Kafka::start_cluster(&KafkaTools::get()?, site.nodes() as u8, &settings.join("\n"))?;
        let log_dirs = (1..).map(|id: u8| directory.path().join(id.to_string()));
        let node = |(it, log_dir): (&Kafka, _)| Node { address: it.address(), pid: it.pid(), log_dir };
        let nodes = kafkas.iter().zip(log_dirs).map(node).collect();
        let processes = (Vec::new(), kafkas, None);
        Cluster { subject: Subject::Kafka, nodes, http_address: None, tls, _processes: processes, directory }.joined()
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
    pub(super) fn connect(&self, node: usize) -> Result<Client> {
        Client::connect_within(self.nodes[node].address, PATIENCE)
    }

    /// Connects to the TLS listener.
    pub(super) fn connect_over_tls(&self) -> Result<Client> {
        let tls = self.tls.as_ref().context("the node has no TLS listener")?;
        Client::over_tls(tls.address, &TlsClient::new(&tls.authority, None))
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(|node| node.pid).collect()
    }

    /// A directory on the nodes' file system.
    pub(super) fn directory(&self) -> &Path {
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

fn free_address() -> Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, free_port()?).into())
}

/// Calls `attempt` until it returns a value or an error, for up to [`PATIENCE`]. Between two attempts it pauses for as long as the last one
/// took, so that the nodes get on with their work.
pub(super) fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Result<Option<T>>) -> Result<T> {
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
