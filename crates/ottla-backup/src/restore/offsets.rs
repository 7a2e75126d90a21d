//! Brings back the committed offsets of a single topic, as they were at its point, before the topic exists.
//!
//! A topic under another name gets none. Its groups read the original, and would seem to lag in the copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{PartitionIndex, TopicPartition};
use ottla_broker::coordinators::{create_topic, partition_of};
use ottla_broker::topics::internal::CONSUMER_OFFSETS;
use ottla_coordinator::{OffsetToCommit, Record};
use ottla_metadata::{Image, Restore, RestoredTopic};
use ottla_protocol::ErrorCode;

use super::decisions::replay_unless_skipped;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::Root;
use crate::messages::{GroupOffsets, SavedOffset, Step};
use crate::steps;

/// `saved` is the metadata of `root`.
pub(super) async fn restore_offsets(
    context: &Arc<Context>,
    restore: &Restore,
    root: &Root,
    saved: &Image,
    topic: &RestoredTopic,
) -> Result<()> {
    if topic.name != topic.source.name {
        return Ok(());
    }

    let mut groups: BTreeMap<Arc<str>, BTreeMap<PartitionIndex, SavedOffset>> = BTreeMap::new();
    let visit = |key: Option<&[u8]>, value: Option<&[u8]>| {
        if let Ok(Record::OffsetCommit { group_id, topic_partition, value }) = Record::decode(key, value)
            && topic_partition.topic == topic.name
        {
            let (offsets, partition) = (groups.entry(group_id).or_default(), topic_partition.partition);
            let commit = value.filter(|commit| commit.is_for(topic.source.topic_id));
            match commit.map(|it| SavedOffset { partition, offset: it.offset, metadata: it.metadata.to_string() }) {
                Some(offset) => offsets.insert(partition, offset),
                None => offsets.remove(&partition),
            };
        }
        Ok(())
    };
    if !replay_unless_skipped(context, restore, root, saved.topics.by_name(CONSUMER_OFFSETS), visit).await? {
        return Ok(());
    }

    groups.retain(|_, offsets| !offsets.is_empty());
    for (group, offsets) in groups {
        let (group, offsets) = (group.to_string(), offsets.into_values().collect());
        send(context, GroupOffsets { group, topic: topic.name.clone(), topic_id: topic.topic_id, offsets }).await?;
    }
    Ok(())
}

/// Has the group's coordinator store `offsets`.
async fn send(context: &Arc<Context>, offsets: GroupOffsets) -> Result<()> {
    let group = offsets.group.clone();
    let created = create_topic(&context.parts.topic_creator, context.parts.config.at_startup(), CONSUMER_OFFSETS).await;
    created.map_err(|failure| unavailable(&group, failure.code))?;

    let image = context.image();
    let shard = partition_of(CONSUMER_OFFSETS, &group, &image);
    let leader = shard.and_then(|shard| image.topics.by_name(CONSUMER_OFFSETS)?.partition(shard)?.leader);
    let leader = leader.ok_or_else(|| unavailable(&group, ErrorCode::CoordinatorNotAvailable))?;

    match steps::take(context, leader, Step::RestoreOffsets(offsets)).await {
        // The id is a share group's by now, or the coordinator runs version 0.6. The records matter more.
        Err(Error::Rejected(cause)) => {
            tracing::info!(group, cause, "restoring a topic without the offsets of a group");
            Ok(())
        }
        stored => stored,
    }
}

/// The coordinator's part.
pub(crate) async fn store_offsets(context: &Context, offsets: GroupOffsets) -> Result<()> {
    let GroupOffsets { group, topic, topic_id, offsets } = offsets;
    // The sender is late, and the group may have moved on.
    if context.image().topics.by_name(topic.as_str()).is_some() {
        return Ok(());
    }

    let to_commit = |SavedOffset { partition, offset, metadata }| {
        let topic_partition = TopicPartition::new(topic.clone(), partition);
        OffsetToCommit { topic_partition, topic_id: Some(topic_id), offset, leader_epoch: None, metadata }
    };
    let offsets = offsets.into_iter().map(to_commit).collect();

    context.parts.state_copy.restore_offsets(group.clone(), offsets).await.map_err(|code| match code {
        ErrorCode::GroupIdNotFound => Error::Rejected(format!("group {group} is a share group")),
        code => unavailable(&group, code),
    })
}

fn unavailable(group: &str, code: ErrorCode) -> Error {
    Error::Unavailable(format!("failed to store the offsets of group {group} ({})", code.name()))
}
