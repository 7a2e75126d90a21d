//! Members join, hand partitions over, fall silent, commit and leave.

use super::{World, beat, join};
use crate::testing::{CHECK_INTERVAL, GROUP, HEARTBEAT_INTERVAL, REBALANCE, RETENTION, SESSION, partition, seconds};
use crate::{AppendError, Config, ConsumerHeartbeat, DeleteOffsets, Error, MemberMemory};

fn as_static(instance_id: &str, request: ConsumerHeartbeat) -> ConsumerHeartbeat {
    ConsumerHeartbeat { instance_id: Some(instance_id.to_owned()), ..request }
}

#[test]
fn a_partition_is_assigned_only_after_its_owner_has_given_it_up() {
    let mut world = World::new();
    assert_eq!(world.told(&join("a")), (2, Some(vec![0, 1, 2, 3])));
    assert_eq!(world.told(&world.owning("a", 2, &[0, 1, 2, 3])), (2, None));
    assert_eq!(world.told(&join("b")), (3, Some(vec![])));
    assert_eq!(world.told(&beat("a", 2)), (2, Some(vec![0, 1])));
    assert_eq!(world.told(&world.owning("a", 2, &[0, 1, 2])), (2, Some(vec![0, 1])));
    assert_eq!(world.told(&beat("b", 3)), (3, None));
    assert_eq!(world.listed(), Some(("consumer", "Reconciling")));

    let mut world = world.fail_over();
    assert_eq!(world.told(&beat("b", 3)), (3, Some(vec![])));
    assert_eq!(world.told(&world.owning("a", 2, &[0, 1])), (3, Some(vec![0, 1])));
    assert_eq!(world.told(&beat("b", 3)), (3, Some(vec![2, 3])));
    assert_eq!(world.listed(), Some(("consumer", "Stable")));
}

/// A Java consumer confirms one assignment while it is taking up the next.
#[test]
fn a_partition_that_a_member_may_be_taking_up_is_not_free() {
    let mut world = World::new();
    world.told(&join("a"));
    world.told(&join("b"));
    for request in [world.owning("a", 2, &[]), beat("a", 2)] {
        assert_eq!(world.told(&request), (2, Some(vec![0, 1, 2, 3])));
    }
    assert_eq!(world.told(&beat("b", 3)), (3, None));
    assert_eq!(world.told(&world.owning("a", 2, &[0, 1, 2, 3])), (2, Some(vec![0, 1])));
}

#[test]
fn a_member_that_confirms_nothing_is_not_waited_for_long() {
    let mut world = World::new();
    world.told(&join("a"));
    world.told(&join("b"));
    world.coordinator.advance(seconds(5));
    assert_eq!(world.told(&world.owning("a", 2, &[])), (3, Some(vec![0, 1])));
    assert_eq!(world.told(&beat("b", 3)), (3, Some(vec![2, 3])));
}

#[test]
fn a_member_that_waits_is_told_the_same_interval() {
    let mut world = World::new();
    assert_eq!(world.send(&join("a")).unwrap().heartbeat_interval, HEARTBEAT_INTERVAL);
    assert_eq!(world.send(&join("b")).unwrap().heartbeat_interval, HEARTBEAT_INTERVAL);
}

#[test]
fn heartbeats_that_change_nothing_append_nothing() {
    let mut world = World::new();
    world.told(&join("a"));
    world.told(&world.owning("a", 2, &[0, 1, 2, 3]));
    world.told(&join("b"));
    world.coordinator.fail_appends(Some(AppendError::DiskFull));
    world.cluster.put("unrelated", 1);
    assert_eq!(world.told(&beat("b", 3)), (3, None));
    assert_eq!(world.send(&beat("a", 2)), Err(Error::Append(AppendError::DiskFull)));
    world.coordinator.fail_appends(None);
    assert_eq!(world.told(&beat("a", 2)), (2, Some(vec![0, 1])));
}

#[test]
fn a_heartbeat_does_not_wait_for_commits() {
    let mut world = World::new();
    world.told(&join("a"));
    let before_commit = world.coordinator.shard.list_groups().wait_for;
    world.commit("a", 2, 0).unwrap();
    let outcome = world.coordinator.shard.consumer_heartbeat(&beat("a", 2), &|_| true, world.coordinator.now);
    assert_eq!(outcome.wait_for, before_commit);
}

#[test]
fn a_member_that_missed_a_response_goes_on_and_any_other_epoch_is_fenced() {
    let mut world = World::new();
    world.pair(&join("a"), &join("b"));
    let again = ConsumerHeartbeat { member_epoch: 2, owned: world.owning("a", 2, &[0, 1]).owned, ..join("a") };
    assert_eq!(world.told(&again), (3, Some(vec![0, 1])));
    assert_eq!(world.told(&beat("a", 2)), (3, Some(vec![0, 1])));
    for stale in [world.owning("a", 2, &[0, 2]), world.owning("a", 1, &[0]), beat("a", 4)] {
        assert_eq!(world.send(&stale), Err(Error::FencedMemberEpoch { current: 3 }));
    }
    assert_eq!(world.told(&join("a")), (3, Some(vec![0, 1])));
    assert_eq!(world.send(&beat("stranger", 3)), Err(Error::UnknownMember));
}

