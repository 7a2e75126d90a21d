//! Share groups (KIP-932): their members, and the topics of their queues.

use std::sync::Arc;

use ottla_base::{PartitionIndex, TopicId};

use crate::testing::{
    Coordinator, GROUP, RETENTION, SESSION, TestCluster, committing, config, joining, partition, seconds,
};
use crate::{
    AppendError, Config, ConsumerHeartbeat, ConsumerReply, Error, MemberMemory, Outcome, Partitions, QueueChange,
    QueueWork, ShareHeartbeat,
};

/// A coordinator in a cluster whose topic `jobs` has two partitions.
struct World {
    coordinator: Coordinator,
    cluster: Arc<TestCluster>,
    config: Config,
    jobs: TopicId,
}

impl World {
    fn new() -> World {
        World::with_memory(64 << 20)
    }

    fn with_memory(bytes: usize) -> World {
        let cluster = Arc::new(TestCluster::default());
        let config = Config { cluster: cluster.clone(), member_memory: MemberMemory::new(bytes), ..config() };
        let coordinator = Coordinator::new().fail_over_with(config.clone());
        World { coordinator, jobs: cluster.put("jobs", 2), cluster, config }
    }

    fn fail_over(self) -> World {
        World { coordinator: self.coordinator.fail_over_with(self.config.clone()), ..self }
    }

    fn send(&mut self, request: &ShareHeartbeat) -> Result<ConsumerReply, Error> {
        let Outcome { response, .. } = self.coordinator.shard.share_heartbeat(request, self.coordinator.now);
        self.coordinator.shard.assert_replays(self.coordinator.now);
        response
    }

    /// Sends a heartbeat, and returns the member's epoch and the indexes that it is told.
    fn told(&mut self, request: &ShareHeartbeat) -> (i32, Option<Vec<i32>>) {
        let reply = self.send(request).unwrap();
        (reply.member_epoch, reply.assignment.map(|partitions| partitions.iter().map(|(_, index)| index.0).collect()))
    }

    /// Leaves a group without members that has read `jobs`.
    fn visit(&mut self) {
        self.told(&join("a"));
        self.told(&beat("a", -1));
    }

    fn delete(&mut self) -> Result<(), Error> {
        let outcome = self.coordinator.shard.delete_group(GROUP, self.coordinator.now);
        self.coordinator.step(outcome)
    }

    fn admit_reset(&mut self) -> Result<(), Error> {
        let outcome = self.coordinator.shard.admit_queue_reset(GROUP, &["jobs".to_owned()], self.coordinator.now);
        self.coordinator.step(outcome)
    }

    fn delete_queues(&mut self, topic_ids: &[TopicId]) -> Result<Vec<TopicId>, Error> {
        let outcome = self.coordinator.shard.delete_queues(GROUP, topic_ids, self.coordinator.now);
        self.coordinator.step(outcome)
    }

    /// Does the work of the group's task, which it must have asked for, and returns it.
    fn work(&mut self) -> Vec<QueueWork> {
        assert_eq!(self.coordinator.shard.take_groups_with_work(), [Arc::from(GROUP)]);
        let work = self.coordinator.shard.queue_work(GROUP).response;
        let outcome = self.coordinator.shard.on_queue_work_done(GROUP, &work, self.coordinator.now);
        self.coordinator.step(outcome).unwrap();
        assert_eq!(self.coordinator.shard.queue_work(GROUP).response, []);
        work
    }

    fn topics(&self) -> Vec<TopicId> {
        self.coordinator.shard.queue_topics(GROUP).response.unwrap()
    }

    fn state(&self) -> Option<&'static str> {
        self.coordinator.groups().first().map(|(_, state)| *state)
    }
}

fn beat(member_id: &str, member_epoch: i32) -> ShareHeartbeat {
    ShareHeartbeat { group_id: GROUP.to_owned(), member_id: member_id.to_owned(), member_epoch, ..Default::default() }
}

fn join(member_id: &str) -> ShareHeartbeat {
    join_to(member_id, &["jobs"])
}

fn join_to(member_id: &str, topics: &[&str]) -> ShareHeartbeat {
    ShareHeartbeat { topics: Some(topics.iter().map(ToString::to_string).collect()), ..beat(member_id, 0) }
}

