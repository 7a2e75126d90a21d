//! Single jobs: reasons, results, cancellations, promotions and their own retry settings.

use ottla_base::RetryOverride;
use ottla_protocol::job::REASON_FORGOTTEN;

use super::*;
use crate::AckKind::{Accept, Reject, Release, Renew};
use crate::Corrections;

const QUEUE: Policy = Policy { is_strict: true, ..POLICY };

fn summary(job: JobStatus) -> (JobState, Option<u16>, Option<String>) {
    (job.state, job.attempts, job.reason.or(job.result))
}

#[test]
fn reasons_results_and_attempts_survive_a_failover() {
    let mut leader = Leader::new(QUEUE, 3);
    leader.fetch("a", 3);
    leader.acknowledge_with(0, Accept, None, None);
    assert_eq!(leader.stored.len(), 2, "an ordinary job has no entry");
    leader.acknowledge_with(1, Release, Some("timeout"), None);
    leader.acknowledge_with(2, Release, Some("bad address"), None);
    leader.fetch("a", 3);
    leader.acknowledge_with(1, Accept, Some("sent"), None);
    leader.acknowledge_with(2, Reject, None, None);
    leader.fail_over();
    assert_eq!(leader.queue().reason(Offset(2)), Some("bad address"));
    leader.write_letters(0);
    assert_eq!(summary(leader.job(0)), (JobState::Completed, Some(1), None));
    assert_eq!(summary(leader.job(1)), (JobState::Completed, Some(2), Some("sent".into())));
    assert_eq!(summary(leader.job(2)), (JobState::Dead, Some(2), Some("bad address".into())));
    leader.queue().reopen(Offset(2), None);
    assert_eq!(summary(leader.job(2)), (JobState::Waiting, Some(0), None));
}

#[test]
fn a_full_history_forgets_finished_jobs_before_reasons_and_claims_nothing_about_them() {
    let mut leader = Leader::new(Policy { history_bytes_max: 2000, ..QUEUE }, 20);
    leader.fetch("a", 20);
    leader.acknowledge_with(0, Reject, Some("kept"), None);
    (1..20).for_each(|offset| leader.acknowledge_with(offset, Accept, Some("result"), None));
    assert_eq!(summary(leader.job(0)), (JobState::Dying, Some(1), Some("kept".into())));
    assert_eq!(summary(leader.job(1)), (JobState::Finished, None, None));
    assert_eq!(leader.job(19).result.as_deref(), Some("result"));
    assert_eq!(leader.stored.len(), 6);
    leader.queues.delete(GROUP);
    leader.write();
    assert!(leader.stored.is_empty());
}

#[test]
fn a_full_history_forgets_reasons_before_the_progress_of_open_jobs() {
    let reason = "e".repeat(500);
    let mut leader = Leader::new(Policy { history_bytes_max: 2000, ..QUEUE }, 20);
    leader.fetch("a", 20);
    leader.acknowledge_with(0, Renew, Some("step 1"), None);
    (0..8).for_each(|offset| leader.acknowledge_with(offset, Release, Some(&reason), None));
    assert_eq!([1, 7].map(|offset| leader.job(offset).reason), [Some(REASON_FORGOTTEN.into()), Some(reason.clone())]);

    (8..20).for_each(|offset| leader.acknowledge_with(offset, Release, Some(&reason), None));
    leader.fail_over();
    assert_eq!((leader.job(0).progress.as_deref(), leader.job(1).reason), (Some("step 1"), None));
}

#[test]
fn jobs_that_always_come_back_starve_no_others() {
    let mut ordered = Leader::new(Policy { orders_by_key: true, delivery_count_limit: 1000, ..QUEUE }, 6);
    ordered.keys.extend((0..6).map(|offset| (Offset(offset), offset as u64)));
    for mut leader in [Leader::new(Policy { delivery_count_limit: 1000, ..QUEUE }, 6), ordered] {
        let mut accepted = Vec::new();
        for _ in 0..40 {
            for (offset, _) in leader.fetch("a", 2) {
                leader.acknowledge_with(offset, if offset < 2 { Release } else { Accept }, None, None);
                accepted.extend((offset >= 2).then_some(offset));
            }
        }
        assert_eq!(accepted, [2, 3, 4, 5]);
    }
}

#[test]
fn no_history_is_stored_for_a_plain_group() {
    let mut leader = Leader::new(POLICY, 1);
    leader.fetch("a", 1);
    leader.acknowledge_with(0, Release, None, None);
    assert!(leader.stored.keys().all(|key| key[0] <= 1));
    leader.fetch("a", 1);
    leader.acknowledge_with(0, Accept, None, None);
    assert_eq!((leader.job(0).state, leader.stored.len()), (JobState::Finished, 1));
}

