use super::*;
use crate::AckKind::{Accept, Reject, Release, Renew};
use crate::{Cause, DlqPending, RateLimit, Suspicion};

const STRICT: Policy = Policy { is_strict: true, obeys_headers: false, ..POLICY };

fn with_backoff(seconds: u64) -> Policy {
    Policy { backoff: Duration::from_secs(seconds), ..POLICY }
}

#[test]
fn a_held_record_blocks_no_other_and_takes_one_page() {
    let mut leader = Leader::new(Policy { obeys_headers: false, ..POLICY }, 20_001);
    assert_eq!(leader.fetch("slow", 1), [(0, 1)]);
    for first in (1..20_001).step_by(500) {
        assert_eq!(leader.fetch("fast", 500).len(), 500);
        leader.acknowledge("fast", first..first + 500, Accept).unwrap();
    }
    assert_eq!((leader.queue().start_offset(), leader.queue().counts().total()), (Offset(0), 1));
    assert_eq!(leader.stored.len(), 2);
}

#[test]
fn the_limits_on_locks_and_open_records_are_exact() {
    let mut leader = Leader::new(Policy { locks_max: 3, open_max: 4, ..with_backoff(1) }, 10);
    assert_eq!(leader.fetch("a", 10).len(), 3);
    assert_eq!(leader.fetch("b", 10), []);
    leader.acknowledge("a", 0..3, Release).unwrap();
    assert_eq!(leader.fetch("b", 10), [(3, 1)]);
    let (end, now) = (leader.end(), leader.now);
    assert!(!leader.queue().may_deliver(end, now));
}

#[test]
fn a_rejected_acknowledgement_changes_nothing() {
    let mut leader = Leader::new(POLICY, 10);
    leader.fetch("a", 2);
    leader.fetch("b", 2);
    assert_eq!(leader.acknowledge("a", 0..3, Accept), Err(AckError::NotHeld(Offset(2))));
    assert_eq!(leader.acknowledge("b", 2..5, Accept), Err(AckError::NeverAcquired));
    assert_eq!(leader.queue().counts().locked, 4);
    leader.acknowledge("a", 0..2, Accept).unwrap();
    // As in Kafka, offsets below the start offset are ignored.
    leader.acknowledge("b", 0..4, Accept).unwrap();
    assert_eq!(leader.queue().totals().accepted, 4);
}

#[test]
fn the_backoff_doubles_and_the_last_failure_is_a_dead_letter() {
    let mut leader = Leader::new(Policy { delivery_count_limit: 3, ..with_backoff(2) }, 1);
    for (count, backoff_ms) in [(1, 2000), (2, 4000)] {
        assert_eq!(leader.fetch("a", 1), [(0, count)]);
        leader.acknowledge("a", 0..1, Release).unwrap();
        leader.fail_over();
        leader.pass(backoff_ms - 1);
        assert_eq!(leader.fetch("a", 1), []);
        leader.pass(1);
    }
    assert_eq!(leader.fetch("a", 1), [(0, 3)]);
    leader.pass(30_000);
    leader.write();
    leader.fail_over();
    let dlq_pending = DlqPending { offset: Offset(0), delivery_count: 3, cause: Cause::Exhausted };
    assert_eq!(leader.queue().dlq_pending().collect::<Vec<_>>(), [dlq_pending]);
    leader.write_letters(0);
    leader.queue().reopen(Offset(0), None);
    assert_eq!(leader.fetch("a", 1), [(0, 1)]);
}

#[test]
fn a_jitter_spreads_the_retries_of_a_batch() {
    let mut leader = Leader::new(Policy { jitter: 0.5, ..with_backoff(10) }, 100);
    leader.fetch("a", 100);
    leader.acknowledge("a", 0..100, Release).unwrap();
    let ready_after = [4999, 2501, 2500].map(|millis| {
        leader.pass(millis);
        leader.queue().counts().ready
    });
    assert!(matches!(ready_after, [0, 40..=60, 100]), "{ready_after:?}");
}

#[test]
fn a_lock_and_its_renewal_survive_a_failover() {
    let mut leader = Leader::new(POLICY, 2);
    leader.fetch("a", 2);
    leader.pass(20_000);
    leader.acknowledge("a", 1..2, Renew).unwrap();
    leader.fail_over();
    leader.pass(9999);
    assert_eq!(leader.fetch("b", 2), []);
    leader.pass(1);
    assert_eq!(leader.fetch("b", 2), [(0, 2)]);
    leader.acknowledge("a", 1..2, Reject).unwrap();
}

#[test]
fn a_clock_that_is_behind_does_not_lengthen_a_loaded_lock() {
    let mut leader = Leader::new(POLICY, 1);
    leader.fetch("a", 1);
    leader.now.wall.0 -= 900_000;
    leader.fail_over();
    leader.pass(30_000);
    assert_eq!(leader.fetch("b", 1), [(0, 2)]);
}

