//! [`Nodes`]: the running nodes that the conversations are held with, Kafka's or Ottla's.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context as _, Result};
use rustix::process::{Pid, Signal, kill_process};

use crate::codec::Codec;
use crate::connection::Connection;
use crate::protocol::Protocol;
use crate::retry::until;
use crate::value::{Fields, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Product {
    Kafka,
    Ottla,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Process {
    pub(crate) address: SocketAddr,
    pub(crate) pid: u32,
}

/// The ids of the nodes begin at 1.
#[derive(Debug)]
pub(crate) struct Nodes<'p> {
    protocol: &'p Protocol,
    product: Product,
    processes: BTreeMap<u8, Process>,
    /// A connection to each node that still runs.
    running: BTreeMap<u8, Connection>,
}

impl<'p> Nodes<'p> {
    /// Waits until the nodes know each other.
    pub(crate) fn new(protocol: &'p Protocol, product: Product, processes: &[Process]) -> Result<Nodes<'p>> {
        let processes: BTreeMap<u8, Process> = (1..).zip(processes.iter().copied()).collect();
        let running =
            processes.iter().map(|(id, it)| (*id, Connection::new(it.address, Ipv4Addr::LOCALHOST))).collect();
        let mut nodes = Nodes { protocol, product, processes, running };
        nodes.await_brokers()?;
        Ok(nodes)
    }

    pub(crate) fn address(&self, id: u8) -> Result<SocketAddr> {
        Ok(self.process(id)?.address)
    }

    /// The values of the variables that describe the cluster.
    pub(crate) fn variables(&mut self) -> Result<BTreeMap<String, String>> {
        let (cluster, quorum) = (self.cluster()?, self.quorum()?);
        let mut values = vec![("$cluster".to_owned(), cluster.get("clusterId").clone())];
        for (id, process) in &self.processes {
            values.push((format!("$port{id}"), Value::Int(process.address.port().into())));
        }
        for node in quorum.get("nodes").elements() {
            values.push((format!("$controllerPort{}", node.get("nodeId")), node.find("port").clone()));
        }
        for voter in quorum.find("currentVoters").elements() {
            values.push((format!("$directory{}", voter.get("replicaId")), voter.get("replicaDirectoryId").clone()));
        }
        values.retain(|(_, value)| *value != Value::Null);
        Ok(values.into_iter().map(|(name, value)| (name, value.text().into_owned())).collect())
    }

    /// A node's response to ApiVersions.
    pub(crate) fn api_versions(&mut self, id: u8) -> Result<Value> {
        self.ask(id, "ApiVersions", 4, "{clientSoftwareName: parity, clientSoftwareVersion: 1}")
    }

    /// Stops a node with SIGTERM, and waits until the others know.
    pub(crate) fn stop(&mut self, id: u8) -> Result<()> {
        let pid = Pid::from_raw(self.process(id)?.pid.try_into()?).context("a process id is positive")?;
        self.running.remove(&id).context("the node has stopped already")?;
        kill_process(pid, Signal::TERM)?;
        self.await_brokers()
    }

    /// Waits until every broker has acted on all changes that were answered so far.
    pub(crate) fn settle(&mut self) -> Result<()> {
        let ids: Vec<u8> = self.running.keys().copied().collect();
        // Kafka answers before any broker knows. In Ottla, the broker that has answered does.
        let mut newest = match self.product {
            Product::Kafka => self.quorum()?.find("highWatermark").to::<i64>()? - 1,
            Product::Ottla if ids.len() == 1 => return Ok(()),
            Product::Ottla => 0,
        };
        for id in &ids {
            newest = newest.max(self.metadata_offset(*id)?);
        }
        for id in ids {
            let shown = self.await_metadata(id, newest)?;
            if self.product == Product::Kafka {
                // Kafka shows an image before it acts on it, and is done with it when it shows the next one.
                self.await_metadata(id, shown + 1)?;
            }
        }
        Ok(())
    }

    fn await_metadata(&mut self, id: u8, least: i64) -> Result<i64> {
        until(|| self.metadata_offset(id), |offset| *offset >= least).context("wait for the metadata")
    }

    fn await_brokers(&mut self) -> Result<()> {
        let count = self.running.len();
        until(|| self.cluster(), |cluster| cluster.get("brokers").elements().len() == count)?;
        self.settle()
    }

    fn metadata_offset(&mut self, id: u8) -> Result<i64> {
        self.api_versions(id)?.field("finalizedFeaturesEpoch").map_or(Ok(0), Value::to)
    }

    fn cluster(&mut self) -> Result<Value> {
        self.ask(1, "DescribeCluster", 0, "{}")
    }

    /// Waits until the quorum has a leader that runs.
    fn quorum(&mut self) -> Result<Value> {
        let ids: Vec<u8> = self.running.keys().copied().collect();
        let is_led = |quorum: &Value| {
            quorum.find("highWatermark").to().is_ok_and(|offset: i64| offset > 0)
                && quorum.find("leaderId").to().is_ok_and(|leader| ids.contains(&leader))
        };
        let request = "{topics: [{topicName: __cluster_metadata, partitions: [{}]}]}";
        until(|| self.ask(1, "DescribeQuorum", 2, request), is_led)
    }

    fn ask(&mut self, id: u8, api: &str, version: i16, request: &str) -> Result<Value> {
        let codec = Codec::new(self.protocol, api, version)?;
        let connection = self.running.get_mut(&id).with_context(|| format!("node {id} does not run"))?;
        connection.send(codec, version, &codec.request(&request.parse()?, &Fields::new())?)?;
        connection.receive(codec)
    }

    fn process(&self, id: u8) -> Result<Process> {
        self.processes.get(&id).copied().with_context(|| format!("there is no node {id}"))
    }
}
