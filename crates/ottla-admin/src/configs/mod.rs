//! Configs of topics, brokers, loggers, groups and client metrics subscriptions.

mod config;
mod resource;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_client::{BrokerClient, Topics};
use ottla_protocol::ApiKey;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::{
    BrokerId, DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
    ListConfigResourcesRequest, StrBytes,
};
use schemars::JsonSchema;
use serde::Serialize;

pub use self::config::{Config, Source, Synonym};
pub use self::resource::{IgnoredConfig, Resource};
pub use ottla_protocol::ResourceType;
pub use ottla_settings::Operation;

use crate::{Admin, Error, Rejection, Result};

/// Begins with the first version whose response has the source of each value.
const DESCRIBE_VERSIONS: RangeInclusive<i16> = 1..=4;

const ALTER_VERSIONS: RangeInclusive<i16> = 0..=1;

/// Version 0 lists only client metrics subscriptions.
const LIST_VERSIONS: RangeInclusive<i16> = 1..=1;

/// A config before and after a change.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ConfigChange {
    /// The config's name.
    pub name: String,
    /// `None` if the broker did not list the config.
    pub before: Option<Config>,
    /// `None` if the broker no longer lists the config.
    pub after: Option<Config>,
}

impl Admin {
    /// Fetches all configs of `resource`, sorted by name.
    pub async fn describe_configs(&self, resource: &Resource) -> Result<Vec<Config>> {
        self.retrying(|| async {
            let (broker, name) = self.route_configs(resource).await?;
            let request = describe_request(resource.resource_type(), name);
            read_configs(&broker.call(DESCRIBE_VERSIONS, &request).await?)
        })
        .await
    }

    /// The configs of `group` in the metadata of each live broker that responds within `time`, with the broker's id.
    pub(crate) async fn group_configs_by_broker(&self, group: &str, time: Duration) -> Result<Vec<(i32, Vec<Config>)>> {
        let request = describe_request(ResourceType::Group, StrBytes::from_string(group.to_owned()));
        let read = |response: DescribeConfigsResponse| Ok(read_configs(&response).ok());
        Ok(self.gather_within(time, DESCRIBE_VERSIONS, &request, read).await?.results)
    }

    /// Applies all `operations` to the configs that they name, or none. Operations are idempotent, so retries are safe.
    pub async fn alter_configs(
        &self,
        resource: &Resource,
        operations: &[(String, Operation)],
        validate_only: bool,
    ) -> Result<()> {
        self.retrying(|| async {
            let (broker, name) = self.route_configs(resource).await?;
            let resource = AlterConfigsResource::default()
                .with_resource_type(resource.resource_type().code())
                .with_resource_name(name)
                .with_configs(operations.iter().map(alterable_config).collect());
            let request = IncrementalAlterConfigsRequest::default()
                .with_resources(vec![resource])
                .with_validate_only(validate_only);
            let response = broker.call(ALTER_VERSIONS, &request).await?;
            let result = response.responses.first().ok_or(Error::InvalidResponse(ApiKey::IncrementalAlterConfigs))?;
            Ok(Rejection::check(result.error_code, result.error_message.as_ref())?)
        })
        .await
    }

    /// Like [`Admin::alter_configs`], and returns each config before and after, sorted by name; nothing if `validate_only`. Errors:
    /// [`Error::DuplicateConfig`].
    pub async fn change_configs(
        &self,
        resource: &Resource,
        operations: &[(String, Operation)],
        validate_only: bool,
    ) -> Result<Vec<ConfigChange>> {
        let mut names = BTreeSet::new();
        for (name, _) in operations {
            if !names.insert(name.clone()) {
                return Err(Error::DuplicateConfig(name.clone()));
            }
        }
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let before = self.describe_configs(resource).await?;
        self.alter_configs(resource, operations, validate_only).await?;
        if validate_only {
            return Ok(Vec::new());
        }
        let after = self.describe_configs(resource).await?;
        let find = |configs: &[Config], name: &str| configs.iter().find(|config| config.name == name).cloned();
        let change = |name: String| ConfigChange { before: find(&before, &name), after: find(&after, &name), name };
        Ok(names.into_iter().map(change).collect())
    }

