//! The page of one group: its lag with the curves, its offsets and its members.

use std::collections::BTreeSet;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::groups::{GroupDescription, GroupType, Member, PartitionLag};
use ottla_admin::queues::QueueName;
use ottla_admin::reports::LagPoint;
use ottla_admin::text::{list, span};

use crate::call::Call;
use crate::error::Result;
use crate::html::chart::{Chart, Series};
use crate::html::layout::live;
use crate::html::links::encode;
use crate::html::list::{self, Listed};
use crate::html::{Tone, count, notice, or_dash, retention_badge, seconds, sentence, table, text, tile};

/// The time between two samples of the lag. The curve has only changes, so a value has held until this long before the next point.
const SAMPLE_MS: i64 = 10_000;

/// A partition with the id of its group, and the client id of its consumer.
type Row = (PartitionLag, String, Option<String>);

type Column = list::Column<Row>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("partition", "Partition", |(partition, ..), call| {
            let from =
                partition.committed_offset.map_or_else(|| "beginning".to_owned(), |offset| offset.max(0).to_string());
            let url = call
                .links()
                .topic(&partition.name.topic, &format!("/records?partition={}&from={from}", partition.name.partition));
            html! {
                a href=(url) title="Show the unread records" { (text::line(partition.name.to_string())) }
                (retention_badge(&partition.delay))
            }
        })
        .ascending(|(partition, ..)| &partition.name)
        .class("name"),
        Column::new("client", "Consumer", |(.., client_id), _| or_dash(client_id.as_deref().map(text::name)))
            .ascending(|(.., client_id)| client_id)
            .class("name")
            .wide(),
        Column::number("committed", "Committed", |(it, ..)| it.committed_offset, or_dash).wide(),
        Column::number("end", "End offset", |(it, ..)| it.end_offset, or_dash).wide(),
        Column::number("lag", "Lag", |(it, ..)| it.lag, |lag| or_dash(lag.map(count))),
        Column::number("behind", "Behind", |(it, ..)| it.delay.lag_seconds, seconds),
        Column::number("latency", "Processing latency", |(it, ..)| it.delay.processing_latency_seconds, seconds).wide(),
        Column::new("next", "Next record", |(partition @ PartitionLag { name, .. }, group, _), call| {
            let url = format!(
                "{}&topic={}&partition={}",
                call.links().group(group, "/skip"),
                encode(&name.topic),
                name.partition
            );
            html! { @if has_unread(partition) { (call.action("small", "Skip", url)) } }
        })
        .numeric(|(partition, ..)| has_unread(partition)),
    ]
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    let mut group = call.views().describe_group(&super::id(&call)?).await?;
    if group.group_type == GroupType::Share {
        return Ok(share_group(&call, &group));
    }
    let rows = Vec::from_iter(std::mem::take(&mut group.partitions).into_iter().map(|partition| {
        let client_id = partition.owner(&group.members).map(|member| member.client_id.clone());
        (partition, group.group.clone(), client_id)
    }));
    let has_offsets = !rows.is_empty();
    let partitions = Listed::new(&call, columns(), rows, |_| Vec::new())?;
    let reset = call.action("", "Reset offsets", call.links().group(&group.group, "/reset"));
    let tools = html! { (reset) (delete(&call, &group)) };
    Ok(call.layout("Groups", &group.group).under("Groups", call.links().to("/groups")).with_tools(tools).render(live(html! {
        @if let Some(obstacle) = &group.obstacle { (notice(Tone::Bad, sentence(obstacle))) }
        @if let Some(warning) = group.delay.retention_warning() {
            (notice(if group.delay.lost_records > Some(0) { Tone::Bad } else { Tone::Warning }, sentence(&warning)))
        }
        @if group.lag > Some(0) && group.delay.lag_seconds == Some(0.0) && group.delay.lost_records == Some(0) {
            (notice(Tone::Plain, "No record waits. The lag counts offsets, such as those of transaction markers and aborted records."))
        }
        dl.tiles {
            @if group.group_type == GroupType::Streams { (tile("Type", "Streams group")) }
            (tile("State", super::groups::state(&group.state)))
            (tile("Members", count(group.members.len())))
            (tile("Lag", or_dash(group.lag.map(count))))
            (tile("Behind", seconds(group.delay.lag_seconds)))
            (tile("Processing latency", seconds(group.delay.processing_latency_seconds)))
            (tile("Retention used", or_dash(group.delay.retention_used.map(|used| format!("{:.0}%", used * 100.0)))))
        }
        div.charts { (charts(&call, &group)) }
        section {
            h2 { "Offsets" }
            @if has_offsets { (partitions.table("partitions")) } @else { p.faint { "The group has committed no offsets." } }
        }
        section {
            h2 { "Members" @if !group.protocol.is_empty() { " " span.faint { "assignor " (text::name(&group.protocol)) } } }
            @if group.members.is_empty() { p.faint { "No consumer is running." } } @else { (members(&group.members)) }
        }
    })))
}

