//! DescribeConfigs (key 32): the settings of topics, brokers, loggers, groups and subscriptions, with their sources.
//!
//! Versions 1 to 4. 1 has synonyms on demand and sources (KIP-226), 3 types, and documentation on demand (KIP-569), 4 is flexible. The
//! response has only the requested keys; null or an empty list requests all. A repeated resource is described once, while Kafka describes
//! it each time.
//!
//! A broker describes only itself. The broker with the empty name stands for the settings that are set dynamically on all brokers.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{BrokerId, TopicName};
use ottla_broker::configs::{authorize, describe_loggers, invalid};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, ConfigResource, Defaults, Image, effective_min_isr};
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use ottla_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use ottla_protocol::{ResourceType, tags};
use ottla_security::acl::Rights;
use ottla_settings::{
    ConfigEntry, ConfigSynonym, Kind, Layers, Source, describe_broker, describe_cluster, describe_group,
    describe_subscription, describe_topic,
};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The most groups and subscriptions in a request. Any name has settings there, so that a small request could cause a huge response.
const FREE_NAMES_MAX: usize = 2000;

impl Handler for DescribeConfigsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

/// The optional fields of a setting in the response.
#[derive(Clone, Copy)]
struct Detail {
    synonyms: bool,
    types: bool,
    documentation: bool,
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DescribeConfigsRequest) -> Outcome<DescribeConfigsResponse> {
    let detail = Detail {
        synonyms: request.include_synonyms,
        types: call.version >= 3,
        documentation: call.version >= 3 && request.include_documentation,
    };
    let mut free_names = 0;
    let resources = distinct(request.resources).into_iter().map(|resource| {
        let has_free_name =
            matches!(ResourceType::of(resource.resource_type), Some(ResourceType::Group | ResourceType::ClientMetrics));
        free_names += usize::from(has_free_name);
        let described = match has_free_name && free_names > FREE_NAMES_MAX {
            true => invalid(format!("At most {FREE_NAMES_MAX} groups in a request")),
            false => describe(broker, &call.rights, &resource),
        };
        with_mirror_fields(broker, result(resource, described, detail))
    });
    Outcome::Done(DescribeConfigsResponse::default().with_results(resources.collect()))
}

/// The resources without repetitions. Otherwise a small request that repeats one resource could cause a response of gigabytes.
fn distinct(resources: Vec<DescribeConfigsResource>) -> Vec<DescribeConfigsResource> {
    wire::distinct_by(resources, |resource| (resource.resource_type, resource.resource_name.clone()))
}

fn describe(broker: &Broker, rights: &Rights, resource: &DescribeConfigsResource) -> Result<Vec<ConfigEntry>, Failure> {
    let (image, layers) = (broker.image(), broker.config.layers());
    let Some(resource_type) = ResourceType::of(resource.resource_type) else {
        return invalid("Unsupported resource type: UNKNOWN");
    };
    authorize(rights, AclOperation::DescribeConfigs, resource.resource_type, &resource.resource_name)?;
    match (resource_type, resource.resource_name.as_str()) {
        (ResourceType::Topic, name) => of_topic(&image, &layers, name),
        (ResourceType::Broker, "") => Ok(describe_cluster(&layers)),
        (ResourceType::Broker, name) => {
            check_broker_name(broker.broker_id(), name)?;
            Ok(describe_broker(&layers)?)
        }
        (ResourceType::BrokerLogger, "") => invalid("Broker id must not be empty"),
        (ResourceType::BrokerLogger, name) if name.parse() == Ok(broker.broker_id().0) => {
            Ok(describe_loggers(broker.config.loggers()))
        }
        (ResourceType::BrokerLogger, name) => {
            invalid(format!("Unexpected broker id, expected {} but received {name}", broker.broker_id()))
        }
        (ResourceType::ClientMetrics, "") => invalid("Client metrics subscription name must not be empty"),
        (ResourceType::ClientMetrics, name) => {
            Ok(describe_subscription(&layers, &image.configs(&ConfigResource::ClientMetrics(name.to_owned())))?)
        }
        (ResourceType::Group, "") => invalid("Group name must not be empty"),
        (ResourceType::Group, name) => {
            Ok(describe_group(&layers, &image.configs(&ConfigResource::Group(name.to_owned())))?)
        }
    }
}

fn of_topic(image: &Image, layers: &Layers, name: &str) -> Result<Vec<ConfigEntry>, Failure> {
    TopicName::new(name).map_err(|invalid| Failure::invalid_topic_name(name, &invalid))?;
    let topic = image.topics.by_name(name).ok_or_else(Failure::unknown_topic)?;
    let mut entries = describe_topic(layers, &topic.configs)?;
    // The default of this setting follows the number of replicas.
    let unset = entries.iter_mut().find(|entry| entry.name == "min.insync.replicas" && entry.source == Source::Default);
    if let Some((entry, partition)) = unset.zip(topic.partitions.first()) {
        entry.value = Some(effective_min_isr(image, &Defaults::default(), topic, partition).to_string());
        entry.synonyms.iter_mut().for_each(|synonym| synonym.value.clone_from(&entry.value));
    }
    Ok(entries)
}

/// Checks that `name` is this broker's id. Source: Kafka `ConfigHelper.describeConfigs`.
fn check_broker_name(own_id: BrokerId, name: &str) -> Result<(), Failure> {
    match name.parse::<i32>() {
        Ok(id) if id == own_id.0 => Ok(()),
        Ok(_) => invalid(format!("Unexpected broker id, expected {own_id} or empty string, but received {name}")),
        Err(_) => invalid(format!("Broker id must be an integer, but it is: {name}")),
    }
}