#[test]
fn members_get_partitions_when_they_join_however_long_the_assignment_interval() {
    let mut world = World::new();
    world.cluster.configure_shares(|config| config.assignment_interval = seconds(5));
    assert_eq!(world.told(&join("a")), (2, Some(vec![0, 1])));
    assert_eq!(world.topics(), [world.jobs]);
    assert_eq!(world.told(&join("b")), (3, Some(vec![1])));
    assert_eq!(world.told(&beat("a", 2)), (3, Some(vec![0])));
    assert_eq!(world.told(&beat("a", 3)), (3, None));

    world.told(&beat("b", -1));
    assert_eq!(world.told(&beat("a", 3)), (3, None), "other changes wait for the interval");
    world.coordinator.advance(seconds(5));
    assert_eq!(world.told(&beat("a", 3)), (4, Some(vec![0, 1])));
}

#[test]
fn a_member_whose_responses_are_lost_is_told_again_and_not_fenced() {
    let mut world = World::new();
    world.told(&join("a"));
    world.told(&join("b"));
    world.told(&beat("a", 2));
    world.told(&join("c"));
    let lost = world.told(&beat("a", 2));
    let mut world = world.fail_over();
    assert_eq!(world.told(&beat("a", 2)), (4, Some(lost.1.unwrap())));
    assert_eq!(world.send(&beat("a", 5)), Err(Error::FencedMemberEpoch { current: 4 }));
    assert_eq!(world.send(&beat("stranger", 4)), Err(Error::UnknownMember));
}

#[test]
fn a_silent_member_is_removed_and_the_group_never_expires() {
    let mut world = World::new();
    world.told(&join("a"));
    world.told(&join("b"));
    let mut world = world.fail_over();
    world.coordinator.advance(SESSION / 2);
    world.told(&beat("a", 2));
    world.coordinator.advance(SESSION / 2);
    assert_eq!(world.told(&beat("a", 3)), (4, Some(vec![0, 1])));
    assert_eq!(world.send(&beat("b", 3)), Err(Error::UnknownMember));
    world.coordinator.advance(2 * RETENTION);
    assert_eq!((world.state(), world.topics()), (Some("Empty"), vec![world.jobs]));
}

#[test]
fn with_priorities_every_member_has_a_partition_of_each_topic() {
    let mut world = World::new();
    let urgent = world.cluster.put("urgent", 2);
    let has_both = |world: &mut World, member_id| {
        let assignment: Partitions = world.send(&join_to(member_id, &["jobs", "urgent"])).unwrap().assignment.unwrap();
        [world.jobs, urgent].iter().all(|topic| assignment.iter().any(|(topic_id, _)| topic_id == topic))
    };
    assert_eq!(["a", "b", "a"].map(|id| has_both(&mut world, id)), [true, false, false]);
    world.cluster.configure_shares(|config| config.has_priorities = true);
    assert_eq!(["a", "b", "c"].map(|id| has_both(&mut world, id)), [true; 3]);
}

#[test]
fn a_group_can_assign_every_member_all_partitions_of_its_topics() {
    let mut world = World::new();
    world.told(&join("a"));
    assert_eq!(world.told(&join("b")).1.unwrap().len(), 1);
    world.cluster.configure_shares(|config| config.assigns_all_partitions = true);
    for member_id in ["b", "a", "c"] {
        assert_eq!(world.told(&join(member_id)).1, Some(vec![0, 1]));
    }
    assert_eq!(world.told(&join_to("d", &["mails"])).1, Some(vec![]));
}

#[test]
fn members_get_only_the_topics_that_they_subscribe_to() {
    let mut world = World::new();
    world.told(&join("a"));
    assert_eq!(world.told(&join_to("b", &["mails"])), (3, Some(vec![])));
    let mails = world.cluster.put("mails", 1);
    assert_eq!(world.send(&beat("b", 3)).unwrap().assignment, Some(Partitions::from([(mails, PartitionIndex(0))])));
    assert_eq!(world.told(&beat("a", 2)), (4, None));
}

#[test]
fn an_added_partition_is_assigned_once_it_has_its_queue() {
    let mut world = World::new();
    world.visit();
    assert_eq!(world.coordinator.shard.take_groups_with_work(), []);
    world.cluster.put("jobs", 4);
    let (epoch, assigned) = world.told(&join("a"));
    assert_eq!(assigned, Some(vec![0, 1]));

    let mut world = world.fail_over();
    assert_eq!(world.told(&beat("a", epoch)), (epoch, None));
    assert_eq!(world.work(), [QueueWork { topic_id: world.jobs, partitions: 2..4, change: QueueChange::Create }]);
    assert_eq!(world.told(&beat("a", epoch)), (epoch + 1, Some(vec![0, 1, 2, 3])));
}

