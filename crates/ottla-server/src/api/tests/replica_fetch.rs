//! Tests of a follower's Fetch with whole requests. The partitions are real, and the test decides when the leader's disk syncs.

use std::time::Duration;

use ottla_base::{
    BrokerEpoch, BrokerId, ClockDoubt, Instant, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, Timestamp, TopicId,
};
use ottla_broker::wire;
use ottla_net::{ConnectionInfo, Reply, timer};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::messages::{FetchRequest, FetchResponse};
use ottla_protocol::{ErrorCode, FollowerLog, Response, prove_follower};
use ottla_records::{BatchBuilder, Compression};
use ottla_replica::{AckLevel, AssignedReplica, Assignment, PartitionSet, ProduceOptions, RequiredAcks};

use crate::testing::{LedPartition, TestBroker, connection_to, run};

const VERSION: i16 = 17;
const LEADER: BrokerId = BrokerId(1);
const FOLLOWER: BrokerId = BrokerId(2);
/// A broker without replicas.
const STRANGER: BrokerId = BrokerId(3);
const EPOCH: LeaderEpoch = LeaderEpoch(4);

/// A broker that leads both partitions of the topic `t`, each with a follower in the ISR.
struct Story {
    broker: TestBroker,
    partitions: [LedPartition; 2],
    topic_id: TopicId,
    follower_epoch: BrokerEpoch,
    stranger_epoch: BrokerEpoch,
}

impl Story {
    async fn begin() -> Story {
        Story::begin_with(&[]).await
    }

    /// Begins with `overrides` of the leader's settings.
    async fn begin_with(overrides: &[&str]) -> Story {
        let broker = TestBroker::start(overrides).await;
        let (follower_epoch, stranger_epoch) = (broker.register(FOLLOWER).await, broker.register(STRANGER).await);
        let topic_id = broker.create_topic("t", 2, &[LEADER, FOLLOWER]).await;
        broker.apply_metadata();
        let partitions = [0, 1].map(|index| LedPartition::of_topic(("t", topic_id), PartitionIndex(index), EPOCH));
        for led in &partitions {
            led.partition.apply_role(&assignment(follower_epoch), Instant::default());
            led.syncs.run_all();
            broker.replicas().insert(led.partition.clone());
        }
        Story { broker, partitions, topic_id, follower_epoch, stranger_epoch }
    }

    /// Appends a record to a partition. It is not durable yet.
    fn write(&self, index: usize) {
        let mut batch = BatchBuilder::new(Compression::None);
        batch.append(Timestamp(5), None, Some(b"value"));
        let options = ProduceOptions {
            acks: RequiredAcks::InSyncReplicas,
            zstd_is_allowed: true,
            may_block: true,
            now: Timestamp(5),
            doubt: ClockDoubt::NONE,
        };
        self.partitions[index].partition.append(batch.build().bytes(), &options).expect("the node leads it");
    }

    /// The follower's request for the partitions, which waits up to 500 ms.
    fn request(&self, partitions: Vec<FetchPartition>) -> FetchRequest {
        let replica = ReplicaState::default().with_replica_id(FOLLOWER.0.into());
        let topic = FetchTopic::default().with_topic_id(wire::topic_id(self.topic_id)).with_partitions(partitions);
        FetchRequest::default()
            .with_replica_state(self.proven(replica.with_replica_epoch(self.follower_epoch.0)))
            .with_max_wait_ms(500)
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_topics(vec![topic])
    }

    fn proven(&self, replica: ReplicaState) -> ReplicaState {
        let image = self.broker.image();
        prove_follower(&image.generation.as_ref().expect("a cluster has a secret").secret.0, replica)
    }

    async fn fetch(&self, partitions: Vec<FetchPartition>) -> Vec<PartitionData> {
        data(self.broker.call(VERSION, self.request(partitions)).await)
    }

    async fn fetch_by(&self, connection: &ConnectionInfo, partitions: Vec<FetchPartition>) -> Vec<PartitionData> {
        data(self.fetch_in_session(connection, -1, partitions).await)
    }

