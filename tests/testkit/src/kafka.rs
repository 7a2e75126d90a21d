//! [`Kafka`]: an Apache Kafka broker as a process, for comparisons with Ottla.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use ottla_protocol::messages::MetadataRequest;
use tempfile::TempDir;

use crate::home::{run, write_file};
use crate::kafka_tools::QUICK;
use crate::port::free_port;
use crate::{Client, KafkaApplication, KafkaTools, wait};

/// The JVM options of Kafka's own start script.
const SERVER: [&str; 6] =
    ["-Xms1g", "-Xmx1g", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"];

const SETTINGS_FILE: &str = "server.properties";

/// An arbitrary cluster id.
const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";

/// A single node cannot hold more replicas.
const ONE_REPLICA: &str = "
    offsets.topic.replication.factor=1
    transaction.state.log.replication.factor=1
    transaction.state.log.min.isr=1";

/// The default does not fit into a small JVM.
const SMALL_CLEANER: &str = "log.cleaner.dedupe.buffer.size=4194304";

/// Tiered storage in a folder below the working directory, with short intervals.
const TIERED_STORAGE: &str = "
    remote.log.storage.system.enable=true
    remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
    rsm.config.dir=remote
    remote.log.metadata.manager.listener.name=PLAINTEXT
    rlmm.config.remote.log.metadata.topic.replication.factor=1
    rlmm.config.remote.log.metadata.topic.min.isr=1
    rlmm.config.remote.log.metadata.topic.num.partitions=1
    remote.log.manager.task.interval.ms=200
    log.initial.task.delay.ms=0
    log.retention.check.interval.ms=200";

/// A node, broker and controller, with Kafka's defaults and a folder of its own. Dropping it kills the process.
#[derive(Debug)]
pub struct Kafka {
    child: Child,
    address: SocketAddr,
    zookeeper: Option<KafkaApplication>,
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
        Kafka::launch(tools, nodes, &QUICK, &format!("{SMALL_CLEANER}\n{properties}"))
    }

    /// Starts one small node of Kafka 4.4 that tiers with `LocalTieredStorage`. It also has the lines of `properties`.
    pub fn start_with_tiered_storage(properties: &str) -> Result<Kafka> {
        let tools = KafkaTools::with_tiered_storage()?;
        Ok(Kafka::start_small_cluster(&tools, 1, &format!("{TIERED_STORAGE}\n{properties}"))?.remove(0))
    }

    /// Starts one small broker of Kafka 3.9, which also has the lines of `properties`, with a ZooKeeper of its own.
    pub fn start_with_zookeeper(properties: &str) -> Result<Kafka> {
        let tools = KafkaTools::with_zookeeper()?;
        let folder = tempfile::tempdir().context("make a folder for Kafka")?;
        let (port, zookeeper_port) = (free_port()?, free_port()?);
        let zookeeper = start_zookeeper(&tools, &folder.path().join("zookeeper"), zookeeper_port)?;
        let lines = [
            "broker.id=1",
            &format!("listeners=PLAINTEXT://127.0.0.1:{port}"),
            &format!("zookeeper.connect=127.0.0.1:{zookeeper_port}"),
            &format!("log.dirs={}", folder.path().join("data").display()),
            ONE_REPLICA,
            SMALL_CLEANER,
            properties,
        ];
        write_file(&folder.path().join(SETTINGS_FILE), &lines.join("\n"))?;
        let mut kafka = Kafka::run_in(folder, tools.java(), port)?;
        kafka.zookeeper = Some(zookeeper);

        // The broker responds before its controller has sent it any metadata.
        let is_listed = || {
            let metadata = Client::connect(kafka.address).ok()?.call(9, &MetadataRequest::default()).ok()?;
            (!metadata.brokers.is_empty()).then_some(())
        };
        wait::for_up_to(wait::TIMEOUT * 3, is_listed).context("Kafka does not answer")?;
        Ok(kafka)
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
        let settings = folder.path().join(SETTINGS_FILE);
        let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}");
        let lines = [
            "process.roles=broker,controller".to_owned(),
            format!("node.id={node_id}"),
            listeners.clone(),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("controller.quorum.bootstrap.servers={}", servers.join(",")),
            format!("log.dirs={}", folder.path().join("data").display()),
            ONE_REPLICA.to_owned(),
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
        Kafka::run_in(folder, tools.jvm(jvm), port)
    }

    fn run_in(folder: TempDir, mut server: Command, port: u16) -> Result<Kafka> {
        server.args(["kafka.Kafka", SETTINGS_FILE]).current_dir(folder.path());
        let child = server.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let child = child.context("start Kafka")?;
        Ok(Kafka { child, address: (Ipv4Addr::LOCALHOST, port).into(), zookeeper: None, folder })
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

fn start_zookeeper(tools: &KafkaTools, data_dir: &Path, port: u16) -> Result<KafkaApplication> {
    let data_dir = data_dir.display();
    let settings =
        format!("dataDir={data_dir}\nclientPortAddress=127.0.0.1\nclientPort={port}\nadmin.enableServer=false");
    let zookeeper = KafkaApplication::start(tools, "org.apache.zookeeper.server.ZooKeeperServerMain", &settings)?;
    let connection = wait::for_up_to(wait::TIMEOUT, || Client::connect((Ipv4Addr::LOCALHOST, port).into()).ok());
    ensure!(connection.is_some(), "ZooKeeper does not listen:\n{}", zookeeper.log());
    Ok(zookeeper)
}

impl Drop for Kafka {
    fn drop(&mut self) {
        // The process may have ended by itself; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
