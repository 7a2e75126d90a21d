//! One job by its [`JobId`]: looks it up, cancels it, or runs it before its time.

use std::str::FromStr;
use std::time::Duration;

use ottla_base::Offset;
use ottla_net::timer;
use ottla_protocol::job::{self as wire, JobStatus, REASON_FORGOTTEN};
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_protocol::{ApiKey, ErrorCode};
use schemars::JsonSchema;
use serde::{Serialize, Serializer};

use super::dead::{HEADER_PREFIX, is_denial};
use super::{DeadJob, LetterId, QueueName};
use crate::records::{ReadLimits, Record};
use crate::{Admin, Error, Result, queues};

/// The place of a job's record. As a text it is `TOPIC:PARTITION:OFFSET`.
#[derive(Debug, Clone, PartialEq, Eq, JsonSchema, derive_more::Display)]
#[schemars(with = "String")]
#[display("{topic}:{partition}:{offset}")]
pub struct JobId {
    /// The queue's topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
}

/// A job, as the queue of one group knows it.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Job {
    /// `TOPIC:PARTITION:OFFSET`.
    pub id: JobId,
    /// Its state.
    pub state: JobState,
    /// The number of its deliveries so far; null if the queue no longer knows.
    pub attempts: Option<u16>,
    /// The end of its delay, its lock or its backoff, in milliseconds since 1970.
    pub until: Option<i64>,
    /// The member that holds an active job.
    pub worker: Option<String>,
    /// The last reason that a worker gave for a failure. It needs the right to read the topic, and lists leave it out.
    pub reason: Option<String>,
    /// The result with which a worker accepted it. It needs the right to read the topic, and lists leave it out.
    pub result: Option<String>,
    /// True if the result was longer than 4,096 bytes, and only its beginning is kept.
    pub result_truncated: bool,
    /// The last progress that a worker has reported. It needs the right to read the topic, and lists leave it out.
    pub progress: Option<String>,
    /// The place of a dead job's letter; null if it has none.
    pub letter: Option<LetterId>,
    /// Its key, value and headers, if they were read.
    #[serde(skip)]
    pub record: Option<Record>,
}

/// The state of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema, derive_more::Display)]
#[serde(rename_all = "lowercase")]
#[display(rename_all = "lowercase")]
pub enum JobState {
    /// It is due, and waits for a worker or for an earlier job of its key.
    Waiting,
    /// It is not due yet.
    Delayed,
    /// A worker holds it.
    Active,
    /// It waits for the end of its backoff.
    Retrying,
    /// It has failed for good, and is not in the dead-letter topic yet.
    Dying,
    /// A worker has accepted it.
    Completed,
    /// It was rejected, or has used up its attempts.
    Dead,
    /// It was cancelled.
    Cancelled,
    /// It is never delivered: it repeats a unique id, is for another group, or its transaction was aborted.
    Skipped,
    /// It will not be delivered, and the queue does not know how it ended.
    Finished,
}

impl Admin {
    /// Looks up a job in the queue of `group`, without its record.
    ///
    /// Errors: [`Error::UnknownTopic`], [`Error::UnknownPartition`], [`queues::Error::UnknownQueue`],
    /// [`queues::Error::UnknownJob`].
    pub async fn describe_job(&self, group: &str, id: &JobId) -> Result<Job> {
        self.run_on_job(group, id, QueueAction::DescribeJob).await
    }

    /// Cancels a waiting, delayed or retrying job, which is then never delivered to `group`. It may be repeated.
    ///
    /// Errors: those of [`Admin::describe_job`], [`queues::Error::NotCancellable`],
    /// [`queues::Error::TooManyJobsAhead`].
    pub async fn cancel_job(&self, group: &str, id: &JobId) -> Result<Job> {
        self.run_on_job(group, id, QueueAction::Cancel).await?.if_cancelled()
    }

