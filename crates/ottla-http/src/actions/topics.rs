//! Creates, alters and deletes topics.

use std::collections::BTreeMap;

use hyper::StatusCode;
use ottla_admin::configs::{Operation, Resource};
use ottla_admin::reports::{Reader, TopicSummary};
use ottla_admin::topics::{GroupAtRisk, Hazard, NewTopic};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::call::Call;
use crate::error::{Error, Result};

/// A topic to create.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateTopic {
    /// The topic's name.
    pub(crate) topic: String,
    /// By default `num.partitions`.
    pub(crate) partitions: Option<i32>,
    /// By default `default.replication.factor`.
    pub(crate) replication_factor: Option<i16>,
    /// Settings by their names in Kafka, such as `retention.ms`. Values are strings.
    #[serde(default)]
    pub(crate) configs: BTreeMap<String, String>,
}

/// A topic as it is created.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct CreatedTopic {
    pub(crate) topic: String,
    pub(crate) partitions: i32,
    pub(crate) replication_factor: i16,
    /// The settings that have no effect in Ottla, each with the reason.
    pub(crate) warnings: Vec<String>,
}

/// Changes to a topic.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AlterTopic {
    /// The new partition count, which cannot be lower. Keys then go to other partitions.
    pub(crate) partitions: Option<i32>,
    /// True to start the topic's stopped groups at the beginning of the new partitions, so that they skip no record. That is
    /// the default, and needs READ on the topic and on each group.
    #[serde(default = "starts_groups")]
    pub(crate) start_groups: bool,
    /// The settings to change. Null returns one to its default.
    #[serde(default)]
    pub(crate) configs: BTreeMap<String, Option<String>>,
}

fn starts_groups() -> bool {
    true
}

/// The effect of changes to a topic.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct AlteredTopic {
    pub(crate) previous_partitions: i32,
    pub(crate) partitions: i32,
    pub(crate) configs: Vec<SettingChange>,
    /// The groups that may skip the first records of the new partitions, unless they are started there.
    pub(crate) groups_at_risk: Vec<GroupAtRisk>,
    /// The risks of the new partitions, in words.
    pub(crate) risks: Vec<String>,
    /// The settings that have no effect in Ottla, each with the reason.
    pub(crate) warnings: Vec<String>,
}

/// The change of one setting.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct SettingChange {
    pub(crate) name: String,
    pub(crate) before: Option<String>,
    /// Null for the default.
    pub(crate) after: Option<String>,
}

/// A topic as it was before its deletion.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct DeletedTopic {
    pub(crate) topic_id: String,
    #[serde(flatten)]
    pub(crate) summary: TopicSummary,
    /// The groups that lose their committed offsets in it.
    pub(crate) group_ids: Vec<String>,
    /// The groups, queues and Redis groups that lose their progress in it.
    pub(crate) affected_readers: Vec<Reader>,
    /// The brokers that did not respond, whose readers may be missing.
    pub(crate) unresponsive_brokers: Vec<i32>,
}

impl CreateTopic {
    pub(crate) async fn run(self, call: &Call, dry_run: bool) -> Result<CreatedTopic> {
        let CreateTopic { topic: name, partitions, replication_factor, configs } = self;
        let operations =
            Vec::from_iter(configs.iter().map(|(name, value)| (name.clone(), Operation::Set(value.clone()))));
        let topic = NewTopic {
            name,
            partitions,
            replication_factor,
            assignment: Vec::new(),
            configs: configs.into_iter().collect(),
        };
        let created = match dry_run {
            true => call.changes().validate_topic(&topic).await?,
            false => call.changes().create_topic(&topic).await?,
        };
        let warnings = warnings(&topic.name, &operations);
        Ok(CreatedTopic {
            topic: topic.name,
            partitions: created.partitions,
            replication_factor: created.replication_factor,
            warnings,
        })
    }
}

impl AlterTopic {
    pub(crate) async fn run(self, call: &Call, topic: &str, dry_run: bool) -> Result<AlteredTopic> {
        let operation = |(name, value): (&String, &Option<String>)| {
            (name.clone(), value.clone().map_or(Operation::Delete, Operation::Set))
        };
        let operations = Vec::from_iter(self.configs.iter().map(operation));
        if let Some(hazard) = Hazard::of_configs(&operations) {
            reject_if_internal(topic, hazard)?;
        }
        if let Some(count) = self.partitions
            && let Err(rejection) = reject_if_internal(topic, Hazard::AddPartitions)
            && usize::try_from(count).unwrap_or(0) > call.views().topic(topic).await?.partitions.len()
        {
            return Err(rejection);
        }
        let current = match operations.is_empty() {
            true => Vec::new(),
            false => call.changes().describe_configs(&Resource::Topic(topic.to_owned())).await?,
        };
        let mut growth = call.views().plan_growth(topic, self.partitions).await?;
        let altered = call.changes().alter_topic(topic, self.partitions, &operations, dry_run).await?;
        if let Some(growth) = growth.as_mut().filter(|_| self.start_groups && !dry_run) {
            call.changes().start_groups(growth).await;
        }
        let risks = growth.as_ref().map(|it| [it.warnings(self.start_groups && dry_run), it.failures()].concat());
        let change = |(name, after): (String, Option<String>)| {
            let before = current.iter().find(|config| config.name == name).and_then(|config| config.value.clone());
            SettingChange { name, before, after }
        };
        Ok(AlteredTopic {
            previous_partitions: altered.previous_partitions,
            partitions: altered.partitions,
            configs: self.configs.into_iter().map(change).collect(),
            groups_at_risk: growth.map(|growth| growth.groups).unwrap_or_default(),
            risks: risks.unwrap_or_default(),
            warnings: warnings(topic, &operations),
        })
    }
}

/// Deletes `topic`. With `topic_id`, only if it is still the one that a preview has shown.
pub(crate) async fn delete_topic(
    call: &Call,
    topic: &str,
    topic_id: Option<&str>,
    dry_run: bool,
) -> Result<DeletedTopic> {
    reject_if_internal(topic, Hazard::Delete)?;
    let (activity, id) = (call.views().topic_activity(topic).await?, call.views().topic(topic).await?.id.to_string());
    if topic_id.is_some_and(|previewed| previewed != id) {
        return Err(Error::new(
            StatusCode::CONFLICT,
            format_args!("topic {topic} has been deleted and created again since the preview"),
        ));
    }
    if !dry_run {
        call.changes().delete_topics_or_fail(&[topic.to_owned()]).await?;
    }
    let group_ids = activity.groups.items.into_iter().map(|group| group.group).collect();
    Ok(DeletedTopic {
        topic_id: id,
        summary: activity.summary,
        group_ids,
        affected_readers: activity.readers,
        unresponsive_brokers: activity.groups.unresponsive,
    })
}

fn reject_if_internal(topic: &str, hazard: Hazard) -> Result<()> {
    let Some(consequence) = hazard.consequence(topic) else { return Ok(()) };
    Err(Error::invalid(format_args!("{consequence}; only the command line and Kafka clients can do this")))
}

fn warnings(topic: &str, operations: &[(String, Operation)]) -> Vec<String> {
    Resource::Topic(topic.to_owned()).ignored_configs(operations).iter().map(ToString::to_string).collect()
}
