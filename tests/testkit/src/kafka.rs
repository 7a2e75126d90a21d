//! [`Kafka`]: an Apache Kafka broker as a process, for comparisons with Ottla.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Stdio};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::broker::free_port;
use crate::kafka_tools::{QUICK, run, write_file};
use crate::{Client, KafkaTools, wait};

/// The JVM options of Kafka's own start script.
const SERVER: [&str; 6] =
    ["-Xms1g", "-Xmx1g", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"];

/// An arbitrary cluster id.
const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";

/// A node, broker and controller, with Kafka's defaults and a folder of its own. Dropping it kills the process.
#[derive(Debug)]
pub struct Kafka {
    child: Child,
    address: SocketAddr,
    folder: TempDir,
}

impl Kafka {
    /// Starts a cluster of so many nodes, with the ids from 1 on, and waits until each answers ApiVersions. Each node also has the lines of
    /// `properties`, in which `{node}` stands for its id. One that begins with `listeners+=` adds listeners.
    pub fn start_cluster(tools: &KafkaTools, nodes: u8, properties: &str) -> Result<Vec<Kafka>> {
        Kafka::launch(tools, nodes, &SERVER, properties)
    }

    /// Starts a cluster for questions instead of measurements: its JVMs are small, and each node also has the lines of `properties`.
    pub fn start_small_cluster(tools: &KafkaTools, nodes: u8, properties: &str) -> Result<Vec<Kafka>> {
        Kafka::launch(tools, nodes, &QUICK, &format!("log.cleaner.dedupe.buffer.size=4194304\n{properties}"))
    }

    fn launch(tools: &KafkaTools, nodes: u8, jvm: &[&str], properties: &str) -> Result<Vec<Kafka>> {
        let controllers = (1..=nodes).map(|id| Ok((id, free_port()?))).collect::<Result<BTreeMap<_, _>>>()?;
        let spawned = controllers.keys().map(|id| Kafka::spawn(tools, *id, &controllers, jvm, properties));
        let cluster = spawned.collect::<Result<Vec<Kafka>>>()?;
        for kafka in &cluster {
            let answers = || Client::connect(kafka.address).ok()?.api_versions().ok();
            ensure!(wait::for_up_to(wait::TIMEOUT * 3 * u32::from(nodes), answers).is_some(), "Kafka does not answer");
        }
        Ok(cluster)
    }

    /// `controllers` has the port of each node's controller. They form a quorum whose voters can be changed (KIP-853).
    fn spawn(
        tools: &KafkaTools,
        node_id: u8,
        controllers: &BTreeMap<u8, u16>,
        jvm: &[&str],
        properties: &str,
    ) -> Result<Kafka> {
        let servers: Vec<String> = controllers.values().map(|port| format!("127.0.0.1:{port}")).collect();
        // The last part is an arbitrary directory id, which has 22 characters.
        let voter = |(id, port)| format!("{id}@127.0.0.1:{port}:directory{id:012}A");
        let voters: Vec<String> = controllers.iter().map(voter).collect();
        let folder = tempfile::tempdir().context("make a folder for Kafka")?;
        let (port, controller_port) = (free_port()?, controllers[&node_id]);
        let settings = folder.path().join("server.properties");
        let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}");
        let lines = [
            "process.roles=broker,controller".to_owned(),
            format!("node.id={node_id}"),
            listeners.clone(),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.bootstrap.servers={}", servers.join(",")),
            format!("log.dirs={}", folder.path().join("data").display()),
            // A single node cannot hold more replicas.
            "offsets.topic.replication.factor=1".to_owned(),
            "transaction.state.log.replication.factor=1".to_owned(),
            "transaction.state.log.min.isr=1".to_owned(),
            properties.replace("listeners+=", &format!("{listeners},")).replace("{node}", &node_id.to_string()),
        ];
        write_file(&settings, &lines.join("\n"))?;
        let format = [
            "kafka.tools.StorageTool",
            "format",
            "--cluster-id",
            CLUSTER_ID,
            "--initial-controllers",
            &voters.join(","),
        ];
        run(tools.jvm(&QUICK).args(format).arg("--config").arg(&settings)).context("format Kafka's folder")?;
        let mut server = tools.jvm(jvm);
        server.arg("kafka.Kafka").arg(&settings).current_dir(folder.path());
        let child = server.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let child = child.context("start Kafka")?;
        Ok(Kafka { child, address: (Ipv4Addr::LOCALHOST, port).into(), folder })
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address for clients, in the form of `bootstrap.servers`.
    pub fn bootstrap(&self) -> String {
        self.address.to_string()
    }

    /// The log directory.
    pub fn data_dir(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        // The process may have ended by itself; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
