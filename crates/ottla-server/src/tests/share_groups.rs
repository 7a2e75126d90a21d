//! Tests of the work that the coordinator of a share group has for the leaders of its queues. All parts are real, on one broker.

use std::time::Duration;

use ottla_base::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use ottla_broker::topics::internal::{CONSUMER_OFFSETS, QUEUE_STATE};
use ottla_broker::wire;
use ottla_net::timer;
use ottla_protocol::messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic;
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use ottla_protocol::messages::{
    AlterShareGroupOffsetsRequest, CreatePartitionsRequest, DeleteGroupsRequest, DescribeShareGroupOffsetsRequest,
    GroupId, ListGroupsRequest, ShareGroupHeartbeatRequest,
};
use ottla_protocol::{ErrorCode, Request};

use crate::testing::{LedPartition, TestBroker, run};

const EPOCH: LeaderEpoch = LeaderEpoch(0);

/// The positions of the coordinators' partitions in [`Story::led`].
const GROUPS: usize = 0;
const STATE: usize = 1;

/// A broker that leads the only partitions of the coordinators, and that of the topic `jobs`.
struct Story {
    broker: TestBroker,
    jobs: TopicId,
    led: Vec<LedPartition>,
}

impl Story {
    async fn begin() -> Story {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let jobs = broker.create_topic("jobs", 1, &[BrokerId(1)]).await;
        let mut story = Story { broker, jobs, led: Vec::new() };
        for name in [CONSUMER_OFFSETS, QUEUE_STATE] {
            let topic_id = story.broker.create_topic(name, 1, &[BrokerId(1)]).await;
            story.lead(name, topic_id, 0);
        }
        story.lead("jobs", jobs, 0);
        story.pass(Duration::from_millis(100)).await;
        story
    }

    fn lead(&mut self, name: &str, topic_id: TopicId, index: i32) {
        let led = LedPartition::of_topic((name, topic_id), PartitionIndex(index), EPOCH);
        self.broker.replicas().insert(led.partition.clone());
        self.broker.coordinators().lead(&led.partition, EPOCH);
        self.led.push(led);
    }

    /// Waits for `future`, and makes all records durable as soon as they are written.
    async fn syncing<R>(&self, future: impl Future<Output = R>) -> R {
        let mut future = Box::pin(future);
        loop {
            if let Ok(output) = timer::timeout(Duration::from_millis(20), &mut future).await {
                return output;
            }
            for led in &self.led {
                led.syncs.run_all();
            }
        }
    }

    /// Lets the paused clock advance.
    async fn pass(&self, time: Duration) {
        self.syncing(timer::sleep(time)).await;
    }

    async fn call<R: Request>(&self, version: i16, request: R) -> R::Response {
        self.syncing(self.broker.call(version, request)).await
    }

    /// Joins the group, or joins it again, and returns the member's partitions.
    async fn assignment(&self) -> Vec<i32> {
        let response = self.call(1, joining(group())).await;
        response.assignment.expect("it has joined").topic_partitions.into_iter().flat_map(|it| it.partitions).collect()
    }

    async fn start_offset(&self, index: i32) -> i64 {
        let topic = DescribeShareGroupOffsetsRequestTopic::default().with_topic_name(wire::topic_name("jobs"));
        let topics = Some(vec![topic.with_partitions(vec![index])]);
        let groups = vec![DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group()).with_topics(topics)];
        let response = self.call(1, DescribeShareGroupOffsetsRequest::default().with_groups(groups)).await;
        let partition = &response.groups[0].topics[0].partitions[0];
        assert_eq!(partition.error_code, 0);
        partition.start_offset
    }

    async fn states(&self) -> Vec<String> {
        let listed = self.call(5, ListGroupsRequest::default()).await;
        assert_eq!(listed.error_code, 0);
        listed.groups.iter().map(|group| group.group_state.to_string()).collect()
    }
}

fn group() -> GroupId {
    GroupId(wire::text("workers"))
}

fn joining(group_id: GroupId) -> ShareGroupHeartbeatRequest {
    let request = ShareGroupHeartbeatRequest::default().with_group_id(group_id).with_member_id(wire::text("a"));
    request.with_subscribed_topic_names(Some(vec![wire::topic_name("jobs")]))
}

fn setting_offset(group_id: GroupId) -> AlterShareGroupOffsetsRequest {
    let topic = AlterShareGroupOffsetsRequestTopic::default().with_topic_name(wire::topic_name("jobs"));
    let topics = vec![topic.with_partitions(vec![Default::default()])];
    AlterShareGroupOffsetsRequest::default().with_group_id(group_id).with_topics(topics)
}

#[test]
fn an_added_partition_is_assigned_only_once_its_leader_has_created_the_queue() {
    run(async {
        let mut story = Story::begin().await;
        assert_eq!(story.assignment().await, [0]);
        let topic = CreatePartitionsTopic::default().with_name(wire::topic_name("jobs")).with_assignments(None);
        let grow = CreatePartitionsRequest::default().with_topics(vec![topic.with_count(2)]).with_timeout_ms(1000);
        assert_eq!(story.call(3, grow).await.results[0].error_code, 0);
        story.assignment().await;
        story.pass(Duration::from_secs(5)).await;
        assert_eq!(story.assignment().await, [0], "the new partition has no leader yet");

        story.lead("jobs", story.jobs, 1);
        story.pass(Duration::from_secs(2)).await;
        assert_eq!(story.assignment().await, [0, 1]);
        assert_eq!([story.start_offset(0).await, story.start_offset(1).await], [-1, 0]);
    });
}

#[test]
fn the_next_coordinator_finishes_the_deletion_of_a_group() {
    run(async {
        let story = Story::begin().await;
        assert_eq!(story.call(0, setting_offset(group())).await.responses[0].partitions[0].error_code, 0);
        assert_eq!(story.start_offset(0).await, 0);
        let coordinators = story.broker.coordinators();
        coordinators.leave(story.led[STATE].partition.topic_partition());
        let deleted = story.call(2, DeleteGroupsRequest::default().with_groups_names(vec![group()])).await;
        assert_eq!(deleted.results[0].error_code, ErrorCode::CoordinatorNotAvailable.code());
        assert_eq!(story.states().await, ["Dead"]);

        coordinators.leave(story.led[GROUPS].partition.topic_partition());
        story.pass(Duration::from_secs(60)).await;
        [GROUPS, STATE].into_iter().for_each(|at| coordinators.lead(&story.led[at].partition, EPOCH));
        story.pass(Duration::from_secs(30)).await;
        assert_eq!((story.states().await, story.start_offset(0).await), (Vec::new(), -1));
    });
}

/// Its deletion would never end, because the leaders refuse every command about it.
#[test]
fn a_group_whose_id_is_too_long_for_queues_is_not_created() {
    run(async {
        let (story, long) = (Story::begin().await, GroupId(wire::text("x".repeat(513))));
        let codes = [
            story.call(1, joining(long.clone())).await.error_code,
            story.call(0, setting_offset(long)).await.error_code,
        ];
        assert_eq!((codes, story.states().await), ([ErrorCode::InvalidGroupId.code(); 2], Vec::new()));
    });
}
