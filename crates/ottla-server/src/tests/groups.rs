//! Tests of whole requests to a group coordinator, encoded frames in and out. The shard is real and has its log on a simulated disk. The
//! test decides when the log becomes durable.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, TopicPartition};
use ottla_broker::coordinators::partition_of;
use ottla_broker::groups::write_marker;
use ottla_broker::topics::internal::CONSUMER_OFFSETS;
use ottla_broker::wire;
use ottla_coordinator::{CommitOffsets, OffsetToCommit, Producer};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_topics_request::CreatableTopic;
use ottla_protocol::messages::delete_topics_request::DeleteTopicState;
use ottla_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
    LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest, StrBytes, SyncGroupRequest,
};
use ottla_records::TransactionResult;
use ottla_replica::{Marker, MarkerTerms, TransactionGuard};

use crate::testing::{LedPartition, TestBroker, run};

const GROUP: &str = "billing";
const EPOCH: LeaderEpoch = LeaderEpoch(3);
/// Longer than any timeout of the broker.
const LONG: Duration = Duration::from_secs(600);

/// A broker that coordinates [`GROUP`], with a topic `orders`.
struct Story {
    broker: TestBroker,
    /// The partition that the group belongs to.
    led: LedPartition,
}

impl Story {
    async fn begin() -> Story {
        let story = Story::begin_to_load().await;
        story.make_durable().await;
        let found = story.broker.call(3, FindCoordinatorRequest::default().with_key(wire::text(GROUP))).await;
        assert_eq!((found.error_code, found.node_id.0), (0, 1), "{found:?}");
        story
    }

    /// The story at the moment in which the node has become the coordinator. The load begins when the test waits for something.
    async fn begin_to_load() -> Story {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        create_topic(&broker, "orders").await;
        // The lookup creates `__consumer_offsets`. No broker leads its partitions yet, so the client gets an error instead of a
        // coordinator.
        let found = broker.call(3, FindCoordinatorRequest::default().with_key(wire::text(GROUP))).await;
        assert_eq!(found.error_code, ErrorCode::CoordinatorNotAvailable.code(), "{found:?}");
        let index = partition_of(CONSUMER_OFFSETS, GROUP, &broker.image()).expect("the topic is there");
        let led = LedPartition::new(CONSUMER_OFFSETS, index, EPOCH);
        broker.coordinators().lead(&led.partition, EPOCH);
        Story { broker, led }
    }

    /// Makes the records written so far durable, after giving every task a chance to run.
    async fn make_durable(&self) {
        timer::sleep(Duration::from_millis(1)).await;
        self.led.syncs.run_all();
    }

    /// Waits for a response, and makes all records durable as soon as they are written.
    async fn response<R>(&self, response: impl Future<Output = R>) -> R {
        let mut response = Box::pin(response);
        loop {
            match timer::timeout(Duration::from_millis(5), &mut response).await {
                Ok(response) => return response,
                Err(_) => self.led.syncs.run_all(),
            };
        }
    }

    async fn join(&self, version: i16, member_id: &str) -> JoinGroupResponse {
        self.response(self.broker.call(version, joining(member_id))).await
    }

    async fn committed_offset(&self) -> i64 {
        let response = self.response(self.broker.call(5, fetching())).await;
        assert_eq!(response.error_code, 0);
        response.topics[0].partitions[0].committed_offset
    }
}

fn joining(member_id: &str) -> JoinGroupRequest {
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(StrBytes::from_static_str("range"))
        .with_metadata(Bytes::from_static(b"topics"));
    JoinGroupRequest::default()
        .with_group_id(group())
        .with_member_id(wire::text(member_id))
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000)
        .with_protocol_type(StrBytes::from_static_str("consumer"))
        .with_protocols(vec![protocol])
}

/// A request for the group's offset of the first partition of `orders`.
fn fetching() -> OffsetFetchRequest {
    let topic =
        OffsetFetchRequestTopic::default().with_name(wire::topic_name("orders")).with_partition_indexes(vec![0]);
    OffsetFetchRequest::default().with_group_id(group()).with_topics(Some(vec![topic]))
}

async fn create_topic(broker: &TestBroker, name: &str) {
    let topic =
        CreatableTopic::default().with_name(wire::topic_name(name)).with_num_partitions(1).with_replication_factor(-1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000);
    assert_eq!(broker.call(7, request).await.topics[0].error_code, 0);
}

