//! The known flaw of the older transaction protocol (KAFKA-17754), and the anomalies that it explains.
//!
//! Before KIP-890 the transactions of a producer share one epoch, and a request does not say to which of them it belongs. A request that is
//! delayed, or arrives twice, may therefore *stray* into a later transaction, and no broker can tell.
//!
//! | request that strays | effect | what it explains |
//! |---|---|---|
//! | EndTxn that commits | commits what the later transaction has written so far | that one is seen, wholly or in part, without a commit |
//! | | | or, if it commits later, its records are seen before its offsets |
//! | EndTxn that aborts | aborts the same | records or offsets of that one are missing |
//! | TxnOffsetCommit | its offset is committed with the later transaction | a fetch returns this very offset |
//!
//! Nothing else is excused. A late Produce in particular is harmless: its sequence number gives it away, or else its epoch, because clients
//! take a new one whenever they give up a batch.

use std::collections::{BTreeMap, BTreeSet};

use crate::anomalies::{Anomaly, OffsetStep};
use crate::event::{Action, Outcome, Process, RequestKind};
use crate::history::Operation;
use crate::index::Index;

/// The transactions that stray requests have affected, each by its last event.
#[derive(Debug)]
pub struct Strays<'i, 'h> {
    index: &'i Index<'h>,
    /// Transactions that a stray EndTxn may have committed, and whose producers were not told of a commit.
    committed: BTreeSet<u64>,
    /// Transactions of which a stray EndTxn may have committed a part, before their producers committed the rest.
    hastened: BTreeSet<u64>,
    /// Transactions that a stray EndTxn may have aborted.
    aborted: BTreeSet<u64>,
    /// Transactions whose offsets may have strayed into a later one.
    offsets: BTreeSet<u64>,
}

impl<'i, 'h> Strays<'i, 'h> {
    /// Finds the requests that were not refused, and that were under way during a later transaction of their producer.
    pub fn find(index: &'i Index<'h>) -> Self {
        let mut transactions: BTreeMap<Process, Vec<&Operation<'_>>> = BTreeMap::new();
        for operation in index.operations.iter().filter(|operation| matches!(operation.action(), Action::Txn(_))) {
            transactions.entry(operation.process()).or_default().push(operation);
        }
        let (committed, hastened, aborted, offsets) = Default::default();
        let mut strays = Self { index, committed, hastened, aborted, offsets };
        for request in index.operations.iter().filter(|operation| operation.outcome() != Outcome::Fail) {
            let Action::Request { producer, transaction, kind } = *request.action() else { continue };
            let all = transactions.get(&producer).map_or(&[][..], Vec::as_slice);
            let from_own = &all[all.partition_point(|it| it.invocation().index < transaction)..];
            let Some((own, later)) = from_own.split_first() else { continue };
            for met in met_by(request, later) {
                match kind {
                    RequestKind::Commit if met.is_ok() => strays.hastened.insert(met.event().index),
                    RequestKind::Commit => strays.committed.insert(met.event().index),
                    RequestKind::Abort => strays.aborted.insert(met.event().index),
                    RequestKind::Offsets => strays.offsets.insert(own.event().index),
                };
            }
        }
        strays
    }

    /// True if a stray request explains `anomaly`.
    pub fn explain(&self, anomaly: &Anomaly) -> bool {
        let is_split = |writer| self.aborted.contains(writer) || self.committed.contains(writer);
        match anomaly {
            Anomaly::AbortedRead { writer, .. } => self.committed.contains(writer),
            Anomaly::LostWrite { writer, .. } | Anomaly::Unseen { writer, .. } => self.aborted.contains(writer),
            Anomaly::Torn { writer, .. } => is_split(writer),
            Anomaly::AbortedOffset { writer, .. } => self.committed.contains(writer) || self.offsets.contains(writer),
            Anomaly::MissingOffset(step) => {
                is_split(&step.writer) || self.has_fetched_stray(step) || self.has_fetched_early(step)
            }
            Anomaly::NonmonotonicOffset(step) => self.has_fetched_stray(step),
            _ => false,
        }
    }

    /// True if the fetch began between a stray commit and the producer's own.
    fn has_fetched_early(&self, step: &OffsetStep) -> bool {
        let is_early = |it: &Operation<'_>| it.event().index == step.reader && it.invocation().index < step.writer;
        self.hastened.contains(&step.writer) && self.index.operations.iter().any(is_early)
    }

    fn has_fetched_stray(&self, step: &OffsetStep) -> bool {
        let writer = step.fetched.and_then(|value| self.index.offset_writer(step.key, value));
        writer.is_some_and(|writer| self.offsets.contains(&writer.event().index))
    }
}

/// Those of a producer's consecutive `transactions` that may have been open while `request` was under way. One that was abandoned stays
/// open, so each counts until the next begins.
fn met_by<'t, 'h>(
    request: &Operation<'_>,
    transactions: &'t [&'t Operation<'h>],
) -> impl Iterator<Item = &'t Operation<'h>> + use<'t, 'h> {
    let sent = request.invocation().index;
    let answered = if request.is_ok() { request.event().index } else { u64::MAX };
    let first = transactions.partition_point(|it| it.invocation().index < sent).saturating_sub(1);
    transactions[first..].iter().copied().take_while(move |it| it.invocation().index < answered)
}
