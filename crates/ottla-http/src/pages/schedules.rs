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
use crate::html::list::{self, Listed};
use crate::html::{empty, exact_span, or_dash, text, tile, timestamp, value};

type Column = list::Column<ScheduleDescription>;

fn columns() -> Vec<Column> {
    vec![
        Column::name("name", "Schedule", |it| &it.name),
        Column::new("timing", "Ticks", |it, _| timing(it))
            .order(|one, other| (&one.cron, one.every_ms).cmp(&(&other.cron, other.every_ms)))
            .class("name"),
        Column::new("value", "Value", |it, _| html! { span.mono { (value::preview(Some(&part(&it.value)), None)) } })
            .ascending(|it| &it.value)
            .class("name")
            .wide(),
        Column::new("owner", "Owner", |it, _| text::name(&it.owner_in_words()))
            .ascending(|it| &it.owner)
            .class("name")
            .wide(),
        Column::new("next", "Next tick (UTC)", |it, _| or_dash(it.next_tick.map(timestamp)))
            .order(|one, other| one.next_tick.unwrap_or(i64::MAX).cmp(&other.next_tick.unwrap_or(i64::MAX)))
            .wide(),
        Column::new("last", "Last job (UTC)", |it, call| match (call.queue(), &it.last_job, it.last_tick) {
            (Ok(name), Some(id), Some(tick)) => {
                html! { a href=(call.links().queue(&name, "/job", &[("id", id.to_string())])) { (timestamp(tick)) } }
            }
            _ => or_dash(None::<&str>),
        })
        .numeric(|it| it.last_tick)
        .wide(),
        Column::new("action", "Action", |it, call| match call.queue() {
            Ok(name) => {
                let url = call.links().queue(&name, "/schedules/delete", &[("name", it.name.clone())]);
                call.action("small", "Delete", url)
            }
            Err(_) => html! {},
        })
        .ascending(|it| &it.name)
        .class("number"),
    ]
}

pub(crate) async fn list(call: Call) -> Result<Response> {
    let name = call.queue()?;
    let (queue, schedules) = tokio::try_join!(call.views().describe_queue(&name), call.views().list_schedules(&name))?;
    let schedules = Listed::new(&call, columns(), schedules, |schedule| vec![&schedule.name])?;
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
