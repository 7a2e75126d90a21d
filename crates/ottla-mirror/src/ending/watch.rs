//! Reports the records that the source has beyond the end of a promoted topic's copy, and the topics that a promoted
//! mirror lacks. Nothing can fence the source's producers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::ByPartition;
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::text::{counted, first_few};
use ottla_base::{CollectMap as _, PartitionIndex, Uuid};
use ottla_client::Topics;
use ottla_client::offsets::Position;
use ottla_metadata::{Ending, Image, Mirror, MirrorState, TopicMirror, TopicState};
use ottla_net::timer;

use super::end_offsets::{source_offsets, source_topics};
use crate::context::Context;
use crate::health::Subject;
use crate::{problem, topics};

const INTERVAL: Duration = Duration::from_secs(10);

/// The promoted topics of a mirror, by name.
type Promoted<'a> = BTreeMap<&'a str, (&'a TopicMirror, Ending)>;

/// The last news of the source. It stays while that is unreachable, which is usual after a move.
#[derive(Default)]
struct Known {
    source_ends: ByPartition<i64>,
    unmirrored: Vec<String>,
}

/// Watches the source of a mirror for as long as the future lives.
pub(crate) async fn watch(context: Arc<Context>, mirror_id: Uuid) {
    let mut known = Known::default();
    loop {
        report(&context, mirror_id, &mut known).await;
        timer::sleep(INTERVAL).await;
    }
}

async fn report(context: &Context, mirror_id: Uuid, Known { source_ends, unmirrored }: &mut Known) {
    let image = context.cluster.image();
    let promoted = promoted(&image, mirror_id);
    if let Some(mirror) = image.mirror_by_id(mirror_id).filter(|_| !promoted.is_empty()) {
        source_ends.extend(look_up(context, mirror, &promoted).await.unwrap_or_default());
    }
    if let Some(mirror) = image.mirror_by_id(mirror_id).filter(|mirror| mirror.state == MirrorState::Promoted)
        && let Ok(topics) = topics::unmirrored(context, mirror).await
    {
        *unmirrored = topics.into_keys().collect();
    }
    let mut excesses: BTreeMap<(&str, bool), i64> = BTreeMap::new();
    for (name, source_end) in source_ends.iter() {
        let Some((copy, ending)) = promoted.get(name.topic.as_str()) else { continue };
        let mirrored_end = copy.partition(PartitionIndex(name.partition)).end.as_ref().map(|end| end.mirrored_end.0);
        let sum = excesses.entry((name.topic.as_str(), *ending == Ending::Failover)).or_default();
        *sum = sum.saturating_add(excess(*source_end, mirrored_end));
    }
    let problems = excesses.into_iter().filter(|(_, count)| *count > 0);
    let problems = problems.map(|((topic, is_failover), count)| written(topic, is_failover, count));
    context.health.set_problems(mirror_id, Subject::Writes, problems.chain(left_behind(unmirrored)).collect());
}

fn promoted(image: &Image, mirror_id: Uuid) -> Promoted<'_> {
    let topics = image.topics_of_mirror(mirror_id).filter_map(|(topic, copy)| match copy.topic.state {
        TopicState::Promoted(ending) => Some((topic.name.as_str(), (copy, ending))),
        TopicState::Mirroring | TopicState::Stopping(_) => None,
    });
    topics.collect_map()
}

/// The high watermarks in those topics that the source still has; `None` if it cannot be asked.
async fn look_up(context: &Context, mirror: &Mirror, promoted: &Promoted<'_>) -> Option<ByPartition<i64>> {
    let source = context.sources.admin(&mirror.spec.source).ok()?;
    let names = Vec::from_iter(promoted.keys().copied());
    let metadata = source.client().metadata(Topics::Named(&names)).await.ok()?;
    problem::check_cluster_id(mirror, &metadata).ok()?;
    let mut found = source_topics(&metadata);
    found.retain(|name, topic| promoted.get(*name).is_some_and(|(copy, _)| topic.is(copy.topic.source_topic_id)));
    let counts = Vec::from_iter(found.into_iter().map(|(name, topic)| (name, topic.partition_count)));
    Some(source_offsets(source.client(), &counts, Position::End).await)
}

/// The offsets that only the source has. A partition that it has got later has no `mirrored_end`.
fn excess(source_end: i64, mirrored_end: Option<i64>) -> i64 {
    source_end.saturating_sub(mirrored_end.unwrap_or(0)).max(0)
}

fn left_behind(topics: &[String]) -> Option<Problem> {
    let message = format!(
        "the source has {} without a copy here ({})",
        counted(topics.len(), "topic", "topics"),
        first_few(topics)
    );
    (!topics.is_empty()).then(|| Problem::new(ProblemKind::SourceWritten, message))
}

fn written(topic: &str, is_failover: bool, count: i64) -> Problem {
    let offsets = counted(count, "offset", "offsets");
    let message = match is_failover {
        true => format!("topic {topic} lacks {offsets} that the source has beyond the point of the failover"),
        false => format!("topic {topic} lacks {offsets} that the source has got after the promotion"),
    };
    Problem::new(ProblemKind::SourceWritten, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_offsets_beyond_the_copy_are_reported() {
        assert_eq!([99, 100, 103].map(|source_end| excess(source_end, Some(100))), [0, 0, 3]);
        assert_eq!(excess(4, None), 4);
    }
}
