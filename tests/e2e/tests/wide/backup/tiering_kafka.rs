//! Tiered storage in comparison with Kafka 4.4 and its `LocalTieredStorage`. Both brokers get the same requests, and their responses
//! are compared by question.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ottla_base::{Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::list_offsets_response::ListOffsetsPartitionResponse;
use ottla_protocol::messages::{
    self, AddPartitionsToTxnRequest, DeleteRecordsRequest, EndTxnRequest, FindCoordinatorRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, StrBytes, TransactionalId,
};
use ottla_records::{BatchBuilder, Compression, EndTxnMarker, TransactionResult, batches};
use testkit::{Client, Kafka, Launcher, proof, requests, wait};

use super::{ottla, url_of};

/// The timestamp of the first record. Only markers, which have the broker's time, are newer than [`MARKERS_FROM`].
const EPOCH: i64 = 1_700_000_000_000;
const MARKERS_FROM: i64 = EPOCH + 1_000_000;

/// A topic whose records all leave the disks at once, in segments of a few batches.
const TIERED: &str =
    "remote.storage.enable=true retention.ms=-1 local.retention.ms=1 segment.ms=5000 internal.segment.bytes=2048";

/// A topic that keeps its segments on the disks, and copies none yet.
const LAGGING: &str =
    "remote.storage.enable=true retention.ms=-1 segment.ms=5000 remote.copy.lag.ms=-1 remote.copy.lag.bytes=1000000";

/// A history has a word for each step: `-` is a plain batch, and `a` one of that producer, who commits with `a+` and aborts with `a!`.
const PLAIN: &str = "- - - - - - - - - -";
const TRANSACTIONS: &str =
    "a a+ a a! b - a a c c! - b c a! - - - - c c+ a a+ - - - - b b! b c b+ - - - - c! a a! a a+ -";

/// The configs of new topics, in addition to `remote.storage.enable=true`.
const CREATIONS: [&str; 25] = [
    "cleanup.policy=compact",
    "cleanup.policy=compact,delete",
    "cleanup.policy=",
    "retention.ms=10 local.retention.ms=10",
    "retention.ms=10 local.retention.ms=11",
    "retention.ms=10 local.retention.ms=-1",
    "retention.bytes=10 local.retention.bytes=11",
    "retention.bytes=10 local.retention.bytes=-1",
    "local.retention.ms=-3",
    "remote.log.copy.disable=true",
    "remote.log.copy.disable=true local.retention.ms=10",
    "remote.log.copy.disable=true local.retention.bytes=10",
    "remote.log.copy.disable=true local.retention.ms=10 retention.ms=10",
    "remote.copy.lag.ms=-2",
    "remote.copy.lag.bytes=-2",
    "remote.copy.lag.ms=-1 remote.copy.lag.bytes=-1",
    "remote.copy.lag.ms=10 local.retention.ms=10",
    "remote.copy.lag.ms=11 local.retention.ms=10",
    "remote.copy.lag.ms=11 retention.ms=10",
    "remote.copy.lag.ms=11 retention.ms=-1",
    "remote.copy.lag.bytes=11",
    "remote.copy.lag.bytes=11 local.retention.bytes=10",
    "remote.copy.lag.bytes=11 retention.bytes=10",
    "remote.copy.lag.bytes=1 local.retention.bytes=0",
    "remote.copy.lag.bytes=11 retention.bytes=10 remote.copy.lag.ms=11 retention.ms=10",
];

/// Alterations of one topic, in this order. It begins without tiering.
const ALTERATIONS: [&str; 12] = [
    "retention.ms=10 local.retention.ms=11 remote.copy.lag.ms=12",
    "remote.storage.enable=true",
    "retention.ms=20 remote.storage.enable=true",
    "remote.copy.lag.ms=0 remote.storage.enable=true retention.ms=30",
    "cleanup.policy=compact",
    "remote.log.copy.disable=true",
    "remote.log.copy.disable=true local.retention.ms=-2",
    "remote.storage.enable=false",
    "remote.log.copy.disable=false",
    "remote.storage.enable=false remote.log.delete.on.disable=true cleanup.policy=compact",
    "remote.storage.enable=false remote.log.delete.on.disable=true",
    "cleanup.policy=delete remote.storage.enable=true",
];

