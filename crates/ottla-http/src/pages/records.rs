//! The records of a topic: pages of them, a search, and the live tail.
//!
//! A search has no state on the node. Each request is one step, whose page links to the next. The script follows these links and collects
//! the rows, so to stop a search is to send no further request. It opens a record in place by loading that record's own page.

use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use maud::{Html, html};
use ottla_admin::offsets::OffsetSpec;
use ottla_admin::records::{Columns, FilterKind, Query, Record};
use ottla_admin::text::{counted, list, size};
use ottla_net::timer;
use serde::Deserialize;

use super::record::{ViewChoice, transaction_badge};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::links::with_query;
use crate::html::value::{self, View};
use crate::html::{Tone, count, decoded, empty, integer, notice, or_dash, sentence, text, timestamp};
use crate::records::events::{SILENCE_MAX, report_failure};
use crate::records::query::{IsolationLevel, NEWEST, Parameters, Step};
use crate::stream::{self, EVENTS, Sink};

/// The records of a page.
const PAGE_LEN: usize = 50;

/// The bytes of a record that a row needs.
const ROW_BYTES: usize = 1024;

/// The pause between two events of the live tail. Nobody reads more.
const TAIL_PAUSE: Duration = Duration::from_millis(250);

/// The parameters of the page besides those that select records.
#[derive(Deserialize)]
struct State {
    #[serde(default)]
    live: bool,
    /// The number of offsets that the whole search covers.
    total: Option<i64>,
    /// The fields of the value that have a column, with commas between them.
    columns: Option<String>,
}

/// The way in which the table shows records.
#[derive(Clone, Copy)]
struct Table<'a> {
    call: &'a Call,
    view: Option<View>,
    /// If there are any, they replace the value.
    columns: Option<&'a Columns>,
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    let (parameters, state, view) = (parameters(&call)?, call.query::<State>()?, call.query::<ViewChoice>()?.view);
    let partition_count = call.views().topic(call.param("topic")).await?.partitions.len();
    let form = form(&call, &parameters, partition_count, &state, view);

    let results = async {
        let parameters = Parameters { columns: state.columns()?, ..parameters };
        let table = Table { call: &call, view, columns: parameters.columns.as_deref() };
        match state.live {
            true => live(table, &parameters).await,
            false => Ok(results(table, &parameters, state.total, &parameters.step(&call, ROW_BYTES).await?)),
        }
    };

    // A mistake in the form is shown below it.
    let (status, results) = match results.await {
        Err(error) if error.status == StatusCode::BAD_REQUEST => {
            (error.status, notice(Tone::Bad, sentence(&error.message)))
        }
        results => (StatusCode::OK, results?),
    };
    Ok((status, super::topic::frame(&call, "Records", html! { (form) (results) })).into_response())
}

/// The events of the live tail. Each has rows for the table, newest first.
pub(crate) async fn tail(call: Call) -> Result<Response> {
    stream::respond(call, EVENTS, |call, sink| {
        Box::pin(async move { report_failure(follow(call, sink).await, sink).await })
    })
    .await
}

impl State {
    fn columns(&self) -> Result<Option<Arc<Columns>>> {
        let columns: Columns = self.columns.as_deref().unwrap_or_default().parse().map_err(Error::invalid)?;
        let has_any = columns.names().len() > 0;
        Ok(has_any.then(|| Arc::new(columns)))
    }
}

fn parameters(call: &Call) -> Result<Parameters> {
    let parameters: Parameters = call.query()?;
    let from = parameters.from.clone().or(Some(NEWEST.to_owned()));
    Ok(Parameters { from, limit: Some(PAGE_LEN), decode: Some(true), ..parameters })
}