#[test]
fn a_member_that_misses_several_responses_in_a_row_is_not_fenced() {
    let mut world = World::new();
    world.pair(&join("a"), &join("b"));
    world.told(&beat("b", -1));
    assert_eq!(world.told(&beat("a", 3)), (4, Some(vec![0, 1, 2, 3])));
    world.cluster.put("orders", 5);
    for _ in 0..2 {
        assert_eq!(world.told(&beat("a", 3)), (5, Some(vec![0, 1, 2, 3, 4])));
    }
}

#[test]
fn a_new_coordinator_repeats_an_assignment_that_may_have_been_missed() {
    let mut world = World::new();
    world.pair(&join("a"), &join("b"));
    let mut world = world.fail_over();
    world.coordinator.advance(SESSION / 2);
    assert_eq!(world.told(&beat("a", 3)), (3, Some(vec![0, 1])));
    assert_eq!(world.told(&beat("b", 3)), (3, Some(vec![2, 3])));
    world.coordinator.advance(SESSION / 2);
    assert_eq!(world.told(&beat("b", 3)), (3, None));
}

#[test]
fn a_member_need_not_give_up_a_deleted_topic_that_it_has_never_confirmed() {
    let mut world = World::new();
    world.told(&join("a"));
    world.cluster.delete("orders");
    world.cluster.put("orders", 1);
    world.coordinator.advance(seconds(5));
    assert_eq!(world.told(&beat("a", 2)), (3, Some(vec![0])));
}

#[test]
fn the_partitions_of_a_silent_member_go_to_the_others() {
    let mut world = World::new();
    world.pair(&join("a"), &join("b"));
    world.coordinator.advance(SESSION - seconds(1));
    world.told(&beat("a", 3));
    world.coordinator.advance(seconds(1));
    assert_eq!(world.listed(), Some(("consumer", "Assigning")));
    assert_eq!(world.told(&beat("a", 3)), (4, Some(vec![0, 1, 2, 3])));
    assert_eq!(world.send(&beat("b", 3)), Err(Error::UnknownMember));
}

#[test]
fn a_member_is_removed_as_soon_as_that_can_be_recorded() {
    let mut world = World::new();
    world.told(&join("a"));
    world.coordinator.fail_appends(Some(AppendError::NotEnoughReplicas));
    world.coordinator.advance(2 * SESSION);
    assert_eq!(world.listed(), Some(("consumer", "Stable")));
    world.coordinator.fail_appends(None);
    world.coordinator.advance(seconds(1));
    assert_eq!(world.listed(), Some(("consumer", "Empty")));
}

