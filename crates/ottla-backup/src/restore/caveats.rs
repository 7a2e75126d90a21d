//! The things that a restore does not bring back. `left_behind.rs` has those of a single topic.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_admin::text::first_few;
use ottla_metadata::{Image, Restore, RestoreScope, RestoredTopic};

use super::left_behind::left_behind;
use crate::context::Context;
use crate::format::{Root, RootKind};

/// The usual replication factor, in a cluster that has as many brokers.
const USUAL_FACTOR: usize = 3;

/// `saved` is the metadata of `root`.
pub(super) async fn caveats(context: &Arc<Context>, root: &Root, saved: &Image, restore: &Restore) -> Vec<String> {
    let topics = restore.topics(saved);
    let mut caveats = Vec::from_iter((root.summary.kind == RootKind::Partial).then(|| partial(root)));
    caveats.extend(of_topics(context, root, saved, restore, &topics));
    if let (RestoreScope::Topic { .. }, [topic]) = (&restore.scope, &topics[..]) {
        caveats.extend(left_behind(context, root, saved, topic).await);
    }
    caveats
}

fn of_topics(
    context: &Context,
    root: &Root,
    saved: &Image,
    restore: &Restore,
    topics: &[RestoredTopic],
) -> Vec<String> {
    let mut caveats = Vec::new();
    let mut add = |caveat: &str, applies: &dyn Fn(&RestoredTopic) -> bool| {
        let names = Vec::from_iter(topics.iter().filter(|topic| applies(topic)).map(|topic| &topic.name));
        caveats.extend((!names.is_empty()).then(|| format!("{caveat}: {}", first_few(&names))));
    };

    add("without records, because of backup.enable=false", &|it| context.is_left_out(saved, &it.source));
    add("without evicted records that the bucket has lost", &|it| {
        root.contents.archives_of(it.source.topic_id).any(|(_, archive)| archive.has_missing())
    });
    add("the former audit log gets another name", &|it| it.name != it.source.name && it.topic_id == it.source.topic_id);
    add("with fewer replicas than before, for lack of brokers", &|it| factor_of(it) < it.source.replication_factor());

    let former_brokers = brokers_with_replicas(saved);
    let usual_factor = USUAL_FACTOR.min(restore.brokers.len());
    let too_few = format!(
        "with fewer than {usual_factor} replicas, because the point is from a smaller cluster (`ottla cluster rebalance \
         --min-replication-factor {usual_factor}` adds some)"
    );
    add(&too_few, &|it| was_held_down(factor_of(it), former_brokers, usual_factor));
    caveats
}

fn factor_of(topic: &RestoredTopic) -> usize {
    topic.placement.iter().map(Vec::len).min().unwrap_or(0)
}

/// A point does not list its brokers.
fn brokers_with_replicas(saved: &Image) -> usize {
    let partitions = saved.topics.iter().flat_map(|topic| &topic.partitions);
    BTreeSet::from_iter(partitions.flat_map(|partition| &partition.replicas)).len()
}

/// True if the size of the former cluster, and not a choice, may have left a topic with `factor` replicas.
fn was_held_down(factor: usize, former_brokers: usize, usual_factor: usize) -> bool {
    former_brokers <= factor && factor < usual_factor
}

pub(super) fn partial(root: &Root) -> String {
    let number = root.number();
    let outdated = first_few(&root.contents.outdated);
    format!("point {number} is partial: it lacks the newest records of {outdated}, so transactions may be incomplete")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_smaller_former_cluster_makes_few_replicas_a_caveat() {
        // The replicas, the former brokers, the usual factor of the new cluster, and the result.
        let table =
            [(1, 1, 3, true), (2, 2, 3, true), (1, 1, 2, true), (1, 3, 3, false), (1, 1, 1, false), (3, 1, 3, false)];
        for (factor, former_brokers, usual_factor, expected) in table {
            assert_eq!(was_held_down(factor, former_brokers, usual_factor), expected, "{factor} of {former_brokers}");
        }
    }
}
