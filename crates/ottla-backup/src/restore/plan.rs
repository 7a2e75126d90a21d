//! Chooses the point of a restore, and tells the operator what else the bucket has.

use std::ops::Range;

use futures_util::StreamExt as _;
use ottla_admin::backup::{RestorePlan, RestoreRequest};
use ottla_admin::text::time;
use ottla_base::TopicName;
use ottla_broker::topics::internal::{CLUSTER_METADATA, is_internal};
use ottla_metadata::{AlterBackup, Image, Restore, RestoreBroker, RestoreScope};

use super::caveats::{caveats, partial};
use super::download::downloaded;
use super::emptiness::check_choice;
use crate::bucket::Bucket;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Catalog, PartitionKey, Root, RootKind};
use crate::listing::Listing;

/// Checks `request`, and returns the restore that fulfils it, which may be running. Changes nothing.
pub(crate) async fn plan(context: &Context, request: &RestoreRequest) -> Result<(RestorePlan, Restore)> {
    let (bucket, image) = (context.bucket()?, context.alter(AlterBackup::Read).await?);
    let listing = Listing::read(bucket).await?;
    let no_point = || Error::Rejected(format!("{} has no restore point: check bucket.url", bucket.url));
    let catalog = &listing.newest.as_ref().ok_or_else(no_point)?.catalog;

    let (running, mut warnings) = (image.backup.restore.as_ref(), Vec::new());
    let root = match (request.point, running) {
        (Some(number), _) => numbered_point(bucket, &listing, number, request).await?,
        // The newest point may be another one by now.
        (None, Some(running)) if request.at.is_none() => bucket.same_root(running.root).await?,
        (None, _) => {
            let newest = newest_point(bucket, &listing, request, &mut warnings).await?;
            let root = with_topic(bucket, catalog, newest, request, &mut warnings).await?;
            check_choice(context, &listing, &root, request, &mut warnings).await?;
            root
        }
    };
    let saved = root.image()?;
    let scope = scope_of(context, request, &root, &saved)?;

    let restore = match running {
        Some(it)
            if (it.root, &it.scope) == (root.summary.root, &scope)
                && request.skips_corrupt <= !it.skipped.is_empty() =>
        {
            it.clone()
        }
        Some(other) => {
            let point = other.root.number;
            return Err(Error::Rejected(format!(
                "another restore, of point {point}, is running: see `ottla backup status`, or end it with `ottla backup cancel-restore`"
            )));
        }
        None => {
            let brokers = brokers_for(&image, &scope, &saved)?;
            let began_at = context.parts.clock.wall();
            Restore { id: context.new_id(), root: root.summary.root, began_at, scope, brokers, skipped: Vec::new() }
        }
    };

    let topics = restore.topics(&saved);
    warnings.extend(caveats(context, &root, &saved, &topics));
    let archives = topics.iter().flat_map(|topic| {
        let keys = topic.source.indexed_partitions().map(|(index, _)| PartitionKey(topic.source.topic_id, index));
        keys.filter_map(|key| root.contents.archives.get(&key))
    });
    let plan = RestorePlan {
        id: restore.id.to_string(),
        resumed: running.is_some(),
        point: catalog.describe(&root.summary),
        topics: topics.iter().map(|topic| topic.name.to_string()).collect(),
        bytes: archives.map(|archive| archive.bytes_from(downloaded(&restore, archive).start)).sum(),
        warnings,
    };
    Ok((plan, restore))
}

async fn numbered_point(bucket: &Bucket, listing: &Listing<'_>, number: u64, request: &RestoreRequest) -> Result<Root> {
    let unknown = || Error::Rejected(format!("there is no restore point {number}: see `ottla backup list`"));
    if !listing.numbers.contains(&number) {
        return Err(unknown());
    }
    let root = bucket.root(number).await?;
    match root.summary.kind {
        RootKind::Handover => Err(unknown()),
        RootKind::Partial if !request.allows_partial => {
            Err(Error::Rejected(format!("{}; to restore it anyway, add --allow-partial", partial(&root))))
        }
        RootKind::Partial | RootKind::Complete => Ok(root),
    }
}

/// The newest point that `request` accepts, and that can be read.
async fn newest_point(
    bucket: &Bucket,
    listing: &Listing<'_>,
    request: &RestoreRequest,
    warnings: &mut Vec<String>,
) -> Result<Root> {
    let (mut points, mut has_partial) = (listing.newest_first(request.at).await?, false);
    while let Some(summary) = points.next().await {
        let root = match summary {
            Ok(summary) if summary.kind == RootKind::Complete || request.allows_partial => {
                bucket.root(summary.root.number).await
            }
            Ok(summary) => {
                let (number, time) = (summary.root.number, time::format(summary.timestamp));
                if !std::mem::replace(&mut has_partial, true) {
                    warnings
                        .push(format!("point {number} of {time} is newer, but partial: --allow-partial restores it"));
                }
                continue;
            }
            Err(error) => Err(error),
        };
        match root {
            Err(damaged @ Error::Damaged { .. }) => {
                warnings.push(format!("a newer point cannot be restored: {damaged}"))
            }
            root => return root,
        }
    }
    let until = request.at.map(|at| format!(" up to {}", time::format(at))).unwrap_or_default();
    Err(Error::Rejected(format!("there is no complete restore point{until}: see `ottla backup list`")))
}

