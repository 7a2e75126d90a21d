//! [`tend_queues`]: has the partitions' leaders create and delete the queues of the share groups that this node
//! coordinates.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Lane, Offset, PartitionIndex, TopicId, Workers};
use ottla_coordinator::{QueueChange, QueueWork};
use ottla_net::{Backoff, offload, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{COMMANDS_MAX, QueueAction, QueueCommand, QueueResult};
use tokio::sync::watch;

use super::hosted::HostedShard;
use crate::coordinators::{Leadership, Query, TaskQueue};
use crate::error::Failure;
use crate::queues::run_commands;
use crate::{ClusterView, Coordinators, Queues};

/// The pause after commands that have failed. It doubles with each further attempt, up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The least time between two searches for added partitions, each of which visits all topics.
const SEARCH_PAUSE: Duration = Duration::from_millis(100);

/// The longest time that a request waits for changes to queues. The requests have no timeout of their own, and clients
/// time out after 30 s.
pub const CHANGE_WAIT_MAX: Duration = Duration::from_secs(20);

/// The service that keeps the queues in step with the share groups that this node coordinates.
#[derive(Clone)]
pub struct ShareGroups {
    pub(crate) cluster: ClusterView,
    pub(crate) coordinators: Arc<Coordinators>,
    pub(crate) queues: Arc<Queues>,
    pub(crate) workers: Arc<dyn Workers>,
}

/// The groups that have work for leaders, and that [`tend_queues`] has not taken yet. A shard asks for one task for a
/// group at a time.
#[derive(Debug, Default)]
pub(super) struct QueueTasks {
    untaken: TaskQueue<(Arc<str>, Leadership)>,
    /// Changes whenever a task has made an attempt.
    attempted: watch::Sender<()>,
}

impl QueueTasks {
    /// Asks for a task for each of `group_ids`, which are in the shard of `leadership`.
    pub(super) fn add(&self, group_ids: Vec<Arc<str>>, leadership: &Leadership) {
        if !group_ids.is_empty() {
            self.untaken.add(group_ids.into_iter().map(|group_id| (group_id, leadership.clone())));
        }
    }
}

/// Does the work that the share groups of this node have for leaders, each group at its own pace. Never returns.
pub async fn tend_queues(service: ShareGroups) {
    let tasks = &service.coordinators.groups.shared().queue_tasks.untaken;
    let run_tasks = tasks.run(|(group_id, leadership)| tend(&service, group_id, leadership));
    tokio::join!(run_tasks, follow_added_partitions(&service));
}

/// Has the shards look for work whenever a topic has got more partitions. Returns when the node stops.
async fn follow_added_partitions(service: &ShareGroups) {
    let mut images = service.cluster.published().clone();
    let mut known = images.get();
    while images.changed().await {
        let before = std::mem::replace(&mut known, images.get());
        // A topic may have been created and extended between two images.
        let count_before = |topic_id| before.topics.by_id(topic_id).map_or(1, |topic| topic.partitions.len());
        if known.topics.iter().any(|topic| topic.partitions.len() > count_before(topic.topic_id)) {
            let shards = service.coordinators.groups.all();
            // A shard that is loading may have searched an older image.
            join_all(shards.iter().map(|shard| shard.loaded())).await;
            let find = move || shards.iter().for_each(|shard| _ = shard.execute(|shard, _| shard.find_queue_work()));
            offload(&*service.workers, Lane::Groups, find).await;
        }
        timer::sleep(SEARCH_PAUSE).await;
    }
}

/// Repeats a group's work until none is left, or until the shard ends. The next coordinator then finds the work in the
/// log.
async fn tend(service: &ShareGroups, group_id: Arc<str>, leadership: Leadership) {
    // A shard begins before the node publishes the image that made it the leader. An older image may lack a topic of
    // the group, which would count as deleted.
    leadership.appears_in(service.cluster.published()).await;
    let index = leadership.partition.topic_partition().partition;
    let leader_epoch = leadership.leader_epoch;
    let groups = &service.coordinators.groups;
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    while let Some(shard) = groups.of_partition(index).ok().filter(|it| it.leadership().leader_epoch == leader_epoch) {
        let attempt = attempt(service, &shard, &group_id).await;
        groups.shared().queue_tasks.attempted.send_replace(());
        match attempt {
            Ok(Attempt::NoWork) => return,
            Ok(Attempt::Done) => backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX),
            Err(code) => {
                tracing::debug!(group = &*group_id, %code, "failed to change the queues of a share group; retrying");
                backoff.wait().await;
            }
        }
    }
    groups.shared().queue_tasks.attempted.send_replace(());
}

