//! Priorities, deferrals, progress, and the suspicion of a crash.

use ottla_base::RetryOverride;

use super::*;

/// A leader whose records have these priorities.
fn with_priorities(policy: Policy, priorities: &[u8]) -> Leader {
    let mut leader = Leader::new(policy, 0);
    leader.log.extend(priorities.iter().map(|priority| (*priority > 0).then_some(Mark::Priority(*priority))));
    leader
}

fn next(leader: &mut Leader) -> Option<i64> {
    leader.fetch("a", 1).first().map(|(offset, _)| *offset)
}

fn acknowledge_noted(leader: &mut Leader, kind: AckKind, note: AckNote) {
    let (acknowledgement, now) =
        (Acknowledgement { offsets: Offset(0)..Offset(1), kind, note: Some(note.into()) }, leader.now);
    leader.queue().acknowledge("a", &[acknowledgement], now).unwrap();
    leader.write();
}

#[test]
fn lower_numbers_go_first_and_the_others_take_no_memory() {
    let mut leader = with_priorities(POLICY, &[9, 2, 0, 9, 2]);
    assert_eq!([next(&mut leader), next(&mut leader)], [Some(2), Some(1)]);
    assert_eq!((leader.queue().tracked_jobs(), leader.queue().count_prioritized()), (2, 3));
    assert_eq!((leader.queue().start_offset(), leader.job(3).state), (Offset(0), JobState::Waiting));

    leader.fail_over();
    leader.log.extend([Some(Mark::Priority(1)), None]);
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| next(&mut leader))), [6, 5, 4, 0, 3]);
    assert_eq!(leader.queue().lanes().count(), 0);
}

#[test]
fn a_priority_outlasts_a_delay_a_backoff_and_a_failover() {
    let mut leader = with_priorities(Policy { backoff: Duration::from_millis(10), ..POLICY }, &[]);
    leader.append_delayed(10);
    leader.pass(10);

    // A fetch finds the priority when it reads the record.
    let (ahead, now) = (leader.look_ahead(leader.end(), usize::MAX), leader.now);
    let (ticket, _) = leader.reserve(1, &ahead);
    assert!(leader.queue().outrank(ticket, Offset(0), RetryOverride { priority: 5, ..RetryOverride::default() }, now));
    leader.write();
    leader.fail_over();

    leader.log.extend([Some(Mark::Priority(9)), Some(Mark::Priority(1)), None]);
    assert_eq!([(); 3].map(|()| next(&mut leader)), [Some(3), Some(2), Some(0)]);

    leader.acknowledge("a", 0..1, AckKind::Release).unwrap();
    leader.pass(10);
    leader.log.push(None);
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| next(&mut leader))), [4, 0, 1]);
}

#[test]
fn order_by_key_outranks_priorities() {
    let mut leader = with_priorities(Policy { orders_by_key: true, ..POLICY }, &[9, 0]);
    assert_eq!([next(&mut leader), next(&mut leader)], [Some(0), Some(1)]);
}

#[test]
fn a_job_in_a_lane_is_cancelled_or_purged_and_not_reopened() {
    let mut leader = with_priorities(POLICY, &[3, 3, 3, 0, 3]);
    assert_eq!(next(&mut leader), Some(3));
    assert_eq!([leader.cancel(0), leader.cancel(4)], [JobState::Cancelled, JobState::Cancelled]);
    leader.queue().reopen(Offset(2), Some(Mark::Priority(3)));
    assert_eq!(leader.fetch("a", 2), [(1, 1)]);

    let end = leader.end();
    leader.queue().purge(end);
    assert_eq!((next(&mut leader), leader.queue().start_offset()), (None, end));
}

#[test]
fn a_deferral_uses_no_attempt() {
    let mut leader = Leader::new(Policy { delivery_count_limit: 1, ..POLICY }, 1);
    leader.fetch("a", 1);
    acknowledge_noted(
        &mut leader,
        AckKind::Release,
        AckNote { delay_ms: Some(500), is_deferral: true, ..AckNote::default() },
    );
    let totals = leader.queue().totals();
    assert_eq!((totals.delivered, totals.deferred, totals.released), (1, 1, 0));
    leader.fail_over();
    assert!(matches!(leader.job(0).state, JobState::Delayed { .. }) && leader.fetch("a", 1).is_empty());

    leader.pass(500);
    assert_eq!(leader.fetch("a", 1), [(0, 1)]);
}

#[test]
fn progress_is_a_change_that_outlasts_a_failover() {
    let mut leader = Leader::new(Policy { is_strict: true, ..POLICY }, 1);
    leader.fetch("a", 1);
    let now = leader.now;
    let (_, before) = leader.queue().changes(None, 10, now);
    acknowledge_noted(&mut leader, AckKind::Renew, AckNote { text: Some("40".to_owned()), ..AckNote::default() });
    leader.fail_over();

    let (jobs, after) = leader.queue().changes(Some(before), 10, now);
    assert_eq!(Vec::from_iter(jobs.iter().map(|job| job.progress.as_deref())), [Some("40")]);
    assert_eq!(leader.queue().changes(Some(after), 10, now), (Vec::new(), after));
}

#[test]
fn only_a_delivery_without_an_acknowledgement_counts_as_abandoned() {
    let mut leader = Leader::new(POLICY, 1);
    let is_suspect = |leader: &mut Leader| {
        leader.write();
        leader.fail_over();
        leader.fetch("a", 1);
        leader.queue().held_by("a").unwrap()[0].was_abandoned
    };
    assert!(!is_suspect(&mut leader));
    leader.pass(30_000);
    assert!(is_suspect(&mut leader));
    leader.acknowledge("a", 0..1, AckKind::Release).unwrap();
    assert!(!is_suspect(&mut leader));
}
