//! Repeating jobs. The rules, and the steps by which a tick gets exactly one job, are in [`ottla_queue::Schedules`].
//!
//! - `ticker.rs`: the task that adds the jobs. `records.rs`: a job as a record, and the search for it in the log.
//! - `owner.rs`: the rights and the quota with which they are added.

pub(super) mod owner;
mod records;
mod ticker;

use ottla_protocol::ErrorCode;
use ottla_protocol::queue::QueueReply;
use ottla_protocol::schedule::{Owner, SCHEDULE_PARTITION, Schedule, ScheduleAction, ScheduleStatus};
use ottla_queue::{CheckedSchedule, Schedules};

pub(super) use ticker::run_schedules;

use super::Queues;
use super::leader::LeaderQueues;
use crate::error::Failure;

/// Runs `action` on the schedules of a group's queue. The caller waits for the write. Blocks.
pub(super) fn apply(
    host: &Queues,
    leader: &LeaderQueues,
    group_id: &str,
    action: ScheduleAction,
    owner: Option<Owner>,
) -> Result<QueueReply, Failure> {
    if leader.id().1 != SCHEDULE_PARTITION {
        return Err(ErrorCode::InvalidRequest.into());
    }
    let mut outcome = match action {
        ScheduleAction::Set(schedule) => set(leader, group_id, *schedule, owner),
        ScheduleAction::Delete(name) => {
            with_schedules(leader, group_id, |schedules| Ok(Vec::from_iter(schedules.delete(group_id, &name))))
        }
        ScheduleAction::List { from, count } => {
            with_schedules(leader, group_id, |schedules| Ok(schedules.list(group_id, &from, count)))
        }
    };

    let topic = leader.partition.topic_partition().topic.as_str();
    for status in outcome.iter_mut().flatten().flatten() {
        status.denial = owner::denial(host, status.owner.as_ref(), topic);
    }
    Ok(outcome.map_or(QueueReply::NoQueue, |outcome| outcome.map_or_else(QueueReply::Invalid, QueueReply::Schedules)))
}

/// Schedules or the reason of a rejection; `None` if the group has no queue.
type Outcome = Option<Result<Vec<ScheduleStatus>, String>>;

fn set(leader: &LeaderQueues, group_id: &str, schedule: Schedule, owner: Option<Owner>) -> Outcome {
    let checked = check(leader, group_id, schedule);
    let outcome = with_schedules(leader, group_id, |schedules| {
        let status = schedules.set(group_id, checked?, owner, leader.now().wall).map_err(|error| error.to_string())?;
        Ok(vec![status])
    });
    leader.schedule_notify.notify_one();
    outcome
}

fn check(leader: &LeaderQueues, group_id: &str, schedule: Schedule) -> Result<CheckedSchedule, String> {
    let partition = &leader.partition;
    // A new leader loads the queues of other topics only for a request, so their ticks would wait for one.
    if !partition.config().queue.obeys_headers {
        return Err("a schedule needs a topic with queue.headers=true".to_owned());
    }
    let now = leader.now().wall;
    let checked = CheckedSchedule::new(schedule, now).map_err(|error| error.to_string())?;
    records::JobRecord::new(partition, group_id, checked.schedule(), checked.first_tick()).check(partition, now)?;
    Ok(checked)
}

fn with_schedules(
    leader: &LeaderQueues,
    group_id: &str,
    work: impl FnOnce(&mut Schedules) -> Result<Vec<ScheduleStatus>, String>,
) -> Outcome {
    leader.with_queues(|queues, _| queues.get_mut(group_id).is_some().then(|| work(&mut queues.schedules))).flatten()
}