    async fn fetch_in_session(
        &self,
        connection: &ConnectionInfo,
        epoch: i32,
        partitions: Vec<FetchPartition>,
    ) -> FetchResponse {
        let request = self.request(partitions).with_session_epoch(epoch);
        let Reply::Send(reply) = self.broker.send(connection, VERSION, request).await else {
            panic!("there is no answer")
        };
        FetchResponse::decode(VERSION, reply.into_bytes()).expect("it was encoded").1
    }

    fn high_watermark(&self, index: usize) -> Offset {
        self.partitions[index].partition.high_watermark()
    }
}

fn assignment(follower_epoch: BrokerEpoch) -> Assignment {
    let replica = |broker_id, broker_epoch| AssignedReplica {
        broker_id,
        broker_epoch,
        is_in_sync: true,
        is_eligible: false,
        is_active: true,
        may_join: true,
        is_added: false,
    };
    Assignment {
        broker_id: LEADER,
        leader: Some(LEADER),
        leader_epoch: EPOCH,
        partition_epoch: PartitionEpoch(9),
        replicas: vec![replica(LEADER, BrokerEpoch(0)), replica(FOLLOWER, follower_epoch)],
        min_in_sync_replicas: 1,
        ack_level: AckLevel::Durable,
        accepts_unclean_losses: false,
        is_recovering: false,
        writer: Default::default(),
    }
}

/// A partition of which the follower has the records below `end`, all durable.
fn at(index: i32, end: i64) -> FetchPartition {
    let partition = FetchPartition::default()
        .with_partition(index)
        .with_fetch_offset(end)
        .with_current_leader_epoch(EPOCH.0)
        .with_last_fetched_epoch(if end > 0 { EPOCH.0 } else { -1 })
        .with_partition_max_bytes(1 << 20);
    FollowerLog { generation: 1, durable_offset: Offset(end), last_batch: None }.add_to(partition)
}

fn data(response: FetchResponse) -> Vec<PartitionData> {
    assert_eq!(response.error_code, 0);
    response.responses.into_iter().flat_map(|topic| topic.partitions).collect()
}

fn error(data: &PartitionData) -> ErrorCode {
    ErrorCode::from_code(data.error_code).expect("a code of Kafka's")
}

/// True for each partition that has records.
fn have_records(data: &[PartitionData]) -> Vec<bool> {
    assert!(data.iter().all(|data| error(data) == ErrorCode::None), "{data:?}");
    data.iter().map(|data| data.records.as_ref().is_some_and(|records| !records.is_empty())).collect()
}

#[test]
fn no_quota_of_clients_applies_to_a_follower() {
    run(async {
        let story = Story::begin_with(&["max.connection.creation.rate=1"]).await;
        for kind in ottla_metadata::QuotaKind::ALL {
            story.broker.set_quota(kind, Some(0.000_001)).await;
        }
        story.write(0);
        let (request, began_at) = (story.request(vec![at(0, 0)]), timer::now());
        for _ in 0..30 {
            assert_eq!(story.broker.call(VERSION, request.clone()).await.throttle_time_ms, 0);
        }
        assert_eq!(began_at.elapsed(), Duration::ZERO);
        let unproven = request.with_replica_state(ReplicaState::default().with_replica_id(FOLLOWER.0.into()));
        assert!(story.broker.call(VERSION, unproven).await.throttle_time_ms > 0);
    });
}

#[test]
fn a_follower_reads_to_the_log_end_and_moves_the_high_watermark() {
    run(async {
        let story = Story::begin().await;
        story.write(0);
        let fetched = story.fetch(vec![at(0, 0)]).await;
        assert_eq!((have_records(&fetched), fetched[0].high_watermark), (vec![true], 0), "before any disk has it");
        story.partitions[0].syncs.run_all();
        assert_eq!(story.high_watermark(0), Offset(0), "the follower does not have it yet");
        let mut fetched = Box::pin(story.fetch(vec![at(0, 1)]));
        assert!(timer::timeout(Duration::from_millis(499), &mut fetched).await.is_err());
        assert_eq!(story.high_watermark(0), Offset(1), "the request counts before it is answered");
        let fetched = fetched.await;
        assert_eq!((have_records(&fetched), fetched[0].high_watermark), (vec![false], 1));
    });
}

