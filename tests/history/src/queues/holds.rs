//! The deliveries of one record: their counts rise, their holds do not overlap, and none comes during a pause or after the end.
//!
//! The counts give the order of two deliveries where the times do not, as when a fetch has waited. A redrive begins the counts anew, so
//! deliveries are compared in pairs between which there is none.

use super::anomaly::{Flaw, QueueAnomaly};
use super::event::{Acknowledgement, Delivery, Span, Terms, Verb};
use super::record::Record;
use crate::event::Outcome;

/// Finds the anomalies among the deliveries and acknowledgements of one record.
pub(super) fn find(record: &Record<'_>, found: &mut Vec<QueueAnomaly>) {
    for (index, one) in record.deliveries.iter().enumerate() {
        if !(1..=record.terms.delivery_limit).contains(&one.count) {
            found.push(Flaw::WrongCount.at(record.place, format!("{one} is out of range")));
        }
        for other in record.deliveries[index + 1..].iter().filter(|other| record.is_one_life(one.span, other.span)) {
            let (lower, higher) = if one.count <= other.count { (one, other) } else { (other, one) };
            found
                .extend(compare(record, lower, higher).map(|flaw| flaw.at(record.place, format!("{lower}, {higher}"))));
        }
    }
    for acknowledgement in record.confirmed() {
        if let Some(delivery) = delivery_after(record, acknowledgement) {
            found.push(Flaw::FinishedAgain.at(record.place, format!("{delivery} after {acknowledgement}")));
        }
        if let Some(delivery) = other_holder(record, acknowledgement) {
            found.push(Flaw::ForeignAcknowledgement.at(record.place, format!("{acknowledgement} during {delivery}")));
        }
    }
}

/// Compares two deliveries of one life.
fn compare(record: &Record<'_>, lower: &Delivery, higher: &Delivery) -> Option<Flaw> {
    if lower.count == higher.count || higher.span.precedes(lower.span) {
        return Some(Flaw::WrongCount);
    }
    let (held_until_ns, delivered_ns) = (record.held_until_ns(lower, &[Verb::Release]), higher.span.ended_ns);
    if delivered_ns < held_until_ns {
        return Some(Flaw::TwoHolders);
    }
    // The end of a session causes no pause.
    let is_paused = delivered_ns < record.doubts.next_interruption_ns(lower.member, lower.span.begun_ns);
    let between = Span { ended_ns: delivered_ns, ..lower.span };
    let error_ns = record.doubts.clock_error_ns(between);
    let is_early =
        delivered_ns.saturating_add(error_ns) < held_until_ns.saturating_add(pause_ns(record, lower, between));
    (is_paused && is_early && !record.may_be_promoted(between)).then_some(Flaw::EarlyRetry)
}

/// The shortest pause after `delivery`, whose hold has ended within `span`.
fn pause_ns(record: &Record<'_>, delivery: &Delivery, span: Span) -> u64 {
    let backoff_ns = backoff_ns(&record.terms, delivery.count);
    let own = record.acknowledgements.iter().filter(|it| it.verb == Verb::Release && it.member == delivery.member);
    let releases = own.filter(|it| it.span.of_effect(it.outcome).is_some_and(|effect| effect.meets(span)));
    let locked_until_ns = record.held_until_ns(delivery, &[]);
    let is_released = releases
        .clone()
        .any(|it| it.outcome == Outcome::Ok && delivery.span.precedes(it.span) && it.span.ended_ns < locked_until_ns);
    let after_expiry_ns = if is_released { u64::MAX } else { backoff_ns };
    releases.map(|it| it.note.delay_ns.unwrap_or(backoff_ns)).fold(after_expiry_ns, u64::min)
}

/// The shortest backoff after the delivery with `count`.
fn backoff_ns(terms: &Terms, count: u16) -> u64 {
    let factor = 2u64.saturating_pow(u32::from(count.saturating_sub(1)));
    terms.backoff_ns.saturating_mul(factor).min(terms.backoff_max_ns)
}

/// A delivery that came after `acknowledgement` had finished the record.
fn delivery_after<'a>(record: &Record<'a>, acknowledgement: &Acknowledgement) -> Option<&'a Delivery> {
    if !matches!(acknowledgement.verb, Verb::Accept | Verb::Reject) {
        return None;
    }
    let finished = record.finished_by(acknowledgement);
    record.deliveries.iter().copied().find(|delivery| {
        let has_higher_count =
            finished.is_some_and(|last| delivery.count > last.count && record.is_one_life(last.span, delivery.span));
        let is_later = has_higher_count || acknowledgement.span.precedes(delivery.span);
        is_later && record.is_one_life(acknowledgement.span, delivery.span)
    })
}

/// A delivery that another member held during all of `acknowledgement`.
fn other_holder<'a>(record: &Record<'a>, acknowledgement: &Acknowledgement) -> Option<&'a Delivery> {
    record.deliveries.iter().copied().find(|delivery| {
        delivery.member != acknowledgement.member
            && delivery.span.precedes(acknowledgement.span)
            && acknowledgement.span.ended_ns < record.held_until_ns(delivery, &Verb::ENDINGS)
    })
}
