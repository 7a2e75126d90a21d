//! Tests of schema validation, with a real registry on one broker. The tests decide when the registry's disk syncs.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{BrokerId, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_broker::topics::internal::{QUEUE_STATE, TRANSACTION_STATE};
use ottla_broker::{StreamClient, wire};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::messages::{EndTxnRequest, InitProducerIdRequest, ProduceRequest};
use ottla_protocol::registry::{Call, Candidate, Config, Definition, Format, Imported, Level, Reply, Stored};
use ottla_records::{BatchBuilder, Compression};
use ottla_replica::{PartitionConfig, PayloadCheck, SchemaValidation};
use ottla_stream::{Outcome, Parsed, Protocol, parse};

use crate::testing::{LedPartition, TestBroker, connection_to, run};

const NOW: Timestamp = Timestamp(5);
const VALUES: SchemaValidation =
    SchemaValidation { checks_keys: false, checks_values: true, payloads: PayloadCheck::None };
const PAYLOADS: SchemaValidation = SchemaValidation { payloads: PayloadCheck::Decodes, ..VALUES };

/// A value of the first schema, which is Avro's string.
const VALID: &[u8] = b"\0\0\0\0\x01\x02a";

/// A value of the schema that is registered next.
const SECOND: &[u8] = b"\0\0\0\0\x02\x02a";

/// A broker that leads the registry and the topic `t`, whose subject `t-value` has one schema.
struct Story {
    broker: TestBroker,
    registry: LedPartition,
    topic: LedPartition,
    /// The partition of a coordinator, if the test needs one.
    state: Option<LedPartition>,
    first: Stored,
}

impl Story {
    async fn begin(schema_validation: SchemaValidation) -> Story {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let registry = broker.lead_registry().await;
        let topic = broker.lead_topic("t", &[BrokerId(1)]).await;
        topic.partition.reconfigure(PartitionConfig { schema_validation, ..(*topic.partition.config()).clone() });
        let first = register(&broker, &registry, "t-value", Format::Avro, r#""string""#).await;
        Story { broker, registry, topic, state: None, first }
    }

    async fn register(&self, subject: &str, format: Format, text: &str) -> Stored {
        register(&self.broker, &self.registry, subject, format, text).await
    }

    async fn coordinate(&mut self, topic: &str) {
        let state = self.broker.lead_topic(topic, &[BrokerId(1)]).await;
        self.broker.coordinators().lead(&state.partition, LeaderEpoch(0));
        self.state = Some(state);
        self.syncing(timer::sleep(Duration::from_millis(100))).await;
    }

    /// Waits for `future`, and makes all records durable as soon as they are written.
    async fn syncing<R>(&self, future: impl Future<Output = R>) -> R {
        let mut future = pin!(future);
        loop {
            if let Ok(output) = timer::timeout(Duration::from_millis(1), &mut future).await {
                return output;
            }
            [&self.registry, &self.topic].into_iter().chain(&self.state).for_each(|led| led.syncs.run_all());
        }
    }

    /// Makes the registry unavailable until its disk syncs: all its responses wait for a change that is not durable.
    async fn stall_registry(&self) {
        let config = Config { level: Some(Level::Full), normalize: None };
        let change = self.broker.call(1, Call::SetConfig { subject: Some("other".to_owned()), config }.into_request());
        assert!(timer::timeout(Duration::from_millis(10), change).await.is_err());
    }

    /// Produces while no disk syncs.
    async fn send(&self, request: ProduceRequest) -> PartitionProduceResponse {
        self.broker.call(12, request).await.responses.remove(0).partition_responses.remove(0)
    }

    async fn produce(&self, batch: BatchBuilder) -> PartitionProduceResponse {
        self.syncing(self.send(request(batch.build().bytes()))).await
    }

    /// Sends an XADD for each of `values`, and returns the replies.
    async fn add(&self, values: &[&[u8]], is_atomic: bool) -> Vec<String> {
        let command = |value: &&[u8]| {
            let args = [b"XADD", &b"t"[..], b"*", b"value", value].map(Bytes::copy_from_slice);
            let Some(Ok(Parsed::Command(command))) = parse(&args) else { panic!("XADD does not block") };
            command
        };
        let client = StreamClient::new(self.broker.broker().streams.clone(), connection_to("127.0.0.1:6379"));
        let outcomes = client.run(&Vec::from_iter(values.iter().map(command)), Protocol::Resp2, is_atomic).await;
        let text = |outcome| match outcome {
            Outcome::Reply(reply) => String::from_utf8_lossy(&reply).into_owned(),
            Outcome::Empty(_) => panic!("XADD reads nothing"),
        };
        outcomes.unwrap().into_iter().map(text).collect()
    }

    fn end(&self) -> Offset {
        self.topic.partition.log().log_end_offset()
    }
}

async fn register(broker: &TestBroker, led: &LedPartition, subject: &str, format: Format, text: &str) -> Stored {
    let definition = Definition { format, text: text.to_owned(), ..Definition::default() };
    let candidate = Candidate { subject: subject.to_owned(), definition, normalize: None };
    match broker.registry(led, Call::Register { candidate, imported: Imported::default() }).await {
        Ok(Reply::Version(version)) => version.schema,
        other => panic!("{other:?}"),
    }
}

fn request(records: Bytes) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_records(Some(records));
    let topic = TopicProduceData::default().with_name(wire::topic_name("t")).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(1).with_timeout_ms(30_000).with_topic_data(vec![topic])
}

