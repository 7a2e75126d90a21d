//! Topologies: the sizes of their topics, and those that are rejected.

use super::{World, counting, internal, joining, joining_with, running, staying, subtopology};
use crate::{CopartitionGroup, Error, InternalTopic, StatusCode, StreamsReply, Subtopology};

/// The first response to a member with `subtopologies`, in a cluster that also has `left` with 3 partitions and `right` with 5.
fn first_reply(subtopologies: Vec<Subtopology>) -> Result<StreamsReply, Error> {
    let mut world = World::new();
    world.cluster.put("left", 3);
    world.cluster.put("right", 5);
    let reply = world.send(&joining_with("a", subtopologies));
    assert_eq!(world.coordinator.groups().len(), usize::from(reply.is_ok()), "a rejected member leaves no group");
    reply
}

fn missing(reply: &StreamsReply) -> String {
    Vec::from_iter(reply.missing_topics.iter().map(|topic| format!("{}={}", topic.name, topic.partitions))).join(" ")
}

/// Joins all inputs of `subtopology`.
fn joined(subtopology: Subtopology) -> Subtopology {
    let group = CopartitionGroup {
        source_topics: (0..subtopology.source_topics.len() as i16).collect(),
        repartition_sources: (0..subtopology.repartition_sources.len() as i16).collect(),
    };
    Subtopology { copartition_groups: vec![group], ..subtopology }
}

#[test]
fn a_group_has_no_tasks_until_its_topics_are_right() {
    let mut world = World::new();
    ["orders", "shuffled", "state"].into_iter().for_each(|name| world.cluster.delete(name));
    let reply = world.send(&joining("a")).unwrap();
    assert_eq!(
        (reply.statuses[0].detail.as_str(), missing(&reply).as_str()),
        ("Source topics orders are missing.", "")
    );

    world.cluster.put("orders", 1);
    let reply = world.send(&staying("a", 2)).unwrap();
    assert_eq!((reply.statuses[0].code, world.state()), (StatusCode::MissingInternalTopics, "NotReady"));
    assert_eq!(missing(&reply), "shuffled=1 state=1");

    world.cluster.put("shuffled", 1);
    world.cluster.put("state", 1);
    assert_eq!((world.beat(&staying("a", 3)), world.state()), ((4, "0_0 1_0".to_owned()), "Stable"));

    world.cluster.put("orders", 2);
    let reply = world.send(&running("a", 4, "0_0 1_0")).unwrap();
    assert_eq!(
        (reply.statuses[0].code, reply.tasks),
        (StatusCode::IncorrectlyPartitionedTopics, Some(Default::default()))
    );
}

#[test]
fn repartition_topics_follow_the_widest_writer_unless_they_have_a_size() {
    let fixed = InternalTopic { partitions: 7, ..internal("y") };
    let last = Subtopology {
        repartition_sources: vec![fixed],
        changelog_topics: vec![internal("z")],
        ..subtopology("0", &[], &[], &[])
    };
    let reply = first_reply(vec![
        last,
        subtopology("1", &[], &["x"], &["y"]),
        subtopology("2", &["left"], &[], &["x"]),
        subtopology("3", &["right"], &[], &["x"]),
    ]);
    assert_eq!(missing(&reply.unwrap()), "x=5 y=7 z=7");
}

#[test]
fn the_cycle_of_a_foreign_key_join_takes_the_sizes_of_its_tables() {
    let reply = first_reply(vec![
        joined(subtopology("0", &["left"], &["responses"], &["subscriptions", "later"])),
        joined(subtopology("1", &["right"], &["subscriptions"], &["responses"])),
        subtopology("2", &[], &["later"], &[]),
    ]);
    assert_eq!(missing(&reply.unwrap()), "later=3 responses=3 subscriptions=5");
}

#[test]
fn joined_topics_of_different_sizes_are_reported() {
    let reply = first_reply(vec![joined(subtopology("0", &["left", "right"], &[], &[]))]).unwrap();
    assert_eq!(
        reply.statuses[0].detail,
        "Following topics do not have the same number of partitions: [{left=3, right=5}]"
    );
}

#[test]
fn a_topology_that_contradicts_itself_is_rejected() {
    let reader = |id: &str| subtopology(id, &["left"], &[], &[]);
    let outside = CopartitionGroup { source_topics: vec![-1], repartition_sources: Vec::new() };
    let sized = InternalTopic { partitions: 3, ..internal("x") };
    for (subtopologies, words) in [
        (vec![subtopology("0", &[], &["x"], &["y"]), subtopology("1", &[], &["y"], &["x"])], "does not follow"),
        (vec![subtopology("0", &[], &[], &[])], "No source topics"),
        (vec![reader("0"), reader("1")], "read twice"),
        (vec![reader("0"), subtopology("0", &["right"], &[], &[])], "defined twice"),
        (vec![Subtopology { copartition_groups: vec![outside], ..reader("0") }], "does not read"),
        (vec![Subtopology { changelog_topics: vec![sized], ..reader("0") }], "undefined partition count"),
        (vec![reader(&"0".repeat(256))], "too long"),
        (vec![reader("0"); 1001], "more than"),
    ] {
        let result = first_reply(subtopologies);
        assert!(matches!(&result, Err(Error::InvalidTopology { flaw }) if flaw.contains(words)), "{words}: {result:?}");
    }
}

#[test]
fn a_member_with_another_topology_is_rejected() {
    let mut world = World::new();
    world.beat(&joining("a"));
    let result = world.send(&joining_with("b", counting()[..1].to_vec()));
    assert!(matches!(result, Err(Error::InvalidHeartbeat { .. })), "{result:?}");
}
