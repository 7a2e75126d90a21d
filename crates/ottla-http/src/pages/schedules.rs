//! The schedules of a queue.

use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use maud::{Html, html};
use ottla_admin::queues::ScheduleDescription;
use ottla_admin::records::{Part, Record};

use super::queue::frame;
use super::record;
use crate::call::Call;
use crate::error::Result;
use crate::html::list::{Column, Listed, highest_first};
use crate::html::{empty, exact_span, or_dash, text, tile, timestamp, value};

const COLUMNS: [Column<ScheduleDescription>; 7] = [
    Column {
        key: "name",
        label: "Schedule",
        class: "name",
        order: |one, other| one.name.cmp(&other.name),
        cell: |schedule, _| text::name(&schedule.name),
    },
    Column {
        key: "timing",
        label: "Ticks",
        class: "name",
        order: |one, other| (&one.cron, one.every_ms).cmp(&(&other.cron, other.every_ms)),
        cell: |schedule, _| timing(schedule),
    },
    Column {
        key: "value",
        label: "Value",
        class: "name wide",
        order: |one, other| one.value.cmp(&other.value),
        cell: |schedule, _| html! { span.mono { (value::preview(Some(&part(&schedule.value)), None)) } },
    },
    Column {
        key: "owner",
        label: "Owner",
        class: "name wide",
        order: |one, other| one.owner.cmp(&other.owner),
        cell: |schedule, _| text::name(&schedule.owner_in_words()),
    },
    Column {
        key: "next",
        label: "Next tick (UTC)",
        class: "wide",
        order: |one, other| one.next_tick.unwrap_or(i64::MAX).cmp(&other.next_tick.unwrap_or(i64::MAX)),
        cell: |schedule, _| or_dash(schedule.next_tick.map(timestamp)),
    },
    Column {
        key: "last",
        label: "Last job (UTC)",
        class: "number wide",
        order: |one, other| highest_first(one.last_tick, other.last_tick),
        cell: |schedule, call| match (call.queue(), &schedule.last_job, schedule.last_tick) {
            (Ok(name), Some(id), Some(tick)) => {
                html! { a href=(call.links().queue(&name, "/job", &[("id", id.to_string())])) { (timestamp(tick)) } }
            }
            _ => or_dash(None::<&str>),
        },
    },
    Column {
        key: "action",
        label: "Action",
        class: "number",
        order: |one, other| one.name.cmp(&other.name),
        cell: |schedule, call| match call.queue() {
            Ok(name) => {
                let url = call.links().queue(&name, "/schedules/delete", &[("name", schedule.name.clone())]);
                call.action("small", "Delete", url)
            }
            Err(_) => html! {},
        },
    },
];

pub(crate) async fn list(call: Call) -> Result<Response> {
    let name = call.queue()?;
    let (queue, schedules) = tokio::try_join!(call.views().describe_queue(&name), call.views().list_schedules(&name))?;
    let schedules = Listed::new(&call, &COLUMNS, schedules, |schedule| vec![&schedule.name])?;
    let purpose = "A schedule adds a job to the queue at each of its ticks.";
    let create = call.action("", "Create schedule", call.links().queue(&name, "/schedules/create", &[]));
    let content = html! {
        @if schedules.is_empty() {
            (empty("No schedules", html! { p { (purpose) } (create) }))
        } @else {
            div.heading { span.faint { (purpose) } (create) }
            (schedules.table("schedules"))
        }
    };
    Ok(frame(&call, &queue.summary, "Schedules", content))
}

/// The ticks of `schedule`, and the record of its jobs.
pub(super) fn details(call: &Call, schedule: &ScheduleDescription) -> Html {
    let mut job = Record::default();
    job.key = Some(part(&schedule.name));
    job.value = Some(part(&schedule.value));
    job.headers = schedule.headers.iter().map(|header| (part(&header.key), Some(part(&header.value)))).collect();
    html! {
        dl.tiles {
            (tile("Ticks", timing(schedule)))
            (tile("Next tick (UTC)", or_dash(schedule.next_tick.map(timestamp))))
        }
        (record::fields(call.links(), &job, None))
    }
}

fn timing(schedule: &ScheduleDescription) -> Html {
    html! {
        @if let Some(cron) = &schedule.cron { code { (text::name(cron)) } }
        @if let Some(zone) = &schedule.zone { " " (text::name(zone)) }
        @if let Some(millis) = schedule.every_ms { "every " (exact_span(Duration::from_millis(millis))) }
    }
}

fn part(text: &str) -> Part {
    Bytes::from(text.to_owned()).into()
}
