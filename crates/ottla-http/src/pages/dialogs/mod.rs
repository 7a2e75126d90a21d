//! The pages of actions. Each is a [`Dialog`] in three steps, all at one URL:
//!
//! ```text
//!   GET: the form ──► POST: a preview, which changes nothing ──► POST with step=confirm: the change, and its result
//!          ▲───────────── step=edit ──┘
//! ```

pub(crate) mod acls;
pub(crate) mod add_job;
pub(crate) mod groups;
pub(crate) mod jobs;
pub(crate) mod queue_settings;
pub(crate) mod queues;
pub(crate) mod quotas;
pub(crate) mod rebalance;
pub(crate) mod records;
pub(crate) mod schedules;
pub(crate) mod schemas;
pub(crate) mod topics;
pub(crate) mod users;

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::TryFutureExt as _;
use hyper::{Method, StatusCode};
use maud::{Html, html};
use ottla_settings::parse_span;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::layout::Layout;
use crate::html::{Tone, notice, sentence};
use crate::produce::plain;

/// The id of a preview's form, for an input among its details.
const CONFIRMATION: &str = "confirmation";

/// The field that no page repeats.
const PASSWORD: &str = "password";

/// An action with a form, a preview and a confirmation.
struct Dialog<'a> {
    call: &'a Call,
    layout: Layout<'a>,
    /// The label of the button that makes the change.
    verb: &'a str,
    /// True if the change cannot be undone.
    is_destructive: bool,
    /// The page to return to.
    back: String,
    /// The inputs of the form; `None` if there is nothing to enter, so that the dialog begins with its preview.
    fields: Option<Html>,
}

