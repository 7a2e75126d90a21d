//! An idempotent producer that sends a batch again: after a timeout, to another leader, after a restart, and after it was forgotten.

use bytes::Bytes;
use ottla_base::{ProducerEpoch, ProducerId, Timestamp};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::{DescribeProducersRequest, InitProducerIdRequest};
use ottla_records::{BatchBuilder, Compression};
use testkit::{Broker, Client, Cluster, ClusterPlan, requests, wait};

const TOPIC: &str = "t";

struct Producer {
    cluster: Cluster,
    id: ProducerId,
}

impl Producer {
    fn start(plan: ClusterPlan<'_>) -> Producer {
        let mut cluster = plan.start().expect("the cluster starts");
        let mut client = cluster.node(1).client().expect("it listens");
        requests::make_replicated_topic(&mut client, TOPIC, 1, 3, &[("retention.ms", "-1")]);
        cluster.wait_until_in_sync(TOPIC);
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let response = wait::until("an id", || client.call(4, &request).ok().filter(|it| it.error_code == 0));
        Producer { cluster, id: ProducerId(response.producer_id.0) }
    }

    fn leader(&mut self) -> Option<Client> {
        let leader = self.cluster.leader(TOPIC, 0);
        self.cluster.node(leader).client().ok()
    }

    fn batch(&self, sequence: i32) -> Bytes {
        batch(self.id, sequence)
    }

    /// Sends the record with this sequence until a leader decides, and returns its offset.
    fn send(&mut self, sequence: i32) -> Result<i64, ErrorCode> {
        use ErrorCode::{NotEnoughReplicas, NotEnoughReplicasAfterAppend, NotLeaderOrFollower, RequestTimedOut};
        let batch = self.batch(sequence);
        wait::until("a leader decides", || {
            let outcome = produce(&mut self.leader()?, batch.clone(), 10_000)?;
            let is_retried = matches!(
                outcome,
                Err(NotLeaderOrFollower | NotEnoughReplicas | NotEnoughReplicasAfterAppend | RequestTimedOut)
            );
            (!is_retried).then_some(outcome)
        })
    }

    fn is_known(&mut self) -> bool {
        let topic = TopicRequest::default().with_name(requests::topic_name(TOPIC)).with_partition_indexes(vec![0]);
        let request = DescribeProducersRequest::default().with_topics(vec![topic]);
        let response = self.leader().expect("it listens").call(0, &request).expect("an answer");
        !response.topics[0].partitions[0].active_producers.is_empty()
    }
}

fn batch(producer_id: ProducerId, sequence: i32) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None).producer(producer_id, ProducerEpoch(0), sequence);
    builder.append(now(), None, Some(b"v"));
    builder.build().bytes()
}

#[expect(clippy::disallowed_methods, reason = "a producer is forgotten by the timestamps of its records")]
fn now() -> Timestamp {
    Timestamp(
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("it is later").as_millis() as i64
    )
}

fn produce(leader: &mut Client, batch: Bytes, timeout_ms: i32) -> Option<Result<i64, ErrorCode>> {
    let request = requests::produce(TOPIC, 0, batch, -1).with_timeout_ms(timeout_ms);
    let response = leader.call(requests::PRODUCE_VERSION, &request).ok()?;
    let partition = &response.responses[0].partition_responses[0];
    Some(match ErrorCode::from_code(partition.error_code).expect("a code of Kafka's") {
        ErrorCode::None => Ok(partition.base_offset),
        error => Err(error),
    })
}

/// The last five batches have their first offsets. An older one and a gap are out of order.
#[track_caller]
fn assert_remembered(producer: &mut Producer, next: i32) {
    for sequence in next - 5..next {
        assert_eq!(producer.send(sequence), Ok(sequence.into()));
    }
    for sequence in [next - 6, next + 1] {
        assert_eq!(producer.send(sequence), Err(ErrorCode::OutOfOrderSequenceNumber));
    }
    assert_eq!(producer.send(next), Ok(next.into()));
}

