//! The page of one job: its state, the reason for its last failure or its result, and its record.

use axum::response::{IntoResponse, Redirect, Response};
use maud::{Html, html};
use ottla_admin::queues::{Job, JobId, JobState, QueueName};
use percent_encoding::percent_decode_str;
use serde::Deserialize;

use super::{queue, record};
use crate::actions::JobChange;
use crate::api::jobs::look_up;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::layout::live;
use crate::html::{Tone, badge, or_dash, text, tile, timestamp};

/// The most bytes of a record that a job's page shows.
pub(super) const SHOWN_BYTES_MAX: usize = 64 << 10;

/// The group as the form on a queue's pages sends it.
#[derive(Deserialize)]
struct Lookup {
    encoded_group: Option<String>,
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    if let Some(group) = call.query::<Lookup>()?.encoded_group {
        let name = QueueName::new(call.param("topic"), Some(&percent_decode_str(&group).decode_utf8_lossy()));
        let id = find(&call, &name).await?;
        return Ok(Redirect::to(&call.links().job(&name, id.partition, id.offset, "")).into_response());
    }
    let name = call.queue()?;
    let id = find(&call, &name).await?;
    let job = look_up(&call, &name.group, &id, SHOWN_BYTES_MAX).await?;
    let links = call.links();
    let layout = queue::layout(&call, &format!("Job {}:{}", id.partition, id.offset));
    let layout = layout.under(&queue::title(&name), links.queue(&name, "", &[]));
    let tools = html! { a.button href=(links.record(&id.topic, id.partition, id.offset, "")) { "Record" } };
    Ok(layout.with_tools(tools).render(live(html! {
        div.heading { span.faint { (explanation(job.state)) } div.tools { (actions(&call, &name, &job, "")) } }
        (details(&call, &job))
    })))
}

/// The job that the query names.
pub(super) fn id(call: &Call) -> Result<JobId> {
    parse_id(call.param("topic"), super::id(call)?.trim())
}

/// The same, or else the job that its user has given that id.
async fn find(call: &Call, queue: &QueueName) -> Result<JobId> {
    let Err(error) = id(call) else { return id(call) };
    call.views().find_job(queue, &super::id(call)?).await.map(|job| job.id).map_err(|_| error)
}

/// All that is known of `job`, with its record.
pub(super) fn details(call: &Call, job: &Job) -> Html {
    let until = match job.state {
        JobState::Active => "Lock ends (UTC)",
        _ => "Due (UTC)",
    };
    let result = if job.result_truncated { "Result (truncated)" } else { "Result" };
    html! {
        dl.tiles {
            (tile("Id", text::line(job.id.to_string())))
            (tile("State", state_badge(job.state)))
            (tile("Attempts", or_dash(job.attempts)))
            @if let Some(record) = &job.record { (tile("Added (UTC)", timestamp(record.timestamp))) }
            @if let Some(time) = job.until { (tile(until, timestamp(time))) }
            @if let Some(worker) = &job.worker { (tile("Worker", html! { span.mono { (text::name(worker)) } })) }
        }
        @for (heading, note) in [("Progress", &job.progress), ("Reason for the last failure", &job.reason), (result, &job.result)] {
            @if let Some(note) = note { section { h2 { (heading) } pre tabindex="0" { code { (text::block(note)) } } } }
        }
        @if let Some(record) = &job.record {
            (record::fields(call.links(), record, None))
        } @else {
            p.faint { "The job's record cannot be shown. It may have been deleted, or you may lack the right to read it." }
        }
    }
}

/// The buttons for the changes that the state of `job` allows.
pub(super) fn actions(call: &Call, name: &QueueName, job: &Job, class: &str) -> Html {
    let all = [(JobChange::Promote, "Run now", "/promote"), (JobChange::Cancel, "Cancel job", "/cancel")];
    html! {
        @for (_, label, rest) in all.into_iter().filter(|(change, ..)| change.affects(job.state)) {
            " " (call.action(class, label, call.links().job(name, job.id.partition, job.id.offset, rest)))
        }
        @if job.state == JobState::Dead {
            " " (call.action(class, "Retry", call.links().queue(name, "/redrive", &[("job", job.id.to_string())])))
        }
        @if job.state == JobState::Completed || job.letter.is_some() {
            " " (call.action(class, "Remove", call.links().job(name, job.id.partition, job.id.offset, "/remove")))
        }
    }
}

pub(super) fn state_badge(state: JobState) -> Html {
    let tone = match state {
        JobState::Waiting | JobState::Delayed | JobState::Cancelled | JobState::Skipped | JobState::Finished => {
            Tone::Plain
        }
        JobState::Active | JobState::Completed => Tone::Good,
        JobState::Retrying => Tone::Warning,
        JobState::Dying | JobState::Dead => Tone::Bad,
    };
    badge(tone, state.to_string())
}

fn explanation(state: JobState) -> &'static str {
    match state {
        JobState::Waiting => "This job waits for a worker, or for an earlier job of its key.",
        JobState::Delayed => "This job is not due yet.",
        JobState::Active => "A worker holds this job.",
        JobState::Retrying => "This job has failed, and waits for its next attempt.",
        JobState::Dying => "This job waits to be written to the dead-letter topic.",
        JobState::Completed => "A worker has accepted this job.",
        JobState::Dead => "This job was rejected, or has used up its attempts.",
        JobState::Cancelled => "This job was cancelled or removed.",
        JobState::Skipped => "This job repeats a unique id, is for another group, or its transaction was aborted.",
        JobState::Finished => "This job is finished, and the queue does not know how it ended.",
    }
}

/// Lists show ids without their topic, so it may be left out.
fn parse_id(topic: &str, text: &str) -> Result<JobId> {
    let id = text.parse::<JobId>().or_else(|_| format!("{topic}:{text}").parse::<JobId>());
    id.ok().filter(|id| id.topic == topic).ok_or_else(|| {
        Error::invalid(format_args!("{text:?} is not the id of a job of this queue, such as `{topic}:0:17` or `0:17`"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_may_lack_its_topic_but_not_have_another() {
        for text in ["mail:1:17", "1:17"] {
            assert_eq!(parse_id("mail", text).unwrap().to_string(), "mail:1:17");
        }
        for wrong in ["", "17", "other:1:17", "1:x", "mail:1:17:2"] {
            assert!(parse_id("mail", wrong).is_err(), "{wrong}");
        }
    }
}
