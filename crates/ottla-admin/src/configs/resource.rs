//! [`Resource`]: an entity that has configs.

use ottla_protocol::ResourceType;
use ottla_settings::{Layers, Operation, Owner};

/// An entity that has configs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Resource {
    /// The topic with this name.
    Topic(String),
    /// The broker with this id; without an id, the first in the metadata.
    Broker(Option<i32>),
    /// The cluster-wide defaults of all brokers.
    Cluster,
    /// The loggers of the broker with this id.
    Loggers(i32),
    /// The group with this id.
    Group(String),
    /// The client metrics subscription with this name.
    ClientMetrics(String),
}

/// A config that Ottla accepts and ignores.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{name} has no effect in Ottla: {reason}")]
pub struct IgnoredConfig {
    /// The config's name.
    pub name: String,
    /// The reason why it has no effect.
    pub reason: String,
}

impl Resource {
    /// The configs in `operations` that have no effect. The broker's response has no field for such a warning.
    pub fn ignored_configs(&self, operations: &[(String, Operation)]) -> Vec<IgnoredConfig> {
        let owner = match self {
            Resource::Topic(_) => Owner::Topic,
            Resource::Broker(_) | Resource::Cluster => Owner::Broker,
            Resource::Group(_) => Owner::Group,
            Resource::ClientMetrics(_) | Resource::Loggers(_) => return Vec::new(),
        };
        let layers = Layers::default();
        let ignored = |(name, operation): &(String, Operation)| match operation {
            Operation::Set(value) | Operation::Append(value) | Operation::Subtract(value) => {
                let reason = owner.without_effect(&layers, name, value)?.to_string();
                Some(IgnoredConfig { name: name.clone(), reason })
            }
            Operation::Delete => None,
        };
        operations.iter().filter_map(ignored).collect()
    }

    pub(super) fn resource_type(&self) -> ResourceType {
        match self {
            Resource::Topic(_) => ResourceType::Topic,
            Resource::Broker(_) | Resource::Cluster => ResourceType::Broker,
            Resource::Loggers(_) => ResourceType::BrokerLogger,
            Resource::Group(_) => ResourceType::Group,
            Resource::ClientMetrics(_) => ResourceType::ClientMetrics,
        }
    }
}
