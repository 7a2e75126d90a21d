//! Members of streams groups: their tasks, their timeouts, their offsets, and the group's other kinds.

use std::time::Duration;

use super::{World, joining, running, staying, tasks};
use crate::testing::{self, CHECK_INTERVAL, GROUP, REBALANCE, RETENTION, SESSION, committing, partition, seconds};
use crate::{ConsumerHeartbeat, Endpoint, Error, StatusCode, StreamsHeartbeat};

const ALL: &str = "0_0 0_1 1_0 1_1";

fn told(epoch: i32, tasks: &str) -> (i32, String) {
    (epoch, tasks.to_owned())
}

/// `a` runs all tasks in epoch 2, and `b` has joined and waits for half of them.
fn half_moved() -> World {
    let mut world = World::new();
    assert_eq!(world.beat(&joining("a")), told(2, ALL));
    world.beat(&running("a", 2, ALL));
    assert_eq!(world.beat(&joining("b")), told(3, ""));
    world
}

fn codes(world: &mut World, request: &StreamsHeartbeat) -> Vec<StatusCode> {
    world.send(request).unwrap().statuses.iter().map(|status| status.code).collect()
}

#[test]
fn an_active_task_moves_once_its_owner_has_released_it() {
    let mut world = half_moved();
    assert_eq!(world.beat(&staying("a", 2)), told(2, "0_0 1_0"));
    assert_eq!(world.beat(&running("a", 2, ALL)), told(2, "0_0 1_0"));
    assert_eq!((world.beat(&staying("b", 3)), world.state()), (told(3, "unchanged"), "Reconciling"));

    let mut world = world.fail_over();
    assert_eq!(world.beat(&running("a", 2, "0_0 1_0")), told(3, "unchanged"));
    assert_eq!((world.beat(&staying("b", 3)), world.state()), (told(3, "0_1 1_1"), "Stable"));
}

#[test]
fn a_task_that_its_owner_may_be_about_to_start_stays_for_a_session() {
    let mut world = World::new();
    world.beat(&joining("a"));
    world.beat(&joining("b"));
    for _ in 0..2 {
        assert_eq!(world.beat(&running("a", 2, "")), told(2, ALL));
        assert_eq!(world.beat(&staying("b", 3)), told(3, "unchanged"));
        world.coordinator.advance(SESSION / 2);
    }
    assert_eq!(world.beat(&running("a", 2, "")), told(3, "0_0 1_0"));
}

#[test]
fn only_a_member_that_waits_has_a_short_interval() {
    let mut world = half_moved();
    assert_eq!(world.send(&staying("b", 3)).unwrap().heartbeat_interval, Duration::from_millis(500));
    assert_eq!(world.send(&staying("a", 2)).unwrap().heartbeat_interval, seconds(2));
}

#[test]
fn a_lost_response_is_made_up_for_and_an_unknown_epoch_is_fenced() {
    let mut world = half_moved();
    world.beat(&staying("a", 2));
    world.beat(&running("a", 2, "0_0 1_0"));
    assert_eq!(world.beat(&running("a", 2, "0_0 1_0")), told(3, "unchanged"));
    assert_eq!(world.send(&running("a", 2, ALL)), Err(Error::FencedMemberEpoch { current: 3 }));
    assert_eq!(world.send(&staying("a", 4)), Err(Error::FencedMemberEpoch { current: 3 }));

    world.beat(&staying("b", 3));
    assert_eq!(world.beat(&running("b", 3, "")), told(3, "0_1 1_1"));
}

#[test]
fn standbys_go_to_other_processes_and_take_over() {
    let mut world = World::new();
    world.cluster.configure_streams(|config| config.standby_replicas = 1);
    assert_eq!(world.beat(&joining("a")), told(2, ALL));
    assert_eq!(world.beat(&joining("b")), told(3, "(1_0)"));
    assert_eq!(world.beat(&running("a", 2, ALL)), told(2, "0_0 1_0 (1_1)"));
    assert_eq!(world.beat(&running("a", 2, "0_0 1_0 (1_1)")), told(3, "unchanged"));
    assert_eq!(world.beat(&staying("b", 3)), told(3, "0_1 (1_0) 1_1"));

    world.beat(&running("b", 3, "0_1 (1_0) 1_1"));
    world.send(&staying("a", -1)).unwrap();
    assert_eq!(world.beat(&staying("b", 3)), told(4, ALL));
}

