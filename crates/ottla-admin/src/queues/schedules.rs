//! Sets, lists and deletes the schedules of a queue: jobs that the cluster adds at each tick.

use std::collections::BTreeMap;

use ottla_base::Timestamp;
use ottla_protocol::ApiKey;
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_protocol::schedule::{SCHEDULE_PARTITION, Schedule, ScheduleAction, ScheduleStatus, Timing};
use ottla_queue::CheckedSchedule;
use schemars::JsonSchema;
use serde::Serialize;

use super::QueueName;
use crate::topics::Topic;
use crate::{Admin, Error, Result, queues};

/// The time zone of a cron expression for which the user names none.
pub const DEFAULT_ZONE: &str = "UTC";

/// A schedule, and how far it has come.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ScheduleDescription {
    /// Its name in its queue, and the key of its jobs.
    pub name: String,
    /// The cron expression; null with an interval.
    pub cron: Option<String>,
    /// The time zone of the cron expression.
    pub zone: Option<String>,
    /// The interval; null with a cron expression.
    pub every_ms: Option<u64>,
    /// The value of its jobs.
    pub value: String,
    /// The headers of its jobs, besides those that the broker adds.
    pub headers: Vec<ScheduleHeader>,
    /// True if a tick adds no job while the last one is waiting or delayed.
    pub skip_if_waiting: bool,
    /// The next tick, in milliseconds since 1970. It is in the past while its job cannot be added.
    pub next_tick: Option<i64>,
    /// The last tick that has a job.
    pub last_tick: Option<i64>,
    /// The id of that job.
    pub last_job: Option<String>,
    /// The user who has last set it, with whose rights it runs; null if it was stored without one.
    pub owner: Option<String>,
    /// The reason why it skips its ticks; null unless its owner has lost the right to add jobs.
    pub denial: Option<String>,
}

/// A header of the jobs of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ScheduleHeader {
    /// The name.
    pub key: String,
    /// The value.
    pub value: String,
}

impl ScheduleDescription {
    /// The owner, for a table.
    pub fn owner_in_words(&self) -> String {
        match (&self.owner, &self.denial) {
            (None, _) => "none".to_owned(),
            (Some(owner), None) => owner.clone(),
            (Some(owner), Some(_)) => format!("{owner} (denied)"),
        }
    }
}

/// Makes the checks of `schedule` that need no topic, and returns its first tick after `now`. Errors:
/// [`queues::Error::InvalidSchedule`].
pub fn check_schedule(schedule: &Schedule, now: Timestamp) -> Result<Timestamp> {
    let checked = CheckedSchedule::new(schedule.clone(), now);
    Ok(checked.map_err(|error| queues::Error::InvalidSchedule(error.to_string()))?.first_tick())
}

impl Admin {
    /// Creates or replaces a schedule. Repeating it neither skips nor repeats a tick. Errors:
    /// [`queues::Error::InvalidSchedule`], [`queues::Error::UnknownQueue`].
    pub async fn set_schedule(&self, queue: &QueueName, schedule: Schedule) -> Result<ScheduleDescription> {
        // The broker would close the connection for a request that is far too large. It checks the ticks by its own clock.
        check_schedule(&schedule, Timestamp(0))?;
        let topic = self.topic(&queue.topic).await?;
        let mut set = self.run_on_schedules(queue, &topic, ScheduleAction::Set(Box::new(schedule))).await?;
        set.pop().ok_or(Error::InvalidResponse(ApiKey::ShareAcknowledge))
    }

    /// Deletes a schedule, and returns it. The jobs that it has added stay. Errors: [`queues::Error::UnknownSchedule`],
    /// [`queues::Error::UnknownQueue`].
    pub async fn delete_schedule(&self, queue: &QueueName, name: &str) -> Result<ScheduleDescription> {
        let topic = self.topic(&queue.topic).await?;
        let mut deleted = self.run_on_schedules(queue, &topic, ScheduleAction::Delete(name.to_owned())).await?;
        deleted.pop().ok_or_else(|| unknown(queue, name))
    }

    /// One schedule. Errors: those of [`Admin::delete_schedule`].
    pub async fn describe_schedule(&self, queue: &QueueName, name: &str) -> Result<ScheduleDescription> {
        let first = self.schedules_from(queue, name, 1).await?.pop();
        first.filter(|schedule| schedule.name == name).ok_or_else(|| unknown(queue, name))
    }

    /// All schedules of a queue, by name. Errors: [`queues::Error::UnknownQueue`].
    pub async fn list_schedules(&self, queue: &QueueName) -> Result<Vec<ScheduleDescription>> {
        self.schedules_from(queue, "", usize::MAX).await
    }

    /// The first `count` schedules from the name `from` on. Errors: [`queues::Error::UnknownQueue`].
    pub async fn schedules_from(
        &self,
        queue: &QueueName,
        from: &str,
        count: usize,
    ) -> Result<Vec<ScheduleDescription>> {
        let topic = self.topic(&queue.topic).await?;
        let mut all: Vec<ScheduleDescription> = Vec::new();
        while all.len() < count {
            let from = all.last().map_or_else(|| from.to_owned(), |last| format!("{}\0", last.name));
            let action = ScheduleAction::List { from, count: count - all.len() };
            let part = self.run_on_schedules(queue, &topic, action).await?;
            if part.is_empty() {
                break;
            }
            all.extend(part);
        }
        Ok(all)
    }

    async fn run_on_schedules(
        &self,
        queue: &QueueName,
        topic: &Topic,
        action: ScheduleAction,
    ) -> Result<Vec<ScheduleDescription>> {
        let actions = BTreeMap::from([(SCHEDULE_PARTITION.0, QueueAction::Schedules(action))]);
        let mut replies = self.run_commands(&queue.group, topic, actions).await?;
        match replies.remove(&SCHEDULE_PARTITION.0) {
            Some(QueueReply::Schedules(all)) => Ok(all.into_iter().map(|status| describe(queue, status)).collect()),
            Some(QueueReply::Invalid(reason)) => Err(queues::Error::InvalidSchedule(reason).into()),
            Some(QueueReply::NoQueue) => Err(queues::Error::UnknownQueue(queue.clone()).into()),
            _ => Err(Error::InvalidResponse(ApiKey::ShareAcknowledge)),
        }
    }
}

impl ScheduleDescription {
    /// Describes a schedule that is not set yet, and so has no owner and no ticks.
    pub fn of(Schedule { name, timing, value, headers, skip_if_waiting }: Schedule) -> ScheduleDescription {
        let (cron, zone, every_ms) = match timing {
            Timing::Cron { expression, zone } => (Some(expression), Some(zone), None),
            Timing::Every { millis } => (None, None, Some(millis)),
        };
        let headers = headers.into_iter().map(|(key, value)| ScheduleHeader { key, value }).collect();
        ScheduleDescription { name, cron, zone, every_ms, value, headers, skip_if_waiting, ..Default::default() }
    }
}

fn describe(queue: &QueueName, status: ScheduleStatus) -> ScheduleDescription {
    ScheduleDescription {
        owner: status.owner.map(|owner| owner.principal.to_string()),
        denial: status.denial,
        next_tick: status.next_tick.map(|tick| tick.0),
        last_tick: status.last_job.map(|(tick, _)| tick.0),
        last_job: status.last_job.map(|(_, offset)| format!("{}:{}:{offset}", queue.topic, SCHEDULE_PARTITION.0)),
        ..ScheduleDescription::of(status.schedule)
    }
}

fn unknown(queue: &QueueName, name: &str) -> Error {
    queues::Error::UnknownSchedule { queue: queue.clone(), name: name.to_owned() }.into()
}
