//! `kafka-topics.sh`: creates, lists, describes, enlarges and deletes topics.

use std::fmt::Write as _;
use std::ops::RangeInclusive;

use anyhow::{Context as _, bail, ensure};
use ottla_client::Topics as Wanted;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use ottla_protocol::messages::{BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, StrBytes};

use super::name_filter::NameFilter;
use super::refused::{self, Refused};
use super::replica_assignment::ReplicaAssignment;
use super::server::Server;
use crate::cli::config::{Resource, Source, settings};
use crate::cli::connect::Session;
use crate::cli::name_value;
use crate::cli::output::write_to_stdout;
use crate::cli::topic::topic_name;

/// Begins with the first version that lets the broker choose partitions and replication.
const CREATE_VERSIONS: RangeInclusive<i16> = 5..=7;
const CREATE_PARTITIONS_VERSIONS: RangeInclusive<i16> = 0..=3;
/// From version 6 on the topics' names are in another field, and nothing else is new.
const DELETE_VERSIONS: RangeInclusive<i16> = 1..=5;

/// Create, delete, describe, or change a topic.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-topics", version, infer_long_args = true)]
pub(super) struct Topics {
    #[command(flatten)]
    action: Action,

    #[command(flatten)]
    server: Server,

    #[command(flatten)]
    shown: Shown,

    /// The topic's name; except for --create, a regular expression
    #[arg(long)]
    topic: Option<String>,

    /// How many partitions to create, or to have after --alter
    #[arg(long, allow_negative_numbers = true)]
    partitions: Option<i32>,

    /// How many replicas of each partition to create
    #[arg(long, allow_negative_numbers = true)]
    replication_factor: Option<i16>,

    /// A setting of the topic to create
    #[arg(long, value_name = "NAME=VALUE", value_parser = name_value::parse)]
    config: Vec<(String, String)>,

    /// Do nothing where there is such a topic already
    #[arg(long)]
    if_not_exists: bool,

    /// Do nothing where there is no such topic
    #[arg(long)]
    if_exists: bool,

    /// Leave out the cluster's own topics
    #[arg(long)]
    exclude_internal: bool,

    /// The brokers of each partition, as in 1:2,2:3; with --alter, also of those that the topic has
    #[arg(long, value_name = "BROKERS")]
    replica_assignment: Option<String>,

