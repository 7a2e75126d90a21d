//! The dialogs that pause and resume a queue, that retry jobs, and that purge the dead ones. The query
//! names one job, or else it is about all.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::{LetterId, QueueName};
use ottla_admin::records::Record;
use ottla_admin::text::{counted, list};
use serde::Deserialize;

use super::{Dialog, Outcome, tense};
use crate::actions::{JobChoice, Redrive, remove_dead_job, set_paused};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::{Tone, count, notice};
use crate::pages::{queue, record};

pub(super) fn of_queue<'a>(call: &'a Call, name: &QueueName, verb: &'a str, tab: &str) -> Dialog<'a> {
    let back = call.links().queue(name, tab, &[]);
    let layout = queue::layout(call, verb).under(&queue::title(name), back.clone());
    Dialog { call, layout, verb, is_destructive: false, back, fields: None }
}

pub(crate) async fn pause(call: Call) -> Result<Response> {
    switch(&call, true, "Pause queue").await
}

pub(crate) async fn resume(call: Call) -> Result<Response> {
    switch(&call, false, "Resume queue").await
}

async fn switch(call: &Call, paused: bool, verb: &str) -> Result<Response> {
    let name = &call.queue()?;
    let run = |dry_run| async move {
        let brokers = set_paused(call, name, paused, dry_run).await?.unresponsive_brokers;
        let summary = html! {
            "Workers " (tense(dry_run, "will get", "get"))
            @if paused { " no more jobs. They can finish those that they hold, and jobs can still be added." }
            @else { " jobs again." }
        };
        let warning = format!("These brokers have not confirmed the change yet: {}.", list(&brokers));
        let details = html! { @if !brokers.is_empty() { (notice(Tone::Warning, warning)) } };
        Ok(Outcome { details, ..outcome(call, name, summary, None) })
    };
    of_queue(call, name, verb, "").respond(run).await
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
        let (letter, Redrive { jobs: chosen, outcome: redriven }) =
            letter_choice(call, name).await?.redrive(call, name, dry_run).await?;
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

pub(crate) async fn purge_dead(call: Call) -> Result<Response> {
    let (call, name) = (&call, &call.queue()?);
    let only = choice(call)?.place()?.map(|(partition, offset)| LetterId { partition, offset });
    let run = |dry_run| async move {
        let (purged, letter) = match only {
            Some(letter) => (1, Some(remove_dead_job(call, name, letter, dry_run).await?)),
            None if dry_run => (call.views().describe_queue(name).await?.summary.dead.unwrap_or(0), None),
            None => (call.changes().purge_dead_jobs(name).await?, None),
        };
        let summary = html! {
            "The group " (tense(dry_run, "will give", "has given")) " up " (jobs(purged)) " for good. The letters stay in their topic."
        };
        Ok(outcome(call, name, summary, letter))
    };
    let verb = if only.is_some() { "Remove dead job" } else { "Purge dead jobs" };
    Dialog { is_destructive: true, ..of_queue(call, name, verb, "/dead") }.respond(run).await
}

/// The page of a dead job knows its id, and not its letter.
async fn letter_choice(call: &Call, name: &QueueName) -> Result<JobChoice> {
    #[derive(Deserialize)]
    struct ById {
        job: Option<String>,
    }
    let Some(id) = call.query::<ById>()?.job else { return choice(call) };

    let id = id.parse().map_err(Error::invalid)?;
    let letter = call.views().describe_job(&name.group, &id).await?.letter;
    let letter = letter
        .ok_or_else(|| Error::invalid(format_args!("the dead letter of job {id} was retried, purged or deleted")))?;
    Ok(JobChoice { partition: Some(letter.partition), offset: Some(letter.offset) })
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

fn outcome(call: &Call, name: &QueueName, summary: Html, record: Option<Record>) -> Outcome {
    let details = html! { @if let Some(record) = &record { (record::fields(call.links(), record, None)) } };
    Outcome { summary, details, pinned: Vec::new(), next: ("Show the queue", call.links().queue(name, "", &[])) }
}

fn jobs(number: u64) -> String {
    counted(count(number), "job", "jobs")
}
