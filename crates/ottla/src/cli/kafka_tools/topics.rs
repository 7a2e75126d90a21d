//! `kafka-topics.sh`: creates, lists, describes, alters and deletes topics.

use std::fmt::Write as _;

use anyhow::{Context as _, bail, ensure};
use ottla_admin::Admin;
use ottla_admin::configs::{Resource, Source};
use ottla_admin::text::list;
use ottla_admin::topics::{Hazard, NewPartitions, NewTopic, Partition, Topic};
use ottla_protocol::ErrorCode;

use super::exception::{self, ApiException};
use super::name_filter::NameFilter;
use super::replica_assignment;
use super::server::Server;
use crate::cli::args::name_value;
use crate::cli::terminal::confirm::confirm_hazard;
use crate::cli::terminal::output::write_to_stdout;

/// Create, delete, describe, or change a topic.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-topics", version, infer_long_args = true)]
pub(super) struct Topics {
    #[command(flatten)]
    action: Action,

    #[command(flatten)]
    server: Server,

    #[command(flatten)]
    filter: Filter,

    /// The topic's name; except for --create, a regular expression
    #[arg(long)]
    topic: Option<String>,

    /// The partition count for --create or --alter
    #[arg(long, allow_negative_numbers = true)]
    partitions: Option<i32>,

    /// The replication factor for --create
    #[arg(long, allow_negative_numbers = true)]
    replication_factor: Option<i16>,

    /// A topic config for --create
    #[arg(long, value_name = "NAME=VALUE", value_parser = name_value::parse)]
    config: Vec<(String, String)>,

    /// Succeed if the topic already exists
    #[arg(long)]
    if_not_exists: bool,

    /// Succeed if the topic does not exist
    #[arg(long)]
    if_exists: bool,

    /// Exclude internal topics
    #[arg(long)]
    exclude_internal: bool,

    /// The replicas of each partition, as in 1:2,2:3; with --alter, including the existing partitions
    #[arg(long, value_name = "BROKERS")]
    replica_assignment: Option<String>,

    /// Ignored: a response has all partitions
    #[arg(long, hide = true)]
    partition_size_limit_per_response: Option<i32>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Action {
    /// Create a topic
    #[arg(long)]
    create: bool,

    /// List topic names
    #[arg(long)]
    list: bool,

    /// Show partitions, leaders and replicas
    #[arg(long)]
    describe: bool,

    /// Add partitions
    #[arg(long)]
    alter: bool,

    /// Delete topics
    #[arg(long)]
    delete: bool,
}

/// The partitions that `--describe` shows; without any of these, all.
#[derive(Debug, clap::Args)]
struct Filter {
    /// Show only topics with config overrides, without their partitions
    #[arg(long)]
    topics_with_overrides: bool,

    /// Show only partitions without a leader
    #[arg(long)]
    unavailable_partitions: bool,

    /// Show only under-replicated partitions
    #[arg(long)]
    under_replicated_partitions: bool,

    /// Show only partitions whose ISR is smaller than min.insync.replicas
    #[arg(long)]
    under_min_isr_partitions: bool,

