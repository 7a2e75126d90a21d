//! The part of the overview about the cluster's work: the worst reader of each kind, and mirrors and schedules in trouble.

use maud::{Html, html};
use ottla_admin::mirrors::MirrorSummary;
use ottla_admin::reports::{Reader, ReaderKind};
use ottla_admin::text::{counted, span};

use super::readers::name;
use crate::call::Call;
use crate::html::{Tone, count, notice, or_dash, sentence, table, text};

/// The most notices of one kind.
const NOTICES_MAX: usize = 5;

const KINDS: [(ReaderKind, &str); 3] =
    [(ReaderKind::Group, "Groups"), (ReaderKind::Queue, "Queues"), (ReaderKind::RedisGroup, "Redis groups")];

/// A column of the table.
struct Signal {
    label: &'static str,
    value: fn(&Reader) -> Option<f64>,
    is_time: bool,
}

const SIGNALS: [Signal; 4] = [
    Signal { label: "Furthest behind", value: |it| it.delay.lag_seconds, is_time: true },
    Signal { label: "Highest latency", value: |it| it.delay.processing_latency_seconds, is_time: true },
    Signal { label: "Most dead jobs", value: |it| it.dead_jobs.map(|jobs| jobs as f64), is_time: false },
    Signal { label: "Most retries", value: |it| it.retrying.map(|jobs| jobs as f64), is_time: false },
];

pub(super) fn notices(call: &Call, readers: &[Reader], mirrors: &[MirrorSummary]) -> Html {
    let problems = mirrors.iter().filter_map(|mirror| Some((&mirror.name, mirror.problems.first()?)));
    let of_mirrors = problems.map(|(mirror, problem)| html! {
        "Mirror " a href=(call.links().mirror(mirror)) { (text::name(mirror)) } " has a problem. " (sentence(&problem.message))
    });

    let skipping = readers.iter().filter(|queue| queue.skipping_schedules > 0);
    let of_schedules = skipping.map(|queue| html! {
        "In queue " (name(call, queue)) ", " (counted(queue.skipping_schedules, "schedule skips", "schedules skip")) " ticks."
    });

    html! { (first_notices(of_mirrors.collect(), "mirrors")) (first_notices(of_schedules.collect(), "queues")) }
}

fn first_notices(all: Vec<Html>, subjects: &str) -> Html {
    let omitted = all.len().saturating_sub(NOTICES_MAX);
    html! {
        @for message in all.into_iter().take(NOTICES_MAX) { (notice(Tone::Warning, message)) }
        @if omitted > 0 { p.faint { "Further such " (subjects) ": " (count(omitted)) } }
    }
}

/// A row for each kind of reader that the cluster has.
pub(super) fn worst_readers(call: &Call, readers: &[Reader]) -> Html {
    let head = html! { th { "Kind" } @for signal in &SIGNALS { th.wide[!signal.is_time] { (signal.label) } } };
    let rows = html! {
        @for (kind, label) in KINDS {
            @let of_kind = Vec::from_iter(readers.iter().filter(|reader| reader.kind == kind));
            @if !of_kind.is_empty() {
                tr { td { (label) } @for signal in &SIGNALS { td.name.wide[!signal.is_time] { (or_dash(worst(call, &of_kind, signal))) } } }
            }
        }
    };
    html! { @if !readers.is_empty() { section { h2 { "Readers" } (table("Readers", head, rows)) } } }
}

fn worst(call: &Call, readers: &[&Reader], signal: &Signal) -> Option<Html> {
    let values = readers.iter().filter_map(|reader| Some(((signal.value)(reader)?, reader)));
    let (value, reader) = values.max_by(|one, other| one.0.total_cmp(&other.0))?;
    Some(html! {
        @if signal.is_time { (span(value)) } @else { (count(value as u64)) }
        @if value > 0.0 { span.faint { " · " } (name(call, reader)) }
    })
}
