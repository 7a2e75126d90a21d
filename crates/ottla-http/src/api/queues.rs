//! The routes that create, describe and pause queues, and retry their jobs. `workers/` has those for workers.

use ottla_admin::queues::{
    CreatedQueue, DeadJob, DeadPage, LetterId, OpenJob, QueueDescription, QueueName, QueueSummary, QueueTotals,
};
use ottla_admin::records::Cursor;
use ottla_base::BUCKET_BOUNDS;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::views::List;
use crate::actions::{CreateQueue, JobChoice, Pause, Redrive, Retry, remove_dead_job, set_paused};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::records::json::RecordJson;
use crate::records::query::{self, RECORD_BYTES_MAX};

/// The most open jobs that are listed.
pub(crate) const OPEN_JOBS_MAX: usize = 1000;

/// The group whose queue in the topic is meant.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct OfGroup {
    /// The share group. By default it has the topic's name.
    group: Option<String>,
}

/// The dead jobs to list.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct DeadChoice {
    /// The share group. By default it has the topic's name.
    group: Option<String>,
    /// The cursor of an earlier response. By default the list begins with the newest.
    cursor: Option<String>,
    /// The most jobs of a response: 100 by default, 1000 at most.
    limit: Option<usize>,
}

/// The parameters of a change to a queue.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Change {
    /// The share group. By default it has the topic's name.
    group: Option<String>,
    /// True to check the request and return what it would do, without doing it.
    #[serde(default)]
    dry_run: bool,
}

/// A queue.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Queue {
    #[serde(flatten)]
    description: QueueDescription,
    /// The accepted jobs of `totals` by the time from their last delivery.
    processing: Vec<TimeBucket>,
    /// Always true. The Node.js package of the previous release reads it.
    tracks_dead_jobs: bool,
}

/// The jobs that took longer than those of the bucket before.
#[derive(Debug, PartialEq, Serialize, JsonSchema)]
pub(crate) struct TimeBucket {
    /// The longest time; null in the last bucket.
    pub(crate) seconds_max: Option<f64>,
    pub(crate) jobs: u64,
}

/// Some dead jobs.
#[derive(Serialize, JsonSchema)]
pub(crate) struct DeadJobs {
    dead_letter_topic: String,
    /// The newest first. There may be none although more are left.
    items: Vec<DeadLetter>,
    /// The older letters; null at the end.
    cursor: Option<String>,
}

/// A dead job with its letter.
#[derive(Serialize, JsonSchema)]
struct DeadLetter {
    #[serde(flatten)]
    job: DeadJob,
    record: RecordJson,
}

impl Call {
    /// The queue of the topic in the path, and of the group in the query.
    pub(crate) fn queue(&self) -> Result<QueueName> {
        Ok(QueueName::new(self.param("topic"), self.query::<OfGroup>()?.group.as_deref()))
    }
}

pub(crate) async fn queues(call: Call) -> Result<List<QueueSummary>> {
    Ok(call.views().list_queues().await?.into())
}

pub(crate) async fn queue(call: Call) -> Result<Queue> {
    let (admin, name) = (call.views(), call.queue()?);
    let description = admin.describe_queue(&name).await?;
    Ok(Queue { processing: time_buckets(&description.totals), description, tracks_dead_jobs: true })
}

pub(crate) fn time_buckets(totals: &QueueTotals) -> Vec<TimeBucket> {
    let bounds = BUCKET_BOUNDS.iter().map(|bound| Some(bound.as_secs_f64())).chain([None]);
    let bucket =
        |(index, seconds_max)| TimeBucket { seconds_max, jobs: totals.processing.get(index).copied().unwrap_or(0) };
    bounds.enumerate().map(bucket).collect()
}

pub(crate) async fn open(call: Call) -> Result<List<OpenJob>> {
    let name = call.queue()?;
    // An unknown queue has no jobs either, but is an error.
    call.views().describe_queue(&name).await?;
    Ok(call.views().open_jobs(&name, OPEN_JOBS_MAX).await?.into())
}

pub(crate) async fn dead(call: Call) -> Result<DeadJobs> {
    let DeadPage { topic, jobs, cursor } = dead_page(&call, RECORD_BYTES_MAX).await?;
    let letter = |mut job: DeadJob| DeadLetter { record: std::mem::take(&mut job.record).into(), job };
    let cursor = (!cursor.is_finished()).then(|| cursor.to_string());
    Ok(DeadJobs { dead_letter_topic: topic, items: jobs.into_iter().map(letter).collect(), cursor })
}

