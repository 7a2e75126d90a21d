//! `offsets.retention.minutes`: the expiry of offsets, and of groups that have none left.

use std::sync::Arc;
use std::time::Duration;

use crate::testing::{
    CHECK_INTERVAL, Coordinator, RETENTION, TestCluster, committing, committing_as, joining, partition, seconds,
};

/// Keeps the group alive with heartbeats for `span`.
fn live(coordinator: &mut Coordinator, joined: &crate::JoinedGroup, span: Duration) {
    for _ in 0..span.as_secs() / 3000 {
        assert_eq!(coordinator.heartbeat(joined), Ok(()));
        coordinator.advance(seconds(3000));
    }
}

/// A stable group of one consumer of `orders` with a session timeout of an hour.
fn group_with_long_session(coordinator: &mut Coordinator) -> crate::JoinedGroup {
    let mut config = crate::testing::config();
    config.session_timeout_max = RETENTION;
    coordinator.shard.reconfigure(config);
    let mut request = joining(&coordinator.member_id(), &["range"]);
    request.session_timeout_ms = 3_600_000;
    coordinator.stabilize(&[request]).remove(0)
}

#[test]
fn offset_of_a_simple_group_expires_after_its_commit() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(&committing(partition("orders", 0), 5)).unwrap();
    coordinator.advance(RETENTION / 2);
    coordinator.commit(&committing(partition("orders", 1), 5)).unwrap();
    coordinator.advance(RETENTION / 2 - CHECK_INTERVAL);
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));
    coordinator.advance(2 * CHECK_INTERVAL);
    assert_eq!(coordinator.committed(&partition("orders", 0)), None);
    assert_eq!(coordinator.committed(&partition("orders", 1)), Some(5));
    coordinator.advance(RETENTION / 2);
    assert_eq!(coordinator.groups(), [], "the group ends with its last offset");
}

#[test]
fn offsets_expire_after_the_last_member_has_left() {
    let mut coordinator = Coordinator::new();
    let joined = group_with_long_session(&mut coordinator);
    coordinator.commit(&committing_as(&joined, partition("orders", 0), 5)).unwrap();
    live(&mut coordinator, &joined, 2 * RETENTION);
    coordinator.leave(&[(&joined.member_id, None)]).unwrap();
    coordinator.advance(RETENTION - CHECK_INTERVAL);
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));
    coordinator.advance(2 * CHECK_INTERVAL);
    assert_eq!(coordinator.groups(), []);
}

#[test]
fn failover_does_not_restart_the_retention() {
    let mut coordinator = Coordinator::new();
    let joined = group_with_long_session(&mut coordinator);
    coordinator.commit(&committing_as(&joined, partition("orders", 0), 5)).unwrap();
    coordinator.leave(&[(&joined.member_id, None)]).unwrap();
    coordinator.advance(RETENTION - CHECK_INTERVAL);
    let mut coordinator = coordinator.fail_over();
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));
    coordinator.advance(2 * CHECK_INTERVAL);
    assert_eq!(coordinator.groups(), []);
}

#[test]
fn stable_group_keeps_the_offsets_of_subscribed_topics() {
    let mut coordinator = Coordinator::new();
    let joined = group_with_long_session(&mut coordinator);
    for topic in ["orders", "payments"] {
        coordinator.commit(&committing_as(&joined, partition(topic, 0), 5)).unwrap();
    }
    live(&mut coordinator, &joined, RETENTION + 2 * CHECK_INTERVAL);
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));
    assert_eq!(coordinator.committed(&partition("payments", 0)), None);
    assert_eq!(coordinator.state(), "Stable");
}

#[test]
fn offset_expires_at_its_own_expiry_time() {
    let mut coordinator = Coordinator::new();
    let mut request = committing(partition("orders", 0), 5);
    request.retention = Some(2 * RETENTION);
    coordinator.commit(&request).unwrap();
    request.offsets[0].topic_partition = partition("orders", 1);
    request.retention = Some(seconds(3600));
    coordinator.commit(&request).unwrap();
    coordinator.advance(seconds(3600) + CHECK_INTERVAL);
    assert_eq!(coordinator.committed(&partition("orders", 1)), None);
    coordinator.advance(RETENTION);
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));
    coordinator.advance(RETENTION);
    assert_eq!(coordinator.committed(&partition("orders", 0)), None);
}

#[test]
fn group_that_nobody_joined_is_deleted_at_the_next_check() {
    let mut coordinator = Coordinator::new();
    coordinator.member_id();
    assert_eq!(coordinator.state(), "Empty");
    coordinator.advance(CHECK_INTERVAL);
    assert_eq!(coordinator.state(), "Dead");
}

#[test]
fn a_jump_of_the_clock_expires_nothing_until_it_is_confirmed() {
    let cluster = Arc::new(TestCluster::default());
    let mut coordinator = Coordinator::new();
    coordinator.shard.reconfigure(crate::Config { cluster: cluster.clone(), ..crate::testing::config() });
    coordinator.commit(&committing(partition("orders", 0), 5)).unwrap();

    cluster.set_clock_lead(2 * RETENTION);
    coordinator.advance(2 * RETENTION);
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));

    cluster.set_clock_lead(Duration::ZERO);
    coordinator.advance(2 * CHECK_INTERVAL);
    assert_eq!(coordinator.groups(), []);
}

#[test]
fn nothing_expires_while_deletion_is_paused_nor_for_one_period_after_it() {
    let cluster = Arc::new(TestCluster::default());
    let mut coordinator = Coordinator::new();
    coordinator.shard.reconfigure(crate::Config { cluster: cluster.clone(), ..crate::testing::config() });
    coordinator.commit(&committing(partition("orders", 0), 5)).unwrap();
    cluster.pause_deletion();
    coordinator.advance(2 * RETENTION);
    cluster.resume_deletion(coordinator.now.wall);
    let mut coordinator = coordinator.fail_over_with(crate::Config { cluster, ..crate::testing::config() });
    coordinator.advance(RETENTION - CHECK_INTERVAL);
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));
    coordinator.advance(3 * CHECK_INTERVAL);
    assert_eq!(coordinator.groups(), []);
}

#[test]
fn a_slow_clock_dates_no_commit_before_the_last_recovery() {
    let cluster = Arc::new(TestCluster::default());
    let mut coordinator = Coordinator::new();
    let recovered_at = ottla_base::Timestamp(coordinator.now.wall.0 + 60_000);
    cluster.recover(recovered_at);
    coordinator.shard.reconfigure(crate::Config { cluster, ..crate::testing::config() });

    coordinator.commit(&committing(partition("orders", 0), 5)).unwrap();
    let fetched = coordinator.shard.fetch_offsets(crate::testing::GROUP, None).response.remove(0);
    assert_eq!(fetched.committed.unwrap().commit_timestamp, recovered_at);
}
