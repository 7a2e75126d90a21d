//! The pages of one topic: its partitions and readers, and its settings.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::configs::{Config, Source};
use ottla_admin::text::{size, span};
use ottla_admin::topics::Hazard;

use super::readers;
use crate::api::views::{Partition, describe_topic, topic_configs};
use crate::call::Call;
use crate::error::Result;
use crate::html::layout::{live, tabs};
use crate::html::list::{self, Listed};
use crate::html::{Tone, badge, byte_rate, count, or_dash, rate, table, text, tile, unresponsive};

type Column = list::Column<Partition>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("partition", "Partition", |it, call| {
            let number = it.description.metadata.partition;
            let url = call.links().topic(call.param("topic"), &format!("/records?partition={number}"));
            html! { a href=(url) { (number) } }
        })
        .ascending(|it| &it.description.metadata.partition),
        Column::new("leader", "Leader", |it, _| {
            it.description.metadata.leader.map_or_else(|| badge(Tone::Bad, "offline"), |id| html! { (id) })
        })
        .ascending(|it| &it.description.metadata.leader),
        Column::new("isr", "Replicas and ISR", |it, _| {
            let metadata = &it.description.metadata;
            html! {
                @for id in &metadata.replicas {
                    @if metadata.in_sync_replicas.contains(id) { (badge(Tone::Plain, id)) " " }
                    @else { (badge(Tone::Warning, format!("{id} not in ISR"))) " " }
                }
            }
        })
        .order(|one, other| {
            one.description.metadata.in_sync_replicas.len().cmp(&other.description.metadata.in_sync_replicas.len())
        }),
        Column::new("start", "Start offset", |it, _| {
            html! {
                (or_dash(it.description.start_offset))
                @if let Some(local) = it.description.local_start_offset {
                    " " span.faint { "(on disk from " (local) ")" }
                }
            }
        })
        .numeric(|it| it.description.start_offset)
        .wide(),
        Column::number("end", "End offset", |it| it.description.end_offset, or_dash),
        Column::number("size", "Size", |it| it.bytes, |bytes| or_dash(bytes.map(size))).wide(),
    ]
}

/// A page of the topic in the path, under the tab `tab`.
pub(super) fn frame(call: &Call, tab: &str, content: Html) -> Response {
    let (links, topic) = (call.links(), call.param("topic"));
    let tools = html! {
        (call.action("primary", "Produce", links.topic(topic, "/produce")))
        (call.action("", "Alter", links.topic(topic, "/alter")))
        @if Hazard::Delete.consequence(topic).is_none() { (call.action("danger", "Delete", links.topic(topic, "/delete"))) }
    };
    let all =
        [("Records", "/records"), ("Partitions and readers", ""), ("Schemas", "/schemas"), ("Settings", "/settings")];
    let layout = call.layout("Topics", topic).under("Topics", links.to("/topics")).with_tools(tools);
    layout.render(html! { (tabs(tab, &all.map(|(label, rest)| (label, links.topic(topic, rest))))) (content) })
}

pub(crate) async fn partitions(call: Call) -> Result<Response> {
    let topic = describe_topic(&call).await?;
    let evicted = |it: &Partition| it.description.local_start_offset?.checked_sub(it.description.start_offset?);
    let evicted = topic.partitions.iter().filter_map(evicted).reduce(i64::saturating_add);
    let partitions = Listed::new(&call, columns(), topic.partitions, |_| Vec::new())?;
    let summary = &topic.summary;
    let content = html! {
        (unresponsive(&topic.unresponsive_brokers))
        dl.tiles {
            (tile(if summary.compacted { "Offsets (compacted)" } else { "Records" }, count(summary.records)))
            @if let Some(records) = evicted { (tile("Records only in the bucket", count(records))) }
            (tile(if evicted.is_some() { "Size on disk" } else { "Size" }, size(summary.bytes)))
            (tile("Records in", rate(summary.rates.records_in_per_second)))
            (tile("Bytes in", byte_rate(summary.rates.bytes_in_per_second)))
            (tile("Bytes out", byte_rate(summary.rates.bytes_out_per_second)))
            (tile("Replication factor", summary.replication_factor))
        }
        section {
            h2 { "Readers" }
            @if topic.readers.is_empty() { p.faint { "No group has committed an offset in this topic, and it has no queue and no Redis group." } }
            @else { (readers::list(&call, &topic.readers, summary.partitions)) }
        }
        section { h2 { "Partitions" (super::topics::badges(summary)) } (partitions.table("partitions")) }
    };
    Ok(frame(&call, "Partitions and readers", live(content)))
}

pub(crate) async fn settings(call: Call) -> Result<Response> {
    let mut configs = topic_configs(&call).await?;
    configs.sort_by_key(|config| (config.source != Source::Topic, config.source == Source::Default));
    let rows = html! {
        @for config in &configs {
            tr {
                td.mono.name { (config.name) }
                td.mono.name { (or_dash(config.value.as_deref().map(text::name))) " " span.faint { (in_units(config).unwrap_or_default()) } }
                td { (source(config.source)) }
            }
        }
    };
    Ok(frame(&call, "Settings", table("Settings", html! { th { "Setting" } th { "Value" } th { "Source" } }, rows)))
}

/// A time or a size as people read it.
fn in_units(config: &Config) -> Option<String> {
    let number =
        config.value.as_ref()?.parse::<u64>().ok().filter(|number| (1000..i64::MAX as u64).contains(number))?;
    match config.name.rsplit('.').next()? {
        "ms" => Some(span(number as f64 / 1000.0)),
        "bytes" => Some(size(number)),
        _ => None,
    }
}

fn source(source: Source) -> Html {
    match source {
        Source::Topic => badge(Tone::Good, "topic"),
        Source::DynamicBroker => badge(Tone::Plain, "broker, dynamic"),
        Source::DynamicCluster => badge(Tone::Plain, "cluster, dynamic"),
        Source::StaticBroker => badge(Tone::Plain, "broker, static"),
        Source::Default => html! { span.faint { "default" } },
        Source::Logger | Source::ClientMetrics | Source::Group | Source::Other => badge(Tone::Plain, "other"),
    }
}