#[test]
fn a_task_that_becomes_a_standby_counts_as_active_until_its_member_reports_the_change() {
    let mut world = World::new();
    world.cluster.configure_streams(|config| config.standby_replicas = 1);
    world.beat(&joining("a"));
    world.beat(&joining("b"));
    world.beat(&running("a", 2, ALL));

    let mut world = world.fail_over();
    assert_eq!(world.beat(&running("a", 2, "0_0 1_0 1_1")), told(2, "0_0 1_0 (1_1)"));
    assert_eq!(world.beat(&running("b", 3, "(1_0)")), told(3, "unchanged"));
    world.beat(&running("a", 2, "0_0 1_0 (1_1)"));
    assert_eq!(world.beat(&staying("b", 3)), told(3, "0_1 (1_0) 1_1"));
}

#[test]
fn a_new_group_waits_for_more_members() {
    let mut world = World::new();
    world.cluster.configure_streams(|config| config.initial_rebalance_delay = seconds(3));
    assert_eq!(codes(&mut world, &joining("a")), [StatusCode::AssignmentDelayed]);
    assert_eq!((world.beat(&joining("b")), world.state()), (told(1, ""), "Assigning"));

    world.coordinator.advance(seconds(3));
    assert_eq!(world.beat(&staying("a", 1)), told(3, "0_0 1_0"));
    assert_eq!(world.beat(&staying("b", 1)), told(3, "0_1 1_1"));
}

#[test]
fn a_silent_member_is_removed_also_after_a_failover_and_a_classic_request() {
    let mut world = half_moved().fail_over();
    assert_eq!(world.coordinator.leave(&[("a", None)]), Ok(vec![Err(Error::UnknownMember)]));
    world.coordinator.advance(SESSION);
    assert_eq!((world.send(&staying("a", 2)), world.state()), (Err(Error::UnknownMember), "Empty"));
}

#[test]
fn a_member_that_keeps_revoked_tasks_is_removed() {
    let mut world = half_moved();
    for _ in 0..REBALANCE.as_secs() {
        world.beat(&running("a", 2, ALL));
        world.beat(&staying("b", 3));
        world.coordinator.advance(seconds(1));
    }
    assert_eq!(world.send(&staying("a", 2)), Err(Error::UnknownMember));
    assert_eq!(world.beat(&staying("b", 3)), told(4, ALL));
}

#[test]
fn a_static_member_hands_its_tasks_to_its_successor() {
    let named = |request| StreamsHeartbeat { instance_id: Some("desk".into()), ..request };
    let mut world = World::new();
    assert_eq!(world.beat(&named(joining("a1"))), told(2, ALL));
    assert_eq!(world.send(&named(joining("a2"))), Err(Error::UnreleasedInstance));

    assert_eq!(world.beat(&named(staying("a1", -2))), told(-2, "unchanged"));
    assert_eq!(world.beat(&named(joining("a2"))), told(2, ALL));
    assert_eq!(world.send(&named(staying("a1", 2))), Err(Error::FencedInstance));
}

#[test]
fn a_full_group_admits_only_its_own_members() {
    let mut world = half_moved();
    world.cluster.configure_streams(|config| config.members_max = 2);
    assert_eq!(world.send(&joining("c")), Err(Error::GroupFull));
    assert_eq!(world.beat(&joining("a")), told(3, "0_0 1_0"));
}

#[test]
fn a_shutdown_reaches_all_members_until_the_group_is_empty() {
    let mut world = half_moved();
    world.send(&StreamsHeartbeat { requests_shutdown: true, ..staying("a", -1) }).unwrap();
    assert_eq!(codes(&mut world, &staying("b", 3)), [StatusCode::ShutdownApplication]);

    world.send(&staying("b", -1)).unwrap();
    assert_eq!(codes(&mut world, &joining("c")), []);
}