    /// Cancels a job, or has one that has ended count as cancelled, which drops its result, ends its death and frees its id.
    /// Errors: those of [`Admin::cancel_job`].
    pub async fn remove_job(&self, group: &str, id: &JobId) -> Result<Job> {
        self.run_on_job(group, id, QueueAction::Remove).await?.if_cancelled()
    }

    /// Looks a job up until it has ended, or `wait` is over. Errors: those of [`Admin::describe_job`].
    pub async fn await_job(&self, group: &str, id: &JobId, wait: Duration) -> Result<Job> {
        let (started_at, deadline) = (timer::now(), timer::now() + wait);
        loop {
            let job = self.describe_job(group, id).await?;
            if job.state.has_ended() || timer::now() >= deadline {
                return Ok(job);
            }
            timer::sleep_until(deadline.min(timer::now() + poll_pause(timer::now() - started_at))).await;
        }
    }

    /// Ends the delay or the backoff of a job. One that is waiting already stays so.
    ///
    /// Errors: those of [`Admin::describe_job`], [`queues::Error::NotPromotable`], [`queues::Error::TooManyJobsAhead`].
    pub async fn promote_job(&self, group: &str, id: &JobId) -> Result<Job> {
        let job = self.run_on_job(group, id, QueueAction::Promote).await?;
        match job.state {
            JobState::Waiting => Ok(job),
            state => Err(queues::Error::NotPromotable { id: job.id, state }.into()),
        }
    }

    /// Adds about `record_bytes_max` of its record to a `job` of `group`, unless that is deleted, or the user may not read it. The
    /// letter of a dead job stands in for a deleted record, and for a reason that the queue has forgotten.
    pub async fn with_record(
        &self,
        group: &str,
        job: Job,
        record_bytes_max: usize,
        limits: &ReadLimits,
    ) -> Result<Job> {
        let JobId { topic, partition, offset } = &job.id;
        let record = if_readable(self.reader(topic, limits).record(*partition, *offset, record_bytes_max).await)?;
        let job = Job { record, ..job };

        let lacks_reason = job.reason.as_deref().is_none_or(|reason| reason == REASON_FORGOTTEN);
        let Some(letter) = job.letter.filter(|_| lacks_reason || job.record.is_none()) else { return Ok(job) };
        let read = async {
            let topic = self.dead_letter_topic(group).await?;
            self.reader(&topic, limits).record(letter.partition, letter.offset, record_bytes_max).await
        };
        Ok(match if_readable(read.await)? {
            Some(letter) => job.completed_by(DeadJob::new(letter)),
            None => job,
        })
    }

    async fn run_on_job(&self, group: &str, id: &JobId, action: fn(Offset) -> QueueAction) -> Result<Job> {
        let unknown = || Error::from(queues::Error::UnknownJob(id.clone()));
        let topic = self.topic(&id.topic).await?;
        topic.partition(id.partition)?;
        if id.offset < 0 {
            return Err(unknown());
        }
        let actions = [(id.partition, action(Offset(id.offset)))];
        let mut replies = match self.run_commands(group, &topic, actions.into()).await {
            Err(error) if error.code() == Some(ErrorCode::PolicyViolation) => {
                return Err(queues::Error::TooManyJobsAhead(topic.name).into());
            }
            replies => replies?,
        };
        match replies.remove(&id.partition) {
            Some(QueueReply::Job(status)) => Job::new(&id.topic, id.partition, status).ok_or_else(unknown),
            Some(QueueReply::NoQueue) => {
                Err(queues::Error::UnknownQueue(QueueName::new(&id.topic, Some(group))).into())
            }
            _ => Err(Error::InvalidResponse(ApiKey::ShareAcknowledge)),
        }
    }
}

