//! The rounds' part in the restore of a tiered topic that *shares* the chunks of its evicted records, instead of downloading them.
//!
//! ```text
//!   the restore begins ► a root gets archives under the new topic id ► it is confirmed ► the topic is created ► its leaders continue them
//! ```
//!
//! Those archives end at the local start, like the ones that a takeover inherits. Their first root refers to objects that its
//! predecessor may lack, so it is listed among the handovers, which the sweep asks. From then on nothing ties the two topics together:
//! a chunk stays as long as any root has it in any archive.

use std::collections::BTreeMap;

use ottla_base::TopicId;
use ottla_metadata::{Image, Restore, RestoreScope};

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, Contents, PartitionKey, Root};
use crate::upload::evicted_part;

/// Gives `next`, the successor of `base`, the archives of the restore that is running in `image`.
///
/// `image` has to be at least as new as `base`. Then every root has them, from the first one until the topic has its own.
pub(super) async fn share_chunks(context: &Context, image: &Image, base: &Root, next: &mut Root) {
    let Some(restore) = image.backup.restore.as_ref().filter(|restore| restore.shares_chunks) else { return };
    if has_shared_archives(&base.contents, restore) {
        let archives = base.contents.archives_of(TopicId(restore.id));
        next.contents.archives.extend(archives.map(|(key, archive)| (*key, archive.clone())));
        return;
    }

    match shared_archives(context, restore, base).await {
        Ok(archives) => take_up(next, archives),
        // The restore reports it. The backup must not fail for that.
        Err(error) => tracing::debug!(%error, "failed to share the chunks of a restored topic"),
    }
}

fn take_up(next: &mut Root, archives: BTreeMap<PartitionKey, Archive>) {
    next.contents.archives.extend(archives);
    next.catalog.handovers.push(next.number());
}

/// A root has all of them or none.
pub(crate) fn has_shared_archives(contents: &Contents, restore: &Restore) -> bool {
    contents.archives_of(TopicId(restore.id)).next().is_some()
}

/// The archives of the topic that `restore` creates, for the successor of `base`. Errors: `Rejected` if its point has expired.
pub(crate) async fn shared_archives(
    context: &Context,
    restore: &Restore,
    base: &Root,
) -> Result<BTreeMap<PartitionKey, Archive>> {
    let RestoreScope::Topic { source, .. } = restore.scope else { return Ok(BTreeMap::new()) };

    // Nothing expires during a restore, but the point may have just before. Either the catalog says so, or the sweep has gone ahead
    // without a root. That one deletes the point before its objects, and the sweep of the next root replaces it.
    if !base.catalog.retains(restore.root.number) {
        return Err(Error::Rejected(format!("point {} has expired", restore.root.number)));
    }

    let bucket = context.bucket()?;
    let point = bucket.same_root(restore.root).await?;
    let mut archives = BTreeMap::new();
    for (key, archive) in point.contents.archives_of(source).filter(|(_, archive)| archive.has_evicted()) {
        let local_start = archive.local_start();
        let empty = Archive::empty(local_start, base.number() + 1, context.parts.clock.wall());
        let mut shared = evicted_part(bucket, Some(archive), archive.offsets.start, empty).await?;
        shared.tier.as_mut().expect("an evicted part is tiered").shared_end = Some(local_start);
        archives.insert(PartitionKey(TopicId(restore.id), key.1), shared);
    }
    Ok(archives)
}

#[cfg(test)]
mod tests {
    use ottla_base::{Offset, PartitionIndex, Timestamp, Uuid};
    use ottla_metadata::RootId;

    use super::*;
    use crate::format::{Catalog, RootKind, Summary, Tier};
    use crate::points::expiry::witnesses;

    fn point(number: u64) -> Root {
        let summary = Summary {
            root: RootId { number, id: Uuid::ZERO },
            kind: RootKind::Complete,
            timestamp: Timestamp(0),
            cluster_id: Uuid::ZERO,
            topics: 0,
            partitions: 0,
            bytes: 0,
        };
        let catalog = Catalog { newest_complete: Some(summary), ..Catalog::new(1, Image::empty().issued_ids()) };
        Root { summary, catalog, contents: Contents::default() }
    }

    fn archives() -> BTreeMap<PartitionKey, Archive> {
        let archive = Archive { tier: Some(Tier::default()), ..Archive::empty(Offset(5), 9, Timestamp(0)) };
        [(PartitionKey(TopicId(Uuid([1; 16])), PartitionIndex(0)), archive)].into()
    }

    /// The oldest point may lie between the deletion of the original and the restore, and the newest behind a second deletion.
    #[test]
    fn the_first_root_with_shared_chunks_is_a_witness_of_the_sweep() {
        let mut root = point(9);
        take_up(&mut root, archives());
        root.catalog.expire_before(5);

        assert_eq!(witnesses(&root.catalog), [5, 9].into());
        assert_eq!(root.catalog.last_handover, 0, "the history stays the same");
    }

    #[test]
    fn the_metadata_of_a_point_lacks_a_topic_that_only_has_archives() {
        let mut root = point(9);
        root.contents.point = Some(9);
        take_up(&mut root, archives());
        root.contents.set_metadata(&Image::empty());

        assert!(root.image().unwrap().topics.is_empty());
    }
}
