//! The routes that list the jobs of a queue, and describe, await, cancel and promote one. `produce/jobs.rs` adds them.

use std::time::Duration;

use ottla_admin::queues::{
    ChangeCursor, Changes, Job, JobCursor, JobId, JobList, JobPage, JobQuery, QueueName, poll_pause,
};
use ottla_net::timer;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::queues::change;
use crate::actions::JobChange;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::records::json::RecordJson;
use crate::records::query::{self, RECORD_BYTES_MAX};

/// The jobs to list.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ListChoice {
    /// The share group. By default it has the topic's name.
    group: Option<String>,
    /// The state of the jobs. The default is `waiting`.
    state: Option<JobList>,
    /// The cursor of an earlier response.
    cursor: Option<String>,
    /// The most jobs of a response: 100 by default, 1000 at most.
    limit: Option<usize>,
}

/// The group of a job, and the time to wait for its end.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct Lookup {
    /// The share group. By default it has the topic's name.
    group: Option<String>,
    /// The seconds to wait until the job has ended: 0 by default, 60 at most.
    wait: Option<f64>,
}

/// The job to find.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct Search {
    /// The id that its user gave it.
    id: String,
    /// The share group. By default it has the topic's name.
    group: Option<String>,
    /// The seconds to wait until the job has ended: 0 by default, 60 at most.
    wait: Option<f64>,
}

/// The changes to list.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ChangeChoice {
    /// The share group. By default it has the topic's name.
    group: Option<String>,
    /// The cursor of an earlier response, or `0:0` for all that the queue remembers. Without one, the response only has the current cursor.
    cursor: Option<String>,
    /// The most jobs of each partition: 100 by default, 1000 at most.
    limit: Option<usize>,
    /// The seconds to wait for a change: 0 by default, 60 at most.
    wait: Option<f64>,
}

/// Jobs that have changed.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ChangedJobs {
    /// Each as it is now, and without its record. A job that was accepted at its first attempt without a result is not listed.
    items: Vec<JobWithRecord>,
    /// The place after them.
    cursor: String,
}

/// Some jobs.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ListedJobs {
    /// There may be none although more are left. The records of a long page may be truncated.
    items: Vec<JobWithRecord>,
    /// The rest of the list; null at the end.
    cursor: Option<String>,
    /// The partitions that are left out, because their leaders did not respond.
    unavailable_partitions: Vec<i32>,
}

/// A job with its record.
#[derive(Serialize, JsonSchema)]
pub(crate) struct JobWithRecord {
    #[serde(flatten)]
    job: Job,
    partition: i32,
    offset: i64,
    /// Null if it has been deleted, or without the right to read it.
    record: Option<RecordJson>,
}

impl From<Job> for JobWithRecord {
    fn from(mut job: Job) -> JobWithRecord {
        let record = job.record.take().map(RecordJson::from);
        JobWithRecord { partition: job.id.partition, offset: job.id.offset, record, job }
    }
}

impl ListChoice {
    /// The part of `list` that was chosen.
    pub(crate) async fn page(&self, call: &Call, list: JobList, record_bytes_max: usize) -> Result<JobPage> {
        let cursor = self.cursor.as_deref().map(str::parse::<JobCursor>).transpose().map_err(Error::invalid)?;
        let query = JobQuery { list, cursor, limit: query::limit(self.limit)?, record_bytes_max };
        let name = QueueName::new(call.param("topic"), self.group.as_deref());
        let (admin, limits) = (&call.session().records, &call.console.read_limits);
        let mut page = admin.list_jobs(&name, query, limits).await?;
        // The waiting jobs come in two parts, of which the second is usually empty. A short list should still be one page.
        if page.cursor.is_some() && page.jobs.len() < query.limit {
            let rest = JobQuery { cursor: page.cursor, limit: query.limit - page.jobs.len(), ..query };
            let mut rest = admin.list_jobs(&name, rest, limits).await?;
            page.jobs.append(&mut rest.jobs);
            page.cursor = rest.cursor;
            page.unavailable_partitions.append(&mut rest.unavailable_partitions);
            page.unavailable_partitions.sort_unstable();
            page.unavailable_partitions.dedup();
        }
        Ok(page)
    }
}

