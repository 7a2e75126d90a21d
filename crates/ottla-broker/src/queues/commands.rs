//! Runs [`QueueCommand`]s: those of clients and other brokers on the queues that this broker leads, and its own
//! wherever they belong.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::queue_headers::LETTER_TOPIC;
use ottla_base::{DueKey, Lane, LeaderEpoch, Mark, Offset, Timestamp};
use ottla_coordinator::PartitionId;
use ottla_metadata::{AclOperation, Image};
use ottla_net::{ConnectionInfo, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::adoption::Adoption;
use ottla_protocol::dead::DeadAction;
use ottla_protocol::job::JobStatus;
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_protocol::queue::{
    self, COMMANDS_MAX, QueueAction, QueueCommand, QueueReply, QueueResult, QueueStatus, RECORDS_MAX,
};
use ottla_protocol::schedule::{Owner, ScheduleAction};
use ottla_queue::{PartitionQueues, Queue};
use ottla_records::batches;
use ottla_replica::{Isolation, OffsetLookup, Partition};
use ottla_security::acl::{Resource, Rights};

use super::forged_letters::authorize_letter;
use super::leader::LeaderQueues;
use super::measure::measure;
use super::{
    Queues, adoption, change_of, check_group, check_topic, dead_jobs, jobs, open, policy_of, schedules, settings_of,
    wait_max,
};
use crate::ClusterView;
use crate::audit::Attempts;
use crate::cluster::inter_broker::INTERNAL_CALL_VERSION;
use crate::cluster::links::BatchedRequest;
use crate::error::Failure;
use crate::topics::internal::QUEUE_STATE;

/// The most lists of schedules in a request, each of which may be large.
const SCHEDULE_LISTS_MAX: usize = 16;

/// The most changed jobs in a response.
const CHANGES_MAX: usize = 1000;

/// Sends each of `commands` to the leader of its partition, once.
pub(crate) fn run_commands(
    host: &Arc<Queues>,
    commands: Vec<QueueCommand>,
) -> impl Future<Output = Vec<QueueResult>> + use<> {
    join_all(commands.into_iter().map(|command| route(host.clone(), command)))
}

/// Sends one command to the leader of its partition, and waits for it for a limited time.
pub(super) async fn ask(
    host: &Arc<Queues>,
    group_id: &str,
    (topic_id, partition): PartitionId,
    action: QueueAction,
) -> Result<QueueReply, Failure> {
    let command = QueueCommand { group_id: group_id.to_owned(), topic_id, partition, action };
    let result = timer::timeout(wait_max(host), Box::pin(route(host.clone(), command))).await;

    let result = result.map_err(|_| ErrorCode::RequestTimedOut)?;
    result.map_err(|code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError).into())
}

/// Serves the encoded commands of a client with `rights`, or of another broker if there are none.
pub async fn serve_commands(
    host: Arc<Queues>,
    client: ConnectionInfo,
    rights: Option<Rights>,
    body: Bytes,
) -> Result<Bytes, ErrorCode> {
    let commands = queue::decode_commands(&body).and_then(bounded).ok_or(ErrorCode::InvalidRequest)?;
    drop(body);
    let serve = async |command: QueueCommand| match &rights {
        Some(rights) => serve_client(&host, &client, rights, command).await,
        None => run(&host, command, None).await,
    };
    let results = join_all(commands.into_iter().map(serve)).await;
    Ok(queue::encode_results(
        &results.into_iter().map(|result| result.map_err(|it| it.code.code())).collect::<Vec<_>>(),
    ))
}

async fn serve_client(
    host: &Arc<Queues>,
    client: &ConnectionInfo,
    rights: &Rights,
    command: QueueCommand,
) -> Result<QueueReply, Failure> {
    let (image, id) = (host.cluster.image(), (command.topic_id, command.partition));
    authorize(&image, rights, &command)?;
    let mut attempts = Attempts::new(&host.authorization, client);
    change_of(&image, &command).into_iter().for_each(|change| attempts.add((), change));

    let outcome = run(host, command, Some(schedules::owner::of(&image, client))).await;
    let code = match &outcome {
        Ok(QueueReply::NoQueue | QueueReply::Invalid(_)) => ErrorCode::InvalidRequest,
        Ok(_) => ErrorCode::None,
        Err(failure) => failure.code,
    };
    attempts.settle(vec![((), code.code())]).await;

    let mut reply = outcome?;
    if let QueueReply::Groups(groups) = &mut reply {
        groups.retain(|group| rights.allows(AclOperation::Describe, Resource::group(group)));
    }
    redact(&mut reply, || check_topic(&image, rights, AclOperation::Read, id).is_ok());
    Ok(reply)
}

