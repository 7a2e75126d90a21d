//! The migration to one ledger of dead jobs. Nothing else knows the consumer group `GROUP.redrive`.
//!
//! A stored queue may have *untracked* letters, from before its first tracked one. Each is dead unless that group's offset, its *place*,
//! has it. The queue's leader adopts them once no broker of the previous release is left, which would go on moving the place. Its progress
//! is in the queue's head, where that release reads it too, so the cluster can still go back.
//!
//! - `letters.rs`: reads the letters, at their leader. `places.rs`: reads a place, and deletes its group, at their coordinator.

mod letters;
mod places;

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, LeaderEpoch, Offset};
use ottla_coordinator::PartitionId;
use ottla_metadata::Image;
use ottla_net::Backoff;
use ottla_protocol::ErrorCode;
use ottla_protocol::adoption::{Adoption, AdoptionAction, AdoptionReply, Origin, UntrackedLetter};
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_queue::{Cause, DeadJob, IdHash, Policy};
use ottla_replica::Partition;

pub use self::places::delete_places;
use super::commands::ask;
use super::leader::LeaderQueues;
use super::{Queues, dead_letters, letter_log, policy_of, settings_of};
use crate::error::Failure;

/// The pauses after failures, as while a coordinator loads.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Returns once no queue of `leader` has untracked letters. The partition must not be mirrored.
pub(super) async fn adopt_letters(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) {
    let groups = leader.with_queues(|queues, _| {
        let with_untracked = queues.iter_mut().filter(|(_, queue)| queue.has_untracked_letters());
        Vec::from_iter(with_untracked.map(|(group_id, _)| group_id.clone()))
    });
    let Some(mut groups) = groups.filter(|groups| !groups.is_empty()) else { return };
    host.cluster.published().satisfies(Image::may_adopt_letters).await;

    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    while !groups.is_empty() {
        for group in std::mem::take(&mut groups) {
            if let Err(failure) = adopt_all(host, leader, &group).await {
                tracing::debug!(%group, error = %failure.code, "failed to adopt dead letters; retrying");
                groups.push(group);
            }
        }
        // The writer of letters also follows those of dead jobs.
        leader.dlq_notify.notify_one();
        backoff.wait().await;
    }
}

/// The state of a queue with `policy` that has untracked letters.
pub(super) fn state_of_unfinished(host: &Queues, leader: &LeaderQueues, policy: &Policy) -> Adoption {
    let may_begin = host.cluster.image().may_adopt_letters() && !leader.partition.is_mirrored();
    if may_begin && policy.letter_topic.is_some() { Adoption::Running } else { Adoption::Waiting }
}

/// Answers `action` about `group_id`, as the leader of `partition`.
pub(super) async fn serve(
    host: &Arc<Queues>,
    partition: Arc<Partition>,
    group_id: String,
    action: AdoptionAction,
) -> Result<AdoptionReply, Failure> {
    match action {
        AdoptionAction::ReadPlace(topic_id, index) => places::read(host, &group_id, (topic_id, index)).await,
        AdoptionAction::ListTopics => places::list_topics(host, &group_id).await,
        AdoptionAction::ReadLetters { end, place } => {
            let read = move || letters::read(&partition, &group_id, end, place);
            ottla_net::offload(&*host.workers, Lane::ColdRead, read).await
        }
    }
}

async fn adopt_all(host: &Arc<Queues>, leader: &Arc<LeaderQueues>, group_id: &str) -> Result<(), Failure> {
    let settings = settings_of(host, group_id);
    let policy = policy_of(host, &settings, &leader.partition);
    leader.with_queue(group_id, |queue, _| queue.set_policy(policy));
    if leader.with_queue(group_id, |queue, _| queue.has_untracked_letters()) != Some(true) {
        return Ok(());
    }

    let topic = settings.dead_letter_topic.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let default = dead_letters::target(&host.cluster.image(), &topic, leader.id())?;
    let log = letter_log::choose(host, leader, group_id, default).await?;
    let place = places::fetch(host, group_id, log).await?;

    loop {
        let Some(tracked) = leader.with_queue(group_id, |queue, _| queue.letter_log()) else { return Ok(()) };
        let tracked = tracked.filter(|it| it.topic_id == Some(log.0)).ok_or(ErrorCode::UnknownTopicId)?;
        let end = tracked.tracked_from;
        if end == Offset::ZERO {
            return Ok(());
        }

        let action = AdoptionAction::ReadLetters { end, place: place.clone() };
        let AdoptionReply::Letters { start, letters } = call(host, group_id, log, action).await? else {
            return Err(ErrorCode::UnknownServerError.into());
        };
        let jobs = host.offload(Lane::ColdRead, leader, move |host, leader| own_jobs(host, leader, letters)).await;
        leader.with_queue(group_id, |queue, now| queue.adopt(start..end, jobs, now));
        leader.write().request();
    }
}

/// The jobs of those `letters` that belong to the partition of `leader`. Blocks.
fn own_jobs(host: &Queues, leader: &LeaderQueues, letters: Vec<UntrackedLetter>) -> Vec<DeadJob> {
    let (name, image) = (leader.partition.topic_partition(), host.cluster.image());
    let count = image.topics.by_id(leader.id().0).map_or(1, |topic| topic.partitions.len());

    // A former topic of the same name may have had more partitions.
    let is_own =
        |it: &Origin| it.topic == name.topic.as_str() && it.partition as usize % count == name.partition.0 as usize;
    let job = |UntrackedLetter { letter, died_at, origin, id, attempts, was_rejected }| DeadJob {
        letter,
        offset: origin.offset,
        died_at,
        id: id.as_deref().map(IdHash::of),
        attempts,
        cause: if was_rejected { Cause::Rejected } else { Cause::Exhausted },
        owns_offset: has_had(&leader.partition, &origin),
    };
    letters.into_iter().filter(|letter| is_own(&letter.origin)).map(job).collect()
}

/// Returns false if the offset of `origin` may belong to another record: in a recreated topic, or after an unclean election.
fn has_had(partition: &Partition, origin: &Origin) -> bool {
    let has_epoch = |epoch| partition.with_log(|log| log.epoch_at(origin.offset)) == Some(LeaderEpoch(epoch));
    let is_in_log = || origin.offset < partition.log().log_end_offset() && origin.leader_epoch.is_none_or(has_epoch);
    origin.topic_id == Some(partition.topic_id()) && (origin.offset < partition.log_start_offset() || is_in_log())
}

async fn call(
    host: &Arc<Queues>,
    group_id: &str,
    to: PartitionId,
    action: AdoptionAction,
) -> Result<AdoptionReply, Failure> {
    match ask(host, group_id, to, QueueAction::Adoption(action)).await? {
        QueueReply::Adoption(reply) => Ok(reply),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}