fn group() -> GroupId {
    GroupId(StrBytes::from_static_str(GROUP))
}

fn commit(generation_id: i32) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_partition_index(0).with_committed_offset(42);
    let topic =
        OffsetCommitRequestTopic::default().with_name(wire::topic_name("orders")).with_partitions(vec![partition]);
    OffsetCommitRequest::default()
        .with_group_id(group())
        .with_generation_id_or_member_epoch(generation_id)
        .with_topics(vec![topic])
}

fn code(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).expect("a code of Kafka's")
}

#[test]
fn a_commit_and_later_reads_respond_only_once_the_commit_is_durable() {
    run(async {
        let story = Story::begin().await;
        let mut committed = Box::pin(story.broker.call(8, commit(-1)));
        let short = Duration::from_secs(1);
        assert!(timer::timeout(short, &mut committed).await.is_err(), "it is in the page cache only");
        let mut described = Box::pin(story.broker.call(6, DescribeGroupsRequest::default().with_groups(vec![group()])));
        assert!(timer::timeout(short, &mut described).await.is_err(), "the read depends on the commit");

        story.make_durable().await;
        assert_eq!(committed.await.topics[0].partitions[0].error_code, 0);
        assert_eq!(code(described.await.groups[0].error_code), ErrorCode::None);
        assert_eq!(story.committed_offset().await, 42);
    });
}

#[test]
fn a_commit_that_is_not_durable_in_time_gets_coordinator_not_available() {
    run(async {
        let story = Story::begin().await;
        let committed = timer::timeout(LONG, story.broker.call(8, commit(-1))).await.expect("it has a deadline");
        assert_eq!(code(committed.topics[0].partitions[0].error_code), ErrorCode::CoordinatorNotAvailable);
    });
}

#[test]
fn an_offset_that_is_not_durable_in_time_gets_not_coordinator() {
    run(async {
        let story = Story::begin().await;
        let committed = story.broker.call(8, commit(-1));
        let fetched = async { (story.broker.call(1, fetching()).await, story.broker.call(5, fetching()).await) };
        let (_, (old, new)) = tokio::join!(committed, fetched);
        let codes = [old.topics[0].partitions[0].error_code, new.error_code].map(code);
        assert_eq!(codes, [ErrorCode::NotCoordinator; 2], "Java consumers up to 3.8 know no other");
    });
}

#[test]
fn members_keep_their_places_while_the_coordinator_loads() {
    run(async {
        let story = Story::begin_to_load().await;
        let broker = &story.broker;
        for version in [0, 4] {
            let beat = HeartbeatRequest::default().with_group_id(group()).with_member_id(wire::text("member"));
            assert_eq!(code(broker.call(version, beat).await.error_code), ErrorCode::None);
            let sync = SyncGroupRequest::default().with_group_id(group()).with_member_id(wire::text("member"));
            assert_eq!(code(broker.call(version, sync).await.error_code), ErrorCode::RebalanceInProgress);
        }
        let loading = ErrorCode::CoordinatorLoadInProgress;
        assert_eq!(code(broker.call(5, joining("member")).await.error_code), loading);
        assert_eq!(code(broker.call(8, commit(1)).await.topics[0].partitions[0].error_code), loading);
        assert_eq!(code(broker.call(5, fetching()).await.error_code), loading);
        assert_eq!(code(broker.call(4, ListGroupsRequest::default()).await.error_code), loading);

        story.make_durable().await;
        assert_eq!(story.committed_offset().await, -1, "it is loaded");
    });
}

