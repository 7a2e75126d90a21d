//! The page of one queue: its jobs by state, their attempts and processing latency, its partitions, members and settings.

use std::convert::identity;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::queues::{
    HttpWorker, QueueDescription, QueueName, QueuePartition, QueueSettings, QueueSummary, QueueTotals,
};
use ottla_admin::text::{counted, first_few, span};

use super::queues::{oldest, seniority};
use crate::api::queues::{TimeBucket, time_buckets};
use crate::call::Call;
use crate::error::Result;
use crate::html::layout::{Layout, live, tabs};
use crate::html::links::encode;
use crate::html::list::{self, Listed};
use crate::html::{Tone, count, notice, or_dash, seconds, sentence, table, text, tile, timestamp};

/// The pages of a queue, each with the end of its path.
const TABS: [(&str, &str); 7] = [
    ("Summary", ""),
    ("Waiting jobs", "/waiting"),
    ("Delayed jobs", "/delayed"),
    ("Open jobs", "/open"),
    ("Completed jobs", "/completed"),
    ("Dead jobs", "/dead"),
    ("Schedules", "/schedules"),
];

type Column = list::Column<QueuePartition>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("partition", "Partition", |QueuePartition { partition, start_offset, .. }, call| {
            let url =
                call.links().topic(call.param("topic"), &format!("/records?partition={partition}&from={start_offset}"));
            html! { a href=(url) title="Show the records from the first unfinished job on" { (partition) } }
        })
        .ascending(|it| &it.partition)
        .class("name"),
        Column::number("waiting", "Waiting", |it| it.jobs.waiting, count),
        Column::number("active", "Active", |it| it.jobs.active, count),
        Column::number("delayed", "Delayed", |it| it.jobs.delayed, count).wide(),
        Column::number("retrying", "Retrying", |it| it.jobs.retrying, count).wide(),
        Column::new("oldest", "Oldest waiting", |it, call| oldest(call, &it.jobs))
            .numeric(|it| seniority(&it.jobs))
            .wide(),
        Column::number("end", "End offset", |it| it.end_offset, identity).wide(),
    ]
}

/// The name of a queue in a heading.
pub(super) fn title(name: &QueueName) -> String {
    if name.group == name.topic { name.topic.clone() } else { format!("{} for {}", name.topic, name.group) }
}

/// The frame of a page below the list of queues.
pub(super) fn layout<'a>(call: &'a Call, title: &str) -> Layout<'a> {
    call.layout("Queues", title).under("Queues", call.links().to("/queues"))
}

/// A page of `queue`, under the tab `tab`.
pub(super) fn frame(call: &Call, queue: &QueueSummary, tab: &str, content: Html) -> Response {
    let name = &queue.name;
    let tabs = tabs(tab, &TABS.map(|(label, rest)| (label, call.links().queue(name, rest, &[]))));
    let content = html! {
        @if queue.paused == Some(true) { (notice(Tone::Warning, "This queue is paused, so its workers get no jobs.")) }
        (content)
    };
    layout(call, &title(name)).with_tools(tools(call, queue)).render(html! { (tabs) (live(content)) })
}

fn tools(call: &Call, QueueSummary { name, paused, .. }: &QueueSummary) -> Html {
    let links = call.links();
    let switch = paused.map(|paused| if paused { ("Resume", "/resume") } else { ("Pause", "/pause") });
    html! {
        form.filter.lookup role="search" action=(links.queue(name, "/job", &[])) {
            // A browser replaces the query of the form's URL, and changes line breaks in a field.
            @if name.group != name.topic { input type="hidden" name="encoded_group" value=(encode(&name.group)); }
            input type="search" name="id" placeholder="Job id, such as 0:17" aria-label="Job id" required autocomplete="off";
        }
        (call.action("primary", "Add job", links.queue(name, "/add", &[])))
        @if let Some((label, rest)) = switch { (call.action("", label, links.queue(name, rest, &[]))) }
        a.button href=(links.topic(&name.topic, "/records")) { "Records" }
    }
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    let QueueDescription { summary, settings, held_back, totals, partitions, members, http_workers } =
        call.views().describe_queue(&call.queue()?).await?;
    let (partitions, jobs) = (Listed::new(&call, columns(), partitions, |_| Vec::new())?, &summary.jobs);
    let linked =
        |rest, number: u64| html! { a href=(call.links().queue(&summary.name, rest, &[])) { (count(number)) } };
    let content = html! {
        (problems(&summary, &totals))
        @for limit in &held_back { (notice(Tone::Warning, sentence(&format!("jobs wait because {limit}")))) }
        dl.tiles {
            (tile("Waiting", linked("/waiting", jobs.waiting)))
            (tile("Active", linked("/open", jobs.active)))
            (tile("Delayed", linked("/delayed", jobs.delayed)))
            (tile("Retrying", linked("/open", jobs.retrying)))
            (tile("Dead", or_dash(summary.dead.map(|dead| linked("/dead", dead)))))
            (tile("Oldest waiting", oldest(&call, jobs)))
        }
        section {
            h2 { "Attempts " span.faint { "since each partition's leader took over" } }
            dl.tiles {
                (tile("Delivered", count(totals.delivered)))
                (tile("Accepted", count(totals.accepted)))
                (tile("Released", count(totals.released)))
                (tile("Rejected", count(totals.rejected)))
                (tile("Lock expired", count(totals.expired)))
                (tile("Cancelled", count(totals.cancelled)))
                (tile("Mean run time", seconds(totals.processing_seconds_mean())))
            }
        }
        @if totals.accepted > 0 {
            div.columns {
                (distribution("Accepted jobs by attempt", "Attempt", &by_attempt(&totals)))
                (distribution("Accepted jobs by processing latency", "From delivery to acceptance", &by_latency(&totals)))
            }
        }
        @if !partitions.is_empty() { section { h2 { "Partitions" } (partitions.table("partitions")) } }
        section {
            h2 { "Members" }
            @if members.is_empty() { p.faint { "No share consumer is running." } }
            @else { (super::group::members(&members)) }
            @if !http_workers.is_empty() { h2 { "HTTP workers" } (workers_table(&http_workers)) }
        }
        @if let Some(settings) = &settings {
            section {
                h2.heading { "Settings" (call.action("small", "Alter", call.links().queue(&summary.name, "/alter", &[]))) }
                (settings_of(&call, settings))
            }
        }
    };
    Ok(frame(&call, &summary, "Summary", content))
}

