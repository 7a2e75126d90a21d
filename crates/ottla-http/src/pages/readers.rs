//! The table of a topic's readers: groups, queues and Redis groups.

use std::cmp::Reverse;

use maud::{Html, html};
use ottla_admin::queues::QueueName;
use ottla_admin::reports::{Reader, ReaderKind};

use crate::call::Call;
use crate::html::{count, or_dash, retention_badge, seconds, table, text};

/// The most readers that are listed.
const READERS_MAX: usize = 100;

/// The `readers` of a topic with `partition_count` partitions, those with the most lag first.
pub(super) fn list(call: &Call, readers: &[Reader], partition_count: usize) -> Html {
    let mut readers = Vec::from_iter(readers);
    readers.sort_by_key(|reader| Reverse(reader.lag));
    let head = html! {
        th { "Reader" } th { "Kind" } th.number.wide { "Members" } th.number { "Lag" } th.number { "Behind" }
        th.number.wide { "Processing latency" }
    };
    let rows = html! {
        @for reader in readers.iter().take(READERS_MAX) {
            tr {
                td.name {
                    (name(call, reader)) (retention_badge(&reader.delay))
                    @if let Some(partition) = reader.partition.filter(|_| partition_count > 1) { span.faint { " partition " (partition) } }
                }
                td { (reader.kind.to_string()) }
                td.number.wide { (or_dash(reader.members.map(count))) }
                td.number {
                    (or_dash(reader.lag.map(count)))
                    @if let Some(pending) = reader.pending.filter(|pending| *pending > 0) {
                        span.faint { " + " (count(pending)) @if reader.kind == ReaderKind::Queue { " delayed" } @else { " pending" } }
                    }
                }
                td.number { (seconds(reader.delay.lag_seconds)) }
                td.number.wide { (seconds(reader.delay.processing_latency_seconds)) }
            }
        }
    };
    html! {
        (table("Readers", head, rows))
        @if readers.len() > READERS_MAX { p.faint { "These are the " (READERS_MAX) " of " (count(readers.len())) " with the most lag." } }
    }
}

pub(super) fn name(call: &Call, Reader { kind, topic, group, .. }: &Reader) -> Html {
    let url = match kind {
        ReaderKind::Group => call.links().group(group, ""),
        ReaderKind::Queue => call.links().queue(&QueueName::new(topic, Some(group)), "", &[]),
        ReaderKind::RedisGroup => return html! { (text::name(group)) },
    };
    html! { a href=(url) { (text::name(group)) } }
}
