//! Figures of a run that are reported but not judged: the amount of work, the consumers' lag, and records that were read more than once.

use std::collections::BTreeMap;

use crate::event::{Action, Key, Offset, Process};
use crate::history::{History, Operation};
use crate::index::Index;

/// Figures of one run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Measures {
    /// The number of operations that began.
    pub operations: usize,
    /// The number of acknowledged records.
    pub acknowledged: usize,
    /// The number of records that successful polls returned, including repetitions.
    pub polled: usize,
    /// The number of transactions whose commit was acknowledged.
    pub transactions: usize,
    /// The number of injected faults.
    pub faults: usize,
    /// The worst lag with its consumer and partition, in nanoseconds. The lag is the time for which a later record had been acknowledged
    /// when a poll began that did not return it.
    pub worst_lag_ns: Option<(u64, Process, Key)>,
    /// Records that one process has read more than once.
    pub repeated: Repeated,
    /// How often the run has used each feature that only some runs have.
    pub exercised: BTreeMap<&'static str, usize>,
}

/// Records that one process has read more than once. This is allowed after a rebalance or a seek.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Repeated {
    /// The number of pairs of a process and a record.
    pub records: usize,
    /// The maximum number of times that a process has read one record.
    pub most: usize,
}

impl Measures {
    /// Computes the figures of the whole history.
    pub fn of(history: &History, index: &Index<'_>) -> Self {
        let ok = || index.operations.iter().filter(|operation| operation.is_ok());
        let committed = |(id, operation): (usize, &Operation<'_>)| {
            operation.action().sends().filter(|send| index.is_committed(id, send)).count()
        };
        Self {
            operations: index.operations.len(),
            acknowledged: index.operations.iter().enumerate().map(committed).sum(),
            polled: ok().map(|operation| operation.action().polled().count()).sum(),
            transactions: ok().filter(|operation| matches!(operation.action(), Action::Txn(_))).count(),
            faults: history.fault_count(),
            worst_lag_ns: worst_lag(index),
            repeated: repeated(index),
            exercised: BTreeMap::new(),
        }
    }
}

/// For each acknowledged offset of each key, the earliest acknowledgement at or after that offset. One look-up thus tells since when there
/// has been something to read from an offset on.
fn waiting_since(index: &Index<'_>) -> BTreeMap<Key, BTreeMap<Offset, u64>> {
    let mut acknowledged: BTreeMap<Key, BTreeMap<Offset, u64>> = BTreeMap::new();
    for operation in index.operations.iter().filter(|operation| operation.is_ok()) {
        for send in operation.action().sends() {
            if let Some(offset) = send.offset {
                acknowledged.entry(send.key).or_default().insert(offset, operation.event().time_ns);
            }
        }
    }
    for places in acknowledged.values_mut() {
        let mut earliest = u64::MAX;
        for time_ns in places.values_mut().rev() {
            earliest = earliest.min(*time_ns);
            *time_ns = earliest;
        }
    }
    acknowledged
}

fn worst_lag(index: &Index<'_>) -> Option<(u64, Process, Key)> {
    let waiting = waiting_since(index);
    let mut standing: BTreeMap<Process, BTreeMap<Key, Offset>> = BTreeMap::new();
    let mut worst = None;
    for operation in index.operations.iter().filter(|operation| operation.is_ok()) {
        let process = operation.process();
        let places = standing.entry(process).or_default();
        match operation.action() {
            Action::Assign { keys, seek_to_start } => places.retain(|key, _| !seek_to_start && keys.contains(key)),
            Action::Subscribe { keys } => places.retain(|key, _| keys.contains(key)),
            Action::Poll(_) | Action::Txn(_) => {
                places.extend(operation.action().polled().map(|record| (record.key, record.offset)));
                for (&key, place) in places.iter() {
                    let next = waiting.get(&key).and_then(|waiting| waiting.range(Offset(place.0 + 1)..).next());
                    let lag_ns = next.map_or(0, |(_, since)| operation.invocation().time_ns.saturating_sub(*since));
                    worst = worst.max((lag_ns > 0).then_some((lag_ns, process, key)));
                }
            }
            Action::Send(_) | Action::Request { .. } | Action::Crash | Action::Fault(_) | Action::Heal { .. } => {}
        }
    }
    worst
}

fn repeated(index: &Index<'_>) -> Repeated {
    let mut times: BTreeMap<(Process, Key, Offset), usize> = BTreeMap::new();
    for operation in index.operations.iter().filter(|operation| operation.is_ok()) {
        for record in operation.action().polled() {
            *times.entry((operation.process(), record.key, record.offset)).or_default() += 1;
        }
    }
    let repeated = times.values().copied().filter(|&times| times > 1);
    Repeated { records: repeated.clone().count(), most: repeated.max().unwrap_or_default() }
}
