//! The open and the dead jobs of a queue. Each links to the page of its record.

use axum::response::Response;
use maud::{Markup, html};
use ottla_admin::queues::{DeadJob, DeadPage, JobState, OpenJob, QueueName};
use ottla_admin::text::counted;

use super::queue::{frame, unavailable};
use crate::api::queues::{OPEN_JOBS_MAX, dead_page};
use crate::call::Call;
use crate::error::Result;
use crate::html::links::with_query;
use crate::html::list::{Column, Listed, highest_first};
use crate::html::{Tone, badge, count, empty, or_dash, seconds, table, text, timestamp, value};

/// The bytes that are read of a letter. The broker's headers, which say why the job is dead, come after the job's own.
const LETTER_BYTES_MAX: usize = 16 << 10;

const COLUMNS: [Column<OpenJob>; 6] = [
    Column {
        key: "job",
        label: "Job",
        class: "",
        order: |one, other| (one.partition, one.offset).cmp(&(other.partition, other.offset)),
        cell: |job, call| {
            let url = call.links().record(call.param("topic"), job.partition, job.offset, "");
            html! { a href=(url) title="Show its record" { (job.partition) ":" (job.offset) } }
        },
    },
    Column {
        key: "state",
        label: "State",
        class: "",
        order: |one, other| state(one.state).1.cmp(state(other.state).1),
        cell: |job, _| badge(state(job.state).0, state(job.state).1),
    },
    Column {
        key: "attempts",
        label: "Attempts",
        class: "number",
        order: |one, other| highest_first(one.attempts, other.attempts),
        cell: |job, _| html! { (job.attempts) },
    },
    Column {
        key: "worker",
        label: "Worker",
        class: "name wide",
        order: |one, other| one.member_id.cmp(&other.member_id),
        cell: |job, _| html! { span.mono { (or_dash(job.member_id.as_deref().map(text::name))) } },
    },
    Column {
        key: "until",
        label: "Lock or backoff ends in",
        class: "number wide",
        order: |one, other| highest_first(one.until, other.until),
        cell: |job, call| {
            seconds(job.until.map(|until| until.saturating_sub(call.console.now().0).max(0) as f64 / 1000.0))
        },
    },
    Column {
        key: "action",
        label: "Action",
        class: "number",
        order: |one, other| highest_first(one.state == JobState::Retrying, other.state == JobState::Retrying),
        cell: |job, call| match call.queue() {
            Ok(name) if job.state == JobState::Retrying => {
                retry_button(call, &name, "/retry", job.partition, job.offset)
            }
            _ => html! {},
        },
    },
];

pub(crate) async fn open(call: Call) -> Result<Response> {
    let name = call.queue()?;
    let (queue, jobs) =
        tokio::try_join!(call.views().describe_queue(&name), call.views().open_jobs(&name, OPEN_JOBS_MAX))?;
    let (listed, retrying) = (jobs.len(), queue.summary.jobs.retrying);
    let jobs = Listed::new(&call, &COLUMNS, jobs, |_| Vec::new())?;
    let advice = html! { p { "A job is listed here from its first delivery until it is finished. The others are among the topic's records." } };
    let content = html! {
        (unavailable(&queue.summary))
        @if retrying > 0 {
            div.heading {
                span.faint { (counted(count(retrying), "job waits", "jobs wait")) " for the next attempt." }
                (call.action("", "Retry all now", call.links().queue(&name, "/retry", &[])))
            }
        }
        @if jobs.is_empty() { (empty("No open jobs", advice)) } @else { (jobs.table("open jobs")) }
        @if listed == OPEN_JOBS_MAX { p.faint { "These are the first " (count(listed)) "." } }
    };
    Ok(frame(&call, &name, "Open jobs", content))
}

pub(crate) async fn dead(call: Call) -> Result<Response> {
    let name = call.queue()?;
    let queue = call.views().describe_queue(&name).await?;
    if queue.settings.is_some_and(|settings| settings.dead_letter_topic.is_none()) {
        let advice = html! {
            p { "Dead jobs are only counted. To keep them, set " code { "errors.deadletterqueue.topic.name" } " on the group." }
        };
        return Ok(frame(&call, &name, "Dead jobs", empty("No dead-letter topic", advice)));
    }
    let DeadPage { topic, jobs, cursor } = dead_page(&call, LETTER_BYTES_MAX).await?;
    let dead = queue.summary.dead.unwrap_or(jobs.len() as u64);
    let head = html! { th { "Job" } th.wide { "Dead since (UTC)" } th.number.wide { "Attempts" } th.wide { "Reason" } th { "Value" } th.number { "Action" } };
    let content = html! {
        @if dead == 0 {
            (empty("No dead jobs", html! { p { "A job comes here when a worker rejects it, or when it has used up its attempts." } }))
        } @else {
            div.heading {
                span.faint { (counted(count(dead), "job", "jobs")) " in " (text::name(&topic)) ", the newest first." }
                (call.action("", "Retry all", call.links().queue(&name, "/redrive", &[])))
            }
            @if !jobs.is_empty() { (table("dead jobs", head, html! { @for job in &jobs { (dead_row(&call, &name, &topic, job)) } })) }
            @if !cursor.is_finished() {
                nav.pager aria-label="Pages" {
                    a.button href=(with_query(call.query_string(), &[("cursor", Some(&cursor.to_string()))])) rel="next" { "Older" }
                }
            }
        }
    };
    Ok(frame(&call, &name, "Dead jobs", content))
}

fn dead_row(call: &Call, name: &QueueName, dead_letter_topic: &str, job: &DeadJob) -> Markup {
    let (links, letter) = (call.links(), job.letter);
    html! {
        tr {
            td {
                a href=(links.record(dead_letter_topic, letter.partition, letter.offset, "")) title="Show its letter" {
                    @if let Some(topic) = job.topic.as_ref().filter(|topic| **topic != name.topic) { (text::name(topic)) " " }
                    @if let Some((partition, offset)) = job.partition.zip(job.offset) { (partition) ":" (offset) } @else { "unknown" }
                }
            }
            td.faint.wide { (timestamp(job.timestamp)) }
            td.number.wide { (or_dash(job.attempts)) }
            td.name.wide { (or_dash(job.reason.as_deref().map(text::name))) }
            td.mono.name { (value::preview(job.record.value.as_ref(), None)) }
            td.number { (retry_button(call, name, "/redrive", letter.partition, letter.offset)) }
        }
    }
}

fn retry_button(call: &Call, name: &QueueName, dialog: &str, partition: i32, offset: i64) -> Markup {
    let place = [("partition", partition.to_string()), ("offset", offset.to_string())];
    call.action("small", "Retry", call.links().queue(name, dialog, &place))
}

fn state(state: JobState) -> (Tone, &'static str) {
    match state {
        JobState::Waiting => (Tone::Plain, "waiting"),
        JobState::Active => (Tone::Good, "active"),
        JobState::Retrying => (Tone::Warning, "retrying"),
        JobState::Dying => (Tone::Bad, "dying"),
    }
}
