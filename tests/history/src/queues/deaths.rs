//! Dead jobs: a letter is settled once, by a redrive or a removal, and brings back no job that has completed or was removed.

use super::anomaly::{Flaw, QueueAnomaly};
use super::event::{Delivery, QueueHistory, Span, Verb};
use super::record::{Record, Records};
use crate::event::Outcome;

/// Finds what contradicts the redrives and removals of one record.
pub(super) fn find(record: &Record<'_>, found: &mut Vec<QueueAnomaly>) {
    let removals = record.removals.iter().filter(|it| it.outcome == Outcome::Ok);
    let redriven = record.redrives.iter().filter(|it| it.outcome == Outcome::Ok).filter_map(|it| it.letter);
    let mut settled = Vec::from_iter(redriven.chain(removals.clone().map(|it| it.letter)));
    settled.sort_unstable();
    if let Some(twice) = settled.windows(2).find(|pair| pair[0] == pair[1]) {
        found.push(Flaw::SettledTwice.at(record.place, format!("the letter at {}", twice[0])));
    }

    let accepts = record.confirmed().filter(|it| it.verb == Verb::Accept && record.finished_by(it).is_some());
    for end in accepts.map(|it| it.span).chain(removals.map(|it| it.span)) {
        if let Some(delivery) = revival(record, end) {
            found.push(Flaw::Revived.at(record.place, format!("{delivery} after its completion or removal ({end})")));
        }
    }
}

/// Finds the records that the last list of dead jobs has twice, or lacks although nobody has settled their letters.
pub(super) fn find_miscounted(history: &QueueHistory, records: &Records<'_>, found: &mut Vec<QueueAnomaly>) {
    let Some(mut dead) = history.dead.clone() else { return };
    dead.sort_unstable();

    for (place, record) in records {
        let listed = dead.partition_point(|it| it <= place) - dead.partition_point(|it| it < place);
        let is_kept = history.log_starts.get(&place.key).is_none_or(|log_start| place.offset >= *log_start);
        let is_untouched = record.redrives.is_empty() && record.removals.is_empty();
        let must_be_dead = is_kept && is_untouched && !record.letters.is_empty();
        if listed > 1 || (listed == 0 && must_be_dead) {
            let evidence = format!("it has {} letters, and is listed {listed} times", record.letters.len());
            found.push(Flaw::Miscounted.at(*place, evidence));
        }
    }
}

/// A delivery after `end` that no reopening by offset explains. A redrive by a letter is no excuse, and other rules cover a job with none.
fn revival<'a>(record: &Record<'a>, end: Span) -> Option<&'a Delivery> {
    let reopenings = record.redrives.iter().filter(|it| it.letter.is_none());
    let reopenings = reopenings.filter_map(|it| it.span.of_effect(it.outcome));
    let is_explained = |delivery: &Delivery| reopenings.clone().any(|it| it.meets(end.with(delivery.span)));

    let mut later = record.deliveries.iter().copied().filter(|delivery| end.precedes(delivery.span));
    later.find(|delivery| !record.letters.is_empty() && !is_explained(delivery))
}