#[test]
fn a_closed_session_releases_without_backoff() {
    let mut leader = Leader::new(with_backoff(60), 2);
    leader.fetch("a", 1);
    leader.fetch("b", 1);
    leader.queue().release_all("a");
    assert_eq!(leader.fetch("c", 2), [(0, 2)]);
}

#[test]
fn a_revoked_grant_costs_no_attempt() {
    let mut leader = Leader::new(POLICY, 1);
    let ahead = leader.look_ahead(leader.end(), 1);
    let ((ticket, reserved), now) = (leader.reserve(1, &ahead), leader.now);
    leader.queue().grant(ticket, reserved[0].clone(), &"a".into());
    leader.queue().revoke(ticket, reserved[0].clone(), now);
    assert_eq!(leader.queue().deliver(ticket, reserved[0].clone(), now), []);
    assert_eq!(leader.fetch("b", 1), [(0, 1)]);
}

#[test]
fn failing_records_come_in_shrinking_portions_and_last_alone() {
    let mut leader = Leader::new(POLICY, 8);
    let portions = [(); 5].map(|()| {
        let count = leader.fetch("a", 100).len() as i64;
        leader.acknowledge("a", 0..count, Release).unwrap();
        count
    });
    assert_eq!(portions, [8, 8, 8, 4, 1]);
}

#[test]
fn a_strict_queue_confirms_no_acknowledgement_of_a_finished_record() {
    let mut leader = Leader::new(STRICT, 2);
    leader.fetch("a", 2);
    leader.acknowledge("a", 0..1, Reject).unwrap();
    leader.write_letters(0);
    for kind in [Accept, Release, Reject, Renew] {
        assert_eq!(leader.acknowledge("a", 0..2, kind), Err(AckError::NotHeld(Offset(0))));
    }
    leader.queue().purge(Offset(2));
    assert_eq!(leader.acknowledge("a", 1..2, Renew), Err(AckError::NotHeld(Offset(1))));
}

#[test]
fn the_last_of_two_attempts_comes_alone_only_after_a_crash_or_a_timeout() {
    let second_fetch = |end_first: fn(&mut Leader)| {
        let mut leader = Leader::new(Policy { delivery_count_limit: 2, ..STRICT }, 5);
        leader.fetch("a", 3);
        end_first(&mut leader);
        (leader.queue().suspicion(Offset(0)), leader.fetch("b", 5).len())
    };
    let alone = (Some(Suspicion::Abandoned(Offset(0))), 1);
    assert_eq!(second_fetch(|leader| leader.queue().release_all("a")), alone);
    assert_eq!(second_fetch(|leader| leader.pass(30_000)), alone);
    assert_eq!(second_fetch(|leader| leader.acknowledge("a", 0..3, Release).unwrap()), (None, 5));
}

#[test]
fn a_last_attempt_of_a_strict_queue_does_not_join_the_records_of_other_partitions() {
    for is_strict in [false, true] {
        let mut leader = Leader::new(Policy { delivery_count_limit: 3, is_strict, ..STRICT }, 1);
        for _ in 0..2 {
            leader.fetch("a", 1);
            leader.acknowledge("a", 0..1, Release).unwrap();
        }
        let want = Want { count: 1, end: leader.end(), has_others: true, index: None };
        let now = leader.now;
        assert_eq!(leader.queue().reserve(Ticket(9), want, now).is_empty(), is_strict);
        assert_eq!(leader.queue().suspicion(Offset(0)), is_strict.then_some(Suspicion::Failing));
    }
}

#[test]
fn the_rate_limit_begins_empty_and_saves_up_a_quarter_of_a_second() {
    let limit = RateLimit { count: 20, window_ms: 1000, partition: 0, partition_count: 1 };
    let mut leader = Leader::new(Policy { rate_max: Some(limit), ..POLICY }, 100);
    assert_eq!(leader.fetch("a", 100), []);
    let now = leader.now;
    assert_eq!(leader.queue().next_delivery_at(now), Some(now.monotonic + Duration::from_millis(50)));
    leader.pass(125);
    assert_eq!(leader.fetch("a", 100).len(), 2);
    leader.pass(10_000);
    assert_eq!(leader.fetch("a", 100).len(), 5);
}

#[test]
fn delayed_records_take_no_room_and_come_when_due() {
    let mut leader = Leader::new(POLICY, 0);
    leader.append_delayed(2000);
    leader.append_delayed(1000);
    leader.log.extend([Some(Mark::Duplicate), Some(Mark::OnlyFor(1)), None]);
    leader.log.push(Some(Mark::OnlyFor(Mark::group_hash(GROUP.as_bytes()))));
    assert_eq!(leader.fetch("a", 10), [(4, 1), (5, 1)]);
    assert_eq!(leader.queue().totals().duplicates, 1);
    let now = leader.now;
    assert_eq!(leader.queue().counts().total(), 2);
    assert_eq!(leader.queue().next_delivery_at(now), Some(now.monotonic + Duration::from_secs(1)));
    leader.fail_over();
    leader.pass(1000);
    assert_eq!(leader.fetch("a", 10), [(1, 1)]);
}

