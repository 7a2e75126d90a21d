//! Order by key.

use super::*;
use crate::AckKind::{Accept, Reject, Release};

const ORDERED: Policy = Policy { orders_by_key: true, backoff: Duration::from_secs(1), ..POLICY };

/// A queue with one record for each character of `keys`. That of a dash has no key.
fn with_keys(policy: Policy, keys: &str) -> Leader {
    let mut leader = Leader::new(policy, keys.len());
    leader.keys = (0..).map(Offset).zip(keys.bytes().map(u64::from)).filter(|(_, key)| *key != 45).collect();
    leader
}

#[test]
fn a_key_waits_for_retries_and_dead_letters_while_others_pass() {
    let mut leader = with_keys(ORDERED, "aab--ab");
    assert_eq!(leader.fetch("a", 10), [(0, 1), (2, 1), (3, 1), (4, 1)]);
    leader.acknowledge_with(0, Release, None, None);
    leader.acknowledge_with(2, Accept, None, None);
    leader.fail_over();
    assert_eq!(leader.fetch("a", 10), [(6, 1)]);
    leader.pass(1000);
    assert_eq!(leader.fetch("a", 10), [(0, 2)]);
    leader.acknowledge_with(0, Reject, None, None);
    assert_eq!(leader.fetch("a", 10), []);
    leader.write_letters(0);
    assert_eq!(leader.cancel(1), JobState::Cancelled);
    assert_eq!(leader.fetch("a", 10), [(5, 1)]);
}

#[test]
fn a_delayed_job_comes_after_the_one_that_has_begun_and_before_later_ones() {
    let mut leader = with_keys(ORDERED, "aaa");
    leader.log[0] = Some(Mark::Due(Timestamp(leader.now.wall.0 + 500)));
    assert_eq!(leader.fetch("a", 10), [(1, 1)]);
    leader.acknowledge_with(1, Release, None, None);
    leader.pass(1000);
    assert_eq!(leader.fetch("a", 10), [(1, 2)]);
    leader.fail_over();
    assert_eq!(leader.fetch("a", 10), []);
    leader.acknowledge_with(1, Accept, None, None);
    assert_eq!(leader.fetch("a", 10), [(0, 1)]);
}

#[test]
fn a_redriven_job_goes_before_a_later_one_that_has_not_begun() {
    let mut leader = with_keys(ORDERED, "aa");
    leader.fetch("a", 10);
    leader.acknowledge_with(0, Reject, None, None);
    leader.write_letters(0);
    leader.queue().reopen(Offset(0), None);
    assert_eq!(leader.fetch("a", 10), [(0, 1)]);
    leader.acknowledge_with(0, Accept, None, None);
    assert_eq!(leader.fetch("a", 10), [(1, 1)]);
}

#[test]
fn the_backlog_of_one_key_stops_at_the_limit_on_open_records() {
    let mut leader = with_keys(Policy { open_max: 4, ..ORDERED }, "aaaaab");
    assert_eq!(leader.fetch("a", 10), [(0, 1)]);
    let (end, now) = (leader.end(), leader.now);
    assert_eq!((leader.queue().counts().total(), leader.queue().may_deliver(end, now)), (4, false));
    leader.acknowledge_with(0, Accept, None, None);
    assert_eq!(leader.fetch("a", 10), [(1, 1)]);
    leader.acknowledge_with(1, Accept, None, None);
    assert_eq!(leader.fetch("a", 10), [(2, 1), (5, 1)]);
}

#[test]
fn the_order_begins_behind_held_jobs_and_ends_at_once() {
    let mut leader = with_keys(POLICY, "aaaa");
    leader.fetch("a", 2);
    leader.queue().set_policy(ORDERED);
    leader.acknowledge_with(0, Accept, None, None);
    assert_eq!(leader.fetch("a", 10), []);
    leader.queue().set_policy(POLICY);
    assert_eq!(leader.fetch("a", 10), [(2, 1), (3, 1)]);
}
