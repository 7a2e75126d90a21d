//! Order by key: of the jobs of one key in one queue, only one has begun and is not finished, and the lowest offset
//! goes first.
//!
//! A delivery shows that its job has begun by the time of the response. The job is then unfinished until the first
//! moment at which anything may have finished it, held or not. A delayed or redriven job may be passed.

use std::collections::BTreeMap;

use super::anomaly::{Flaw, QueueAnomaly};
use super::contents::Log;
use super::event::{Delivery, Span, Verb};
use super::record::{Record, Records};

/// The span with which every history begins.
const START: Span = Span { begun_ns: 0, ended_ns: 0 };

/// A delivery, with what is certain about its job.
struct Turn<'a> {
    delivery: &'a Delivery,
    /// The time before which the job is not finished.
    until_ns: u64,
    /// True if the later jobs of its key must wait for it: it is neither delayed nor redriven.
    is_in_line: bool,
}

/// Finds the first anomaly of each kind for each key of each ordered queue.
pub(super) fn find(log: &Log<'_>, records: &Records<'_>, is_drained: bool, found: &mut Vec<QueueAnomaly>) {
    let mut lines: BTreeMap<_, Vec<Turn<'_>>> = BTreeMap::new();
    for record in records.values().filter(|record| record.terms.orders_by_key) {
        let place = record.place;
        let Some(job) = log.jobs.get(&(place.key, place.offset)) else { continue };
        let Some(record_key) = job.record_key else { continue };
        let turns = record.deliveries.iter().copied().map(|delivery| Turn {
            delivery,
            until_ns: unfinished_until_ns(record, delivery, is_drained),
            is_in_line: job.due_ns.is_none() && record.is_one_life(START, delivery.span),
        });
        lines.entry((place.group, place.key, record_key)).or_default().extend(turns);
    }
    for turns in lines.values() {
        found.extend(first_pair(turns, Flaw::TwoOfAKey, |lower, higher| {
            lower.outlasts(higher) && higher.outlasts(lower)
        }));
        found.extend(first_pair(turns, Flaw::OutOfOrder, |lower, higher| lower.is_in_line && lower.outlasts(higher)));
    }
}

/// The first turns of two jobs that are `flawed`. `turns` ascend by offset.
fn first_pair(turns: &[Turn<'_>], flaw: Flaw, flawed: impl Fn(&Turn<'_>, &Turn<'_>) -> bool) -> Option<QueueAnomaly> {
    turns.iter().find_map(|higher| {
        let place = higher.delivery.place;
        let lower = turns.iter().take_while(|it| it.delivery.place < place).find(|lower| flawed(lower, higher))?;
        let evidence = format!("{}, and {} of {}", higher.delivery, lower.delivery, lower.delivery.place.offset);
        Some(flaw.at(place, evidence))
    })
}

/// The time before which the life of `record` with `delivery` is certainly not over.
fn unfinished_until_ns(record: &Record<'_>, delivery: &Delivery, is_drained: bool) -> u64 {
    let has_all_letters = is_drained && record.terms.has_dead_letters && record.redrives.is_empty();
    // Deliveries whose responses are lost can use up the attempts at any time after a hold.
    let may_run_out = !has_all_letters || record.letters.iter().any(|it| it.count >= record.terms.delivery_limit);
    let first_end_ns = |delivery: &Delivery| {
        let run_out_ns = if may_run_out { record.held_until_ns(delivery, &[Verb::Release]) } else { u64::MAX };
        let ends = record.possible_ends().filter(|end| !end.precedes(delivery.span));
        ends.map(|end| end.begun_ns).fold(run_out_ns, u64::min).max(delivery.span.begun_ns)
    };
    let retries = record.deliveries.iter().copied().filter(|it| it.count > delivery.count);
    let retries = retries.filter(|retry| record.is_one_life(delivery.span, retry.span));
    retries.map(first_end_ns).fold(first_end_ns(delivery), u64::max)
}

impl Turn<'_> {
    /// True if this job was certainly not finished before `other` was delivered.
    fn outlasts(&self, other: &Turn<'_>) -> bool {
        other.delivery.span.ended_ns < self.until_ns
    }
}