/// Removes the data of jobs from `reply`, unless the client `may_read` their topic. Reasons and results may quote it.
fn redact(reply: &mut QueueReply, may_read: impl Fn() -> bool) {
    let redact_job = |job: &mut JobStatus| {
        if (job.reason.is_some() || job.result.is_some() || job.progress.is_some()) && !may_read() {
            (job.reason, job.result, job.progress) = (None, None, None);
        }
    };
    match reply {
        QueueReply::Job(job) | QueueReply::Found { job: Some((job, _)), .. } => redact_job(job),
        QueueReply::Changes { jobs, .. } => jobs.iter_mut().for_each(redact_job),
        QueueReply::Schedules(schedules) if !may_read() => {
            for status in schedules {
                status.schedule.value.clear();
                status.schedule.headers.clear();
            }
        }
        _ => (),
    }
}

/// Gives the lists of jobs among `commands` equal shares of a response; `None` if there are too many commands.
fn bounded(mut commands: Vec<QueueCommand>) -> Option<Vec<QueueCommand>> {
    let lists_schedules = |it: &&QueueCommand| matches!(it.action, QueueAction::Schedules(ScheduleAction::List { .. }));
    if commands.len() > COMMANDS_MAX || commands.iter().filter(lists_schedules).count() > SCHEDULE_LISTS_MAX {
        return None;
    }
    let counts = Vec::from_iter(commands.iter_mut().filter_map(|command| match &mut command.action {
        QueueAction::ListOpen { count, .. }
        | QueueAction::ListWaiting { count, .. }
        | QueueAction::ListDelayed { count, .. }
        | QueueAction::ListCompleted { count, .. }
        | QueueAction::Dead(DeadAction::List { count, .. }) => Some(count),
        _ => None,
    }));
    let share = RECORDS_MAX / counts.len().max(1);
    for count in counts {
        *count = (*count).min(share);
    }

    // Each of these jobs may have a result and a progress.
    let share = (CHANGES_MAX / commands.len().max(1)).max(1);
    for command in &mut commands {
        if let QueueAction::ListChanges { count, .. } = &mut command.action {
            *count = (*count).min(share);
        }
    }
    Some(commands)
}

async fn route(host: Arc<Queues>, command: QueueCommand) -> QueueResult {
    let id = (command.topic_id, command.partition);
    host.cluster.image().topics.by_id(command.topic_id).ok_or(ErrorCode::UnknownTopicId.code())?;
    let to = host.cluster.leader_of(id).ok_or(ErrorCode::NotLeaderOrFollower.code())?;
    if to == host.cluster.broker_id() {
        return run(&host, command, None).await.map_err(|failure| failure.code.code());
    }
    let result = tokio::select! {
        biased;
        result = host.command_links.send(to, command) => result,
        () = host.cluster.leader_changes(id, to) => None,
    };
    result.unwrap_or(Err(ErrorCode::NotLeaderOrFollower.code()))
}