#[test]
fn a_group_goes_on_as_soon_as_a_full_disk_has_room() {
    run(async {
        let story = Story::begin().await;
        let joined = story.join(3, "").await;
        let sync = SyncGroupRequest::default().with_group_id(group()).with_generation_id(1);
        let sync = sync.with_member_id(joined.member_id.clone());
        assert_eq!(story.response(story.broker.call(3, sync)).await.error_code, 0);

        story.led.disk.set_capacity(Some(0));
        let refused = loop {
            let commit = commit(1).with_member_id(joined.member_id.clone());
            let committed = story.response(story.broker.call(8, commit)).await;
            match code(committed.topics[0].partitions[0].error_code) {
                ErrorCode::None => {}
                refused => break refused,
            }
        };
        assert_eq!(refused, ErrorCode::CoordinatorLoadInProgress, "after which clients try again");
        let leave = LeaveGroupRequest::default().with_group_id(group()).with_member_id(joined.member_id.clone());
        assert_eq!(code(story.response(story.broker.call(2, leave)).await.error_code), ErrorCode::None);
        let describe = DescribeGroupsRequest::default().with_groups(vec![group()]);
        let described = story.response(story.broker.call(5, describe)).await.groups.remove(0);
        assert!(described.members.is_empty(), "nobody has to wait for the end of its session: {described:?}");

        let next = story.join(3, "").await;
        assert_eq!((next.error_code, next.members.len()), (0, 1));
        let sync = SyncGroupRequest::default().with_group_id(group()).with_generation_id(next.generation_id);
        let sync = sync.with_member_id(next.member_id.clone());
        let mut refused = Box::pin(story.broker.call(3, sync.clone()));
        assert!(timer::timeout(Duration::from_millis(900), &mut refused).await.is_err(), "clients try again at once");
        assert_eq!(code(refused.await.error_code), ErrorCode::NotCoordinator);

        story.led.disk.set_capacity(None);
        let next = story.join(3, &next.member_id).await;
        let sync = sync.with_generation_id(next.generation_id);
        assert_eq!(code(story.response(story.broker.call(3, sync)).await.error_code), ErrorCode::None);
    });
}

#[test]
fn a_single_member_gets_its_id_joins_and_receives_its_own_assignment() {
    run(async {
        let story = Story::begin().await;
        let refused = story.join(4, "").await;
        assert_eq!(code(refused.error_code), ErrorCode::MemberIdRequired);
        let joined = story.join(4, &refused.member_id).await;
        assert_eq!((joined.error_code, joined.generation_id, joined.members.len()), (0, 1, 1), "{joined:?}");
        assert_eq!(joined.leader, joined.member_id);

        let assignment = SyncGroupRequestAssignment::default()
            .with_member_id(joined.member_id.clone())
            .with_assignment(Bytes::from_static(b"all"));
        let sync = SyncGroupRequest::default()
            .with_group_id(group())
            .with_generation_id(1)
            .with_member_id(joined.member_id.clone())
            .with_assignments(vec![assignment]);
        let synced = story.response(story.broker.call(3, sync)).await;
        assert_eq!((synced.error_code, &synced.assignment[..]), (0, &b"all"[..]));

        let beat = HeartbeatRequest::default().with_group_id(group()).with_generation_id(1);
        let beat = beat.with_member_id(joined.member_id.clone());
        assert_eq!(story.response(story.broker.call(3, beat)).await.error_code, 0);
    });
}

#[test]
fn a_waiting_join_gets_not_coordinator_when_leadership_is_lost() {
    run(async {
        let story = Story::begin().await;
        let joined = story.join(3, "").await;
        assert_eq!(joined.error_code, 0);
        // A second member waits for the first one to rejoin.
        let mut waiting = Box::pin(story.join(3, ""));
        assert!(timer::timeout(Duration::from_secs(1), &mut waiting).await.is_err());
        story.broker.coordinators().leave(story.led.partition.topic_partition());
        assert_eq!(code(waiting.await.error_code), ErrorCode::NotCoordinator);
        let refused = story.broker.call(8, commit(-1)).await;
        assert_eq!(code(refused.topics[0].partitions[0].error_code), ErrorCode::NotCoordinator);
    });
}

#[test]
fn a_recreated_topic_does_not_inherit_the_committed_offsets_of_the_deleted_one() {
    run(async {
        let story = Story::begin().await;
        story.response(story.broker.call(8, commit(-1))).await;
        assert_eq!(story.committed_offset().await, 42);
        story.recreate_orders().await;
        assert_eq!(story.committed_offset().await, -1, "though the coordinator was not told of the deletion");
    });
}

#[test]
fn a_recreated_topic_does_not_inherit_an_offset_with_a_retention_time() {
    run(async {
        let story = Story::begin().await;
        story.response(story.broker.call(2, commit(-1).with_retention_time_ms(600_000))).await;
        assert_eq!(story.committed_offset().await, 42);
        story.recreate_orders().await;
        story.reload().await;
        assert_eq!(story.committed_offset().await, -1);
    });
}

