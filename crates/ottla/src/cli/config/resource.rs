//! [`Resource`]: something that has settings, and the requests that read and alter them.

use std::ops::RangeInclusive;

use anyhow::{Context, bail};
use ottla_client::{BrokerClient, Topics};
use ottla_protocol::ResourceType;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::{BrokerId, DescribeConfigsRequest, IncrementalAlterConfigsRequest, StrBytes};
use ottla_settings::{Layers, Operation, Owner};

use crate::cli::connect::Session;
use crate::cli::output::note;
use crate::cli::refusal::Refusal;

/// Begins with the first version whose response has the source of each value.
const DESCRIBE_VERSIONS: RangeInclusive<i16> = 1..=4;

const ALTER_VERSIONS: RangeInclusive<i16> = 0..=1;

/// Something that has settings.
#[derive(Debug)]
pub(in crate::cli) enum Resource {
    /// The topic of this name.
    Topic(String),
    /// The broker with this id; without an id, the first that the cluster names.
    Broker(Option<i32>),
    /// All brokers.
    Cluster,
    /// The loggers of the broker with this id.
    Loggers(i32),
    /// The group with this id.
    Group(String),
    /// The subscription to clients' metrics of this name.
    ClientMetrics(String),
}

impl Resource {
    /// All settings with their synonyms, sorted by name.
    pub(in crate::cli) async fn describe(
        &self,
        session: &Session,
    ) -> anyhow::Result<Vec<DescribeConfigsResourceResult>> {
        let describe = async || {
            let (broker, name) = self.locate(session).await?;
            let resource = DescribeConfigsResource::default()
                .with_resource_type(self.resource_type().code())
                .with_resource_name(name);
            let request = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);
            let mut result =
                broker.call(DESCRIBE_VERSIONS, &request).await?.results.pop().context("the broker tells nothing")?;
            Refusal::check(result.error_code, result.error_message.as_ref())?;
            result.configs.sort_by(|one, other| one.name.cmp(&other.name));
            Ok(result.configs)
        };
        session.retrying(describe).await
    }

    /// Applies all `operations` to the settings that they name, or none. Each has the same effect twice, so a request can be repeated.
    pub(in crate::cli) async fn alter(
        &self,
        session: &Session,
        operations: &[(String, Operation)],
        validate_only: bool,
    ) -> anyhow::Result<()> {
        let alter = async || {
            let (broker, name) = self.locate(session).await?;
            let resource = AlterConfigsResource::default()
                .with_resource_type(self.resource_type().code())
                .with_resource_name(name)
                .with_configs(operations.iter().map(config).collect());
            let request = IncrementalAlterConfigsRequest::default()
                .with_resources(vec![resource])
                .with_validate_only(validate_only);
            let result =
                broker.call(ALTER_VERSIONS, &request).await?.responses.pop().context("the broker tells nothing")?;
            Ok(Refusal::check(result.error_code, result.error_message.as_ref())?)
        };
        session.retrying(alter).await?;
        self.note_without_effect(operations);
        Ok(())
    }

    /// Names the settings that a node accepts and ignores. Its response has no place for that.
    fn note_without_effect(&self, operations: &[(String, Operation)]) {
        let owner = match self {
            Resource::Topic(_) => Owner::Topic,
            Resource::Broker(_) | Resource::Cluster => Owner::Broker,
            Resource::Group(_) => Owner::Group,
            Resource::ClientMetrics(_) | Resource::Loggers(_) => return,
        };
        let layers = Layers::default();
        for (name, operation) in operations {
            if let Operation::Set(text) | Operation::Append(text) | Operation::Subtract(text) = operation
                && let Some(why) = owner.without_effect(&layers, name, text)
            {
                note(format_args!("{name} has no effect in Ottla: {why}"));
            }
        }
    }

    fn resource_type(&self) -> ResourceType {
        match self {
            Resource::Topic(_) => ResourceType::Topic,
            Resource::Broker(_) | Resource::Cluster => ResourceType::Broker,
            Resource::Loggers(_) => ResourceType::BrokerLogger,
            Resource::Group(_) => ResourceType::Group,
            Resource::ClientMetrics(_) => ResourceType::ClientMetrics,
        }
    }

    /// The broker to ask, and the resource's name in a request.
    async fn locate(&self, session: &Session) -> anyhow::Result<(BrokerClient, StrBytes)> {
        let itself = async |id| find_broker(session, id).await.map(|(id, broker)| (broker, id.to_string()));
        let (broker, name) = match self {
            Resource::Broker(id) => itself(*id).await?,
            Resource::Loggers(id) => itself(Some(*id)).await?,
            Resource::Cluster => (session.cluster.any().await?, String::new()),
            Resource::Topic(name) | Resource::Group(name) | Resource::ClientMetrics(name) => {
                (session.cluster.any().await?, name.clone())
            }
        };
        Ok((broker, StrBytes::from_string(name)))
    }
}

/// Finds the broker with this id, or without an id the first that the cluster names. Each broker returns only its own settings.
async fn find_broker(session: &Session, id: Option<i32>) -> anyhow::Result<(i32, BrokerClient)> {
    let metadata = session.cluster.metadata(Topics::None).await?;
    let known = metadata.brokers.iter().map(|broker| broker.node_id.0);
    let id = id.or_else(|| known.clone().next()).context("the cluster tells of no broker")?;
    if known.clone().eq([id]) {
        // This is the only broker, so it is the one that responds, whatever address it advertises.
        return Ok((id, session.cluster.any().await?));
    }
    match session.cluster.broker(BrokerId(id)).await? {
        Some(broker) => Ok((id, broker)),
        None => {
            let known: Vec<String> = known.map(|id| id.to_string()).collect();
            bail!("there is no broker {id}: there is {}", known.join(", "))
        }
    }
}

/// An operation as a request carries it. Source of the codes: Kafka `AlterConfigOp.OpType`.
fn config((name, operation): &(String, Operation)) -> AlterableConfig {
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
