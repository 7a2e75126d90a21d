//! The end of each record: it is accepted, cancelled, or given up for a reason and then has a dead letter.

use super::anomaly::{Flaw, QueueAnomaly};
use super::contents::Log;
use super::event::{Job, Place, QueueHistory, Redrive, Terms, TransactionEnd, Verb};
use super::record::{Record, Records};
use crate::event::Outcome;

/// Finds dead letters that one record must not have.
pub(super) fn find_wrong_letters(record: &Record<'_>, found: &mut Vec<QueueAnomaly>) {
    let limit = record.terms.delivery_limit;
    for letter in &record.letters {
        let mut report = |flaw: Flaw, what: String| {
            found.push(flaw.at(record.place, format!("a dead letter with the count {} {what}", letter.count)));
        };
        if letter.count > limit {
            report(Flaw::WrongCount, "is out of range".to_owned());
        }
        let mut accepts = record.confirmed().filter(|it| it.verb == Verb::Accept && record.redrives.is_empty());
        if let Some(accept) = accepts.find(|accept| record.finished_by(accept).is_some()) {
            report(Flaw::NeedlessLetter, format!("in spite of {accept}"));
        } else if letter.count < limit && !record.acknowledgements.iter().any(|it| it.verb == Verb::Reject) {
            report(Flaw::NeedlessLetter, "of a record that nobody has rejected".to_owned());
        }
    }
}

/// Finds dead letters of one record whose reason is not that of its confirmed reject, or none that a worker gave.
pub(super) fn find_wrong_reasons(record: &Record<'_>, found: &mut Vec<QueueAnomaly>) {
    let rejects = record.acknowledgements.iter().filter(|it| it.verb == Verb::Reject);
    let is_rejected = rejects.clone().any(|it| it.outcome == Outcome::Ok && record.finished_by(it).is_some());
    // A reject without a reason leaves that of an earlier release.
    let needs_own = is_rejected && record.redrives.is_empty() && rejects.clone().all(|it| it.note.reason.is_some());
    for letter in &record.letters {
        let is_given = match needs_own {
            true => rejects.clone().any(|it| it.note.reason == letter.reason),
            false => {
                letter.reason.is_none() || record.acknowledgements.iter().any(|it| it.note.reason == letter.reason)
            }
        };
        if !is_given {
            let evidence = format!("a dead letter with the count {} has the reason {:?}", letter.count, letter.reason);
            found.push(Flaw::WrongReason.at(record.place, evidence));
        }
    }
}

/// Finds the records that a drained history has left without an end.
pub(super) fn find_unfinished(
    history: &QueueHistory,
    log: &Log<'_>,
    records: &Records<'_>,
    found: &mut Vec<QueueAnomaly>,
) {
    for (group, terms) in history.groups.iter().filter(|(_, terms)| terms.has_dead_letters) {
        for (&(key, offset), job) in &log.jobs {
            if history.log_starts.get(&key).is_some_and(|log_start| offset < *log_start) {
                continue;
            }
            let place = Place { group: *group, key, offset };
            match records.get(&place).filter(|record| has_trace(record)) {
                Some(record) => found.extend(missing_end(record)),
                None if is_owed(job, terms, log) => {
                    found.push(Flaw::Unfinished.at(place, format!("{job:?} was never delivered")));
                }
                None => {}
            }
        }
    }
}

/// False if nothing shows that the queue has taken the record in, or may have cancelled it.
fn has_trace(record: &Record<'_>) -> bool {
    !(record.deliveries.is_empty() && record.letters.is_empty() && record.cancellations.is_empty())
}

/// True if a group must deliver `job`, which is in the log.
fn is_owed(job: &Job, terms: &Terms, log: &Log<'_>) -> bool {
    let is_committed = matches!(job.transaction, None | Some(TransactionEnd::Commit { is_confirmed: true, .. }));
    (is_committed || !terms.is_read_committed) && !log.possible_repeats.contains(&job.value)
}

fn missing_end(record: &Record<'_>) -> Option<QueueAnomaly> {
    let has_letter_since = |since_ns: u64| record.letters.iter().any(|letter| letter.read_ns >= since_ns);
    let mut rejects = record.confirmed().filter(|it| it.verb == Verb::Reject && record.finished_by(it).is_some());
    if let Some(reject) = rejects.find(|reject| !has_letter_since(reject.span.begun_ns)) {
        return Some(Flaw::MissingLetter.at(record.place, format!("no dead letter follows {reject}")));
    }
    // The record was open at this time or later.
    let has_opened =
        |it: &&&Redrive| it.outcome == Outcome::Ok && (it.letter.is_some() || !record.may_be_removed(it.span));
    let reopened = record.redrives.iter().filter(has_opened);
    let reopened = reopened.map(|redrive| redrive.span);
    let open = record.deliveries.iter().map(|delivery| delivery.span).chain(reopened).max_by_key(|it| it.begun_ns)?;
    let accepts = record.acknowledgements.iter().filter(|it| it.verb == Verb::Accept);
    let is_accepted = accepts.filter_map(|it| it.span.of_effect(it.outcome)).any(|accept| !accept.precedes(open));
    // A redrive may leave a cancelled job as it is.
    (!is_accepted && record.cancellations.is_empty() && !has_letter_since(open.begun_ns))
        .then(|| Flaw::Unfinished.at(record.place, format!("nothing follows its delivery or redrive ({open})")))
}
