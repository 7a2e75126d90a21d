//! The dialog that changes the settings of a queue.

use std::time::Duration;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::Rate;
use serde::Deserialize;

use super::queues::of_queue;
use super::{Dialog, Outcome, field, input, span_millis, tense, warnings};
use crate::actions::CreateQueue;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::{exact_span, tile};

const UNCHANGED: &str = "unchanged";

#[derive(Deserialize)]
struct Fields {
    attempts: Option<u16>,
    backoff: Option<String>,
    backoff_max: Option<String>,
    lock: Option<String>,
    rate: Option<String>,
    concurrency: Option<u32>,
    order_by_key: Option<bool>,
}

pub(crate) async fn alter(call: Call) -> Result<Response> {
    let call = &call;
    let name = &call.queue()?;
    let run = |dry_run: bool| async move {
        let settings = call.form::<Fields>()?.to_settings()?;
        let changes = changes(&settings).ok_or_else(|| Error::invalid("fill in at least one setting"))?;
        // The action would create an unknown queue.
        call.views().describe_queue(name).await?;
        let altered = settings.run(call, name.clone(), dry_run).await?;
        let summary = html! {
            "These settings of the group " (tense(dry_run, "will be", "were")) " changed."
            @if dry_run { " If the queue lacks a part, such as its dead-letter topic, that is added." }
        };
        Ok(Outcome {
            summary,
            details: html! { (changes) @if let Some(altered) = &altered { (warnings(&altered.warnings)) } },
            pinned: Vec::new(),
            next: ("Show the queue", call.links().queue(name, "", &[])),
        })
    };
    Dialog { fields: Some(inputs(call)), ..of_queue(call, name, "Alter queue", "") }.respond(run).await
}

fn inputs(call: &Call) -> Html {
    let chosen = field(call, "order_by_key");
    html! {
        div.row {
            (input(call, "Attempts", "attempts", "number", UNCHANGED, "1 for no retries."))
            (input(call, "First backoff", "backoff", "text", UNCHANGED, "Such as 2s."))
            (input(call, "Longest backoff", "backoff_max", "text", UNCHANGED, "Such as 1h."))
            (input(call, "Lock", "lock", "text", UNCHANGED, "Such as 30s."))
            (input(call, "Rate limit", "rate", "text", UNCHANGED, "Such as 10/m, or 0 for none."))
            (input(call, "Concurrency", "concurrency", "number", UNCHANGED, "Of all workers; 0 for no limit."))
            label { "Order" select name="order_by_key" {
                @for (value, label) in [("", UNCHANGED), ("true", "by key"), ("false", "none")] {
                    option value=(value) selected[chosen.as_deref() == Some(value)] { (label) }
                }
            } }
        }
    }
}

/// The values that `settings` names; `None` if there are none.
fn changes(settings: &CreateQueue) -> Option<Html> {
    let span = |millis: Option<u64>| millis.map(Duration::from_millis).map(exact_span);
    let all = [
        ("Attempts", settings.attempts.map(|attempts| attempts.to_string())),
        ("First backoff", span(settings.backoff_ms)),
        ("Longest backoff", span(settings.backoff_max_ms)),
        ("Lock", span(settings.lock_ms)),
        ("Rate limit", settings.rate.map(|rate| if rate.max == 0 { "none".to_owned() } else { rate.to_string() })),
        ("Concurrency", settings.concurrency.map(|max| if max == 0 { "no limit".to_owned() } else { max.to_string() })),
        ("Order", settings.order_by_key.map(|by_key| if by_key { "by key" } else { "none" }.to_owned())),
    ];
    let tiles = Vec::from_iter(all.into_iter().filter_map(|(label, value)| Some(tile(label, value?))));
    (!tiles.is_empty()).then(|| html! { dl.tiles { @for one in &tiles { (one) } } })
}

impl Fields {
    fn to_settings(&self) -> Result<CreateQueue> {
        let millis = |text: &Option<String>| text.as_deref().map(span_millis).transpose();
        let rate = |text: &str| {
            text.trim().parse::<Rate>().map_err(|advice| Error::invalid(format_args!("{text:?} is no rate: {advice}")))
        };
        Ok(CreateQueue {
            attempts: self.attempts,
            backoff_ms: millis(&self.backoff)?,
            backoff_max_ms: millis(&self.backoff_max)?,
            lock_ms: millis(&self.lock)?,
            rate: self.rate.as_deref().map(rate).transpose()?,
            concurrency: self.concurrency,
            order_by_key: self.order_by_key,
            ..CreateQueue::default()
        })
    }
}