#[test]
fn a_member_that_keeps_its_partitions_is_removed_after_its_rebalance_timeout() {
    let mut world = World::new();
    world.told(&join("a"));
    world.told(&world.owning("a", 2, &[0, 1, 2, 3]));
    world.told(&join("b"));
    for _ in 0..REBALANCE.as_secs() / 5 {
        assert_eq!(world.told(&beat("a", 2)).0, 2);
        assert_eq!(world.told(&beat("b", 3)), (3, None));
        world.coordinator.advance(seconds(5));
    }
    assert_eq!(world.send(&beat("a", 2)), Err(Error::UnknownMember));
    assert_eq!(world.told(&beat("b", 3)), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn a_static_member_that_restarts_gets_its_partitions_back_without_a_new_epoch() {
    let mut world = World::new();
    world.pair(&join("a"), &as_static("desk", join("b")));
    assert_eq!(world.send(&as_static("desk", join("c"))), Err(Error::UnreleasedInstance));
    assert_eq!(world.told(&as_static("desk", beat("b", -2))), (-2, None));
    assert_eq!(world.told(&beat("a", 3)), (3, None));

    let mut world = world.fail_over();
    assert_eq!(world.told(&as_static("desk", join("c"))), (3, Some(vec![2, 3])));
    assert_eq!(world.send(&as_static("desk", beat("b", 3))), Err(Error::FencedInstance));
    assert_eq!(world.listed(), Some(("consumer", "Stable")));
}

#[test]
fn a_static_member_that_stays_away_loses_its_partitions_with_its_session() {
    let mut world = World::new();
    world.pair(&join("a"), &as_static("desk", join("b")));
    world.told(&as_static("desk", beat("b", -2)));
    world.coordinator.advance(SESSION / 2);
    assert_eq!(world.told(&beat("a", 3)), (3, None));
    world.coordinator.advance(SESSION / 2);
    assert_eq!(world.told(&beat("a", 3)), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn a_commit_with_an_older_epoch_counts_for_the_partitions_that_the_member_has_held_since() {
    let mut world = World::new();
    world.pair(&join("a"), &join("b"));
    assert_eq!((world.commit("a", 3, 0), world.commit("a", 2, 0)), (Ok(()), Ok(())));
    let stale = |current| Err(Error::StaleMemberEpoch { current });
    assert_eq!(
        [world.commit("a", 2, 2), world.commit("a", 1, 0), world.commit("a", 4, 0)],
        [stale(3), stale(3), stale(3)]
    );
    assert_eq!(world.commit("", -1, 0), Err(Error::UnknownMember));

    // The partition comes back, and another member has read it in between.
    world.told(&beat("b", -1));
    assert_eq!(world.told(&beat("a", 3)), (4, Some(vec![0, 1, 2, 3])));
    let mut world = world.fail_over();
    assert_eq!([world.commit("a", 3, 2), world.commit("a", 3, 1)], [stale(4), Ok(())]);

    let fetch = |member_id, epoch| world.coordinator.shard.check_fetching_member(GROUP, member_id, epoch);
    assert_eq!([fetch(None, -1), fetch(Some("a"), 4), fetch(Some("a"), 3)], [Ok(()), Ok(()), stale(4)]);
    assert_eq!(fetch(Some("b"), 3), Err(Error::UnknownMember));
}

#[test]
fn offsets_are_kept_while_their_topic_is_read_and_for_their_retention_after_that() {
    let mut world = World::new();
    world.cluster.configure(|config| config.session_timeout = 3 * RETENTION);
    world.told(&join("a"));
    world.commit("a", 2, 0).unwrap();
    let request = DeleteOffsets { group_id: GROUP.to_owned(), partitions: vec![partition("orders", 0)] };
    let deleted = world.coordinator.shard.delete_offsets(&request, world.coordinator.now).response;
    assert!(matches!(deleted.unwrap()[..], [Err(Error::SubscribedToTopic { .. })]));
    world.coordinator.advance(2 * RETENTION);
    world.told(&beat("a", -1));

    let mut world = world.fail_over();
    world.coordinator.advance(RETENTION - CHECK_INTERVAL);
    assert_eq!(world.coordinator.committed(&partition("orders", 0)), Some(7));
    world.coordinator.advance(CHECK_INTERVAL);
    assert_eq!(world.listed(), None);
}

#[test]
fn only_a_group_without_members_is_deleted() {
    let mut world = World::new();
    let delete = |world: &mut World| {
        let outcome = world.coordinator.shard.delete_group(GROUP, world.coordinator.now);
        world.coordinator.step(outcome)
    };
    world.told(&join("a"));
    world.commit("a", 2, 0).unwrap();
    assert_eq!(delete(&mut world), Err(Error::NonEmptyGroup));
    world.told(&beat("a", -1));
    assert_eq!((delete(&mut world), world.listed()), (Ok(()), None));
    assert_eq!(world.send(&beat("a", 2)), Err(Error::UnknownMember));
}

#[test]
fn members_are_limited_in_number_and_in_memory() {
    let mut world = World::new();
    world.config = Config { member_memory: MemberMemory::new(20_000), ..world.config };
    let mut world = world.fail_over();
    world.cluster.configure(|config| config.members_max = 2);
    let wordy = ConsumerHeartbeat { client_id: "x".repeat(20_000), ..join("a") };
    assert_eq!(world.send(&wordy), Err(Error::MemberMemoryFull));
    world.pair(&join("a"), &join("b"));
    assert_eq!(world.send(&join("c")), Err(Error::GroupFull));

    // The group goes on with what it has if its next assignment finds no room.
    world.cluster.put("orders", 1000);
    assert_eq!(world.send(&beat("a", 3)), Err(Error::MemberMemoryFull));
    assert_eq!(world.describe().members[0].assignment[0].indexes, [0, 1]);
    world.coordinator.advance(SESSION);
    assert_eq!(world.config.member_memory.held_bytes(), 0);
}

#[test]
fn a_heartbeat_that_makes_no_sense_leaves_no_record() {
    let mut world = World::new();
    let flawed = [
        ConsumerHeartbeat { requires_member_id: true, ..join("") },
        ConsumerHeartbeat { topics: None, ..join("a") },
        ConsumerHeartbeat { owned: world.owning("a", 0, &[0]).owned, ..join("a") },
        beat("a", -2),
    ];
    for request in flawed {
        assert!(matches!(world.send(&request), Err(Error::InvalidHeartbeat { .. })), "{request:?}");
    }
    assert!(matches!(world.send(&join(&"x".repeat(40_000))), Err(Error::FieldTooLong { .. })));
    let sticky = ConsumerHeartbeat { assignor: Some("sticky".to_owned()), ..join("a") };
    assert!(matches!(world.send(&sticky), Err(Error::UnsupportedAssignor { .. })));
    assert_eq!(world.listed(), None);
    assert_eq!(world.send(&join("")).unwrap().member_id.len(), 22);
}
