//! CreateTopics (key 19): creates topics, or only validates that.
//!
//! Versions 2 to 7. 4 takes -1 for the broker's defaults (KIP-464), 5 is flexible and returns the topic's configs, partitions and
//! replication factor (KIP-525), 7 its id (KIP-516).
//!
//! The active controller decides. The response comes when the brokers serve the topics, so that the client's next request finds them.
//! Results are in the order of the request, one for each name.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerId, CollectMap as _, PartitionIndex, TopicName};
use ottla_broker::error::Failure;
use ottla_broker::topics::internal::CLUSTER_METADATA;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, CreateTopics, CreatedTopic, Error, Image, NewTopic, REGISTRY_TOPIC};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_topics_request::CreatableTopic;
use ottla_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use ottla_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use ottla_security::acl::{Resource, Rights};
use ottla_settings::{Layers, TopicSettings, describe_topic};

use crate::api::access::Access;
use crate::api::common::by_topic::{TopicChange, outcomes, read_by_name, valid_changes};
use crate::api::common::mutations::Mutations;
use crate::api::configs::describe_configs::source_code;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The first version that knows THROTTLING_QUOTA_EXCEEDED (KIP-599).
const QUOTA_ERROR_FROM: i16 = 6;

impl Handler for CreateTopicsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: CreateTopicsRequest) -> Outcome<CreateTopicsResponse> {
    let version = call.version;
    let image = broker.image();
    let new_topic = |topic| new_topic(&broker.config.layers(), &image, &call.rights, topic);
    let mut changes = read_by_name(&request.topics, |topic| topic.name.as_str(), new_topic);
    let mut mutations = Mutations::new(&broker.quotas, &call, QUOTA_ERROR_FROM);
    if !request.validate_only {
        mutations.charge(&mut changes, |topic| partitions(broker, topic));
    }
    let topics = valid_changes(&changes);
    if topics.is_empty() {
        mutations.settle::<()>(&[]);
        return Outcome::Done(response(version, &broker.config.layers(), &call.rights, changes, Ok(Vec::new())));
    }
    let (broker, rights) = (broker.clone(), call.rights);
    let (timeout, validate_only, memory) = (wire::millis(request.timeout_ms), request.validate_only, call.memory);
    Outcome::later(async move {
        // The changes were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        let decided = broker.topic_creator.create(CreateTopics { topics, validate_only }, timeout).await;
        mutations.settle(decided.as_deref().unwrap_or_default());
        response(version, &broker.config.layers(), &rights, changes, decided)
    })
}

fn partitions(broker: &Broker, topic: &NewTopic) -> usize {
    match topic.assignments.len() {
        0 => usize::try_from(topic.partitions).unwrap_or_else(|_| broker.config.default_partitions()),
        assigned => assigned,
    }
}

/// Checks the name and the configs, which the controller does not. The checks are in Kafka's order, so that a request with two mistakes
/// gets the same error.
pub(crate) fn new_topic(
    layers: &Layers,
    image: &Image,
    rights: &Rights,
    topic: &CreatableTopic,
) -> Result<NewTopic, Failure> {
    let name = topic.name.as_str();
    if name == CLUSTER_METADATA {
        let message = format!("Creation of internal topic {CLUSTER_METADATA} is prohibited.");
        return Err(Failure::new(ErrorCode::InvalidRequest, message));
    }
    rights
        .check_topic_or_cluster(AclOperation::Create, name)
        .map_err(|code| Failure::new(code, "Authorization failed."))?;
    let name = TopicName::new(name).map_err(|invalid| Failure::invalid_topic_name(name, &invalid))?;
    if image.topics.by_name(name.as_str()).is_some() {
        return Err(Error::TopicExists { name }.into());
    }
    if name.as_str() == REGISTRY_TOPIC {
        let message =
            format!("Creation of internal topic {REGISTRY_TOPIC} is prohibited: the schema registry creates it.");
        return Err(Failure::new(ErrorCode::InvalidRequest, message));
    }
    let configs = configs(topic)?;
    TopicSettings::resolve(layers, &configs)?;
    let assignments = topic.assignments.iter().map(|assignment| {
        let replicas = assignment.broker_ids.iter().map(|id| BrokerId(id.0)).collect();
        (PartitionIndex(assignment.partition_index), replicas)
    });
    Ok(NewTopic {
        name,
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments.collect(),
        configs,
    })
}

fn configs(topic: &CreatableTopic) -> Result<BTreeMap<String, String>, Failure> {
    let nulls: Vec<_> = topic.configs.iter().filter(|config| config.value.is_none()).map(|c| c.name.as_str()).collect();
    if !nulls.is_empty() {
        let message = format!("Null value not supported for topic configs: {}", nulls.join(","));
        return Err(Failure::new(ErrorCode::InvalidConfig, message));
    }
    let pairs =
        topic.configs.iter().filter_map(|config| Some((config.name.to_string(), config.value.as_ref()?.to_string())));
    Ok(pairs.collect_map())
}

fn response(
    version: i16,
    layers: &Layers,
    rights: &Rights,
    changes: Vec<TopicChange<String, NewTopic>>,
    decided: Result<Vec<Result<CreatedTopic, Error>>, Failure>,
) -> CreateTopicsResponse {
    let topics = outcomes(changes, decided).map(|(name, outcome)| result(version, layers, rights, &name, outcome));
    CreateTopicsResponse::default().with_topics(topics.collect())
}

fn result(
    version: i16,
    layers: &Layers,
    rights: &Rights,
    name: &str,
    created: Result<(NewTopic, CreatedTopic), Failure>,
) -> CreatableTopicResult {
    let result = CreatableTopicResult::default().with_name(wire::topic_name(name));
    match created {
        Ok((topic, created)) => {
            for warning in TopicSettings::warnings(layers, &topic.configs) {
                tracing::warn!(code = "config-warning", topic = name, "{warning}");
            }
            let result = result.with_error_message(None).with_topic_id(wire::topic_id(created.topic_id));
            if !rights.allows(AclOperation::DescribeConfigs, Resource::topic(name)) {
                return result.with_topic_config_error_code(ErrorCode::TopicAuthorizationFailed.code());
            }
            result
                .with_num_partitions(created.partitions)
                .with_replication_factor(created.replication_factor)
                .with_configs(Some(if version >= 5 { described(layers, &topic) } else { Vec::new() }))
        }
        Err(failure) => result.with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text)),
    }
}

fn described(layers: &Layers, topic: &NewTopic) -> Vec<CreatableTopicConfigs> {
    let entries = describe_topic(layers, &topic.configs).expect("the configs were resolved before");
    let config = |entry: ottla_settings::ConfigEntry| {
        CreatableTopicConfigs::default()
            .with_name(wire::text(entry.name))
            .with_value(entry.value.map(wire::text))
            .with_read_only(entry.is_read_only)
            .with_config_source(source_code(entry.source))
            .with_is_sensitive(entry.is_sensitive)
    };
    entries.into_iter().map(config).collect()
}

#[cfg(test)]
mod tests;