/// `newest`, or the last point that has the requested topic, if that was deleted.
async fn with_topic(
    bucket: &Bucket,
    catalog: &Catalog,
    newest: Root,
    request: &RestoreRequest,
    warnings: &mut Vec<String>,
) -> Result<Root> {
    let Some(name) = &request.topic else { return Ok(newest) };
    let deleted = catalog.deleted_topics.iter().filter(|it| it.name.as_str() == name && catalog.retains(it.point));
    let points = Vec::from_iter(deleted.map(|topic| topic.point).filter(|point| *point < newest.number()));

    let is_deleted = newest.image()?.topics.by_name(name).is_none();
    let root = match points.last().filter(|_| is_deleted) {
        Some(&point) => match kept_with_topic(bucket, catalog, point + 1..newest.number(), name, warnings).await? {
            Some(kept) => kept,
            None => bucket.root(point).await?,
        },
        None => newest,
    };
    // A client may have had the topic created again.
    if let Some(point) = points.iter().rfind(|point| **point < root.number()) {
        warnings.push(format!("an earlier topic of this name was deleted: --point {point} restores that one"));
    }
    Ok(root)
}

/// The last kept point among `numbers` that has the topic. One that a takeover or a restore has dropped is not listed as deleted.
async fn kept_with_topic(
    bucket: &Bucket,
    catalog: &Catalog,
    numbers: Range<u64>,
    name: &str,
    warnings: &mut Vec<String>,
) -> Result<Option<Root>> {
    for &number in catalog.kept.range(numbers).map(|(number, _)| number).rev() {
        match bucket.root(number).await {
            Ok(root) if root.summary.kind == RootKind::Handover || root.image()?.topics.by_name(name).is_none() => {}
            Ok(root) if root.summary.kind == RootKind::Complete => return Ok(Some(root)),
            Ok(_) => warnings.push(format!("point {number} has a later topic of this name, but is partial")),
            Err(damaged @ Error::Damaged { .. }) => {
                warnings.push(format!("a newer point cannot be restored: {damaged}"))
            }
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// The brokers that get the replicas, if the cluster of `image` can take them.
fn brokers_for(image: &Image, scope: &RestoreScope, saved: &Image) -> Result<Vec<RestoreBroker>> {
    image.check_restore_target(scope).map_err(|obstacle| match scope {
        RestoreScope::Cluster { .. } if !image.backup.restored.is_empty() => Error::Rejected(
            "the last restore has finished, and the cluster has topics: see `ottla topic list`".to_owned(),
        ),
        _ => Error::Rejected(obstacle),
    })?;

    let brokers = image.brokers_for_restore(scope).map_err(Error::Unavailable)?;
    if let RestoreScope::Topic { source, .. } = scope
        && saved.topics.by_id(*source).is_some_and(|topic| topic.replication_factor() > brokers.len())
        && let Some(down) = image.brokers.iter().find(|broker| !broker.may_lead())
    {
        let broker_id = down.broker_id;
        return Err(Error::Rejected(format!(
            "too few brokers run for the topic's replicas: start broker {broker_id}, or unregister it"
        )));
    }
    Ok(brokers)
}

fn scope_of(context: &Context, request: &RestoreRequest, root: &Root, saved: &Image) -> Result<RestoreScope> {
    let Some(topic) = &request.topic else {
        let audit_topic = context.parts.config.at_startup().authorization.audit_log_topic.as_deref();
        let audit_topic = audit_topic.and_then(|name| TopicName::new(name).ok());
        return Ok(RestoreScope::Cluster { is_drill: request.is_drill, audit_topic });
    };

    let (number, time) = (root.number(), time::format(root.summary.timestamp));
    let source = saved.topics.by_name(topic);
    let source = source.ok_or_else(|| Error::Rejected(format!("point {number} of {time} has no topic {topic}")))?;
    if context.is_left_out(saved, source) {
        return Err(Error::Rejected(format!(
            "point {number} has no records of {topic}, which had backup.enable=false"
        )));
    }
    let name = request.new_name.as_ref().unwrap_or(topic);
    if is_internal(name) || name == CLUSTER_METADATA {
        return Err(Error::Rejected(format!(
            "{name} is an internal topic: restore it under another name, with `--as NAME`"
        )));
    }
    let name = TopicName::new(name).map_err(|error| Error::Rejected(error.to_string()))?;
    Ok(RestoreScope::Topic { source: source.topic_id, name })
}
