//! [`Cluster`]: ends and starts nodes, and does for a node that fails what its error says.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use ottla_metadata::{Image, Partition};
use ottla_net::timer;
use ottla_storage::disk::sim::SimDisk;

use super::client::Client;
use super::plan::Plan;
use crate::client::Connection;
use crate::nemesis::next_event;
use crate::node::{CONTROLLER_PORT, NodeEvent, PORT};
use crate::storage::{Ending, NodeLog, pick};
use crate::world::World;

const TICK: Duration = Duration::from_millis(100);
const STALLED_AFTER: Duration = Duration::from_secs(5);
const STARTED_WITHIN: Duration = Duration::from_secs(40);

/// Words of the messages that advise `ottla quorum recover`.
const ROLLED_BACK: &str = "lacks changes that";
/// Words of the one that advises it in case no controller has the metadata of an earlier recovery.
const RECOVERY_MISSED: &str = "if no controller has the recovered metadata";
/// Words of those that advise an empty disk.
const OLD_COPY: &str = "its disk is an old copy";

/// The log codes that would alarm an operator, and so must not appear in ordinary life.
const ALARMS: [&str; 5] = ["segments-missing", "log-corrupt", "journal-corrupt", "clock-jump", "clock-skew"];

/// The number of failures of one node, after one accident, that shows that its errors do not help.
const FAILURES_MAX: usize = 4;

/// The nodes, and their supervision.
pub(super) struct Cluster {
    pub(super) world: World,
    pub(super) plan: Plan,
    /// The disks that were replaced on the advice of an error, which also says to keep them.
    pub(super) shelved: Vec<Arc<SimDisk>>,
    /// True during an accident, which excuses the failure of a node. False in ordinary life.
    pub(super) may_fail: bool,
    /// True if the quorum was recovered in the current incident.
    pub(super) is_recovered: bool,
    failures: Vec<usize>,
    log: NodeLog,
    /// The number of the first line of the log that may be about the current incident.
    incident_line: usize,
    /// For each node, the number of the first line of the log that may be about its process.
    first_lines: Vec<usize>,
    brokers: Vec<Connection>,
}

impl Cluster {
    pub(super) fn new(mut world: World, plan: Plan, prints: bool) -> Cluster {
        if plan.has_separate_controllers() {
            separate_roles(&mut world, &plan);
        }
        Cluster {
            brokers: world.cluster_client().nodes()[..plan.brokers].iter().map(Connection::another).collect(),
            shelved: Vec::new(),
            may_fail: false,
            is_recovered: false,
            failures: vec![0; world.nodes.len()],
            log: NodeLog::capture(prints),
            incident_line: 0,
            first_lines: vec![0; world.nodes.len()],
            world,
            plan,
        }
    }

    /// Creates a client that bootstraps from a running broker.
    pub(super) fn client(&self, patience: Duration) -> Client {
        let mut brokers = Vec::from_iter(self.brokers.iter().map(Connection::another));
        let running = (0..self.plan.brokers).find(|index| self.world.nodes[*index].is_running());
        brokers.rotate_left(running.unwrap_or(0));
        Client::new(&self.world, brokers, patience, !self.may_fail)
    }

    pub(super) fn disk(&self, index: usize) -> Arc<SimDisk> {
        self.world.nodes[index].disk().clone()
    }

    /// The metadata of each running node.
    pub(super) fn images(&self) -> impl Iterator<Item = Arc<Image>> {
        self.world.nodes.iter().filter_map(|node| Some(node.running()?.image()))
    }

    /// The only partition of `topic`, as the first running node knows it.
    pub(super) fn partition(&self, topic: &str) -> Option<Arc<Partition>> {
        self.images().next()?.topics.by_name(topic)?.partitions.first().cloned()
    }

    /// The indexes of the brokers that `topic` is assigned to.
    pub(super) fn replicas(&self, topic: &str) -> Vec<usize> {
        self.partition(topic).map_or(Vec::new(), |it| it.replicas.iter().map(|id| id.0 as usize - 1).collect())
    }

    /// Checks the log of the current incident, which also has the alarms that ended before the operator looked.
    pub(super) fn check_no_false_alarm(&self) -> Result<(), String> {
        match ALARMS.into_iter().find(|code| self.log.has(self.incident_line, &[&format!("code=\"{code}\"")])) {
            Some(code) if !self.may_fail => Err(format!("a node logs {code} in ordinary life")),
            _ => Ok(()),
        }
    }

    pub(super) fn end_incident(&mut self) {
        self.may_fail = false;
        self.is_recovered = false;
        self.failures.fill(0);
        self.incident_line = self.log.line_count();
    }

    /// Ends nodes, which then stay off.
    pub(super) async fn end(&mut self, nodes: impl IntoIterator<Item = usize>, ending: Ending) {
        for index in nodes {
            ending.apply(&mut self.world, index).await;
        }
    }

    /// Advances the true time at once. It passes like a sleep for the nodes that run, and as downtime for the others.
    pub(super) fn skip_time(&self, span: Duration) {
        self.world.journal.fault(format_args!("{span:?} pass"));
        self.world.clock.sleep(span);
        self.world.nodes.iter().for_each(|node| node.clock().sleep(span));
    }