fn authorize(image: &Image, rights: &Rights, command: &QueueCommand) -> Result<(), Failure> {
    use AclOperation::{Describe, Read, Write};
    let id = (command.topic_id, command.partition);
    let (on_group, on_topic) = match command.action {
        QueueAction::Describe
        | QueueAction::DescribeJob(_)
        | QueueAction::FindJob(_)
        | QueueAction::ListChanges { .. }
        | QueueAction::ListOpen { .. }
        | QueueAction::ListWaiting { .. }
        | QueueAction::ListDelayed { .. }
        | QueueAction::ListCompleted { .. }
        | QueueAction::Dead(DeadAction::List { .. }) => (Describe, Describe),
        QueueAction::Reopen(_)
        | QueueAction::Dead(_)
        | QueueAction::RetryNow
        | QueueAction::Purge
        | QueueAction::Drain { .. }
        | QueueAction::Cancel(_)
        | QueueAction::Remove(_)
        | QueueAction::Promote(_) => (Read, Read),
        QueueAction::Schedules(ScheduleAction::List { .. }) => (Describe, Read),
        QueueAction::Schedules(ScheduleAction::Set(_) | ScheduleAction::Delete(_)) => (Read, Write),
        QueueAction::CheckDuplicate(_) => return check_topic(image, rights, Write, id),
        QueueAction::CountMarkers(_) | QueueAction::ListGroups | QueueAction::DescribeLog => {
            return check_topic(image, rights, Describe, id);
        }
        QueueAction::Create(_) | QueueAction::Reset(_) | QueueAction::Delete | QueueAction::Adoption(_) => {
            return Err(ErrorCode::ClusterAuthorizationFailed.into());
        }
    };
    if let QueueAction::Schedules(ScheduleAction::Set(schedule)) = &command.action {
        let mut letters = schedule.headers.iter().filter(|(name, _)| name == LETTER_TOPIC);
        letters.try_for_each(|(_, topic)| authorize_letter(rights, topic.as_bytes()))?;
    }
    rights.check(on_group, Resource::group(&command.group_id))?;
    check_topic(image, rights, on_topic, id)
}

/// Returns true if `action` adds jobs or changes their state. A mirror would undo that with the source's next position.
fn changes_jobs(action: &QueueAction) -> bool {
    use QueueAction::{Cancel, Dead, Drain, Promote, Purge, Remove, Reopen, RetryNow, Schedules};
    matches!(
        action,
        Reopen(_)
            | RetryNow
            | Purge
            | Drain { .. }
            | Cancel(_)
            | Remove(_)
            | Promote(_)
            | Dead(DeadAction::Redrive(_) | DeadAction::Remove(_) | DeadAction::Purge(_))
            | Schedules(ScheduleAction::Set(_))
    )
}

/// A schedule that `command` sets belongs to `owner`.
async fn run(host: &Arc<Queues>, command: QueueCommand, owner: Option<Owner>) -> Result<QueueReply, Failure> {
    let QueueCommand { group_id, topic_id, partition, action } = command;
    check_group(&group_id)?;
    let partition = host.partitions.get_by_id(topic_id, partition)?;
    let leader_epoch = partition.leader_epoch()?;
    if action == QueueAction::DescribeLog {
        return Ok(QueueReply::Log(partition.log_start_offset()..high_watermark(&partition, leader_epoch)?));
    }
    if let QueueAction::Adoption(action) = action {
        return adoption::serve(host, partition, group_id, action).await.map(QueueReply::Adoption);
    }
    if changes_jobs(&action) {
        match partition.check_writable() {
            // A command's error is only a code.
            Err(error @ ottla_replica::Error::Mirrored) => return Ok(QueueReply::Invalid(error.to_string())),
            checked => checked?,
        }
    }
    let creates = matches!(action, QueueAction::Create(_) | QueueAction::Reset(_));
    if !creates && host.cluster.image().topics.by_name(QUEUE_STATE).is_none() {
        return Ok(if action == QueueAction::Delete { QueueReply::Done } else { QueueReply::NoQueue });
    }
    let leader = open(host, &partition)?;
    let deadline = timer::now() + wait_max(host);
    leader.loaded(deadline).await?;
    let reply = host
        .offload(Lane::ColdRead, &leader, move |host, leader| apply(host, leader, &group_id, action, owner))
        .await?;
    // This also fails if the queues have ended meanwhile, and only seemed to be missing.
    leader.write().confirmed(deadline).await?;
    Ok(reply)
}