pub(crate) async fn list(call: Call) -> Result<ListedJobs> {
    let choice: ListChoice = call.query()?;
    let JobPage { jobs, cursor, unavailable_partitions } =
        choice.page(&call, choice.state.unwrap_or(JobList::Waiting), RECORD_BYTES_MAX).await?;
    let items = jobs.into_iter().map(JobWithRecord::from).collect();
    Ok(ListedJobs { items, cursor: cursor.map(|cursor| cursor.to_string()), unavailable_partitions })
}

pub(crate) async fn job(call: Call) -> Result<JobWithRecord> {
    let Lookup { group, wait } = call.query()?;
    await_end(&call, &QueueName::new(call.param("topic"), group.as_deref()), &id(&call)?, query::wait(wait)?).await
}

pub(crate) async fn find(call: Call) -> Result<JobWithRecord> {
    let Search { id, group, wait } = call.query()?;
    let (queue, wait) = (QueueName::new(call.param("topic"), group.as_deref()), query::wait(wait)?);
    await_end(&call, &queue, &call.views().find_job(&queue, &id).await?.id, wait).await
}

pub(crate) async fn changes(call: Call) -> Result<ChangedJobs> {
    let ChangeChoice { group, cursor, limit, wait } = call.query()?;
    let queue = QueueName::new(call.param("topic"), group.as_deref());
    let cursor = cursor.as_deref().map(str::parse::<ChangeCursor>).transpose().map_err(Error::invalid)?;
    let (limit, wait, started_at) = (query::limit(limit)?, query::wait(wait)?, timer::now());

    let _place = (!wait.is_zero()).then(|| call.console.waits.begin(&queue.topic)).transpose()?;
    loop {
        let Changes { jobs, cursor: next } = call.views().list_changes(&queue, cursor.as_ref(), limit).await?;
        let waited = timer::now() - started_at;
        if !jobs.is_empty() || cursor.is_none() || waited >= wait {
            call.check_session()?;
            return Ok(ChangedJobs {
                items: jobs.into_iter().map(JobWithRecord::from).collect(),
                cursor: next.to_string(),
            });
        }
        timer::sleep(poll_pause(waited).min(wait - waited)).await;
    }
}

pub(crate) async fn remove(call: Call) -> Result<JobWithRecord> {
    apply(&call, JobChange::Remove).await
}

pub(crate) async fn cancel(call: Call) -> Result<JobWithRecord> {
    apply(&call, JobChange::Cancel).await
}

pub(crate) async fn promote(call: Call) -> Result<JobWithRecord> {
    apply(&call, JobChange::Promote).await
}

/// A job with about `record_bytes_max` of its record.
pub(crate) async fn look_up(call: &Call, group: &str, id: &JobId, record_bytes_max: usize) -> Result<Job> {
    let job = call.views().describe_job(group, id).await?;
    Ok(call.session().records.with_record(group, job, record_bytes_max, &call.console.read_limits).await?)
}

async fn await_end(call: &Call, queue: &QueueName, id: &JobId, wait: Duration) -> Result<JobWithRecord> {
    let _place = (!wait.is_zero()).then(|| call.console.waits.begin(&queue.topic)).transpose()?;
    let job = call.views().await_job(&queue.group, id, wait).await?;
    call.check_session()?;
    Ok(call.session().records.with_record(&queue.group, job, RECORD_BYTES_MAX, &call.console.read_limits).await?.into())
}

async fn apply(call: &Call, job_change: JobChange) -> Result<JobWithRecord> {
    let (name, dry_run) = change(call)?;
    call.check_no_body()?;
    Ok(job_change.run(call, &name.group, &id(call)?, RECORD_BYTES_MAX, dry_run).await?.into())
}

/// The job in the path.
fn id(call: &Call) -> Result<JobId> {
    match (call.number("partition")?, call.number("offset")?) {
        (partition @ 0.., offset @ 0..) => Ok(JobId::new(call.param("topic"), partition, offset)),
        _ => Err(Error::invalid("the partition and the offset of a job are not negative")),
    }
}
