//! The dialogs that cancel and remove the job `?id=`, and run it now.

use axum::response::Response;
use maud::html;

use super::queues::of_queue;
use super::{Dialog, Outcome, tense};
use crate::actions::JobChange;
use crate::call::Call;
use crate::error::Result;
use crate::pages::job;

pub(crate) async fn cancel(call: Call) -> Result<Response> {
    let effect = |dry_run| tense(dry_run, "will be cancelled, so that no worker gets it", "is cancelled");
    dialog(&call, JobChange::Cancel, "Cancel job", effect).await
}

pub(crate) async fn remove(call: Call) -> Result<Response> {
    let effect = |dry_run| tense(dry_run, "will be removed for good, which frees its id", "is removed");
    dialog(&call, JobChange::Remove, "Remove job", effect).await
}

pub(crate) async fn promote(call: Call) -> Result<Response> {
    let effect = |dry_run| tense(dry_run, "will be due at once", "is due");
    dialog(&call, JobChange::Promote, "Run now", effect).await
}

async fn dialog(call: &Call, change: JobChange, verb: &str, effect: fn(bool) -> &'static str) -> Result<Response> {
    let name = &call.queue()?;
    let id = &job::id(call)?;
    let run = |dry_run| async move {
        let changed = change.run(call, &name.group, id, job::SHOWN_BYTES_MAX, dry_run).await?;
        Ok(Outcome {
            summary: html! { "Job " (id.partition) ":" (id.offset) " " (effect(dry_run)) "." },
            details: job::details(call, &changed),
            pinned: Vec::new(),
            next: ("Show the queue", call.links().queue(name, "", &[])),
        })
    };
    let back = call.links().job(name, id.partition, id.offset, "");
    Dialog { is_destructive: change != JobChange::Promote, back, ..of_queue(call, name, verb, "") }.respond(run).await
}
