//! The list of topics.

use std::convert::identity;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::reports::TopicSummary;
use ottla_admin::text::size;

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{self, Listed};
use crate::html::{Tone, badge, byte_rate, count, empty, or_dash, rate, seconds, text, unresponsive};

type Column = list::Column<TopicSummary>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("topic", "Topic", |it, call| {
            html! { a href=(call.links().topic(&it.topic, "/records")) { (text::line(&it.topic)) } (badges(it)) }
        })
        .order(|one, other| (one.internal, &one.topic).cmp(&(other.internal, &other.topic)))
        .class("name"),
        Column::number("partitions", "Partitions", |it| it.partitions, count).wide(),
        Column::number("replicas", "Replicas", |it| it.replication_factor, identity).wide(),
        Column::new("records", "Records", |it, _| {
            html! {
                (count(it.records))
                @if it.compacted {
                    span.faint title="The topic is compacted, so it may have far fewer records" { " offsets" }
                }
            }
        })
        .numeric(|it| it.records)
        .wide(),
        Column::number("size", "Size", |it| it.bytes, size),
        Column::number("in", "Records in", |it| it.rates.records_in_per_second, rate).wide(),
        Column::number("out", "Bytes out", |it| it.rates.bytes_out_per_second, byte_rate).wide(),
        Column::number("groups", "Readers", |it| it.readers, count).wide(),
        Column::number("lag", "Lag", |it| it.lag, |lag| or_dash(lag.map(count))),
        Column::number("behind", "Behind", |it| it.lag_seconds, seconds).wide(),
    ]
}

pub(crate) async fn list(call: Call) -> Result<Response> {
    let topics = call.views().summarize_topics().await?;
    let (is_empty, create) =
        (topics.items.is_empty(), call.action("primary", "Create topic", call.links().to("/create-topic")));
    let listed = Listed::new(&call, columns(), topics.items, |topic| vec![&topic.topic])?;
    let advice = html! {
        p { "Create one here, or write a first record, which creates its topic:" }
        pre { code { "echo hello | ottla produce greetings" } }
    };
    Ok(call.layout("Topics", "Topics").with_tools(html! { (listed.filter("topics")) (create) }).render(live(html! {
        (unresponsive(&topics.unresponsive))
        @if is_empty { (empty("No topics yet", advice)) } @else { (listed.table("topics")) }
    })))
}

/// The marks of a topic that is internal or not healthy.
pub(super) fn badges(topic: &TopicSummary) -> Html {
    html! {
        @if topic.internal { " " (badge(Tone::Plain, "internal")) }
        @if topic.offline_partitions > 0 { " " (badge(Tone::Bad, format!("{} offline", topic.offline_partitions))) }
        @if topic.under_replicated_partitions > 0 {
            " " (badge(Tone::Warning, format!("{} under-replicated", topic.under_replicated_partitions)))
        }
    }
}