#[test]
fn a_cancelled_job_is_not_delivered_wherever_it_was() {
    let mut leader = Leader::new(Policy { backoff: Duration::from_secs(5), ..QUEUE }, 2);
    leader.append_delayed(1000);
    leader.fetch("a", 3);
    leader.acknowledge_with(1, Release, None, None);
    leader.log.push(None);
    leader.append_delayed(1000);
    assert!(matches!(leader.cancel(0), JobState::Active { .. }));
    (1..5).for_each(|offset| assert_eq!(leader.cancel(offset), JobState::Cancelled));
    let now = leader.now.wall;
    assert_eq!(leader.queue().corrections(now), Corrections { waiting: -1, prioritized: 0, delayed: -2 });
    leader.fail_over();
    leader.pass(10_000);
    (1..5).for_each(|offset| leader.queue().reopen(Offset(offset), None));
    assert_eq!((leader.fetch("a", 10), leader.queue().tracked_jobs()), (vec![], 1));
}

#[test]
fn a_cancellation_takes_a_job_from_the_fetch_that_has_reserved_it() {
    let mut leader = Leader::new(QUEUE, 1);
    let ahead = leader.look_ahead(leader.end(), usize::MAX);
    let ((ticket, reserved), now) = (leader.reserve(1, &ahead), leader.now);
    assert_eq!(leader.cancel(0), JobState::Cancelled);
    leader.queue().grant(ticket, reserved[0].clone(), &"a".into());
    assert_eq!(leader.queue().deliver(ticket, reserved[0].clone(), now), []);
}

#[test]
fn a_cancellation_in_a_later_epoch_than_the_cursors_survives_the_next_load() {
    let mut leader = Leader::new(POLICY, 0);
    leader.write();
    leader.fail_over();
    leader.log.push(None);
    leader.cancel(0);
    let entries = leader.stored.iter().map(|(key, value)| (&key[..], &value[..]));
    let end_of_epoch = |epoch: LeaderEpoch| Offset(epoch.0.into());
    leader.queues = PartitionQueues::load(entries, LeaderEpoch(2), |_| QUEUE, end_of_epoch, leader.now).unwrap();
    assert_eq!(leader.fetch("a", 1), []);
}

#[test]
fn a_promoted_job_comes_now_and_not_again_when_it_is_due() {
    let mut leader = Leader::new(QUEUE, 0);
    leader.append_delayed(60_000);
    leader.fetch("a", 1);
    leader.append_delayed(60_000);
    assert_eq!([leader.promote(0), leader.promote(1)], [Ok(JobState::Waiting), Ok(JobState::Waiting)]);
    leader.fail_over();
    assert_eq!(leader.fetch("a", 5), [(0, 1), (1, 1)]);
    leader.acknowledge_with(0, Accept, None, None);
    leader.acknowledge_with(1, Reject, None, None);
    let due = Timestamp(leader.now.wall.0 + 60_000);
    leader.queue().reopen(Offset(1), Some(Mark::Due(due)));
    assert_eq!(leader.fetch("a", 5), [(1, 1)]);
    leader.acknowledge_with(1, Accept, None, None);
    leader.pass(60_000);
    assert_eq!((leader.fetch("a", 5), leader.queue().tracked_jobs()), (vec![], 0));
}

#[test]
fn a_job_has_its_own_attempts_and_backoff_and_a_release_its_own_delay() {
    let mut leader = Leader::new(Policy { delivery_count_limit: 1, ..QUEUE }, 1);
    let ahead = leader.look_ahead(leader.end(), usize::MAX);
    let ((ticket, reserved), now) = (leader.reserve(1, &ahead), leader.now);
    let retry = RetryOverride { attempts: Some(4), backoff_ms: Some(700), is_fixed: true, priority: 0 };
    leader.queue().override_retry(ticket, Offset(0), retry);
    leader.queue().grant(ticket, reserved[0].clone(), &"a".into());
    leader.queue().deliver(ticket, reserved[0].clone(), now);
    for (count, delay_ms, pause_ms) in [(2, None, 700), (3, Some(9000), 9000), (4, None, 700)] {
        leader.acknowledge_with(0, Release, None, delay_ms);
        leader.fail_over();
        leader.pass(pause_ms - 1);
        assert_eq!(leader.fetch("a", 1), []);
        leader.pass(1);
        assert_eq!(leader.fetch("a", 1), [(0, count)]);
    }
    leader.pass(30_000);
    assert_eq!(summary(leader.job(0)), (JobState::Dying, Some(4), Some("The job's lock has expired.".into())));
}

#[test]
fn a_paused_queue_delivers_nothing_and_takes_acknowledgements() {
    let mut leader = Leader::new(QUEUE, 2);
    leader.fetch("a", 1);
    leader.queue().set_policy(Policy { is_paused: true, ..QUEUE });
    assert_eq!(leader.fetch("a", 1), []);
    leader.acknowledge_with(0, Accept, None, None);
    leader.queue().set_policy(QUEUE);
    assert_eq!(leader.fetch("a", 1), [(1, 1)]);
}
