//! `kafka-configs.sh` for the entities that have settings.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use anyhow::{Context as _, bail};
use ottla_client::Topics;
use ottla_protocol::ResourceType;
use ottla_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsSynonym};
use ottla_protocol::messages::{ListConfigResourcesRequest, StrBytes};
use ottla_settings::Operation;

use crate::cli::config::Resource;
use crate::cli::connect::Session;
use crate::cli::group;
use crate::cli::refusal::Refusal;

/// A kind of entity.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kind {
    resource_type: ResourceType,
    /// The word for one entity.
    word: &'static str,
    /// The source of the settings that are an entity's own.
    own_source: i8,
}

impl Kind {
    /// The kind that `--entity-type` names.
    pub(super) fn of(entity_type: &str) -> anyhow::Result<Kind> {
        let (resource_type, word, own_source) = match entity_type {
            "topics" => (ResourceType::Topic, "topic", 1),
            "brokers" => (ResourceType::Broker, "broker", 2),
            "broker-loggers" => (ResourceType::BrokerLogger, "broker-logger", 6),
            "client-metrics" => (ResourceType::ClientMetrics, "client-metric", 7),
            "groups" => (ResourceType::Group, "group", 8),
            other => bail!("--entity-type {other} is not served: --help names those that are"),
        };
        Ok(Kind { resource_type, word, own_source })
    }

    /// Alters one entity, and returns the tool's output.
    pub(super) async fn alter(
        self,
        session: &Session,
        name: Option<&str>,
        operations: &[(String, Operation)],
    ) -> anyhow::Result<String> {
        let word = self.word;
        let name = name.with_context(|| format!("An entity name must be specified with --alter of {word}s"))?;
        self.resource(name)?.alter(session, operations, false).await?;
        Ok(match name {
            "" => format!("Completed updating default config for {word}s in the cluster.\n"),
            _ => format!("Completed updating config for {word} {name}.\n"),
        })
    }

    /// The tool's output about one entity, or about all of this kind.
    pub(super) async fn describe(self, session: &Session, name: Option<&str>, all: bool) -> anyhow::Result<String> {
        let mut names: Vec<_> = session.retrying(async || self.names(session).await).await?.into_iter().collect();
        names.extend((self.resource_type == ResourceType::Broker).then(String::new));
        if let Some(name) = name {
            let has_defaults = all && matches!(self.resource_type, ResourceType::Group | ResourceType::ClientMetrics);
            if !has_defaults && !names.iter().any(|existing| existing == name) {
                return Ok(format!("The {} '{name}' doesn't exist and doesn't have dynamic config.\n", self.word));
            }
            names = vec![name.to_owned()];
        }
        let mut output = String::new();
        for name in names {
            let mut settings = self.resource(&name)?.describe(session).await?;
            if name.is_empty() {
                writeln!(output, "Default configs for brokers in the cluster are:")?;
            } else {
                writeln!(output, "{} configs for {} {name} are:", if all { "All" } else { "Dynamic" }, self.word)?;
                settings.retain(|setting| all || setting.config_source == self.own_source);
            }
            settings.iter().try_for_each(|setting| write_setting(&mut output, setting))?;
        }
        Ok(output)
    }

    fn resource(self, name: &str) -> anyhow::Result<Resource> {
        let no_id =
            || format!("The entity name for {}s must be a valid integer broker id, but it is: {name}", self.word);
        let id = || name.parse().ok().with_context(no_id);
        Ok(match self.resource_type {
            ResourceType::Topic => Resource::Topic(name.to_owned()),
            ResourceType::Broker if name.is_empty() => Resource::Cluster,
            ResourceType::Broker => Resource::Broker(Some(id()?)),
            ResourceType::BrokerLogger => Resource::Loggers(id()?),
            ResourceType::ClientMetrics => Resource::ClientMetrics(name.to_owned()),
            ResourceType::Group => Resource::Group(name.to_owned()),
        })
    }

    /// The names of the entities that exist or have settings.
    async fn names(self, session: &Session) -> anyhow::Result<BTreeSet<String>> {
        Ok(match self.resource_type {
            ResourceType::Topic => {
                let topics = session.cluster.metadata(Topics::All).await?.topics;
                topics.iter().filter_map(|topic| Some(topic.name.as_ref()?.to_string())).collect()
            }
            ResourceType::Broker | ResourceType::BrokerLogger => {
                let brokers = session.cluster.metadata(Topics::None).await?.brokers;
                brokers.iter().map(|broker| broker.node_id.0.to_string()).collect()
            }
            ResourceType::ClientMetrics => self.with_settings(session).await?,
            ResourceType::Group => {
                let existing = group::list::all(session).await?.into_iter().map(|summary| summary.group);
                existing.filter(|name| !name.is_empty()).chain(self.with_settings(session).await?).collect()
            }
        })
    }

    async fn with_settings(self, session: &Session) -> anyhow::Result<BTreeSet<String>> {
        let request = ListConfigResourcesRequest::default().with_resource_types(vec![self.resource_type.code()]);
        let response = session.cluster.call_any(1..=1, &request).await?;
        Refusal::check(response.error_code, None)?;
        Ok(response.config_resources.iter().map(|resource| resource.resource_name.to_string()).collect())
    }
}

fn write_setting(output: &mut String, setting: &DescribeConfigsResourceResult) -> std::fmt::Result {
    let text = |value: &Option<StrBytes>| value.as_ref().map_or("null".to_owned(), |value| value.to_string());
    let synonym = |synonym: &DescribeConfigsSynonym| {
        format!("{}:{}={}", source(synonym.source), synonym.name.as_str(), text(&synonym.value))
    };
    let synonyms: Vec<String> = setting.synonyms.iter().map(synonym).collect();
    let (name, value, sensitive) = (setting.name.as_str(), text(&setting.value), setting.is_sensitive);
    writeln!(output, "  {name}={value} sensitive={sensitive} synonyms={{{}}}", synonyms.join(", "))
}

/// The name of a value's source. Source: Kafka `ConfigEntry.ConfigSource`.
fn source(number: i8) -> &'static str {
    match number {
        1 => "DYNAMIC_TOPIC_CONFIG",
        2 => "DYNAMIC_BROKER_CONFIG",
        3 => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        4 => "STATIC_BROKER_CONFIG",
        5 => "DEFAULT_CONFIG",
        7 => "DYNAMIC_CLIENT_METRICS_CONFIG",
        8 => "DYNAMIC_GROUP_CONFIG",
        _ => "UNKNOWN",
    }
}
