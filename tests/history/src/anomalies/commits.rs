//! Offsets that are committed in transactions: a stable OffsetFetch returns the offset of the newest transaction that has committed.
//!
//! The values of one [`OffsetKey`] ascend in the order in which its transactions commit, so "newer" means "higher" here.

use std::collections::{BTreeMap, BTreeSet};

use super::{Anomaly, OffsetStep};
use crate::event::{FetchedOffset, OffsetKey, Outcome, Value};
use crate::history::Operation;
use crate::index::Index;

/// Finds phantom-offset, aborted-offset, nonmonotonic-offset and missing-offset. Each is reported once, however often it was fetched.
pub(super) fn find(index: &Index<'_>) -> Vec<Anomaly> {
    let fetches = index.operations.iter().filter(|operation| operation.is_ok());
    let fetches = fetches.flat_map(|reader| reader.action().fetched_offsets().map(move |fetched| (reader, *fetched)));
    let fetches: Vec<_> = fetches.collect();
    let mut first_fetched: BTreeMap<(OffsetKey, Value), u64> = BTreeMap::new();
    for (reader, fetched) in &fetches {
        if let Some(value) = fetched.value {
            let first = first_fetched.entry((fetched.key, value)).or_insert(u64::MAX);
            *first = reader.event().index.min(*first);
        }
    }
    let mut search = Search { index, first_fetched, reported: BTreeSet::new(), found: Vec::new() };
    for (reader, fetched) in fetches {
        search.check_writer(reader, fetched);
        search.check_newer(reader, fetched);
    }
    search.found
}

struct Search<'i, 'h> {
    index: &'i Index<'h>,
    /// The end of the first fetch that returned each offset.
    first_fetched: BTreeMap<(OffsetKey, Value), u64>,
    /// What was fetched, and the newer value that it should have been, if any.
    reported: BTreeSet<(FetchedOffset, Option<Value>)>,
    found: Vec<Anomaly>,
}

impl Search<'_, '_> {
    fn check_writer(&mut self, reader: &Operation<'_>, fetched: FetchedOffset) {
        let FetchedOffset { key, value: Some(value) } = fetched else { return };
        let reader = reader.event().index;
        let anomaly = match self.index.offset_writer(key, value) {
            None => Anomaly::PhantomOffset { key, value, reader },
            Some(writer) if writer.outcome() == Outcome::Fail => {
                Anomaly::AbortedOffset { key, value, writer: writer.event().index, reader }
            }
            Some(_) => return,
        };
        if self.reported.insert((fetched, None)) {
            self.found.push(anomaly);
        }
    }

    /// Looks for newer offsets that were known to be committed when the fetch began.
    fn check_newer(&mut self, reader: &Operation<'_>, fetched: FetchedOffset) {
        let (key, begun) = (fetched.key, reader.invocation().index);
        let from = fetched.value.map_or(Value(0), |value| Value(value.0.saturating_add(1)));
        for (&(_, newer), &id) in self.index.offset_writers.range((key, from)..=(key, Value(u64::MAX))) {
            let writer = self.index.operations[id].event().index;
            let step = OffsetStep { key, fetched: fetched.value, newer, writer, reader: reader.event().index };
            let anomaly = if self.first_fetched.get(&(key, newer)).is_some_and(|first| *first < begun) {
                Anomaly::NonmonotonicOffset(step)
            } else if self.index.committed_since(id).is_some_and(|since| since < begun) {
                Anomaly::MissingOffset(step)
            } else {
                continue;
            };
            if self.reported.insert((fetched, Some(newer))) {
                self.found.push(anomaly);
            }
        }
    }
}
