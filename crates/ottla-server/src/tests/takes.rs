//! Tests of the takes of workers without a session, with real partitions on one broker.

use std::time::Duration;

use ottla_base::{BrokerId, LeaderEpoch, Timestamp, fnv1a};
use ottla_broker::topics::internal::QUEUE_STATE;
use ottla_broker::wire;
use ottla_net::timer;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::share_fetch_response::PartitionData;
use ottla_protocol::messages::{GroupId, ProduceRequest, ShareFetchRequest};
use ottla_protocol::worker::WorkerCall;
use ottla_protocol::{ErrorCode, tags};
use ottla_records::{BatchBuilder, Compression, batches};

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
        story.add_jobs(Compression::None, &["job".to_owned()]).await;
        story
    }

    /// Adds `jobs` in one batch.
    async fn add_jobs(&self, compression: Compression, jobs: &[String]) {
        let mut batch = BatchBuilder::new(compression);
        for job in jobs {
            batch.append(Timestamp(5), None, Some(job.as_bytes()));
        }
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
        let Some(partition) = self.call(7, jobs_max).await else { return Ok(Vec::new()) };
        match ErrorCode::from_code(partition.error_code).unwrap() {
            ErrorCode::None => {
                Ok(partition.acquired_records.iter().map(|it| (it.first_offset, it.delivery_count)).collect())
            }
            code => Err(code),
        }
    }

    /// Makes the take with `number`, and returns the response for the partition.
    async fn call(&self, number: u64, jobs_max: i32) -> Option<PartitionData> {
        let topic = FetchTopic::default().with_topic_id(wire::topic_id(self.jobs.partition.topic_id()));
        let call = WorkerCall { take: number, is_repeatable: true, may_create: true, ..WorkerCall::default() };
        let request = ShareFetchRequest::default()
            .with_group_id(Some(GroupId(wire::text("g"))))
            .with_max_bytes(10_000)
            .with_max_records(jobs_max)
            .with_topics(vec![topic.with_partitions(vec![FetchPartition::default()])])
            .with_unknown_tagged_field(tags::WORKER_CALL, call.encode());

        let response = self.broker.call(2, request).await;
        assert_eq!(response.error_code, 0);
        response.responses.first().map(|topic| topic.partitions[0].clone())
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

#[test]
fn jobs_of_a_large_batch_are_delivered_once_and_mostly_from_its_pieces() {
    // Hashes keep the compressed batch large.
    let job = |number: u32| format!("{:x}", fnv1a(number.to_string().repeat(9).bytes())).repeat(6);
    let jobs = Vec::from_iter((0..1400).map(job));

    for compression in [Compression::None, Compression::Lz4] {
        run(async {
            let story = Story::begin().await;
            story.state.syncing(story.take(1)).await.unwrap();
            story.add_jobs(compression, &jobs).await;

            let mut delivered = Vec::new();
            let mut cut_from_the_log = 0;
            for number in 100..300 {
                let partition = story.state.syncing(story.call(number, 7)).await.unwrap();
                let is_acquired = |offset| {
                    partition.acquired_records.iter().any(|it| (it.first_offset..=it.last_offset).contains(&offset))
                };

                for batch in batches(partition.records.clone().unwrap()).map(Result::unwrap) {
                    // A batch that is cut down keeps its offsets, unlike a piece.
                    cut_from_the_log += usize::from(batch.header().last_offset_delta == 1399);
                    let records = batch.records(1 << 20).map(Result::unwrap).filter(|it| is_acquired(it.offset.0));
                    delivered.extend(records.map(|it| it.value.unwrap()));
                }
            }

            assert_eq!(delivered, jobs, "{compression:?}");
            assert!(cut_from_the_log <= 4, "{cut_from_the_log} of 200 takes have read the whole batch");
        });
    }
}
