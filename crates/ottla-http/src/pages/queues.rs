//! The list of queues.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::{JobCounts, QueueSummary};

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{Column, Listed, highest_first};
use crate::html::{Tone, badge, count, empty, or_dash, seconds, text};

const COLUMNS: [Column<QueueSummary>; 7] = [
    Column {
        key: "queue",
        label: "Queue",
        class: "name",
        order: |one, other| one.name.cmp(&other.name),
        cell: |QueueSummary { name, paused, unavailable_partitions, .. }, call| {
            html! {
                a href=(call.links().queue(name, "", &[])) {
                    (text::name(&name.topic))
                    @if name.group != name.topic { " " span.faint { "for " (text::name(&name.group)) } }
                }
                @if *paused == Some(true) { " " (badge(Tone::Warning, "paused")) }
                @if !unavailable_partitions.is_empty() { " " (badge(Tone::Bad, format!("{} unavailable", unavailable_partitions.len()))) }
            }
        },
    },
    Column {
        key: "waiting",
        label: "Waiting",
        class: "number",
        order: |one, other| highest_first(one.jobs.waiting, other.jobs.waiting),
        cell: |queue, _| html! { (count(queue.jobs.waiting)) },
    },
    Column {
        key: "active",
        label: "Active",
        class: "number",
        order: |one, other| highest_first(one.jobs.active, other.jobs.active),
        cell: |queue, _| html! { (count(queue.jobs.active)) },
    },
    Column {
        key: "delayed",
        label: "Delayed",
        class: "number wide",
        order: |one, other| highest_first(one.jobs.delayed, other.jobs.delayed),
        cell: |queue, _| html! { (count(queue.jobs.delayed)) },
    },
    Column {
        key: "retrying",
        label: "Retrying",
        class: "number wide",
        order: |one, other| highest_first(one.jobs.retrying, other.jobs.retrying),
        cell: |queue, _| html! { (count(queue.jobs.retrying)) },
    },
    Column {
        key: "dead",
        label: "Dead",
        class: "number",
        order: |one, other| highest_first(one.dead, other.dead),
        cell: |queue, call| match queue.dead {
            Some(dead @ 1..) => {
                html! { a href=(call.links().queue(&queue.name, "/dead", &[])) { (badge(Tone::Bad, count(dead))) } }
            }
            dead => or_dash(dead),
        },
    },
    Column {
        key: "oldest",
        label: "Oldest waiting",
        class: "number wide",
        order: |one, other| oldest_first(&one.jobs, &other.jobs),
        cell: |queue, call| oldest(call, &queue.jobs),
    },
];

pub(crate) async fn list(call: Call) -> Result<Response> {
    let queues = call.views().list_queues().await?;
    let is_empty = queues.is_empty();
    let listed = Listed::new(&call, &COLUMNS, queues, |it| vec![&it.name.topic, &it.name.group])?;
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

pub(super) fn oldest_first(one: &JobCounts, other: &JobCounts) -> std::cmp::Ordering {
    let since = |jobs: &JobCounts| jobs.oldest_waiting_timestamp.unwrap_or(i64::MAX);
    since(one).cmp(&since(other))
}
