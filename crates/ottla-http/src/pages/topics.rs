//! The list of topics.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::reports::TopicSummary;
use ottla_admin::text::size;

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{Column, Listed, highest_first};
use crate::html::{Tone, badge, byte_rate, count, empty, or_dash, rate, seconds, text, unresponsive};

const COLUMNS: [Column<TopicSummary>; 10] = [
    Column {
        key: "topic",
        label: "Topic",
        class: "name",
        order: |one, other| (one.internal, &one.topic).cmp(&(other.internal, &other.topic)),
        cell: |topic, call| html! { a href=(call.links().topic(&topic.topic, "/records")) { (text::line(&topic.topic)) } (badges(topic)) },
    },
    Column {
        key: "partitions",
        label: "Partitions",
        class: "number wide",
        order: |one, other| highest_first(one.partitions, other.partitions),
        cell: |topic, _| html! { (count(topic.partitions)) },
    },
    Column {
        key: "replicas",
        label: "Replicas",
        class: "number wide",
        order: |one, other| highest_first(one.replication_factor, other.replication_factor),
        cell: |topic, _| html! { (topic.replication_factor) },
    },
    Column {
        key: "records",
        label: "Records",
        class: "number wide",
        order: |one, other| highest_first(one.records, other.records),
        cell: |topic, _| {
            html! {
                (count(topic.records))
                @if topic.compacted { span.faint title="The topic is compacted, so it may have far fewer records" { " offsets" } }
            }
        },
    },
    Column {
        key: "size",
        label: "Size",
        class: "number",
        order: |one, other| highest_first(one.bytes, other.bytes),
        cell: |topic, _| html! { (size(topic.bytes)) },
    },
    Column {
        key: "in",
        label: "Records in",
        class: "number wide",
        order: |one, other| highest_first(one.rates.records_in_per_second, other.rates.records_in_per_second),
        cell: |topic, _| html! { (rate(topic.rates.records_in_per_second)) },
    },
    Column {
        key: "out",
        label: "Bytes out",
        class: "number wide",
        order: |one, other| highest_first(one.rates.bytes_out_per_second, other.rates.bytes_out_per_second),
        cell: |topic, _| html! { (byte_rate(topic.rates.bytes_out_per_second)) },
    },
    Column {
        key: "groups",
        label: "Readers",
        class: "number wide",
        order: |one, other| highest_first(one.readers, other.readers),
        cell: |topic, _| html! { (count(topic.readers)) },
    },
    Column {
        key: "lag",
        label: "Lag",
        class: "number",
        order: |one, other| highest_first(one.lag, other.lag),
        cell: |topic, _| or_dash(topic.lag.map(count)),
    },
    Column {
        key: "behind",
        label: "Behind",
        class: "number wide",
        order: |one, other| highest_first(one.lag_seconds, other.lag_seconds),
        cell: |topic, _| seconds(topic.lag_seconds),
    },
];

pub(crate) async fn list(call: Call) -> Result<Response> {
    let topics = call.views().summarize_topics().await?;
    let (is_empty, create) =
        (topics.items.is_empty(), call.action("primary", "Create topic", call.links().to("/create-topic")));
    let listed = Listed::new(&call, &COLUMNS, topics.items, |topic| vec![&topic.topic])?;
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
