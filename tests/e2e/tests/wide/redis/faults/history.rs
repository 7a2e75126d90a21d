//! [`History`]: what the clients of one stream with one group saw, and its checker.

use std::collections::{BTreeMap, BTreeSet};

use testkit::StreamId;

/// The time from before a request was sent until after its reply came, on one monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    pub(super) begun_ns: u64,
    pub(super) ended_ns: u64,
}

/// An entry. No two writes have the same number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) id: StreamId,
    pub(super) number: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// XADD has replied with this ID.
    Added(StreamId),
    /// Kafka's producer has reported this offset.
    Produced(u64),
    Rejected,
    Unknown,
}

/// A record as Kafka's consumer saw it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    pub(super) offset: u64,
    pub(super) number: u64,
    /// The time from which its ID follows; `None` if a header has the ID.
    pub(super) timestamp: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Delivery {
    pub(super) entry: Entry,
    /// True for XREADGROUP with `>`, false for a claim.
    pub(super) is_new: bool,
    pub(super) span: Span,
}

/// An XACK of one entry.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ack {
    pub(super) id: StreamId,
    /// The reply, if one came.
    pub(super) was_pending: Option<bool>,
    pub(super) span: Span,
}

#[derive(Debug, Default, Clone)]
pub(super) struct History {
    /// By the entry's number.
    pub(super) writes: BTreeMap<u64, (Outcome, Span)>,
    /// The entries that XREAD has returned while it followed the stream from leader to leader.
    pub(super) followed: Vec<Entry>,
    /// The same for Kafka's consumer.
    pub(super) consumed: Vec<Record>,
    pub(super) deliveries: Vec<Delivery>,
    pub(super) acks: Vec<Ack>,
    /// Complete replies of XPENDING.
    pub(super) pending_lists: Vec<(BTreeSet<StreamId>, Span)>,
    /// The stream at the end, when all readers have read all of it and nothing is pending.
    pub(super) stream: Vec<Entry>,
}

/// A broken promise. A number is that of an entry.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Anomaly {
    IdDoesNotRise(StreamId),
    /// The stream has an entry twice, or one whose write was rejected or never made.
    Invented(u64),
    /// An acknowledged write is missing, or has another ID or offset than its writer was given.
    WriteLost(u64),
    /// An entry stands before one that was acknowledged before its own write began.
    Reordered(u64),
    /// XREAD has returned something else at this offset.
    FollowerDiffers(u64),
    /// Kafka's consumer has seen something else at this offset, or the ID does not stand for it.
    ConsumerDiffers(u64),
    DeliveryDiffers(StreamId),
    DeliveredAsNewTwice(StreamId),
    /// An entry was delivered or pending after its XACK had a reply.
    BackAfterAck(StreamId),
    /// An entry was not pending between its delivery and its XACK.
    PendingLost(StreamId),
    NeverDelivered(StreamId),
}

/// The first moments in the life of an entry in the group; `u64::MAX` for those that never came.
struct Life {
    delivered_ns: u64,
    ack_begun_ns: u64,
    ack_replied_ns: u64,
}

impl History {
    pub(super) fn check(&self) -> Vec<Anomaly> {
        let mut found = Vec::new();
        self.check_writes(&mut found);
        self.check_readers(&mut found);
        let lives = self.lives();
        self.check_deliveries(&lives, &mut found);
        self.check_acks(&mut found);
        self.check_pending_lists(&lives, &mut found);
        found
    }

    fn check_writes(&self, found: &mut Vec<Anomaly>) {
        let falling = self.stream.windows(2).filter(|pair| pair[0].id >= pair[1].id);
        found.extend(falling.map(|pair| Anomaly::IdDoesNotRise(pair[1].id)));
        let (mut places, mut later_ended_ns) = (BTreeMap::new(), u64::MAX);
        for (offset, entry) in self.stream.iter().enumerate().rev() {
            let is_repeated = places.insert(entry.number, (offset as u64, entry.id)).is_some();
            match self.writes.get(&entry.number) {
                Some((outcome, span)) if !is_repeated && *outcome != Outcome::Rejected => {
                    found.extend((span.begun_ns > later_ended_ns).then_some(Anomaly::Reordered(entry.number)));
                    if *outcome != Outcome::Unknown {
                        later_ended_ns = later_ended_ns.min(span.ended_ns);
                    }
                }
                _ => found.push(Anomaly::Invented(entry.number)),
            }
        }
        for (number, (outcome, _)) in &self.writes {
            let is_kept = match *outcome {
                Outcome::Added(id) => places.get(number).is_some_and(|place| place.1 == id),
                Outcome::Produced(offset) => places.get(number).is_some_and(|place| place.0 == offset),
                Outcome::Rejected | Outcome::Unknown => true,
            };
            found.extend((!is_kept).then_some(Anomaly::WriteLost(*number)));
        }
    }

