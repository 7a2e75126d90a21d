//! The anomalies of writes and reads: IDs increase, readers skip nothing, and removed entries stay removed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::StreamAnomaly::{self, BackAfterRemoval, Missing, NotConsumed, Reordered, WrongOffset};
use super::lifetimes::Lifetimes;
use super::{EntryId, NEVER, Outcome, Read, StreamHistory};

pub(super) fn find(history: &StreamHistory, lifetimes: &Lifetimes, found: &mut Vec<StreamAnomaly>) {
    find_reordered_writes(lifetimes, found);
    for read in &history.reads {
        find_reordered(read.after, read.entries.iter().map(|entry| entry.id), found);
        find_missing(read, lifetimes, found);
    }
    find_removed(history, lifetimes, found);
    find_reordered(EntryId::default(), history.consumed.iter().map(|record| record.entry.id), found);
    if history.is_drained {
        find_unconsumed(history, lifetimes, found);
    }
}

/// A write follows all entries that were seen before it began, and the earlier ones of its pipeline.
fn find_reordered_writes(lifetimes: &Lifetimes, found: &mut Vec<StreamAnomaly>) {
    let mut later_seen_ns = NEVER;
    let mut next_in_pipeline = BTreeMap::new();
    for (id, lifetime) in lifetimes.iter().rev() {
        let next = next_in_pipeline.insert((lifetime.write.begun_ns, lifetime.write.ended_ns), lifetime.number);
        if later_seen_ns < lifetime.write.begun_ns || next.is_some_and(|next| next < lifetime.number) {
            found.push(Reordered(*id));
        }
        later_seen_ns = later_seen_ns.min(lifetime.seen_ns);
    }
}

fn find_reordered(mut previous: EntryId, ids: impl Iterator<Item = EntryId>, found: &mut Vec<StreamAnomaly>) {
    found.extend(ids.filter(|id| std::mem::replace(&mut previous, *id) >= *id).map(Reordered));
}

/// A reader that continues after its last entry never gets an earlier one, however late that is written.
fn find_missing(read: &Read, lifetimes: &Lifetimes, found: &mut Vec<StreamAnomaly>) {
    let returned: BTreeSet<_> = read.entries.iter().map(|entry| entry.id).collect();
    let is_passed = |id: &EntryId| Some(id) < returned.last();
    let requested = lifetimes.range((Bound::Excluded(read.after), Bound::Unbounded));
    for (id, lifetime) in requested.take_while(|(id, _)| read.reaches_end || is_passed(id)) {
        let is_due = is_passed(id) || lifetime.seen_ns < read.span.begun_ns;
        if is_due && read.span.ended_ns < lifetime.removable_ns && !returned.contains(id) {
            found.push(Missing(*id));
        }
    }
}

fn find_removed(history: &StreamHistory, lifetimes: &Lifetimes, found: &mut Vec<StreamAnomaly>) {
    let read = history.reads.iter().flat_map(|read| read.entries.iter().map(|entry| (entry.id, read.span)));
    for (id, span) in read.chain(history.deliveries.iter().map(|delivery| (delivery.entry.id, delivery.span))) {
        if lifetimes.get(&id).is_some_and(|lifetime| lifetime.removed_ns < span.begun_ns) {
            found.push(BackAfterRemoval(id));
        }
    }
}

/// A Kafka consumer lacks only what was trimmed before its first record. XDEL hides nothing from it.
fn find_unconsumed(history: &StreamHistory, lifetimes: &Lifetimes, found: &mut Vec<StreamAnomaly>) {
    let offsets: BTreeMap<_, _> = history.consumed.iter().map(|record| (record.entry.number, record.offset)).collect();
    for (id, lifetime) in lifetimes {
        let is_before_start = history.consumed.first().is_none_or(|first| *id < first.entry.id);
        let may_be_trimmed = is_before_start && lifetime.removable_ns != NEVER;
        if !may_be_trimmed && !offsets.contains_key(&lifetime.number) {
            found.push(NotConsumed(*id));
        }
    }
    for (number, (outcome, _)) in &history.writes {
        if matches!(outcome, Outcome::Produced(offset) if offsets.get(number) != Some(offset)) {
            found.push(WrongOffset(*number));
        }
    }
}
