//! Creates `__consumer_offsets` when the first group looks for its coordinator.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_base::TopicName;
use ottla_metadata::{CreateTopics, Error, NewTopic, internal_replication_factor};

use crate::Broker;
use crate::error::Failure;
use crate::internal_topics::CONSUMER_OFFSETS;
use crate::topic_creation::create_topics;

/// The longest time that the response waits for the topic, which is well below clients' request timeouts.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Creates the topic if it does not exist, and waits up to [`WAIT_MAX`] until this broker has applied it. The topic is compacted, so that
/// retention never deletes from it. It has at least `offsets.topic.replication.factor` replicas, or one on each broker if there are fewer
/// brokers; Kafka would wait for more brokers instead.
pub(crate) async fn create_offsets_topic(broker: &Broker) -> Result<(), Failure> {
    let settings = &broker.settings().groups;
    let configured = i16::try_from(settings.offsets_topic_replication_factor).unwrap_or(i16::MAX);
    let configs = [
        ("cleanup.policy", "compact".to_owned()),
        ("compression.type", "producer".to_owned()),
        ("segment.bytes", settings.offsets_topic_segment_bytes.to_string()),
    ];
    let topic = NewTopic {
        name: TopicName::new(CONSUMER_OFFSETS).expect("the name is one that a topic can have"),
        partitions: settings.offsets_topic_num_partitions,
        replication_factor: internal_replication_factor(&broker.image(), configured),
        assignments: Vec::new(),
        configs: BTreeMap::from(configs.map(|(name, value)| (name.to_owned(), value))),
    };
    let request = CreateTopics { topics: vec![topic], validate_only: false };
    match create_topics(broker, request, WAIT_MAX).await?.pop() {
        // Another request has created the topic meanwhile.
        Some(Ok(_) | Err(Error::TopicExists { .. })) | None => Ok(()),
        Some(Err(error)) => {
            tracing::error!(%error, "{CONSUMER_OFFSETS} cannot be created: groups find no coordinator");
            Err(error.into())
        }
    }
}