    fn check_readers(&self, found: &mut Vec<Anomaly>) {
        let mut offsets = 0..self.stream.len().max(self.followed.len());
        let differing = offsets.find(|at| self.stream.get(*at) != self.followed.get(*at));
        found.extend(differing.map(|at| Anomaly::FollowerDiffers(at as u64)));
        let is_same = |at: usize| {
            self.stream.get(at).zip(self.consumed.get(at)).is_some_and(|(entry, record)| {
                let has_its_id = record.timestamp.is_none_or(|ms| entry.id == StreamId(ms, record.offset));
                has_its_id && (record.offset, record.number) == (at as u64, entry.number)
            })
        };
        let differing = (0..self.stream.len().max(self.consumed.len())).find(|at| !is_same(*at));
        found.extend(differing.map(|at| Anomaly::ConsumerDiffers(at as u64)));
    }

    fn lives(&self) -> BTreeMap<StreamId, Life> {
        let mut lives = BTreeMap::new();
        for Delivery { entry, span, .. } in &self.deliveries {
            let unborn = Life { delivered_ns: u64::MAX, ack_begun_ns: u64::MAX, ack_replied_ns: u64::MAX };
            let life = lives.entry(entry.id).or_insert(unborn);
            life.delivered_ns = life.delivered_ns.min(span.ended_ns);
        }
        for ack in &self.acks {
            let life = lives.get_mut(&ack.id).expect("a worker acknowledges what it was given");
            life.ack_begun_ns = life.ack_begun_ns.min(ack.span.begun_ns);
            if ack.was_pending.is_some() {
                life.ack_replied_ns = life.ack_replied_ns.min(ack.span.ended_ns);
            }
        }
        lives
    }

    fn check_deliveries(&self, lives: &BTreeMap<StreamId, Life>, found: &mut Vec<Anomaly>) {
        let numbers: BTreeMap<StreamId, u64> = self.stream.iter().map(|entry| (entry.id, entry.number)).collect();
        let mut new = BTreeSet::new();
        for Delivery { entry: Entry { id, number }, is_new, span } in &self.deliveries {
            found.extend((numbers.get(id) != Some(number)).then_some(Anomaly::DeliveryDiffers(*id)));
            found.extend((*is_new && !new.insert(id)).then_some(Anomaly::DeliveredAsNewTwice(*id)));
            found.extend((lives[id].ack_replied_ns < span.begun_ns).then_some(Anomaly::BackAfterAck(*id)));
        }
        for id in numbers.into_keys() {
            match lives.get(&id) {
                None => found.push(Anomaly::NeverDelivered(id)),
                Some(life) if life.ack_begun_ns == u64::MAX => found.push(Anomaly::PendingLost(id)),
                Some(_) => {}
            }
        }
    }

    /// Exactly one XACK of an entry finds it pending. That may be one without a reply.
    fn check_acks(&self, found: &mut Vec<Anomaly>) {
        let mut acks: Vec<&Ack> = self.acks.iter().collect();
        acks.sort_by_key(|ack| ack.id);
        for acks in acks.chunk_by(|a, b| a.id == b.id) {
            let count = |reply| acks.iter().filter(|ack| ack.was_pending == reply).count();
            found.extend((count(Some(true)) > 1).then_some(Anomaly::BackAfterAck(acks[0].id)));
            found.extend((count(Some(false)) == acks.len()).then_some(Anomaly::PendingLost(acks[0].id)));
        }
    }

