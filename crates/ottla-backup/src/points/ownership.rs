//! The right to write the next root. It belongs to the cluster whose metadata knows the newest one.

use std::sync::Arc;

use ottla_admin::text::first_few;
use ottla_base::TopicName;
use ottla_metadata::{AlterBackup, Image, RootId};

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Catalog, Contents, Kept, Root, RootKind, Summary, root_key};
use crate::listing::Listing;
use crate::tier;

/// The newest root. An empty bucket gets its first one, unless this cluster has had a backup. Errors: `Conflict`.
pub(super) async fn newest_own_root(context: &Context) -> Result<Root> {
    let (bucket, image) = (context.bucket()?, context.alter(AlterBackup::Read).await?);
    let (backup, url) = (&image.backup, &bucket.url);
    let conflict = |fault: String| {
        Error::Conflict(format!(
            "{fault}: check bucket.url, or have this cluster write there with `ottla backup attach --take-over`"
        ))
    };

    let first = backup.confirmed.map_or(0, |root| root.number);
    let Some(number) = bucket.root_numbers(first).await?.pop() else {
        if backup.confirmed.is_some() {
            return Err(conflict(format!(
                "{url} lacks {}, so it was emptied, rolled back or replaced",
                root_key(first)
            )));
        }
        if !bucket.objects().await?.is_empty() {
            return Err(conflict(format!("{url} has the records of a backup, but none of its points")));
        }
        return write_handover(context, None, 1, Catalog::new(1, image.issued_ids()), Contents::default()).await;
    };

    let root = match bucket.root(number).await {
        Err(damaged @ Error::Damaged { .. }) if backup.confirmed.is_none() && backup.announced.is_empty() => {
            return Err(Error::Conflict(format!(
                "{url} has the backup of another cluster, and {damaged}: restore an earlier point with `ottla cluster restore`, \
                 or set another bucket.url"
            )));
        }
        Err(damaged @ Error::Damaged { .. }) => return Err(conflict(format!("in {url}, {damaged}"))),
        root => root?,
    };
    let Summary { root: id, cluster_id, .. } = root.summary;
    if backup.announced.contains(&id) {
        confirm(context, &root).await?;
    } else if Some(id) != backup.confirmed {
        return Err(match backup.confirmed {
            _ if Some(cluster_id) == image.cluster_id => {
                let fault =
                    format!("{url} has points that this cluster does not know, as after a restore of its disks");
                match &forgotten_tiered_topics(&root, &image)[..] {
                    [] => conflict(fault),
                    names => Error::Conflict(format!(
                        "{fault}: check bucket.url; a takeover leaves the evicted records of forgotten topics behind, so first run \
                         `ottla log stray adopt TOPIC` for those of {} that you need, and then `ottla backup attach --take-over`",
                        first_few(names)
                    )),
                }
            }
            None if backup.is_detached => conflict(format!("{url} has the backup of another cluster ({cluster_id})")),
            None => Error::Conflict(format!(
                "{url} has the backup of another cluster ({cluster_id}): restore it with `ottla cluster restore`, or set another \
                 bucket.url"
            )),
            Some(_) => conflict(format!("another cluster ({cluster_id}) writes to {url}")),
        });
    }
    Ok(root)
}

/// The tiered topics of `root` that `image` lacks.
fn forgotten_tiered_topics(root: &Root, image: &Image) -> Vec<TopicName> {
    let Ok(later) = root.image() else { return Vec::new() };
    let forgotten = later.topics.iter().filter(|it| it.is_tiered() && image.topics.by_id(it.topic_id).is_none());
    forgotten.map(|topic| topic.name.clone()).collect()
}

/// Makes this cluster the owner of the bucket. It continues from the point `restored`, or else uploads all that its brokers have. The
/// last points of the former owner are kept, if it lacks their records.
pub(crate) async fn take_over(context: &Arc<Context>, image: &Image, restored: Option<&Root>) -> Result<Root> {
    let listing = Listing::read(context.bucket()?).await?;
    let confirmed = image.backup.confirmed;
    // A deletion that is still under way must not meet a new root with an old number.
    let number = listing.last_number.max(confirmed.map_or(0, |root| root.number)) + 1;

    // The objects of a point that has expired meanwhile may be gone.
    let is_retained = |root: &Root| listing.newest.as_ref().is_some_and(|newest| newest.catalog.retains(root.number()));
    let contents = match restored {
        Some(root) if is_retained(root) => root.contents.clone(),
        Some(root) if root.contents.archives.values().any(|archive| archive.tier.is_some()) => {
            return Err(Error::Rejected(format!(
                "point {} has expired: cancel the restore, and begin another",
                root.number()
            )));
        }
        Some(_) | None => tier::inherit(context, image, listing.newest.as_ref(), number).await?,
    };

    let Some(Root { mut catalog, contents: newest, .. }) = listing.newest else {
        return write_handover(context, confirmed, number, Catalog::new(number, image.issued_ids()), contents).await;
    };
    let last_points = [newest.point, catalog.newest_complete.map(|summary| summary.root.number)];
    for abandoned in last_points.into_iter().filter(|point| *point > contents.point).flatten() {
        if catalog.retains(abandoned) {
            catalog.kept.entry(abandoned).or_insert(Kept::Abandoned);
        }
    }
    write_handover(context, confirmed, number, catalog, contents).await
}

async fn write_handover(
    context: &Context,
    after: Option<RootId>,
    number: u64,
    mut catalog: Catalog,
    contents: Contents,
) -> Result<Root> {
    catalog.handovers.push(number);
    catalog.last_handover = number;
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
    let bucket = context.bucket()?;
    bucket.probe().await?;
    let published = async {
        context.alter(AlterBackup::Announce { after, root: root.summary.root }).await.map_err(lost_race)?;
        bucket.put(&root_key(root.number()), root.encode()).await
    };
    match published.await {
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

/// A warning for a takeover of the bucket whose `newest` root that is, if its owner seems to be alive.
pub(crate) fn recent_writer_warning(context: &Context, newest: &Root) -> Option<String> {
    let Summary { root, cluster_id, timestamp, .. } = newest.summary;
    let backup = &context.image().backup;
    let is_own = backup.confirmed == Some(root) || backup.announced.contains(&root);
    let age_ms = context.parts.clock.wall().0.saturating_sub(timestamp.0);
    (!is_own && age_ms < 600_000)
        .then(|| format!("cluster {cluster_id} may still be running: --drill leaves its bucket alone"))
}