/// Blocks.
fn apply(
    host: &Queues,
    leader: &LeaderQueues,
    group_id: &str,
    action: QueueAction,
    owner: Option<Owner>,
) -> Result<QueueReply, Failure> {
    // An idle queue may not have its latest settings yet.
    let policy = policy_of(host, &settings_of(host, group_id), &leader.partition);
    leader.with_queue(group_id, |queue, _| queue.set_policy(policy));
    let change =
        |work: &dyn Fn(&mut Queue)| leader.with_queue(group_id, |queue, _| work(queue)).map(|()| QueueReply::Done);
    let reset = |start: Offset, is_forced: bool| {
        let start = start.max(leader.partition.log_start_offset());
        leader.rewind(group_id, start, |queues: &mut PartitionQueues, now| {
            if is_forced || queues.get_mut(group_id).is_none() {
                queues.reset(group_id, start, policy, now);
            }
            Ok(Some(QueueReply::Done))
        })
    };
    let reply = match action {
        QueueAction::Describe => measure(leader, group_id)?.map(|it| {
            let outside_workers = leader.roster.list(group_id, leader.now().wall);
            let adoption = match it.status.adoption {
                Adoption::Done => Adoption::Done,
                _ => adoption::state_of_unfinished(host, leader, &policy),
            };
            QueueReply::Status(Box::new(QueueStatus { outside_workers, adoption, ..it.status }))
        }),
        QueueAction::ListOpen { from, count } => leader.with_queue(group_id, |queue, now| {
            QueueReply::Open(queue.open_records(from..Offset::MAX, now).take(count).collect())
        }),
        QueueAction::ListWaiting { from, count } => jobs::list_waiting(leader, group_id, from, count)?,
        QueueAction::ListDelayed { from, count } => jobs::list_delayed(leader, group_id, from, count)?,
        QueueAction::ListCompleted { from, count } => jobs::list_completed(leader, group_id, from, count)?,
        QueueAction::DescribeJob(offset) => jobs::status(leader, group_id, offset)?.map(QueueReply::Job),
        QueueAction::FindJob(id) => jobs::find(leader, group_id, &id)?,
        QueueAction::ListChanges { after, count } => leader.with_queue(group_id, |queue, now| {
            let (jobs, last) = queue.changes(after, count, now);
            QueueReply::Changes { jobs, last }
        }),
        QueueAction::Remove(offset) => jobs::change(leader, group_id, offset, Queue::remove_job)?,
        QueueAction::Cancel(offset) => jobs::change(leader, group_id, offset, Queue::cancel)?,
        QueueAction::Promote(offset) => jobs::change(leader, group_id, offset, Queue::promote)?,
        QueueAction::Schedules(action) => Some(schedules::apply(host, leader, group_id, action, owner)?),
        QueueAction::Reopen(offsets) => reopen(leader, group_id, offsets)?,
        QueueAction::Dead(action) => dead_jobs::apply(leader, group_id, action)?,
        QueueAction::DescribeLog | QueueAction::Adoption(_) => unreachable!("they need no queues"),
        QueueAction::RetryNow => change(&Queue::retry_now),
        QueueAction::Purge => {
            let end = end_offset(leader)?;
            change(&|queue| queue.purge(end))
        }
        QueueAction::Drain { delayed } => {
            let end = end_offset(leader)?;
            // As a rewind, it keeps the records that it drops from counting as lost.
            leader.rewind(group_id, Offset::MAX, |queues, now| {
                Ok(queues.get_mut(group_id).map(|queue| queue.drain(end, delayed, now)).map(|()| QueueReply::Done))
            })?
        }
        QueueAction::ListGroups => leader
            .with_queues(|queues, _| QueueReply::Groups(queues.iter_mut().map(|(id, _)| id.to_string()).collect())),
        QueueAction::CountMarkers(from) => {
            Some(QueueReply::Markers(leader.partition.promotion_markers().count_in(from..Offset::MAX).unsigned_abs()))
        }
        QueueAction::CheckDuplicate(offset) => {
            let is_indexed = leader.partition.config().queue.obeys_headers && offset >= Offset::ZERO;
            Some(QueueReply::IsDuplicate(is_indexed && mark_of(&leader.partition, offset)? == Some(Mark::Duplicate)))
        }
        QueueAction::Create(start) => reset(start, false)?,
        QueueAction::Reset(start) => reset(start, true)?,
        QueueAction::Delete => leader.rewind(group_id, Offset::MAX, |queues, _| {
            queues.delete(group_id);
            queues.schedules.delete_group(group_id);
            Ok(Some(QueueReply::Done))
        })?,
    };
    Ok(reply.unwrap_or(QueueReply::NoQueue))
}

