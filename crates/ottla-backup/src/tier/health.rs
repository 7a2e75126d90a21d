//! The health problems and the metrics of tiered storage.

use std::collections::BTreeMap;

use ottla_admin::text::first_few;
use ottla_replica::Partition;

use super::forgotten;
use super::passes::replicas;
use crate::context::Context;
use crate::format::{Archive, PartitionKey};

/// The health problems of this broker's tiered partitions.
pub(crate) fn problems(context: &Context) -> Vec<String> {
    let (replicas, archives) = (replicas(context), context.tiers.archives());
    if context.parts.store.is_none() && replicas.iter().any(|replica| !replica.evicted_offsets().is_empty()) {
        return vec!["tiered topics have records that are only in the bucket: set bucket.url".to_owned()];
    }

    let mut problems = Vec::from_iter(
        context.tiers.cache.failure().map(|cause| format!("consumers of tiered topics wait for the bucket: {cause}")),
    );
    problems.extend(forgotten::problem(context));
    problems.extend(ignored_configs(context));
    if context.tiering().is_enabled && !context.tiering().is_allowed {
        problems.push(
            "tiering is enabled, but this broker evicts nothing: set remote.log.storage.system.enable=true".to_owned(),
        );
    }

    let stalled = context.tiers.stalled.lock().clone();
    let stalled = Vec::from_iter(
        replicas.iter().filter_map(|it| Some((it.topic_partition(), stalled.get(&PartitionKey::of(it))?))),
    );
    if let Some((_, cause)) = stalled.first() {
        let names = Vec::from_iter(stalled.iter().map(|(name, _)| name));
        problems.push(format!("the segments of {} stay on disk until the bucket has them: {cause}", first_few(&names)));
    }

    for replica in replicas.iter().filter(|replica| replica.leader_epoch().is_ok()) {
        let archive = archives.as_ref().and_then(|it| it.archives.get(&PartitionKey::of(replica)));
        problems.extend(archive.and_then(|archive| missing_records(replica, archive)));
    }
    problems
}

fn missing_records(replica: &Partition, archive: &Archive) -> Option<String> {
    let missing = archive.first_missing(replica.evicted_offsets())?;
    let (name, first, end) = (replica.topic_partition(), missing.start, missing.end);

    // Only the bucket's owner notes a gap. Until it has, the metadata may have gone back, and a later point may have the records.
    let remedy = if archive.tier.iter().flat_map(|tier| &tier.missing).any(|noted| noted.contains(&first)) {
        format!(
            "restore the bucket, or delete all records up to them with `ottla topic delete-records {} --partition {} --before {end}`",
            name.topic, name.partition
        )
    } else {
        "the bucket may have them in points that the cluster does not know, so see `ottla backup status`".to_owned()
    };
    Some(format!(
        "offsets {first} to {} of {name} are neither on disk nor in the cluster's newest point, so its consumers wait there: {remedy}",
        end + -1
    ))
}

/// Tiered topics reject these configs, but not while the metadata has forgotten that they are tiered. The coordinator reports them.
fn ignored_configs(context: &Context) -> Vec<String> {
    let image = context.image();
    let tiered = image.topics.iter().filter(|topic| topic.is_tiered() && context.is_coordinator());
    let problems = tiered.filter_map(|topic| {
        let (name, config) = (&topic.name, context.settings_of(topic).obstacle_to_tiering()?);
        Some(format!(
            "{name} has {config}, which needs all records on the brokers' disks, but some are only in the bucket: change that config \
             with `ottla topic alter {name}`"
        ))
    });
    problems.collect()
}

/// For each tiered topic, the bytes that are only in the bucket, of the partitions that this broker leads.
pub(crate) fn evicted_bytes(context: &Context) -> Vec<(String, u64)> {
    let (archives, mut by_topic) = (context.tiers.archives().unwrap_or_default(), BTreeMap::new());
    for replica in replicas(context).iter().filter(|replica| replica.is_tiered()) {
        let archive = archives.archives.get(&PartitionKey::of(replica)).filter(|_| replica.leader_epoch().is_ok());
        let evicted = replica.evicted_offsets();
        let bytes = archive.map_or(0, |it| it.bytes_from(evicted.start) - it.bytes_from(evicted.end));
        *by_topic.entry(replica.topic_partition().topic.to_string()).or_default() += bytes;
    }
    by_topic.into_iter().collect()
}
