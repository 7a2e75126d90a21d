//! A classic group becomes a consumer group and a classic one again, while its members read.

use bytes::Bytes;

use super::{World, beat, join, join_classic, orders_assignment};
use crate::testing::{GROUP, REBALANCE, joining, partition, seconds, syncing};
use crate::{Error, JoinGroup, JoinedGroup, SyncGroup};

impl World {
    /// A classic group whose only member has `assignment`.
    fn classic_group(&mut self, request: &JoinGroup, assignment: Bytes) -> JoinedGroup {
        let joined = self.coordinator.joined(request).unwrap();
        let assignments = vec![(joined.member_id.to_string(), assignment)];
        let ticket = self.coordinator.sync(&SyncGroup { assignments, ..syncing(&joined) });
        self.coordinator.sync_result(ticket).unwrap();
        joined
    }

    fn classic_reader(&mut self) -> JoinedGroup {
        self.classic_group(&join_classic("", &[]), orders_assignment(&[0, 1, 2, 3]))
    }

    /// Lets a classic member of a consumer group join and sync. Returns the indexes that it is given.
    fn rejoin(&mut self, member: &mut JoinedGroup, owned: &[i32]) -> Vec<i32> {
        *member = self.coordinator.joined(&join_classic(&member.member_id, owned)).unwrap();
        let ticket = self.coordinator.sync(&syncing(member));
        let synced = self.coordinator.sync_result(ticket).unwrap();
        self.decode(&synced.assignment).iter().map(|(_, index)| index.0).collect()
    }
}

#[test]
fn a_classic_member_hands_partitions_to_a_newer_one_and_gets_its_group_back() {
    let mut world = World::new();
    let mut old = world.classic_reader();
    assert_eq!(world.told(&join("new")), (2, Some(vec![])));
    assert_eq!(world.coordinator.shard.describe_group(GROUP).response, Err(Error::OtherGroupType));
    assert_eq!(world.coordinator.heartbeat(&old), Err(Error::RebalanceInProgress));
    assert_eq!(world.commit(&old.member_id, 1, 3), Ok(()));
    assert_eq!(world.rejoin(&mut old, &[0, 1, 2, 3]), [0, 1]);

    let mut world = world.fail_over();
    assert_eq!(world.told(&beat("new", 2)), (2, Some(vec![])));
    assert_eq!(world.rejoin(&mut old, &[0, 1]), [0, 1]);
    assert_eq!(world.told(&beat("new", 2)), (2, Some(vec![2, 3])));
    assert_eq!((world.coordinator.heartbeat(&old), world.listed()), (Ok(()), Some(("consumer", "Stable"))));

    world.told(&beat("new", -1));
    assert_eq!(world.listed(), Some(("classic", "PreparingRebalance")));
    assert_eq!(world.commit(&old.member_id, 2, 0), Ok(()));
    assert_eq!(world.coordinator.heartbeat(&old), Err(Error::RebalanceInProgress));
    let joined = world.coordinator.joined(&join_classic(&old.member_id, &[0, 1])).unwrap();
    assert_eq!((joined.generation_id, joined.leader), (3, old.member_id));
    assert_eq!(world.coordinator.committed(&partition("orders", 3)), Some(7));
}

#[test]
fn a_downgrade_fences_no_member_of_an_older_epoch() {
    let mut world = World::new();
    let old = world.classic_reader();
    // The second round upgrades the group before its rebalance has ended.
    for _ in 0..2 {
        world.told(&join("new"));
        assert_eq!(world.coordinator.heartbeat(&old), Err(Error::RebalanceInProgress));
        world.told(&beat("new", -1));
        assert_eq!(world.listed(), Some(("classic", "PreparingRebalance")));
        assert_eq!(world.coordinator.heartbeat(&old), Err(Error::RebalanceInProgress));
        assert_eq!(world.commit(&old.member_id, 1, 0), Ok(()));
    }
    world.coordinator.joined(&join_classic(&old.member_id, &[0, 1, 2, 3])).unwrap();
    assert_eq!(world.coordinator.heartbeat(&old), Err(Error::IllegalGeneration { current: 4 }));
}

#[test]
fn the_rebalance_after_a_downgrade_survives_a_failover() {
    let mut world = World::new();
    let mut old = world.classic_reader();
    world.told(&join("new"));
    assert_eq!(world.rejoin(&mut old, &[]), [0, 1]);
    world.told(&beat("new", -1));
    assert_eq!(world.fail_over().coordinator.heartbeat(&old), Err(Error::RebalanceInProgress));
}

#[test]
fn a_group_that_was_downgraded_without_a_rebalance_notices_new_partitions() {
    let mut world = World::new();
    world.told(&crate::ConsumerHeartbeat { instance_id: Some("desk".to_owned()), ..join("new") });
    let classic = JoinGroup { group_instance_id: Some("desk".to_owned()), ..join_classic("", &[]) };
    let old = world.coordinator.joined(&classic).unwrap();
    assert_eq!((world.coordinator.heartbeat(&old), world.listed()), (Ok(()), Some(("classic", "Stable"))));
    world.cluster.put("orders", 5);
    assert_eq!(world.coordinator.heartbeat(&old), Err(Error::RebalanceInProgress));
}

