//! Keeps the dead jobs of queues in step with the partitions that have their letters. A job whose letter is deleted is no longer dead.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, Offset, TopicId};
use ottla_coordinator::PartitionId;
use ottla_metadata::Image;
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_queue::{LetterLog, Queue};
use ottla_settings::ShareGroupSettings;

use super::Queues;
use super::commands::ask;
use super::leader::LeaderQueues;
use crate::error::Failure;

/// The pause between two looks at the letters of queues that have dead jobs.
pub(super) const FOLLOW_PAUSE: Duration = Duration::from_secs(10);

/// The dead-letter topic of a group with `settings`, if it exists.
pub(super) fn tracked_topic(image: &Image, settings: &ShareGroupSettings) -> Option<TopicId> {
    Some(image.topics.by_name(settings.dead_letter_topic.as_deref()?)?.topic_id)
}

/// The partition for the next letters of a group. A queue that has none yet keeps `default` from now on.
pub(super) async fn choose(
    host: &Arc<Queues>,
    leader: &LeaderQueues,
    group_id: &str,
    default: PartitionId,
) -> Result<PartitionId, Failure> {
    let facts = leader.with_queue(group_id, |queue, _| {
        (queue.letter_log(), queue.policy().letter_topic, queue.has_untracked_letters())
    });
    match facts {
        Some((Some(log), ..)) => Ok((default.0, log.partition)),
        Some((None, Some(_), has_untracked)) => {
            let tracked_from = if has_untracked { describe(host, default).await?.end } else { Offset::ZERO };
            let log = LetterLog { topic_id: Some(default.0), partition: default.1, tracked_from };
            leader.with_queue(group_id, |queue, _| queue.track_letters(log));
            Ok(default)
        }
        _ => Ok(default),
    }
}

/// Looks at the letters of all queues that have dead jobs. Returns false if none has. No letter may be in flight.
pub(super) async fn follow(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) -> bool {
    let logs = leader.with_queues(|queues, _| {
        Vec::from_iter(queues.iter_mut().filter_map(|(group_id, queue)| Some((group_id.clone(), log_of_dead(queue)?))))
    });
    let logs = logs.unwrap_or_default();

    for (group_id, log) in &logs {
        // An error repeats at the next look.
        let Ok(letters) = describe(host, *log).await else { continue };
        let (group_id, log) = (group_id.clone(), *log);
        host.offload(Lane::ColdRead, leader, move |_, leader| keep_within(leader, &group_id, log, letters)).await;
    }
    leader.write().request();
    !logs.is_empty()
}

/// The partition that has the letters of the dead jobs of `queue`; `None` if there are none.
fn log_of_dead(queue: &Queue) -> Option<PartitionId> {
    let log = queue.letter_log()?;
    queue.tally()?.oldest?;
    Some((log.topic_id?, log.partition))
}

/// Leaves a group only the dead jobs that have one of `letters` in `log`.
fn keep_within(leader: &LeaderQueues, group_id: &str, log: PartitionId, letters: Range<Offset>) {
    let change = |change: &dyn Fn(&mut Queue) -> u64| {
        let changed = leader.with_queue(group_id, |queue, _| (log_of_dead(queue) == Some(log)).then(|| change(queue)));
        changed.flatten().unwrap_or(0)
    };

    // Each step lets the workers in.
    while change(&|queue| queue.purge_dead(letters.start)) > 0 {}
    change(&|queue| queue.on_letters_lost(letters.end));
}

/// The offsets from the log start to the high watermark of `id`.
async fn describe(host: &Arc<Queues>, id: PartitionId) -> Result<Range<Offset>, Failure> {
    match ask(host, "", id, QueueAction::DescribeLog).await? {
        QueueReply::Log(offsets) => Ok(offsets),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}
