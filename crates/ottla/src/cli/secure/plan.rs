//! [`Plan`]: the nodes of a secured cluster, and their settings. **This shapes `plan.json`**, which later versions must be able to read.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use ottla_net::transport::Endpoint;
use ottla_security::initial_users;
use ottla_settings::{DEFAULT_ADMIN_PORT, DEFAULT_REGISTRY_PORT};
use serde::{Deserialize, Serialize};

use super::authority::NODE_NAME;
use super::client_files::escaped;

/// The file with a node's key and certificate.
pub(super) const KEYSTORE: &str = "node.pem";

/// The file with the CA's certificate.
pub(super) const TRUSTSTORE: &str = "ca.pem";

/// The file with a node's settings.
pub(super) const SETTINGS: &str = "server.properties";

/// The directory for data on a machine with the Debian package.
const PACKAGE_DATA: &str = "/var/lib/ottla";

/// The listeners of a node, each with the distance of its port from the one that the user names.
const CLIENTS: (&str, u16) = ("CLIENTS", 0);
const CONTROLLER: (&str, u16) = ("CONTROLLER", 1);
const BROKERS: (&str, u16) = ("BROKERS", 2);

/// The number of controllers that is enough for most clusters. Further nodes are brokers only.
const CONTROLLERS_MAX: usize = 3;

/// A cluster's nodes and what they have in common.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Plan {
    /// The name of the first user.
    pub(super) admin: String,
    pub(super) layout: Layout,
    /// The number of nodes, from the first on, that are controllers too.
    controllers: usize,
    nodes: Vec<Node>,
}

/// The options that hold for all nodes, also for later ones.
#[derive(Debug, Default, clap::Args, Serialize, Deserialize)]
pub(super) struct Layout {
    /// The directory on each machine that its node's files will be copied to [default: in place]
    #[arg(long, value_name = "DIRECTORY")]
    pub(super) node_dir: Option<PathBuf>,

    /// The log.dirs of each node [default: data/node-ID in the current directory; with --node-dir, /var/lib/ottla/node-ID]
    #[arg(long, value_name = "DIRECTORIES")]
    log_dirs: Option<String>,

    /// Additional subject alternative names for every node's certificate, such as a load balancer's
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    also_named: Vec<String>,

    /// Also serve the schema registry, on port 8081 with HTTPS and the users' passwords
    #[arg(long)]
    #[serde(default)]
    registry: bool,
}

/// One node, with the address at which clients reach it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Node {
    pub(super) node_id: usize,
    pub(super) host: String,
    port: u16,
}

impl Plan {
    /// The plan of a new cluster. Errors: those of [`Plan::add`].
    pub(super) fn new(addresses: &[Endpoint], admin: String, mut layout: Layout) -> anyhow::Result<Plan> {
        layout.also_named.iter().try_for_each(|name| check_host(name.strip_prefix("*.").unwrap_or(name)))?;
        layout.log_dirs = layout.log_dirs.as_deref().map(absolute).transpose()?;
        let mut plan = Plan { admin, layout, controllers: addresses.len().min(CONTROLLERS_MAX), nodes: Vec::new() };
        addresses.iter().try_for_each(|address| plan.add(address).map(drop))?;
        Ok(plan)
    }

    /// Adds a node. Errors: clients or other nodes cannot reach a node at `address`, or its ports are another node's.
    pub(super) fn add(&mut self, address: &Endpoint) -> anyhow::Result<Node> {
        let node = Node { node_id: self.nodes.len() + 1, host: address.host.to_lowercase(), port: address.port };
        check_host(&node.host)?;
        ensure!((1..=u16::MAX - BROKERS.1).contains(&node.port), "{address}: the port must be from 1 to 65533");
        if let Some(first) = self.nodes.first().filter(|first| first.is_local() != node.is_local()) {
            let (local, other) = if node.is_local() { (&node, first) } else { (first, &node) };
            bail!(
                "{} cannot reach a node at {}: a cluster on several machines needs the name or address of each",
                other.host,
                local.host
            );
        }
        for other in self.earlier_neighbours(&node) {
            ensure!(
                other.port.abs_diff(node.port) > BROKERS.1,
                "{address} collides with node {}: each node uses three ports, so nodes on one host need ports such as 9092 and 9192",
                other.node_id
            );
        }
        self.nodes.push(node.clone());
        Ok(node)
    }