/// The responses in which Ottla differs on purpose, by the beginning and the end of the question.
const INTENDED: [(&str, &str, &str); 11] = [
    // Kafka looks for the largest timestamp only on its disk, and finds no record.
    ("tiered: 1", "v11 -3", "error 0, offset 28, time 1700000032500, epoch 0"),
    ("tiered: 2", "v11 -3", "error 0, offset 28, time 1700000032500, epoch 0"),
    ("tiered: 3", "v11 -3", "error 0, offset 127, time now, epoch 0"),
    // Kafka finds no record if the largest timestamp is beyond the last stable offset. Ottla searches the records before it.
    ("tiered: 4 open transaction: committed", "v11 -3", "error 0, offset 127, time now, epoch 0"),
    // Kafka names the last copied offset also after its deletion.
    ("tiered: 7", "v11 -5", "error 0, offset -1, time -1, epoch -1"),
    // The log start offset does not wait for the bucket, which has its epoch.
    ("tiered: 1", "v11 -2", "error 0, offset 0, time -1, epoch -1"),
    ("tiered: 2", "v11 -2", "error 0, offset 4, time -1, epoch -1"),
    ("tiered: 3", "v11 -2", "error 0, offset 4, time -1, epoch -1"),
    ("tiered: 4", "v11 -2", "error 0, offset 4, time -1, epoch -1"),
    ("tiered: 5", "v11 -2", "error 0, offset 4, time -1, epoch -1"),
    ("tiered: 6", "v11 -2", "error 0, offset 52, time -1, epoch -1"),
];

/// The responses of a broker, by question.
type Responses = BTreeMap<String, String>;

#[test]
#[ignore = "downloads and runs Kafka 4.4: cargo xtask soak tiering-kafka"]
fn records_offsets_and_config_errors_agree_with_kafka() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let settings = [
        "remote.log.storage.system.enable=true",
        "remote.log.manager.task.interval.ms=100",
        "backup.interval.ms=300",
        "backup.object.bytes=2048",
    ];
    let node = Launcher::default().setting("bucket.url", url_of(bucket.path())).settings(settings).start()?;
    ottla(&node.bootstrap(), "cluster enable-tiering --yes", "");
    let plain = Launcher::default().start()?;
    let ours = responses(node.client()?, without_the_switch(plain.client()?)?)?;
    let kafka = Kafka::start_with_tiered_storage("transaction.state.log.num.partitions=1")?;
    let plain = Kafka::start_with_tiered_storage("remote.log.storage.system.enable=false")?;
    let theirs = responses(Client::connect(kafka.address())?, without_the_switch(Client::connect(plain.address())?)?)?;

    let mut differences = Vec::new();
    for (question, kafkas) in &theirs {
        let intended = INTENDED.iter().find(|(start, end, _)| question.starts_with(start) && question.ends_with(end));
        if ours[question] != intended.map_or(kafkas.as_str(), |(_, _, response)| response) {
            differences.push(format!("{question}\n  Kafka: {kafkas}\n  Ottla: {}", ours[question]));
        }
    }
    proof::report("responses compared", theirs.len() as u128);
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    Ok(())
}

/// The responses of a broker without `remote.log.storage.system.enable`.
fn without_the_switch(client: Client) -> Result<Responses> {
    let mut session = Session::new(client, Responses::new());
    session.create("off", "remote.storage.enable=true")?;
    session.use_topic("off", "");
    session.alter("remote.storage.enable=true")?;
    Ok(session.responses)
}

