//! The health problems and the metrics of tiered storage.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_replica::Partition;

use super::forgotten;
use super::passes::replicas;
use crate::context::Context;
use crate::format::{Archive, PartitionKey};
use crate::problem::Problem;

/// The health problems of this broker's tiered partitions.
pub(crate) fn problems(context: &Context) -> Vec<Problem> {
    let replicas = replicas(context);
    if context.parts.store.is_none() && replicas.iter().any(|replica| !replica.evicted_offsets().is_empty()) {
        return vec![Problem::EvictedWithoutBucket];
    }

    let mut problems = Vec::from_iter(context.tiers.cache.failure().map(Problem::ReadsWait));
    problems.extend(forgotten::problem(context));
    problems.extend(ignored_configs(context));
    if context.tiering().is_enabled && !context.tiering().is_allowed {
        problems.push(Problem::TieringNotAllowed);
    }
    problems.extend(stalled_evictions(context, &replicas));

    let contents = context.tiers.archives().unwrap_or_default();
    for replica in replicas.iter().filter(|replica| replica.leader_epoch().is_ok()) {
        let archive = contents.archives.get(&PartitionKey::of(replica));
        problems.extend(archive.and_then(|archive| missing_records(replica, archive)));
    }
    problems
}

fn stalled_evictions(context: &Context, replicas: &[Arc<Partition>]) -> Option<Problem> {
    let causes = context.tiers.stalled.lock().clone();
    let stalled = Vec::from_iter(replicas.iter().filter(|it| causes.contains_key(&PartitionKey::of(it))));

    let cause = causes[&PartitionKey::of(stalled.first()?)].clone();
    let partitions = stalled.iter().map(|replica| replica.topic_partition().clone()).collect();
    Some(Problem::EvictionStalls { partitions, cause })
}

fn missing_records(replica: &Partition, archive: &Archive) -> Option<Problem> {
    let offsets = archive.first_missing(replica.evicted_offsets())?;

    // Only the bucket's owner notes a gap. Until it has, the metadata may have gone back, and a later point may have the records.
    let is_final = archive.tier.iter().flat_map(|tier| &tier.missing).any(|noted| noted.contains(&offsets.start));
    Some(Problem::RecordsMissing { partition: replica.topic_partition().clone(), offsets, is_final })
}

/// Tiered topics reject these configs, but not while the metadata has forgotten that they are tiered. The coordinator reports them.
fn ignored_configs(context: &Context) -> Vec<Problem> {
    let image = context.image();
    let tiered = image.topics.iter().filter(|topic| topic.is_tiered() && context.is_coordinator());
    let problems = tiered.filter_map(|topic| {
        let config = context.settings_of(topic).obstacle_to_tiering()?.to_string();
        Some(Problem::IgnoredConfig { topic: topic.name.clone(), config })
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