fn with_values(mut batch: BatchBuilder, values: &[&[u8]]) -> BatchBuilder {
    values.iter().for_each(|value| batch.append(NOW, Some(b"plain key"), Some(value)));
    batch
}

fn batch(values: &[&[u8]]) -> BatchBuilder {
    with_values(BatchBuilder::default(), values)
}

/// Asserts that exactly the records `indexes` are rejected, the first of them with `words`.
#[track_caller]
fn assert_invalid(response: &PartitionProduceResponse, indexes: &[i32], words: &str) {
    assert_eq!(response.error_code, ErrorCode::InvalidRecord.code(), "{response:?}");
    assert_eq!(Vec::from_iter(response.record_errors.iter().map(|error| error.batch_index)), indexes);
    for message in [&response.error_message, &response.record_errors[0].batch_index_error_message] {
        assert!(message.as_ref().unwrap().contains(words), "{message:?}");
    }
}

#[test]
fn a_value_must_name_a_schema_of_its_subject_in_any_codec() {
    run(async {
        let story = Story::begin(VALUES).await;
        story.register("other-value", Format::Avro, r#""bytes""#).await;
        for compression in Compression::ALL {
            let produce = |values| story.produce(with_values(BatchBuilder::new(compression), values));
            assert_eq!(produce(&[VALID, b"\0\0\0\0\x01any payload"]).await.error_code, 0);
            let foreign = "the schema 2, which is not a version of the subject 't-value'";
            assert_invalid(&produce(&[VALID, SECOND, VALID, SECOND]).await, &[1, 3], foreign);
            assert_invalid(&produce(&[b"{}", VALID, b""]).await, &[0, 2], "the value has no schema id");
        }
        assert_eq!(story.end(), Offset(10));
        // A rejection is not remembered.
        story.register("t-value", Format::Avro, r#""bytes""#).await;
        assert_eq!(story.produce(batch(&[SECOND, VALID])).await.error_code, 0);
    });
}

#[test]
fn a_header_may_name_the_schema_and_nulls_need_none() {
    run(async {
        let story = Story::begin(SchemaValidation { checks_keys: true, ..VALUES }).await;
        story.register("t-key", Format::Avro, r#""bytes""#).await;
        let guid = [&[1], &story.first.guid.0[..]].concat();
        let one = |key: Option<&[u8]>, value: Option<&[u8]>, header: Option<(&str, Option<&[u8]>)>| {
            let mut batch = BatchBuilder::default();
            batch.append_with_headers(NOW, key, value, header.as_slice());
            story.produce(batch)
        };
        assert_eq!(one(None, None, None).await.error_code, 0);
        assert_eq!(one(Some(SECOND), Some(b"\x02a"), Some(("__value_schema_id", Some(&guid)))).await.error_code, 0);
        assert_eq!(one(Some(b"\x02a"), None, Some(("__key_schema_id", Some(&SECOND[..5])))).await.error_code, 0);
        assert_invalid(&one(Some(VALID), Some(VALID), None).await, &[0], "subject 't-key'");
        // Consumers obey the header, so a valid prefix does not help.
        assert_invalid(
            &one(None, Some(VALID), Some(("__value_schema_id", Some(&SECOND[..5])))).await,
            &[0],
            "schema 2",
        );
    });
}

#[test]
fn a_payload_must_decode_if_the_topic_says_so() {
    run(async {
        let story = Story::begin(SchemaValidation { checks_keys: true, ..PAYLOADS }).await;
        story.register("t-key", Format::Protobuf, r#"syntax = "proto3"; message Key { string name = 1; }"#).await;
        let mut mixed = BatchBuilder::new(Compression::Zstd);
        let key = b"\0\0\0\0\x02\0\x0a\x01a";
        for (key, value) in [(&key[..], VALID), (key, &VALID[..6]), (&key[..8], VALID), (key, VALID)] {
            mixed.append(NOW, Some(key), Some(value));
        }
        assert_invalid(&story.produce(mixed).await, &[1, 2], "the value does not decode under its schema 1");
        let mut valid = BatchBuilder::default();
        valid.append(NOW, Some(key), Some(VALID));
        assert_eq!(story.produce(valid).await.error_code, 0);
    });
}

#[test]
fn a_record_whose_check_takes_too_many_steps_is_invalid() {
    run(async {
        let story = Story::begin(SchemaValidation { payloads: PayloadCheck::Satisfies, ..VALUES }).await;
        let config = Config { level: Some(Level::None), normalize: None };
        story.broker.registry(&story.registry, Call::SetConfig { subject: None, config }).await.unwrap();
        story.register("t-value", Format::Json, r#"{"pattern": "(?=.*[0-9]).{8,}"}"#).await;

        let value = |text: &str| format!("\0\0\0\0\x02\"{text}\"").into_bytes();
        let (valid, slow) = (value("abcdefg1"), value(&"a".repeat(10_000)));
        let produce = |values| story.produce(with_values(BatchBuilder::new(Compression::Zstd), values));
        let (mixed, only_valid) = ([&valid[..], &slow], [&valid[..]]);
        assert_invalid(&produce(&mixed[..]).await, &[1], "too many steps");
        assert_eq!(produce(&only_valid[..]).await.error_code, 0);
    });
}

#[test]
fn a_batch_that_decompresses_to_megabytes_is_checked_to_its_end() {
    run(async {
        let story = Story::begin(VALUES).await;
        let large = [VALID, &vec![0; 2 << 20]].concat();
        let produce = |last| story.produce(with_values(BatchBuilder::new(Compression::Lz4), &[&large, last]));
        assert_invalid(&produce(b"plain").await, &[1], "no schema id");
        assert_eq!(produce(VALID).await.error_code, 0);
    });
}

#[test]
fn a_batch_that_was_damaged_on_its_way_is_corrupt_and_not_invalid() {
    run(async {
        let story = Story::begin(VALUES).await;
        let mut bytes = batch(&[VALID]).build().bytes().to_vec();
        let magic_at = bytes.len() - VALID.len() - 1;
        bytes[magic_at] = 9;
        assert_eq!(story.send(request(bytes.into())).await.error_code, ErrorCode::CorruptMessage.code());
    });
}

#[test]
fn a_new_producers_sequences_survive_an_unavailable_registry() {
    run(async {
        let story = Story::begin(VALUES).await;
        assert_eq!(story.produce(batch(&[VALID])).await.error_code, 0);
        let numbered = |sequence, value| {
            with_values(BatchBuilder::default().producer(ProducerId(7), ProducerEpoch(0), sequence), &[value])
        };
        story.stall_registry().await;
        // The second batch needs no registry, and the partition would take any sequence of this producer.
        for (sequence, value) in [(0, SECOND), (1, VALID)] {
            let response = story.send(request(numbered(sequence, value).build().bytes())).await;
            assert_eq!(response.error_code, ErrorCode::NotEnoughReplicas.code(), "{response:?}");
        }
        assert_eq!(story.send(request(batch(&[VALID]).build().bytes())).await.error_code, 0, "others carry on");
        story.register("t-value", Format::Avro, r#""bytes""#).await;
        for (sequence, value) in [(0, SECOND), (1, VALID)] {
            assert_eq!(story.produce(numbered(sequence, value)).await.base_offset, 2 + i64::from(sequence));
        }
    });
}

#[test]
fn a_request_does_not_overtake_one_that_waits_for_the_registry() {
    run(async {
        let story = Story::begin(VALUES).await;
        story.stall_registry().await;
        let client = story.broker.connect().await;
        let requests = [batch(&[SECOND]), batch(&[])].map(|mut batch| {
            batch.append(NOW, None, None);
            request(batch.build().bytes())
        });
        let calls = requests.iter().map(|request| client.call(12, request, Duration::from_secs(30)));
        let mut both = pin!(futures_util::future::join_all(calls));
        assert!(timer::timeout(Duration::from_secs(1), &mut both).await.is_err());
        assert_eq!(story.end(), Offset(0));
        let responses = story.syncing(both).await.into_iter().map(Result::unwrap);
        let codes = responses.map(|response| response.responses[0].partition_responses[0].error_code);
        assert_eq!(Vec::from_iter(codes), [ErrorCode::InvalidRecord.code(), 0]);
    });
}

#[test]
fn a_transaction_is_checked_and_its_marker_is_not() {
    run(async {
        let mut story = Story::begin(SchemaValidation { checks_keys: true, ..PAYLOADS }).await;
        story.coordinate(TRANSACTION_STATE).await;
        let id = || wire::text("payments").into();
        let init =
            InitProducerIdRequest::default().with_transactional_id(Some(id())).with_transaction_timeout_ms(60_000);
        let producer_id = story.syncing(story.broker.call(4, init)).await.producer_id;
        let produce = |value| {
            let mut batch =
                BatchBuilder::default().producer(ProducerId(producer_id.0), ProducerEpoch(0), 0).transactional();
            batch.append(NOW, None, Some(value));
            story.syncing(story.send(request(batch.build().bytes()).with_transactional_id(Some(id()))))
        };
        assert_invalid(&produce(SECOND).await, &[0], "schema 2");
        assert_eq!(produce(VALID).await.error_code, 0);
        let commit = EndTxnRequest::default().with_transactional_id(id()).with_producer_id(producer_id);
        assert_eq!(story.syncing(story.broker.call(5, commit.with_committed(true))).await.error_code, 0);
        story.syncing(timer::sleep(Duration::from_millis(100))).await;
        assert_eq!(story.topic.partition.last_stable_offset(), Offset(2));
    });
}

#[test]
fn xadd_is_checked_and_a_multi_fails_whole() {
    run(async {
        let mut story = Story::begin(PAYLOADS).await;
        story.coordinate(QUEUE_STATE).await;
        let replies = story.syncing(story.add(&[VALID, b"plain", VALID], false)).await;
        assert!(matches!(&replies[..], [id] if id.starts_with('$')), "the client submits the rest again: {replies:?}");
        for (value, words) in [(&b"plain"[..], "has no schema id"), (SECOND, "names the"), (&VALID[..6], "does not")] {
            let replies = story.syncing(story.add(&[VALID, value], true)).await;
            assert_eq!(replies.iter().filter(|it| it.starts_with(&format!("-ERR the value {words}"))).count(), 2);
        }
        story.stall_registry().await;
        assert!(story.add(&[SECOND], false).await[0].starts_with("-TRYAGAIN"));
        assert_eq!(story.end(), Offset(1));
    });
}