fn form(call: &Call, parameters: &Parameters, partition_count: usize, state: &State, view: Option<View>) -> Html {
    let is_live = state.live;
    let kinds = [
        (FilterKind::Text, "text", "Text", "user-42"),
        (FilterKind::Regex, "regex", "Regex", "(?i)^error: .*timeout"),
        (FilterKind::JsonPath, "json_path", "JSON path", "$.user.id == 42"),
    ];
    let from = parameters.from.as_deref().filter(|from| *from != NEWEST);
    // A search must find the same records for its download.
    let decode = (view.is_none() || parameters.q.is_some()).then_some("true");
    let download = |format| {
        let changes = [
            ("format", Some(format)),
            ("decode", decode),
            ("cursor", None),
            ("total", None),
            ("live", None),
            ("view", None),
            ("columns", None),
        ];
        call.links().topic_api(call.param("topic"), &format!("/download{}", with_query(call.query_string(), &changes)))
    };
    html! {
        form.toolbar role="search" {
            label.grow { "Search" input type="search" name="q" value=[&parameters.q] placeholder="In keys, values and headers"; }
            label { "Match" select name="match" {
                @for (kind, name, label, example) in kinds { option value=(name) title=(example) selected[parameters.kind == Some(kind)] { (label) } }
            } }
            label { "From" input name="from" value=[from] list="positions" placeholder=(if parameters.q.is_some() && !is_live { "beginning" } else { NEWEST }) autocomplete="off" size="14"
                title="newest, beginning, an offset, a time such as 2026-11-24T10:00:00Z, or how long ago, such as 15m"; }
            datalist #positions { @for position in [NEWEST, "beginning", "5m", "1h", "1d"] { option value=(position) {} } }
            label { "Partition" input.short type="number" name="partition" value=[parameters.partition] min="0" max=(partition_count.saturating_sub(1))
                placeholder="all"; }
            label { "Show as" select name="view" {
                option value="" { "Text" }
                option value="hex" selected[view == Some(View::Hex)] { "Hex" }
            } }
            label title="Fields of the value, with commas between them. An open record lists its own." {
                "Columns" input #columns name="columns" value=[&state.columns] placeholder="id, user.name" autocomplete="off" size="16";
            }
            label.check title="Hides the records of aborted and open transactions" {
                input type="checkbox" name="isolation" value="read_committed" checked[parameters.isolation == Some(IsolationLevel::ReadCommitted)];
                "Committed only"
            }
            div.buttons {
                button.primary[!is_live] { "Show" }
                button.primary[is_live] name="live" value="true" { "Live tail" }
                details.menu {
                    summary.button { "Download" }
                    div { a href=(download("jsonl")) download { "JSON lines" } a href=(download("csv")) download { "CSV" } }
                }
            }
        }
    }
}

fn results(table: Table<'_>, parameters: &Parameters, total: Option<i64>, step: &Step) -> Html {
    let call = table.call;
    let Step { page, offsets_before, offline_partitions } = step;
    let (total, is_search) = (total.unwrap_or(*offsets_before), parameters.q.is_some());
    let (cursor, total_text) = (page.cursor.to_string(), total.to_string());
    let next =
        with_query(call.query_string(), &[("cursor", Some(&cursor)), ("total", is_search.then_some(&total_text))]);
    let next = (!page.cursor.is_finished()).then_some(next);
    let done = total.saturating_sub(page.cursor.remaining()).max(0);
    html! {
        @if !offline_partitions.is_empty() {
            (notice(Tone::Warning, format!("These partitions have no leader, and are left out: {}.", list(offline_partitions))))
        }
        @if let Some(reason) = missing_schema(&page.records) { (notice(Tone::Warning, reason)) }
        @if is_search {
            div.status #search role="status" data-next=[&next] {
                span #searched {
                    progress value=(done) max=(total.max(1)) aria-label="Searched" {}
                    "Searched " (count(done)) " of " (count(total)) " offsets"
                }
                strong #found { (counted(page.records.iter().filter(|it| it.fault.is_none()).count(), "match", "matches")) }
                button #stop type="button" hidden { "Stop" }
                @if let Some(next) = &next { a.button #more href=(next) { "Continue" } }
            }
        }
        @if page.records.is_empty() && !is_search && next.is_none() { (nothing(call, parameters)) }
        @else { (table.frame(table.rows(&page.records))) }
        @if let Some(next) = next.filter(|_| !is_search) {
            nav.pager aria-label="Pages" { a.button href=(next) rel="next" { @if parameters.is_newest() { "Older" } @else { "Newer" } } }
        }
    }
}

/// The first reason why the registry has not returned a schema. A row has its own only as a tooltip.
fn missing_schema(records: &[Record]) -> Option<Html> {
    let mut decoded = records.iter().flat_map(|record| record.decoded_key.iter().chain(&record.decoded_value));
    decoded::failure(decoded.find(|decoded| decoded.id.is_none()))
}

fn nothing(call: &Call, parameters: &Parameters) -> Html {
    if !parameters.is_newest() || parameters.partition.is_some() || parameters.cursor.is_some() {
        return empty("No records here", html! { p { a href="?" { "Show the newest records of all partitions" } } });
    }
    let (topic, scheme) = (call.param("topic"), if call.peer.has_tls { "-u USER https" } else { "http" });
    let url =
        format!("{scheme}://{}{}", call.header("host").unwrap_or_default(), call.links().topic_api(topic, "/records"));
    empty(
        "No records yet",
        html! { p { "Write one with any Kafka client, or over HTTP:" } pre { code { "curl -d hello " (url) } } },
    )
}

/// The frame of the live tail, once it is clear that its events can be read.
async fn live(table: Table<'_>, parameters: &Parameters) -> Result<Html> {
    let call = table.call;
    parameters.query(call, ROW_BYTES).await?;
    call.reader().check_access(0).await?;
    let source = call
        .links()
        .topic(call.param("topic"), &format!("/tail{}", with_query(call.query_string(), &[("live", None)])));
    Ok(html! {
        div.status #tail role="status" data-source=(source) { span #tail-state { "Connecting…" } button #pause type="button" { "Pause" } }
        (table.frame(html! {}))
    })
}

