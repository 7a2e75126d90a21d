//! The page of one record.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::records::{Decoded, Part, Record, Visibility};
use ottla_admin::text::size;
use serde::Deserialize;

use crate::call::Call;
use crate::error::Result;
use crate::html::links::{Links, encode};
use crate::html::value::{self, View};
use crate::html::{Tone, badge, decoded, integer, notice, or_dash, sentence, table, text, tile, timestamp};
use crate::json;
use crate::records::json::as_text;

/// The most bytes of a record that its page shows.
const SHOWN_BYTES_MAX: usize = 256 << 10;

/// The most fields that are offered as columns.
const COLUMN_LINKS_MAX: usize = 40;

/// The way in which a page shows bytes. By default each field gets the view that suits it.
#[derive(Deserialize)]
pub(super) struct ViewChoice {
    pub(super) view: Option<View>,
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    let (links, topic, view) = (call.links(), call.param("topic"), call.query::<ViewChoice>()?.view);
    let record =
        call.reader_with(true).record(call.number("partition")?, call.number("offset")?, SHOWN_BYTES_MAX).await?;
    let Record { partition, offset, .. } = record;
    let decoded_view = decoded::json(record.decoded_value.as_ref(), None).map(|_| View::Json);
    let shown = view.or(decoded_view).or(record.value.as_ref().map(View::of));
    let tools = html! {
        nav.segments aria-label="Show as" {
            @for (choice, name, label) in View::ALL {
                a href={ "?view=" (name) } aria-current=[(Some(choice) == shown).then_some("true")] { (label) }
            }
        }
        @if record.value.is_some() {
            a.button href=(links.topic_api(topic, &format!("/partitions/{partition}/records/{offset}/value"))) download { "Download value" }
        }
        (call.action("", "Send again", links.record(topic, partition, offset, "/resend")))
    };
    let layout = call.layout("Topics", format!("Offset {offset}")).under("Topics", links.to("/topics"));
    let layout = layout.under(topic, links.topic(topic, "/records")).with_tools(tools);
    Ok(layout.render(html! {
        dl.tiles {
            (tile("Partition", html! { a href=(links.topic(topic, &format!("/records?partition={partition}&from={offset}"))) { (partition) } }))
            (tile("Offset", offset))
            (tile("Timestamp (UTC)", timestamp(record.timestamp)))
            (tile("Size of the value", or_dash(record.value.as_ref().map(|value| size(value.len as u64)))))
        }
        div #record { (fields(links, &record, view)) (column_links(links, topic, &record)) }
    }))
}

/// For each field of a JSON value, a link to the topic's records with that column.
fn column_links(links: Links<'_>, topic: &str, record: &Record) -> Html {
    let json = decoded::json(record.decoded_value.as_ref(), None).or(record.value.as_ref()).and_then(as_text);
    let paths = json.map_or_else(Vec::new, |json| json::field_paths(json, COLUMN_LINKS_MAX));
    html! {
        @if !paths.is_empty() {
            nav.buttons aria-label="Show as a column" {
                span.faint { "Show as a column:" }
                @for path in paths {
                    a.badge.plain href={ (links.topic(topic, "/records?columns=")) (encode(&path)) } data-column=(path) { (text::name(&path)) }
                }
            }
        }
    }
}

/// The key, the headers and the value of `record`.
pub(super) fn fields(links: Links<'_>, record: &Record, view: Option<View>) -> Html {
    if let Some(fault) = &record.fault {
        return notice(Tone::Warning, sentence(&format!("the record cannot be shown: {fault}")));
    }
    let rows = html! {
        @for (name, value) in &record.headers {
            tr { td.mono.name { (value::preview(Some(name), None)) } td.inline { (value::full(value.as_ref(), view)) } }
        }
    };
    let value_heading = html! { "Value" @if record.value.is_none() { " " span.faint { "tombstone" } } };
    html! {
        @if let Some((_, _, explanation)) = mark(record) { (notice(Tone::Warning, explanation)) }
        (field(links, html! { "Key" }, record.key.as_ref(), record.decoded_key.as_ref(), view))
        @if !record.headers.is_empty() { section { h2 { "Headers" } (table("Headers", html! { th { "Name" } th { "Value" } }, rows)) } }
        (field(links, value_heading, record.value.as_ref(), record.decoded_value.as_ref(), view))
    }
}

/// A mark for a record that `read_committed` consumers do not get.
pub(super) fn transaction_badge(record: &Record) -> Html {
    html! { @if let Some((tone, label, explanation)) = mark(record) { span title=(explanation) { (badge(tone, label)) } " " } }
}

fn mark(record: &Record) -> Option<(Tone, &'static str, &'static str)> {
    match record.visibility {
        Visibility::Committed => None,
        Visibility::Aborted => {
            Some((Tone::Bad, "aborted", "This record's transaction was aborted, so read_committed consumers skip it."))
        }
        Visibility::Unstable => Some((
            Tone::Warning,
            "undecided",
            "This record's transaction, or an earlier one, is open, so read_committed consumers wait.",
        )),
    }
}

/// A key or a value: its JSON if it has a schema, and else its bytes.
fn field(links: Links<'_>, heading: Html, part: Option<&Part>, decoded: Option<&Decoded>, view: Option<View>) -> Html {
    html! {
        section {
            h2 { (heading) @if let Some(decoded) = decoded { " " (decoded::link(links, decoded)) } }
            @if let Some(json) = decoded::json(decoded, view) {
                (value::full(Some(json), Some(View::Json)))
            } @else {
                (value::full(part, view))
                @if let Some(number) = part.and_then(integer::show) { p { "As a big-endian integer: " span.mono { (number) } } }
                @if let Some(failure) = decoded::failure(decoded) { (notice(Tone::Warning, failure)) }
            }
        }
    }
}
