//! Drains, which finish the jobs that have not begun.

use super::*;

/// Job 0 is active and 1 retrying. 2 waits, 3 is delayed, 4 is due, 5 has a priority, and 6 and 7 are promoted and cancelled.
fn with_every_state(has_looked: bool) -> Leader {
    let mut leader = Leader::new(Policy { backoff: Duration::from_secs(5), ..POLICY }, 2);
    leader.fetch("a", 2);
    leader.acknowledge("a", 1..2, AckKind::Release).unwrap();

    leader.log.push(None);
    leader.append_delayed(6000);
    leader.append_delayed(100);
    leader.log.push(Some(Mark::Priority(3)));
    leader.append_delayed(7000);
    leader.append_delayed(8000);

    if has_looked {
        let (end, now) = (leader.end(), leader.now);
        let ahead = leader.look_ahead(end, 100);
        let (ticket, _) = leader.reserve(100, &ahead);
        leader.queue().revoke(ticket, Offset::ZERO..end, now);
    }
    leader.promote(6).unwrap();
    leader.cancel(7);
    leader.pass(200);
    leader
}

/// The jobs that run after a drain, a failover and one more job.
fn left_after_drain(has_looked: bool, with_delayed: bool) -> Vec<i64> {
    let mut leader = with_every_state(has_looked);
    let (end, now) = (leader.end(), leader.now);
    leader.queue().drain(end, with_delayed, now);
    leader.write();
    assert_eq!(leader.fetch("b", 10), []);

    leader.fail_over();
    leader.acknowledge("a", 0..1, AckKind::Accept).unwrap();
    leader.log.push(None);
    leader.pass(10_000);

    let left = leader.fetch("b", 10).into_iter().map(|(offset, _)| offset).collect::<Vec<_>>();
    assert_eq!(leader.queue().tracked_jobs(), left.len() as u64);
    left
}

#[test]
fn a_drain_keeps_the_active_the_retrying_and_the_delayed_jobs() {
    assert_eq!([false, true].map(|has_looked| left_after_drain(has_looked, false)), [[1, 3, 8], [1, 3, 8]]);
}

#[test]
fn a_drain_with_the_delayed_jobs_keeps_only_the_active_ones() {
    assert_eq!([false, true].map(|has_looked| left_after_drain(has_looked, true)), [[8], [8]]);
}
