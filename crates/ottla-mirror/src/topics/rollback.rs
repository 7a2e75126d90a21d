//! Finds the topics whose settings may have gone back in the source, as after a restore. Their copies may have the last
//! of some records, which an outdated retention or cleanup policy would erase.

use std::collections::BTreeSet;

use ottla_admin::TopicPartition;
use ottla_admin::mirrors::Problem;
use ottla_base::TopicName;
use ottla_metadata::{CopyFailure, DELETION_PAUSED_AT, Mirror, Topic};

use super::settings::Configs;
use crate::context::Context;
use crate::divergence::{self, Agreement};
use crate::groups::Local;

/// True if the topic setting `name` has a part in what is deleted.
pub(super) fn decides_deletion(name: &str) -> bool {
    ["cleanup.policy", DELETION_PAUSED_AT].contains(&name)
        || name.contains("retention.")
        || name.contains("compaction.lag.")
}

/// `configs` without retention and compaction. In this form, the source's pause of deletion outlasts a failover.
pub(super) fn keeping_all(configs: &Configs) -> Configs {
    let limits = [
        ("retention.ms", -1),
        ("retention.bytes", -1),
        ("min.compaction.lag.ms", i64::MAX),
        ("max.compaction.lag.ms", i64::MAX),
    ];
    let mut configs = configs.clone();
    configs.extend(limits.map(|(name, limit)| (name.to_owned(), limit.to_string())));
    configs
}

/// Those of `topics` for which the source is not known to be as new as the copy.
pub(super) async fn suspects(
    context: &Context,
    mirror: &Mirror,
    topics: BTreeSet<TopicName>,
) -> Result<BTreeSet<TopicName>, Problem> {
    if topics.is_empty() {
        return Ok(topics);
    }

    let source = context.sources.admin(&mirror.spec.source)?;
    let local = Local::now(context, mirror).await?;
    let copies = Vec::from_iter(topics.iter().filter_map(|name| Some(local.topic(name.as_str())?.0)));
    let partitions = Vec::from_iter(copies.iter().flat_map(|topic| partitions_of(topic)));
    let agreements = divergence::check(context, source.client(), &local.high_watermarks(&partitions).await).await;

    let agrees = |topic: &Topic| partitions_of(topic).all(|it| agreements.get(&it) == Some(&Agreement::Same));
    let suspects = copies.into_iter().filter(|topic| is_truncated(topic) || !agrees(topic));
    Ok(suspects.map(|topic| topic.name.clone()).collect())
}

fn partitions_of(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic.indexed_partitions().map(|(index, _)| TopicPartition::new(topic.name.as_str(), index.0))
}

/// A restored source uses its leader epochs again, so it may agree once it has grown.
fn is_truncated(topic: &Topic) -> bool {
    let Some(copy) = &topic.mirror else { return false };
    let mut failures = topic.indexed_partitions().filter_map(|(index, _)| copy.partition(index).failure);
    failures.any(|failure| matches!(failure, CopyFailure::Truncated { .. }))
}