fn result(
    resource: DescribeConfigsResource,
    described: Result<Vec<ConfigEntry>, Failure>,
    detail: Detail,
) -> DescribeConfigsResult {
    let keys = resource.configuration_keys.unwrap_or_default();
    let keys: BTreeSet<_> = keys.iter().map(|key| key.as_str()).collect();
    let is_requested = |entry: &ConfigEntry| keys.is_empty() || keys.contains(entry.name.as_str());
    let result = DescribeConfigsResult::default()
        .with_resource_type(resource.resource_type)
        .with_resource_name(resource.resource_name);
    match described {
        Ok(entries) => {
            let requested = entries.into_iter().filter(is_requested);
            result.with_configs(requested.map(|entry| config(entry, detail)).collect())
        }
        Err(failure) => result.with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text)),
    }
}

/// Adds what a mirror of this cluster must keep: a pause of deletion.
fn with_mirror_fields(broker: &Broker, mut result: DescribeConfigsResult) -> DescribeConfigsResult {
    if result.error_code != 0 || result.resource_type != ResourceType::Topic.code() {
        return result;
    }
    if broker.image().is_deletion_paused() {
        result.unknown_tagged_fields.insert(tags::DELETION_PAUSED, Bytes::new());
    }
    result
}

fn config(entry: ConfigEntry, detail: Detail) -> DescribeConfigsResourceResult {
    let synonyms = if detail.synonyms { entry.synonyms } else { Vec::new() };
    DescribeConfigsResourceResult::default()
        .with_name(wire::text(entry.name))
        .with_value(entry.value.map(wire::text))
        .with_read_only(entry.is_read_only)
        .with_config_source(source_code(entry.source))
        .with_is_sensitive(entry.is_sensitive)
        .with_synonyms(synonyms.into_iter().map(synonym).collect())
        .with_config_type(entry.kind.filter(|_| detail.types).map_or(0, type_code))
        .with_documentation(detail.documentation.then(|| wire::text(entry.documentation)))
}

fn synonym(synonym: ConfigSynonym) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym::default()
        .with_name(wire::text(synonym.name))
        .with_value(synonym.value.map(wire::text))
        .with_source(source_code(synonym.source))
}

/// The code of a setting's source. Source: Kafka `DescribeConfigsResponse.ConfigSource`.
pub(crate) fn source_code(source: Source) -> i8 {
    match source {
        Source::Topic => 1,
        Source::DynamicBroker => 2,
        Source::DynamicCluster => 3,
        Source::Static => 4,
        Source::Default => 5,
        Source::Logger => 6,
        Source::Subscription => 7,
        Source::Group => 8,
    }
}

/// The code of a setting's type. Source: Kafka `DescribeConfigsResponse.ConfigType`.
fn type_code(kind: Kind) -> i8 {
    match kind {
        Kind::Boolean => 1,
        Kind::String => 2,
        Kind::Int => 3,
        Kind::Short => 4,
        Kind::Long => 5,
        Kind::Double => 6,
        Kind::List => 7,
        Kind::Class => 8,
        Kind::Password => 9,
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::{ApiKey, Response};

    use super::*;
    use crate::api::table::served_versions;

    fn describe_own(keys: &[&'static str], version: i16, on_demand: bool) -> DescribeConfigsResult {
        let keys = (!keys.is_empty()).then(|| keys.iter().map(wire::text).collect());
        let resource = DescribeConfigsResource::default().with_resource_type(4).with_configuration_keys(keys);
        let described = describe_broker(&Layers::default()).map_err(Failure::from);
        let detail = Detail { synonyms: on_demand, types: version >= 3, documentation: version >= 3 && on_demand };
        result(resource, described, detail)
    }

    #[test]
    fn only_the_requested_keys_are_returned() {
        let names: Vec<_> =
            describe_own(&["num.partitions", "nonsense"], 4, false).configs.into_iter().map(|c| c.name).collect();
        assert_eq!(names, [wire::text("num.partitions")]);
        assert!(describe_own(&[], 4, false).configs.len() > 50);
    }

    #[test]
    fn a_repeated_resource_is_described_once() {
        let resource = |resource_type, name: &str| {
            DescribeConfigsResource::default().with_resource_type(resource_type).with_resource_name(wire::text(name))
        };
        let resources = distinct(vec![resource(4, "1"), resource(2, "1"), resource(4, "1"), resource(4, "")]);
        let named: Vec<_> = resources.iter().map(|r| (r.resource_type, r.resource_name.as_str())).collect();
        assert_eq!(named, [(4, "1"), (2, "1"), (4, "")]);
    }

    #[test]
    fn synonyms_and_documentation_come_on_demand() {
        let brief = describe_own(&["num.partitions"], 4, false).configs.remove(0);
        assert!(brief.synonyms.is_empty() && brief.documentation.is_none());
        assert_eq!((brief.config_source, brief.config_type, brief.read_only), (5, 3, true));
        let full = describe_own(&["num.partitions"], 4, true).configs.remove(0);
        assert_eq!(full.synonyms.len(), 1);
        assert!(full.documentation.is_some_and(|text| !text.is_empty()));
    }

    #[test]
    fn every_version_can_encode_all_fields() {
        for version in served_versions(ApiKey::DescribeConfigs) {
            let response = DescribeConfigsResponse::default().with_results(vec![describe_own(&[], version, true)]);
            assert!(response.encode(version, 1).is_ok(), "version {version}");
        }
    }

    #[test]
    fn a_broker_describes_only_itself() {
        let message = |name| check_broker_name(BrokerId(1), name).err().and_then(|failure| failure.message);
        assert_eq!(message("1"), None);
        assert_eq!(message("2").unwrap(), "Unexpected broker id, expected 1 or empty string, but received 2");
        assert_eq!(message("x").unwrap(), "Broker id must be an integer, but it is: x");
    }
}
