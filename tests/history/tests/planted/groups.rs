//! Tests of the checker of groups: each test adds one anomaly to the clean history of a correct coordinator, and the checker must report
//! exactly that one.

use history::Outcome;
use history::groups::{Generation, GroupAction, GroupAnomaly, GroupHistory, GroupOperation, check};
use proptest::prelude::*;

use crate::coordinated::{GROUP, KEYS, RETENTION_NS, Run, TIMEOUT_NS};

const SEEDS: std::ops::Range<u64> = 0..20;

/// Applies `plant` to one run for each seed, continues the run, and asserts that the checker reports only `name`.
fn only_finds(name: &str, plant: impl Fn(&mut Run)) {
    for seed in SEEDS {
        let found = found_after(seed, &plant);
        let names: Vec<_> = found.iter().map(GroupAnomaly::name).collect();
        assert_eq!(names, [name], "seed {seed}: {found:#?}");
        assert!(found[0].to_string().starts_with(name));
    }
}

/// Like `only_finds`, but asserts that the checker reports nothing.
fn finds_nothing(plant: impl Fn(&mut Run)) {
    for seed in SEEDS {
        assert_eq!(found_after(seed, &plant), [], "seed {seed}");
    }
}

fn found_after(seed: u64, plant: impl Fn(&mut Run)) -> Vec<GroupAnomaly> {
    let mut run = Run::new(seed);
    plant(&mut run);
    run.go_on();
    check(&run.history)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_correct_coordinator_has_no_anomalies(seed: u64) {
        prop_assert_eq!(found_after(seed, |_| {}), []);
    }
}

#[test]
fn finds_an_offset_that_nobody_committed() {
    only_finds("uncommitted-offset", |run| {
        let number = Some(run.number());
        run.perform(Outcome::Ok, GroupAction::Fetch { key: KEYS[0], found: number });
    });
}

#[test]
fn finds_an_offset_whose_commit_was_refused() {
    only_finds("uncommitted-offset", |run| {
        let number = Some(run.commit_without_effect(KEYS[0], Outcome::Fail));
        run.settle();
        run.perform(Outcome::Ok, GroupAction::Fetch { key: KEYS[0], found: number });
    });
}

#[test]
fn finds_an_offset_that_is_fetched_before_it_is_committed() {
    only_finds("uncommitted-offset", |run| {
        let number = run.number();
        run.perform(Outcome::Ok, GroupAction::Fetch { key: KEYS[0], found: Some(number) });
        run.settle();
        let by = Some(run.membership(run.members[0]));
        run.perform(Outcome::Ok, GroupAction::Commit { key: KEYS[0], number, by, kept_ns: Some(RETENTION_NS) });
        run.put(KEYS[0], number);
    });
}

#[test]
fn finds_the_loss_of_an_acknowledged_commit() {
    only_finds("offset-went-back", |run| {
        let before = run.commit(KEYS[0], Outcome::Ok);
        run.settle();
        run.commit_without_effect(KEYS[0], Outcome::Ok);
        run.settle();
        assert_eq!(run.current(KEYS[0]), Some(before));
        run.fetch(KEYS[0]);
    });
}

#[test]
fn finds_the_loss_of_a_fetched_commit_of_unknown_outcome() {
    only_finds("offset-went-back", |run| {
        let before = run.commit(KEYS[0], Outcome::Ok);
        run.settle();
        run.commit(KEYS[0], Outcome::Info);
        run.fetch(KEYS[0]);
        run.settle();
        run.put(KEYS[0], before);
        run.fetch(KEYS[0]);
    });
}

#[test]
fn a_commit_of_unknown_outcome_may_take_effect_late_or_never() {
    finds_nothing(|run| {
        let late = run.commit_without_effect(KEYS[0], Outcome::Info);
        run.commit_without_effect(KEYS[1], Outcome::Info);
        run.settle();
        run.commit(KEYS[0], Outcome::Ok);
        run.settle();
        run.fetch(KEYS[0]);
        run.settle();
        run.put(KEYS[0], late);
        run.fetch(KEYS[0]);
        run.settle();
    });
}

#[test]
fn finds_the_first_commit_lost() {
    only_finds("lost-commit", |run| {
        run.expire();
        run.commit_without_effect(KEYS[0], Outcome::Ok);
        run.settle();
        run.fetch(KEYS[0]);
    });
}

#[test]
fn finds_an_offset_that_expires_while_members_are_active() {
    only_finds("lost-commit", |run| {
        run.commit(KEYS[0], Outcome::Ok);
        let member = run.members[1];
        for _ in 0..5 {
            run.pass(RETENTION_NS / 4);
            run.perform(Outcome::Ok, GroupAction::Heartbeat(run.membership(member)));
        }
        run.settle();
        run.forget(KEYS[0]);
        run.fetch(KEYS[0]);
    });
}

#[test]
fn finds_an_offset_that_expires_before_its_time() {
    only_finds("lost-commit", |run| {
        run.expire();
        run.commit_without_effect(KEYS[0], Outcome::Ok);
        run.pass(RETENTION_NS / 2);
        run.fetch(KEYS[0]);
    });
}

#[test]
fn an_offset_without_promised_retention_may_be_missing() {
    finds_nothing(|run| {
        let number = run.number();
        run.expire();
        run.perform(Outcome::Ok, GroupAction::Commit { key: KEYS[0], number, by: None, kept_ns: None });
        run.settle();
        run.fetch(KEYS[0]);
    });
}

