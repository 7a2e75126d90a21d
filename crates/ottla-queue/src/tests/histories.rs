//! Random histories of one queue, with priorities, failovers, a lagging index and a clock that jumps.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

#[derive(Clone, Debug)]
enum Step {
    Append {
        delay_ms: Option<i64>,
        priority: Option<u8>,
        key: Option<KeyHash>,
    },
    Cancel {
        choice: usize,
    },
    Promote {
        choice: usize,
    },
    Fetch {
        member: usize,
        count: u64,
        index_lag: i64,
        entries_max: usize,
    },
    /// A reservation that is never written or delivered.
    Abandon {
        count: u64,
    },
    Acknowledge {
        choice: usize,
        kind: AckKind,
    },
    Close {
        member: usize,
    },
    Pass {
        millis: u64,
    },
    Jump {
        millis: i64,
    },
    FailOver,
}

const MEMBERS: [&str; 2] = ["a", "b"];

fn step() -> impl Strategy<Value = Step> {
    let kind = prop::sample::select(&[AckKind::Accept, AckKind::Release, AckKind::Reject, AckKind::Renew][..]);
    prop_oneof![
        6 => (prop::option::of(-5000..20_000i64), prop::option::of(1..4u8), prop::option::of(0..3u64))
            .prop_map(|(delay_ms, priority, key)| Step::Append { delay_ms, priority, key }),
        1 => any::<usize>().prop_map(|choice| Step::Cancel { choice }),
        1 => any::<usize>().prop_map(|choice| Step::Promote { choice }),
        5 => (0..2usize, 1..6u64, 0..3i64, 1..4usize)
            .prop_map(|(member, count, index_lag, entries_max)| Step::Fetch { member, count, index_lag, entries_max }),
        1 => (1..6u64).prop_map(|count| Step::Abandon { count }),
        5 => (any::<usize>(), kind).prop_map(|(choice, kind)| Step::Acknowledge { choice, kind }),
        1 => (0..2usize).prop_map(|member| Step::Close { member }),
        3 => (0..20_000u64).prop_map(|millis| Step::Pass { millis }),
        1 => (-15_000..15_000i64).prop_map(|millis| Step::Jump { millis }),
        1 => Just(Step::FailOver),
    ]
}

/// The observations of the members.
#[derive(Default)]
struct Seen {
    /// The last holder and the delivery count of each record.
    deliveries: BTreeMap<i64, (usize, u16)>,
    finished: BTreeSet<i64>,
    cancelled: BTreeSet<i64>,
    promoted: BTreeSet<i64>,
    /// A record that is ready stays so when the clock goes back.
    has_clock_gone_back: bool,
}

impl Seen {
    fn on_fetched(&mut self, leader: &mut Leader, member: usize, records: &[(i64, u16)]) {
        for &(offset, count) in records {
            assert!(!self.finished.contains(&offset), "{offset} comes after its acknowledgement");
            let before = self.deliveries.insert(offset, (member, count)).map_or(0, |(_, count)| count);
            assert_eq!(count, before + 1, "the delivery count of {offset}");
            assert!(count <= leader.policy.delivery_count_limit);
            let is_early = matches!(leader.log[offset as usize], Some(Mark::Due(at)) if at > leader.now.wall);
            let may_be_early = count > 1 || self.has_clock_gone_back || self.promoted.contains(&offset);
            assert!(!is_early || may_be_early, "{offset} comes early");
            if leader.policy.orders_by_key {
                self.assert_in_order(leader, offset, count);
            }
        }
    }

    /// No other job of the key has begun and is unfinished, and none that is earlier and undelayed is passed.
    fn assert_in_order(&self, leader: &mut Leader, offset: i64, count: u16) {
        let Some(key) = leader.keys.get(&Offset(offset)).copied() else { return };
        let others = Vec::from_iter(leader.keys.iter().filter(|it| *it.1 == key).map(|(other, _)| other.0));
        for other in others.into_iter().filter(|other| *other != offset && !self.finished.contains(other)) {
            assert!(!self.deliveries.contains_key(&other), "{offset} comes while {other} is unfinished");
            let is_delayed = matches!(leader.log[other as usize], Some(Mark::Due(_)));
            assert!(count > 1 || other > offset || is_delayed, "{offset} passes {other}");
        }
    }
}