    fn check_pending_lists(&self, lives: &BTreeMap<StreamId, Life>, found: &mut Vec<Anomaly>) {
        for (listed, span) in &self.pending_lists {
            let is_back = |id: &&StreamId| lives.get(id).is_some_and(|life| life.ack_replied_ns < span.begun_ns);
            found.extend(listed.iter().filter(is_back).map(|id| Anomaly::BackAfterAck(*id)));
            let held =
                lives.iter().filter(|(_, it)| it.delivered_ns < span.begun_ns && span.ended_ns < it.ack_begun_ns);
            found.extend(held.filter(|(id, _)| !listed.contains(id)).map(|(id, _)| Anomaly::PendingLost(*id)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Anomaly::*;
    use super::*;

    const A: Entry = Entry { id: StreamId(7, 0), number: 10 };
    const B: Entry = Entry { id: StreamId(8, 1), number: 11 };

    fn at(ns: u64) -> Span {
        Span { begun_ns: ns, ended_ns: ns + 1 }
    }

    /// A is added and B produced. Both are delivered at 20. A is acknowledged at 30, and B is claimed at 50 and acknowledged at 60.
    fn sound() -> History {
        let record = |entry: Entry| Record { offset: entry.id.1, number: entry.number, timestamp: Some(entry.id.0) };
        let delivery = |entry, is_new, ns| Delivery { entry, is_new, span: at(ns) };
        let ack = |entry: Entry, ns| Ack { id: entry.id, was_pending: Some(true), span: at(ns) };
        History {
            writes: BTreeMap::from([
                (10, (Outcome::Added(A.id), at(0))),
                (11, (Outcome::Produced(1), at(10))),
                (12, (Outcome::Unknown, at(10))),
            ]),
            followed: vec![A, B],
            consumed: vec![record(A), record(B)],
            deliveries: vec![delivery(A, true, 20), delivery(B, true, 20), delivery(B, false, 50)],
            acks: vec![ack(A, 30), ack(B, 60)],
            pending_lists: vec![(BTreeSet::from([B.id]), at(40))],
            stream: vec![A, B],
        }
    }

    #[track_caller]
    fn check(plant: impl FnOnce(&mut History), expected: &[Anomaly]) {
        let mut history = sound();
        plant(&mut history);
        assert_eq!(history.check(), expected);
    }

    fn write(history: &mut History, number: u64, outcome: Outcome, ns: u64) {
        history.writes.insert(number, (outcome, at(ns)));
    }

    #[test]
    fn lost_replies_are_no_anomalies() {
        check(|_| {}, &[]);
        check(|it| write(it, 10, Outcome::Unknown, 0), &[]);
        let repeat = |it: &mut History| {
            it.acks[0].was_pending = None;
            it.acks.push(Ack { id: A.id, was_pending: Some(false), span: at(70) });
        };
        check(repeat, &[]);
    }

    #[test]
    fn lost_moved_and_invented_writes_are_found() {
        check(|it| write(it, 12, Outcome::Added(StreamId(9, 2)), 10), &[WriteLost(12)]);
        check(|it| write(it, 10, Outcome::Added(StreamId(6, 0)), 0), &[WriteLost(10)]);
        check(|it| write(it, 11, Outcome::Produced(0), 10), &[WriteLost(11)]);
        check(|it| write(it, 10, Outcome::Rejected, 0), &[Invented(10)]);
        check(|it| write(it, 10, Outcome::Added(A.id), 15), &[Reordered(10)]);
        check(|it| it.stream.push(B), &[IdDoesNotRise(B.id), Invented(11), FollowerDiffers(2), ConsumerDiffers(2)]);
    }

    #[test]
    fn ids_that_differ_between_readers_are_found() {
        check(|it| it.followed[1].id.0 += 1, &[FollowerDiffers(1)]);
        check(|it| it.followed.truncate(1), &[FollowerDiffers(1)]);
        check(|it| it.consumed[0].timestamp = Some(6), &[ConsumerDiffers(0)]);
        check(|it| it.consumed[1].number = 12, &[ConsumerDiffers(1)]);
        check(|it| it.deliveries[0].entry.number = 12, &[DeliveryDiffers(A.id)]);
    }

    #[test]
    fn entries_that_come_back_are_found() {
        check(|it| it.deliveries[2].is_new = true, &[DeliveredAsNewTwice(B.id)]);
        check(|it| it.deliveries[2].span = at(70), &[BackAfterAck(B.id)]);
        check(|it| it.pending_lists[0].0.extend([A.id]), &[BackAfterAck(A.id)]);
        check(|it| it.acks.push(it.acks[0]), &[BackAfterAck(A.id)]);
    }

    #[test]
    fn entries_that_a_group_loses_are_found() {
        check(|it| it.pending_lists[0].0.clear(), &[PendingLost(B.id)]);
        check(|it| it.acks[1].was_pending = Some(false), &[PendingLost(B.id)]);
        check(|it| it.acks.truncate(1), &[PendingLost(B.id)]);
        let skip = |it: &mut History| {
            it.deliveries.remove(0);
            it.acks.remove(0);
        };
        check(skip, &[NeverDelivered(A.id)]);
    }
}