/// The dead jobs that the query of `call` chooses.
pub(crate) async fn dead_page(call: &Call, record_bytes_max: usize) -> Result<DeadPage> {
    let DeadChoice { group, cursor, limit } = call.query()?;
    let cursor = cursor.map(|cursor| cursor.parse::<Cursor>().map_err(Error::invalid)).transpose()?;
    if cursor.as_ref().is_some_and(Cursor::is_open) {
        return Err(Error::invalid("this cursor needs an end in each partition, as in 0:120-500"));
    }
    let (name, limits) = (QueueName::new(call.param("topic"), group.as_deref()), &call.console.read_limits);
    Ok(call.session().records.dead_jobs(&name, cursor, query::limit(limit)?, record_bytes_max, limits).await?)
}

pub(crate) async fn create(call: Call) -> Result<Option<CreatedQueue>> {
    let (name, dry_run) = change(&call)?;
    call.json::<CreateQueue>()?.run(&call, name, dry_run).await
}

pub(crate) async fn pause(call: Call) -> Result<Pause> {
    switch(&call, true).await
}

pub(crate) async fn resume(call: Call) -> Result<Pause> {
    switch(&call, false).await
}

async fn switch(call: &Call, paused: bool) -> Result<Pause> {
    let (name, dry_run) = change(call)?;
    call.check_no_body()?;
    set_paused(call, &name, paused, dry_run).await
}

pub(crate) async fn retry(call: Call) -> Result<Retry> {
    let (name, dry_run) = change(&call)?;
    Ok(call.json::<JobChoice>()?.retry(&call, &name, dry_run).await?.1)
}

pub(crate) async fn redrive(call: Call) -> Result<Redrive> {
    let (name, dry_run) = change(&call)?;
    Ok(call.json::<JobChoice>()?.redrive(&call, &name, dry_run).await?.1)
}

/// The jobs to drop.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Purge {
    /// True for the dead jobs of the group, in place of the unfinished ones of the queue.
    dead: Option<bool>,
    /// With `dead`: only the job of this letter.
    letter: Option<LetterId>,
}

/// The result of a purge or a drain.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Purged {
    /// The number of jobs. That of unfinished ones is from a moment before. In a purge it includes those that workers hold.
    purged: u64,
}

pub(crate) async fn purge(call: Call) -> Result<Purged> {
    let (name, dry_run) = change(&call)?;
    let Purge { dead, letter } = call.json()?;
    let is_of_dead = dead == Some(true);
    if let Some(letter) = letter {
        if !is_of_dead {
            return Err(Error::invalid(r#"a letter needs "dead":true"#));
        }
        remove_dead_job(&call, &name, letter, dry_run).await?;
        return Ok(Purged { purged: 1 });
    }

    let summary = call.views().describe_queue(&name).await?.summary;
    let unfinished = summary.jobs.waiting + summary.jobs.active + summary.jobs.retrying + summary.jobs.delayed;
    let purged = match (is_of_dead, dry_run) {
        (true, true) => summary.dead.unwrap_or(0),
        (true, false) => call.changes().purge_dead_jobs(&name).await?,
        (false, true) => unfinished,
        (false, false) => call.changes().purge_queue(&name).await.map(|()| unfinished)?,
    };
    Ok(Purged { purged })
}

/// The jobs to drop besides the waiting ones.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Drain {
    /// True for the delayed and the retrying jobs.
    delayed: Option<bool>,
}

pub(crate) async fn drain(call: Call) -> Result<Purged> {
    let (name, dry_run) = change(&call)?;
    let delayed = call.json::<Drain>()?.delayed == Some(true);
    let jobs = call.views().describe_queue(&name).await?.summary.jobs;

    if !dry_run {
        call.changes().drain_queue(&name, delayed).await?;
    }
    Ok(Purged { purged: jobs.waiting + if delayed { jobs.delayed + jobs.retrying } else { 0 } })
}

/// A parameter that is misspelt, or has no value, must not make the change.
pub(super) fn change(call: &Call) -> Result<(QueueName, bool)> {
    let Change { group, dry_run } = serde_urlencoded::from_str(call.query_string())
        .map_err(|error| Error::invalid(format_args!("the only parameters are group and dry_run=true: {error}")))?;
    Ok((QueueName::new(call.param("topic"), group.as_deref()), dry_run))
}