fn responses(client: Client, earlier: Responses) -> Result<Responses> {
    let mut session = Session::new(client, earlier);
    for (number, configs) in CREATIONS.iter().enumerate() {
        session.create(&format!("new-{number:02}"), &format!("remote.storage.enable=true {configs}"))?;
    }
    session.use_topic("altered", "");
    ALTERATIONS.iter().try_for_each(|configs| session.alter(configs))?;

    session.use_topic("local", "retention.ms=-1");
    session.observe("0 empty")?;
    session.write(PLAIN)?;
    session.delete_records(4)?;
    session.observe("1 trimmed")?;

    session.use_topic("uncopied", "remote.storage.enable=true remote.log.copy.disable=true retention.ms=-1");
    session.write(PLAIN)?;
    session.delete_records(4)?;
    session.observe("0 trimmed")?;

    session.use_topic("lagging", LAGGING);
    session.write(PLAIN)?;
    for (lag, pending) in [("remote.copy.lag.bytes=2500", 15), ("remote.copy.lag.ms=0", 24)] {
        session.alter(lag)?;
        wait::until("segments are copied", || Some(session.list_offset(11, 0, -6)).filter(|it| it.offset >= pending));
        session.observe(lag)?;
    }

    session.use_topic("tiered", TIERED);
    session.observe("0 empty")?;
    session.write(PLAIN)?;
    session.wait_until_evicted();
    session.observe("1 plain, evicted")?;
    session.delete_records(4)?;
    session.observe("2 plain, trimmed")?;
    session.write(TRANSACTIONS)?;
    session.wait_until_evicted();
    session.observe("3 transactions, evicted")?;

    // The open transaction keeps the rest on the disks until copying is off.
    let local_start = session.end;
    session.write("a - b b! a -")?;
    session.alter("remote.log.copy.disable=true local.retention.ms=-2")?;
    session.observe("4 open transaction")?;
    session.write("a! -")?;
    session.observe("5 both tiers")?;
    session.delete_records(session.end + 1)?;
    session.delete_records(52)?;
    session.delete_records(10)?;
    session.observe("6 trimmed within transactions")?;
    session.delete_records(local_start + 4)?;
    // Kafka finds no record until it has deleted the remote segments.
    wait::until("a search finds a record", || Some(session.list_offset(11, 0, EPOCH)).filter(|it| it.offset >= 0));
    session.observe("7 trimmed on disk")?;
    Ok(session.responses)
}

/// A transactional producer.
struct Producer {
    transactional_id: TransactionalId,
    producer_id: messages::ProducerId,
    producer_epoch: i16,
    sequence: i32,
}

/// A connection that works on one topic at a time, and notes the responses.
struct Session {
    client: Client,
    responses: Responses,
    producers: BTreeMap<String, Producer>,
    topic: &'static str,
    end: i64,
}

impl Session {
    fn new(client: Client, responses: Responses) -> Session {
        Session { client, responses, producers: BTreeMap::new(), topic: "new", end: 0 }
    }

    fn note(&mut self, question: &str, response: String) {
        let earlier = self.responses.insert(format!("{}: {question}", self.topic), response);
        assert_eq!(earlier, None, "{question} is asked once");
    }

    fn use_topic(&mut self, topic: &'static str, configs: &str) {
        requests::make_topic(&mut self.client, topic, 1, &pairs(configs));
        (self.topic, self.end) = (topic, 0);
        wait::until("the leader serves", || Some(self.list_offset(11, 0, -1)).filter(|it| it.error_code == 0));
    }

    fn create(&mut self, topic: &str, configs: &str) -> Result<()> {
        let request = requests::create_topic(topic, 1, &pairs(configs)).with_validate_only(true);
        let result = self.client.call(requests::CREATE_TOPICS_VERSION, &request)?.topics.remove(0);
        self.note(&format!("create {configs}"), outcome(result.error_code, result.error_message));
        Ok(())
    }

    fn alter(&mut self, configs: &str) -> Result<()> {
        const TOPIC: i8 = 2;
        let config = |(name, value)| AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
        let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(self.topic));
        let resource = resource.with_configs(pairs(configs).into_iter().map(config).collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let result = self.client.call(1, &request)?.responses.remove(0);
        self.note(&format!("alter {configs}"), outcome(result.error_code, result.error_message));
        Ok(())
    }

    fn delete_records(&mut self, offset: i64) -> Result<()> {
        let topic = DeleteRecordsTopic::default().with_name(requests::topic_name(self.topic));
        let topic = topic.with_partitions(vec![DeleteRecordsPartition::default().with_offset(offset)]);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(20_000);
        let result = self.client.call(2, &request)?.topics.remove(0).partitions.remove(0);
        let response = format!("error {}, low watermark {}", result.error_code, result.low_watermark);
        self.note(&format!("delete before {offset}"), response);
        Ok(())
    }

    fn write(&mut self, history: &str) -> Result<()> {
        for step in history.split(' ') {
            match step.split_at(1) {
                ("-", _) => self.append(BatchBuilder::new(Compression::None), None)?,
                (producer, "") => self.append_in_transaction(producer)?,
                (producer, end) => self.end_transaction(producer, end == "+")?,
            }
        }
        Ok(())
    }