impl Job {
    /// `None` if the partition has no job at the offset of `status`.
    pub(super) fn new(topic: &str, partition: i32, status: JobStatus) -> Option<Job> {
        let JobStatus { offset, state, attempts, reason, result, progress, letter } = status;
        let (state, until, worker) = match state {
            wire::JobState::Waiting => (JobState::Waiting, None, None),
            wire::JobState::Delayed { until } => (JobState::Delayed, Some(until.0), None),
            wire::JobState::Active { member_id, until } => (JobState::Active, Some(until.0), Some(member_id)),
            wire::JobState::Retrying { until } => (JobState::Retrying, Some(until.0), None),
            wire::JobState::Dying => (JobState::Dying, None, None),
            wire::JobState::Completed => (JobState::Completed, None, None),
            wire::JobState::Dead => (JobState::Dead, None, None),
            wire::JobState::Cancelled => (JobState::Cancelled, None, None),
            wire::JobState::Skipped => (JobState::Skipped, None, None),
            wire::JobState::Finished => (JobState::Finished, None, None),
            wire::JobState::Missing => return None,
        };
        let id = JobId::new(topic, partition, offset.0);
        let result_truncated = result.as_deref().is_some_and(wire::is_truncated);
        let letter = letter.map(|(partition, offset)| LetterId { partition: partition.0, offset: offset.0 });
        Some(Job {
            id,
            state,
            attempts,
            until,
            worker,
            reason,
            result,
            result_truncated,
            progress,
            letter,
            record: None,
        })
    }

    fn completed_by(self, DeadJob { worker_reason, record: mut letter, .. }: DeadJob) -> Job {
        letter.partition = self.id.partition;
        letter.offset = self.id.offset;
        letter.headers.retain(|(name, _)| !name.bytes.starts_with(HEADER_PREFIX.as_bytes()));
        Job { reason: worker_reason.or(self.reason), record: self.record.or(Some(letter)), ..self }
    }

    fn if_cancelled(self) -> Result<Job> {
        match self.state {
            JobState::Cancelled => Ok(self),
            state => Err(queues::Error::NotCancellable { id: self.id, state }.into()),
        }
    }
}

impl JobState {
    /// Returns true if the job is not delivered again, unless an operator says so.
    pub fn has_ended(self) -> bool {
        !matches!(self, JobState::Waiting | JobState::Delayed | JobState::Active | JobState::Retrying | JobState::Dying)
    }
}

/// `None` if the record is deleted, or the user may not read it.
fn if_readable(read: Result<Record>) -> Result<Option<Record>> {
    match read {
        Ok(record) => Ok(Some(record)),
        Err(
            Error::UnknownRecord { .. } | Error::UnknownTopic(_) | Error::Queue(queues::Error::NoDeadLetterTopic(_)),
        ) => Ok(None),
        Err(error) if is_denial(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The pause between two looks of a caller that has `waited` for a change. It adds at most a fifth to the wait.
pub fn poll_pause(waited: Duration) -> Duration {
    (waited / 5).clamp(Duration::from_millis(2), Duration::from_millis(250))
}

impl JobId {
    /// The id of the job at `offset` in a partition of `topic`.
    pub fn new(topic: &str, partition: i32, offset: i64) -> JobId {
        JobId { topic: topic.to_owned(), partition, offset }
    }
}

impl Serialize for JobId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl FromStr for JobId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<JobId, &'static str> {
        let parse = || {
            let (topic, place) = text.split_once(':')?;
            let (partition, offset) = place.split_once(':')?;
            Some(JobId::new(topic, partition.parse().ok()?, offset.parse().ok()?))
        };
        let id = parse().filter(|id| !id.topic.is_empty() && id.partition >= 0 && id.offset >= 0);
        id.ok_or("a job's id is TOPIC:PARTITION:OFFSET, as in mail:0:17")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_a_topic_a_partition_and_an_offset() {
        let id: JobId = "dlq.mail-2:3:17".parse().unwrap();
        assert_eq!(id, JobId::new("dlq.mail-2", 3, 17));
        assert_eq!(serde_json::to_string(&id).unwrap(), r#""dlq.mail-2:3:17""#);
        for wrong in
            ["", "mail", "0:17", ":0:17", "mail:0:", "mail:-1:0", "mail:0:-1", "mail:0:1:2", "mail:2147483648:0"]
        {
            assert!(wrong.parse::<JobId>().is_err(), "{wrong}");
        }
    }
}