    /// The names of the resources of one type that exist or have configs.
    pub async fn list_config_resources(&self, resource_type: ResourceType) -> Result<BTreeSet<String>> {
        Ok(match resource_type {
            ResourceType::Topic => self.list_topics().await?.into_iter().map(|topic| topic.name).collect(),
            ResourceType::Broker | ResourceType::BrokerLogger => {
                self.metadata(Topics::None).await?.brokers.iter().map(|broker| broker.node_id.0.to_string()).collect()
            }
            ResourceType::ClientMetrics => self.resources_with_configs(resource_type).await?,
            ResourceType::Group => {
                let groups = self.list_groups().await?;
                let mut names = self.resources_with_configs(resource_type).await?;
                names.extend(groups.into_iter().map(|listing| listing.group).filter(|name| !name.is_empty()));
                names
            }
        })
    }

    pub(crate) async fn resources_with_configs(&self, resource_type: ResourceType) -> Result<BTreeSet<String>> {
        let request = ListConfigResourcesRequest::default().with_resource_types(vec![resource_type.code()]);
        self.retrying(|| async {
            let response = self.cluster.call_any(LIST_VERSIONS, &request).await?;
            Rejection::check(response.error_code, None)?;
            Ok(response.config_resources.iter().map(|resource| resource.resource_name.to_string()).collect())
        })
        .await
    }

    /// The broker that serves the configs of `resource`, and the resource's name in a request.
    async fn route_configs(&self, resource: &Resource) -> Result<(BrokerClient, StrBytes)> {
        let (broker, name) = match resource {
            Resource::Broker(id) => self.route_broker_configs(*id).await?,
            Resource::Loggers(id) => self.route_broker_configs(Some(*id)).await?,
            Resource::Cluster => (self.cluster.any().await?, String::new()),
            Resource::Topic(name) | Resource::Group(name) | Resource::ClientMetrics(name) => {
                (self.cluster.any().await?, name.clone())
            }
        };
        Ok((broker, StrBytes::from_string(name)))
    }

    /// Each broker serves only its own configs. Without an `id`, the first broker in the metadata is chosen.
    async fn route_broker_configs(&self, id: Option<i32>) -> Result<(BrokerClient, String)> {
        let metadata = self.cluster.metadata(Topics::None).await?;
        let first = metadata.brokers.first().map(|broker| broker.node_id.0);
        let id = id.or(first).ok_or(Error::InvalidResponse(ApiKey::Metadata))?;
        let broker = if metadata.brokers.len() == 1 && first == Some(id) {
            // The only broker is the one that responded, whatever address it advertises.
            self.cluster.any().await?
        } else {
            self.cluster.broker(BrokerId(id)).await?.ok_or_else(|| Error::unknown_broker(id, &metadata))?
        };
        Ok((broker, id.to_string()))
    }
}

fn describe_request(resource_type: ResourceType, name: StrBytes) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default().with_resource_type(resource_type.code()).with_resource_name(name);
    DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true)
}

fn read_configs(response: &DescribeConfigsResponse) -> Result<Vec<Config>> {
    let result = response.results.first().ok_or(Error::InvalidResponse(ApiKey::DescribeConfigs))?;
    Rejection::check(result.error_code, result.error_message.as_ref())?;
    let mut configs: Vec<Config> = result.configs.iter().map(Config::read).collect();
    configs.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(configs)
}

/// An operation as a request carries it. Source of the codes: Kafka `AlterConfigOp.OpType`.
fn alterable_config((name, operation): &(String, Operation)) -> AlterableConfig {
    let (code, value) = match operation.clone() {
        Operation::Set(value) => (0, Some(value)),
        Operation::Delete => (1, None),
        Operation::Append(value) => (2, Some(value)),
        Operation::Subtract(value) => (3, Some(value)),
    };
    AlterableConfig::default()
        .with_name(StrBytes::from_string(name.clone()))
        .with_config_operation(code)
        .with_value(value.map(StrBytes::from_string))
}
