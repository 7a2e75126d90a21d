//! The list of mirrors. `mirror.rs` has the page of one. They only read: mirrors are changed on the command line.

pub(crate) mod mirror;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::mirrors::{CopyState, MirrorSummary};
use ottla_admin::text::{counted, span};

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{Column, Listed, highest_first};
use crate::html::{Tone, badge, count, empty, text, unresponsive};

const COLUMNS: [Column<MirrorSummary>; 7] = [
    Column {
        key: "mirror",
        label: "Mirror",
        class: "name",
        order: |one, other| one.name.cmp(&other.name),
        cell: |MirrorSummary { name, problems, .. }, call| {
            html! {
                a href=(call.links().mirror(name)) { (text::name(name)) }
                @if !problems.is_empty() { " " (badge(Tone::Warning, counted(problems.len(), "problem", "problems"))) }
            }
        },
    },
    Column {
        key: "source",
        label: "Source",
        class: "name wide",
        order: |one, other| one.source.cmp(&other.source),
        cell: |mirror, _| text::name(&mirror.source),
    },
    Column {
        key: "state",
        label: "State",
        class: "",
        order: |one, other| one.state.cmp(&other.state),
        cell: |mirror, _| state_badge(mirror.state),
    },
    Column {
        key: "topics",
        label: "Topics",
        class: "number wide",
        order: |one, other| highest_first(one.topic_count, other.topic_count),
        cell: |mirror, _| html! { (count(mirror.topic_count)) },
    },
    Column {
        key: "copied",
        label: "Copied",
        class: "number wide",
        order: |one, other| highest_first(one.progress_percent, other.progress_percent),
        cell: |mirror, _| progress(mirror.state, mirror.progress_percent),
    },
    Column {
        key: "lag",
        label: "Lag",
        class: "number",
        order: |one, other| highest_first(one.lag, other.lag),
        cell: |mirror, _| records(mirror.state, mirror.lag),
    },
    Column {
        key: "behind",
        label: "Behind",
        class: "number",
        order: |one, other| highest_first(one.lag_ms, other.lag_ms),
        cell: |mirror, _| millis(mirror.state, mirror.lag_ms),
    },
];

pub(crate) async fn list(call: Call) -> Result<Response> {
    let listing = call.views().list_mirrors().await?;
    let is_empty = listing.items.is_empty();
    let listed = Listed::new(&call, &COLUMNS, listing.items, |it| vec![&it.name, &it.source])?;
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