#[test]
fn a_topic_that_is_created_again_is_a_new_one() {
    let mut world = World::new();
    world.told(&join("a"));
    world.cluster.delete("jobs");
    let again = world.cluster.put("jobs", 3);
    assert_eq!(world.told(&beat("a", 2)), (3, Some(vec![0, 1, 2])));
    assert_eq!(world.work(), [QueueWork { topic_id: world.jobs, partitions: 0..0, change: QueueChange::Delete }]);
    assert_eq!(world.topics(), [again]);
}

#[test]
fn the_next_coordinator_deletes_the_queues_of_a_deleted_group() {
    let mut world = World::new();
    world.told(&join("a"));
    assert_eq!(world.delete(), Err(Error::NonEmptyGroup));
    world.told(&beat("a", -1));
    world.cluster.put("jobs", 3);
    assert_eq!((world.delete(), world.state()), (Ok(()), Some("Dead")));

    let mut world = world.fail_over();
    assert_eq!(world.work(), [QueueWork { topic_id: world.jobs, partitions: 0..3, change: QueueChange::Delete }]);
    assert_eq!((world.state(), world.config.member_memory.held_bytes()), (None, 0));
    assert_eq!(world.send(&beat("a", 2)), Err(Error::UnknownMember));
}

#[test]
fn a_topic_is_neither_read_nor_reset_while_its_queues_are_being_deleted() {
    let mut world = World::new();
    world.visit();
    world.delete().unwrap();
    assert_eq!(world.admit_reset(), Err(Error::DeletingQueues));
    assert_eq!(world.told(&join("a")), (2, Some(vec![])));
    world.work();
    assert_eq!(world.told(&beat("a", 2)), (3, Some(vec![0, 1])));
}

#[test]
fn offsets_are_set_and_deleted_only_without_members() {
    let mut world = World::new();
    let (jobs, mails) = (world.jobs, world.cluster.put("mails", 1));
    assert_eq!(world.delete_queues(&[jobs]), Err(Error::GroupNotFound));
    assert_eq!((world.admit_reset(), world.state(), world.topics()), (Ok(()), Some("Empty"), vec![jobs]));
    world.told(&join("a"));
    assert_eq!(
        (world.admit_reset(), world.delete_queues(&[jobs])),
        (Err(Error::NonEmptyGroup), Err(Error::NonEmptyGroup))
    );

    world.told(&beat("a", -1));
    assert_eq!(world.delete_queues(&[jobs, mails]), Ok(vec![jobs]));
    assert_eq!(world.delete_queues(&[jobs]), Ok(vec![jobs]), "a repeated request waits for the same deletion");
    world.work();
    assert_eq!((world.state(), world.topics()), (Some("Empty"), vec![]));
}

#[test]
fn a_group_keeps_its_type() {
    let mut world = World::new();
    world.visit();
    assert_eq!(world.coordinator.commit(&committing(partition("jobs", 0), 1)), Err(Error::OtherGroupType));
    assert_eq!(world.coordinator.joined(&joining("", &["range"])), Err(Error::InconsistentProtocol));
    let consumer = ConsumerHeartbeat {
        group_id: GROUP.to_owned(),
        rebalance_timeout_ms: Some(1),
        topics: Some(Vec::new()),
        owned: Some(Partitions::new()),
        ..Default::default()
    };
    assert_eq!(world.coordinator.consumer_heartbeat(&consumer), Err(Error::OtherGroupType));

    world.delete().unwrap();
    world.work();
    world.coordinator.commit(&committing(partition("jobs", 0), 1)).unwrap();
    assert_eq!((world.send(&join("a")), world.admit_reset()), (Err(Error::OtherGroupType), Err(Error::OtherGroupType)));
}

#[test]
fn members_and_their_memory_are_limited() {
    let mut world = World::with_memory(10_000);
    world.cluster.configure_shares(|config| config.members_max = 2);
    assert_eq!(world.send(&join_to("a", &[&"x".repeat(10_000)])), Err(Error::MemberMemoryFull));
    world.told(&join("a"));
    world.told(&join("b"));
    assert_eq!(world.send(&join("c")), Err(Error::GroupFull));
    assert_eq!(world.told(&join("b")), (3, Some(vec![1])));
}

#[test]
fn a_change_that_cannot_be_recorded_is_made_later() {
    let mut world = World::new();
    world.told(&join("a"));
    world.coordinator.fail_appends(Some(AppendError::DiskFull));
    assert_eq!(world.send(&join("b")), Err(AppendError::DiskFull.into()));
    assert_eq!(world.told(&beat("a", 2)), (2, None));
    world.coordinator.advance(2 * SESSION);
    assert_eq!(world.state(), Some("Stable"));
    world.coordinator.fail_appends(None);
    world.coordinator.advance(seconds(1));
    assert_eq!(world.state(), Some("Empty"));
}