async fn follow(call: &Call, sink: &mut Sink) -> Result<()> {
    let columns = call.query::<State>()?.columns()?;
    let parameters = Parameters { from: None, cursor: None, columns, ..parameters(call)? };
    let table = Table { call, view: call.query::<ViewChoice>()?.view, columns: parameters.columns.as_deref() };

    let query: Query = parameters.query(call, ROW_BYTES).await?;
    let from_end = async || {
        Ok::<_, Error>(
            parameters
                .reader(call)
                .tail(parameters.open_cursor(call, OffsetSpec::Latest).await?, query.clone())
                .await?,
        )
    };
    let mut tail = from_end().await?;
    sink.send(":\n\n").await;
    let mut full_pages = 0;
    loop {
        let mut records = tail.next(SILENCE_MAX).await?.records;
        call.check_session()?;
        records.reverse();
        // Rows have no line breaks, so they fit into one field.
        sink.send(format!("data: {}\n\n", table.rows(&records).into_string())).await;
        full_pages = if records.len() < PAGE_LEN { 0 } else { full_pages + 1 };
        timer::sleep(TAIL_PAUSE).await;
        // A burst is shown whole, but a steady flood would leave the tail ever further behind.
        if full_pages * TAIL_PAUSE >= Duration::from_secs(1) {
            (tail, full_pages) = (from_end().await?, 0);
            sink.send(format!(
                "data: {}\n\n",
                table.note("Records arrive faster than they are shown, so some are left out here.").into_string()
            ))
            .await;
        }
    }
}

impl Table<'_> {
    fn frame(self, rows: Html) -> Html {
        html! {
            div.table.records.fields-chosen[self.columns.is_some()] role="region" aria-label="Records" tabindex="0" {
                table {
                    thead { tr {
                        th.time { "Time (UTC)" } th.number.partition { "Partition" } th.number.offset { "Offset" } th.key { "Key" }
                        @match self.columns {
                            Some(columns) => { @for name in columns.names() { th.field { (text::name(name)) } } }
                            None => { th { "Value" } }
                        }
                        th.number.size { "Size" }
                    } }
                    tbody #records { (rows) }
                }
            }
        }
    }

    fn rows(self, records: &[Record]) -> Html {
        html! {
            @for record in records {
                @match &record.fault {
                    Some(fault) => { (self.note(&format!("partition {}, offset {}: {fault}", record.partition, record.offset))) }
                    None => { (self.row(record)) }
                }
            }
        }
    }

    fn row(self, record: &Record) -> Html {
        let Table { call, view, .. } = self;
        let url = call.links().record(call.param("topic"), record.partition, record.offset, "");
        html! {
            tr.record {
                td.time {
                    button.toggle type="button" aria-expanded="false" aria-label={ "Open offset " (record.offset) } {}
                    (timestamp(record.timestamp))
                }
                td.number.partition { (record.partition) }
                td.number.offset { a href=(url) { (record.offset) } }
                td.mono.key { (decoded::mark(call.links(), record.decoded_key.as_ref())) (key(record, view)) }
                (self.value_cells(record))
                td.number.size { (or_dash(record.value.as_ref().map(|value| size(value.len as u64)))) }
            }
        }
    }

    fn value_cells(self, record: &Record) -> Html {
        let decoded = record.decoded_value.as_ref();
        let Some(columns) = self.columns else {
            let shown = value::preview(decoded::json(decoded, self.view).or(record.value.as_ref()), self.view);
            return html! { td.mono.value { (transaction_badge(record)) (decoded::mark(self.call.links(), decoded)) (shown) } };
        };

        html! {
            @for (index, (name, cell)) in columns.names().zip(&record.cells).enumerate() {
                td.mono.field data-name=(name.replace(char::is_control, " ")) {
                    @if index == 0 {
                        (transaction_badge(record))
                        (decoded::mark(self.call.links(), decoded.filter(|decoded| decoded.json.is_err())))
                    }
                    (or_dash(cell.as_ref().map(|cell| value::preview(Some(cell), None))))
                }
            }
        }
    }

    fn note(self, text: &str) -> Html {
        let column_count = 5 + self.columns.map_or(1, |columns| columns.names().len());
        html! { tr.note { td colspan=(column_count) { (sentence(text)) } } }
    }
}

fn key(record: &Record, view: Option<View>) -> Html {
    if let Some(json) = decoded::json(record.decoded_key.as_ref(), view) {
        return value::preview(Some(json), view);
    }
    let number = record.key.as_ref().filter(|_| view.is_none()).and_then(integer::show);
    number.unwrap_or_else(|| value::preview(record.key.as_ref(), view))
}
