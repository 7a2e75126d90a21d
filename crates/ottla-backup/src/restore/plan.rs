//! Turns a request into a restore that the cluster can carry out, with all that the operator should know about it.

use std::sync::Arc;

use ottla_admin::backup::{RestorePlan, RestoreRequest};
use ottla_admin::text::time;
use ottla_base::TopicName;
use ottla_broker::topics::internal::{CLUSTER_METADATA, is_internal};
use ottla_metadata::{AlterBackup, Image, Restore, RestoreBroker, RestoreScope};

use super::caveats::caveats;
use super::empty_topics;
use super::search::{Chosen, choose};
use super::sharing::{self, Evicted};
use super::space::{check_fit, downloaded};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{PartitionKey, Root};

/// Checks `request`, and returns the restore that fulfils it, which may be running. Changes nothing.
pub(crate) async fn plan(context: &Arc<Context>, request: &RestoreRequest) -> Result<(RestorePlan, Restore)> {
    context.bucket()?;
    let image = context.alter(AlterBackup::Read).await?;
    let running = image.backup.restore.as_ref();

    let Chosen { root, newest, mut warnings } = choose(context, request).await?;
    // Only the warnings about a single topic need the ACLs.
    let saved = if request.topic.is_some() { root.image_with_acls()? } else { root.image()? };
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
            warnings.extend(empty_topics::check(context, &image, &scope, &saved).await?);
            let brokers = brokers_for(&image, &scope, &saved)?;
            let began_at = context.parts.clock.wall();
            let evicted = sharing::choose(context, request, &root, &saved, &scope).await?;
            let restore = Restore {
                id: context.new_id(),
                root: root.summary.root,
                began_at,
                scope,
                brokers,
                skipped: Vec::new(),
                shares_chunks: evicted == Evicted::Shared,
            };
            warnings.extend(evicted.warning());
            warnings.extend(check_fit(context, &root, &restore).await.map_err(|error| evicted.explain(error))?);
            restore
        }
    };

    let topics = restore.topics(&saved);
    warnings.extend(Box::pin(caveats(context, &root, &saved, &restore)).await);
    let archives = topics.iter().flat_map(|topic| {
        let keys = topic.source.indexed_partitions().map(|(index, _)| PartitionKey(topic.source.topic_id, index));
        keys.filter_map(|key| root.contents.archives.get(&key))
    });
    let plan = RestorePlan {
        id: restore.id.to_string(),
        resumed: running.is_some(),
        drill: matches!(restore.scope, RestoreScope::Cluster { is_drill: true, .. }),
        point: newest.catalog.describe(&root.summary),
        topics: topics.iter().map(|topic| topic.name.to_string()).collect(),
        bytes: archives.map(|archive| archive.bytes_from(downloaded(&restore, archive).start)).sum(),
        warnings,
    };
    Ok((plan, restore))
}

/// The brokers that get the replicas, if the cluster of `image` can take them.
fn brokers_for(image: &Image, scope: &RestoreScope, saved: &Image) -> Result<Vec<RestoreBroker>> {
    if let RestoreScope::Topic { .. } = scope {
        image.check_restore_target(scope).map_err(Error::Rejected)?;
    }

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
        let is_drill = request.is_drill || context.settings().is_read_only;
        return Ok(RestoreScope::Cluster { is_drill, audit_topic });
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