/// Errors: POLICY_VIOLATION while the queue has `queue.max.open.records`.
fn reopen(leader: &LeaderQueues, group_id: &str, offsets: Vec<Offset>) -> Result<Option<QueueReply>, Failure> {
    if offsets.len() > RECORDS_MAX {
        return Err(ErrorCode::InvalidRequest.into());
    }
    let partition = &*leader.partition;
    let end = end_offset(leader)?;
    let obeys_headers = leader.with_queue(group_id, |queue, _| queue.delayed_from()).flatten().is_some();
    let mut found = BTreeMap::new();
    for &offset in offsets.iter().filter(|offset| **offset < end) {
        if has_record(partition, offset)? {
            found.insert(offset, if obeys_headers { mark_of(partition, offset)? } else { None });
        }
    }
    leader.rewind(group_id, found.keys().next().copied().unwrap_or(Offset::MAX), |queues, _| {
        let Some(queue) = queues.get_mut(group_id) else { return Ok(None) };
        if queue.counts().total() >= queue.policy().open_max {
            return Err(ErrorCode::PolicyViolation.into());
        }
        // Retention has not been waiting for these records until now.
        let found = found.split_off(&partition.log_start_offset());
        found.iter().for_each(|(offset, mark)| queue.reopen(*offset, *mark));
        let missing = offsets.into_iter().filter(|offset| !found.contains_key(offset)).collect();
        Ok(Some(QueueReply::Reopened { missing }))
    })
}

/// Returns false if the record at `offset`, which is below the high watermark, was deleted, compacted or lost.
pub(super) fn has_record(partition: &Partition, offset: Offset) -> Result<bool, Failure> {
    let is_in_log = partition.log().locate(offset..offset + 1)?.is_some();
    let is_certain = !is_in_log || partition.config().log.compaction.is_none();
    if is_certain && !partition.evicted_offsets().contains(&offset) {
        return Ok(is_in_log);
    }
    let (bytes, _) = partition.read_batches(offset..offset + 1, 0, Isolation::ReadUncommitted)?;
    let batches = batches(bytes).flatten().filter(|batch| !batch.header().attributes.is_control());
    let mut records = batches.flat_map(|batch| batch.records(usize::MAX)).flatten();
    Ok(records.any(|record| record.offset == offset))
}

/// The mark of the record at `offset`, if it has one. Errors: OFFSET_NOT_AVAILABLE while the due index has not reached
/// it.
pub(super) fn mark_of(partition: &Partition, offset: Offset) -> Result<Option<Mark>, Failure> {
    let ahead = partition.look_ahead(offset, 1, DueKey::last_due_at(Timestamp(i64::MAX)), 0)?;
    match ahead.marks.first() {
        _ if ahead.index_end <= offset => Err(ErrorCode::OffsetNotAvailable.into()),
        Some((marked, mark)) if *marked == offset => Ok(Some(*mark)),
        _ => Ok(None),
    }
}

/// The high watermark, once a new leader knows it.
pub(super) fn end_offset(leader: &LeaderQueues) -> Result<Offset, Failure> {
    high_watermark(&leader.partition, leader.leader_epoch)
}

pub(super) fn high_watermark(partition: &Partition, leader_epoch: LeaderEpoch) -> Result<Offset, Failure> {
    let found = partition.find_offset(OffsetLookup::Latest, Isolation::ReadUncommitted, Some(leader_epoch))?;
    Ok(found.ok_or(ErrorCode::OffsetNotAvailable)?.offset)
}

impl BatchedRequest for QueueCommand {
    type Request = ShareAcknowledgeRequest;
    type Reply = QueueResult;

    const VERSION: i16 = INTERNAL_CALL_VERSION;
    const PURPOSE: &'static str = "queues";
    const WEIGHT_MAX: usize = COMMANDS_MAX;

    fn request(items: &[QueueCommand], cluster: &ClusterView, _: u64) -> Option<ShareAcknowledgeRequest> {
        let mut request = queue::request_of(items);
        queue::prove(&mut request.unknown_tagged_fields, &cluster.proof()?);
        Some(request)
    }

    fn replies(_: &[QueueCommand], response: &ShareAcknowledgeResponse) -> Vec<QueueResult> {
        queue::results_of(response).unwrap_or_default()
    }
}