#[test]
fn reopening_a_delayed_record_does_not_deliver_it_twice() {
    let mut leader = Leader::new(POLICY, 0);
    leader.append_delayed(1000);
    assert_eq!(leader.fetch("a", 1), []);
    let due = Timestamp(leader.now.wall.0 + 1000);
    leader.queue().reopen(Offset(0), Some(Mark::Due(due)));
    assert_eq!(leader.fetch("a", 1), []);
    leader.pass(1000);
    assert_eq!(leader.fetch("a", 1), [(0, 1)]);
}

#[test]
fn the_time_cursor_passes_the_records_below_its_floor_in_large_steps() {
    let mut leader = Leader::new(POLICY, 0);
    (0..10_000).for_each(|_| leader.append_delayed(-1));
    leader.queues.reset(GROUP, leader.end(), POLICY, leader.now);
    leader.append_delayed(0);
    let fetches = [(); 3].map(|()| {
        let (_, keys) = leader.queue().lookahead_sizes(1);
        let ahead = leader.look_ahead(leader.end(), keys);
        leader.fetch_with("a", 1, &ahead)
    });
    assert_eq!(fetches, [vec![], vec![], vec![(10_000, 1)]]);
}

#[test]
fn an_early_record_follows_the_wall_clock_when_that_is_set_right() {
    let mut leader = Leader::new(POLICY, 0);
    leader.append_delayed(0);
    leader.fetch("a", 1);
    leader.append_delayed(-1);
    leader.now.wall.0 -= 600_000;
    assert_eq!(leader.fetch("a", 1), []);
    leader.fail_over();
    leader.now.wall.0 += 600_000;
    leader.pass(1000);
    assert_eq!(leader.fetch("a", 1), [(1, 1)]);
}

#[test]
fn switching_headers_on_and_off_neither_repeats_nor_loses_a_record() {
    let mut leader = Leader::new(Policy { obeys_headers: false, ..POLICY }, 0);
    leader.append_delayed(1000);
    assert_eq!(leader.fetch("a", 10), [(0, 1)]);
    leader.acknowledge("a", 0..1, Accept).unwrap();
    leader.queue().set_policy(POLICY);
    leader.append_delayed(1000);
    assert_eq!(leader.fetch("a", 10), []);
    leader.fail_over();
    leader.pass(1000);
    assert_eq!(leader.fetch("a", 10), [(1, 1)]);
}

#[test]
fn offsets_that_an_unclean_election_has_cut_are_delivered_anew() {
    let mut leader = Leader::new(POLICY, 6);
    leader.fetch("a", 6);
    leader.acknowledge("a", 0..4, Accept).unwrap();
    leader.log.truncate(3);
    leader.fail_over();
    leader.log.resize(5, None);
    assert_eq!(leader.fetch("b", 10), [(3, 1), (4, 1)]);
}

#[test]
fn the_log_start_drops_and_counts_what_nobody_holds() {
    let mut leader = Leader::new(POLICY, 10);
    leader.fetch("a", 3);
    leader.acknowledge("a", 1..3, Release).unwrap();
    assert_eq!(leader.queue().on_log_start(Offset(5)), 4);
    leader.acknowledge("a", 0..1, Accept).unwrap();
    assert_eq!(leader.fetch("a", 1), [(5, 1)]);
}

#[test]
fn a_purge_ends_delayed_records_and_a_deletion_leaves_no_entry() {
    let mut leader = Leader::new(POLICY, 600);
    leader.append_delayed(1000);
    leader.fetch("a", 1000);
    leader.acknowledge("a", 0..1, Reject).unwrap();
    let end = leader.end();
    leader.queue().purge(end);
    leader.pass(60_000);
    assert_eq!((leader.fetch("a", 10), leader.queue().counts().dlq_pending), (vec![], 1));
    leader.queues.delete(GROUP);
    leader.write();
    assert_eq!(leader.stored, BTreeMap::new());
}

/// Data of released versions must stay readable.
#[test]
fn the_stored_bytes_do_not_change() {
    let mut leader = Leader::new(Policy { obeys_headers: false, ..POLICY }, 2);
    leader.fetch("a", 2);
    leader.acknowledge("a", 1..2, Reject).unwrap();
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let stored: Vec<_> = leader.stored.iter().map(|(key, value)| format!("{} {}", hex(key), hex(value))).collect();
    let head = "00776f726b657273 1002188080808080808080800120808080808080808080015801";
    let page = "010000000000000000776f726b657273 0a0d1001180120012a016130b0ea010a08080110021801200310c0843d";
    assert_eq!(stored, [head, page]);
}

#[test]
fn waiting_fetches_share_the_records_and_the_locks_evenly() {
    let mut leader = Leader::new(Policy { obeys_headers: false, locks_max: 60, ..POLICY }, 1000);
    let now = leader.now;
    let shares = [(10, 5), (10, 3), (1, 4), (1000, 4)]
        .map(|(end, fetches)| leader.queue().fair_share(Offset(end), fetches, now));
    assert_eq!(shares, [2, 4, 1, 15]);
}
