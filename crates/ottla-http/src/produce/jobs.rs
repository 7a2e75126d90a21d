//! The POST that adds jobs to a queue. They are records, so concurrent requests share a batch and a sync.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_admin::queues::{AddedJob, BackoffType, JobId, NewJob, PlacedJob, QueueName, Uniqueness};
use ottla_base::{Timestamp, queue_headers};
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Target, Written};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::{input, json};

/// The most jobs of a request.
const JOBS_MAX: usize = 1000;

/// The most bytes of an id, which has to fit a URL.
const ID_BYTES_MAX: usize = 1024;

/// The most objects and arrays of a request. A job or a header takes far more memory than its JSON.
const CONTAINERS_MAX: usize = 50_000;

/// The time for which a topic is trusted to obey the options of jobs after it was checked.
const CHECK_AGE_MAX: Duration = Duration::from_secs(5);

/// The parameters of a request that adds jobs.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Parameters {
    /// The share group whose jobs keep their ids unique; by default it has the topic's name. Every group of the topic gets the jobs.
    group: Option<String>,
}

/// Jobs to add.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AddJobs {
    /// From 1 to 1,000.
    jobs: Vec<JobToAdd>,
}

/// A job to add.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct JobToAdd {
    /// The job's data.
    pub(crate) value: String,
    /// The key, which chooses the partition. By default the id, or `unique`.
    pub(crate) key: Option<String>,
    /// The job's own headers.
    pub(crate) headers: Option<Vec<HeaderToAdd>>,
    /// The milliseconds until the job is due.
    pub(crate) delay_ms: Option<u64>,
    /// The time at which the job is due, in milliseconds since 1970.
    pub(crate) at: Option<i64>,
    /// An id. The job is skipped if its partition has had the same one within `queue.unique.window.ms`.
    pub(crate) unique: Option<String>,
    /// The id by which the job can be found, of up to 1,024 bytes.
    pub(crate) id: Option<String>,
    /// The job is not added if the last one with its `id` has not reached this point, and was not cancelled.
    pub(crate) unique_until: Option<UniqueUntil>,
    /// The job is not added if the last one with its `id` was added within this time, and was not cancelled.
    pub(crate) unique_ms: Option<u64>,
    /// From 0, which is the default and goes first, to 255.
    pub(crate) priority: Option<u8>,
    /// The most deliveries, from 1 to 1,000. By default those of the group.
    pub(crate) attempts: Option<u16>,
    /// The pause before the second attempt. By default that of the group.
    pub(crate) backoff_ms: Option<u64>,
    /// The growth of the pause. By default it doubles with each attempt.
    pub(crate) backoff_type: Option<BackoffType>,
}

/// The point until which a job keeps its id: until it is completed or dead, or until it is removed or the queue has forgotten it.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum UniqueUntil {
    End,
    Removal,
}

/// A header of a job.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct HeaderToAdd {
    key: String,
    value: Option<String>,
}

/// The jobs that were added.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AddedJobs {
    /// In the order of the request.
    jobs: Vec<JobPlace>,
}

/// The place of a job that was added.
#[derive(Serialize, JsonSchema)]
struct JobPlace {
    /// Null if the offset is.
    id: Option<JobId>,
    #[serde(flatten)]
    placed: PlacedJob,
}

/// The topics that have passed a check of the options of jobs, each with its time.
#[derive(Default)]
pub(crate) struct CheckedTopics(Mutex<BTreeMap<String, Instant>>);

pub(crate) async fn add(call: Call) -> Result<AddedJobs> {
    let Parameters { group } = serde_urlencoded::from_str(call.query_string())
        .map_err(|error| Error::invalid(format_args!("the only parameter is group: {error}")))?;
    let queue = QueueName::new(call.param("topic"), group.as_deref().filter(|group| !group.is_empty()));

    let placed = send(&call, &queue, parse(&call.body)?).await?;
    let place = |placed: PlacedJob| JobPlace { id: placed.place.id(&queue.topic), placed };
    Ok(AddedJobs { jobs: placed.into_iter().map(place).collect() })
}

/// Adds those of `jobs` whose ids are not taken, and returns the places of all.
pub(crate) async fn send(call: &Call, queue: &QueueName, jobs: Vec<NewJob>) -> Result<Vec<PlacedJob>> {
    let topic = &queue.topic;
    if jobs.iter().any(NewJob::has_options) {
        check_headers(call, topic).await?;
    }

    let now = call.console.now();
    let send = |jobs: Vec<NewJob>| async move {
        let records = jobs.into_iter().map(|job| job.into_record(0, now)).collect();
        // A topic that a broker creates by itself is no queue.
        let target = Target { topic: topic.to_owned(), must_exist: true };
        all_added(super::send_to(call, &target, records).await?)
    };
    call.views().add_unless_taken(queue, jobs, now, send).await
}

fn parse(body: &[u8]) -> Result<Vec<NewJob>> {
    let is_container = |token: &&str| matches!(*token, "{" | "[");
    if body.len() > CONTAINERS_MAX
        && json::tokens(&String::from_utf8_lossy(body)).filter(is_container).nth(CONTAINERS_MAX).is_some()
    {
        return Err(Error::invalid(format_args!("a request has at most {CONTAINERS_MAX} jobs and headers in all")));
    }
    let AddJobs { jobs } = input::from_json(body)?;
    if !(1..=JOBS_MAX).contains(&jobs.len()) {
        return Err(Error::invalid(format_args!("a request has 1 to {JOBS_MAX} jobs")));
    }
    let checked = |(index, job): (usize, JobToAdd)| {
        job.checked().map_err(|problem| Error::invalid(format_args!("jobs[{index}]: {problem}")))
    };
    jobs.into_iter().enumerate().map(checked).collect()
}

