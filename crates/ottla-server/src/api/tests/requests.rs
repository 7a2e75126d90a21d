//! Tests of whole requests for records and offsets. The partition is real, and the test decides when its disk syncs.

use std::time::Duration;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, PartitionIndex, Timestamp};
use ottla_broker::wire;
use ottla_net::{Reply, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::messages::{FetchRequest, ListOffsetsRequest, ProduceRequest};
use ottla_records::{BatchBuilder, Compression};

use crate::testing::{LedPartition, TestBroker, connection_to, run};

const LATEST: i64 = -1;
const MAX_TIMESTAMP: i64 = -3;

/// A broker that leads partitions 0 and 1 of the topic `t`, each with a disk of its own.
pub(crate) struct Story {
    pub(crate) broker: TestBroker,
    pub(crate) partitions: [LedPartition; 2],
}

impl Story {
    async fn begin() -> Story {
        Story::begin_with(&[]).await
    }

    /// Begins with `overrides` of the broker's settings.
    pub(crate) async fn begin_with(overrides: &[&str]) -> Story {
        let broker = TestBroker::start(overrides).await;
        let partitions = [0, 1].map(|index| LedPartition::new("t", PartitionIndex(index), LeaderEpoch(1)));
        for led in &partitions {
            led.syncs.run_all();
            broker.replicas().insert(led.partition.clone());
        }
        Story { broker, partitions }
    }

    /// Produces one batch to a partition.
    async fn produce(&self, version: i16, acks: i16, index: i32, records: Bytes) -> PartitionProduceResponse {
        let request = producing(acks, [(index, records)]);
        self.broker.call(version, request).await.responses.remove(0).partition_responses.remove(0)
    }

    /// Produces one record with acks=1, and returns its offset.
    pub(crate) async fn write(&self, index: i32) -> i64 {
        let produced = self.produce(9, 1, index, record(5)).await;
        assert_eq!(produced.error_code, 0);
        produced.base_offset
    }

    /// The offset of partition 0 for `timestamp`.
    async fn offset(&self, isolation_level: i8, timestamp: i64) -> i64 {
        let partition = ListOffsetsPartition::default().with_timestamp(timestamp).with_current_leader_epoch(-1);
        let topic = ListOffsetsTopic::default().with_name(wire::topic_name("t")).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_isolation_level(isolation_level).with_topics(vec![topic]);
        let found = self.broker.call(8, request).await.topics.remove(0).partitions.remove(0);
        assert_eq!(found.error_code, 0);
        found.offset
    }

    /// Fetches both partitions, each from the given offset. Waits up to 100 ms for new records.
    async fn fetch(&self, from: [i64; 2]) -> Vec<PartitionData> {
        let partition = |(index, offset)| {
            FetchPartition::default()
                .with_partition(index)
                .with_fetch_offset(offset)
                .with_current_leader_epoch(-1)
                .with_partition_max_bytes(1 << 20)
        };
        let topic = FetchTopic::default()
            .with_topic(wire::topic_name("t"))
            .with_partitions((0..).zip(from).map(partition).collect());
        let request = FetchRequest::default()
            .with_replica_id((-1).into())
            .with_max_wait_ms(100)
            .with_min_bytes(1)
            .with_max_bytes(8 << 20)
            .with_session_epoch(-1)
            .with_topics(vec![topic]);
        self.broker.call(11, request).await.responses.remove(0).partitions
    }

    pub(crate) fn sync(&self, index: usize) {
        self.partitions[index].syncs.run_all();
    }
}

/// A request that appends to each of the named partitions one batch.
pub(crate) fn producing(acks: i16, batches: impl IntoIterator<Item = (i32, Bytes)>) -> ProduceRequest {
    let data = |(index, records)| PartitionProduceData::default().with_index(index).with_records(Some(records));
    let data = batches.into_iter().map(data).collect();
    let topic = TopicProduceData::default().with_name(wire::topic_name("t")).with_partition_data(data);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(500).with_topic_data(vec![topic])
}

/// A batch with one record, which has `timestamp`.
pub(crate) fn record(timestamp: i64) -> Bytes {
    let mut batch = BatchBuilder::new(Compression::None);
    batch.append(Timestamp(timestamp), None, Some(b"value"));
    batch.build().bytes()
}

/// Asserts that `response` is not there yet.
async fn assert_waits<R>(response: impl Future<Output = R> + Unpin) {
    assert!(timer::timeout(Duration::from_millis(500), response).await.is_err());
}

#[test]
fn list_offsets_counts_a_record_that_was_acknowledged_before_it_is_durable() {
    run(async {
        let story = Story::begin().await;
        for isolation_level in [0, 1] {
            for (timestamp, offset_after) in [(LATEST, 1), (MAX_TIMESTAMP, 0), (5, 0)] {
                let story = Story::begin().await;
                let written = story.write(0).await;
                let mut found = Box::pin(story.offset(isolation_level, timestamp));
                assert_waits(&mut found).await;
                story.sync(0);
                assert_eq!(found.await, written + offset_after, "{timestamp} with isolation {isolation_level}");
            }
        }
        assert_eq!(story.offset(0, LATEST).await, 0, "nothing is dirty");
    });
}

#[test]
fn list_offsets_by_time_does_not_wait_for_later_records() {
    run(async {
        let story = Story::begin().await;
        story.write(0).await;
        story.sync(0);
        story.write(0).await;
        let found = timer::timeout(Duration::ZERO, story.offset(0, 5)).await;
        assert_eq!(found.expect("the first record is durable"), 0);
    });
}

#[test]
fn list_offsets_gives_up_on_a_disk_that_hangs_and_does_not_wait_for_it_again() {
    run(async {
        let story = Story::begin().await;
        story.write(0).await;
        let within = |millis| timer::timeout(Duration::from_millis(millis), story.offset(0, LATEST));
        assert_eq!(within(1001).await.expect("a second is enough"), 0);
        assert_eq!(within(0).await.expect("the disk still hangs"), 0);
        story.sync(0);
        assert_eq!(within(0).await.expect("nothing is dirty"), 1);
    });
}

#[test]
fn fetch_does_not_show_the_end_before_an_acknowledged_record() {
    run(async {
        let story = Story::begin().await;
        story.write(0).await;
        story.write(1).await;
        story.sync(0);
        // Partition 0 has a record to return at once. Partition 1 is empty, for which librdkafka would report its end.
        let mut fetched = Box::pin(story.fetch([0, 0]));
        assert_waits(&mut fetched).await;
        story.sync(1);
        let fetched = fetched.await;
        assert_eq!([fetched[0].high_watermark, fetched[1].high_watermark], [1, 1]);
        assert!(fetched.iter().all(|partition| partition.records.as_ref().is_some_and(|records| !records.is_empty())));
    });
}

#[test]
fn fetch_returns_new_records_to_a_waiting_client_at_once() {
    run(async {
        let story = Story::begin().await;
        story.write(0).await;
        story.partitions[0].syncs.run_job();
        // The sync under way does not cover this record.
        story.write(0).await;
        let mut fetched = Box::pin(story.fetch([0, 0]));
        assert!(timer::timeout(Duration::from_millis(10), &mut fetched).await.is_err());
        story.partitions[0].syncs.complete();
        let fetched = timer::timeout(Duration::ZERO, fetched).await.expect("one record is durable");
        assert_eq!(fetched[0].high_watermark, 1);
    });
}

#[test]
fn fetch_returns_what_one_sync_covers_though_producers_go_on() {
    run(async {
        let story = Story::begin().await;
        for index in [0, 1] {
            story.write(index).await;
            story.partitions[index as usize].syncs.run_job();
            // The sync under way does not cover this record.
            story.write(index).await;
        }
        let mut fetched = Box::pin(story.fetch([0, 0]));
        assert!(timer::timeout(Duration::from_millis(10), &mut fetched).await.is_err());
        story.partitions[0].syncs.complete();
        assert!(timer::timeout(Duration::ZERO, &mut fetched).await.is_err(), "partition 1 is not at its end");
        story.partitions[1].syncs.complete();
        let fetched = timer::timeout(Duration::ZERO, fetched).await.expect("the first records are durable");
        assert_eq!([fetched[0].high_watermark, fetched[1].high_watermark], [1, 1]);
        assert!(fetched.iter().all(|partition| partition.records.as_ref().is_some_and(|records| !records.is_empty())));
    });
}

#[test]
fn fetch_returns_the_records_that_it_has_waited_for_before_a_mebibyte_of_others() {
    run(async {
        let story = Story::begin().await;
        let mut large = BatchBuilder::new(Compression::None);
        large.append(Timestamp(5), None, Some(&vec![0; (1 << 20) - 100]));
        assert_eq!(story.produce(9, 1, 1, large.build().bytes()).await.error_code, 0);
        story.sync(1);
        story.write(0).await;
        let mut fetched = Box::pin(story.fetch([0, 0]));
        assert_waits(&mut fetched).await;
        story.sync(0);
        let sizes = fetched.await.into_iter().map(|partition| partition.records.map_or(0, |records| records.len()));
        assert!(matches!(*sizes.collect::<Vec<_>>(), [1..100, 1_000_000..2_000_000]));
    });
}

#[test]
fn produce_gives_the_offsets_of_an_unacknowledged_batch_and_the_log_start_of_a_refused_one() {
    run(async {
        let story = Story::begin().await;
        let offsets = |produced: PartitionProduceResponse| {
            let code = ErrorCode::from_code(produced.error_code).expect("a code of Kafka's");
            (code, produced.base_offset, produced.log_start_offset)
        };
        let unacknowledged = story.produce(9, -1, 0, record(5)).await;
        assert_eq!(offsets(unacknowledged), (ErrorCode::RequestTimedOut, 0, 0));
        let from_the_future = story.produce(9, 1, 0, record(i64::MAX)).await;
        assert_eq!(offsets(from_the_future), (ErrorCode::InvalidTimestamp, -1, 0));
        let mut corrupt = record(5).to_vec();
        *corrupt.last_mut().unwrap() ^= 1;
        let corrupt = story.produce(9, 1, 0, corrupt.into()).await;
        assert_eq!(offsets(corrupt), (ErrorCode::CorruptMessage, -1, -1));
    });
}

#[test]
fn a_failed_batch_that_has_no_response_is_logged_whoever_appends_it() {
    run(async {
        let story = Story::begin().await;
        // A worker appends a batch that decodes to so much, and the ones after it.
        let mut large = BatchBuilder::new(Compression::Zstd);
        large.append(Timestamp(5), None, Some(&vec![0; 5 << 20]));
        for first in [record(5), large.build().bytes()] {
            let connection = connection_to("127.0.0.1:9092");
            let request = producing(0, [(0, first), (7, record(5))]);
            assert!(matches!(story.broker.send(&connection, 9, request).await, Reply::Close));
            let logged = format!("{:?}", connection.client);
            assert!(logged.contains("a Produce with acks=0 to t failed: UNKNOWN_TOPIC_OR_PARTITION"), "{logged}");
        }
        assert_eq!(story.partitions[0].partition.log().log_end_offset().0, 2, "the others are appended");
    });
}

#[test]
fn a_waiting_fetch_without_a_session_returns_all_partitions_that_have_moved_together() {
    run(async {
        let story = Story::begin().await;
        story.write(0).await;
        story.write(1).await;
        let mut waiting = Box::pin(story.fetch([0, 0]));
        assert!(timer::timeout(Duration::from_millis(10), &mut waiting).await.is_err());
        story.sync(1);
        story.sync(0);
        let fetched = timer::timeout(Duration::ZERO, waiting).await.expect("there are records");
        let lens = Vec::from_iter(fetched.iter().map(|partition| partition.records.as_ref().map(Bytes::len)));
        assert_eq!(lens, [Some(record(5).len()); 2]);
    });
}

#[test]
fn a_fetch_from_disk_pauses_after_stalled_syncs_unless_its_backlog_grows() {
    run(async {
        let story = Story::begin().await;
        let led = &story.partitions[0];
        let append = async || {
            story.write(0).await;
            story.sync(0);
        };
        let time_to_fetch = async |offset| {
            let began_at = timer::now();
            assert!(story.fetch([offset, 0]).await[0].records.as_ref().is_some_and(|records| !records.is_empty()));
            timer::now() - began_at
        };
        // On a simulated disk, the aged records of closed segments are cold.
        append().await;
        led.partition.with_log(|log| log.roll(Timestamp(5))).unwrap();
        append().await;
        (0..2).for_each(|_| led.partition.log().age_records());
        led.disk_clock.set_tick_ms(15);
        for _ in 0..4 {
            assert_eq!(time_to_fetch(0).await, Duration::ZERO);
            append().await;
        }
        assert!(time_to_fetch(0).await >= Duration::from_millis(10));
        assert_eq!(time_to_fetch(1).await, Duration::ZERO, "these records are in memory");

        let mut paused = Box::pin(story.fetch([0, 0]));
        assert!(timer::timeout(Duration::from_millis(2), &mut paused).await.is_err());
        append().await;
        timer::timeout(Duration::ZERO, paused).await.expect("the log grows as fast as it is read");
    });
}
