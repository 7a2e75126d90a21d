//! Each test changes a correct history in one way.

use super::StreamAnomaly::*;
use super::*;

const A: Entry = Entry { id: EntryId(7, 0), number: 10 };
const B: Entry = Entry { id: EntryId(8, 1), number: 11 };

/// The removals that take A and leave B.
const ONLY_A: [Target; 3] = [Target::Entry(A.id), Target::Below(B.id), Target::AllButLast(1)];

fn at(ns: u64) -> Span {
    Span { begun_ns: ns, ended_ns: ns + 1 }
}

/// A is added at 0 and B produced at 10. Both are delivered at 20. A is acknowledged at 30. B is listed as pending at 40,
/// claimed at 50 and acknowledged at 60. Both are read at 100.
fn correct() -> StreamHistory {
    let delivery = |entry, is_new, ns| Delivery { entry, is_new, span: at(ns) };
    let ack = |entry: Entry, ns| Ack { id: entry.id, was_pending: Some(true), span: at(ns) };
    StreamHistory {
        writes: [(10, (Outcome::Added(A.id), at(0))), (11, (Outcome::Produced(1), at(10)))].into(),
        reads: vec![Read { after: EntryId::default(), entries: vec![A, B], reaches_end: true, span: at(100) }],
        consumed: vec![Record { offset: 0, entry: A }, Record { offset: 1, entry: B }],
        removals: Vec::new(),
        deliveries: vec![delivery(A, true, 20), delivery(B, true, 20), delivery(B, false, 50)],
        acks: vec![ack(A, 30), ack(B, 60)],
        pending_lists: vec![([B.id].into(), at(40))],
        is_drained: true,
    }
}

impl StreamHistory {
    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn with_write(mut self, number: u64, outcome: Outcome, ns: u64) -> Self {
        self.writes.insert(number, (outcome, at(ns)));
        self
    }

    fn with_removal(self, target: Target, ns: u64) -> Self {
        self.with(|it| it.removals.push(Removal { target, is_confirmed: true, span: at(ns) }))
    }

    fn with_unanswered_removal(self, target: Target, begun_ns: u64) -> Self {
        let span = Span { begun_ns, ended_ns: NEVER };
        self.with(|it| it.removals.push(Removal { target, is_confirmed: false, span }))
    }

    fn reading(self, entries: &[Entry]) -> Self {
        self.with(|it| it.reads[0].entries = entries.to_vec())
    }

    #[track_caller]
    fn shows(self, expected: &[StreamAnomaly]) {
        assert_eq!(check(&self), expected);
    }
}

#[test]
fn lost_replies_are_no_anomalies() {
    correct().shows(&[]);
    correct().with_write(10, Outcome::Unknown, 0).with_write(12, Outcome::Unknown, 0).shows(&[]);
    let retry = Ack { id: A.id, was_pending: Some(false), span: at(70) };
    correct().with(|it| it.acks[0].was_pending = None).with(|it| it.acks.push(retry)).shows(&[]);
}

#[test]
fn lost_moved_and_invented_writes_are_found() {
    let lost = EntryId(9, 2);
    correct().with_write(12, Outcome::Added(lost), 15).shows(&[Missing(lost), NotConsumed(lost), NeverDelivered(lost)]);
    correct().with_write(12, Outcome::Added(A.id), 15).shows(&[IdReused(A.id)]);
    correct().with_write(11, Outcome::Produced(0), 10).shows(&[WrongOffset(11)]);
    correct().with_write(10, Outcome::Rejected, 0).shows(&[Invented(10)]);
    correct().with(|it| it.consumed[0].entry.id.0 = 6).shows(&[TwoIds(10)]);
    correct().with(|it| it.deliveries[0].entry.number = 12).shows(&[Invented(12)]);
}

#[test]
fn ids_that_do_not_increase_are_found() {
    correct().with_write(10, Outcome::Added(A.id), 15).shows(&[Reordered(A.id)]);
    correct().reading(&[A, B, B]).shows(&[Reordered(B.id)]);
    correct().with(|it| it.reads[0].after = A.id).shows(&[Reordered(A.id)]);
    correct().with(|it| it.consumed.reverse()).shows(&[Reordered(A.id)]);
    let pipeline =
        StreamHistory::default().with_write(1, Outcome::Added(B.id), 0).with_write(2, Outcome::Added(A.id), 0);
    pipeline.shows(&[Reordered(A.id)]);
}

#[test]
fn a_read_may_lack_only_entries_beyond_its_count_or_its_time() {
    correct().reading(&[A]).with(|it| it.reads[0].reaches_end = false).shows(&[]);
    correct().reading(&[A]).with(|it| it.reads[0].span = at(10)).shows(&[]);
    correct().reading(&[B]).with(|it| it.reads[0].reaches_end = false).shows(&[Missing(A.id)]);
    correct().reading(&[A]).with_write(11, Outcome::Unknown, 10).shows(&[Missing(B.id)]);
}

#[test]
fn a_confirmed_removal_takes_exactly_its_entries() {
    for target in ONLY_A {
        correct().with_removal(target, 90).reading(&[B]).shows(&[]);
        correct().with_removal(target, 90).shows(&[BackAfterRemoval(A.id)]);
        correct().with_removal(target, 15).reading(&[B]).shows(&[BackAfterRemoval(A.id)]);
        correct().with_removal(target, 90).reading(&[]).shows(&[Missing(B.id)]);
        correct().with_removal(target, 110).reading(&[B]).shows(&[Missing(A.id)]);
    }
}

#[test]
fn a_removal_without_a_reply_may_take_effect_late_or_never() {
    for target in ONLY_A {
        correct().with_unanswered_removal(target, 5).shows(&[]);
        correct().with_unanswered_removal(target, 5).reading(&[B]).shows(&[]);
    }
}

#[test]
fn maxlen_counts_the_entries_that_the_stream_may_have_had() {
    let trimmed_at = |ns| correct().with_removal(Target::AllButLast(1), ns);
    trimmed_at(5).reading(&[B]).shows(&[Missing(A.id)]);
    trimmed_at(5).with_write(12, Outcome::Unknown, 2).reading(&[B]).shows(&[]);
    trimmed_at(90).with_removal(Target::Entry(B.id), 80).reading(&[A]).shows(&[]);
}

#[test]
fn entries_that_come_back_to_the_group_are_found() {
    correct().with(|it| it.deliveries[2].is_new = true).shows(&[DeliveredAsNewTwice(B.id)]);
    correct().with(|it| it.deliveries[2].span = at(70)).shows(&[BackAfterAck(B.id)]);
    correct().with(|it| it.pending_lists[0].0.extend([A.id])).shows(&[BackAfterAck(A.id)]);
    correct().with(|it| it.acks.push(it.acks[0])).shows(&[BackAfterAck(A.id)]);
}

#[test]
fn the_group_may_lose_only_removed_entries() {
    let losses = [
        (correct().with(|it| it.pending_lists[0].0.clear()), PendingLost(B.id)),
        (correct().with(|it| it.acks[1].was_pending = Some(false)), PendingLost(B.id)),
        (correct().with(|it| it.acks.truncate(1)), PendingLost(B.id)),
        (correct().with(|it| it.acks.truncate(1)).with(|it| it.deliveries.truncate(1)), NeverDelivered(B.id)),
    ];
    for (history, anomaly) in losses {
        history.clone().shows(&[anomaly]);
        history.with_unanswered_removal(Target::Entry(B.id), 15).shows(&[]);
    }
}
