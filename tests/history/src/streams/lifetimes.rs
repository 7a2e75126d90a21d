//! [`Lifetime`]: the times at which an entry must and must not be in the stream.
//!
//! ```text
//!   write begun      seen            removable        removed
//!   -----+------------+==================+---------------+-----------►
//!        | may exist  |    must exist    |   may exist   | must be gone
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::{Entry, EntryId, NEVER, Outcome, Removal, Span, StreamAnomaly, StreamHistory, Target};

/// All entries that anybody saw.
pub(super) type Lifetimes = BTreeMap<EntryId, Lifetime>;

pub(super) struct Lifetime {
    pub(super) number: u64,
    pub(super) write: Span,
    /// The end of the first reply that confirmed or contained the entry.
    pub(super) seen_ns: u64,
    /// The earliest time at which a removal may have taken it.
    pub(super) removable_ns: u64,
    /// The end of the first reply that promised its removal.
    pub(super) removed_ns: u64,
}

pub(super) fn gather(history: &StreamHistory, found: &mut Vec<StreamAnomaly>) -> Lifetimes {
    let mut lifetimes = Lifetimes::new();
    let mut ids = BTreeMap::new();
    for (Entry { id, number }, seen_ns) in sightings(history) {
        let Some(&(outcome, write)) = history.writes.get(&number).filter(|it| it.0 != Outcome::Rejected) else {
            found.push(StreamAnomaly::Invented(number));
            continue;
        };
        if *ids.entry(number).or_insert(id) != id {
            found.push(StreamAnomaly::TwoIds(number));
            continue;
        }
        let confirmed_ns = if outcome == Outcome::Unknown { NEVER } else { write.ended_ns };
        let new = Lifetime { number, write, seen_ns: confirmed_ns, removable_ns: NEVER, removed_ns: NEVER };
        let lifetime = lifetimes.entry(id).or_insert(new);
        lifetime.seen_ns = lifetime.seen_ns.min(seen_ns);
        found.extend((lifetime.number != number).then_some(StreamAnomaly::IdReused(id)));
    }
    let unseen = history.writes.iter().filter(|(number, it)| it.0 != Outcome::Rejected && !ids.contains_key(*number));
    apply_removals(&history.removals, unseen.map(|(_, (_, span))| span.begun_ns), &mut lifetimes);
    lifetimes
}

/// Each entry of each reply, with the time of the reply.
fn sightings(history: &StreamHistory) -> impl Iterator<Item = (Entry, u64)> {
    let added = history.writes.iter().filter_map(|(&number, &(outcome, span))| match outcome {
        Outcome::Added(id) => Some((Entry { id, number }, span.ended_ns)),
        Outcome::Produced(_) | Outcome::Rejected | Outcome::Unknown => None,
    });
    let read = history.reads.iter().flat_map(|read| read.entries.iter().map(|entry| (*entry, read.span.ended_ns)));
    let delivered = history.deliveries.iter().map(|delivery| (delivery.entry, delivery.span.ended_ns));
    added.chain(read).chain(delivered).chain(history.consumed.iter().map(|record| (record.entry, NEVER)))
}

/// MAXLEN takes an entry once enough others follow it. The writes that nobody saw may be anywhere in the stream.
fn apply_removals(removals: &[Removal], unseen_writes_ns: impl Iterator<Item = u64>, lifetimes: &mut Lifetimes) {
    let mut may_follow = Arrivals::default();
    let mut must_follow = Arrivals::default();
    unseen_writes_ns.for_each(|begun_ns| may_follow.add(begun_ns));
    for (&id, lifetime) in lifetimes.iter_mut().rev() {
        for &Removal { target, is_confirmed, span } in removals {
            let successors = match target {
                Target::Entry(deleted) if id == deleted => 0,
                Target::Below(first_kept) if id < first_kept => 0,
                Target::AllButLast(length) => length,
                Target::Entry(_) | Target::Below(_) => continue,
            };
            let possible_ns = may_follow.reaches(successors).max(lifetime.write.begun_ns);
            if possible_ns < span.ended_ns {
                lifetime.removable_ns = lifetime.removable_ns.min(possible_ns.max(span.begun_ns));
            }
            if is_confirmed && must_follow.reaches(successors).max(lifetime.seen_ns) < span.begun_ns {
                lifetime.removed_ns = lifetime.removed_ns.min(span.ended_ns);
            }
        }
        may_follow.add(lifetime.write.begun_ns);
        if removals.iter().all(|removal| removal.target != Target::Entry(id)) {
            must_follow.add(lifetime.seen_ns);
        }
    }
}

/// The times at which some entries arrived. A serial number keeps equal times apart.
#[derive(Default)]
struct Arrivals(BTreeSet<(u64, usize)>);

impl Arrivals {
    fn add(&mut self, time_ns: u64) {
        self.0.insert((time_ns, self.0.len()));
    }

    /// The time from which there are `count` entries.
    fn reaches(&self, count: usize) -> u64 {
        count.checked_sub(1).map_or(0, |index| self.0.iter().nth(index).map_or(NEVER, |(time_ns, _)| *time_ns))
    }
}
