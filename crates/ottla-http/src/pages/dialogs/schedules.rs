//! The dialogs that create a schedule, and delete the schedule `?name=`.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::{DEFAULT_ZONE, QueueName};
use serde::Deserialize;

use super::queues::of_queue;
use super::{Dialog, Outcome, field, header_lines, input, span_millis, tense, text_area};
use crate::actions::{SetSchedule, TextHeader, delete_schedule};
use crate::call::Call;
use crate::error::Result;
use crate::html::{Tone, notice, text};
use crate::pages::schedules::details;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    name: String,
    cron: Option<String>,
    zone: Option<String>,
    every: Option<String>,
    value: String,
    headers: String,
    skip_if_waiting: bool,
}

pub(crate) async fn create(call: Call) -> Result<Response> {
    let call = &call;
    let queue = &call.queue()?;
    let fields = Some(html! {
        (input(call, "Name", "name", "text", "", "It is also the key of the jobs."))
        div.row {
            (input(call, "Cron expression", "cron", "text", "none", "Such as 0 8 * * * for 8:00 each day."))
            (input(call, "Time zone", "zone", "text", DEFAULT_ZONE, "Such as Europe/Berlin."))
            (input(call, "Or an interval", "every", "text", "none", "Such as 30s, 5m or 1h."))
        }
        (text_area(call, "Value", "value", 6, "", ""))
        (text_area(call, "Headers", "headers", 2, "", "One NAME:VALUE on each line."))
        label.check {
            input type="checkbox" name="skip_if_waiting" value="true" checked[field(call, "skip_if_waiting").is_some()];
            "Add no job while the last one is waiting"
        }
    });
    let run = |dry_run: bool| async move {
        let fields: Fields = call.form()?;
        let schedule = fields.to_schedule()?.run(call, queue, &fields.name, dry_run).await?;
        // A user who may only write to the topic cannot see the schedules.
        let is_taken = dry_run && call.views().describe_schedule(queue, &fields.name).await.is_ok();
        let summary = html! {
            "The schedule " code { (text::name(&schedule.name)) } (tense(dry_run, " will add", " adds")) " this job at each tick."
        };
        let details = html! {
            @if is_taken { (notice(Tone::Warning, "It replaces the schedule that has this name.")) }
            (details(call, &schedule))
        };
        Ok(outcome(call, queue, summary, details))
    };
    Dialog { fields, ..of_queue(call, queue, "Create schedule", "/schedules") }.respond(run).await
}

pub(crate) async fn delete(call: Call) -> Result<Response> {
    #[derive(Deserialize)]
    struct Named {
        name: String,
    }
    let call = &call;
    let queue = &call.queue()?;
    let run = |dry_run| async move {
        let schedule = delete_schedule(call, queue, &call.query::<Named>()?.name, dry_run).await?;
        let summary = html! {
            "The schedule " code { (text::name(&schedule.name)) } (tense(dry_run, " will be", " was")) " deleted. "
            "The jobs that it has added stay."
        };
        Ok(outcome(call, queue, summary, html! { @if dry_run { (details(call, &schedule)) } }))
    };
    Dialog { is_destructive: true, ..of_queue(call, queue, "Delete schedule", "/schedules") }.respond(run).await
}

fn outcome(call: &Call, queue: &QueueName, summary: Html, details: Html) -> Outcome {
    let next = ("Show the schedules", call.links().queue(queue, "/schedules", &[]));
    Outcome { summary, details, pinned: Vec::new(), next }
}

impl Fields {
    fn to_schedule(&self) -> Result<SetSchedule> {
        let headers = header_lines(&self.headers)?.into_iter().map(|(key, value)| TextHeader {
            key,
            value: String::from_utf8_lossy(&value.unwrap_or_default()).into_owned(),
        });
        Ok(SetSchedule {
            cron: self.cron.clone(),
            skip_if_waiting: Some(self.skip_if_waiting),
            zone: self.zone.as_deref().map(|zone| zone.trim().to_owned()),
            every_ms: self.every.as_deref().map(span_millis).transpose()?,
            // Browsers send every line break as CRLF.
            value: Some(self.value.replace("\r\n", "\n")),
            headers: Some(headers.collect()),
        })
    }
}