#[test]
fn endpoints_are_sent_when_they_change_whoever_coordinates() {
    let endpoint = Endpoint { host: "a".into(), port: 80 };
    let mut world = World::new();
    let first = world.send(&StreamsHeartbeat { endpoint: Some(endpoint.clone()), ..joining("a") }).unwrap();
    assert_eq!(
        Vec::from_iter(first.endpoints.unwrap().entries[&endpoint].active.keys().map(|it| &**it)),
        ["orders", "shuffled"]
    );

    let mut world = world.fail_over();
    let knowing = |request| StreamsHeartbeat { endpoints_epoch: first.endpoints_epoch, ..request };
    assert_eq!(world.send(&knowing(joining("b"))).unwrap().endpoints, None);
    world.beat(&staying("a", 2));

    let endpoints = world.fail_over().send(&knowing(staying("b", 3))).unwrap().endpoints.unwrap();
    assert_eq!(endpoints.entries[&endpoint].active["orders"], [0].into());
}

#[test]
fn a_reported_state_draws_its_task() {
    let mut world = World::new();
    world.cluster.configure_streams(|config| config.initial_rebalance_delay = seconds(3));
    world.beat(&joining("a"));
    let offsets = tasks("1_0").into_keys().map(|task| (task, 9)).collect();
    world.beat(&StreamsHeartbeat { task_offsets: Some(offsets), ..joining("b") });

    world.coordinator.advance(seconds(3));
    assert!(world.beat(&staying("b", 1)).1.contains("1_0"));
}

#[test]
fn an_older_epoch_commits_only_for_tasks_that_were_active_since() {
    let mut world = half_moved();
    world.beat(&staying("a", 2));
    world.beat(&running("a", 2, "0_0 1_0"));
    world.beat(&staying("b", 3));
    assert_eq!(world.commit("a", 2, "shuffled", 0), Ok(()));
    assert_eq!(world.commit("a", 2, "shuffled", 1), Err(Error::StaleMemberEpoch { current: 3 }));
    assert_eq!(world.commit("b", 2, "shuffled", 1), Err(Error::StaleMemberEpoch { current: 3 }));
    assert_eq!(world.commit("b", 4, "shuffled", 1), Err(Error::StaleMemberEpoch { current: 3 }));
    assert_eq!(world.commit("", -1, "orders", 0), Err(Error::UnknownMember));
}

#[test]
fn offsets_of_inputs_expire_only_after_the_last_member_has_left() {
    let mut world = World::new();
    world.cluster.configure_streams(|config| config.session_timeout = 2 * RETENTION);
    world.beat(&joining("a"));
    ["shuffled", "other"].into_iter().for_each(|topic| world.commit("a", 2, topic, 0).unwrap());
    world.coordinator.advance(RETENTION + CHECK_INTERVAL);
    assert_eq!(["shuffled", "other"].map(|topic| world.coordinator.committed(&partition(topic, 0))), [Some(7), None]);

    world.send(&staying("a", -1)).unwrap();
    world.coordinator.advance(RETENTION - CHECK_INTERVAL);
    assert_eq!(world.state(), "Empty");
    world.coordinator.advance(2 * CHECK_INTERVAL);
    assert_eq!((world.coordinator.groups(), world.config.member_memory.held_bytes()), (Vec::new(), 0));
}

#[test]
fn an_empty_group_changes_between_classic_and_streams_and_keeps_its_offsets() {
    let mut world = World::new();
    world.coordinator.commit(&committing(partition("orders", 0), 5)).unwrap();
    world.beat(&joining("a"));
    assert_eq!(world.coordinator.joined(&testing::joining("", &["range"])), Err(Error::InconsistentProtocol));
    let consumer = ConsumerHeartbeat {
        group_id: GROUP.to_owned(),
        rebalance_timeout_ms: Some(1),
        topics: Some(Vec::new()),
        owned: Some(Default::default()),
        ..Default::default()
    };
    assert_eq!(world.coordinator.consumer_heartbeat(&consumer), Err(Error::OtherGroupType));

    world.send(&staying("a", -1)).unwrap();
    world.coordinator.stable_group(1);
    assert_eq!(world.send(&joining("a")), Err(Error::OtherGroupType));
    assert_eq!(world.coordinator.committed(&partition("orders", 0)), Some(5));
}
