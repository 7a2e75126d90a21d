//! A cluster whose nodes know each other by their certificates.

use std::collections::BTreeMap;

use serde_json::Value;
use tempfile::TempDir;
use testkit::certificates::Authority;
use testkit::{Broker, Kcat, Launcher, free_port, wait};

use super::kcat;

/// Nodes whose listeners can differ from one start to the next. The first three are the controllers.
pub(super) struct Nodes {
    pub(super) running: BTreeMap<u8, Broker>,
    pub(super) authority: Authority,
    ports: BTreeMap<(u8, String), u16>,
    folder: TempDir,
}

impl Nodes {
    pub(super) fn new() -> Nodes {
        let folder = tempfile::tempdir().expect("there is room");
        Nodes { running: BTreeMap::new(), authority: Authority::new(), ports: BTreeMap::new(), folder }
    }

    pub(super) fn address(&mut self, id: u8, listener: &str) -> String {
        let port = self.ports.entry((id, listener.to_owned())).or_insert_with(|| free_port().expect("a port"));
        format!("localhost:{port}")
    }

    /// Starts a node without waiting for it. It reaches the others at the first listener of each list.
    pub(super) fn spawn(&mut self, id: u8, of_brokers: &[&str], of_controllers: &[&str], settings: &str) {
        let own = of_brokers.iter().chain(of_controllers.iter().filter(|_| id <= 3));
        let listeners: Vec<_> = own.map(|name| format!("{name}://{}", self.address(id, name))).collect();
        let voters = [1, 2, 3].map(|id| format!("{id}@{}", self.address(id, of_controllers[0])));
        let launcher = Launcher::default()
            .name(&format!("node {id}"))
            .data_dir(&self.folder.path().join(id.to_string()))
            .setting("node.id", id)
            .setting("process.roles", if id <= 3 { "broker,controller" } else { "broker" })
            .setting("listeners", listeners.join(","))
            .setting("inter.broker.listener.name", of_brokers[0])
            .setting("controller.listener.names", of_controllers.join(","))
            .setting("controller.quorum.voters", voters.join(","))
            .settings(self.authority.issue_for(&format!("node-{id}"), &["localhost"], 365).settings())
            .settings(self.authority.trust_settings())
            .settings(settings.lines());
        self.running.insert(id, launcher.spawn().expect("the process starts"));
    }
}

/// Waits until all partitions of `topic` have so many in-sync `replicas`.
#[track_caller]
pub(super) fn wait_until_in_sync(kcat: &Kcat, topic: &str, replicas: usize) {
    wait::until("the replicas are in sync", || {
        let listing: Value = serde_json::from_slice(&kcat.run(&["-L", "-J"], b"").ok()?).ok()?;
        let topic = listing["topics"].as_array()?.iter().find(|listed| listed["topic"] == topic)?;
        topic["partitions"]
            .as_array()?
            .iter()
            .all(|it| it["isrs"].as_array().map(Vec::len) == Some(replicas))
            .then_some(())
    });
}

#[test]
fn nodes_with_mutual_tls_replicate_notice_a_death_and_keep_a_stranger_out() {
    // The session is so long that only dialling can find a node gone in time.
    let settings = "listener.security.protocol.map=SSL:SSL,CONTROLLER:SSL
        ssl.client.auth=required
        ssl.principal.mapping.rules=RULE:^CN=node-.*$/node/,DEFAULT
        authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
        super.users=User:node;User:CN=admin
        default.replication.factor=4
        num.partitions=4
        broker.session.timeout.ms=120000
        replica.lag.time.max.ms=120000";
    let mut nodes = Nodes::new();
    (1..=4).for_each(|id| nodes.spawn(id, &["SSL"], &["CONTROLLER"], settings));
    for node in nodes.running.values() {
        node.wait_for_log("listening on");
    }
    let own = nodes.authority.issue("admin").keystore;
    let own = ["key", "certificate"].map(|part| format!("ssl.{part}.location={}", own.display()));
    let kcat = kcat(&nodes.address(2, "SSL"), &nodes.authority.path()).with(own);
    let lines: Vec<_> = (0..3000).map(|number| format!("{number:01000}")).collect();
    kcat.run(&["-P", "-t", "t", "-X", "enable.idempotence=true"], lines.join("\n").as_bytes()).unwrap();
    wait_until_in_sync(&kcat, "t", 4);
    for log in nodes.running.values().map(Broker::stderr) {
        assert!(!log.contains("rejected client") && !log.contains("failed to establish a secure connection"), "{log}");
    }

    nodes.running.get_mut(&4).unwrap().kill().unwrap();
    wait_until_in_sync(&kcat, "t", 3);
    nodes.running.get_mut(&1).unwrap().stop().unwrap();
    wait_until_in_sync(&kcat, "t", 2);
    let read = kcat.run_text(&["-C", "-t", "t", "-e"], b"").unwrap();
    let mut read: Vec<_> = read.lines().collect();
    read.sort_unstable();
    assert!(read == lines, "{} records", read.len());

    let other = Authority::new();
    std::fs::copy(other.issue("node-2").keystore, nodes.authority.path().with_file_name("node-2.pem")).unwrap();
    nodes.running[&2].wait_for_log("previous ones: other nodes would reject this one");
    nodes.spawn(5, &["SSL"], &["CONTROLLER"], &format!("{settings}\n{}", other.issue("node-5").settings().join("\n")));
    nodes.running[&2].wait_for_log("at listener CONTROLLER, its certificate is not signed by a trusted CA");
    assert!(!nodes.running[&5].stderr().contains("listening on"));
}