#[test]
fn a_follower_that_has_everything_waits_for_the_log_end_of_any_partition() {
    run(async {
        let story = Story::begin().await;
        let mut fetched = Box::pin(story.fetch(vec![at(0, 0), at(1, 0)]));
        assert!(timer::timeout(Duration::from_millis(100), &mut fetched).await.is_err());
        story.write(1);
        let fetched = timer::timeout(Duration::ZERO, fetched).await.expect("there is a record, durable or not");
        assert_eq!((have_records(&fetched), fetched[0].partition_index), (vec![true, false], 1));
    });
}

#[test]
fn the_throttle_holds_back_only_replicas_that_are_not_in_sync() {
    run(async {
        let (story, connection) = (Story::begin().await, connection_to("127.0.0.1:9092"));
        let told = async |epoch, partitions| {
            let fetched = data(story.fetch_in_session(&connection, epoch, partitions).await);
            fetched.iter().map(|data| data.partition_index).zip(have_records(&fetched)).collect::<Vec<_>>()
        };
        let mut behind = assignment(story.follower_epoch);
        behind.replicas[1].is_in_sync = false;
        story.partitions[1].partition.apply_role(&behind, Instant::default());
        for (index, led) in story.partitions.iter().enumerate() {
            let mut config = (*led.partition.config()).clone();
            config.throttled.as_leader = PartitionSet::All;
            led.partition.reconfigure(config);
            story.write(index);
        }
        let throttle = &story.broker.replicas().throttles().leader;
        throttle.set_rate(0, Instant::default());
        assert_eq!(told(0, vec![at(0, 0), at(1, 0)]).await, [(0, true)]);
        let asked_at = timer::now();
        assert_eq!(told(1, vec![]).await, []);
        assert_eq!(timer::now() - asked_at, Duration::from_millis(100), "the follower neither spins nor waits long");
        throttle.set_rate(u64::MAX, Instant::default());
        assert_eq!(told(2, vec![]).await, [(1, true)]);
    });
}

#[test]
fn a_partition_stands_in_the_session_until_there_is_news_of_it() {
    run(async {
        let (story, connection) = (Story::begin().await, connection_to("127.0.0.1:9092"));
        let told = async |epoch, partitions| {
            let fetched = data(story.fetch_in_session(&connection, epoch, partitions).await);
            fetched.iter().map(|data| data.partition_index).zip(have_records(&fetched)).collect::<Vec<_>>()
        };
        assert_eq!(told(0, vec![at(0, 0), at(1, 0)]).await, [(0, false), (1, false)]);
        assert_eq!(told(1, vec![]).await, []);
        story.write(1);
        assert_eq!(told(2, vec![]).await, [(1, true)]);
        story.write(1);
        assert_eq!(told(3, vec![]).await, [], "the follower has not said what it has now");
        story.write(0);
        assert_eq!(told(4, vec![at(1, 1)]).await, [(0, true), (1, true)]);
        assert_eq!(told(5, vec![at(0, 1)]).await, [(0, false)]);

        let skipped = story.fetch_in_session(&connection, 7, vec![]).await;
        assert_eq!(skipped.error_code, ErrorCode::InvalidFetchSessionEpoch.code());
        story.write(0);
        assert_eq!(told(0, vec![at(1, 2)]).await, [(1, false)], "a full request begins anew");
    });
}

