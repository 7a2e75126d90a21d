//! [`check`]: compares what a consumer has read with the rows that the database has committed.

use std::collections::{BTreeMap, BTreeSet};

/// A row, or its record. Writers count the versions of a key under its lock, so their order owes nothing to the ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    pub(super) id: u64,
    pub(super) key: u32,
    pub(super) version: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Violation {
    /// A committed row has no record.
    Lost(Event),
    /// The first copy of a row comes after that of a later row of its key.
    Reordered(Event),
    /// A record has no committed row.
    RolledBack(Event),
}

/// `read` has the records of each key in the order of their partition. Returns the number of duplicates.
pub(super) fn check(committed: &BTreeSet<Event>, read: &[Event]) -> Result<usize, Violation> {
    let (mut seen, mut versions) = (BTreeSet::new(), BTreeMap::new());
    for event in read {
        if !committed.contains(event) {
            return Err(Violation::RolledBack(*event));
        }
        if seen.insert(*event) && versions.insert(event.key, event.version) >= Some(event.version) {
            return Err(Violation::Reordered(*event));
        }
    }
    match committed.difference(&seen).next() {
        Some(lost) => Err(Violation::Lost(*lost)),
        None => Ok(read.len() - seen.len()),
    }
}

#[test]
fn the_checker_allows_duplicates_and_catches_a_lost_a_reordered_and_a_rolled_back_row() {
    let [a1, b1, rolled_back, a2] =
        [(1, 7, 1), (2, 8, 1), (3, 7, 2), (4, 7, 2)].map(|(id, key, version)| Event { id, key, version });
    let committed = BTreeSet::from([a1, b1, a2]);
    assert_eq!(check(&committed, &[b1, a1, a2, a1, a2]), Ok(2));
    assert_eq!(check(&committed, &[a1, a2, a2]), Err(Violation::Lost(b1)));
    assert_eq!(check(&committed, &[a2, b1, a1, a2]), Err(Violation::Reordered(a1)));
    assert_eq!(check(&committed, &[a1, b1, rolled_back, a2]), Err(Violation::RolledBack(rolled_back)));
}
