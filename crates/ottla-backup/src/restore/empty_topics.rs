//! Removes the topics that waiting clients have made in a cluster that is to be restored, if none has ever had a record.
//!
//! ```text
//!   begin ► replicas reject appends ► every broker confirms that its replicas are empty ► the controller removes the topics
//! ```
//!
//! The restore in the metadata seals the replicas, so no restart or election lets a record in between the check and the removal. If one
//! has come before, the restore is cancelled.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_admin::text::first_few;
use ottla_base::{Offset, TopicName};
use ottla_broker::topics::internal::is_client_state;
use ottla_metadata::{AlterBackup, Image, Restore, RestoreScope, Topic};

use crate::context::Context;
use crate::error::{Error, Result};
use crate::messages::Step;
use crate::steps;

/// The outcome of [`remove`].
pub(super) enum Removal {
    /// No topic was in the way.
    Needless,
    Done,
    /// The restore has ended.
    Cancelled,
}

/// Returns a warning if a restore of `scope` would replace topics. Errors: one has records, or is also in the point, `saved`.
pub(super) async fn check(
    context: &Arc<Context>,
    image: &Image,
    scope: &RestoreScope,
    saved: &Image,
) -> Result<Option<String>> {
    let topics = image.topics_in_the_way(scope);
    let is_in_use = |topic: &&Arc<Topic>| topic.mirror.is_some() || saved.topics.by_id(topic.topic_id).is_some();
    let used = match topics.iter().copied().find(is_in_use) {
        Some(topic) => Some(topic.name.clone()),
        None => topic_with_records(context, image, scope).await?,
    };
    if let Some(name) = used {
        return Err(obstacle(image, &name));
    }
    if topics.is_empty() {
        return Ok(None);
    }

    let names = Vec::from_iter(topics.iter().map(|topic| &topic.name));
    Ok(Some(format!(
        "topics without records are removed first, with their settings, groups and schedules: {}",
        first_few(&names)
    )))
}

/// Checks once more, now that `restore` has begun. Errors: a record has come in since the plan.
pub(super) async fn check_sealed(context: &Arc<Context>, image: &Image, restore: &Restore) -> Result<()> {
    if image.backup.restored.contains(&restore.id) {
        return Ok(());
    }
    match topic_with_records(context, image, &restore.scope).await {
        // The coordinator may have finished the restore meanwhile.
        Ok(Some(name)) if !context.alter(AlterBackup::Read).await?.backup.restored.contains(&restore.id) => {
            Err(obstacle(image, &name))
        }
        // `remove` has the last word.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Removes the topics that are in the way of `restore`, or cancels it.
pub(super) async fn remove(context: &Arc<Context>, restore: &Restore) -> Result<Removal> {
    let image = context.image();
    if image.backup.restore.as_ref().is_none_or(|running| running.id != restore.id) {
        return Ok(Removal::Cancelled);
    }
    let topics = Vec::from_iter(image.topics_in_the_way(&restore.scope).iter().map(|topic| topic.topic_id));
    if topics.is_empty() {
        return Ok(Removal::Needless);
    }

    if let Some(topic) = topic_with_records(context, &image, &restore.scope).await? {
        tracing::warn!(code = "restore-cancelled", %topic, "cancelled the restore, because a topic has got records");
        context.alter(AlterBackup::CancelRestore(restore.id)).await?;
        return Ok(Removal::Cancelled);
    }
    context.alter(AlterBackup::RemoveEmptyTopics { restore_id: restore.id, topics }).await?;
    Ok(Removal::Done)
}

/// The topics of which this broker has ever had a record. Errors: it lacks the metadata up to `as_of`, or a replica is not open.
pub(crate) fn own_used_topics(context: &Context, as_of: Offset) -> Result<Vec<TopicName>> {
    let image = context.image();
    let broker_id = context.broker_id();
    if image.metadata_offset < as_of {
        return Err(Error::Unavailable(format!("broker {broker_id} lags behind the metadata")));
    }

    let mut used = Vec::new();
    for topic in image.topics.iter() {
        let own = topic.indexed_partitions().filter(|(_, partition)| partition.replicas.contains(&broker_id));
        for (index, _) in own {
            let Some(replica) = context.parts.partitions.replicas().get(topic.name.as_str(), index) else {
                return Err(Error::Unavailable(format!("broker {broker_id} has not opened {}-{index}", topic.name)));
            };
            if replica.log().log_end_offset() > Offset::ZERO {
                used.push(topic.name.clone());
                break;
            }
        }
    }
    Ok(used)
}

/// A topic in the way of `scope` that has ever had a record, on any of its replicas.
///
/// The state of clients does not count. Without such a topic, it can only refer to the records of another cluster.
async fn topic_with_records(context: &Arc<Context>, image: &Image, scope: &RestoreScope) -> Result<Option<TopicName>> {
    let mut topics = image.topics_in_the_way(scope);
    topics.retain(|topic| !is_client_state(topic.name.as_str()));

    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let mut brokers = Vec::from_iter(partitions.flat_map(|partition| partition.replicas.iter().copied()));
    brokers.sort_unstable();
    brokers.dedup();

    let step = Step::UsedTopics { as_of: image.metadata_offset };
    let ask = |broker_id| steps::take::<Vec<TopicName>>(context, broker_id, step.clone());
    let replies = join_all(brokers.into_iter().map(ask)).await;

    // One record decides, whatever the other brokers say.
    let mut used = replies.iter().flatten().flatten();
    if let Some(name) = used.find(|name| topics.iter().any(|topic| topic.name == **name)) {
        return Ok(Some(name.clone()));
    }
    replies.into_iter().find_map(Result::err).map_or(Ok(None), Err)
}

fn obstacle(image: &Image, topic: &TopicName) -> Error {
    if !image.backup.restored.is_empty() {
        return Error::Rejected(
            "the last restore has finished, and the cluster has topics: see `ottla topic list`".to_owned(),
        );
    }
    Error::Rejected(format!(
        "the cluster has topics that are in use, such as {topic}: start the nodes on empty log directories with --restore, which keeps \
         clients waiting, or restore single topics with `ottla topic restore`"
    ))
}