    pub(super) fn empty_disk(&mut self, index: usize) {
        self.world.journal.fault(format_args!("node {} gets an empty disk", index + 1));
        self.world.nodes[index].replace_disk(SimDisk::new(self.world.options.disk));
    }

    pub(super) fn begin_start(&mut self, index: usize) {
        if self.world.nodes[index].is_off() {
            self.world.journal.trace(format_args!("node {} is started", index + 1));
            self.first_lines[index] = self.log.line_count();
            self.world.nodes[index].begin_start();
        }
    }

    /// Starts those of `nodes` that are off, and waits until no node is starting.
    pub(super) async fn start(&mut self, nodes: impl IntoIterator<Item = usize>) -> Result<(), String> {
        nodes.into_iter().for_each(|index| self.begin_start(index));

        let begin = timer::now();
        while let Some(index) = self.world.nodes.iter().position(|node| node.is_starting()) {
            if begin.elapsed() > STARTED_WITHIN {
                return Err(format!("node {} neither starts nor fails", index + 1));
            }
            if begin.elapsed() > STALLED_AFTER && self.log.has(self.incident_line, &[RECOVERY_MISSED]) {
                self.on_rollback().await?;
            }
            self.rest(TICK).await?;
        }
        Ok(())
    }

    pub(super) async fn start_all(&mut self) -> Result<(), String> {
        self.start(self.plan.nodes()).await
    }

    /// Looks after the nodes for `span`.
    pub(super) async fn rest(&mut self, span: Duration) -> Result<(), String> {
        self.during(timer::sleep(span)).await?;

        if self.log.has(self.incident_line, &[ROLLED_BACK]) {
            self.on_rollback().await?;
        }
        for index in self.plan.nodes() {
            let words = [OLD_COPY, &format!("node {} has", index + 1)];
            if !self.world.nodes[index].is_off() && self.log.has(self.first_lines[index], &words) {
                self.on_failure(index, OLD_COPY).await?;
            }
        }
        Ok(())
    }

    /// Looks after the nodes until `work` is done.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> Result<T, String> {
        let mut work = Box::pin(work);
        loop {
            let (index, event) = match select(&mut work, pin!(next_event(&mut self.world.nodes))).await {
                Either::Left((result, _)) => return Ok(result),
                Either::Right((event, _)) => event,
            };
            match event {
                NodeEvent::Started => self.world.journal.trace(format_args!("node {} runs", index + 1)),
                NodeEvent::NotStarted(error) | NodeEvent::Failed(error) => {
                    Box::pin(self.on_failure(index, &format!("{error:#}"))).await?;
                }
            }
        }
    }

    /// Runs `ottla quorum recover` on a controller that is off, and begins its start.
    pub(super) fn recover_quorum(&mut self, index: usize) -> Result<(), String> {
        self.world.journal.trace(format_args!("the operator recovers the quorum on node {}", index + 1));
        self.is_recovered = true;
        self.world.nodes[index].recover_quorum().map_err(|error| format!("the recovery fails: {error:#}"))?;
        self.begin_start(index);
        Ok(())
    }

    async fn on_failure(&mut self, index: usize, error: &str) -> Result<(), String> {
        let what = format!("node {} has failed: {error}", index + 1);
        self.world.journal.trace(format_args!("{what}"));
        self.failures[index] += 1;
        if !self.may_fail || self.failures[index] == FAILURES_MAX {
            return Err(what);
        }
        if let Some(node) = self.world.nodes[index].running() {
            node.save_removed_segments().await;
        }
        self.end([index], Ending::Kill).await;

        if error.contains(OLD_COPY) {
            self.shelved.push(self.disk(index));
            self.empty_disk(index);
        } else if error.contains(ROLLED_BACK) {
            self.on_rollback().await?;
        } else if error.contains("`ottla quorum rebuild") {
            self.world.nodes[index].rebuild_metadata().map_err(|error| format!("the rebuild fails: {error:#}"))?;
        }
        self.begin_start(index);
        Ok(())
    }

    /// Stops all controllers, recovers the quorum on any of them, and starts the others after it.
    async fn on_rollback(&mut self) -> Result<(), String> {
        if self.is_recovered {
            return Ok(());
        }

        let controllers = Vec::from_iter(self.plan.controllers.clone());
        self.end(controllers.clone(), Ending::Kill).await;
        self.recover_quorum(pick(&self.world.entropy, &controllers))?;
        Box::pin(self.rest(Duration::from_secs(1))).await?;
        controllers.into_iter().for_each(|index| self.begin_start(index));
        Ok(())
    }
}

fn separate_roles(world: &mut World, plan: &Plan) {
    let voter = |index: usize| format!("{}@{}:{CONTROLLER_PORT}", index + 1, world.nodes[index].address().ip());
    let voters = Vec::from_iter(plan.controllers.clone().map(voter)).join(",");

    for (index, node) in world.nodes.iter_mut().enumerate() {
        let host = node.address().ip();
        let own = if index < plan.brokers {
            ["process.roles=broker".to_owned(), format!("listeners=PLAINTEXT://{host}:{PORT}")]
        } else {
            ["process.roles=controller".to_owned(), format!("listeners=CONTROLLER://{host}:{CONTROLLER_PORT}")]
        };
        node.settings_mut().extend(own);
        node.settings_mut().push(format!("controller.quorum.voters={voters}"));
    }
}
