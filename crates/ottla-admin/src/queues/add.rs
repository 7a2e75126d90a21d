//! Adds jobs to a queue. A job is a record, and headers carry its delay, its unique id and its retries.

use std::str::FromStr;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{Offset, Timestamp, queue_headers};
use ottla_client::{Producer, ProducerOptions, ProducerRecord};
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{QueueAction, QueueReply};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{JobId, Uniqueness, settings};
use crate::configs::Resource;
use crate::{Admin, Error, Result, queues};

/// A job to add.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewJob {
    /// The key, which chooses the partition. The default is the id or the unique id, because its repeats must reach one partition.
    pub key: Option<Bytes>,
    /// The job's data.
    pub value: Option<Bytes>,
    /// The job's own headers.
    pub headers: Vec<(String, Option<Bytes>)>,
    /// The time from now until the job is due.
    pub delay: Option<Duration>,
    /// The time at which the job is due. It replaces `delay`.
    pub due: Option<Timestamp>,
    /// An id. The job is skipped if the topic has had the same one within `queue.unique.window.ms`.
    pub unique_id: Option<String>,
    /// The id by which the job can be found.
    pub id: Option<String>,
    /// The time for which that id keeps further jobs from being added.
    pub uniqueness: Option<Uniqueness>,
    /// The partition in which the id was found free, and the offset up to which it was.
    pub id_free_to: Option<(i32, Offset)>,
    /// The job waits for those with a lower number. The default is 0.
    pub priority: Option<u8>,
    /// The most deliveries of the job, in place of the group's.
    pub attempts: Option<u16>,
    /// The pause before its second attempt, in place of the group's.
    pub backoff: Option<Duration>,
    /// The pauses before its further attempts. The default is [`BackoffType::Exponential`].
    pub backoff_type: Option<BackoffType>,
}

/// The way in which a job's backoff changes from attempt to attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum BackoffType {
    /// It doubles.
    Exponential,
    /// It stays the same.
    Fixed,
}

/// The place of a job that was added.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct AddedJob {
    /// The partition.
    pub partition: i32,
    /// The offset; null if a retry has found that the job was already written.
    pub offset: Option<i64>,
}

/// Adds jobs to one topic.
#[derive(Debug)]
pub struct JobProducer<'a> {
    admin: &'a Admin,
    topic: &'a str,
    producer: Producer<'a>,
    /// True once the topic is known to obey the headers of jobs.
    obeys_headers: bool,
    /// The number of jobs without a key that were added.
    unkeyed: usize,
}

impl Admin {
    /// A producer of jobs for `topic`, which is not created. Errors: [`Error::UnknownTopic`].
    pub async fn job_producer<'a>(&'a self, topic: &'a str) -> Result<JobProducer<'a>> {
        self.topic(topic).await?;
        let producer = Producer::new(&self.cluster, topic, ProducerOptions::default()).await?;
        Ok(JobProducer { admin: self, topic, producer, obeys_headers: false, unkeyed: 0 })
    }

    /// Checks that `topic` obeys the options of jobs. It would deliver a delayed job at once, for example. A user who may not read
    /// the topic's configs has to know that.
    ///
    /// Errors: [`queues::Error::HeadersIgnored`].
    pub async fn check_job_headers(&self, topic: &str) -> Result<()> {
        match self.describe_configs(&Resource::Topic(topic.to_owned())).await {
            Ok(configs) if settings::value(&configs, "queue.headers") == Some(true) => Ok(()),
            Ok(_) => Err(queues::Error::HeadersIgnored(topic.to_owned()).into()),
            Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns for each of `jobs` if queues skip it, because it repeats a unique id; `None` if its leader is
    /// unavailable. That is no error, because the jobs are added.
    pub async fn find_duplicates(&self, topic: &str, jobs: &[AddedJob]) -> Vec<Option<bool>> {
        let action = |job: &AddedJob| Some((job.partition, QueueAction::CheckDuplicate(Offset(job.offset?))));
        let actions = Vec::from_iter(jobs.iter().filter_map(action));
        let mut replies = Vec::new();
        if !actions.is_empty()
            && let Ok(topic) = self.topic(topic).await
        {
            replies = self.try_listed_commands("", &topic, &actions).await.unwrap_or_default();
        }
        let mut replies = replies.into_iter();
        let is_duplicate = |job: &AddedJob| match job.offset.and_then(|_| replies.next())?? {
            QueueReply::IsDuplicate(is_duplicate) => Some(is_duplicate),
            _ => None,
        };
        jobs.iter().map(is_duplicate).collect()
    }
}

impl JobProducer<'_> {
    /// Adds `jobs` with the timestamp `now`, and returns their places once all are durable. Jobs without a key are spread evenly over the
    /// partitions, because each worker may read only some.
    ///
    /// Errors: those of [`Admin::check_job_headers`], before anything is added; [`queues::Error::PartlyAdded`]; or the
    /// failure of all jobs.
    pub async fn add(&mut self, jobs: Vec<NewJob>, now: Timestamp) -> Result<Vec<AddedJob>> {
        if !self.obeys_headers && jobs.iter().any(NewJob::has_options) {
            self.admin.check_job_headers(self.topic).await?;
            self.obeys_headers = true;
        }
        let mut added = vec![AddedJob::default(); jobs.len()];
        let records: Vec<ProducerRecord> = (0..).zip(jobs).map(|(id, job)| job.into_record(id, now)).collect();
        // The time chooses the first partition, so that producers of one job each do not all choose the same.
        self.producer.spread((now.0 as usize).wrapping_add(self.unkeyed));
        self.unkeyed += records.iter().filter(|record| record.key.is_none()).count();
        let mut report = self.producer.send(records).await;
        if let Some(failure) = report.failures.pop() {
            let source = Error::from(failure.error);
            return Err(match report.written {
                0 => source,
                added => queues::Error::PartlyAdded { added, source: Box::new(source) }.into(),
            });
        }
        for batch in report.batches {
            for (index, id) in (0..).zip(batch.record_ids) {
                added[id as usize] =
                    AddedJob { partition: batch.partition, offset: batch.base_offset.map(|base| base + index) };
            }
        }
        Ok(added)
    }
}

impl NewJob {
    /// Returns true if the job has an option that only a topic with `queue.headers=true` obeys.
    pub fn has_options(&self) -> bool {
        let has_id = self.id.is_some() || self.unique_id.is_some();
        let has_turn = self.delay.is_some() || self.due.is_some() || self.priority > Some(0);
        let has_retries = self.attempts.is_some() || self.backoff.is_some() || self.backoff_type.is_some();
        has_id || has_turn || has_retries
    }

