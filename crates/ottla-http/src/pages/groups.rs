//! The list of groups.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::reports::GroupSummary;
use ottla_admin::text::first_few;

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{self, Listed};
use crate::html::{Tone, badge, count, empty, or_dash, retention_badge, seconds, text, unresponsive};

type Column = list::Column<GroupSummary>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("group", "Group", |it, call| {
            html! {
                a href=(call.links().group(&it.group, "")) { (text::name(&it.group)) }
                (retention_badge(&it.delay))
            }
        })
        .ascending(|it| &it.group)
        .class("name"),
        Column::new("state", "State", |it, _| state(&it.state)).ascending(|it| &it.state).wide(),
        Column::new("topics", "Topics", |it, _| html! { (first_few(&it.topics)) })
            .ascending(|it| &it.topics)
            .class("name")
            .wide(),
        Column::number("members", "Members", |it| it.members, count).wide(),
        Column::number("lag", "Lag", |it| it.lag, |lag| or_dash(lag.map(count))),
        Column::number("behind", "Behind", |it| it.delay.lag_seconds, seconds),
        Column::number("latency", "Processing latency", |it| it.delay.processing_latency_seconds, seconds).wide(),
    ]
}

pub(crate) async fn list(call: Call) -> Result<Response> {
    let groups = call.views().summarize_groups().await?;
    let is_empty = groups.items.is_empty();
    let listed = Listed::new(&call, columns(), groups.items, |it| {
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
