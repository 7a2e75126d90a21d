//! Reads the root that the next one follows, and writes that. The metadata announces each root first, and confirms it afterwards.

use ottla_base::TopicName;
use ottla_metadata::{AlterBackup, Image, RootId};

use super::fork;
use crate::bucket::Bucket;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Catalog, Contents, Root, RootKind, Summary, root_key};
use crate::ownership::{Claim, Conflict, Newest, Verdict};

/// The newest root. An empty bucket gets its first one, unless this cluster has had a backup. Errors: `Conflict`.
pub(super) async fn newest_own_root(context: &Context) -> Result<Root> {
    let bucket = context.bucket()?;
    let image = context.alter(AlterBackup::Read).await?;
    let (newest, root) = read_newest(bucket, image.backup.confirmed).await?;

    match Claim::of(context, &image).judge(newest) {
        Verdict::Own => Ok(root.expect("only a root can be the cluster's own")),
        Verdict::Unconfirmed => {
            let root = root.expect("only a root can have been announced");
            confirm(context, &root).await?;
            Ok(root)
        }
        Verdict::Vacant => {
            write_handover(context, None, 1, Catalog::new(1, image.issued_ids()), Contents::default()).await
        }
        Verdict::Conflict(conflict) => {
            if let (Conflict::Ahead, Some(newest)) = (&conflict, &root)
                && let Err(error) = fork::pin(context, &image, newest).await
            {
                tracing::warn!(code = "backup-failed", %error, "failed to pin this cluster's last restore point; retrying");
            }

            let forgotten = root.map(|root| forgotten_tiered_topics(&root, &image)).unwrap_or_default();
            Err(conflict.explain(&bucket.url, &forgotten))
        }
    }
}

/// Also returns the root itself, if it is intact.
async fn read_newest(bucket: &Bucket, confirmed: Option<RootId>) -> Result<(Newest, Option<Root>)> {
    // The owner need not list the older ones.
    let first = confirmed.map_or(0, |root| root.number);
    let mut numbers = bucket.root_numbers(first).await?;
    if numbers.is_empty() && first > 0 {
        numbers = bucket.root_numbers(0).await?;
    }

    let Some(&number) = numbers.last() else {
        return Ok((Newest::None { has_objects: !bucket.objects().await?.is_empty() }, None));
    };
    match bucket.root(number).await {
        Ok(root) => Ok((Newest::of(&root.summary), Some(root))),
        Err(damaged @ Error::Damaged { .. }) => Ok((Newest::Damaged(damaged), None)),
        Err(error) => Err(error),
    }
}

/// The tiered topics of `root` that `image` lacks.
fn forgotten_tiered_topics(root: &Root, image: &Image) -> Vec<TopicName> {
    let Ok(later) = root.image() else { return Vec::new() };
    let forgotten = later.topics.iter().filter(|it| it.is_tiered() && image.topics.by_id(it.topic_id).is_none());
    forgotten.map(|topic| topic.name.clone()).collect()
}

/// Writes the first root of a new owner.
pub(super) async fn write_handover(
    context: &Context,
    after: Option<RootId>,
    number: u64,
    mut catalog: Catalog,
    contents: Contents,
) -> Result<Root> {
    catalog.handovers.push(number);
    catalog.last_handover = number;
    catalog.addresses.clear();
    catalog.interval_ms = Some(context.interval_ms());
    let summary = Summary {
        root: RootId { number, id: context.new_id() },
        kind: RootKind::Handover,
        timestamp: context.parts.clock.wall(),
        cluster_id: context.image().cluster_id.unwrap_or_default(),
        topics: 0,
        partitions: 0,
        bytes: 0,
    };

    let root = Root { summary, catalog, contents };
    publish(context, after, &root).await?;
    Ok(root)
}

/// Writes `root`, if `after` is still the confirmed one and nobody has taken the number.
pub(super) async fn publish(context: &Context, after: Option<RootId>, root: &Root) -> Result<()> {
    assert!(after.is_none_or(|after| after.number < root.number()), "the numbers of roots only grow");
    let bucket = context.bucket()?;
    bucket.probe().await?;

    context.alter(AlterBackup::Announce { after, root: root.summary.root }).await.map_err(lost_race)?;
    match bucket.put(&root_key(root.number()), root.encode()).await {
        Err(conflict @ Error::Conflict(_)) => Err(lost_race(conflict)),
        Err(error) => Err(error),
        Ok(()) => confirm(context, root).await,
    }
}

async fn confirm(context: &Context, root: &Root) -> Result<()> {
    // The points of a former owner do not protect a cluster that begins without their records.
    let newest_point_at = match (root.summary.kind, root.contents.point) {
        (RootKind::Complete, _) | (RootKind::Handover, Some(_)) => Some(root.summary.timestamp),
        (RootKind::Partial, _) => context.image().backup.newest_point_at,
        (RootKind::Handover, None) => None,
    };
    context.alter(AlterBackup::Confirm { root: root.summary.root, newest_point_at }).await.map(drop).map_err(lost_race)
}

/// The next attempt finds out who has won.
fn lost_race(error: Error) -> Error {
    Error::Unavailable(error.to_string())
}
