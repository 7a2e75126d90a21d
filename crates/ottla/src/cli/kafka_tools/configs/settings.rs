//! `kafka-configs.sh` for the entities that have configs.

use std::fmt::Write as _;

use anyhow::{Context as _, bail};
use ottla_admin::Admin;
use ottla_admin::configs::{Config, Operation, Resource, ResourceType, Source, Synonym};

use crate::cli::config::alter::{confirm_configs, warn_of_ignored};

/// A kind of entity.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kind {
    resource_type: ResourceType,
    /// The word for one entity.
    word: &'static str,
    /// The source of the configs that are set on the entity itself.
    own_source: Source,
}

impl Kind {
    /// The kind that `--entity-type` names.
    pub(super) fn of(entity_type: &str) -> anyhow::Result<Kind> {
        let (resource_type, word, own_source) = match entity_type {
            "topics" => (ResourceType::Topic, "topic", Source::Topic),
            "brokers" => (ResourceType::Broker, "broker", Source::DynamicBroker),
            "broker-loggers" => (ResourceType::BrokerLogger, "broker-logger", Source::Logger),
            "client-metrics" => (ResourceType::ClientMetrics, "client-metric", Source::ClientMetrics),
            "groups" => (ResourceType::Group, "group", Source::Group),
            other => bail!("--entity-type {other} is not supported: see --help"),
        };
        Ok(Kind { resource_type, word, own_source })
    }

    /// Alters one entity, and returns the tool's output.
    pub(super) async fn alter(
        self,
        admin: &Admin,
        name: Option<&str>,
        operations: &[(String, Operation)],
    ) -> anyhow::Result<String> {
        let word = self.word;
        let name = name.with_context(|| format!("An entity name must be specified with --alter of {word}s"))?;
        let resource = self.resource(name)?;
        // Kafka's tool has no option to skip a question, so this only warns.
        confirm_configs(&resource, operations, true)?;
        admin.alter_configs(&resource, operations, false).await?;
        warn_of_ignored(&resource, operations);
        Ok(match name {
            "" => format!("Completed updating default config for {word}s in the cluster.\n"),
            _ => format!("Completed updating config for {word} {name}.\n"),
        })
    }

    /// The tool's output about one entity, or about all of this kind.
    pub(super) async fn describe(self, admin: &Admin, name: Option<&str>, all: bool) -> anyhow::Result<String> {
        let mut names = Vec::from_iter(admin.list_config_resources(self.resource_type).await?);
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
            let mut configs = admin.describe_configs(&self.resource(&name)?).await?;
            if name.is_empty() {
                writeln!(output, "Default configs for brokers in the cluster are:")?;
            } else {
                writeln!(output, "{} configs for {} {name} are:", if all { "All" } else { "Dynamic" }, self.word)?;
                configs.retain(|config| all || config.source == self.own_source);
            }
            configs.iter().try_for_each(|config| write_config(&mut output, config))?;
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
}

fn write_config(output: &mut String, config: &Config) -> std::fmt::Result {
    let synonym = |Synonym { name, value, source }: &Synonym| {
        format!("{}:{name}={}", source_name(*source), value.as_deref().unwrap_or("null"))
    };
    let synonyms: Vec<String> = config.synonyms.iter().map(synonym).collect();
    let (name, value, sensitive) = (&config.name, config.value.as_deref().unwrap_or("null"), config.sensitive);
    writeln!(output, "  {name}={value} sensitive={sensitive} synonyms={{{}}}", synonyms.join(", "))
}

/// Kafka's name of a source. Source: Kafka `ConfigEntry.ConfigSource`.
fn source_name(source: Source) -> &'static str {
    match source {
        Source::Topic => "DYNAMIC_TOPIC_CONFIG",
        Source::DynamicBroker => "DYNAMIC_BROKER_CONFIG",
        Source::DynamicCluster => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        Source::StaticBroker => "STATIC_BROKER_CONFIG",
        Source::Default => "DEFAULT_CONFIG",
        Source::ClientMetrics => "DYNAMIC_CLIENT_METRICS_CONFIG",
        Source::Group => "DYNAMIC_GROUP_CONFIG",
        Source::Logger | Source::Other => "UNKNOWN",
    }
}