fn run(steps: Vec<Step>, orders_by_key: bool) {
    let policy = Policy {
        backoff: Duration::from_secs(1),
        delivery_count_limit: 3,
        locks_max: 8,
        open_max: 12,
        orders_by_key,
        is_strict: true,
        ..POLICY
    };
    // The records straddle the end of a page.
    let (mut leader, mut seen) = (Leader::new(policy, 250), Seen::default());
    leader.queues.reset(GROUP, leader.end(), policy, leader.now);
    leader.write();
    for step in steps {
        match step {
            Step::Append { delay_ms, priority, key } => {
                leader.keys.extend(key.map(|key| (Offset(leader.log.len() as i64), key)));
                let due = delay_ms.map(|millis| Mark::Due(Timestamp(leader.now.wall.0 + millis)));
                leader.log.push(due.or(priority.map(Mark::Priority)));
            }
            Step::Cancel { .. } | Step::Promote { .. } if leader.log.len() == 250 => (),
            Step::Cancel { choice } => {
                let offset = (250 + choice % (leader.log.len() - 250)) as i64;
                if leader.queue().tracked_jobs() < policy.open_max && leader.cancel(offset) == JobState::Cancelled {
                    seen.cancelled.insert(offset);
                    seen.finished.insert(offset);
                }
            }
            Step::Promote { choice } => {
                let offset = (250 + choice % (leader.log.len() - 250)) as i64;
                if leader.promote(offset) == Ok(JobState::Waiting) {
                    seen.promoted.insert(offset);
                }
            }
            Step::Fetch { member, count, index_lag, entries_max } => {
                let ahead = leader.look_ahead(leader.end() + -index_lag, entries_max);
                let records = leader.fetch_with(MEMBERS[member], count, &ahead);
                seen.on_fetched(&mut leader, member, &records);
            }
            Step::Abandon { count } => {
                let ahead = leader.look_ahead(leader.end(), usize::MAX);
                let ((ticket, reserved), now) = (leader.reserve(count, &ahead), leader.now);
                reserved.into_iter().for_each(|offsets| leader.queue().revoke(ticket, offsets, now));
            }
            Step::Acknowledge { choice, kind } => {
                let open: Vec<_> =
                    seen.deliveries.iter().filter(|(offset, _)| !seen.finished.contains(offset)).collect();
                let Some(&(&offset, &(member, _))) = open.get(choice % open.len().max(1)) else { continue };
                let result = leader.acknowledge(MEMBERS[member], offset..offset + 1, kind);
                if result.is_ok() && matches!(kind, AckKind::Accept | AckKind::Reject) {
                    seen.finished.insert(offset);
                }
            }
            Step::Close { member } => leader.queue().release_all(MEMBERS[member]),
            Step::Pass { millis } => leader.pass(millis),
            Step::Jump { millis } => {
                leader.now.wall.0 += millis;
                seen.has_clock_gone_back |= millis < 0;
            }
            Step::FailOver => leader.fail_over(),
        }
        let counts = leader.queue().counts();
        assert!(counts.locked <= policy.locks_max && counts.total() <= policy.open_max, "{counts:?}");
    }
    drain(&mut leader, &mut seen);
    assert_eq!(seen.finished, (250..leader.end().0).collect());
    assert_eq!((leader.queue().tracked_jobs(), leader.queue().lanes().count()), (0, 0));
    leader.write();
    leader.fail_over();
    for offset in 250..leader.end().0 {
        let JobStatus { state, attempts, .. } = leader.job(offset);
        assert!(matches!(state, JobState::Completed | JobState::Dead | JobState::Cancelled), "{offset}: {state:?}");
        assert_eq!(state == JobState::Cancelled, seen.cancelled.contains(&offset));
        assert_eq!(attempts, Some(seen.deliveries.get(&offset).map_or(0, |(_, count)| *count)), "{offset}");
    }
}

/// Finishes every record, with a member that fetches only when the queue says that it may have something.
fn drain(leader: &mut Leader, seen: &mut Seen) {
    leader.pass(1_000_000);
    leader.pass(1_000_000);
    loop {
        for dlq_pending in leader.queue().dlq_pending() {
            assert!(seen.deliveries.contains_key(&dlq_pending.offset.0));
            seen.finished.insert(dlq_pending.offset.0);
        }
        let next_letter =
            leader.queue().dead_jobs(&(Offset::ZERO..Offset::MAX)).next_back().map_or(0, |job| job.letter.0 + 1);
        leader.write_letters(next_letter);
        let (end, now) = (leader.end(), leader.now);
        if !leader.queue().may_deliver(end, now) {
            return;
        }
        let records = leader.fetch(MEMBERS[0], 4);
        seen.on_fetched(leader, 0, &records);
        for (offset, _) in records {
            leader.acknowledge(MEMBERS[0], offset..offset + 1, AckKind::Accept).unwrap();
            seen.finished.insert(offset);
        }
    }
}

proptest! {
    #[test]
    fn each_record_is_taken_in_once_and_finished_in_the_end(steps in prop::collection::vec(step(), 0..150)) {
        run(steps, false);
    }

    #[test]
    fn the_records_of_a_key_come_one_at_a_time_and_in_order(steps in prop::collection::vec(step(), 0..150)) {
        run(steps, true);
    }
}
