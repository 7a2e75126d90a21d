//! Creates `__consumer_offsets`, `__transaction_state`, `__queue_state` and `__schemas` when they are first needed.

use std::time::Duration;

use ottla_base::{CollectMap as _, TopicName};
use ottla_metadata::{CreateTopics, Error, Image, NewTopic, REGISTRY_TOPIC, internal_replication_factor};
use ottla_settings::BrokerSettings;

use crate::error::Failure;
use crate::topics::creation::TopicCreator;
use crate::topics::internal::{QUEUE_STATE, TRANSACTION_STATE};

/// The longest time that the response waits for the topic, which is well below clients' request timeouts.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The largest write to `__queue_state`, which is one batch: a tombstone for each of a million scattered records, when
/// a queue is purged.
const QUEUE_WRITE_BYTES_MAX: usize = 100 << 20;

/// The largest write to `__schemas`, which is one batch: the deletion of a subject with all its versions.
const REGISTRY_WRITE_BYTES_MAX: usize = 16 << 20;

/// The size of a segment of `__schemas`.
const REGISTRY_SEGMENT_BYTES: usize = 100 << 20;

/// Creates the topic of coordinators that has `name`, unless it exists, and waits up to [`WAIT_MAX`] until this broker
/// has applied it.
pub async fn create_topic(creator: &TopicCreator, settings: &BrokerSettings, name: &str) -> Result<(), Failure> {
    let image = creator.cluster().image();
    if image.topics.by_name(name).is_some() {
        return Ok(());
    }
    let request = CreateTopics { topics: vec![new_topic(settings, &image, name)], validate_only: false };
    drop(image);
    match creator.create(request, WAIT_MAX).await?.pop() {
        // Another request has created the topic meanwhile.
        Some(Ok(_) | Err(Error::TopicExists { .. })) | None => Ok(()),
        Some(Err(error @ Error::Restoring)) => Err(error.into()),
        Some(Err(error)) => {
            tracing::error!(
                code = "internal-topic-creation-failed",
                topic = name,
                %error,
                "failed to create internal topic; clients cannot find a coordinator"
            );
            Err(error.into())
        }
    }
}

/// The topic is compacted, so that retention never deletes from it. It has at least the replicas that the settings ask
/// for, or one on each broker if there are fewer brokers; Kafka would wait for more brokers instead.
pub fn new_topic(settings: &BrokerSettings, image: &Image, name: &str) -> NewTopic {
    let groups = &settings.groups;
    let transactions = &settings.transactions;
    let shares = &settings.share_groups;
    let factor = |replicas| internal_replication_factor(image, replicas);
    // The topics in which a lost record would break a promise.
    let strict = |partitions, replicas: i32, min_isr: i32, segment_bytes: String| {
        let replicas = i16::try_from(replicas).unwrap_or(i16::MAX);
        let mut configs = vec![
            ("compression.type", "uncompressed".to_owned()),
            ("segment.bytes", segment_bytes),
            ("unclean.leader.election.enable", "false".to_owned()),
        ];
        // In two cases the cluster's own minimum applies. Kafka's sample files have 1 for both settings, but a cluster
        // keeps more replicas. And with too few brokers, this minimum could need every replica, so that no broker could
        // restart.
        if (replicas > 1 || min_isr > 1) && factor(replicas) >= replicas {
            configs.push(("min.insync.replicas", min_isr.to_string()));
        }
        (partitions, replicas, configs)
    };
    let (partitions, replicas, configs) = if name == TRANSACTION_STATE {
        strict(
            transactions.transaction_state_log_num_partitions,
            transactions.transaction_state_log_replication_factor,
            transactions.transaction_state_log_min_isr,
            transactions.transaction_state_log_segment_bytes.to_string(),
        )
    } else if name == QUEUE_STATE {
        let (partitions, replicas, mut configs) = strict(
            shares.share_coordinator_state_topic_num_partitions,
            shares.share_coordinator_state_topic_replication_factor,
            shares.share_coordinator_state_topic_min_isr,
            shares.share_coordinator_state_topic_segment_bytes.to_string(),
        );
        configs.push(("max.message.bytes", QUEUE_WRITE_BYTES_MAX.to_string()));
        (partitions, replicas, configs)
    } else if name == REGISTRY_TOPIC {
        let (partitions, replicas, mut configs) = strict(1, 3, 2, REGISTRY_SEGMENT_BYTES.to_string());
        configs.push(("max.message.bytes", REGISTRY_WRITE_BYTES_MAX.to_string()));
        // With the cluster's `log.write.caching`, a power failure could lose an id that clients and records still have.
        configs.push(("write.caching", "false".to_owned()));
        (partitions, replicas, configs)
    } else {
        let configs = vec![
            ("compression.type", "producer".to_owned()),
            ("segment.bytes", groups.offsets_topic_segment_bytes.to_string()),
        ];
        let replicas = i16::try_from(groups.offsets_topic_replication_factor).unwrap_or(i16::MAX);
        (groups.offsets_topic_num_partitions, replicas, configs)
    };
    let configs = configs.into_iter().chain([("cleanup.policy", "compact".to_owned())]);
    NewTopic {
        name: TopicName::new(name).expect("the name is one that a topic can have"),
        partitions,
        replication_factor: factor(replicas),
        assignments: Vec::new(),
        configs: configs.map(|(name, value)| (name.to_owned(), value)).collect_map(),
    }
}
