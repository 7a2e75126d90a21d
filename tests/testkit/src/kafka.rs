//! [`Kafka`]: an Apache Kafka broker as a process, for comparisons with Ottla.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Stdio};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::broker::free_port;
use crate::kafka_tools::{run, write_file};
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
    /// Starts a cluster of one node and waits until it answers ApiVersions.
    pub fn start(tools: &KafkaTools) -> Result<Kafka> {
        Ok(Kafka::start_cluster(tools, 1)?.remove(0))
    }

    /// Starts a cluster of so many nodes, with the ids from 1 on, and waits until each answers ApiVersions.
    pub fn start_cluster(tools: &KafkaTools, nodes: u8) -> Result<Vec<Kafka>> {
        let controllers = (1..=nodes).map(|id| Ok((id, free_port()?))).collect::<Result<Vec<_>>>()?;
        let voters: Vec<String> = controllers.iter().map(|(id, port)| format!("{id}@127.0.0.1:{port}")).collect();
        let spawned = controllers.iter().map(|(id, port)| Kafka::spawn(tools, *id, *port, &voters.join(",")));
        let cluster = spawned.collect::<Result<Vec<Kafka>>>()?;
        for kafka in &cluster {
            let answers = || Client::connect(kafka.address).ok()?.api_versions().ok();
            ensure!(wait::for_up_to(wait::TIMEOUT * u32::from(nodes), answers).is_some(), "Kafka does not answer");
        }
        Ok(cluster)
    }

    fn spawn(tools: &KafkaTools, node_id: u8, controller_port: u16, voters: &str) -> Result<Kafka> {
        let folder = tempfile::tempdir().context("make a folder for Kafka")?;
        let port = free_port()?;
        let settings = folder.path().join("server.properties");
        let lines = [
            "process.roles=broker,controller".to_owned(),
            format!("node.id={node_id}"),
            format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.voters={voters}"),
            format!("log.dirs={}", folder.path().join("data").display()),
            // A single node cannot hold more replicas.
            "offsets.topic.replication.factor=1".to_owned(),
        ];
        write_file(&settings, &lines.join("\n"))?;
        let format = ["kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID, "--config"];
        run(tools.jvm(&[]).args(format).arg(&settings)).context("format Kafka's folder")?;
        let mut server = tools.jvm(&SERVER);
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