    /// The job as a record, which its producer reports by `id`. The broker checks the values of the options.
    pub fn into_record(self, id: u64, timestamp: Timestamp) -> ProducerRecord {
        let key = self.key();
        let NewJob {
            value,
            mut headers,
            delay,
            due,
            unique_id,
            id_free_to,
            priority,
            attempts,
            backoff,
            backoff_type,
            ..
        } = self;
        let millis = |span: Duration| span.as_millis().to_string();
        let options = [
            (queue_headers::DELIVER_AT, due.map(|due| due.0.to_string())),
            (queue_headers::DELAY_MS, delay.filter(|_| due.is_none()).map(millis)),
            (queue_headers::UNIQUE, unique_id),
            (queue_headers::ID, self.id),
            (queue_headers::ID_UNUSED_FROM, id_free_to.map(|(_, offset)| offset.to_string())),
            (queue_headers::PRIORITY, priority.filter(|priority| *priority > 0).map(|priority| priority.to_string())),
            (queue_headers::ATTEMPTS, attempts.map(|attempts| attempts.to_string())),
            (queue_headers::BACKOFF_MS, backoff.map(millis)),
            (queue_headers::BACKOFF_TYPE, backoff_type.map(|backoff_type| backoff_type.name().to_owned())),
        ];
        headers.extend(options.into_iter().filter_map(|(name, text)| Some((name.to_owned(), Some(text?.into())))));
        let partition = id_free_to.map(|(partition, _)| partition);
        ProducerRecord { id, partition, timestamp, key, value, headers: headers.into() }
    }

    pub(super) fn key(&self) -> Option<Bytes> {
        self.key.clone().or_else(|| self.id.clone().or_else(|| self.unique_id.clone()).map(Bytes::from))
    }
}

impl AddedJob {
    /// The job's id in `topic`; `None` if its offset is not known.
    pub fn id(&self, topic: &str) -> Option<JobId> {
        Some(JobId::new(topic, self.partition, self.offset?))
    }
}

impl BackoffType {
    /// The value of the header `ottla-backoff-type`.
    pub fn name(self) -> &'static str {
        match self {
            BackoffType::Exponential => "exponential",
            BackoffType::Fixed => "fixed",
        }
    }
}

impl FromStr for BackoffType {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<BackoffType, &'static str> {
        let mut all = [BackoffType::Exponential, BackoffType::Fixed].into_iter();
        all.find(|backoff_type| backoff_type.name() == text).ok_or("write exponential or fixed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_and_the_unique_id_become_headers_and_the_id_is_the_default_key() {
        let job =
            NewJob { delay: Some(Duration::from_secs(90)), unique_id: Some("ann".to_owned()), ..NewJob::default() };
        let header = |name: &str, value: &'static str| (name.to_owned(), Some(Bytes::from(value)));
        let record = job.clone().into_record(0, Timestamp(5));
        assert_eq!(*record.headers, [header("ottla-delay-ms", "90000"), header("ottla-unique", "ann")]);
        assert_eq!(record.key, Some("ann".into()));

        let record = NewJob { key: Some("k".into()), due: Some(Timestamp(7)), ..job }.into_record(0, Timestamp(5));
        assert_eq!((record.key, &record.headers[0]), (Some("k".into()), &header("ottla-deliver-at", "7")));
    }

    #[test]
    fn retry_settings_become_headers() {
        let job = NewJob {
            attempts: Some(3),
            backoff: Some(Duration::from_secs(2)),
            backoff_type: "fixed".parse().ok(),
            ..NewJob::default()
        };
        assert!(job.has_options() && !NewJob::default().has_options());
        let expected = [("ottla-attempts", "3"), ("ottla-backoff-ms", "2000"), ("ottla-backoff-type", "fixed")];
        let expected = expected.map(|(name, value)| (name.to_owned(), Some(Bytes::from(value))));
        assert_eq!(*job.into_record(0, Timestamp(5)).headers, expected);
    }
}
