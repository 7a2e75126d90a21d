//! The list of groups.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::reports::GroupSummary;
use ottla_admin::text::first_few;

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{Column, Listed, highest_first};
use crate::html::{Tone, badge, count, empty, or_dash, retention_badge, seconds, text, unresponsive};

const COLUMNS: [Column<GroupSummary>; 7] = [
    Column {
        key: "group",
        label: "Group",
        class: "name",
        order: |one, other| one.group.cmp(&other.group),
        cell: |group, call| html! { a href=(call.links().group(&group.group, "")) { (text::name(&group.group)) } (retention_badge(&group.delay)) },
    },
    Column {
        key: "state",
        label: "State",
        class: "wide",
        order: |one, other| one.state.cmp(&other.state),
        cell: |group, _| state(&group.state),
    },
    Column {
        key: "topics",
        label: "Topics",
        class: "name wide",
        order: |one, other| one.topics.cmp(&other.topics),
        cell: |group, _| html! { (first_few(&group.topics)) },
    },
    Column {
        key: "members",
        label: "Members",
        class: "number wide",
        order: |one, other| highest_first(one.members, other.members),
        cell: |group, _| html! { (count(group.members)) },
    },
    Column {
        key: "lag",
        label: "Lag",
        class: "number",
        order: |one, other| highest_first(one.lag, other.lag),
        cell: |group, _| or_dash(group.lag.map(count)),
    },
    Column {
        key: "behind",
        label: "Behind",
        class: "number",
        order: |one, other| highest_first(one.delay.lag_seconds, other.delay.lag_seconds),
        cell: |group, _| seconds(group.delay.lag_seconds),
    },
    Column {
        key: "latency",
        label: "Processing latency",
        class: "number wide",
        order: |one, other| highest_first(one.delay.processing_latency_seconds, other.delay.processing_latency_seconds),
        cell: |group, _| seconds(group.delay.processing_latency_seconds),
    },
];

pub(crate) async fn list(call: Call) -> Result<Response> {
    let groups = call.views().summarize_groups().await?;
    let is_empty = groups.items.is_empty();
    let listed = Listed::new(&call, &COLUMNS, groups.items, |it| {
        [&it.group].into_iter().chain(&it.topics).map(String::as_str).collect()
    })?;
    let advice = html! {
        p { "A group appears when a consumer joins it:" }
        pre { code { "ottla consume greetings --group my-service" } }
    };
    Ok(call.layout("Groups", "Groups").with_tools(listed.filter("groups")).render(live(html! {
        (unresponsive(&groups.unresponsive))
        @if is_empty { (empty("No groups yet", advice)) } @else { (listed.table("groups")) }
    })))
}

pub(super) fn state(state: &str) -> Html {
    match state {
        "Stable" => badge(Tone::Good, state),
        "Empty" | "Dead" => badge(Tone::Plain, state),
        _ => badge(Tone::Warning, state),
    }
}
