//! The unfinished jobs of a queue: lists those that were delivered, ends their backoff, and purges all.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, Offset};
use ottla_protocol::queue::{OpenRecord, OpenState, QueueAction, QueueReply, RECORDS_MAX};
use schemars::JsonSchema;
use serde::Serialize;

use super::{JobState, QueueName};
use crate::{Admin, Result, queues};

/// A job that its queue has taken in and not finished. Jobs that no worker has asked for yet, and delayed ones, are only in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct OpenJob {
    /// The job's partition.
    pub partition: i32,
    /// The job's offset.
    pub offset: i64,
    /// The number of its deliveries so far.
    pub attempts: u16,
    /// Its state: waiting, active, retrying or dying.
    pub state: JobState,
    /// The member that holds an active job.
    pub member_id: Option<String>,
    /// The end of the lock of an active job, or of the backoff of a retrying one, in milliseconds since 1970.
    pub until: Option<i64>,
}

impl Admin {
    /// Lists up to `count` open jobs: the first of each partition whose leader responds, sorted by partition and offset.
    pub async fn open_jobs(&self, name: &QueueName, count: usize) -> Result<Vec<OpenJob>> {
        let topic = self.topic(&name.topic).await?;
        let action = QueueAction::ListOpen { from: Offset(0), count: count.min(RECORDS_MAX) };
        let actions = topic.partition_numbers().into_iter().map(|partition| (partition, action.clone())).collect_map();
        let mut ranked = Vec::new();
        for (partition, reply) in self.try_commands(&name.group, &topic, actions).await? {
            if let Some(QueueReply::Open(records)) = reply {
                ranked.extend(records.into_iter().map(|record| OpenJob::new(partition, record)).enumerate());
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        let mut jobs: Vec<OpenJob> = ranked.into_iter().take(count).map(|(_, job)| job).collect();
        jobs.sort_by_key(|job| (job.partition, job.offset));
        Ok(jobs)
    }

    /// Ends the backoff of one job. A finished job is delivered again, with all its attempts. Returns false if the log or the queue does
    /// not have the job.
    pub async fn retry_job(&self, name: &QueueName, partition: i32, offset: i64) -> Result<bool> {
        let topic = self.topic(&name.topic).await?;
        topic.partition(partition)?;
        let actions = BTreeMap::from([(partition, QueueAction::Reopen(vec![Offset(offset)]))]);
        let reply = self.run_commands(&name.group, &topic, actions).await?.remove(&partition);
        Ok(matches!(reply, Some(QueueReply::Reopened { missing }) if missing.is_empty()))
    }

    /// Ends the backoff of all jobs that wait for a retry. Errors: [`queues::Error::UnknownQueue`].
    pub async fn retry_jobs_now(&self, name: &QueueName) -> Result<()> {
        self.run_everywhere(name, QueueAction::RetryNow).await
    }

    /// Finishes all jobs without running them, also active and delayed ones. Their records stay in the topic, and other groups keep theirs.
    /// Errors: [`queues::Error::UnknownQueue`].
    pub async fn purge_queue(&self, name: &QueueName) -> Result<()> {
        self.run_everywhere(name, QueueAction::Purge).await
    }

    /// Like [`Admin::purge_queue`], but active jobs stay, and so do the delayed and retrying ones unless `delayed`.
    pub async fn drain_queue(&self, name: &QueueName, delayed: bool) -> Result<()> {
        self.run_everywhere(name, QueueAction::Drain { delayed }).await
    }

    async fn run_everywhere(&self, name: &QueueName, action: QueueAction) -> Result<()> {
        let topic = self.topic(&name.topic).await?;
        let actions = topic.partition_numbers().into_iter().map(|partition| (partition, action.clone())).collect_map();
        let replies = self.run_commands(&name.group, &topic, actions).await?;
        match replies.values().all(|reply| *reply == QueueReply::NoQueue) {
            true => Err(queues::Error::UnknownQueue(name.clone()).into()),
            false => Ok(()),
        }
    }
}

impl OpenJob {
    fn new(partition: i32, record: OpenRecord) -> OpenJob {
        let (state, member_id, until) = match record.state {
            OpenState::Waiting => (JobState::Waiting, None, None),
            OpenState::Active { member_id, until } => (JobState::Active, Some(member_id), Some(until.0)),
            OpenState::Retrying { until } => (JobState::Retrying, None, Some(until.0)),
            OpenState::Dying => (JobState::Dying, None, None),
        };
        OpenJob { partition, offset: record.offset.0, attempts: record.delivery_count, state, member_id, until }
    }
}
