//! Creates the changelog and repartition topics of a streams group, with the rights and the quota of the member whose heartbeat has found
//! them missing. Its response waits for that, so that it can carry the reason of a failure.

use std::time::Duration;

use ottla_broker::{Broker, wire};
use ottla_coordinator::InternalTopic;
use ottla_metadata::CreateTopics;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_security::acl::Rights;

use crate::api::common::by_topic::{outcomes, read_by_name, valid_changes};
use crate::api::common::mutations::Mutations;
use crate::api::topics::create_topics::new_topic;

/// The longest time that a heartbeat waits for the topics, which is well below a session.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The most failures that are named.
const NAMED_MAX: usize = 3;

/// Errors: the text to add to the member's status.
pub(super) async fn create(
    broker: &Broker,
    rights: &Rights,
    mut mutations: Mutations,
    missing: &[InternalTopic],
) -> Result<(), String> {
    let (image, requested) = (broker.image(), Vec::from_iter(missing.iter().map(creatable)));
    let read = |topic| new_topic(&broker.config.layers(), &image, rights, topic);
    let mut changes = read_by_name(&requested, |topic| topic.name.as_str(), read);
    mutations.charge(&mut changes, |topic| usize::try_from(topic.partitions).unwrap_or_default());

    let topics = valid_changes(&changes);
    let decided = match topics.is_empty() {
        true => Ok(Vec::new()),
        false => broker.topic_creator.create(CreateTopics { topics, validate_only: false }, WAIT_MAX).await,
    };
    mutations.settle(decided.as_deref().unwrap_or_default());

    let failures = outcomes(changes, decided).filter_map(|(name, outcome)| Some((name, outcome.err()?)));
    // The heartbeat of another member may have come first.
    let failures = failures.filter(|(_, failure)| failure.code != ErrorCode::TopicAlreadyExists);
    let named = Vec::from_iter(failures.take(NAMED_MAX).map(|(name, failure)| {
        format!("{name} ({})", failure.message.unwrap_or_else(|| failure.code.name().to_owned()))
    }));
    if named.is_empty() { Ok(()) } else { Err(format!("; Creation failed: {}.", named.join(", "))) }
}

fn creatable(topic: &InternalTopic) -> CreatableTopic {
    let configs = topic.configs.iter().map(|(name, value)| {
        CreatableTopicConfig::default().with_name(wire::text(name)).with_value(Some(wire::text(value)))
    });
    CreatableTopic::default()
        .with_name(wire::topic_name(&topic.name))
        .with_num_partitions(topic.partitions)
        .with_replication_factor(if topic.replication_factor == 0 { -1 } else { topic.replication_factor })
        .with_configs(configs.collect())
}