#[test]
fn an_upgrade_in_the_middle_of_a_rebalance_spares_what_members_still_read() {
    let mut world = World::new();
    let old = world.classic_reader();
    // The second member's arrival has been answered, and the third's voids that generation with all assignments.
    world.coordinator.join(&join_classic("", &[]));
    world.coordinator.joined(&join_classic(&old.member_id, &[0, 1, 2, 3])).unwrap();
    let parked = world.coordinator.join(&join_classic("", &[]));
    assert_eq!(world.told(&join("new")).1, Some(vec![]));
    assert_eq!(world.coordinator.join_result(parked), Err(Error::NotCoordinator));
}

#[test]
fn a_classic_member_that_does_not_join_is_removed_after_its_rebalance_timeout() {
    let mut world = World::new();
    let old = world.classic_reader();
    world.told(&join("new"));
    for _ in 0..REBALANCE.as_secs() / 5 {
        assert_eq!(world.coordinator.heartbeat(&old), Err(Error::RebalanceInProgress));
        assert_eq!(world.told(&beat("new", 2)), (2, None));
        world.coordinator.advance(seconds(5));
    }
    assert_eq!(world.told(&beat("new", 2)), (3, Some(vec![0, 1, 2, 3])));
}

#[test]
fn a_static_member_changes_its_protocol_and_keeps_its_partitions() {
    let mut world = World::new();
    let classic = JoinGroup { group_instance_id: Some("desk".to_owned()), ..join_classic("", &[]) };
    world.classic_group(&classic, orders_assignment(&[0, 1, 2, 3]));
    let newer = crate::ConsumerHeartbeat { instance_id: Some("desk".to_owned()), ..join("new") };
    assert_eq!(world.told(&newer), (1, Some(vec![0, 1, 2, 3])));
    assert_eq!(world.describe().members.len(), 1);
    assert_eq!(
        world.coordinator.leave(&[("", Some("desk")), ("gone", None)]),
        Ok(vec![Ok(()), Err(Error::UnknownMember)])
    );
    assert_eq!(world.listed(), Some(("consumer", "Empty")));
}

#[test]
fn an_upgrade_assigns_the_partitions_that_the_classic_leader_has_missed() {
    let mut world = World::new();
    let classic = JoinGroup { group_instance_id: Some("desk".to_owned()), ..join_classic("", &[]) };
    world.classic_group(&classic, orders_assignment(&[0, 1]));
    let newer = crate::ConsumerHeartbeat { instance_id: Some("desk".to_owned()), ..join("new") };
    assert_eq!(world.told(&newer), (2, Some(vec![0, 1, 2, 3])));
}

#[test]
fn a_group_without_members_changes_its_type_whatever_the_policy() {
    let mut world = World::new();
    world.cluster.configure(|config| (config.may_upgrade, config.may_downgrade) = (false, false));
    let old = world.classic_reader();
    world.commit(&old.member_id, 1, 0).unwrap();
    assert!(matches!(world.send(&join("new")), Err(Error::CannotUpgrade { .. })));
    world.coordinator.leave(&[(&old.member_id, None)]).unwrap();
    world.told(&join("new"));
    assert_eq!(world.coordinator.joined(&join_classic("", &[])), Err(Error::InconsistentProtocol));

    world.cluster.configure(|config| config.may_upgrade = true);
    let mut guest = world.coordinator.joined(&join_classic("", &[])).unwrap();
    world.told(&beat("new", -1));
    assert_eq!(world.rejoin(&mut guest, &[]), [0, 1, 2, 3]);
    assert_eq!((world.coordinator.heartbeat(&guest), world.listed()), (Ok(()), Some(("consumer", "Stable"))));
    world.coordinator.leave(&[(&guest.member_id, None)]).unwrap();
    world.classic_reader();
    assert_eq!(world.listed(), Some(("classic", "Stable")));
    assert_eq!(world.coordinator.committed(&partition("orders", 0)), Some(7));
}

#[test]
fn groups_whose_assignments_the_coordinator_cannot_make_stay_classic() {
    let plain = orders_assignment(&[0]);
    let with_user_data = Bytes::from([&plain[..plain.len() - 4], &[0, 0, 0, 1, 7]].concat());
    let first_join = |name| JoinGroup { requires_known_member_id: false, ..joining("", &[name]) };
    let connect = JoinGroup { protocol_type: "connect".to_owned(), ..first_join("range") };
    for (request, assignment) in
        [(connect, plain), (first_join("stream"), with_user_data), (first_join("range"), "x".into())]
    {
        let mut world = World::new();
        world.classic_group(&request, assignment);
        assert!(matches!(world.send(&join("new")), Err(Error::CannotUpgrade { .. })), "{request:?}");
        assert_eq!(world.listed(), Some(("classic", "Stable")));
    }
}