    /// The nodes, in the order of their ids.
    pub(super) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The names in the certificate of `node`. Commands on its own machine reach it as localhost.
    pub(super) fn names(&self, node: &Node) -> Vec<String> {
        let own = [&node.host, "localhost", "127.0.0.1", "::1"].map(str::to_owned);
        own.into_iter().chain(self.layout.also_named.clone()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The `server.properties` of `node`, whose files are written to `directory`.
    pub(super) fn settings(&self, node: &Node, directory: &Path, initial_users: &[String]) -> anyhow::Result<String> {
        let (roles, own): (_, &[_]) = match node.node_id <= self.controllers {
            true => ("broker,controller", &[CLIENTS, CONTROLLER, BROKERS]),
            false => ("broker", &[CLIENTS, BROKERS]),
        };
        let listeners = |host: &str| {
            let listener =
                |(name, distance): &(&str, u16)| format!("{name}://{}", Endpoint::new(host, node.port + distance));
            own.iter().map(listener).collect::<Vec<_>>().join(",")
        };
        let voter = |it: &Node| format!("{}@{}", it.node_id, Endpoint::new(&it.host, it.port + CONTROLLER.1));
        let path = |name| escaped(&self.layout.node_dir.as_deref().unwrap_or(directory).join(name).to_string_lossy());
        let mut settings = format!(
            include_str!("templates/server.properties"),
            node_id = node.node_id,
            roles = roles,
            voters = self.nodes.iter().take(self.controllers).map(voter).collect::<Vec<_>>().join(","),
            log_dirs = escaped(&self.log_dirs(node)?),
            admin_port = self.admin_port(node),
            listeners = listeners(if node.is_local() { &node.host } else { "" }),
            advertised = listeners(&node.host),
            keystore = path(KEYSTORE),
            truststore = path(TRUSTSTORE),
            admin = self.admin,
            node_name = NODE_NAME,
        );
        if let Some(port) = self.registry_port(node) {
            let address = Endpoint::new(if node.is_local() { &node.host } else { "" }, port);
            settings += "\n# The schema registry serves HTTPS on this port, for the users of CLIENTS.\n";
            settings += &format!("registry.listeners=http://{address}\nregistry.access=login\n");
        }
        if !initial_users.is_empty() {
            settings +=
                "\n# The first start adds this user. After it, these lines have no effect and can be deleted.\n";
            settings += &format!("{}=\\\n  {}\n", initial_users::SETTING, initial_users.join(",\\\n  "));
        }
        Ok(settings)
    }

    fn log_dirs(&self, node: &Node) -> anyhow::Result<String> {
        let parent = if self.layout.node_dir.is_some() { PACKAGE_DATA } else { "data" };
        absolute(&self.layout.log_dirs.clone().unwrap_or_else(|| format!("{parent}/node-{}", node.node_id)))
    }

    /// The port of the console and the metrics of `node`, on its machine's loopback interface.
    pub(super) fn admin_port(&self, node: &Node) -> usize {
        usize::from(DEFAULT_ADMIN_PORT) + self.earlier_neighbours(node).count()
    }

    /// The port of the schema registry of `node`, if the nodes serve it.
    pub(super) fn registry_port(&self, node: &Node) -> Option<u16> {
        let neighbours = u16::try_from(self.earlier_neighbours(node).count()).unwrap_or(u16::MAX);
        self.layout.registry.then(|| DEFAULT_REGISTRY_PORT.saturating_add(neighbours))
    }

    /// The nodes with lower ids on the machine of `node`.
    fn earlier_neighbours(&self, node: &Node) -> impl Iterator<Item = &Node> {
        let is_neighbour = |other: &&Node| other.host == node.host || (other.is_local() && node.is_local());
        self.nodes.iter().filter(|other| other.node_id < node.node_id).filter(is_neighbour)
    }
}

impl Node {
    /// Returns true if only its own machine reaches the node.
    pub(super) fn is_local(&self) -> bool {
        self.host == "localhost" || self.host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    }
}

/// The list `directories` with absolute paths. With a relative one, a node that starts in another directory would begin an empty cluster.
fn absolute(directories: &str) -> anyhow::Result<String> {
    let mut paths = Vec::new();
    for directory in directories.split(',').map(str::trim).filter(|directory| !directory.is_empty()) {
        let path = std::path::absolute(directory)?.to_string_lossy().into_owned();
        ensure!(!path.contains(','), "log.dirs cannot name {path}, which has a comma: choose another with --log-dirs");
        paths.push(path);
    }
    Ok(paths.join(","))
}

fn check_host(host: &str) -> anyhow::Result<()> {
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    let is_name = host.split('.').all(is_label) && host.contains(|c: char| c.is_ascii_alphabetic());
    let is_host = host.parse().map_or(is_name, |address: IpAddr| !address.is_unspecified());
    ensure!(is_host, "{host:?} is not a host name or address that clients can connect to");
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_settings::{ConsoleAccess, PropertiesFile, RegistryAccess, load};

    use super::*;
    use crate::cli::connect::endpoint;

    fn plan(addresses: &str) -> anyhow::Result<Plan> {
        let addresses: Vec<_> = addresses.split(' ').map(|address| endpoint(address).unwrap()).collect();
        Plan::new(&addresses, "admin".to_owned(), Layout::default())
    }

    #[test]
    fn every_node_takes_its_settings_without_a_warning() {
        for addresses in ["localhost", "a.example.com", "a b", "a 192.0.2.1 [2001:db8::1]:9192 a:9095"] {
            let plan = plan(addresses).unwrap();
            for node in plan.nodes() {
                let settings = plan.settings(node, Path::new("/secure"), &[]).unwrap();
                let file = PropertiesFile { name: SETTINGS, content: settings.as_bytes() };
                let loaded = load(Some(file), &[]).unwrap_or_else(|errors| panic!("{errors}\n{settings}"));
                assert_eq!(loaded.warnings, [], "{settings}");
                assert_eq!(loaded.broker.node.process_roles.controller, node.node_id <= 3);
                assert_eq!(loaded.broker.console_access(), ConsoleAccess::Login(CLIENTS.0.to_owned()));
            }
        }
    }

    #[test]
    fn each_node_serves_the_registry_with_a_login_on_a_port_of_its_own() {
        let mut plan = plan("a b a:9192").unwrap();
        assert!(!plan.settings(&plan.nodes[0], Path::new("/secure"), &[]).unwrap().contains("registry"));
        plan.layout.registry = true;
        for (node, listener) in plan.nodes().iter().zip(["http://:8081", "http://:8081", "http://:8082"]) {
            let settings = plan.settings(node, Path::new("/secure"), &[]).unwrap();
            let loaded = load(Some(PropertiesFile { name: SETTINGS, content: settings.as_bytes() }), &[]).unwrap();
            assert_eq!(loaded.broker.registry.listeners[0].to_string(), listener);
            assert_eq!(loaded.broker.registry_access(), Some(RegistryAccess::Login(CLIENTS.0.to_owned())));
        }
    }

    #[test]
    fn the_data_does_not_depend_on_the_directory_in_which_a_node_starts() {
        let here = std::env::current_dir().unwrap();
        for (node_dir, log_dirs, expected) in [
            (None, None, vec![here.join("data/node-1")]),
            (None, Some("a, /b"), vec![here.join("a"), "/b".into()]),
            (Some("/etc/ottla"), None, vec!["/var/lib/ottla/node-1".into()]),
        ] {
            let layout =
                Layout { node_dir: node_dir.map(Into::into), log_dirs: log_dirs.map(Into::into), ..Layout::default() };
            let plan = Plan::new(&[endpoint("a").unwrap()], "admin".to_owned(), layout).unwrap();
            let settings = plan.settings(&plan.nodes[0], Path::new("/secure"), &[]).unwrap();
            let loaded = load(Some(PropertiesFile { name: SETTINGS, content: settings.as_bytes() }), &[]).unwrap();
            assert_eq!(loaded.broker.storage.log_dirs, expected);
        }
    }

    #[test]
    fn addresses_that_cannot_work_are_rejected() {
        for (addresses, words) in [
            ("a A", "collides with node 1"),
            ("localhost:9092 127.0.0.1:9094", "collides with node 1"),
            ("localhost b", "b cannot reach a node at localhost"),
            ("a ::1", "a cannot reach a node at ::1"),
            ("a:65534", "the port must be"),
            ("0.0.0.0", "not a host name or address"),
            ("3", "not a host name or address"),
        ] {
            assert!(plan(addresses).unwrap_err().to_string().contains(words), "{addresses}");
        }
    }
}
