//! Creates and pauses queues, ends the backoff of jobs, and redrives and removes dead jobs.

use std::time::Duration;

use hyper::StatusCode;
use ottla_admin::queues::{self, CreatedQueue, LetterId, NewQueue, QueueName, Rate, Redriven};
use ottla_admin::records::{Cursor, Record};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::call::Call;
use crate::error::{Error, Result};

/// The most bytes of a record that a preview shows.
const SHOWN_BYTES_MAX: usize = 64 << 10;

/// The settings of a queue. One that is absent keeps its value, or gets its default in a new queue.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateQueue {
    /// The most deliveries of a job.
    pub(crate) attempts: Option<u16>,
    /// The pause before the second attempt, which doubles with each further one.
    pub(crate) backoff_ms: Option<u64>,
    /// The longest pause.
    pub(crate) backoff_max_ms: Option<u64>,
    /// The time for which a job belongs to its worker, unless that renews the lock.
    pub(crate) lock_ms: Option<u64>,
    /// The limit of deliveries. `window_ms` is 1000 by default, and a `max` of 0 removes the limit.
    pub(crate) rate: Option<Rate>,
    /// The most jobs that all workers together hold at a time; 0 removes the limit.
    pub(crate) concurrency: Option<u32>,
    /// True to deliver the jobs of one key one at a time and in order.
    pub(crate) order_by_key: Option<bool>,
    /// The topic for dead jobs. The default is `dlq.GROUP`.
    pub(crate) dead_letter_topic: Option<String>,
    /// The partition count of a new topic. The default is 1.
    pub(crate) partitions: Option<i32>,
    /// The replication factor of new topics. By default that of the brokers.
    pub(crate) replication_factor: Option<i16>,
    /// False to respond with 409 if the topic has records and is not a queue. By default they become jobs.
    pub(crate) convert: Option<bool>,
}

/// The result of a pause, or of its end.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Pause {
    pub(crate) paused: bool,
    /// The brokers that have not confirmed the change, and may still act as before.
    pub(crate) unresponsive_brokers: Vec<i32>,
}

/// One job, or all if both fields are absent. A dead job is named by the place of its `letter`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct JobChoice {
    pub(crate) partition: Option<i32>,
    pub(crate) offset: Option<i64>,
}

/// The result of a retry.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Retry {
    /// The number of jobs that were chosen, as counted just before.
    pub(crate) jobs: u64,
}

/// The result of a redrive.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Redrive {
    /// The number of jobs that were chosen, as counted just before.
    pub(crate) jobs: u64,
    /// Null in a dry run.
    pub(crate) outcome: Option<Redriven>,
}

impl CreateQueue {
    /// Creates what is missing of the queue `name`, and applies the settings. A dry run only checks them.
    pub(crate) async fn run(self, call: &Call, name: QueueName, dry_run: bool) -> Result<Option<CreatedQueue>> {
        if self.attempts == Some(0) {
            return Err(Error::invalid("attempts must be at least 1"));
        }
        let queue = NewQueue {
            name,
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            attempts: self.attempts,
            backoff: self.backoff_ms.map(Duration::from_millis),
            backoff_max: self.backoff_max_ms.map(Duration::from_millis),
            lock: self.lock_ms.map(Duration::from_millis),
            rate: self.rate,
            concurrency: self.concurrency,
            order_by_key: self.order_by_key,
            dead_letter_topic: self.dead_letter_topic,
            may_convert: self.convert.unwrap_or(true),
        };
        if dry_run {
            call.changes().validate_queue(&queue).await?;
            return Ok(None);
        }
        Ok(Some(call.changes().create_queue(&queue).await?))
    }
}

/// Pauses the queue `name`, or resumes it.
pub(crate) async fn set_paused(call: &Call, name: &QueueName, paused: bool, dry_run: bool) -> Result<Pause> {
    let unresponsive_brokers = match dry_run {
        true => call.views().describe_queue(name).await.map(|_| Vec::new())?,
        false => call.changes().set_queue_paused(name, paused).await?,
    };
    Ok(Pause { paused, unresponsive_brokers })
}

/// Removes the dead job of `letter` for good, and returns that.
pub(crate) async fn remove_dead_job(call: &Call, name: &QueueName, letter: LetterId, dry_run: bool) -> Result<Record> {
    let record = dead_letter(call, name, letter).await?;
    if !dry_run {
        call.changes().remove_dead_job(name, letter).await?;
    }
    Ok(record)
}

/// The beginning of `letter`. Errors: its job is not dead.
async fn dead_letter(call: &Call, name: &QueueName, letter: LetterId) -> Result<Record> {
    let only = Cursor::from_iter([(letter.partition, letter.offset.max(0)..letter.offset.saturating_add(1))]);
    let mut page = call.changes().dead_jobs(name, Some(only), 1, SHOWN_BYTES_MAX, &call.console.read_limits).await?;

    let unknown = || ottla_admin::Error::from(queues::Error::UnknownDeadJob { group: name.group.clone(), letter });
    Ok(page.jobs.pop().ok_or_else(unknown)?.record)
}

impl JobChoice {
    /// Makes the jobs available at once. Returns the record of a single one too.
    pub(crate) async fn retry(self, call: &Call, name: &QueueName, dry_run: bool) -> Result<(Option<Record>, Retry)> {
        let place = self.place()?;
        let retrying = call.views().describe_queue(name).await?.summary.jobs.retrying;
        let Some((partition, offset)) = place else {
            if !dry_run {
                call.changes().retry_jobs_now(name).await?;
            }
            return Ok((None, Retry { jobs: retrying }));
        };
        let record = call.reader().record(partition, offset, SHOWN_BYTES_MAX).await?;
        if !dry_run && !call.changes().retry_job(name, partition, offset).await? {
            let message =
                format_args!("group {} has not had the job at offset {offset} of partition {partition}", name.group);
            return Err(Error::new(StatusCode::CONFLICT, message));
        }
        Ok((Some(record), Retry { jobs: 1 }))
    }

    /// Gives dead jobs all their attempts again. Returns the letter of a single one too.
    pub(crate) async fn redrive(
        self,
        call: &Call,
        name: &QueueName,
        dry_run: bool,
    ) -> Result<(Option<Record>, Redrive)> {
        let (admin, limits, now) = (call.changes(), &call.console.read_limits, call.console.now());
        let Some((partition, offset)) = self.place()? else {
            // The description only leaves the number out where this says why it cannot be had.
            admin.dead_jobs(name, None, 1, 0, limits).await?;
            let jobs = admin.describe_queue(name).await?.summary.dead.unwrap_or(0);
            let outcome = if dry_run { None } else { Some(admin.redrive_all(name, limits, now).await?) };
            return Ok((None, Redrive { jobs, outcome }));
        };
        let letter = LetterId { partition, offset };
        let record = dead_letter(call, name, letter).await?;
        let outcome = if dry_run { None } else { Some(admin.redrive_one(name, letter, limits, now).await?) };
        Ok((Some(record), Redrive { jobs: 1, outcome }))
    }

    /// Half of a place must not be taken for all jobs.
    pub(crate) fn place(&self) -> Result<Option<(i32, i64)>> {
        match (self.partition, self.offset) {
            (None, None) => Ok(None),
            (Some(partition @ 0..), Some(offset)) if (0..i64::MAX - 1).contains(&offset) => {
                Ok(Some((partition, offset)))
            }
            _ => Err(Error::invalid("name a valid partition and offset for one job, or neither for all")),
        }
    }
}
