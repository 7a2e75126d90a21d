//! The limit on held records: a queue stays within it, and below it keeps no fetch waiting for a ready record.

use std::collections::BTreeMap;
use std::time::Duration;

use super::anomaly::{Flaw, QueueAnomaly};
use super::contents::Log;
use super::event::{Group, QueueHistory, Span, Verb};
use super::record::Records;
use crate::event::Key;

/// Finds the first moment at which each queue certainly had too many held records.
pub(super) fn find_excess(records: &Records<'_>, found: &mut Vec<QueueAnomaly>) {
    let mut changes: BTreeMap<(Group, Key), Vec<_>> = BTreeMap::new();
    for record in records.values() {
        for delivery in &record.deliveries {
            let (from_ns, until_ns) = (delivery.span.ended_ns, record.held_until_ns(delivery, &Verb::ENDINGS));
            if from_ns < until_ns {
                let changes = changes.entry((record.place.group, record.place.key)).or_default();
                changes.extend([(from_ns, true, record), (until_ns, false, record)]);
            }
        }
    }
    for mut changes in changes.into_values() {
        changes.sort_by_key(|(at_ns, begins, _)| (*at_ns, *begins));
        let mut held = 0;
        for (at_ns, begins, record) in changes {
            held = if begins { held + 1 } else { held - 1 };
            if held > record.terms.locks_max {
                let evidence = format!("{held} records are held at {:?}", Duration::from_nanos(at_ns));
                found.push(Flaw::TooManyLocks.at(record.place, evidence));
                break;
            }
        }
    }
}

/// Finds records that were ready long before an empty fetch, and had their first delivery after it.
pub(super) fn find_starved(
    history: &QueueHistory,
    log: &Log<'_>,
    records: &Records<'_>,
    found: &mut Vec<QueueAnomaly>,
) {
    let fetches = shortest_empty_fetches(history);
    for record in records.values().filter(|record| record.redrives.is_empty()) {
        let place = record.place;
        let Some(fetches) = fetches.get(&(place.group, place.key)) else { continue };
        let Some(job) = log.jobs.get(&(place.key, place.offset)).filter(|job| job.offset.is_some()) else { continue };
        let Some(first) = record.deliveries.iter().find(|delivery| delivery.count == 1) else { continue };
        let overdue_ns = job.span.ended_ns.max(job.due_ns.unwrap_or(0)).saturating_add(history.patience_ns);
        let next = fetches.get(fetches.partition_point(|fetch| fetch.begun_ns < overdue_ns));
        if let Some(fetch) = next.filter(|fetch| fetch.precedes(first.span)) {
            found.push(Flaw::Starved.at(place, format!("a fetch got nothing ({fetch}) before {first}")));
        }
    }
}

/// The empty fetches of each queue that contain no other. They ascend by their start, and therefore also by their end.
fn shortest_empty_fetches(history: &QueueHistory) -> BTreeMap<(Group, Key), Vec<Span>> {
    let mut sorted = history.empty_fetches.clone();
    sorted.sort_by_key(|fetch| fetch.span.begun_ns);
    let mut queues: BTreeMap<_, Vec<Span>> = BTreeMap::new();
    for fetch in sorted {
        let spans = queues.entry((fetch.group, fetch.key)).or_default();
        spans.truncate(spans.partition_point(|span| span.ended_ns < fetch.span.ended_ns));
        spans.push(fetch.span);
    }
    queues
}
