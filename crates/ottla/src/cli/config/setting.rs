//! [`Setting`]: a setting as commands show it.

use ottla_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use serde::Serialize;

/// The text in place of a value that is null.
pub(super) const NOT_SET: &str = "(not set)";

/// One setting.
#[derive(Debug, Serialize)]
pub(in crate::cli) struct Setting {
    /// Kafka's name for it.
    pub(in crate::cli) name: String,
    /// Its value; `None` if it has none, or if the broker hides it.
    pub(in crate::cli) value: Option<String>,
    /// The source of the value.
    pub(in crate::cli) source: Source,
    read_only: bool,
    sensitive: bool,
}

/// The source of a value. Source: Kafka `ConfigEntry.ConfigSource`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::cli) enum Source {
    /// Set for the topic.
    Topic,
    /// Set for this broker while it ran.
    DynamicBroker,
    /// Set for all brokers while they ran.
    DynamicCluster,
    /// The broker's file, environment or command line.
    StaticBroker,
    /// Nobody set it.
    Default,
    /// The level of a logger.
    Logger,
    /// Set for the subscription to clients' metrics.
    ClientMetrics,
    /// Set for the group.
    Group,
    /// Another source, which this command does not know.
    Other,
}

impl Setting {
    pub(super) fn of(result: &DescribeConfigsResourceResult) -> Setting {
        Setting {
            name: result.name.to_string(),
            value: result.value.as_ref().map(|value| value.to_string()),
            source: Source::of(result.config_source),
            read_only: result.read_only,
            sensitive: result.is_sensitive,
        }
    }

    pub(super) fn shown(&self) -> &str {
        let absent = if self.sensitive { "(hidden)" } else { NOT_SET };
        self.value.as_deref().unwrap_or(absent)
    }
}

impl Source {
    fn of(number: i8) -> Source {
        match number {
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

    pub(super) fn in_words(self) -> &'static str {
        match self {
            Source::Topic => "topic",
            Source::DynamicBroker => "broker, set while it ran",
            Source::DynamicCluster => "cluster",
            Source::StaticBroker => "broker's start",
            Source::Default => "default",
            Source::Logger => "logger",
            Source::ClientMetrics => "subscription",
            Source::Group => "group",
            Source::Other => "other",
        }
    }
}