/// A topic that ignored a delay would deliver its job at once. Asking for each request would take a round trip more.
async fn check_headers(call: &Call, topic: &str) -> Result<()> {
    let checked = &call.session().checked_topics.0;
    let now = timer::now();
    let is_recent = |at: Instant| now < at + CHECK_AGE_MAX;
    if checked.lock().get(topic).copied().is_some_and(is_recent) {
        return Ok(());
    }
    call.views().check_job_headers(topic).await?;
    let mut checked = checked.lock();
    checked.retain(|_, at| is_recent(*at));
    checked.insert(topic.to_owned(), now);
    Ok(())
}

/// Errors: the first failure, with the number of jobs that were added nevertheless.
fn all_added(outcomes: Vec<Result<Written>>) -> Result<Vec<AddedJob>> {
    let total = outcomes.len();
    let added = outcomes.iter().flatten().count();
    let places = outcomes.into_iter().map(|it| it.map(|Written { partition, offset }| AddedJob { partition, offset }));
    places.collect::<Result<_>>().map_err(|error| match added {
        0 => error,
        _ => Error { message: format!("only {added} of {total} jobs were added: {}", error.message), ..error },
    })
}

impl JobToAdd {
    pub(crate) fn checked(self) -> Result<NewJob, String> {
        if self.delay_ms.is_some() && self.at.is_some() {
            return Err("a job has either delay_ms or at".to_owned());
        }
        if self.attempts.is_some_and(|attempts| !(1..=queue_headers::ATTEMPTS_MAX).contains(&attempts)) {
            return Err(format!("attempts must be 1 to {}", queue_headers::ATTEMPTS_MAX));
        }
        if self.id.as_ref().is_some_and(|id| !(1..=ID_BYTES_MAX).contains(&id.len())) {
            return Err(format!("id has 1 to {ID_BYTES_MAX} bytes"));
        }
        let uniqueness = match (&self.id, self.unique_until, self.unique_ms) {
            (_, None, None) => None,
            (Some(_), Some(UniqueUntil::End), None) => Some(Uniqueness::UntilEnd),
            (Some(_), Some(UniqueUntil::Removal), None) => Some(Uniqueness::UntilRemoval),
            (Some(_), None, Some(millis)) => Some(Uniqueness::For(Duration::from_millis(millis))),
            _ => return Err("unique_until and unique_ms need an id, and exclude each other".to_owned()),
        };

        let headers = self.headers.into_iter().flatten();
        Ok(NewJob {
            key: self.key.map(Bytes::from),
            value: Some(self.value.into()),
            headers: headers.map(|header| (header.key, header.value.map(Bytes::from))).collect(),
            delay: self.delay_ms.map(Duration::from_millis),
            due: self.at.map(Timestamp),
            unique_id: self.unique,
            id: self.id,
            uniqueness,
            id_free_to: None,
            priority: self.priority,
            attempts: self.attempts,
            backoff: self.backoff_ms.map(Duration::from_millis),
            backoff_type: self.backoff_type,
        })
    }
}

#[cfg(test)]
mod tests {
    use hyper::StatusCode;

    use super::*;

    #[test]
    fn a_wrong_job_is_named() {
        let error = |job: &str| parse(format!(r#"{{"jobs": [{{"value": ""}}, {job}]}}"#).as_bytes()).unwrap_err();
        for (job, words) in [
            (r#"{"value": "", "delay_ms": 1, "at": 2}"#, "either delay_ms or at"),
            (r#"{"value": "", "attempts": 0}"#, "attempts must be 1 to 1000"),
            (r#"{"value": "", "delay_ms": -1}"#, "delay_ms"),
            (r#"{"value": "", "lifo": true}"#, "unknown field `lifo`"),
            (r#"{"value": "", "priority": 256}"#, "priority"),
            (r#"{"value": "", "unique_until": "end"}"#, "need an id"),
            (r#"{"value": {}}"#, "expected a string"),
        ] {
            let message = error(job).message;
            assert!(message.contains("jobs[1]") && message.contains(words), "{message}");
        }
    }

    #[test]
    fn the_jobs_of_a_request_are_bounded() {
        let parse = |count| parse(format!(r#"{{"jobs": [{}]}}"#, vec![r#"{"value": ""}"#; count].join(",")).as_bytes());
        assert_eq!([0, JOBS_MAX, JOBS_MAX + 1].map(|count| parse(count).is_ok()), [false, true, false]);
        assert!(parse(CONTAINERS_MAX).unwrap_err().message.contains("jobs and headers"));
    }

    #[test]
    fn a_failure_counts_the_jobs_that_were_added() {
        let full = Error::new(StatusCode::TOO_MANY_REQUESTS, "full");
        let error = all_added(vec![Err(full), Ok(Written { partition: 1, offset: Some(7) })]).unwrap_err();
        assert_eq!((error.status.as_u16(), &*error.message), (429, "only 1 of 2 jobs were added: full"));
    }
}
