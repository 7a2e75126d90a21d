//! Keeps a copy from deleting by a policy that its source has changed. Records are copied sooner than settings, so a copy may still have a
//! policy that had ended before they were written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::{CallError, Problem};
use ottla_base::{Lane, Offset, TopicName};
use ottla_metadata::{
    AlterMirroredTopics, ConfigChange, ConfigResource, DELETION_PAUSED_AT, Mirror, MirrorError, MirrorState,
    RECORDS_PER_REQUEST_MAX, ResourceChange, TopicsChange,
};
use ottla_net::{offload, timer};
use ottla_replica::Partition;

use super::configs::{self, Described};
use super::copy_settings;
use super::problems::TopicProblems;
use super::rollback::decides_deletion;
use super::source_topics::SourceTopics;
use crate::context::Context;

/// The shortest interval between two checks, however often the cleaner runs.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The time that the source has for its settings at a failover.
const LAST_COPY_MAX: Duration = Duration::from_secs(2);

/// Copies the settings if the source responds at once, and returns those of `topics` that then have its policy.
pub(crate) async fn copy_last_settings(
    context: &Context,
    mirror: &Mirror,
    topics: &BTreeSet<String>,
) -> BTreeSet<TopicName> {
    // A paused mirror leaves its source alone.
    if mirror.state != MirrorState::Mirroring {
        return BTreeSet::new();
    }
    let confirming = async {
        copy_settings(context, mirror).await?;
        with_current_policy(context, mirror, |name| topics.contains(name.as_str())).await
    };
    timer::timeout(LAST_COPY_MAX, Box::pin(confirming)).await.ok().and_then(Result::ok).unwrap_or_default()
}

/// Pauses deletion in `topics`, which are still mirrored.
pub(crate) async fn pause_deletion(context: &Context, mirror: &Mirror, topics: &[TopicName]) -> Result<(), CallError> {
    let pause =
        ConfigChange { name: DELETION_PAUSED_AT.to_owned(), value: Some(context.clock.wall().0.max(0).to_string()) };
    let change = |name: &TopicName| ResourceChange {
        resource: ConfigResource::Topic(name.clone()),
        changes: vec![pause.clone()],
        based_on: None,
    };

    for chunk in topics.chunks(RECORDS_PER_REQUEST_MAX) {
        let change = TopicsChange::Configure(chunk.iter().map(change).collect());
        let outcomes = match context.decide(AlterMirroredTopics { mirror_id: mirror.mirror_id, change }).await {
            // Another attempt was faster, and has done the same.
            Err(CallError::Rejected(MirrorError::Ended)) => break,
            outcomes => outcomes?,
        };
        if let Some(error) = outcomes.into_iter().find_map(Result::err) {
            return Err(MirrorError::Invalid(format!("cannot pause deletion: {error}")).into());
        }
        tracing::warn!(
            code = "deletion-paused",
            mirror = mirror.name,
            topics = chunk.len(),
            "paused deletion in topics whose settings the source has not confirmed"
        );
    }
    Ok(())
}

/// Lets this broker's replicas compact what the source was permitted to. Checks once for each round of the cleaner, and never ends.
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

    let current = with_current_policy(context, mirror, |name| replicas.contains_key(name)).await?;
    let confirmed = Vec::from_iter(current.iter().filter_map(|name| replicas.remove(name)).flatten());
    let apply = move || confirmed.iter().for_each(|(replica, end)| replica.confirm_policy(*end, now));
    offload(&*context.workers, Lane::Background, apply).await;
    Ok(())
}

/// The wanted topics whose copy has the source's retention and cleanup policy.
async fn with_current_policy(
    context: &Context,
    mirror: &Mirror,
    is_wanted: impl Fn(&TopicName) -> bool,
) -> Result<BTreeSet<TopicName>, Problem> {
    let source_topics = SourceTopics::fetch(context, &mirror.spec, Some(mirror)).await?;
    let followed = source_topics.followed.iter().filter(|(source, _)| is_wanted(&source.name));
    let followed = Vec::from_iter(followed.map(|(source, local)| (source, local.configs.clone())));
    let described = configs::describe(context, &mirror.spec, &followed, &mut TopicProblems::default()).await?;
    Ok(described.iter().filter(|it| has_current_policy(it)).map(|it| it.topic.name.clone()).collect())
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
