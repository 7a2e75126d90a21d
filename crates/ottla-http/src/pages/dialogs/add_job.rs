//! The dialog that adds a job to a queue.

use std::time::Duration;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::NewJob;
use serde::Deserialize;

use super::queues::of_queue;
use super::{Dialog, Outcome, header_lines, input, span_millis, tense, text_area};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::{exact_span, or_dash, text, tile};
use crate::produce::jobs::{self, JobToAdd};

#[derive(Deserialize)]
struct Fields {
    value: Option<String>,
    headers: Option<String>,
    key: Option<String>,
    id: Option<String>,
    delay: Option<String>,
    priority: Option<u8>,
}

pub(crate) async fn dialog(call: Call) -> Result<Response> {
    let (call, name) = (&call, &call.queue()?);
    let run = |dry_run: bool| async move {
        let job = call.form::<Fields>()?.into_job()?;
        let details = options(&job);

        let mut next = ("Show the queue", call.links().queue(name, "", &[]));
        if dry_run {
            if job.has_options() {
                call.views().check_job_headers(&name.topic).await?;
            }
        } else if let Some(id) = jobs::send(call, name, vec![job]).await?.pop().and_then(|it| it.place.id(&name.topic))
        {
            next = ("Show the job", call.links().job(name, id.partition, id.offset, ""));
        }

        let summary =
            html! { "The job " (tense(dry_run, "will be", "was")) " added to " (text::name(&name.topic)) "." };
        Ok(Outcome { summary, details, pinned: Vec::new(), next })
    };
    Dialog { fields: Some(inputs(call)), ..of_queue(call, name, "Add job", "") }.respond(run).await
}

fn inputs(call: &Call) -> Html {
    html! {
        (text_area(call, "Value", "value", 6, "", ""))
        div.row {
            (input(call, "Id", "id", "text", "none", "The job can be found by it."))
            (input(call, "Key", "key", "text", "the id", "It chooses the partition."))
            (input(call, "Delay", "delay", "text", "none", "Such as 15m."))
            (input(call, "Priority", "priority", "number", "0", "0 goes first, 255 last."))
        }
        (text_area(call, "Headers", "headers", 2, "", "One NAME:VALUE on each line."))
    }
}

fn options(job: &NewJob) -> Html {
    html! {
        dl.tiles {
            (tile("Id", or_dash(job.id.as_deref().map(text::name))))
            (tile("Delay", or_dash(job.delay.filter(|delay| *delay > Duration::ZERO).map(exact_span))))
            (tile("Priority", job.priority.unwrap_or(0)))
        }
    }
}

impl Fields {
    fn into_job(self) -> Result<NewJob> {
        let Fields { value, headers, key, id, delay, priority } = self;
        // A browser sends each line break of a text area as CR LF.
        let value = value.unwrap_or_default().replace("\r\n", "\n");
        let delay_ms = delay.as_deref().map(span_millis).transpose()?;

        let job = JobToAdd { value, key, id, delay_ms, priority, ..JobToAdd::default() };
        let job = job.checked().map_err(Error::invalid)?;
        Ok(NewJob { headers: header_lines(&headers.unwrap_or_default())?, ..job })
    }
}
