//! Deleted records free their room, and come back neither with a crash nor with another leader.

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::{DeleteRecordsRequest, DescribeLogDirsRequest, DescribeProducersRequest};
use ottla_records::Compression;
use testkit::{Broker, Client, ClusterPlan, Launcher, OttlaCli, requests, wait};

/// With this setting, no periodic checkpoint comes to the aid of a deletion.
const RARE_CHECKPOINTS: (&str, i32) = ("log.flush.offset.checkpoint.interval.ms", 600_000);

/// Deletes in partition 0, and returns the low watermark.
fn delete(client: &mut Client, topic: &str, offset: i64) -> Result<i64, ErrorCode> {
    let partitions = vec![DeleteRecordsPartition::default().with_offset(offset)];
    let topic = DeleteRecordsTopic::default().with_name(requests::topic_name(topic)).with_partitions(partitions);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
    let result = client.call(2, &request).expect("an answer").topics.remove(0).partitions.remove(0);
    match ErrorCode::from_code(result.error_code).expect("one of Kafka's codes") {
        ErrorCode::None => Ok(result.low_watermark),
        code => Err(code),
    }
}

#[test]
fn deleted_records_stay_deleted_after_a_kill_and_free_their_room() {
    let mut broker = Launcher::default().setting(RARE_CHECKPOINTS.0, RARE_CHECKPOINTS.1).start().unwrap();
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["produce", "t"], b"a\nb\nc\n").unwrap();
    assert_eq!(delete(&mut broker.client().unwrap(), "t", 2), Ok(2));
    broker.kill().unwrap();
    broker.start().unwrap();
    assert_eq!(cli.run(&["consume", "t", "--exit"], b"").unwrap(), "c\n");

    let mut client = broker.client().unwrap();
    assert_eq!(delete(&mut client, "t", 1), Ok(2), "the log start does not go back");
    assert_eq!(delete(&mut client, "t", -1), Ok(3));
    wait::until("the log is empty", || {
        let described = client.call(4, &DescribeLogDirsRequest::default().with_topics(None)).unwrap();
        (described.results[0].topics[0].partitions[0].partition_size == 0).then_some(())
    });
    let topic = TopicRequest::default().with_name(requests::topic_name("t")).with_partition_indexes(vec![0]);
    let described = client.call(0, &DescribeProducersRequest::default().with_topics(vec![topic])).unwrap();
    assert_eq!(described.topics[0].partitions[0].active_producers[0].last_sequence, 2, "it outlives its records");
}

/// The records are from 1970, and retention takes them at its next check.
#[test]
fn a_deletion_takes_no_other_records_however_old_they_are() {
    let broker = Broker::start_default().unwrap();
    let mut client = broker.client().unwrap();
    requests::make_topic(&mut client, "t", 1, &[]);
    let records = requests::batch(Compression::None, [b"old".as_slice(); 4]);
    client.call(requests::PRODUCE_VERSION, &requests::produce("t", 0, records, -1)).unwrap();
    // Each deletion is answered after the segments of the one before were looked at.
    assert_eq!([1, 2, 3].map(|offset| delete(&mut client, "t", offset)), [Ok(1), Ok(2), Ok(3)]);
}

#[test]
fn a_refused_deletion_deletes_nothing() {
    let broker = Broker::start_default().unwrap();
    let (cli, mut client) = (OttlaCli::new(broker.bootstrap()), broker.client().unwrap());
    cli.run(&["produce", "t"], b"a\nb\n").unwrap();
    requests::make_topic(&mut client, "table", 1, &[("cleanup.policy", "compact")]);
    assert_eq!(delete(&mut client, "t", 3), Err(ErrorCode::OffsetOutOfRange));
    assert_eq!(delete(&mut client, "t", -2), Err(ErrorCode::OffsetOutOfRange));
    assert_eq!(delete(&mut client, "none", 0), Err(ErrorCode::UnknownTopicOrPartition));
    assert_eq!(delete(&mut client, "table", 0), Err(ErrorCode::PolicyViolation));
    let refusal = cli.refusal(&["topic", "delete-records", "t", "--before", "end"], b"").unwrap();
    assert!(refusal.contains("2 records") && refusal.contains("--yes"), "{refusal}");
    assert_eq!(cli.run(&["consume", "t", "--exit", "--group", "g"], b"").unwrap(), "a\nb\n");
    assert_eq!(delete(&mut client, "__consumer_offsets", 0), Err(ErrorCode::InvalidTopic));
}

#[test]
fn no_other_leader_has_deleted_records() {
    let mut cluster = ClusterPlan::combined(3).setting(RARE_CHECKPOINTS.0, RARE_CHECKPOINTS.1).start().unwrap();
    let cli = OttlaCli::new(cluster.bootstrap());
    requests::make_replicated_topic(&mut cluster.node(1).client().unwrap(), "t", 1, 3, &[]);
    cli.run(&["produce", "t"], b"a\nb\nc\n").unwrap();
    cluster.wait_until_in_sync("t");
    let leader = cluster.leader("t", 0);
    cli.run(&["topic", "delete-records", "t", "--before", "2", "--yes"], b"").unwrap();
    cluster.ids().for_each(|id| cluster.node(id).kill().unwrap());
    cluster.ids().filter(|id| *id != leader).for_each(|id| cluster.node(id).spawn().unwrap());
    assert_eq!(wait::until("another leader", || cli.run(&["consume", "t", "--exit"], b"").ok()), "c\n");

    cli.run(&["topic", "delete-records", "t", "--before", "end", "--yes"], b"").unwrap();
    cli.run(&["produce", "t"], b"d\n").unwrap();
    cluster.node(leader).start().unwrap();
    cluster.wait_until_in_sync("t");
    cli.run(&["partition", "elect-leader", "t"], b"").unwrap();
    assert_eq!(cli.run(&["consume", "t", "--exit"], b"").unwrap(), "d\n");
}