/// The result of an attempt that has not failed.
enum Attempt {
    NoWork,
    Done,
}

async fn attempt(service: &ShareGroups, shard: &HostedShard, group_id: &str) -> Result<Attempt, ErrorCode> {
    let (work, wait_for) = shard
        .execute(|shard, _| {
            let outcome = shard.queue_work(group_id);
            let wait_for = outcome.wait_for;
            outcome.map(|work| (work, wait_for))
        })?
        .into_inner();
    if work.is_empty() {
        return Ok(Attempt::NoWork);
    }
    // Until then a failover can erase the decision, and the group would go on without its queues.
    shard.leadership().reaches(wait_for).await?;
    let results = join_all(work.iter().map(|work| carry_out(&service.queues, group_id, work))).await;
    let done = Vec::from_iter(work.into_iter().zip(&results).filter(|(_, it)| it.is_ok()).map(|(work, _)| work));
    let recorded = shard.execute(|shard, now| shard.on_queue_work_done(group_id, &done, now))?.into_inner();
    recorded.map_err(|error| Failure::from(error).code)?;
    results.into_iter().collect::<Result<(), _>>().map(|()| Attempt::Done)
}

async fn carry_out(queues: &Arc<Queues>, group_id: &str, work: &QueueWork) -> Result<(), ErrorCode> {
    let command = |index| QueueCommand {
        group_id: group_id.to_owned(),
        topic_id: work.topic_id,
        partition: PartitionIndex(index),
        action: match work.change {
            QueueChange::Create => QueueAction::Create(Offset::ZERO),
            QueueChange::Delete => QueueAction::Delete,
        },
    };
    let results = run_in_parts(queues, work.partitions.clone().map(command).collect()).await;
    results.into_iter().find_map(Result::err).map_or(Ok(()), |code| Err(error_code(code)))
}

/// Runs `commands`, and repeats those with a retriable error for `wait_max`, while `is_wanted` returns true.
pub async fn command_leaders(
    queues: &Arc<Queues>,
    commands: Vec<QueueCommand>,
    wait_max: Duration,
    is_wanted: impl Fn() -> bool,
) -> Vec<QueueResult> {
    let mut results = vec![Err(ErrorCode::CoordinatorNotAvailable.code()); commands.len()];
    let deadline = timer::now() + wait_max;
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    let is_open = |result: &QueueResult| result.as_ref().is_err_and(|code| error_code(*code).is_retriable());
    loop {
        let open = Vec::from_iter((0..commands.len()).filter(|at| is_open(&results[*at])));
        let again = run_in_parts(queues, open.iter().map(|at| commands[*at].clone()).collect()).await;
        open.into_iter().zip(again).for_each(|(at, result)| results[at] = result);
        if !results.iter().any(is_open) || timer::now() + backoff.delay() >= deadline {
            return results;
        }
        backoff.wait().await;
        if !is_wanted() {
            return results;
        }
    }
}

async fn run_in_parts(queues: &Arc<Queues>, commands: Vec<QueueCommand>) -> Vec<QueueResult> {
    let mut results = Vec::with_capacity(commands.len());
    for part in commands.chunks(COMMANDS_MAX) {
        results.extend(run_commands(queues, part.to_vec()).await);
    }
    results
}

/// The code of a command's error, which a newer leader may have sent.
fn error_code(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)
}

/// Waits until the queues of a group in `topic_ids` are deleted. Errors: those of its coordinator, and
/// COORDINATOR_NOT_AVAILABLE after [`CHANGE_WAIT_MAX`]; the deletion goes on all the same.
pub async fn queues_deleted(service: &ShareGroups, group_id: &str, topic_ids: &[TopicId]) -> Result<(), ErrorCode> {
    if topic_ids.is_empty() {
        return Ok(());
    }
    let mut attempted = service.coordinators.groups.shared().queue_tasks.attempted.subscribe();
    let deleted = async {
        loop {
            let query = Query::on_group(&service.coordinators, &service.cluster, group_id, |shard, _| {
                shard.deleting_queue_topics(group_id)
            });
            if !query.acknowledged().await?.iter().any(|topic_id| topic_ids.contains(topic_id)) {
                return Ok(());
            }
            attempted.changed().await.expect("the broker holds the sender");
        }
    };
    timer::timeout(CHANGE_WAIT_MAX, deleted).await.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))
}
