//! [`Config`]: one config of a resource, with the source of its value.

use ottla_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsSynonym};
use schemars::JsonSchema;
use serde::Serialize;

/// One config of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Config {
    /// Kafka's name of the config.
    pub name: String,
    /// The value; `None` if it is unset or sensitive.
    pub value: Option<String>,
    /// The source of the value.
    pub source: Source,
    /// True if the config cannot be altered at runtime.
    pub read_only: bool,
    /// True if the broker hides the value.
    pub sensitive: bool,
    /// The values from all sources, in order of precedence.
    #[serde(skip)]
    pub synonyms: Vec<Synonym>,
}

/// The value that one source has for a config, possibly under another name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Synonym {
    /// The config's name in that source.
    pub name: String,
    /// The value; `None` if it is unset or sensitive.
    pub value: Option<String>,
    /// The source.
    pub source: Source,
}

/// The source of a value. Source: Kafka `ConfigEntry.ConfigSource`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// A topic override.
    Topic,
    /// A dynamic config of this broker.
    DynamicBroker,
    /// A dynamic default of all brokers.
    DynamicCluster,
    /// The broker's properties file, environment or command line.
    StaticBroker,
    /// The built-in default.
    Default,
    /// The level of a logger.
    Logger,
    /// A config of the client metrics subscription.
    ClientMetrics,
    /// A group override.
    Group,
    /// A source that this version does not know.
    Other,
}

impl Config {
    pub(super) fn read(config: &DescribeConfigsResourceResult) -> Config {
        Config {
            name: config.name.to_string(),
            value: config.value.as_ref().map(|value| value.to_string()),
            source: Source::from_code(config.config_source),
            read_only: config.read_only,
            sensitive: config.is_sensitive,
            synonyms: config.synonyms.iter().map(Synonym::read).collect(),
        }
    }
}

impl Synonym {
    fn read(synonym: &DescribeConfigsSynonym) -> Synonym {
        Synonym {
            name: synonym.name.to_string(),
            value: synonym.value.as_ref().map(|value| value.to_string()),
            source: Source::from_code(synonym.source),
        }
    }
}

impl Source {
    fn from_code(code: i8) -> Source {
        match code {
            1 => Source::Topic,
            2 => Source::DynamicBroker,
            3 => Source::DynamicCluster,
            4 => Source::StaticBroker,
            5 => Source::Default,
            6 => Source::Logger,
            7 => Source::ClientMetrics,
            8 => Source::Group,
            _ => Source::Other,
        }
    }
}
