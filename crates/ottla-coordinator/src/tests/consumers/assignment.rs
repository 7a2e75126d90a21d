//! The target assignment follows the topics, the subscriptions and the racks.

use super::{World, beat, join};
use crate::testing::seconds;
use crate::{Assignor, ConsumerHeartbeat, Partitions};

fn matching(expression: &str, request: ConsumerHeartbeat) -> ConsumerHeartbeat {
    ConsumerHeartbeat { topics: Some(Vec::new()), expression: Some(expression.to_owned()), ..request }
}

fn target_topics(world: &World) -> Vec<String> {
    world.describe().members[0].target.iter().map(|partitions| partitions.topic.to_string()).collect()
}

#[test]
fn a_topic_that_is_created_grown_and_made_again_is_assigned_anew() {
    let mut world = World::new();
    let request = ConsumerHeartbeat { topics: Some(vec!["later".to_owned()]), ..join("a") };
    assert_eq!(world.told(&request), (2, Some(vec![])));
    world.cluster.put("later", 1);
    assert_eq!(world.told(&beat("a", 2)), (3, Some(vec![0])));

    let mut world = world.fail_over();
    assert_eq!(world.told(&beat("a", 3)).0, 3);
    world.cluster.put("later", 2);
    let owned = world.send(&beat("a", 3)).unwrap().assignment;
    assert_eq!(world.told(&ConsumerHeartbeat { owned, ..beat("a", 4) }), (4, Some(vec![0, 1])));

    world.cluster.delete("later");
    let new_id = world.cluster.put("later", 2);
    assert_eq!(world.told(&beat("a", 4)), (4, Some(vec![])));
    let reply = world.send(&ConsumerHeartbeat { owned: Some(Partitions::new()), ..beat("a", 4) }).unwrap();
    assert_eq!(reply.assignment.unwrap().iter().map(|(id, _)| *id).collect::<Vec<_>>(), [new_id, new_id]);
}

#[test]
fn an_expression_stands_for_the_topics_that_match_and_may_be_described() {
    let mut world = World::new();
    world.cluster.put("orders-secret", 1);
    assert_eq!(world.told(&matching("orders.*", join("a"))), (1, Some(vec![])));
    assert_eq!(world.told(&beat("a", 1)), (2, Some(vec![0, 1, 2, 3])));
    world.cluster.put("orders-eu", 1);
    world.cluster.put("payments", 1);
    world.coordinator.advance(seconds(1));
    assert_eq!([world.told(&beat("a", 2)).0, world.told(&beat("a", 2)).0], [2, 3]);
    assert_eq!(target_topics(&world), ["orders", "orders-eu"]);

    let mut world = world.fail_over();
    assert_eq!(world.told(&beat("a", 3)).0, 3);
    world.told(&matching("pay.*", beat("a", 3)));
    world.told(&beat("a", 3));
    assert_eq!(target_topics(&world), ["payments"]);
    world.told(&matching("", beat("a", 3)));
    assert_eq!(target_topics(&world), [""; 0]);
}

#[test]
fn the_deletion_of_a_matched_topic_raises_the_epoch_once() {
    let mut world = World::new();
    world.told(&matching("orders.*", join("a")));
    world.told(&beat("a", 1));
    world.cluster.delete("orders");
    world.coordinator.advance(seconds(1));
    world.told(&beat("a", 2));
    assert_eq!(world.describe().group_epoch, 3);
}

#[test]
fn a_member_whose_new_expression_matches_nothing_leaves_its_partitions_to_the_others() {
    let mut world = World::new();
    world.pair(&join("a"), &join("b"));
    world.told(&matching("orders.*", beat("b", 3)));
    world.told(&beat("b", 3));
    assert_eq!(world.describe().members[1].target[0].indexes, [2, 3]);
    world.told(&matching("nothing.*", world.owning("b", 3, &[])));
    assert_eq!(world.told(&beat("a", 3)).1, Some(vec![0, 1, 2, 3]));
}

#[test]
fn changes_within_the_assignment_interval_share_an_assignment() {
    let mut world = World::new();
    world.cluster.configure(|config| config.assignment_interval = seconds(1));
    assert_eq!(world.told(&join("a")), (2, Some(vec![0, 1, 2, 3])));
    assert_eq!([world.told(&join("b")), world.told(&join("c"))], [(2, Some(vec![])), (2, Some(vec![]))]);
    world.told(&beat("a", -1));
    assert_eq!((world.told(&beat("b", 2)), world.listed()), ((2, None), Some(("consumer", "Assigning"))));
    world.coordinator.advance(seconds(1));
    assert_eq!(world.told(&beat("b", 2)), (5, Some(vec![0, 1])));
}

#[test]
fn a_member_gives_up_a_topic_that_it_has_left_without_waiting_for_an_assignment() {
    let mut world = World::new();
    world.cluster.configure(|config| config.assignment_interval = seconds(1));
    world.told(&join("a"));
    let leaving = ConsumerHeartbeat { topics: Some(Vec::new()), ..world.owning("a", 2, &[0, 1, 2, 3]) };
    assert_eq!(world.told(&leaving), (2, Some(vec![])));
    assert_eq!(world.told(&world.owning("a", 2, &[])), (2, None));
}

#[test]
fn members_get_the_partitions_of_their_racks_from_the_assignor_that_most_prefer() {
    let mut world = World::new();
    for (member_id, rack_id) in [("a", "r1"), ("b", "r0")] {
        let (rack_id, assignor) = (Some(rack_id.to_owned()), (member_id == "b").then(|| "range".to_owned()));
        world.told(&ConsumerHeartbeat { rack_id, assignor, ..join(member_id) });
    }
    let described = world.describe();
    let targets: Vec<_> = described.members.iter().map(|member| member.target[0].indexes.clone()).collect();
    assert_eq!((described.assignor, targets), (Assignor::Range.name(), vec![vec![1, 3], vec![0, 2]]));
}