/// A share group has no committed offsets to reset or skip. Its progress is on the pages of its queues.
fn share_group(call: &Call, group: &GroupDescription) -> Response {
    let topics = BTreeSet::from_iter(group.partitions.iter().map(|partition| &partition.name.topic));
    let queue = |topic: &str| call.links().queue(&QueueName::new(topic, Some(&group.group)), "", &[]);
    call.layout("Groups", &group.group).under("Groups", call.links().to("/groups")).with_tools(delete(call, group)).render(live(html! {
        dl.tiles {
            (tile("Type", "Share group"))
            (tile("State", super::groups::state(&group.state)))
            (tile("Members", count(group.members.len())))
            (tile("Unfinished jobs that are due", or_dash(group.lag.map(count))))
        }
        section {
            h2 { "Queues" }
            @if topics.is_empty() { p.faint { "The group has not begun in any topic." } }
            @else { (table("Queues", html! { th { "Topic" } }, html! { @for topic in topics { tr { td.name { a href=(queue(topic)) { (text::name(topic)) } } } } })) }
        }
        section {
            h2 { "Members" }
            @if group.members.is_empty() { p.faint { "No consumer is running." } } @else { (members(&group.members)) }
        }
    }))
}

fn delete(call: &Call, group: &GroupDescription) -> Html {
    call.action("danger", "Delete", call.links().group(&group.group, "/delete"))
}

/// Returns false if the lag consists only of transaction markers and aborted records.
fn has_unread(partition: &PartitionLag) -> bool {
    partition.lag > Some(0) && partition.delay.lag_seconds != Some(0.0)
}

fn charts(call: &Call, group: &GroupDescription) -> Html {
    let now = call.console.now();
    let chart = |title, value: fn(&LagPoint) -> f64, current: Option<f64>, format| {
        let mut points: Vec<(i64, Option<f64>)> = Vec::new();
        for (at, value) in
            group.history.iter().map(|point| (point.timestamp, Some(value(point)))).chain([(now.0, current)])
        {
            points.extend(
                points.last().copied().filter(|last| last.0 < at - SAMPLE_MS).map(|(_, held)| (at - SAMPLE_MS, held)),
            );
            points.push((at, value));
        }
        Chart { title, series: vec![Series { label: "", points }], format, is_binary: false, now }.render()
    };
    html! {
        (chart("Lag in offsets", |point| point.lag as f64, group.lag.map(|lag| lag as f64), |lag| count(lag.round())))
        (chart("Age of the oldest unread record", |point| point.lag_seconds, group.delay.lag_seconds, span))
    }
}

pub(super) fn members(members: &[Member]) -> Html {
    let rows = html! {
        @for member in members {
            tr {
                td.name { (text::name(&member.client_id)) }
                td.mono.wide { (text::name(&member.host)) }
                td.mono.name.wide {
                    (text::name(&member.member_id))
                    @if let Some(instance) = &member.group_instance_id { br; span.faint { "instance " (text::name(instance)) } }
                }
                td.name { @for (topic, partitions) in &member.partitions { div { (text::name(topic)) " " span.faint { (list(partitions)) } } } }
            }
        }
    };
    table("Members", html! { th { "Client" } th.wide { "Host" } th.wide { "Member" } th { "Assignment" } }, rows)
}
