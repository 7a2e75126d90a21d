//! The contents of deliveries and dead letters: they must be records of the log that the group may see, and see by then.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::anomaly::{Flaw, QueueAnomaly};
use super::doubts::Doubts;
use super::event::{Job, QueueHistory, Span, TransactionEnd};
use super::record::Record;
use crate::event::{Key, Offset, Value};

/// The records that are known to be in the log.
pub(super) struct Log<'a> {
    /// The job at each offset, by its producer's confirmation, or else by the first delivery or dead letter.
    pub(super) jobs: BTreeMap<(Key, Offset), &'a Job>,
    /// The jobs that may repeat a unique id.
    pub(super) possible_repeats: BTreeSet<Value>,
    /// The offsets that certainly repeat one within the window.
    repeats: BTreeSet<(Key, Offset)>,
}

impl<'a> Log<'a> {
    pub(super) fn of(history: &'a QueueHistory, doubts: &Doubts<'_>) -> Log<'a> {
        let mut jobs: BTreeMap<_, _> =
            history.jobs.iter().filter_map(|job| Some(((job.key, job.offset?), job))).collect();
        let by_value: BTreeMap<_, _> = history.jobs.iter().map(|job| (job.value, job)).collect();
        let delivered = history.deliveries.iter().map(|delivery| (delivery.place, delivery.value));
        let dead = history.letters.iter().filter_map(|letter| Some((letter.place, letter.value?)));
        for (place, value) in delivered.chain(dead) {
            if let Some(job) = by_value.get(&value).filter(|job| job.key == place.key) {
                jobs.entry((place.key, place.offset)).or_insert(*job);
            }
        }
        let mut log = Log { jobs, possible_repeats: BTreeSet::new(), repeats: BTreeSet::new() };
        // Unconfirmed jobs sort first, since each of them may precede all others.
        let mut unique: Vec<_> = history.jobs.iter().filter(|job| job.unique.is_some()).collect();
        unique.sort_by_key(|job| (job.key, job.unique, job.offset));
        for (earlier, later) in unique.iter().zip(unique.iter().skip(1)) {
            if (earlier.key, earlier.unique) != (later.key, later.unique) {
                continue;
            }
            log.possible_repeats.insert(later.value);
            let both = earlier.span.with(later.span);
            let distance_ns = (both.ended_ns - both.begun_ns).saturating_add(doubts.clock_error_ns(both));
            if earlier.offset.is_some() && distance_ns < history.unique_window_ns {
                log.repeats.extend(later.offset.map(|offset| (later.key, offset)));
            }
        }
        log
    }
}

/// Finds the anomalies in the contents of one record's deliveries and dead letters.
pub(super) fn find(record: &Record<'_>, log: &Log<'_>, found: &mut Vec<QueueAnomaly>) {
    let Record { place, terms, doubts, .. } = *record;
    let delivered = record.deliveries.iter().map(|delivery| (Some(delivery.value), delivery.span.ended_ns));
    let dead = record.letters.iter().map(|letter| (letter.value, letter.read_ns));
    let in_log = log.jobs.get(&(place.key, place.offset));
    for (value, seen_ns) in delivered.chain(dead) {
        let mut report = |flaw: Flaw, what: String| {
            found.push(flaw.at(place, format!("seen at {:?}, {what}", Duration::from_nanos(seen_ns))));
        };
        let Some(job) = in_log.filter(|job| Some(job.value) == value) else {
            report(Flaw::WrongRecord, format!("with {value:?} in place of {:?}", in_log.map(|job| job.value)));
            continue;
        };
        let is_uncommitted = job.transaction.is_some_and(|end| match end {
            TransactionEnd::Aborted => true,
            TransactionEnd::Commit { begun_ns, .. } => seen_ns < begun_ns,
        });
        if terms.is_read_committed && is_uncommitted {
            report(Flaw::Uncommitted, format!("and its transaction's end is {:?}", job.transaction));
        }
        let error_ns = || doubts.clock_error_ns(Span { ended_ns: seen_ns, ..job.span });
        let due_ns = job.due_ns.filter(|_| !record.may_be_promoted(Span { begun_ns: 0, ended_ns: seen_ns }));
        if let Some(due_ns) = due_ns.filter(|due_ns| seen_ns.saturating_add(error_ns()) < *due_ns) {
            report(Flaw::Early, format!("and due at {:?}", Duration::from_nanos(due_ns)));
        }
        if log.repeats.contains(&(place.key, place.offset)) {
            report(Flaw::Repeat, format!("with the unique id {:?}", job.unique));
        }
    }
}
