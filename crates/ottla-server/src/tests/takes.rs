//! Tests of the takes of workers without a session, with real partitions on one broker.

use std::time::Duration;

use ottla_base::{BrokerId, LeaderEpoch, Timestamp};
use ottla_broker::topics::internal::QUEUE_STATE;
use ottla_broker::wire;
use ottla_net::timer;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{GroupId, ProduceRequest, ShareFetchRequest};
use ottla_protocol::worker::WorkerCall;
use ottla_protocol::{ErrorCode, tags};
use ottla_records::BatchBuilder;

use crate::testing::{LedPartition, TestBroker, run};

/// The time in which the broker's tasks come to rest.
const MOMENT: Duration = Duration::from_millis(100);

/// A broker that leads the only partitions of `__queue_state` and of `jobs`, in which one job waits.
struct Story {
    broker: TestBroker,
    state: LedPartition,
    jobs: LedPartition,
}

impl Story {
    async fn begin() -> Story {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        broker.upgrade().await;
        let state = broker.lead_topic(QUEUE_STATE, &[BrokerId(1)]).await;
        broker.coordinators().lead(&state.partition, LeaderEpoch(0));
        let jobs = broker.lead_topic("jobs", &[BrokerId(1)]).await;
        let story = Story { broker, state, jobs };
        story.confirm_writes().await;

        // The first take creates the queue, at the log's end.
        assert_eq!(story.state.syncing(story.take(1)).await, Ok(vec![]));
        story.add_job().await;
        story
    }

    async fn add_job(&self) {
        let mut batch = BatchBuilder::default();
        batch.append(Timestamp(5), None, Some(b"job"));
        let partition = PartitionProduceData::default().with_records(Some(batch.build().bytes()));
        let topic =
            TopicProduceData::default().with_name(wire::topic_name("jobs")).with_partition_data(vec![partition]);
        self.jobs
            .syncing(self.broker.call(12, ProduceRequest::default().with_acks(1).with_topic_data(vec![topic])))
            .await;
        self.jobs.syncing(timer::sleep(MOMENT)).await;
    }

    /// Makes a take, always under the same number. Returns the offset and the attempt of each job, or the partition's error.
    async fn take(&self, jobs_max: i32) -> Result<Vec<(i64, i16)>, ErrorCode> {
        let topic = FetchTopic::default().with_topic_id(wire::topic_id(self.jobs.partition.topic_id()));
        let call = WorkerCall { take: 7, is_repeatable: true, may_create: true, ..WorkerCall::default() };
        let request = ShareFetchRequest::default()
            .with_group_id(Some(GroupId(wire::text("g"))))
            .with_max_bytes(10_000)
            .with_max_records(jobs_max)
            .with_topics(vec![topic.with_partitions(vec![FetchPartition::default()])])
            .with_unknown_tagged_field(tags::WORKER_CALL, call.encode());

        let response = self.broker.call(2, request).await;
        assert_eq!(response.error_code, 0);
        let Some(partition) = response.responses.first().map(|topic| &topic.partitions[0]) else {
            return Ok(Vec::new());
        };
        match ErrorCode::from_code(partition.error_code).unwrap() {
            ErrorCode::None => {
                Ok(partition.acquired_records.iter().map(|it| (it.first_offset, it.delivery_count)).collect())
            }
            code => Err(code),
        }
    }

    /// Returns a take whose grant is durable, and which has not been polled since.
    async fn take_until_granted(&self) -> impl Future<Output = Result<Vec<(i64, i16)>, ErrorCode>> {
        let mut taking = Box::pin(self.take(1));
        assert!(timer::timeout(MOMENT, &mut taking).await.is_err());
        self.confirm_writes().await;
        taking
    }

    async fn confirm_writes(&self) {
        self.state.syncing(timer::sleep(MOMENT)).await;
    }
}

#[test]
fn take_whose_leader_is_deposed_after_the_grant_is_told_to_repeat() {
    run(async {
        let story = Story::begin().await;
        let taking = story.take_until_granted().await;

        story.jobs.lead(LeaderEpoch(1));
        timer::sleep(MOMENT).await;

        assert_eq!(taking.await, Err(ErrorCode::NotLeaderOrFollower));
        assert_eq!(story.state.syncing(story.take(0)).await, Ok(vec![(0, 1)]));
    });
}

#[test]
fn repeat_denies_the_jobs_of_a_cancelled_take_only_once_their_revocation_is_durable() {
    run(async {
        let story = Story::begin().await;
        drop(story.take_until_granted().await);

        assert_eq!(story.take(0).await, Err(ErrorCode::RequestTimedOut));
        story.confirm_writes().await;

        assert_eq!(story.take(0).await, Ok(vec![]));
        assert_eq!(story.state.syncing(story.take(1)).await, Ok(vec![(0, 1)]));
    });
}