    /// Show only partitions whose ISR size equals min.insync.replicas
    #[arg(long)]
    at_min_isr_partitions: bool,
}

pub(super) fn run(topics: &Topics) -> anyhow::Result<()> {
    let output = topics.server.run(async |admin| match &topics.action {
        Action { create: true, .. } => topics.create(admin).await,
        Action { list: true, .. } => topics.list(admin).await,
        Action { describe: true, .. } => topics.describe(admin).await,
        Action { alter: true, .. } => topics.alter(admin).await,
        _ => topics.delete(admin).await,
    });
    match output {
        Ok(output) => write_to_stdout(output.as_bytes()),
        Err(error) => {
            let line = format!("Error while executing topic command : {}\n", exception::message(&error));
            write_to_stdout(line.as_bytes())?;
            Err(error)
        }
    }
}

impl Topics {
    async fn create(&self, admin: &Admin) -> anyhow::Result<String> {
        let name = self.topic.as_deref().context("--create needs --topic")?;
        let assignment = self.assignment()?;
        ensure!(
            assignment.is_none() || (self.partitions.is_none() && self.replication_factor.is_none()),
            "--replica-assignment can't be used with --partitions or --replication-factor"
        );
        ensure!(self.partitions.is_none_or(|count| count > 0), "The partitions must be greater than 0");
        ensure!(self.replication_factor.is_none_or(|count| count > 0), "The replication factor must be greater than 0");
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            assignment: assignment.unwrap_or_default(),
            configs: self.config.clone(),
        };
        match admin.create_topic(&topic).await {
            Ok(_) => Ok(format!("Created topic {name}.\n")),
            Err(error) if self.if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                Ok(String::new())
            }
            Err(error) => Err(ApiException::if_permanent(error)),
        }
    }

    async fn list(&self, admin: &Admin) -> anyhow::Result<String> {
        Ok(format!("{}\n", names(self.find(admin).await?).join("\n")))
    }

    async fn describe(&self, admin: &Admin) -> anyhow::Result<String> {
        let mut output = String::new();
        for topic in self.find_existing(admin).await? {
            let configs = admin.describe_configs(&Resource::Topic(topic.name.clone())).await?;
            let min_isr = configs.iter().find(|config| config.name == "min.insync.replicas");
            let min_isr = min_isr.and_then(|config| config.value.as_ref()?.parse().ok()).unwrap_or(1);
            let overrides = configs.iter().filter(|config| config.source != Source::Default);
            let overrides: Vec<String> = overrides
                .map(|config| format!("{}={}", config.name, config.value.as_deref().unwrap_or("null")))
                .collect();
            if self.filter.shows_topics() && (!self.filter.topics_with_overrides || !overrides.is_empty()) {
                write_topic(&mut output, &topic, &overrides)?;
            }
            for partition in topic.partitions.iter().filter(|partition| self.filter.shows(partition, min_isr)) {
                write_partition(&mut output, &topic.name, partition)?;
            }
        }
        Ok(output)
    }

    async fn alter(&self, admin: &Admin) -> anyhow::Result<String> {
        let count = self.partitions.context("--alter needs --partitions; it changes nothing else")?;
        let assignment = self.assignment()?;
        // Existing partitions stay where they are, whatever the assignment says about them.
        let new_partitions = |topic: Topic| NewPartitions {
            assignment: assignment.as_ref().map(|all| all.iter().skip(topic.partitions.len()).cloned().collect()),
            topic: topic.name,
            count,
        };
        let topics: Vec<NewPartitions> = self.find_existing(admin).await?.into_iter().map(new_partitions).collect();
        topics.iter().try_for_each(|new| confirm_hazard(&new.topic, Hazard::AddPartitions, true))?;
        admin.create_partitions(&topics, false).await.map_err(ApiException::if_permanent)?;
        Ok(String::new())
    }

    async fn delete(&self, admin: &Admin) -> anyhow::Result<String> {
        ensure!(self.topic.is_some(), "--delete needs --topic");
        let topics = names(self.find_existing(admin).await?);
        // Kafka's tool has no option to skip a question, so this only warns.
        topics.iter().try_for_each(|topic| confirm_hazard(topic, Hazard::Delete, true))?;
        admin.delete_topics_or_fail(&topics).await.map_err(ApiException::if_permanent)?;
        Ok(String::new())
    }

    fn assignment(&self) -> anyhow::Result<Option<Vec<Vec<i32>>>> {
        self.replica_assignment.as_deref().filter(|text| !text.is_empty()).map(replica_assignment::parse).transpose()
    }

    /// The topics that the options select, sorted. Errors: there is none, and the options require one.
    async fn find_existing(&self, admin: &Admin) -> anyhow::Result<Vec<Topic>> {
        let topics = self.find(admin).await?;
        match &self.topic {
            Some(topic) if topics.is_empty() && !self.if_exists => bail!("Topic '{topic}' does not exist as expected"),
            _ => Ok(topics),
        }
    }

    async fn find(&self, admin: &Admin) -> anyhow::Result<Vec<Topic>> {
        let filter = self.topic.as_deref().map(NameFilter::parse).transpose()?;
        let mut topics = admin.list_topics().await?;
        topics.retain(|topic| !(self.exclude_internal && topic.is_internal));
        topics.retain(|topic| filter.as_ref().is_none_or(|filter| filter.matches(&topic.name)));
        Ok(topics)
    }
}

impl Filter {
    /// Returns true if topics are shown, and not only some of their partitions.
    fn shows_topics(&self) -> bool {
        !(self.unavailable_partitions
            || self.under_replicated_partitions
            || self.under_min_isr_partitions
            || self.at_min_isr_partitions)
    }

    fn shows(&self, partition: &Partition, min_isr: usize) -> bool {
        let isr = partition.in_sync_replicas.len();
        let all = self.shows_topics() && !self.topics_with_overrides;
        all || (self.unavailable_partitions && partition.leader.is_none())
            || (self.under_replicated_partitions && isr < partition.replicas.len())
            || (self.under_min_isr_partitions && isr < min_isr)
            || (self.at_min_isr_partitions && isr == min_isr)
    }
}

fn names(topics: Vec<Topic>) -> Vec<String> {
    topics.into_iter().map(|topic| topic.name).collect()
}

fn write_topic(output: &mut String, topic: &Topic, configs: &[String]) -> std::fmt::Result {
    writeln!(
        output,
        "Topic: {}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}",
        topic.name,
        topic.id,
        topic.partitions.len(),
        topic.replication_factor(),
        configs.join(",")
    )
}

/// Writes one partition. The columns of eligible leader replicas (KIP-966) stay empty, because Metadata does not report them.
fn write_partition(output: &mut String, topic: &str, partition: &Partition) -> std::fmt::Result {
    writeln!(
        output,
        "\tTopic: {topic}\tPartition: {}\tLeader: {}\tReplicas: {}\tIsr: {}\tElr: \tLastKnownElr: ",
        partition.partition,
        partition.leader.map_or_else(|| "none".to_owned(), |leader| leader.to_string()),
        list(&partition.replicas),
        list(&partition.in_sync_replicas)
    )
}
