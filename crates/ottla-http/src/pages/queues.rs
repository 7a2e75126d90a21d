//! The list of queues.

use std::cmp::Reverse;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::{JobCounts, QueueSummary};

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{self, Listed};
use crate::html::{Tone, badge, count, empty, or_dash, seconds, text};

type Column = list::Column<QueueSummary>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("queue", "Queue", |QueueSummary { name, paused, unavailable_partitions, .. }, call| {
            html! {
                a href=(call.links().queue(name, "", &[])) {
                    (text::name(&name.topic))
                    @if name.group != name.topic { " " span.faint { "for " (text::name(&name.group)) } }
                }
                @if *paused == Some(true) { " " (badge(Tone::Warning, "paused")) }
                @if !unavailable_partitions.is_empty() {
                    " " (badge(Tone::Bad, format!("{} unavailable", unavailable_partitions.len())))
                }
            }
        })
        .ascending(|it| &it.name)
        .class("name"),
        Column::number("waiting", "Waiting", |it| it.jobs.waiting, count),
        Column::number("active", "Active", |it| it.jobs.active, count),
        Column::number("delayed", "Delayed", |it| it.jobs.delayed, count).wide(),
        Column::number("retrying", "Retrying", |it| it.jobs.retrying, count).wide(),
        Column::new("dead", "Dead", |it, call| match it.dead {
            Some(dead @ 1..) => {
                html! { a href=(call.links().queue(&it.name, "/dead", &[])) { (badge(Tone::Bad, count(dead))) } }
            }
            dead => or_dash(dead),
        })
        .numeric(|it| it.dead),
        Column::new("oldest", "Oldest waiting", |it, call| oldest(call, &it.jobs))
            .numeric(|it| seniority(&it.jobs))
            .wide(),
    ]
}

pub(crate) async fn list(call: Call) -> Result<Response> {
    let queues = call.views().list_queues().await?;
    let is_empty = queues.is_empty();
    let listed = Listed::new(&call, columns(), queues, |it| vec![&it.name.topic, &it.name.group])?;
    let advice = html! {
        p { "A queue is a topic whose records are jobs, which workers acknowledge one by one:" }
        pre { code { "ottla queue create emails" } }
    };
    Ok(call.layout("Queues", "Queues").with_tools(listed.filter("queues")).render(live(html! {
        @if is_empty { (empty("No queues yet", advice)) } @else { (listed.table("queues")) }
    })))
}

/// The age of the oldest waiting job.
pub(super) fn oldest(call: &Call, jobs: &JobCounts) -> Html {
    let age = |since: i64| call.console.now().0.saturating_sub(since).max(0) as f64 / 1000.0;
    seconds(jobs.oldest_waiting_timestamp.map(age))
}

/// Grows with the age of the oldest waiting job.
pub(super) fn seniority(jobs: &JobCounts) -> Reverse<i64> {
    Reverse(jobs.oldest_waiting_timestamp.unwrap_or(i64::MAX))
}