#[test]
fn retries_get_their_first_offsets_from_another_leader_and_after_restarts() {
    let mut producer = Producer::start(ClusterPlan::combined(3));
    (0..6).for_each(|sequence| assert_eq!(producer.send(sequence), Ok(sequence.into())));

    let leader = producer.cluster.leader(TOPIC, 0);
    producer.cluster.node(leader).kill().expect("it ran");
    assert_remembered(&mut producer, 6);
    producer.cluster.node(leader).start().expect("it starts again");
    producer.cluster.wait_until_in_sync(TOPIC);

    // A clean stop leaves a snapshot of the producers; after a kill they are read from the log.
    producer.cluster.stop().expect("the nodes stop");
    restart(&mut producer.cluster);
    assert_remembered(&mut producer, 7);
    producer.cluster.ids().for_each(|id| producer.cluster.node(id).kill().expect("it ran"));
    restart(&mut producer.cluster);
    assert_remembered(&mut producer, 8);
}

fn restart(cluster: &mut Cluster) {
    cluster.ids().for_each(|id| cluster.node(id).spawn().expect("it starts again"));
    cluster.wait_until_joined().expect("the nodes join");
    cluster.wait_until_in_sync(TOPIC);
}

#[test]
fn a_retry_after_a_timeout_waits_for_the_replicas_and_appends_nothing() {
    // The paused follower has to stay in the ISR.
    let mut producer = Producer::start(ClusterPlan::combined(3).setting("broker.session.timeout.ms", 30_000));
    let (leader, batch) = (producer.cluster.leader(TOPIC, 0), producer.batch(0));
    let (mut client, follower) = (producer.cluster.node(leader).client().expect("it listens"), leader % 3 + 1);
    producer.cluster.node(follower).pause().expect("it runs");
    for _ in 0..2 {
        assert_eq!(produce(&mut client, batch.clone(), 50), Some(Err(ErrorCode::RequestTimedOut)));
    }
    producer.cluster.node(follower).resume().expect("it is there");
    assert_eq!([producer.send(0), producer.send(1)], [Ok(0), Ok(1)]);
}

#[test]
fn a_producer_that_slept_past_its_expiry_goes_on_with_any_sequence() {
    let plan = ClusterPlan::combined(3).setting("log.retention.check.interval.ms", 100);
    let mut producer = Producer::start(plan.setting("producer.id.expiration.ms", 4_000));
    assert_eq!([producer.send(0), producer.send(7)], [Ok(0), Err(ErrorCode::OutOfOrderSequenceNumber)]);
    wait::until("the producer is forgotten", || (!producer.is_known()).then_some(()));
    assert_eq!([producer.send(7), producer.send(7)], [Ok(1), Ok(1)]);
    assert_eq!(producer.send(9), Err(ErrorCode::OutOfOrderSequenceNumber));
}

/// KAFKA-15591. A producer with no rejected batch may begin anywhere, as one does whose topic was deleted and created again.
#[test]
fn a_batch_does_not_overtake_the_rejected_first_batch_of_its_producer() {
    let broker = Broker::start_default().expect("it starts");
    let mut client = broker.client().expect("it listens");
    let send = |client: &mut Client, producer_id, sequence| {
        produce(client, batch(ProducerId(producer_id), sequence), 10_000).expect("a response")
    };
    assert_eq!(send(&mut client, 1, 0), Err(ErrorCode::UnknownTopicOrPartition));
    requests::make_replicated_topic(&mut client, TOPIC, 1, 1, &[]);

    assert_eq!(wait::until("the topic is served", || send(&mut client, 2, 40).ok()), 0);
    assert_eq!(send(&mut client, 1, 1), Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!([0, 1].map(|sequence| send(&mut client, 1, sequence)), [Ok(1), Ok(2)]);
}
