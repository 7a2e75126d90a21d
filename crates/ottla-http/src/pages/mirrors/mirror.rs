//! A mirror with its problems, and a list of its topics or of the partitions of `?topic=`.

use axum::response::Response;
use hyper::StatusCode;
use maud::{Html, html};
use ottla_admin::mirrors::{CopyState, MirrorDescription, MirrorSummary, PartitionCopy, TopicCopy};
use ottla_admin::text::{counted, span};
use serde::Deserialize;

use super::{millis, progress, records, state_badge};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::layout::{Layout, live};
use crate::html::links::encode;
use crate::html::list::{Column, Listed};
use crate::html::{Tone, count, empty, notice, or_dash, sentence, text, tile, unresponsive};

/// The most problems that are shown.
const PROBLEMS_MAX: usize = 20;

type TopicColumn = Column<TopicCopy>;

fn topic_columns() -> Vec<TopicColumn> {
    vec![
        TopicColumn::new("topic", "Topic", |TopicCopy { name, .. }, call| {
            let url = format!("{}?topic={}", call.links().mirror(call.param("name")), encode(name));
            html! { a href=(url) { (text::name(name)) } }
        })
        .ascending(|it| &it.name)
        .class("name"),
        TopicColumn::new("state", "State", |it, _| state_badge(it.state)).ascending(|it| &it.state),
        TopicColumn::number("partitions", "Partitions", |it| it.partitions.len(), count).wide(),
        TopicColumn::new("copied", "Copied", |it, _| progress(it.state, it.progress_percent))
            .numeric(|it| it.progress_percent)
            .wide(),
        TopicColumn::new("lag", "Lag", |it, _| records(it.state, it.lag)).numeric(|it| it.lag),
        TopicColumn::new("behind", "Behind", |it, _| millis(it.state, it.lag_ms)).numeric(|it| it.lag_ms),
    ]
}

type PartitionColumn = Column<PartitionCopy>;

fn partition_columns() -> Vec<PartitionColumn> {
    vec![
        PartitionColumn::new("partition", "Partition", |it, _| html! { (it.partition) }).ascending(|it| &it.partition),
        PartitionColumn::new("state", "State", |PartitionCopy { state, problem, .. }, _| {
            html! {
                (state_badge(*state))
                @if let Some(problem) = problem { " " small { (text::line(&problem.message)) } }
            }
        })
        .order(|one, other| (one.state, one.problem.is_none()).cmp(&(other.state, other.problem.is_none())))
        .class("name"),
        PartitionColumn::number("copied", "Copied to", |it| it.copied_end(), |end| or_dash(end.map(count))).wide(),
        PartitionColumn::number("source", "Source end", |it| it.source_end, |end| or_dash(end.map(count))).wide(),
        PartitionColumn::new("lag", "Lag", |it, _| records(it.state, it.lag)).numeric(|it| it.lag),
        PartitionColumn::new("behind", "Behind", |it, _| millis(it.state, it.lag_ms)).numeric(|it| it.lag_ms),
    ]
}

#[derive(Deserialize)]
struct Choice {
    topic: Option<String>,
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    let Choice { topic } = call.query()?;
    let mirror = call.views().describe_mirror(call.param("name")).await?;
    match topic {
        None => topics(&call, mirror),
        Some(topic) => partitions(&call, mirror, &topic),
    }
}

fn topics(call: &Call, mut mirror: MirrorDescription) -> Result<Response> {
    let listed = Listed::new(call, topic_columns(), std::mem::take(&mut mirror.topics), |it| vec![&it.name])?;
    let summary = &mirror.summary;
    let advice = html! { p { "While it runs, the mirror creates each topic of the source that it selects." } };
    Ok(layout(call, &summary.name).with_tools(listed.filter("topics")).render(live(html! {
        (unresponsive(&mirror.unresponsive_brokers))
        (problems(summary))
        dl.tiles {
            (tile("State", state_badge(summary.state)))
            (tile("Copied", progress(summary.state, summary.progress_percent)))
            (tile("Lag in records", records(summary.state, summary.lag)))
            (tile("Behind", millis(summary.state, summary.lag_ms)))
            (tile("Time left", millis(summary.state, summary.time_left_ms)))
        }
        (origin(&mirror))
        @if summary.topic_count == 0 { (empty("No topics", advice)) } @else { (listed.table("topics")) }
    })))
}

fn partitions(call: &Call, mirror: MirrorDescription, name: &str) -> Result<Response> {
    let unknown = || Error::new(StatusCode::NOT_FOUND, format_args!("the mirror has no topic {name}"));
    let topic = mirror.topics.into_iter().find(|topic| topic.name == name).ok_or_else(unknown)?;
    let listed = Listed::new(call, partition_columns(), topic.partitions, |_| Vec::new())?;
    let layout = layout(call, name).under(&mirror.summary.name, call.links().mirror(&mirror.summary.name));
    let tools = html! { a.button href=(call.links().topic(name, "")) { "Open the topic" } };
    Ok(layout.with_tools(tools).render(live(html! {
        (unresponsive(&mirror.unresponsive_brokers))
        (listed.table("partitions"))
    })))
}

fn layout<'a>(call: &'a Call, title: &str) -> Layout<'a> {
    call.layout("Mirrors", title).under("Mirrors", call.links().to("/mirrors"))
}

fn problems(MirrorSummary { name, state, problems, .. }: &MirrorSummary) -> Html {
    let tone = if *state == CopyState::Failed { Tone::Bad } else { Tone::Warning };
    html! {
        @for problem in problems.iter().take(PROBLEMS_MAX) {
            (notice(tone, html! { strong { (sentence(&problem.message)) } " " (sentence(&problem.remedy)) }))
        }
        @if problems.len() > PROBLEMS_MAX {
            (notice(tone, sentence(&format!("`ottla mirror describe {name}` lists all {} problems", problems.len()))))
        }
    }
}

fn origin(MirrorDescription { summary, group_count, groups_age_ms, extra_acls, .. }: &MirrorDescription) -> Html {
    html! {
        p.faint {
            (counted(summary.topic_count, "topic", "topics")) " with " (counted(summary.partition_count, "partition", "partitions"))
            " from source " (text::name(&summary.source)) ", cluster " (text::name(&summary.source_cluster_id)) "."
            @if let Some((count, age_ms)) = group_count.zip(*groups_age_ms) {
                " The offsets of " (counted(count, "group", "groups")) " were copied " (span(age_ms as f64 / 1000.0)) " ago."
            }
            @if extra_acls.count > 0 {
                " The source lacks " (counted(extra_acls.count, "ACL", "ACLs")) " of this cluster, which "
                code { "ottla mirror describe" } " lists."
            }
        }
    }
}