    /// Without effect: a response has all partitions
    #[arg(long, hide = true)]
    partition_size_limit_per_response: Option<i32>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Action {
    /// Create a topic
    #[arg(long)]
    create: bool,

    /// List the topics' names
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
struct Shown {
    /// Show only topics that have settings of their own, without their partitions
    #[arg(long)]
    topics_with_overrides: bool,

    /// Show only partitions without a leader
    #[arg(long)]
    unavailable_partitions: bool,

    /// Show only partitions that have replicas that are not in sync
    #[arg(long)]
    under_replicated_partitions: bool,

    /// Show only partitions with fewer in-sync replicas than min.insync.replicas
    #[arg(long)]
    under_min_isr_partitions: bool,

    /// Show only partitions with just as many in-sync replicas as min.insync.replicas
    #[arg(long)]
    at_min_isr_partitions: bool,
}

pub(super) fn run(topics: &Topics) -> anyhow::Result<()> {
    let output = topics.server.run(async |session| match &topics.action {
        Action { create: true, .. } => topics.create(session).await,
        Action { list: true, .. } => topics.list(session).await,
        Action { describe: true, .. } => topics.describe(session).await,
        Action { alter: true, .. } => topics.alter(session).await,
        _ => topics.delete(session).await,
    });
    match output {
        Ok(output) => write_to_stdout(output.as_bytes()),
        Err(error) => {
            let line = format!("Error while executing topic command : {}\n", refused::words(&error));
            write_to_stdout(line.as_bytes())?;
            Err(error)
        }
    }
}

impl Topics {
    async fn create(&self, session: &Session) -> anyhow::Result<String> {
        let name = self.topic.as_deref().context("--create needs --topic")?;
        let assignment = self.assignment()?;
        ensure!(
            assignment.is_none() || (self.partitions.is_none() && self.replication_factor.is_none()),
            "--replica-assignment can't be used with --partitions or --replication-factor"
        );
        ensure!(self.partitions.is_none_or(|count| count > 0), "The partitions must be greater than 0");
        ensure!(self.replication_factor.is_none_or(|count| count > 0), "The replication factor must be greater than 0");
        let config = |(name, value): &(String, String)| {
            let value = StrBytes::from_string(value.clone());
            CreatableTopicConfig::default().with_name(StrBytes::from_string(name.clone())).with_value(Some(value))
        };
        let topic = CreatableTopic::default()
            .with_name(topic_name(name))
            .with_num_partitions(self.partitions.unwrap_or(-1))
            .with_replication_factor(self.replication_factor.unwrap_or(-1))
            .with_assignments(assignment.map(|assignment| assignment.of_new_topic()).unwrap_or_default())
            .with_configs(self.config.iter().map(config).collect());
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(session.timeout_ms());
        let create = async || {
            let response = session.cluster.controller().await?.call(CREATE_VERSIONS, &request).await?;
            let result = response.topics.first().context("the broker tells nothing of the topic")?;
            if self.if_not_exists && result.error_code == ErrorCode::TopicAlreadyExists.code() {
                return Ok(String::new());
            }
            Refused::check(result.error_code, result.error_message.as_ref())?;
            Ok(format!("Created topic {name}.\n"))
        };
        session.retrying(create).await
    }

    async fn list(&self, session: &Session) -> anyhow::Result<String> {
        let found = self.find(session).await?;
        let names: Vec<String> = found.into_iter().map(|(name, _)| name).collect();
        Ok(format!("{}\n", names.join("\n")))
    }

    async fn describe(&self, session: &Session) -> anyhow::Result<String> {
        let mut output = String::new();
        for (name, topic) in self.find_existing(session).await? {
            let settings = settings(session, &Resource::Topic(name.clone())).await?;
            let min_in_sync = settings.iter().find(|setting| setting.name == "min.insync.replicas");
            let min_in_sync = min_in_sync.and_then(|setting| setting.value.as_ref()?.parse().ok()).unwrap_or(1);
            let changed = settings.iter().filter(|setting| setting.source != Source::Default);
            let changed: Vec<String> = changed
                .map(|setting| format!("{}={}", setting.name, setting.value.as_deref().unwrap_or("null")))
                .collect();
            if self.shown.has_topics() && (!self.shown.topics_with_overrides || !changed.is_empty()) {
                write_topic(&mut output, &name, &topic, &changed)?;
            }
            for partition in topic.partitions.iter().filter(|partition| self.shown.has(partition, min_in_sync)) {
                write_partition(&mut output, &name, partition)?;
            }
        }
        Ok(output)
    }

    async fn alter(&self, session: &Session) -> anyhow::Result<String> {
        let count = self.partitions.context("--alter needs --partitions; it changes nothing else")?;
        let assignment = self.assignment()?;
        let found = self.find_existing(session).await?;
        let topic = |(name, topic): &(String, MetadataResponseTopic)| {
            let added = assignment.as_ref().map(|assignment| assignment.after(topic.partitions.len()));
            CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(count).with_assignments(added)
        };
        let request = CreatePartitionsRequest::default()
            .with_topics(found.iter().map(topic).collect())
            .with_timeout_ms(session.timeout_ms());
        let enlarge = async || {
            let response = session.cluster.controller().await?.call(CREATE_PARTITIONS_VERSIONS, &request).await?;
            let check = |code, words| Refused::check(code, words);
            response.results.iter().try_for_each(|result| check(result.error_code, result.error_message.as_ref()))
        };
        session.retrying(enlarge).await.map(|()| String::new())
    }

    async fn delete(&self, session: &Session) -> anyhow::Result<String> {
        ensure!(self.topic.is_some(), "--delete needs --topic");
        let found = self.find_existing(session).await?;
        let names = found.iter().map(|(name, _)| topic_name(name)).collect();
        let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(session.timeout_ms());
        let delete = async || {
            let response = session.cluster.controller().await?.call(DELETE_VERSIONS, &request).await?;
            let check = |code, words| Refused::check(code, words);
            response.responses.iter().try_for_each(|result| check(result.error_code, result.error_message.as_ref()))
        };
        session.retrying(delete).await.map(|()| String::new())
    }

    fn assignment(&self) -> anyhow::Result<Option<ReplicaAssignment>> {
        self.replica_assignment.as_deref().filter(|text| !text.is_empty()).map(ReplicaAssignment::parse).transpose()
    }

    /// The topics that the options name, by name. Errors: there is none, and the options ask for one.
    async fn find_existing(&self, session: &Session) -> anyhow::Result<Vec<(String, MetadataResponseTopic)>> {
        let found = self.find(session).await?;
        match &self.topic {
            Some(topic) if found.is_empty() && !self.if_exists => bail!("Topic '{topic}' does not exist as expected"),
            _ => Ok(found),
        }
    }

    async fn find(&self, session: &Session) -> anyhow::Result<Vec<(String, MetadataResponseTopic)>> {
        let filter = self.topic.as_deref().map(NameFilter::parse).transpose()?;
        let response = session.retrying(async || Ok(session.cluster.metadata(Wanted::All).await?)).await?;
        let is_chosen = |name: &str, topic: &MetadataResponseTopic| {
            let is_hidden = self.exclude_internal && topic.is_internal;
            !is_hidden && filter.as_ref().is_none_or(|filter| filter.matches(name))
        };
        let named = response.topics.into_iter().filter_map(|topic| Some((topic.name.as_ref()?.to_string(), topic)));
        let mut found: Vec<_> = named.filter(|(name, topic)| is_chosen(name, topic)).collect();
        found.sort_by(|(one, _), (other, _)| one.cmp(other));
        found.iter_mut().for_each(|(_, topic)| topic.partitions.sort_by_key(|partition| partition.partition_index));
        Ok(found)
    }
}

impl Shown {
    /// Returns true if topics are shown, and not only some of their partitions.
    fn has_topics(&self) -> bool {
        !(self.unavailable_partitions
            || self.under_replicated_partitions
            || self.under_min_isr_partitions
            || self.at_min_isr_partitions)
    }

    fn has(&self, partition: &MetadataResponsePartition, min_in_sync: usize) -> bool {
        let in_sync = partition.isr_nodes.len();
        let all = self.has_topics() && !self.topics_with_overrides;
        all || (self.unavailable_partitions && partition.leader_id.0 < 0)
            || (self.under_replicated_partitions && in_sync < partition.replica_nodes.len())
            || (self.under_min_isr_partitions && in_sync < min_in_sync)
            || (self.at_min_isr_partitions && in_sync == min_in_sync)
    }
}

fn write_topic(
    output: &mut String,
    name: &str,
    topic: &MetadataResponseTopic,
    settings: &[String],
) -> std::fmt::Result {
    let replicas = topic.partitions.iter().map(|partition| partition.replica_nodes.len()).max().unwrap_or_default();
    writeln!(
        output,
        "Topic: {name}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {replicas}\tConfigs: {}",
        ottla_base::Uuid(topic.topic_id.into_bytes()),
        topic.partitions.len(),
        settings.join(",")
    )
}

/// Writes one partition. There are no eligible leaders outside the ISR (KIP-966) while each partition has one replica.
fn write_partition(output: &mut String, topic: &str, partition: &MetadataResponsePartition) -> std::fmt::Result {
    let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.0.to_string()).collect::<Vec<_>>().join(",");
    let leader = partition.leader_id.0;
    let leader = if leader < 0 { "none".to_owned() } else { leader.to_string() };
    writeln!(
        output,
        "\tTopic: {topic}\tPartition: {}\tLeader: {leader}\tReplicas: {}\tIsr: {}\tElr: \tLastKnownElr: ",
        partition.partition_index,
        ids(&partition.replica_nodes),
        ids(&partition.isr_nodes)
    )
}
