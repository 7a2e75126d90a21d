//! Transactions that hang. A transaction with a record below a high watermark had begun when that was seen. While no fault is at work it
//! must end within its timeout, and the last stable offset must then have passed that high watermark.

use std::collections::{BTreeMap, BTreeSet};

use super::Anomaly;
use crate::event::{Action, Ends, Event, Key, Offset};
use crate::history::{History, Operation};
use crate::index::Index;

/// Finds hanging-transaction, between each end of the faults and the next fault.
pub(super) fn find(history: &History, index: &Index<'_>) -> Vec<Anomaly> {
    let mut found = Vec::new();
    let turns: Vec<&Event> = history.events().iter().filter(|event| !event.action.is_operation()).collect();
    for (number, turn) in turns.iter().enumerate() {
        let Action::Heal { open_ns_max } = turn.action else { continue };
        let until = turns.get(number + 1).map_or(u64::MAX, |next| next.index);
        let is_calm = |poll: &&Operation<'_>| turn.index < poll.invocation().index && poll.event().index < until;
        found.extend(find_among(index.operations.iter().filter(is_calm), open_ns_max));
    }
    found
}

fn find_among<'i, 'h: 'i>(polls: impl Iterator<Item = &'i Operation<'h>>, open_ns_max: u64) -> Vec<Anomaly> {
    let mut found = Vec::new();
    // Each new high watermark of a key, with the time at which it was seen.
    let mut seen: BTreeMap<Key, Vec<(Offset, u64)>> = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for poll in polls {
        for &Ends { key, last_stable_offset, high_watermark } in poll.action().ends() {
            let seen = seen.entry(key).or_default();
            let first_above = seen.get(seen.partition_point(|(earlier, _)| *earlier <= last_stable_offset));
            let held_ns = first_above.map_or(0, |(_, since_ns)| poll.invocation().time_ns.saturating_sub(*since_ns));
            if held_ns > open_ns_max && reported.insert((key, last_stable_offset)) {
                found.push(Anomaly::Hanging { key, last_stable_offset, held_ns, reader: poll.event().index });
            }
            if seen.last().is_none_or(|(highest, _)| high_watermark > *highest) {
                seen.push((high_watermark, poll.event().time_ns));
            }
        }
    }
    found
}