    /// Appends three records. Timestamps grow by a second with each offset, but every fourth one is ahead of the next four.
    fn append(&mut self, mut batch: BatchBuilder, transactional_id: Option<TransactionalId>) -> Result<()> {
        for offset in self.end..self.end + 3 {
            let timestamp = EPOCH + offset * 1000 + if offset % 4 == 0 { 4500 } else { 0 };
            batch.append(Timestamp(timestamp), None, Some(format!("{offset:0150}").as_bytes()));
        }
        let request = requests::produce(self.topic, 0, batch.build().bytes(), -1);
        let request = request.with_transactional_id(transactional_id);
        let result =
            self.client.call(requests::PRODUCE_VERSION, &request)?.responses.remove(0).partition_responses.remove(0);
        ensure!((result.error_code, result.base_offset) == (0, self.end), "{result:?}");
        self.end += 3;
        Ok(())
    }

    fn append_in_transaction(&mut self, name: &str) -> Result<()> {
        if !self.producers.contains_key(name) {
            let producer = init_producer(&mut self.client, name)?;
            self.producers.insert(name.to_owned(), producer);
        }
        let producer = self.producers.get_mut(name).expect("it was inserted");
        let topic = AddPartitionsToTxnTopic::default().with_name(requests::topic_name(self.topic));
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(producer.transactional_id.clone())
            .with_v3_and_below_producer_id(producer.producer_id)
            .with_v3_and_below_producer_epoch(producer.producer_epoch)
            .with_v3_and_below_topics(vec![topic.with_partitions(vec![0])]);
        wait::until("the partition is in the transaction", || {
            let topics = self.client.call(3, &request).ok()?.results_by_topic_v3_and_below;
            (topics[0].results_by_partition[0].partition_error_code == 0).then_some(())
        });
        let (producer_id, producer_epoch) =
            (ProducerId(producer.producer_id.0), ProducerEpoch(producer.producer_epoch));
        let batch = BatchBuilder::new(Compression::None).producer(producer_id, producer_epoch, producer.sequence);
        producer.sequence += 3;
        let transactional_id = producer.transactional_id.clone();
        self.append(batch.transactional(), Some(transactional_id))
    }

    fn end_transaction(&mut self, name: &str, commits: bool) -> Result<()> {
        let producer = &self.producers[name];
        let request = EndTxnRequest::default()
            .with_transactional_id(producer.transactional_id.clone())
            .with_producer_id(producer.producer_id)
            .with_producer_epoch(producer.producer_epoch)
            .with_committed(commits);
        ensure!(self.client.call(3, &request)?.error_code == 0, "{name} ends its transaction");
        self.end += 1;
        wait::until("the marker is written", || Some(self.list_offset(11, 0, -1)).filter(|it| it.offset == self.end));
        Ok(())
    }

    fn wait_until_evicted(&mut self) {
        wait::until("all is evicted", || Some(self.list_offset(11, 0, -4)).filter(|it| it.offset == self.end));
    }

    /// Notes the results of ListOffsets and Fetch at both isolation levels.
    fn observe(&mut self, stage: &str) -> Result<()> {
        let times = (0..self.end + 6).map(|second| (11, EPOCH + second * 1000));
        let special = (-7..=0).map(|timestamp| (11, timestamp)).chain([(7, -4), (8, -5), (10, -6)]);
        let searches = Vec::from_iter(special.chain(times));
        for (isolation, level) in [(0, "uncommitted"), (1, "committed")] {
            for &(version, timestamp) in &searches {
                let found = self.list_offset(version, isolation, timestamp);
                let time = if found.timestamp < MARKERS_FROM { found.timestamp.to_string() } else { "now".to_owned() };
                let (error, offset, epoch) = (found.error_code, found.offset, found.leader_epoch);
                let response = format!("error {error}, offset {offset}, time {time}, epoch {epoch}");
                self.note(&format!("{stage}: {level}: ListOffsets v{version} {timestamp}"), response);
            }
            for offset in 0..=self.end + 1 {
                // One batch from every offset, and the whole rest from some.
                let max_bytes = if offset % 13 == 0 { 1 << 20 } else { 1 };
                let response = self.read(isolation, offset, max_bytes)?;
                self.note(&format!("{stage}: {level}: Fetch {offset:03}"), response);
            }
        }
        Ok(())
    }

    /// Repeats a ListOffsets as a client does: Kafka's searches fail while it loads its remote metadata, and a few time out.
    fn list_offset(&mut self, version: i16, isolation: i8, timestamp: i64) -> ListOffsetsPartitionResponse {
        let retried = [ErrorCode::ReplicaNotAvailable.code(), ErrorCode::RequestTimedOut.code()];
        let request = requests::list_offsets(self.topic, 0, timestamp).with_isolation_level(isolation);
        let request = request.with_timeout_ms(if version >= 10 { 3000 } else { 0 });
        wait::until("the search ends", || {
            let mut response = self.client.call(version, &request).expect("ListOffsets is answered");
            Some(response.topics.remove(0).partitions.remove(0)).filter(|it| !retried.contains(&it.error_code))
        })
    }

