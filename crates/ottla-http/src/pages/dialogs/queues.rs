//! The dialogs that retry jobs: those in their backoff, and dead ones. The query names one job, or else they are about all.

use axum::response::Response;
use maud::{Markup, html};
use ottla_admin::queues::QueueName;
use ottla_admin::records::Record;
use ottla_admin::text::counted;
use serde::Deserialize;

use super::{Dialog, Outcome, tense};
use crate::actions::{JobChoice, Redrive};
use crate::call::Call;
use crate::error::Result;
use crate::html::count;
use crate::pages::{queue, record};

fn of_queue<'a>(call: &'a Call, name: &QueueName, verb: &'a str, tab: &str) -> Dialog<'a> {
    let back = call.links().queue(name, tab, &[]);
    let layout = queue::layout(call, verb).under(&queue::title(name), back.clone());
    Dialog { call, layout, verb, is_destructive: false, back, fields: None }
}

pub(crate) async fn retry(call: Call) -> Result<Response> {
    let (call, name) = (&call, &call.queue()?);
    let run = |dry_run| async move {
        let (record, retry) = choice(call)?.retry(call, name, dry_run).await?;
        let summary = html! {
            @if let Some(record) = &record {
                "Job " (record.partition) ":" (record.offset) (tense(dry_run, " will be", " is")) " available to workers at once."
                @if dry_run { " If it has been finished meanwhile, it runs again." }
            } @else {
                "The backoff of " (jobs(retry.jobs)) (tense(dry_run, " will end.", " has ended."))
            }
        };
        Ok(outcome(call, name, summary, record))
    };
    of_queue(call, name, "Retry now", "/open").respond(run).await
}

pub(crate) async fn redrive(call: Call) -> Result<Response> {
    let (call, name) = (&call, &call.queue()?);
    let run = |dry_run| async move {
        let (letter, Redrive { jobs: chosen, outcome: redriven }) = choice(call)?.redrive(call, name, dry_run).await?;
        let summary = html! {
            @if let Some(redriven) = redriven {
                (jobs(redriven.reopened + redriven.copied)) " went back to the queue."
                @if redriven.gone > 0 { " For " (jobs(redriven.gone)) ", the record was gone and could not be added again." }
            } @else {
                (jobs(chosen)) " will go back to the queue with all attempts. No other group gets a duplicate."
            }
        };
        Ok(outcome(call, name, summary, letter))
    };
    of_queue(call, name, "Retry dead jobs", "/dead").respond(run).await
}

/// The query also names the group.
fn choice(call: &Call) -> Result<JobChoice> {
    #[derive(Deserialize)]
    struct Place {
        partition: Option<i32>,
        offset: Option<i64>,
    }
    call.query().map(|Place { partition, offset }| JobChoice { partition, offset })
}

fn outcome(call: &Call, name: &QueueName, summary: Markup, record: Option<Record>) -> Outcome {
    let details = html! { @if let Some(record) = &record { (record::fields(call.links(), record, None)) } };
    Outcome { summary, details, pinned: Vec::new(), next: ("Show the queue", call.links().queue(name, "", &[])) }
}

fn jobs(number: u64) -> String {
    counted(count(number), "job", "jobs")
}