/// Names the partitions whose part of a page is missing.
pub(super) fn unavailable(partitions: &[i32]) -> Html {
    let message =
        format!("the jobs of these partitions are left out, because they are unavailable: {}", first_few(partitions));
    html! { @if !partitions.is_empty() { (notice(Tone::Warning, sentence(&message))) } }
}

fn problems(summary: &QueueSummary, totals: &QueueTotals) -> Html {
    let jobs = |number: u64| counted(count(number), "job", "jobs");
    html! {
        (unavailable(&summary.unavailable_partitions))
        @if totals.lost > 0 { (notice(Tone::Bad, format!("Retention or a deletion of records has removed {} unfinished.", jobs(totals.lost)))) }
        @if totals.archived > 0 {
            (notice(Tone::Warning, format!("The group has discarded {}, because it had no dead-letter topic.", jobs(totals.archived))))
        }
        @if summary.jobs.dying > 0 {
            (notice(Tone::Warning, format!("The dead-letter topic has yet to take {}. If this lasts, check that topic.", jobs(summary.jobs.dying))))
        }
    }
}

fn by_attempt(totals: &QueueTotals) -> Vec<(String, u64)> {
    let len = totals.attempts.iter().rposition(|jobs| *jobs > 0).map_or(0, |last| last + 1);
    totals.attempts[..len].iter().zip(1_usize..).map(|(jobs, attempt)| (attempt.to_string(), *jobs)).collect()
}

/// The buckets from the first to the last that has a job.
fn by_latency(totals: &QueueTotals) -> Vec<(String, u64)> {
    let (mut rows, mut bound) = (Vec::new(), 0.0);
    for TimeBucket { seconds_max, jobs } in time_buckets(totals) {
        let label = seconds_max.map_or_else(|| format!("over {}", span(bound)), |max| format!("up to {}", span(max)));
        bound = seconds_max.unwrap_or(bound);
        rows.extend((jobs > 0 || !rows.is_empty()).then_some((label, jobs)));
    }
    rows.truncate(rows.iter().rposition(|(_, jobs)| *jobs > 0).map_or(0, |last| last + 1));
    rows
}

/// A table with a bar for each class.
fn distribution(title: &str, class: &str, rows: &[(String, u64)]) -> Html {
    let total = rows.iter().map(|(_, jobs)| jobs).sum::<u64>().max(1);
    let rows = html! {
        @for (label, jobs) in rows {
            tr {
                td { (label) }
                td.bar-cell { progress value=(jobs) max=(total) aria-hidden="true" {} }
                td.number { (count(jobs)) }
                td.number.faint { (format!("{:.0}%", *jobs as f64 * 100.0 / total as f64)) }
            }
        }
    };
    html! { section { h2 { (title) } (table(title, html! { th colspan="2" { (class) } th.number { "Jobs" } th.number { "Share" } }, rows)) } }
}

fn settings_of(call: &Call, settings: &QueueSettings) -> Html {
    let millis = |ms: Option<u64>| seconds(ms.map(|ms| ms as f64 / 1000.0));
    let topic = |topic: &String| html! { a href=(call.links().topic(topic, "/records")) { (text::name(topic)) } };
    html! {
        dl.tiles {
            (tile("Attempts", or_dash(settings.attempts)))
            (tile("First backoff", millis(settings.backoff_ms)))
            (tile("Longest backoff", millis(settings.backoff_max_ms)))
            (tile("Lock", millis(settings.lock_ms)))
            (tile("Rate limit", or_dash(settings.rate().map(|rate| rate.to_string()))))
            (tile("Concurrency", or_dash(settings.concurrency_max)))
            (tile("Order", if settings.order_by_key { "by key" } else { "none" }))
            (tile("Dead-letter topic", or_dash(settings.dead_letter_topic.as_ref().map(topic))))
        }
    }
}

fn workers_table(workers: &[HttpWorker]) -> Html {
    let rows = html! {
        @for HttpWorker { name, host, seen_at } in workers {
            tr { td.mono.name { (or_dash(name.as_deref().map(text::name))) } td.mono { (text::name(host)) } td { (timestamp(*seen_at)) } }
        }
    };
    table("HTTP workers", html! { th { "Name" } th { "Host" } th { "Last request (UTC)" } }, rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_distribution_keeps_its_inner_gaps_and_drops_its_empty_ends() {
        let labelled =
            |rows: Vec<(String, u64)>| Vec::from_iter(rows.iter().map(|(label, jobs)| format!("{label}: {jobs}")));
        let processing = [vec![0; 16], vec![2, 0, 1]].concat();
        let totals = QueueTotals { attempts: vec![0, 3, 0], processing, ..QueueTotals::default() };
        assert_eq!(labelled(by_attempt(&totals)), ["1: 0", "2: 3"]);
        assert_eq!(labelled(by_latency(&totals)), ["up to 10 s: 2", "up to 30 s: 0", "over 30 s: 1"]);
        assert!(by_latency(&QueueTotals::default()).is_empty());
    }
}