const PRODUCER: Producer = Producer { id: ProducerId(7), epoch: ProducerEpoch(0) };

impl Story {
    /// Deletes `orders` and creates it again. The coordinator is not told.
    async fn recreate_orders(&self) {
        let named = DeleteTopicState::default().with_name(Some(wire::topic_name("orders")));
        self.broker.call(6, DeleteTopicsRequest::default().with_topics(vec![named]).with_timeout_ms(60_000)).await;
        create_topic(&self.broker, "orders").await;
    }

    /// Has the shard loaded anew, in the next leader epoch.
    async fn reload(&self) {
        let next_epoch = LeaderEpoch(EPOCH.0 + 1);
        self.led.lead(next_epoch);
        self.broker.coordinators().lead(&self.led.partition, next_epoch);
        self.make_durable().await;
    }

    fn guard(&self) -> TransactionGuard {
        self.led.partition.guard_transaction(PRODUCER.id, PRODUCER.epoch, i32::MAX).expect("it is led")
    }

    /// Commits `offset` in the transaction of [`PRODUCER`], to which its coordinator has agreed under `guard`.
    async fn commit_under(&self, guard: TransactionGuard, offset: i64) -> Result<(), ErrorCode> {
        let image = self.broker.image();
        let topic = image.topics.by_name("orders").expect("it is there");
        let offset = OffsetToCommit {
            topic_partition: TopicPartition::new(topic.name.clone(), PartitionIndex(0)),
            topic_id: Some(topic.topic_id),
            offset: Offset(offset),
            leader_epoch: None,
            metadata: String::new(),
        };
        let request = CommitOffsets {
            group_id: GROUP.to_owned(),
            member_id: String::new(),
            group_instance_id: None,
            generation_id: -1,
            retention: None,
            offsets: vec![offset],
        };
        let shard = self.broker.coordinators().of_group(GROUP, &image)?;
        let results =
            self.response(shard.commit_in_transaction(&request, PRODUCER, Some(&guard)).acknowledged()).await?;
        assert_eq!(results, Ok(vec![Ok(())]));
        Ok(())
    }

    /// Appends the marker of [`PRODUCER`]'s transaction, which is not durable yet.
    fn end_transaction(&self, result: TransactionResult) {
        let Producer { id: producer_id, epoch: producer_epoch } = PRODUCER;
        let marker = Marker { producer_id, producer_epoch, result, coordinator_epoch: 0, has_raised_epoch: false };
        let (partition, now) = (&self.led.partition, self.broker.broker().clock().wall());
        let append = |leader_epoch| {
            let terms = MarkerTerms { leader_epoch: Some(leader_epoch), ..MarkerTerms::default() };
            Ok(partition.append_marker(&marker, terms, true, now).expect("it is appended").end_offset)
        };
        write_marker(self.broker.coordinators(), partition.topic_partition().partition, producer_id, result, append)
            .expect("loaded");
    }

    /// The offset for a consumer that needs a stable one, with its error.
    async fn stable_offset(&self) -> (i64, ErrorCode) {
        let response = self.broker.call(7, fetching().with_require_stable(true)).await;
        let partition = &response.topics[0].partitions[0];
        (partition.committed_offset, code(partition.error_code))
    }
}

#[test]
fn the_offset_of_a_transaction_is_told_only_once_its_marker_is_durable() {
    run(async {
        let story = Story::begin().await;
        for offset in [5, 6] {
            story.commit_under(story.guard(), offset).await.expect("it is pending");
        }
        story.reload().await;
        assert_eq!(story.response(story.stable_offset()).await, (-1, ErrorCode::UnstableOffsetCommit));
        assert_eq!(story.committed_offset().await, -1);

        story.end_transaction(TransactionResult::Commit);
        let mut fetched = Box::pin(story.stable_offset());
        assert!(timer::timeout(Duration::from_secs(1), &mut fetched).await.is_err(), "a failover could erase it");
        story.make_durable().await;
        assert_eq!(fetched.await, (6, ErrorCode::None));
    });
}

#[test]
fn offsets_that_a_marker_has_overtaken_are_refused() {
    run(async {
        let story = Story::begin().await;
        let guard = story.guard();
        story.end_transaction(TransactionResult::Abort);
        assert_eq!(story.commit_under(guard, 5).await, Err(ErrorCode::InvalidTxnState));
        assert_eq!(story.response(story.stable_offset()).await, (-1, ErrorCode::None), "nothing stays pending");
    });
}

