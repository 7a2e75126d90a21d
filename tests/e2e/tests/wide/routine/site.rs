//! [`Site`]: the nodes of one cluster on one machine, and the things that their users do.
#![expect(clippy::disallowed_methods, reason = "makes directories for the processes under test")]

use std::collections::BTreeMap;
use std::{fs, thread};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;
use testkit::{Launcher, OttlaCli};

use super::clock::Clock;
use super::ledger::Ledger;
use super::node::{Node, free_address};
use super::wire::{Partition, Record, Wire};

/// The first partition of the topic with the default settings. The group reads it.
pub(super) const ORDERS: Partition = ("orders", 0);

/// The partition whose records expire at once.
pub(super) const FLEETING: Partition = ("fleeting", 0);

/// These settings only make the tests fast.
const SETTINGS: [(&str, &str); 5] = [
    ("log.retention.check.interval.ms", "100"),
    ("log.segment.delete.delay.ms", "100"),
    ("log.cleaner.backoff.ms", "100"),
    ("log.flush.offset.checkpoint.interval.ms", "500"),
    ("offsets.topic.num.partitions", "1"),
];

/// A cluster with its data.
pub(super) struct Site {
    /// All nodes by their ids, also those that have left the cluster.
    pub(super) nodes: BTreeMap<u8, Node>,
    /// The settings that each node gets at its next start.
    pub(super) settings: BTreeMap<&'static str, &'static str>,
    pub(super) clock: Clock,
    pub(super) ledger: Ledger,
    /// The codes of the warnings that describe the current operation truly, and ask for nothing.
    pub(super) expected_warnings: Vec<&'static str>,
    replication_factor: u8,
    serial: u64,
    // The last field, so that the processes end before their files are removed.
    root: TempDir,
}

impl Site {
    /// Starts the nodes 1 to `nodes`, and creates the topics that every site has.
    pub(super) fn start(nodes: u8, log_dirs: &[&str]) -> Result<Site> {
        let root = tempfile::tempdir()?;
        let mut site = Site {
            nodes: BTreeMap::new(),
            settings: SETTINGS.into(),
            clock: Clock::new(root.path())?,
            ledger: Ledger::default(),
            expected_warnings: Vec::new(),
            replication_factor: nodes,
            serial: 0,
            root,
        };

        for id in 1..=nodes {
            site.add_node(id, log_dirs)?;
            if site.is_replicated() {
                site.node(id).controller_address = Some(free_address()?);
            }
        }
        site.start_nodes(&Vec::from_iter(1..=nodes))?;
        site.populate()?;
        Ok(site)
    }

    /// Gives an empty cluster its topics, records and a committed offset.
    pub(super) fn populate(&mut self) -> Result<()> {
        self.create_topic(ORDERS.0, 3, "")?;
        self.create_topic(FLEETING.0, 1, "--config retention.ms=1")?;
        self.produce_to_all()?;
        self.commit()
    }

    /// False for a single node.
    pub(super) fn is_replicated(&self) -> bool {
        self.replication_factor > 1
    }

    /// Adds a node that is only a broker, and does not start it.
    pub(super) fn add_node(&mut self, id: u8, log_dirs: &[&str]) -> Result<()> {
        let home = self.root.path().join(format!("node-{id}"));
        fs::create_dir(&home)?;
        self.nodes.insert(id, Node::new(home, log_dirs, None)?);
        Ok(())
    }

    pub(super) fn node(&mut self, id: u8) -> &mut Node {
        self.nodes.get_mut(&id).expect("the node was added")
    }

    /// The ids of the nodes that are up.
    pub(super) fn ids(&self) -> Vec<u8> {
        self.nodes.iter().filter(|(_, node)| node.is_up()).map(|(id, _)| *id).collect()
    }

    /// Starts the nodes at the same time, and waits until each of them serves.
    pub(super) fn start_nodes(&mut self, ids: &[u8]) -> Result<()> {
        for &id in ids {
            let launcher = self.launcher(id);
            self.node(id).spawn(launcher)?;
        }
        ids.iter().try_for_each(|&id| self.node(id).wait_until_ready())
    }

    fn launcher(&self, id: u8) -> Launcher {
        let settings = self.settings.iter().map(|(name, value)| format!("{name}={value}"));
        let launcher = self.clock.install(Launcher::default()).name(&format!("node {id}")).settings(settings);
        if !self.is_replicated() {
            return launcher;
        }

        let voters = self.nodes.iter().filter_map(|(id, node)| Some(format!("{id}@{}", node.controller_address?)));
        let roles = if self.nodes[&id].controller_address.is_some() { "broker,controller" } else { "broker" };
        launcher
            .setting("node.id", id)
            .setting("process.roles", roles)
            .setting("controller.quorum.voters", Vec::from_iter(voters).join(","))
    }

