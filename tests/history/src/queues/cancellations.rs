//! Confirmed cancellations: nobody held the job then, and it neither runs nor dies afterwards.

use super::anomaly::{Flaw, QueueAnomaly};
use super::event::{Cancellation, Delivery, Verb};
use super::record::Record;
use crate::event::Outcome;

/// Finds what contradicts the confirmed cancellations of one record.
pub(super) fn find(record: &Record<'_>, found: &mut Vec<QueueAnomaly>) {
    for cancellation in record.cancellations.iter().filter(|it| it.outcome == Outcome::Ok) {
        if let Some(delivery) = record.deliveries.iter().find(|delivery| contradicts(record, cancellation, delivery)) {
            found.push(Flaw::Cancelled.at(record.place, format!("{delivery} in spite of {cancellation}")));
        } else if !record.letters.is_empty() && record.redrives.is_empty() && !record.may_be_removed(cancellation.span)
        {
            found.push(Flaw::Cancelled.at(record.place, format!("a dead letter in spite of {cancellation}")));
        }
    }
}

/// True if `delivery` came after `cancellation`, or was held during all of it.
fn contradicts(record: &Record<'_>, cancellation: &Cancellation, delivery: &Delivery) -> bool {
    // The count also gives away a fetch that had begun to wait before.
    let is_later = cancellation.span.precedes(delivery.span)
        || cancellation.attempts.is_some_and(|attempts| delivery.count > attempts);
    let is_held = delivery.span.precedes(cancellation.span)
        && cancellation.span.ended_ns < record.held_until_ns(delivery, &Verb::ENDINGS);
    is_held || (is_later && record.is_one_life(cancellation.span, delivery.span))
}
