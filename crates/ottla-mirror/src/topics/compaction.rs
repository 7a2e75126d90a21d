//! Lets this broker's replicas compact only what the source was permitted to. Records are copied sooner than settings, so a
//! copy may still have a cleanup policy that the source had ended before they were written.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::Problem;
use ottla_base::{Lane, Offset, TopicName};
use ottla_metadata::Mirror;
use ottla_net::{offload, timer};
use ottla_replica::Partition;

use super::configs::{self, Described};
use super::problems::TopicProblems;
use super::rollback::decides_deletion;
use super::source_topics::SourceTopics;
use crate::context::Context;

/// The shortest interval between two checks, however often the cleaner runs.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Checks the source once for each round of the cleaner, for as long as the future lives.
pub(crate) async fn confirm_policies(context: Arc<Context>, mirror: Arc<Mirror>) {
    loop {
        let backoff = context.config.live().get().storage.log_cleaner_backoff;
        timer::sleep(backoff.max(INTERVAL_MIN)).await;
        // The broker that copies the settings reports the same problems.
        let _ = confirm(&context, &mirror).await;
    }
}

async fn confirm(context: &Context, mirror: &Mirror) -> Result<(), Problem> {
    // Both must be older than the settings.
    let (mut replicas, now) = (compacted_replicas(context, mirror), context.clock.wall());
    if replicas.is_empty() {
        return Ok(());
    }

    let source_topics = SourceTopics::fetch(context, &mirror.spec, Some(mirror)).await?;
    let followed = source_topics.followed.iter().filter(|(source, _)| replicas.contains_key(&source.name));
    let followed = Vec::from_iter(followed.map(|(source, local)| (source, local.configs.clone())));
    let described = configs::describe(context, &mirror.spec, &followed, &mut TopicProblems::default()).await?;

    let current = described.iter().filter(|it| has_current_policy(it));
    let confirmed = Vec::from_iter(current.filter_map(|it| replicas.remove(&it.topic.name)).flatten());
    let apply = move || confirmed.iter().for_each(|(replica, end)| replica.confirm_policy(*end, now));
    offload(&*context.workers, Lane::Background, apply).await;
    Ok(())
}

/// Each with its high watermark.
fn compacted_replicas(context: &Context, mirror: &Mirror) -> BTreeMap<TopicName, Vec<(Arc<Partition>, Offset)>> {
    let mut replicas = BTreeMap::<_, Vec<_>>::new();
    for (topic, _) in context.cluster.image().topics_of_mirror(mirror.mirror_id) {
        for (index, _) in topic.indexed_partitions() {
            if let Some(replica) = context.partitions.replicas().get(topic.name.as_str(), index)
                && replica.is_mirrored()
                && replica.config().log.compaction.is_some()
            {
                let end = replica.high_watermark();
                replicas.entry(topic.name.clone()).or_default().push((replica, end));
            }
        }
    }
    replicas
}

fn has_current_policy(described: &Described<'_>) -> bool {
    let (here, source) = (&described.current, described.configs());
    here.keys()
        .chain(source.keys())
        .filter(|name| decides_deletion(name))
        .all(|name| here.get(name) == source.get(name))
}
