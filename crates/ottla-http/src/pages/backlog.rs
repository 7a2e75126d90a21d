//! The waiting, the delayed and the completed jobs of a queue. Each links to its page.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::{Job, JobList, JobPage, QueueName};
use ottla_admin::text::counted;

use super::job::actions;
use super::queue::{frame, unavailable};
use crate::api::jobs::ListChoice;
use crate::call::Call;
use crate::error::Result;
use crate::html::links::with_query;
use crate::html::{count, empty, or_dash, table, timestamp, value};

/// The bytes that are read of each record.
const RECORD_BYTES_MAX: usize = 2 << 10;

/// The texts in which the lists differ.
struct Wording {
    tab: &'static str,
    noun: &'static str,
    time: &'static str,
    advice: &'static str,
}

const WAITING: Wording = Wording {
    tab: "Waiting jobs",
    noun: "waiting jobs",
    time: "Added (UTC)",
    advice: "A job is listed here from the time at which it is due until a worker takes it.",
};

const DELAYED: Wording = Wording {
    tab: "Delayed jobs",
    noun: "delayed jobs",
    time: "Due (UTC)",
    advice: "A job that was added with a delay is listed here until it is due.",
};

const COMPLETED: Wording = Wording {
    tab: "Completed jobs",
    noun: "completed jobs",
    time: "Added (UTC)",
    advice: "A job is listed here once a worker has accepted it, for as long as the queue remembers that.",
};

pub(crate) async fn waiting(call: Call) -> Result<Response> {
    page(&call, JobList::Waiting).await
}

pub(crate) async fn delayed(call: Call) -> Result<Response> {
    page(&call, JobList::Delayed).await
}

pub(crate) async fn completed(call: Call) -> Result<Response> {
    page(&call, JobList::Completed).await
}

async fn page(call: &Call, list: JobList) -> Result<Response> {
    let name = call.queue()?;
    let queue = call.views().describe_queue(&name).await?.summary;
    let JobPage { jobs, cursor, unavailable_partitions } =
        call.query::<ListChoice>()?.page(call, list, RECORD_BYTES_MAX).await?;
    let in_all = |total: u64| format!("{} in all.", counted(count(total), "job", "jobs"));
    let (wording, heading) = match list {
        JobList::Waiting => (WAITING, in_all(queue.jobs.waiting)),
        JobList::Delayed => (DELAYED, in_all(queue.jobs.delayed)),
        JobList::Completed => (COMPLETED, "The latest first. The page of a job has its result.".to_owned()),
    };
    let head =
        html! { th { "Job" } th.wide { (wording.time) } th.wide { "Key" } th { "Value" } th.number { "Action" } };
    let content = html! {
        (unavailable(&unavailable_partitions))
        @if !jobs.is_empty() {
            div.heading { span.faint { (heading) } }
            (table(wording.noun, head, html! { @for job in &jobs { (row(call, &name, job)) } }))
        } @else if cursor.is_none() {
            (empty(&format!("No {}", wording.noun), html! { p { (wording.advice) } }))
        }
        @if let Some(cursor) = cursor {
            nav.pager aria-label="Pages" {
                a.button href=(with_query(call.query_string(), &[("cursor", Some(&cursor.to_string()))])) rel="next" { "Next" }
            }
        }
    };
    Ok(frame(call, &queue, wording.tab, content))
}

fn row(call: &Call, name: &QueueName, job: &Job) -> Html {
    let record = job.record.as_ref();
    html! {
        tr {
            td { (super::jobs::link(call, name, job.id.partition, job.id.offset)) }
            td.faint.wide { (or_dash(job.until.or(record.map(|record| record.timestamp)).map(timestamp))) }
            td.mono.name.wide { (or_dash(record.map(|record| value::preview(record.key.as_ref(), None)))) }
            td.mono.name { (or_dash(record.map(|record| value::preview(record.value.as_ref(), None)))) }
            td.number { (actions(call, name, job, "small")) }
        }
    }
}