#[test]
fn the_next_fetch_of_a_connection_ends_the_wait_of_the_one_before() {
    run(async {
        let story = Story::begin().await;
        let (connection, other) = (connection_to("127.0.0.1:9092"), connection_to("127.0.0.1:9092"));
        assert!(connection.session.begin("a principal"), "more may be known about the connection");
        let mut first = Box::pin(story.fetch_by(&connection, vec![at(0, 0)]));
        let mut elsewhere = Box::pin(story.fetch_by(&other, vec![at(0, 0)]));
        let mut second = Box::pin(story.fetch_by(&connection, vec![at(1, 0)]));
        for fetch in [&mut first, &mut elsewhere, &mut second] {
            assert!(timer::timeout(Duration::ZERO, fetch).await.is_err());
        }
        let first = timer::timeout(Duration::ZERO, first).await.expect("the second one has come");
        assert_eq!(have_records(&first), [false]);
        assert!(timer::timeout(Duration::from_millis(400), elsewhere).await.is_err());
        assert!(timer::timeout(Duration::ZERO, second).await.is_err());
    });
}

#[test]
fn the_partitions_of_a_response_share_its_bytes() {
    run(async {
        let story = Story::begin().await;
        story.write(0);
        story.write(1);
        let request = story.request(vec![at(1, 0), at(0, 0)]).with_max_bytes(1);
        let fetched = data(story.broker.call(VERSION, request).await);
        assert_eq!(have_records(&fetched), [true, false], "the first batch is never too large");
        assert_eq!(have_records(&story.fetch(vec![at(0, 0), at(1, 0)]).await), [true, true]);
    });
}

#[test]
fn a_follower_learns_where_its_log_diverges_and_where_the_leaders_begins() {
    run(async {
        let story = Story::begin().await;
        story.write(0);
        let fetched = story.fetch(vec![at(0, 5), at(1, 5).with_last_fetched_epoch(-1)]).await;
        let diverging = &fetched[0].diverging_epoch;
        assert_eq!((error(&fetched[0]), diverging.epoch, diverging.end_offset), (ErrorCode::None, EPOCH.0, 1));
        assert_eq!((error(&fetched[1]), fetched[1].log_start_offset), (ErrorCode::OffsetOutOfRange, 0));
    });
}

#[test]
fn only_the_current_registration_of_a_follower_is_served() {
    run(async {
        let story = Story::begin().await;
        story.write(0);
        story.partitions[0].syncs.run_all();
        let current = story.follower_epoch.0;
        let table = [
            (STRANGER, story.stranger_epoch.0, ErrorCode::UnknownLeaderEpoch),
            (BrokerId(8), current, ErrorCode::UnknownLeaderEpoch),
            (LEADER, story.broker.image().brokers.get(LEADER).unwrap().broker_epoch.0, ErrorCode::UnknownLeaderEpoch),
            (FOLLOWER, current - 1, ErrorCode::NotLeaderOrFollower),
            (FOLLOWER, current + 1, ErrorCode::NotLeaderOrFollower),
            (FOLLOWER, -1, ErrorCode::NotLeaderOrFollower),
        ];
        for (broker_id, broker_epoch, expected) in table {
            let replica = ReplicaState::default().with_replica_id(broker_id.0.into()).with_replica_epoch(broker_epoch);
            // The record is durable on the leader, so the high watermark would move.
            for end in [0, 1] {
                let request = story.request(vec![at(0, end)]).with_replica_state(story.proven(replica.clone()));
                let fetched = data(story.broker.call(VERSION, request).await);
                assert_eq!(error(&fetched[0]), expected, "{broker_id} with epoch {broker_epoch}");
                assert_eq!(fetched[0].records.as_ref().map(|records| records.len()), Some(0));
            }
        }
        assert_eq!(story.high_watermark(0), Offset(0));
    });
}

