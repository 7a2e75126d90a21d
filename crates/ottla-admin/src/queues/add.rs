//! Adds jobs to a queue. A job is a record, and headers carry its delay and its unique id.

use std::time::Duration;

use bytes::Bytes;
use ottla_base::{Offset, Timestamp, queue_headers};
use ottla_client::{Producer, ProducerOptions, ProducerRecord};
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{QueueAction, QueueReply};
use schemars::JsonSchema;
use serde::Serialize;

use super::settings;
use crate::configs::Resource;
use crate::{Admin, Error, Result, queues};

/// A job to add.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewJob {
    /// The key, which chooses the partition. The default is the unique id, because its repeats must reach one partition.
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
    /// True once the topic is known to obey the headers of queues.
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
}

impl JobProducer<'_> {
    /// Adds `jobs` with the timestamp `now`, and returns their places once all are durable. Jobs without a key are spread evenly over the
    /// partitions, because each worker may read only some.
    ///
    /// Errors: [`queues::Error::HeadersIgnored`], before anything is added; [`queues::Error::PartlyAdded`]; or the failure of all jobs.
    pub async fn add(&mut self, jobs: Vec<NewJob>, now: Timestamp) -> Result<Vec<AddedJob>> {
        if !self.obeys_headers
            && jobs.iter().any(|job| job.delay.is_some() || job.due.is_some() || job.unique_id.is_some())
        {
            self.check_headers().await?;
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

    /// Returns true if queues skip `job`, because it repeats a unique id; `None` if its leader is unavailable, or too
    /// old to tell. That is no error, because the job is added.
    pub async fn is_duplicate(&self, job: AddedJob) -> Option<bool> {
        let actions = [(job.partition, QueueAction::CheckDuplicate(Offset(job.offset?)))];
        let topic = self.admin.topic(self.topic).await.ok()?;
        match self.admin.try_commands("", &topic, actions.into()).await.ok()?.remove(&job.partition)?? {
            QueueReply::IsDuplicate(is_duplicate) => Some(is_duplicate),
            _ => None,
        }
    }

    /// A topic without `queue.headers` would deliver a delayed job at once. A user who may only write to it has to know that.
    async fn check_headers(&mut self) -> Result<()> {
        match self.admin.describe_configs(&Resource::Topic(self.topic.to_owned())).await {
            Ok(configs) if settings::value(&configs, "queue.headers") == Some(true) => {}
            Ok(_) => return Err(queues::Error::HeadersIgnored(self.topic.to_owned()).into()),
            Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {}
            Err(error) => return Err(error),
        }
        self.obeys_headers = true;
        Ok(())
    }
}

impl NewJob {
    fn into_record(self, id: u64, timestamp: Timestamp) -> ProducerRecord {
        let NewJob { key, value, mut headers, delay, due, unique_id } = self;
        let unique_id = unique_id.map(Bytes::from);
        let time = match (due, delay) {
            (Some(due), _) => Some((queue_headers::DELIVER_AT, due.0.to_string().into())),
            (None, delay) => delay.map(|delay| (queue_headers::DELAY_MS, delay.as_millis().to_string().into())),
        };
        let added = time.into_iter().chain(unique_id.clone().map(|id| (queue_headers::UNIQUE, id)));
        headers.extend(added.map(|(name, value)| (name.to_owned(), Some(value))));
        ProducerRecord { id, partition: None, timestamp, key: key.or(unique_id), value, headers: headers.into() }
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
}
