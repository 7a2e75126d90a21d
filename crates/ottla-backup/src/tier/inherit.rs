//! Carries the evicted records across a takeover, after which brokers upload only what they have.

use std::sync::Arc;

use ottla_admin::text::first_few;
use ottla_base::LeaderEpoch;
use ottla_metadata::{AlterBackup, Image, LogStartChange, LogStartMove, Topic};

use super::chunks::{own_root, own_root_number};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Contents, PartitionKey, Root};

/// The contents of a handover: the archives of the cluster's tiered partitions, in the bucket whose `newest` root that is. The metadata
/// learns of those that it has forgotten. Errors: `Rejected` if the bucket lacks any.
pub(crate) async fn inherit(context: &Context, image: &Image, newest: Option<&Root>) -> Result<Contents> {
    let mut contents = last_own_contents(context, image, newest).await?;
    contents.archives.retain(|key, archive| archive.tier.is_some() && image.partition(key.0, key.1).is_some());
    // Each leader compares its log with the archive.
    contents.archives.values_mut().for_each(|archive| archive.leader_epoch = LeaderEpoch::NONE);
    contents.drop_unused_packs();

    let is_lacking = |topic: &&Arc<Topic>| {
        topic.log_starts.keys().any(|index| !contents.archives.contains_key(&PartitionKey(topic.topic_id, *index)))
    };
    let lacking = Vec::from_iter(image.topics.iter().filter(is_lacking).map(|topic| &topic.name));
    if !lacking.is_empty() {
        return Err(Error::Rejected(format!(
            "{} lacks the older records of the tiered topics {}: copy the former bucket's objects there, or delete those records \
             with remote.storage.enable=false and remote.log.delete.on.disable=true",
            context.bucket()?.url,
            first_few(&lacking)
        )));
    }

    let moves = Vec::from_iter(contents.archives.iter().map(|(&PartitionKey(topic_id, partition), archive)| {
        LogStartMove { topic_id, partition, change: LogStartChange::Inherit(archive.offsets.start) }
    }));
    if !moves.is_empty() {
        context.alter(AlterBackup::MoveLogStarts(moves)).await?;
    }
    Ok(Contents { archives: contents.archives, packs: contents.packs, ..Contents::default() })
}

/// Another cluster that was restored from this one has the same partitions, but other records behind its point.
async fn last_own_contents(context: &Context, image: &Image, newest: Option<&Root>) -> Result<Contents> {
    let Some(newest) = newest else { return Ok(Contents::default()) };
    if Some(newest.summary.cluster_id) == image.cluster_id {
        return Ok(newest.contents.clone());
    }
    let Some(number) = own_root_number(context).filter(|number| newest.catalog.retains(*number)) else {
        return Ok(Contents::default());
    };
    match own_root(context, number).await {
        Err(Error::Conflict(_) | Error::Damaged { .. }) => Ok(Contents::default()),
        root => Ok(root?.contents),
    }
}