#[test]
fn a_client_cannot_pose_as_a_follower() {
    run(async {
        let story = Story::begin().await;
        story.write(0);
        story.partitions[0].syncs.run_all();
        let replica = ReplicaState::default().with_replica_id(FOLLOWER.0.into());
        let replica = replica.with_replica_epoch(story.follower_epoch.0);
        for guessed in [replica.clone(), prove_follower(&[0; 32], replica)] {
            let fetched =
                data(story.broker.call(VERSION, story.request(vec![at(0, 1)]).with_replica_state(guessed)).await);
            assert_eq!(error(&fetched[0]), ErrorCode::ClusterAuthorizationFailed);
        }
        assert_eq!((story.high_watermark(0), story.broker.replicas().last_follower_fetch()), (Offset(0), None));
        story.fetch(vec![at(0, 0)]).await;
        assert!(story.broker.replicas().last_follower_fetch().is_some());
    });
}

#[test]
fn a_followers_fetch_names_the_leader_epoch_and_its_log() {
    run(async {
        let story = Story::begin().await;
        let mut without_log = at(0, 0);
        without_log.unknown_tagged_fields.clear();
        let table = [
            (at(0, 0).with_current_leader_epoch(EPOCH.0 - 1), ErrorCode::FencedLeaderEpoch),
            (at(0, 0).with_current_leader_epoch(EPOCH.0 + 1), ErrorCode::UnknownLeaderEpoch),
            (at(7, 0), ErrorCode::UnknownTopicOrPartition),
            (without_log, ErrorCode::InvalidRequest),
        ];
        for (partition, expected) in table {
            assert_eq!(error(&story.fetch(vec![partition]).await[0]), expected);
        }
        // These versions have no epoch of the broker.
        let topic = FetchTopic::default()
            .with_topic(wire::topic_name("t"))
            .with_partitions(vec![FetchPartition::default().with_partition(0).with_current_leader_epoch(EPOCH.0)]);
        let request = FetchRequest::default().with_replica_id(FOLLOWER.0.into()).with_topics(vec![topic]);
        let fetched = data(story.broker.call(12, request).await);
        assert_eq!(error(&fetched[0]), ErrorCode::ClusterAuthorizationFailed);
    });
}

#[test]
fn a_consumer_reads_from_the_replica_in_its_rack() {
    run(async {
        let selector = "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
        let story = Story::begin_with(&[selector]).await;
        story.write(0);
        story.partitions[0].syncs.run_all();
        story.fetch(vec![at(0, 1)]).await;
        let consume = async |version, rack: &str| {
            let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
            let topic = FetchTopic::default().with_partitions(vec![partition]);
            let topic = if version >= 13 {
                topic.with_topic_id(wire::topic_id(story.topic_id))
            } else {
                topic.with_topic(wire::topic_name("t"))
            };
            let request = FetchRequest::default().with_max_bytes(1 << 20).with_topics(vec![topic]);
            let request = if version >= 11 { request.with_rack_id(wire::text(rack)) } else { request };
            let read = data(story.broker.call(version, request).await).remove(0);
            (error(&read), read.preferred_read_replica.0, read.records.is_some_and(|records| !records.is_empty()))
        };
        let here = (ErrorCode::None, -1, true);
        for version in [11, VERSION] {
            assert_eq!(consume(version, "r2").await, (ErrorCode::None, FOLLOWER.0, false), "version {version}");
            for rack in ["r1", "r3", ""] {
                assert_eq!(consume(version, rack).await, here, "version {version} in {rack:?}");
            }
        }
        assert_eq!(consume(10, "").await, here);

        story.broker.set_isolated(true);
        assert_eq!(consume(VERSION, "").await.0, ErrorCode::NotLeaderOrFollower, "another broker may lead by now");
        story.broker.set_isolated(false);

        let follows = Assignment {
            leader: Some(FOLLOWER),
            leader_epoch: LeaderEpoch(EPOCH.0 + 1),
            partition_epoch: PartitionEpoch(10),
            ..assignment(story.follower_epoch)
        };
        story.partitions[0].partition.apply_role(&follows, Instant::default());
        assert_eq!(consume(VERSION, "r1").await, here, "a follower serves consumers that know of racks");
        assert_eq!(consume(10, "").await.0, ErrorCode::NotLeaderOrFollower);
    });
}

