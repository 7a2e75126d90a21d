//! The parts that pages are made of. maud escapes every value, and `text.rs` makes the rest of hostile text visible.

pub(crate) mod chart;
pub(crate) mod decoded;
pub(crate) mod diff;
pub(crate) mod integer;
pub(crate) mod layout;
pub(crate) mod links;
pub(crate) mod list;
pub(crate) mod text;
pub(crate) mod value;

use std::time::Duration;

use maud::{Html, ToHtml, html};
use ottla_admin::reports::Delay;
use ottla_admin::text::{size, span, time};
use ottla_base::Timestamp;

/// The seriousness of a state. Each is also said in words, never by its colour alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Plain,
    Good,
    Warning,
    Bad,
}

impl ToHtml for Tone {
    fn append_html_to(&self, out: &mut maud::Output) {
        out.push(match self {
            Tone::Plain => "plain",
            Tone::Good => "good",
            Tone::Warning => "warning",
            Tone::Bad => "bad",
        });
    }
}

pub(crate) fn badge(tone: Tone, label: impl ToHtml) -> Html {
    html! { span class={ "badge " (tone) } { (label) } }
}

pub(crate) fn notice(tone: Tone, content: impl ToHtml) -> Html {
    html! { div class={ "notice " (tone) } role=(if tone == Tone::Bad { "alert" } else { "status" }) { (content) } }
}

/// Names the brokers whose part of a page is missing.
pub(crate) fn unresponsive(brokers: &[i32]) -> Html {
    let ids = Vec::from_iter(brokers.iter().map(i32::to_string)).join(", ");
    let noun = if brokers.len() == 1 { "Broker" } else { "Brokers" };
    html! { @if !brokers.is_empty() { (notice(Tone::Warning, format!("{noun} {ids} did not respond, so this page may be incomplete."))) } }
}

/// A list without items, and what to do next.
pub(crate) fn empty(title: &str, advice: Html) -> Html {
    html! { div.empty { h2 { (title) } (advice) } }
}

/// One number of a row of them, which is a `dl.tiles`.
pub(crate) fn tile(label: &str, value: impl ToHtml) -> Html {
    html! { div { dt { (label) } dd { (value) } } }
}

/// A table that scrolls sideways on a narrow screen.
pub(crate) fn table(label: &str, head: Html, rows: Html) -> Html {
    html! { div.table role="region" aria-label=(label) tabindex="0" { table { thead { tr { (head) } } tbody { (rows) } } } }
}

/// A value, or a dash if it is unknown.
pub(crate) fn or_dash(value: Option<impl ToHtml>) -> Html {
    html! { @if let Some(value) = value { (value) } @else { span.faint { "–" } } }
}

/// A whole number with commas between its thousands.
pub(crate) fn count(number: impl ToString) -> String {
    let digits = number.to_string();
    let (sign, digits) = digits.split_at(usize::from(digits.starts_with('-')));
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    format!("{sign}{}", Vec::from_iter(groups).join(","))
}

pub(crate) fn rate(per_second: f32) -> String {
    match per_second {
        0.0 => "0/s".to_owned(),
        ..0.1 => "<0.1/s".to_owned(),
        ..9.95 => format!("{per_second:.1}/s"),
        _ => format!("{}/s", count(per_second.round())),
    }
}

pub(crate) fn byte_rate(per_second: f32) -> String {
    format!("{}/s", size(per_second.round() as u64))
}

/// A time in UTC, or a dash for a record without one.
pub(crate) fn timestamp(ms: i64) -> Html {
    let text = time::format(Timestamp(ms));
    or_dash((ms >= 0).then(|| html! { time datetime=(text) { (text.replace('T', " ").trim_end_matches('Z')) } }))
}

pub(crate) fn seconds(seconds: Option<f64>) -> Html {
    or_dash(seconds.map(span))
}

/// A span in the largest unit that divides it, so that nothing is rounded: `90 min`.
pub(crate) fn exact_span(span: Duration) -> String {
    let millis = span.as_millis();
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")];
    let (unit, name) = units.into_iter().find(|(unit, _)| millis.is_multiple_of(*unit)).unwrap_or((1, "ms"));
    format!("{} {name}", count(millis / unit))
}

/// A mark for a group that retention threatens or has overtaken.
pub(crate) fn retention_badge(delay: &Delay) -> Html {
    let (tone, label) =
        if delay.lost_records > Some(0) { (Tone::Bad, "records lost") } else { (Tone::Warning, "near retention") };
    html! { @if let Some(warning) = delay.retention_warning() { " " span title=(warning) { (badge(tone, label)) } } }
}

/// A message of ours as a sentence. Its parts in backticks are commands.
pub(crate) fn sentence(message: &str) -> Html {
    let first_len = message.chars().next().map_or(0, char::len_utf8);
    let first_word = message.split(' ').next().unwrap_or_default();
    // The first word may be the name of a topic or a setting.
    let is_word = first_word.chars().all(char::is_alphabetic);
    let message =
        if is_word { message[..first_len].to_uppercase() + &message[first_len..] } else { message.to_owned() };
    html! {
        @for (index, part) in message.split('`').enumerate() {
            @if index % 2 == 1 { code { (text::line(part)) } } @else { (text::line(part)) }
        }
        @if !message.ends_with(['.', '?']) { "." }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_all_digits() {
        assert_eq!([count(0), count(-1234), count(i64::MAX)], ["0", "-1,234", "9,223,372,036,854,775,807"]);
        assert_eq!([rate(0.0), rate(0.04), rate(2.26), rate(12_345.6)], ["0/s", "<0.1/s", "2.3/s", "12,346/s"]);
        assert_eq!([1500, 5_400_000].map(Duration::from_millis).map(exact_span), ["1,500 ms", "90 min"]);
    }
}
