//! `--generate`: proposes brokers for the partitions of some topics.
//!
//! Kafka's tool places all replicas again, at random. This one leaves as many as possible where they are.

use std::path::Path;

use anyhow::{Context as _, ensure};
use ottla_admin::Admin;
use ottla_admin::reassignments::Topology;
use ottla_protocol::ErrorCode;
use serde::Deserialize;

use super::directories::current_assignment;
use crate::cli::kafka_tools::duplicates;
use crate::cli::kafka_tools::exception::ApiException;
use crate::cli::kafka_tools::partitions_file::{PartitionsFile, read_json};
use crate::cli::terminal::output::write_to_stdout;

/// The content of `--topics-to-move-json-file`.
#[derive(Debug, Deserialize)]
struct TopicsFile {
    #[serde(default = "PartitionsFile::version")]
    version: i32,
    #[serde(default)]
    topics: Vec<ListedTopic>,
}

#[derive(Debug, Deserialize)]
struct ListedTopic {
    topic: String,
}

/// The topics, and their target brokers.
#[derive(Debug)]
pub(super) struct Generate {
    topics: Vec<String>,
    brokers: Vec<i32>,
}

impl Generate {
    pub(super) fn read(topics_file: &Path, broker_list: &str) -> anyhow::Result<Generate> {
        let id = |id: &str| id.trim().parse().ok().with_context(|| format!("For input string: \"{id}\""));
        let brokers: Vec<i32> = broker_list.split_terminator(',').map(id).collect::<anyhow::Result<_>>()?;
        let twice = duplicates(&brokers);
        ensure!(twice.is_empty(), "Broker list contains duplicate entries: {twice:?}");
        let file: TopicsFile = read_json(topics_file)?;
        ensure!(file.version == PartitionsFile::version(), "Not supported version field value {}", file.version);
        let topics: Vec<String> = file.topics.into_iter().map(|listed| listed.topic).collect();
        let twice = duplicates(&topics);
        ensure!(twice.is_empty(), "List of topics to reassign contains duplicate entries: [{}]", twice.join(", "));
        Ok(Generate { topics, brokers })
    }

    pub(super) async fn run(&self, admin: &Admin, is_rack_aware: bool) -> anyhow::Result<()> {
        let topology = admin.topology().await?;
        self.check(&topology, is_rack_aware)?;
        let proposed = topology.propose(&self.topics, &self.brokers, is_rack_aware)?;
        let current = current_assignment(admin, &topology, proposed.keys().cloned().collect()).await?;
        let proposed = PartitionsFile::of(proposed, |_, _| None).to_json()?;
        let output = format!(
            "Current partition replica assignment\n{current}\n\nProposed partition reassignment configuration\n{proposed}\n"
        );
        write_to_stdout(output.as_bytes())
    }

    /// Like Kafka's tool, this leaves out brokers that are not running.
    fn check(&self, topology: &Topology, is_rack_aware: bool) -> anyhow::Result<()> {
        let mut factor = 0;
        for topic in &self.topics {
            let partitions = topology.partitions.iter().filter(|(name, _)| name.topic == *topic);
            let most = partitions.map(|(_, partition)| partition.target().len()).max();
            let missing = || ApiException::new(ErrorCode::UnknownTopicOrPartition, format!("Topic {topic} not found."));
            factor = most.ok_or_else(missing)?.max(factor);
        }
        let usable: Vec<_> = topology.running().into_iter().filter(|id| self.brokers.contains(id)).collect();
        let with_rack = usable.iter().filter(|id| topology.brokers[id].rack.is_some()).count();
        ensure!(
            !is_rack_aware || with_rack == 0 || with_rack == usable.len(),
            "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment without rack \
             information."
        );
        ensure!(
            factor <= usable.len(),
            "The target replication factor of {factor} cannot be reached because only {} broker(s) are registered or some brokers have \
             all their log directories cordoned.",
            usable.len()
        );
        Ok(())
    }
}