#[test]
fn a_recreated_topic_does_not_inherit_a_pending_offset() {
    run(async {
        let story = Story::begin().await;
        story.commit_under(story.guard(), 5).await.expect("it is pending");
        story.recreate_orders().await;
        story.end_transaction(TransactionResult::Commit);
        assert_eq!(story.response(story.stable_offset()).await, (-1, ErrorCode::None));
    });
}

#[test]
fn a_shard_that_fails_to_load_is_loaded_after_a_pause() {
    run(async {
        let story = Story::begin().await;
        story.response(story.broker.call(8, commit(-1))).await;
        // For a while, the disk returns a negative length for the commit's record, which follows the batch's header.
        let segment = Path::new("/data/partition/00000000000000000000.log");
        let flip = || story.led.disk.rot(segment, 61, 1).expect("the commit is there");
        flip();
        let next_epoch = LeaderEpoch(EPOCH.0 + 1);
        story.led.lead(next_epoch);
        story.broker.coordinators().lead(&story.led.partition, next_epoch);
        timer::sleep(LONG).await;
        assert_eq!(code(story.broker.call(5, fetching()).await.error_code), ErrorCode::NotCoordinator);

        flip();
        timer::sleep(Duration::from_secs(61)).await;
        assert_eq!(story.committed_offset().await, 42);
    });
}

#[test]
fn the_error_for_a_missing_group_depends_on_the_version() {
    run(async {
        let story = Story::begin().await;
        for (version, expected) in [(8, ErrorCode::IllegalGeneration), (9, ErrorCode::GroupIdNotFound)] {
            let refused = story.broker.call(version, commit(1)).await;
            assert_eq!(code(refused.topics[0].partitions[0].error_code), expected, "OffsetCommit {version}");
        }
        for (version, expected) in [(5, ErrorCode::None), (6, ErrorCode::GroupIdNotFound)] {
            let request = DescribeGroupsRequest::default().with_groups(vec![group()]);
            let described = story.broker.call(version, request.with_include_authorized_operations(true)).await;
            let described = &described.groups[0];
            assert_eq!((code(described.error_code), described.group_state.as_str()), (expected, "Dead"));
            let has_operations = described.authorized_operations != i32::MIN;
            assert_eq!(has_operations, version < 6, "DescribeGroups {version}");
        }
        let leave = LeaveGroupRequest::default().with_group_id(group()).with_member_id(wire::text("nobody"));
        assert_eq!(code(story.broker.call(2, leave).await.error_code), ErrorCode::UnknownMemberId);
        assert_eq!(story.committed_offset().await, -1, "which is no error");
    });
}

#[test]
fn repeated_groups_and_partitions_are_answered_once() {
    run(async {
        let story = Story::begin().await;
        let request = DescribeGroupsRequest::default().with_groups(vec![group(), group()]);
        assert_eq!(story.broker.call(5, request).await.groups.len(), 1);
        let orders = |indexes| {
            OffsetFetchRequestTopic::default().with_name(wire::topic_name("orders")).with_partition_indexes(indexes)
        };
        let request = OffsetFetchRequest::default().with_group_id(group());
        let fetched =
            story.broker.call(5, request.with_topics(Some(vec![orders(vec![0, 0, 1]), orders(vec![1, 2])]))).await;
        let partitions = fetched.topics.iter().flat_map(|topic| &topic.partitions);
        assert_eq!(partitions.map(|partition| partition.partition_index).collect::<Vec<_>>(), [0, 1, 2]);
    });
}

/// At this code, admin clients fall back to DescribeGroups.
#[test]
fn consumer_groups_that_are_switched_off_are_of_an_unsupported_version() {
    run(async {
        let broker = TestBroker::start(&["group.coordinator.rebalance.protocols=classic"]).await;
        let joined = broker.call(1, ConsumerGroupHeartbeatRequest::default().with_group_id(group())).await;
        let described = broker.call(1, ConsumerGroupDescribeRequest::default().with_group_ids(vec![group()])).await;
        assert_eq!([joined.error_code, described.groups[0].error_code], [ErrorCode::UnsupportedVersion.code(); 2]);
    });
}
