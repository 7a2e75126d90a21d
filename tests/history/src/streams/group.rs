//! The anomalies of the group: `>` delivers each entry once, and it is pending from then until its XACK.

use std::collections::{BTreeMap, BTreeSet};

use super::StreamAnomaly::{self, BackAfterAck, DeliveredAsNewTwice, NeverDelivered, PendingLost};
use super::lifetimes::Lifetimes;
use super::{Ack, Delivery, EntryId, NEVER, StreamHistory};

/// The time in which a delivered entry is pending.
struct Pending {
    delivered_ns: u64,
    /// The beginning of its first XACK that may have found it, or of its removal, after which a claim drops it.
    may_end_ns: u64,
    /// The first reply to an XACK.
    ended_ns: u64,
}

pub(super) fn find(history: &StreamHistory, lifetimes: &Lifetimes, found: &mut Vec<StreamAnomaly>) {
    let pending = gather(history, lifetimes);
    let mut new = BTreeSet::new();
    for Delivery { entry, is_new, span } in &history.deliveries {
        found.extend((*is_new && !new.insert(entry.id)).then_some(DeliveredAsNewTwice(entry.id)));
        found.extend((pending[&entry.id].ended_ns < span.begun_ns).then_some(BackAfterAck(entry.id)));
    }
    let mut acknowledged = BTreeSet::new();
    for &Ack { id, was_pending, span } in &history.acks {
        found.extend(match was_pending {
            Some(true) => {
                (!acknowledged.insert(id) || pending[&id].ended_ns < span.begun_ns).then_some(BackAfterAck(id))
            }
            Some(false) => (span.ended_ns < pending[&id].may_end_ns).then_some(PendingLost(id)),
            None => None,
        });
    }
    for (listed, span) in &history.pending_lists {
        found.extend(pending.iter().filter_map(|(id, it)| match listed.contains(id) {
            true => (it.ended_ns < span.begun_ns).then_some(BackAfterAck(*id)),
            false => (it.delivered_ns < span.begun_ns && span.ended_ns < it.may_end_ns).then_some(PendingLost(*id)),
        }));
    }
    if history.is_drained {
        found.extend(lifetimes.iter().filter_map(|(id, lifetime)| match pending.get(id) {
            Some(pending) => (pending.may_end_ns == NEVER).then_some(PendingLost(*id)),
            None => (lifetime.removable_ns == NEVER).then_some(NeverDelivered(*id)),
        }));
    }
}

fn gather(history: &StreamHistory, lifetimes: &Lifetimes) -> BTreeMap<EntryId, Pending> {
    let mut all = BTreeMap::new();
    for Delivery { entry, span, .. } in &history.deliveries {
        let may_end_ns = lifetimes.get(&entry.id).map_or(NEVER, |lifetime| lifetime.removable_ns);
        let pending = all.entry(entry.id).or_insert(Pending { delivered_ns: NEVER, may_end_ns, ended_ns: NEVER });
        pending.delivered_ns = pending.delivered_ns.min(span.ended_ns);
    }
    for Ack { id, was_pending, span } in &history.acks {
        let pending = all.get_mut(id).expect("a worker acknowledges only what it was given");
        if *was_pending != Some(false) {
            pending.may_end_ns = pending.may_end_ns.min(span.begun_ns);
        }
        if was_pending.is_some() {
            pending.ended_ns = pending.ended_ns.min(span.ended_ns);
        }
    }
    all
}
