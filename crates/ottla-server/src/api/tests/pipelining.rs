//! Tests of requests that a client sends on one connection, without waiting for the responses in between.

use std::time::Duration;

use ottla_base::BrokerId;
use ottla_broker::wire;
use ottla_net::{Session, timer};
use ottla_protocol::ApiKey;
use ottla_protocol::messages::create_topics_request::CreatableTopic;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, FetchRequest, MetadataRequest};

use super::requests::{Story, producing, record};
use crate::dispatch::pipelining::pipelined_behind;
use crate::testing::{TestBroker, run};

const WITHIN: Duration = Duration::from_secs(10);

/// A Fetch of partition 0 of `t` from its start, which waits up to `max_wait_ms` for a record.
fn fetching(max_wait_ms: i32) -> FetchRequest {
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(wire::topic_name("t")).with_partitions(vec![partition]);
    FetchRequest::default().with_min_bytes(1).with_max_wait_ms(max_wait_ms).with_topics(vec![topic])
}

#[test]
fn a_topic_is_deleted_created_again_and_described_in_that_order() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        broker.create_topic("t", 1, &[BrokerId(1)]).await;
        let client = broker.connect().await;
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![wire::topic_name("t")]);
        let topic = CreatableTopic::default().with_name(wire::topic_name("t")).with_replication_factor(1);
        let create = CreateTopicsRequest::default().with_topics(vec![topic.with_num_partitions(3)]);
        let (delete, describe) = (delete.with_timeout_ms(5000), MetadataRequest::default().with_topics(None));
        let (deleted, created, described) = tokio::join!(
            biased;
            client.call(4, &delete, WITHIN),
            client.call(5, &create, WITHIN),
            client.call(12, &describe, WITHIN)
        );
        assert_eq!(deleted.unwrap().responses[0].error_code, 0);
        assert_eq!(created.unwrap().topics[0].error_code, 0);
        assert_eq!(described.unwrap().topics[0].partitions.len(), 3);
    });
}

#[test]
fn a_fetch_behind_a_produce_has_its_record() {
    run(async {
        let story = Story::begin_with(&[]).await;
        // The first append of a leader is a worker's, for which every request waits.
        story.write(0).await;
        let client = story.broker.connect().await;
        let (produce, fetch) = (producing(-1, [(0, record(5))]), fetching(0));
        story.sync(0);
        let sync = async {
            timer::sleep(Duration::from_millis(300)).await;
            story.sync(0);
        };
        let (_, fetched, ()) =
            tokio::join!(biased; client.call(9, &produce, WITHIN), client.call(11, &fetch, WITHIN), sync);
        assert_eq!(fetched.unwrap().responses[0].partitions[0].high_watermark, 2);
    });
}

#[test]
fn metadata_behind_a_long_poll_is_that_of_its_end() {
    run(async {
        let story = Story::begin_with(&[]).await;
        story.broker.follow_metadata();
        let client = story.broker.connect().await;
        let (fetch, describe) = (fetching(5000), MetadataRequest::default().with_topics(None));
        let create = async {
            timer::sleep(Duration::from_secs(1)).await;
            story.broker.create_topic("new", 1, &[BrokerId(1)]).await
        };
        let (_, described, _) =
            tokio::join!(biased; client.call(11, &fetch, WITHIN), client.call(12, &describe, WITHIN), create);
        assert_eq!(described.unwrap().topics.len(), 1);
    });
}

#[test]
fn requests_that_wait_only_for_the_disk_share_its_syncs() {
    assert_eq!(pipelined_behind(ApiKey::Produce, &Session::default()), [ApiKey::Produce]);
    let pipelined = pipelined_behind(ApiKey::OffsetCommit, &Session::default());
    for api in [ApiKey::OffsetCommit, ApiKey::Heartbeat, ApiKey::ConsumerGroupHeartbeat] {
        assert!(pipelined.contains(&api), "{api}");
    }
}
