//! The open and the dead jobs of a queue. Each links to its page.

use std::convert::identity;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::{DeadJob, DeadPage, JobState, OpenJob, QueueName};
use ottla_admin::text::counted;

use super::job::state_badge;
use super::queue::{frame, unavailable};
use crate::api::queues::{OPEN_JOBS_MAX, dead_page};
use crate::call::Call;
use crate::error::Result;
use crate::html::links::with_query;
use crate::html::list::{self, Listed};
use crate::html::{count, empty, or_dash, seconds, table, text, timestamp, value};

/// The bytes that are read of a letter. The broker's headers, which say why the job is dead, come after the job's own.
const LETTER_BYTES_MAX: usize = 16 << 10;

type Column = list::Column<OpenJob>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("job", "Job", |job, call| {
            or_dash(call.queue().ok().map(|name| link(call, &name, job.partition, job.offset)))
        })
        .order(|one, other| (one.partition, one.offset).cmp(&(other.partition, other.offset))),
        Column::new("state", "State", |job, _| state_badge(job.state))
            .order(|one, other| one.state.to_string().cmp(&other.state.to_string())),
        Column::number("attempts", "Attempts", |job| job.attempts, identity),
        Column::new("worker", "Worker", |job, _| {
            html! { span.mono { (or_dash(job.member_id.as_deref().map(text::name))) } }
        })
        .ascending(|job| &job.member_id)
        .class("name")
        .wide(),
        Column::new("until", "Lock or backoff ends in", |job, call| {
            seconds(job.until.map(|until| until.saturating_sub(call.console.now().0).max(0) as f64 / 1000.0))
        })
        .numeric(|job| job.until)
        .wide(),
        Column::new("action", "Action", |job, call| match call.queue() {
            Ok(name) if job.state == JobState::Retrying => {
                button(call, &name, "Retry", "/retry", job.partition, job.offset)
            }
            _ => html! {},
        })
        .numeric(|job| job.state == JobState::Retrying),
    ]
}

pub(crate) async fn open(call: Call) -> Result<Response> {
    let name = call.queue()?;
    let (queue, jobs) =
        tokio::try_join!(call.views().describe_queue(&name), call.views().open_jobs(&name, OPEN_JOBS_MAX))?;
    let (listed, retrying) = (jobs.len(), queue.summary.jobs.retrying);
    let jobs = Listed::new(&call, columns(), jobs, |_| Vec::new())?;
    let advice = html! { p { "A job is listed here from its first delivery until it is finished." } };
    let content = html! {
        (unavailable(&queue.summary.unavailable_partitions))
        @if retrying > 0 {
            div.heading {
                span.faint { (counted(count(retrying), "job waits", "jobs wait")) " for the next attempt." }
                (call.action("", "Retry all now", call.links().queue(&name, "/retry", &[])))
            }
        }
        @if jobs.is_empty() { (empty("No open jobs", advice)) } @else { (jobs.table("open jobs")) }
        @if listed == OPEN_JOBS_MAX { p.faint { "These are the first " (count(listed)) "." } }
    };
    Ok(frame(&call, &queue.summary, "Open jobs", content))
}

pub(crate) async fn dead(call: Call) -> Result<Response> {
    let name = call.queue()?;
    let queue = call.views().describe_queue(&name).await?;
    if queue.settings.is_some_and(|settings| settings.dead_letter_topic.is_none()) {
        let advice = html! {
            p { "Dead jobs are only counted. To keep them, set " code { "errors.deadletterqueue.topic.name" } " on the group." }
        };
        return Ok(frame(&call, &queue.summary, "Dead jobs", empty("No dead-letter topic", advice)));
    }
    let DeadPage { topic, jobs, cursor } = dead_page(&call, LETTER_BYTES_MAX).await?;
    let dead = queue.summary.dead.unwrap_or(jobs.len() as u64);
    let head = html! { th { "Job" } th.wide { "Dead since (UTC)" } th.number.wide { "Attempts" } th.wide { "Reason" } th { "Value" } th.wide { "Letter" } th.number { "Action" } };
    let content = html! {
        @if dead == 0 {
            (empty("No dead jobs", html! { p { "A job comes here when a worker rejects it, or when it has used up its attempts." } }))
        } @else {
            div.heading {
                span.faint { (counted(count(dead), "job", "jobs")) " in " (text::name(&topic)) ", the newest first." }
                span {
                    (call.action("", "Retry all", call.links().queue(&name, "/redrive", &[])))
                    " " (call.action("danger", "Purge", call.links().queue(&name, "/purge-dead", &[])))
                }
            }
            @if !jobs.is_empty() { (table("dead jobs", head, html! { @for job in &jobs { (dead_row(&call, &name, &topic, job)) } })) }
            @if !cursor.is_finished() {
                nav.pager aria-label="Pages" {
                    a.button href=(with_query(call.query_string(), &[("cursor", Some(&cursor.to_string()))])) rel="next" { "Older" }
                }
            }
        }
    };
    Ok(frame(&call, &queue.summary, "Dead jobs", content))
}

fn dead_row(call: &Call, name: &QueueName, dead_letter_topic: &str, job: &DeadJob) -> Html {
    let (links, letter) = (call.links(), job.letter);
    html! {
        tr {
            td {
                @if let (Some(topic), Some(partition), Some(offset)) = (&job.topic, job.partition, job.offset) {
                    @if *topic != name.topic { (text::name(topic)) " " }
                    (link(call, &QueueName::new(topic, Some(&name.group)), partition, offset))
                } @else { "unknown" }
            }
            td.faint.wide { (timestamp(job.timestamp)) }
            td.number.wide { (or_dash(job.attempts)) }
            td.name.wide { (or_dash(job.best_reason().map(short_reason))) }
            td.mono.name { (value::preview(job.record.value.as_ref(), None)) }
            td.wide { a href=(links.record(dead_letter_topic, letter.partition, letter.offset, "")) { (letter.to_string()) } }
            td.number {
                (button(call, name, "Retry", "/redrive", letter.partition, letter.offset))
                " " (button(call, name, "Remove", "/purge-dead", letter.partition, letter.offset))
            }
        }
    }
}

/// The first and the last line of a reason. The cause of a stack trace is in one of them.
fn short_reason(reason: &str) -> Html {
    let mut lines = reason.lines().map(str::trim).filter(|line| !line.is_empty());
    html! {
        (text::name(lines.next().unwrap_or_default()))
        @if let Some(last) = lines.next_back() { span.faint { " … " } (text::name(last)) }
    }
}

/// The link to the page of a job.
pub(super) fn link(call: &Call, name: &QueueName, partition: i32, offset: i64) -> Html {
    html! { a href=(call.links().job(name, partition, offset, "")) { (partition) ":" (offset) } }
}

fn button(call: &Call, name: &QueueName, label: &str, dialog: &str, partition: i32, offset: i64) -> Html {
    let place = [("partition", partition.to_string()), ("offset", offset.to_string())];
    call.action("small", label, call.links().queue(name, dialog, &place))
}