/// The response of the broker to a consumer in the follower's rack that reads partition 0 from `offset`.
async fn consume_near_follower(story: &Story, offset: i64, leader_epoch: i32) -> PartitionData {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_current_leader_epoch(leader_epoch);
    let topic = FetchTopic::default().with_topic(wire::topic_name("t")).with_partitions(vec![partition]);
    let request = FetchRequest::default().with_rack_id(wire::text("r2")).with_topics(vec![topic]);
    data(story.broker.call(11, request).await).remove(0)
}

/// A story with racks whose partition 0 has the offsets 2 and 3 on both replicas, and has deleted those before.
async fn story_with_deleted_records() -> Story {
    let selector = "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
    let story = Story::begin_with(&[selector]).await;
    (0..4).for_each(|_| story.write(0));
    story.partitions[0].syncs.run_all();
    story.fetch(vec![at(0, 4)]).await;
    drop(story.partitions[0].partition.delete_records(Some(Offset(2))).expect("they are below the high watermark"));
    story
}

#[test]
fn the_leader_sends_a_consumer_only_to_a_replica_that_can_serve_it() {
    run(async {
        let story = story_with_deleted_records().await;
        let sent_on = consume_near_follower(&story, 2, EPOCH.0).await;
        let offsets = (sent_on.log_start_offset, sent_on.last_stable_offset, sent_on.high_watermark);
        assert_eq!((sent_on.preferred_read_replica.0, offsets), (FOLLOWER.0, (2, 4, 4)));
        for (offset, leader_epoch, expected) in [
            (1, EPOCH.0, ErrorCode::OffsetOutOfRange),
            (5, EPOCH.0, ErrorCode::OffsetOutOfRange),
            (2, EPOCH.0 - 1, ErrorCode::FencedLeaderEpoch),
        ] {
            let read = consume_near_follower(&story, offset, leader_epoch).await;
            assert_eq!((error(&read), read.preferred_read_replica.0), (expected, -1), "offset {offset}");
        }

        story.fetch(vec![at(0, 4).with_log_start_offset(3)]).await;
        let read = consume_near_follower(&story, 2, EPOCH.0).await;
        assert_eq!((error(&read), read.preferred_read_replica.0), (ErrorCode::None, -1), "the follower has deleted it");
    });
}

#[test]
fn a_follower_reports_an_offset_out_of_range_in_and_outside_the_isr() {
    run(async {
        let story = story_with_deleted_records().await;
        for (epoch, is_in_sync) in [(10, true), (11, false)] {
            let mut follows = Assignment {
                leader: Some(FOLLOWER),
                leader_epoch: LeaderEpoch(EPOCH.0 + 1),
                partition_epoch: PartitionEpoch(epoch),
                ..assignment(story.follower_epoch)
            };
            follows.replicas[0].is_in_sync = is_in_sync;
            story.partitions[0].partition.apply_role(&follows, Instant::default());
            assert_eq!(error(&consume_near_follower(&story, 1, -1).await), ErrorCode::OffsetOutOfRange);
            assert_eq!(error(&consume_near_follower(&story, 2, -1).await), ErrorCode::None);
            assert_eq!(error(&consume_near_follower(&story, 5, -1).await), ErrorCode::OffsetOutOfRange);
        }
    });
}

#[test]
fn only_a_proven_follower_is_exempt_from_the_limits_of_clients() {
    run(async {
        let (story, connection) = (Story::begin().await, connection_to("127.0.0.1:9092"));
        let unproven = ReplicaState::default().with_replica_id(FOLLOWER.0.into());
        story.broker.send(&connection, VERSION, story.request(vec![at(0, 0)]).with_replica_state(unproven)).await;
        assert!(!connection.session.is_broker());
        story.fetch_by(&connection, vec![at(0, 0)]).await;
        assert!(connection.session.is_broker());
    });
}