#[test]
fn finds_an_expired_offset_that_returns() {
    only_finds("expired-offset-back", |run| {
        let number = run.commit(KEYS[0], Outcome::Ok);
        run.expire();
        run.put(KEYS[0], number);
        run.fetch(KEYS[0]);
        run.settle();
    });
}

#[test]
fn finds_a_commit_accepted_in_an_old_generation() {
    only_finds("stale-generation", |run| {
        let (gone, old) = (run.members[2], run.generation);
        let rest = [run.members[0], run.members[1]];
        run.settle();
        run.rebalance(&rest);
        run.settle();
        let (number, new) = (run.number(), run.generation);
        run.generation = old;
        let by = Some(run.membership(gone));
        run.perform(Outcome::Ok, GroupAction::Commit { key: KEYS[2], number, by, kept_ns: Some(RETENTION_NS) });
        run.put(KEYS[2], number);
        run.generation = new;
        let next = [rest[0], rest[1], run.member(None)];
        run.rebalance(&next);
    });
}

#[test]
fn finds_a_request_accepted_from_a_replaced_static_member() {
    only_finds("fenced-member", |run| {
        let old = run.members[1];
        run.settle();
        let new = run.member(old.instance);
        run.members[1] = new;
        run.join(new, run.members[0], 0);
        run.sync(new, None, Vec::new());
        run.settle();
        run.perform(Outcome::Ok, GroupAction::Heartbeat(run.membership(old)));
        run.settle();
    });
}

#[test]
fn finds_two_leaders_of_one_generation() {
    only_finds("disagreement", |run| {
        run.join(run.members[2], run.members[2], 0);
        run.join(run.members[1], run.members[0], 0);
    });
}

#[test]
fn finds_two_protocols_in_one_generation() {
    only_finds("disagreement", |run| {
        run.join(run.members[2], run.members[0], 1);
        run.join(run.members[1], run.members[0], 0);
    });
}

#[test]
fn finds_two_assignments_of_one_generation() {
    only_finds("disagreement", |run| {
        let other = Some(u64::MAX);
        run.sync(run.members[0], other, Vec::new());
    });
}

#[test]
fn finds_two_owners_of_one_partition() {
    only_finds("two-owners", |run| run.sync(run.members[1], None, vec![KEYS[0]]));
}

#[test]
fn finds_a_member_removed_although_it_was_active() {
    only_finds("expelled", |run| {
        let member = run.members[0];
        run.perform(Outcome::Ok, GroupAction::Heartbeat(run.membership(member)));
        run.pass(TIMEOUT_NS / 2);
        run.perform(Outcome::Ok, GroupAction::Expelled(member));
    });
}

#[test]
fn a_member_that_only_commits_during_a_rebalance_may_be_removed() {
    finds_nothing(|run| {
        let member = run.members[0];
        run.pass(TIMEOUT_NS);
        run.commit(KEYS[0], Outcome::Ok);
        run.pass(TIMEOUT_NS / 2);
        run.perform(Outcome::Ok, GroupAction::Expelled(member));
    });
}

#[test]
fn an_unsynced_generation_may_be_repeated_after_a_restart() {
    finds_nothing(|run| {
        run.generation = Generation(run.generation.0 + 1);
        run.join(run.members[1], run.members[1], 1);
        run.settle();
        run.generation = Generation(run.generation.0 - 1);
        run.restart();
        run.settle();
        let members = run.members.clone();
        run.rebalance(&members);
    });
}

#[test]
fn a_coordinator_that_was_replaced_may_answer_for_a_while_from_what_it_knew() {
    for seed in SEEDS {
        let mut run = Run::new(seed);
        let (member, stale) = (run.membership(run.members[0]), run.commit(KEYS[0], Outcome::Ok));
        run.fetch(KEYS[0]);
        run.settle();
        let replaced_ns = run.now_ns();
        run.commit(KEYS[0], Outcome::Ok);
        let members = run.members.clone();
        run.rebalance(&members);
        run.settle();
        run.perform(Outcome::Ok, GroupAction::Fetch { key: KEYS[0], found: Some(stale) });
        run.perform(Outcome::Ok, GroupAction::Heartbeat(member));
        run.settle();
        let found_if = |stale_ns: u64| {
            let mut history = GroupHistory::of_cluster(stale_ns);
            run.history.operations().iter().for_each(|operation| history.push(operation.clone()));
            check(&history).iter().map(GroupAnomaly::name).collect::<Vec<_>>()
        };
        assert_eq!(found_if(0), ["offset-went-back", "stale-generation"], "seed {seed}");
        assert_eq!(found_if(run.now_ns() - replaced_ns), Vec::<&str>::new(), "seed {seed}");
    }
}

#[test]
#[should_panic(expected = "an operation begins before it ends")]
fn an_operation_that_ends_before_it_begins_is_refused() {
    let mut run = Run::new(1);
    let action = GroupAction::Heartbeat(run.membership(run.members[0]));
    let (begun_ns, ended_ns) = (run.now_ns(), run.now_ns() - 1);
    run.history.push(GroupOperation { group: GROUP, begun_ns, ended_ns, outcome: Outcome::Ok, action });
}
