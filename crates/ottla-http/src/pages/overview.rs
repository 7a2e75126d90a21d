//! The first page: health, traffic, readers, brokers, controllers and disks.

use axum::response::{IntoResponse, Redirect, Response};
use hyper::StatusCode;
use maud::{Html, html};
use ottla_admin::cluster::{BrokerHealth, DiskUsage};
use ottla_admin::quorum::{Controller, Quorum};
use ottla_admin::reports::Sample;
use ottla_admin::text::{counted, size, span};

use super::signals;
use crate::api::views::{Cluster, describe_cluster};
use crate::call::Call;
use crate::error::Result;
use crate::html::chart::{Chart, Series};
use crate::html::layout::live;
use crate::html::{Tone, badge, byte_rate, count, notice, or_dash, rate, sentence, table, text, unresponsive};

/// The share of a disk from which it is marked.
const DISK_WARNING: f64 = 0.85;

pub(crate) async fn page(call: Call) -> Result<Response> {
    let admin = call.views();
    let (cluster, history, readers, mirrors) =
        tokio::join!(describe_cluster(&call), admin.traffic_history(), admin.list_all_readers(), admin.list_mirrors());
    let (cluster, history) = match cluster.and_then(|cluster| Ok((cluster, history?))) {
        Err(error) if error.status == StatusCode::FORBIDDEN => {
            return Ok(Redirect::to(&call.links().to("/topics")).into_response());
        }
        both => both?,
    };

    // A user may lack the rights for these.
    let readers = readers.map(|listing| listing.items).unwrap_or_default();
    let mirrors = mirrors.map(|listing| listing.items).unwrap_or_default();

    let health = &cluster.health;
    let rebalance =
        html! { @if health.brokers.len() > 1 { (call.action("", "Rebalance", call.links().to("/rebalance"))) } };
    Ok(call.layout("Overview", "Overview").with_tools(rebalance).render(live(html! {
        (verdict(&cluster))
        @for note in &cluster.notes { (notice(Tone::Warning, sentence(note))) }
        (signals::notices(&call, &readers, &mirrors))
        (unresponsive(&history.unresponsive))
        div.charts { (charts(&call, &history.items)) }
        (signals::worst_readers(&call, &readers))
        div.columns {
            section { h2 { "Brokers" } (brokers(&health.brokers)) }
            @if let Some(quorum) = &health.quorum { section { h2 { "Controllers" } (controllers(quorum)) } }
        }
        section { h2 { "Disks" } (disks(&call, &health.log_dirs)) }
    })))
}

fn verdict(Cluster { problems, health, .. }: &Cluster) -> Html {
    let reachable = health.brokers.iter().filter(|broker| broker.is_reachable).count();
    html! {
        section.verdict.good[problems.is_empty()].bad[!problems.is_empty()] {
            div {
                h2 { @if problems.is_empty() { "Healthy" } @else { (counted(problems.len(), "problem", "problems")) } }
                span.faint { (reachable) " of " (counted(health.brokers.len(), "broker", "brokers")) " up · cluster " (health.cluster_id) }
            }
            @if !problems.is_empty() { ul { @for problem in problems { li { (sentence(problem)) } } } }
        }
    }
}

fn charts(call: &Call, samples: &[Sample]) -> Html {
    let series = |label, value: fn(&Sample) -> Option<f32>| Series {
        label,
        points: samples.iter().map(|sample| (sample.timestamp, value(sample).map(f64::from))).collect(),
    };
    let chart =
        |title, series, format, is_binary| Chart { title, series, format, is_binary, now: call.console.now() }.render();
    let records = vec![series("", |it| Some(it.rates.records_in_per_second))];
    let bytes = vec![
        series("in", |it| Some(it.rates.bytes_in_per_second)),
        series("out", |it| Some(it.rates.bytes_out_per_second)),
    ];
    let latency = vec![series("p50", |it| it.produce_p50_ms), series("p99", |it| it.produce_p99_ms)];
    html! {
        (chart("Records in", records, |value| rate(value as f32), false))
        (chart("Throughput", bytes, |value| byte_rate(value as f32), true))
        (chart("Produce latency", latency, |ms| span(ms / 1000.0), false))
    }
}

fn brokers(brokers: &[BrokerHealth]) -> Html {
    let rows = html! {
        @for BrokerHealth { broker, is_reachable, .. } in brokers {
            tr {
                td { (broker.id) }
                td {
                    @if *is_reachable { (badge(Tone::Good, "up")) }
                    @else if broker.fenced { (badge(Tone::Bad, "fenced")) }
                    @else { (badge(Tone::Bad, "no response")) }
                }
                td.mono { (text::name(&broker.host)) ":" (broker.port) }
                td.wide { (or_dash(broker.rack.as_deref().map(text::name))) }
            }
        }
    };
    table("Brokers", html! { th { "ID" } th { "State" } th { "Inter-broker address" } th.wide { "Rack" } }, rows)
}

fn controllers(quorum: &Quorum) -> Html {
    let role = |controller: &Controller| match controller {
        Controller { id, .. } if *id == quorum.leader => badge(Tone::Good, "active"),
        Controller { voter: true, .. } => badge(Tone::Plain, "voter"),
        Controller { .. } => badge(Tone::Plain, "observer"),
    };
    let last_seen = |controller: &Controller| {
        let since_ms = controller.since_last_seen_ms.filter(|_| controller.id != quorum.leader)?;
        Some(format!("{} ago", span(since_ms.max(0) as f64 / 1000.0)))
    };
    let rows = html! {
        @for controller in &quorum.controllers {
            tr {
                td { (controller.id) }
                td { (role(controller)) }
                td.number { (or_dash(controller.lag.map(count))) }
                td.number { (or_dash(last_seen(controller))) }
            }
        }
    };
    table("Controllers", html! { th { "ID" } th { "Role" } th.number { "Lag" } th.number { "Last seen" } }, rows)
}

fn disks(call: &Call, disks: &[DiskUsage]) -> Html {
    let rows = html! {
        @for disk in disks {
            @let used = disk.free_bytes.zip(disk.capacity_bytes).map(|(free, all)| 1.0 - free as f64 / all.max(1) as f64);
            tr {
                td { (disk.broker) }
                td.mono.name {
                    (text::name(&disk.path.to_string_lossy()))
                    @if disk.offline { " " (badge(Tone::Bad, "offline")) } @else if disk.full { " " (badge(Tone::Bad, "full")) }
                }
                td { (or_dash(used.map(|used| html! {
                    progress.high[used >= DISK_WARNING] value=(format!("{used:.3}")) aria-label="Used" {} (format!("{:.0}%", used * 100.0))
                }))) }
                td.number { (or_dash(disk.free_bytes.map(size))) }
                td.number.wide { (size(disk.topic_bytes)) }
                td.wide { (or_dash(disk.largest_topics.first().map(|largest| html! {
                    a href=(call.links().topic(&largest.topic, "")) { (text::name(&largest.topic)) } " " span.faint { (size(largest.bytes)) }
                }))) }
            }
        }
    };
    let head = html! {
        th { "Broker" } th { "Log directory" } th { "Used" } th.number { "Free" } th.number.wide { "Topics" } th.wide { "Largest topic" }
    };
    table("Disks", head, rows)
}