    /// Reads as a consumer does: one batch if `max_bytes` is 1, and else up to the end.
    fn read(&mut self, isolation: i8, mut offset: i64, max_bytes: i32) -> Result<String> {
        let mut seen = Vec::new();
        loop {
            let data = self.fetch(isolation, offset, max_bytes);
            if data.error_code != 0 {
                return Ok(format!("{seen:?}, error {}", data.error_code));
            }
            let next = consume(&data, &mut seen)?;
            match next.filter(|next| max_bytes > 1 && *next < readable_end(&data, isolation)) {
                Some(next) => offset = next,
                None => {
                    let offsets = [data.log_start_offset, data.last_stable_offset, data.high_watermark];
                    return Ok(format!("{seen:?}, offsets {offsets:?}"));
                }
            }
        }
    }

    /// Repeats a Fetch while the broker waits for its remote storage.
    fn fetch(&mut self, isolation: i8, offset: i64, max_bytes: i32) -> PartitionData {
        let request = requests::fetch(self.topic, 0, Offset(offset), max_bytes, 20).with_isolation_level(isolation);
        wait::until("the records arrive", || {
            let data =
                self.client.call(12, &request).expect("Fetch is answered").responses.remove(0).partitions.remove(0);
            let is_empty = data.records.as_ref().is_none_or(|records| records.is_empty());
            let is_pending = data.error_code == 0 && is_empty && offset < readable_end(&data, isolation);
            (!is_pending && data.error_code != ErrorCode::KafkaStorageError.code()).then_some(data)
        })
    }
}

fn readable_end(data: &PartitionData, isolation: i8) -> i64 {
    if isolation == 0 { data.high_watermark } else { data.last_stable_offset }
}

/// Describes the batches of a response in `seen`, and returns the next offset. A list of aborted transactions may have more entries than
/// a consumer needs, so only their effect counts. Source: Kafka `CompletedFetch`.
fn consume(data: &PartitionData, seen: &mut Vec<String>) -> Result<Option<i64>> {
    let mut listed = data.aborted_transactions.clone().unwrap_or_default();
    let (mut aborted, mut next) = (BTreeMap::new(), None);
    // Kafka may cut the last batch short.
    for batch in batches(data.records.clone().unwrap_or_default()).flatten() {
        let header = batch.header();
        let (offset, producer_id) = (header.base_offset.0, header.producer_id.0);
        let begun = listed.extract_if(.., |it| it.first_offset <= header.last_offset().0);
        aborted.extend(begun.map(|it| (it.producer_id.0, it.first_offset)));
        if header.attributes.is_control() {
            let result = EndTxnMarker::of(&batch)?.result;
            if result == TransactionResult::Abort {
                aborted.remove(&producer_id);
            }
            seen.push(format!("{offset} {result:?}"));
        } else if let Some(first_offset) = aborted.get(&producer_id) {
            seen.push(format!("{offset} aborted from {first_offset}"));
        } else {
            let checksum = crc32c::crc32c(batch.payload());
            seen.push(format!(
                "{offset} at {} in epoch {}: {checksum:x}",
                header.base_timestamp.0, header.leader_epoch.0
            ));
        }
        next = Some(header.next_offset().0);
    }
    Ok(next)
}

fn init_producer(client: &mut Client, name: &str) -> Result<Producer> {
    // This creates the coordinators' topic.
    client.call(3, &FindCoordinatorRequest::default().with_key(text(name)).with_key_type(1))?;
    let transactional_id = TransactionalId(text(name));
    let request = InitProducerIdRequest::default().with_transactional_id(Some(transactional_id.clone()));
    let request = request.with_transaction_timeout_ms(600_000);
    let response = wait::until("a producer id", || client.call(4, &request).ok().filter(|it| it.error_code == 0));
    Ok(Producer {
        transactional_id,
        producer_id: response.producer_id,
        producer_epoch: response.producer_epoch,
        sequence: 0,
    })
}

fn outcome(error_code: i16, message: Option<StrBytes>) -> String {
    format!("error {error_code} {}", message.as_deref().unwrap_or_default())
}

fn pairs(configs: &str) -> Vec<(&str, &str)> {
    configs.split(' ').filter_map(|config| config.split_once('=')).collect()
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
