//! [`Record`]: the observations of one record in one group, and what is certain about its holds.

use std::collections::BTreeMap;

use super::contents::Log;
use super::doubts::Doubts;
use super::event::{
    Acknowledgement, Cancellation, Delivery, Letter, Place, Promotion, QueueHistory, Redrive, Removal, Span, Terms,
    Verb,
};
use crate::event::Outcome;

/// The observations of one record in one group.
pub(super) struct Record<'a> {
    pub(super) place: Place,
    /// Those of the group, with the job's own retries.
    pub(super) terms: Terms,
    pub(super) doubts: &'a Doubts<'a>,
    pub(super) deliveries: Vec<&'a Delivery>,
    /// Sorted by their start. Refused ones are left out, because they must change nothing.
    pub(super) acknowledgements: Vec<&'a Acknowledgement>,
    pub(super) letters: Vec<&'a Letter>,
    pub(super) redrives: Vec<&'a Redrive>,
    pub(super) removals: Vec<&'a Removal>,
    pub(super) cancellations: Vec<&'a Cancellation>,
    pub(super) promotions: Vec<&'a Promotion>,
}

/// All records that were observed in a group.
pub(super) type Records<'a> = BTreeMap<Place, Record<'a>>;

/// Sorts the observations of `history` by their record.
pub(super) fn gather<'a>(history: &'a QueueHistory, log: &Log<'_>, doubts: &'a Doubts<'a>) -> Records<'a> {
    let retries = |place: &Place| log.jobs.get(&(place.key, place.offset)).map(|job| job.retries).unwrap_or_default();
    let new = |place: &Place| Record {
        place: *place,
        terms: history.groups.get(&place.group).expect("every group has terms").with(retries(place)),
        doubts,
        deliveries: Vec::new(),
        acknowledgements: Vec::new(),
        letters: Vec::new(),
        redrives: Vec::new(),
        removals: Vec::new(),
        cancellations: Vec::new(),
        promotions: Vec::new(),
    };
    let mut records = Records::new();
    for delivery in &history.deliveries {
        records.entry(delivery.place).or_insert_with_key(new).deliveries.push(delivery);
    }
    for acknowledgement in history.acknowledgements.iter().filter(|it| it.outcome != Outcome::Fail) {
        records.entry(acknowledgement.place).or_insert_with_key(new).acknowledgements.push(acknowledgement);
    }
    for letter in &history.letters {
        records.entry(letter.place).or_insert_with_key(new).letters.push(letter);
    }
    for redrive in history.redrives.iter().filter(|it| it.outcome != Outcome::Fail) {
        records.entry(redrive.place).or_insert_with_key(new).redrives.push(redrive);
    }
    for removal in history.removals.iter().filter(|it| it.outcome != Outcome::Fail) {
        records.entry(removal.place).or_insert_with_key(new).removals.push(removal);
    }
    for cancellation in history.cancellations.iter().filter(|it| it.outcome != Outcome::Fail) {
        records.entry(cancellation.place).or_insert_with_key(new).cancellations.push(cancellation);
    }
    for promotion in &history.promotions {
        records.entry(promotion.place).or_insert_with_key(new).promotions.push(promotion);
    }
    records.values_mut().for_each(|record| record.acknowledgements.sort_by_key(|it| it.span.begun_ns));
    records
}

impl<'a> Record<'a> {
    /// The confirmed acknowledgements.
    pub(super) fn confirmed(&self) -> impl Iterator<Item = &'a Acknowledgement> {
        self.acknowledgements.iter().copied().filter(|it| it.outcome == Outcome::Ok)
    }

    /// True if no redrive can have come between the two.
    pub(super) fn is_one_life(&self, one: Span, other: Span) -> bool {
        let mut redrives = self.redrives.iter().filter_map(|redrive| redrive.span.of_effect(redrive.outcome));
        !redrives.any(|redrive| redrive.meets(one.with(other)))
    }

    /// True if a removal may have taken effect before the end of `span`. A removed job counts as cancelled.
    pub(super) fn may_be_removed(&self, span: Span) -> bool {
        self.removals.iter().any(|removal| !span.precedes(removal.span))
    }

    /// True if a promotion may have taken effect during `span`.
    pub(super) fn may_be_promoted(&self, span: Span) -> bool {
        self.promotions.iter().filter_map(|it| it.span.of_effect(it.outcome)).any(|promotion| promotion.meets(span))
    }

    /// The spans in which an accept, a reject or a cancellation may have finished the record.
    pub(super) fn possible_ends(&self) -> impl Iterator<Item = Span> {
        let acknowledgements = self.acknowledgements.iter().filter(|it| matches!(it.verb, Verb::Accept | Verb::Reject));
        let cancellations = self.cancellations.iter().map(|it| (it.span, it.outcome));
        let requests = acknowledgements.map(|it| (it.span, it.outcome)).chain(cancellations);
        requests.filter_map(|(span, outcome)| span.of_effect(outcome))
    }

    /// The time before which the member certainly holds `delivery`, unless it ends the hold by another acknowledgement than `endings`.
    pub(super) fn held_until_ns(&self, delivery: &Delivery, endings: &[Verb]) -> u64 {
        let Delivery { member, span, .. } = *delivery;
        let own = || self.acknowledgements.iter().filter(|it| it.member == member);
        let ended_ns = own()
            .filter(|it| endings.contains(&it.verb))
            .filter_map(|it| it.span.of_effect(it.outcome))
            .filter(|ending| !ending.precedes(span))
            .map(|ending| ending.begun_ns.max(span.begun_ns))
            .fold(self.doubts.next_interruption_ns(member, span.begun_ns), u64::min);
        let locked_until_ns = |from_ns: u64| {
            let lock = Span { begun_ns: span.begun_ns, ended_ns: from_ns.saturating_add(self.terms.lock_ns) };
            lock.ended_ns.saturating_sub(self.doubts.clock_error_ns(lock)).min(ended_ns)
        };
        let mut until_ns = locked_until_ns(span.begun_ns);
        // A renewal that may have come after the end of the lock may belong to a later hold, whose response was lost.
        for renewal in own().filter(|it| it.verb == Verb::Renew && it.outcome == Outcome::Ok) {
            if span.precedes(renewal.span) && renewal.span.ended_ns < until_ns {
                until_ns = locked_until_ns(renewal.span.begun_ns);
            }
        }
        until_ns
    }

    /// The delivery whose hold a confirmed accept or reject has certainly ended. Without one the confirmation proves less: as in Kafka, the
    /// acknowledgement of a record that is already finished may be ignored.
    pub(super) fn finished_by(&self, acknowledgement: &Acknowledgement) -> Option<&'a Delivery> {
        let others = match acknowledgement.verb {
            Verb::Accept => [Verb::Release, Verb::Reject],
            Verb::Reject => [Verb::Release, Verb::Accept],
            Verb::Release | Verb::Renew => return None,
        };
        self.deliveries.iter().copied().find(|delivery| {
            delivery.member == acknowledgement.member
                && delivery.span.precedes(acknowledgement.span)
                && acknowledgement.span.ended_ns < self.held_until_ns(delivery, &others)
        })
    }
}
