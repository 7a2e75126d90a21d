//! Creates topics that clients request metadata about (`auto.create.topics.enable`).
//!
//! Kafka answers such a request with UNKNOWN_TOPIC_OR_PARTITION while it creates the topic, and the client asks again.
//! Here the response waits until the topic exists, so that a client's first record is not delayed by the client's retry
//! backoff. That holds up the client's other requests, so while creations time out, as without a quorum, the response
//! comes at once here too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_base::{CollectMap as _, TopicName};
use ottla_metadata::{CreateTopics, Error, Image, NewTopic};
use ottla_net::{TaskScope, timer};
use ottla_protocol::ErrorCode;
use tokio::sync::Semaphore;

use crate::error::Failure;
use crate::topics::creation::TopicCreator;
use crate::topics::internal::{CLUSTER_METADATA, is_internal};

/// The longest time that the response waits for the topics, which is well below clients' request timeouts.
const WAIT_MAX: Duration = Duration::from_secs(5);

const QUEUE_CONFIGS: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("queue.headers", "true"), ("retention.until.finished", "true")];

/// The state of a broker's automatic creations.
#[derive(Debug)]
pub(crate) struct AutoCreation {
    /// True if the last attempt has taken all of [`WAIT_MAX`].
    is_stalled: AtomicBool,
    /// The permit for the one attempt that runs without a waiting request.
    background: Arc<Semaphore>,
    scope: TaskScope,
}

impl AutoCreation {
    /// Attempts without a waiting request are tasks of `scope`.
    pub(crate) fn new(scope: TaskScope) -> AutoCreation {
        AutoCreation { is_stalled: AtomicBool::new(false), background: Arc::new(Semaphore::new(1)), scope }
    }
}

/// Returns true if a Metadata request may create the topic. Internal topics are created with their own settings by the
/// component that writes them, or not at all.
pub fn is_creatable(name: &TopicName) -> bool {
    !is_internal(name.as_str()) && name.as_str() != CLUSTER_METADATA
}

/// Creates the topics `names` with the broker's defaults, and waits until the brokers serve them, up to [`WAIT_MAX`].
/// Returns the topics whose creation was rejected, with the error. After an attempt that has timed out it does not
/// wait, and the client asks again.
pub async fn create(creator: &Arc<TopicCreator>, names: Vec<TopicName>) -> BTreeMap<TopicName, ErrorCode> {
    let AutoCreation { is_stalled, background, scope } = &creator.auto_creation;
    if !is_stalled.load(Ordering::Relaxed) {
        return attempt(creator, names).await;
    }
    if let Ok(permit) = background.clone().try_acquire_owned() {
        let creator = creator.clone();
        let stopping = scope.stopping();
        scope.spawn(async move {
            let _permit = permit;
            tokio::select! {
                biased;
                () = stopping => (),
                _ = attempt(&creator, names) => (),
            }
        });
    }
    BTreeMap::new()
}

async fn attempt(creator: &TopicCreator, names: Vec<TopicName>) -> BTreeMap<TopicName, ErrorCode> {
    let image = creator.cluster().image();
    let new_topic = |name: &TopicName| NewTopic {
        name: name.clone(),
        partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: configs_of(&image, name),
    };
    let request = CreateTopics { topics: names.iter().map(new_topic).collect(), validate_only: false };
    let began_at = timer::now();
    let created = creator.create(request, WAIT_MAX).await;
    creator.auto_creation.is_stalled.store(began_at.elapsed() >= WAIT_MAX, Ordering::Relaxed);
    match created {
        Ok(results) => {
            names.into_iter().zip(results).filter_map(|(name, result)| Some((name, rejection(result)?))).collect_map()
        }
        Err(failure) if failure.code == ErrorCode::KafkaStorageError => {
            names.into_iter().map(|name| (name, failure.code)).collect_map()
        }
        Err(failure) => {
            tracing::warn!(code = "auto-create-failed", error = %failure.code, "failed to auto-create topics");
            BTreeMap::new()
        }
    }
}

/// Empty, unless a group from `ottla queue create` has outlived the topic of its name. Its workers go on as before, so the new
/// topic must keep unfinished jobs too.
fn configs_of(image: &Image, name: &TopicName) -> BTreeMap<String, String> {
    let strictness = image.group_configs.get(name.as_str()).and_then(|group| group.get("share.delivery.strict"));
    if strictness.is_none_or(|value| value != "true") {
        return BTreeMap::new();
    }
    QUEUE_CONFIGS.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect_map()
}

fn rejection<T>(result: Result<T, Error>) -> Option<ErrorCode> {
    match result {
        // Another request has created the topic meanwhile.
        Ok(_) | Err(Error::TopicExists { .. }) => None,
        Err(error) => Some(Failure::from(error).code),
    }
}
