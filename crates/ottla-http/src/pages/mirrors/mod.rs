//! The list of mirrors. `mirror.rs` has the page of one. They only read: mirrors are changed on the command line.

pub(crate) mod mirror;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::mirrors::{CopyState, MirrorSummary};
use ottla_admin::text::{counted, span};

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{self, Listed};
use crate::html::{Tone, badge, count, empty, text, unresponsive};

type Column = list::Column<MirrorSummary>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("mirror", "Mirror", |MirrorSummary { name, problems, .. }, call| {
            html! {
                a href=(call.links().mirror(name)) { (text::name(name)) }
                @if !problems.is_empty() { " " (badge(Tone::Warning, counted(problems.len(), "problem", "problems"))) }
            }
        })
        .ascending(|it| &it.name)
        .class("name"),
        Column::name("source", "Source", |it| &it.source).wide(),
        Column::new("state", "State", |it, _| state_badge(it.state)).ascending(|it| &it.state),
        Column::number("topics", "Topics", |it| it.topic_count, count).wide(),
        Column::new("copied", "Copied", |it, _| progress(it.state, it.progress_percent))
            .numeric(|it| it.progress_percent)
            .wide(),
        Column::new("lag", "Lag", |it, _| records(it.state, it.lag)).numeric(|it| it.lag),
        Column::new("behind", "Behind", |it, _| millis(it.state, it.lag_ms)).numeric(|it| it.lag_ms),
    ]
}

pub(crate) async fn list(call: Call) -> Result<Response> {
    let listing = call.views().list_mirrors().await?;
    let is_empty = listing.items.is_empty();
    let listed = Listed::new(&call, columns(), listing.items, |it| vec![&it.name, &it.source])?;
    let advice = html! {
        p { "A mirror copies topics from Apache Kafka or another Ottla cluster, with identical offsets:" }
        pre { code { "ottla start --mirror-source old=kafka:9092\nottla mirror create old --dry-run" } }
    };
    Ok(call.layout("Mirrors", "Mirrors").with_tools(listed.filter("mirrors")).render(live(html! {
        (unresponsive(&listing.unresponsive))
        @if is_empty { (empty("No mirrors yet", advice)) } @else { (listed.table("mirrors")) }
    })))
}

fn state_badge(state: CopyState) -> Html {
    let tone = match state {
        CopyState::Mirroring => Tone::Good,
        CopyState::Paused | CopyState::Stopping => Tone::Warning,
        CopyState::Failed => Tone::Bad,
        CopyState::Promoted => Tone::Plain,
    };
    badge(tone, state.to_string())
}

fn progress(state: CopyState, percent: Option<u8>) -> Html {
    known(
        state,
        percent.map(|percent| html! { progress max="100" value=(percent) aria-label="Copied" {} (percent) "%" }),
    )
}

fn records(state: CopyState, lag: Option<u64>) -> Html {
    known(state, lag.map(|lag| html! { (count(lag)) }))
}

fn millis(state: CopyState, millis: Option<u64>) -> Html {
    known(state, millis.map(|millis| html! { (span(millis as f64 / 1000.0)) }))
}

/// `value`, or the word that it is unknown. A copy that has ended has a dash.
fn known(state: CopyState, value: Option<Html>) -> Html {
    value.unwrap_or_else(|| html! { span.faint { @if state.has_ended() { "–" } @else { "unknown" } } })
}