    /// Stops all nodes at the same time, and returns their ids.
    pub(super) fn stop_all(&mut self) -> Result<Vec<u8>> {
        let ids = self.ids();
        thread::scope(|scope| {
            let running = self.nodes.values_mut().filter(|node| node.is_up());
            let stops = Vec::from_iter(running.map(|node| scope.spawn(move || node.stop())));
            stops.into_iter().try_for_each(|stop| stop.join().expect("a stop ends with a result"))
        })?;
        Ok(ids)
    }

    /// Kills all nodes, and returns their ids.
    pub(super) fn kill_all(&mut self) -> Result<Vec<u8>> {
        let ids = self.ids();
        ids.iter().try_for_each(|&id| self.node(id).kill())?;
        Ok(ids)
    }

    /// Stops node `id` for the time of `work`. Other nodes take records meanwhile, so that it has to catch up.
    pub(super) fn while_stopped(&mut self, id: u8, work: impl FnOnce(&mut Site) -> Result<()>) -> Result<()> {
        self.node(id).stop()?;
        work(self)?;
        if self.is_replicated() {
            self.produce_to_all()?;
        }
        self.start_nodes(&[id])
    }

    /// A client of the first node that is up.
    pub(super) fn wire(&self) -> Wire {
        let node = self.nodes.values().find(|node| node.is_up()).expect("a node is up");
        Wire { bootstrap: node.client_address }
    }

    pub(super) fn cli(&self) -> OttlaCli {
        OttlaCli::new(self.wire().bootstrap.to_string())
    }

    /// Runs a command of `ottla`, which must succeed, and returns its output.
    pub(super) fn ottla(&self, command: &str) -> Result<String> {
        self.cli().run(&Vec::from_iter(command.split_whitespace()), b"").with_context(|| format!("ottla {command}"))
    }

    /// Creates a topic with as many replicas as the site began with nodes.
    pub(super) fn create_topic(&mut self, topic: &'static str, partitions: i32, options: &str) -> Result<()> {
        let factor = self.replication_factor;
        self.ottla(&format!("topic create {topic} --partitions {partitions} --replication-factor {factor} {options}"))?;
        for number in 0..partitions {
            self.ledger.log((topic, number));
        }
        Ok(())
    }

    pub(super) fn delete_topic(&mut self, topic: &str) -> Result<()> {
        self.ottla(&format!("topic delete {topic}"))?;
        self.ledger.remove_topic(topic);
        Ok(())
    }

    /// Returns `stem` with a number that no earlier call has used. It does not look like the name of a partition.
    pub(super) fn unique_name(&mut self, stem: &str) -> String {
        self.serial += 1;
        format!("{stem}{}", self.serial)
    }

    /// A record of the current time, with a key and a value that no other has.
    pub(super) fn new_record(&mut self) -> Record {
        let key = self.unique_name("key").into();
        let value = self.unique_name("value").into();
        Record { timestamp: self.clock.now(), key, value }
    }

    /// Writes `record`. Errors: it is rejected, or does not get the next offset.
    pub(super) fn produce(&mut self, partition: Partition, record: Record) -> Result<()> {
        let offset = self.wire().produce(partition, &record).with_context(|| format!("produce to {partition:?}"))?;

        let log = self.ledger.log(partition);
        ensure!(offset == log.end_offset, "{partition:?} continues at offset {offset}, not at {}", log.end_offset);
        log.append(record);
        Ok(())
    }

    /// Writes a new record to every partition.
    pub(super) fn produce_to_all(&mut self) -> Result<()> {
        for partition in Vec::from_iter(self.ledger.logs.keys().copied()) {
            let record = self.new_record();
            self.produce(partition, record)?;
        }
        Ok(())
    }

    /// Commits the end of [`ORDERS`] for the group.
    pub(super) fn commit(&mut self) -> Result<()> {
        let offset = self.ledger.log(ORDERS).end_offset;
        self.wire().commit(ORDERS, offset)?;
        self.ledger.committed_offset = Some(offset);
        Ok(())
    }

    /// The nodes' logs since the site was last found sound, for people who look into a failure.
    pub(super) fn logs(&self) -> String {
        self.nodes.iter().map(|(id, node)| format!("--- log of node {id}\n{}", node.unjudged_log())).collect()
    }
}