/// The result of a preview or of the change.
struct Outcome {
    /// The effect in one sentence.
    summary: Html,
    details: Html,
    /// Fields that the confirmation sends, so that it changes only what the preview has shown.
    pinned: Vec<(&'static str, String)>,
    /// The label and the URL of the page that shows the result.
    next: (&'static str, String),
}

impl Dialog<'_> {
    /// Responds with the step that the request is at. `run` gets true for a preview.
    async fn respond<F: Future<Output = Result<Outcome>>>(self, run: impl FnOnce(bool) -> F) -> Result<Response> {
        self.respond_or_object(|dry_run| run(dry_run).map_ok(Ok)).await
    }

    /// Like [`Dialog::respond`], but `run` can return the reasons against the change, which are shown above the form.
    async fn respond_or_object<F>(self, run: impl FnOnce(bool) -> F) -> Result<Response>
    where
        F: Future<Output = Result<Result<Outcome, Html>>>,
    {
        let step =
            if self.call.head.method == Method::POST { field(self.call, "step") } else { Some("edit".to_owned()) };
        let is_confirmed = step.as_deref() == Some("confirm");
        if step.as_deref() == Some("edit") && self.fields.is_some() {
            return Ok(self.form(html! {}));
        }
        match run(!is_confirmed).await.map_err(|error| error.naming_acls(self.call.needs)) {
            Ok(Ok(outcome)) if is_confirmed => Ok(self.result(outcome)),
            Ok(Ok(outcome)) => Ok(self.preview(outcome)),
            Ok(Err(objection)) => Ok((StatusCode::CONFLICT, self.form(objection)).into_response()),
            Err(error) if error.status == StatusCode::UNAUTHORIZED => Err(error),
            Err(error) => Ok((error.status, self.form(notice(Tone::Bad, sentence(&error.message)))).into_response()),
        }
    }

    /// The link that leaves the dialog. Beside a verb such as "Cancel job", the usual label would be ambiguous.
    fn way_back(&self) -> Html {
        html! { a.button href=(self.back) { @if self.verb.starts_with("Cancel") { "Back" } @else { "Cancel" } } }
    }

    fn form(self, failure: Html) -> Response {
        let cancel = self.way_back();
        self.layout.render(html! {
            div.dialog {
                (failure)
                @if let Some(fields) = self.fields { form.card.fields method="post" { (fields) div.buttons { button.primary { "Preview" } (cancel) } } }
                @else { (cancel) }
            }
        })
    }

    fn preview(self, Outcome { summary, details, pinned, .. }: Outcome) -> Response {
        let is_kept =
            |name: &str| name != "step" && name != PASSWORD && pinned.iter().all(|(pinned, _)| *pinned != name);
        let cancel = self.way_back();
        self.layout.render(html! {
            div.dialog {
                (notice(if self.is_destructive { Tone::Warning } else { Tone::Plain }, html! { strong { "Preview. " } (summary) }))
                (details)
                form.buttons id=(CONFIRMATION) method="post" {
                    @for (name, value) in form_urlencoded::parse(&self.call.body).filter(|(name, _)| is_kept(name)) {
                        input type="hidden" name=(name) value=(value);
                    }
                    @for (name, value) in &pinned { input type="hidden" name=(name) value=(value); }
                    button.primary.danger[self.is_destructive] name="step" value="confirm" { (self.verb) }
                    @if self.fields.is_some() { button name="step" value="edit" { "Edit" } }
                    (cancel)
                }
            }
        })
    }

    fn result(self, Outcome { summary, details, next: (label, url), .. }: Outcome) -> Response {
        self.layout.render(html! {
            div.dialog { (notice(Tone::Good, html! { strong { "Done. " } (summary) })) (details) div.buttons { a.button.primary href=(url) { (label) } } }
        })
    }
}

/// The value of the form's field `name`: the one that was posted, or else that of the query, with which a link fills the form in.
fn field(call: &Call, name: &str) -> Option<String> {
    let pairs = if call.body.is_empty() && name != "step" { call.query_string().as_bytes() } else { &call.body };
    form_urlencoded::parse(pairs).find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

/// A labelled input with a hint below it.
fn input(call: &Call, label: &str, name: &str, kind: &str, placeholder: &str, hint: &str) -> Html {
    html! {
        label {
            (label)
            input type=(kind) name=(name) value=[field(call, name)] placeholder=(placeholder) required[placeholder.is_empty()]
                autocomplete="off" autocapitalize="none" spellcheck="false";
            @if !hint.is_empty() { small { (hint) } }
        }
    }
}

/// A labelled choice among `options`, each a value with its label. The first is the default.
fn select<'a>(call: &Call, label: &str, name: &str, options: impl IntoIterator<Item = (&'a str, &'a str)>) -> Html {
    let chosen = field(call, name);
    html! {
        label { (label) select name=(name) {
            @for (value, label) in options { option value=(value) selected[chosen.as_deref() == Some(value)] { (label) } }
        } }
    }
}

/// A dialog below the tab `tab` of the section Security, which is at `path`.
fn of_security<'a>(call: &'a Call, (tab, path): (&str, &str), verb: &'a str) -> Dialog<'a> {
    let back = call.links().to(path);
    let layout = call.layout("Security", verb).under(tab, back.clone());
    Dialog { call, layout, verb, is_destructive: false, back, fields: None }
}

/// A labelled text area, which has `initial` until it is posted.
fn text_area(call: &Call, label: &str, name: &str, rows: u32, initial: &str, hint: &str) -> Html {
    let text = field(call, name).unwrap_or_else(|| initial.to_owned());
    // A browser drops the first line break of a text area.
    html! { label { (label) textarea name=(name) rows=(rows) spellcheck="false" { "\n" (text) } @if !hint.is_empty() { small { (hint) } } } }
}

/// The headers in a text area, with one `NAME:VALUE` on each line. A space after the colon is dropped.
fn header_lines(text: &str) -> Result<Vec<(String, Option<Bytes>)>> {
    let header = |line: &str| {
        plain::header(Bytes::from(line.replacen(": ", ":", usize::from(line.find(':') == line.find(": ")))))
    };
    text.lines().filter(|line| !line.trim().is_empty()).map(header).collect()
}

/// The milliseconds of a span such as `5m`.
fn span_millis(text: &str) -> Result<u64> {
    let millis = parse_span(text).and_then(|span| span.as_millis().try_into().ok());
    millis.ok_or_else(|| Error::invalid(format_args!("{text:?} is no span of time: write 30s, 5m or 1h")))
}

/// The name of a user, whom people also write as a principal.
fn user_name(typed: &str) -> &str {
    typed.trim().strip_prefix("User:").unwrap_or(typed.trim())
}

/// The verb of a summary: `will_be` in a preview, and else `was`.
fn tense<'a>(dry_run: bool, will_be: &'a str, was: &'a str) -> &'a str {
    if dry_run { will_be } else { was }
}

fn warnings(warnings: &[String]) -> Html {
    html! { @for warning in warnings { (notice(Tone::Warning, sentence(warning))) } }
}
