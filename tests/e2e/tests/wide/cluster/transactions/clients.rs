//! The transactional producers of both libraries.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::process::{Child, ChildStdout, Stdio};
use std::time::Duration;

use history::Outcome;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerGroupMetadata};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use rdkafka::{Offset, TopicPartitionList};
use testkit::{ClientProgram, wait};

use super::workload::{Intent, TIMEOUT, Transaction, Transactor, Workload};

const POLL: Duration = Duration::from_millis(2);

/// A producer on librdkafka.
pub(crate) struct Librdkafka {
    config: ClientConfig,
    topic: String,
    group: ConsumerGroupMetadata,
    producer: Option<BaseProducer>,
}

impl Transactor for Librdkafka {
    fn new(workload: &Workload, partition: u32) -> Self {
        let consumer: BaseConsumer = workload.config().set("group.id", &workload.topic).create().expect("a consumer");
        let mut config = workload.config();
        config.set("transactional.id", workload.transactional_id(partition)).set("linger.ms", "0");
        config.set("transaction.timeout.ms", TIMEOUT.as_millis().to_string());
        // Sending offsets hangs if the group's coordinator has left the cluster, until any connection closes (librdkafka #5511).
        config.set("connections.max.idle.ms", "3000");
        let group = consumer.group_metadata().expect("it has a group");
        Librdkafka { config, topic: workload.topic.clone(), group, producer: None }
    }

    fn transact(&mut self, transaction: &Transaction) -> Outcome {
        let producer = match self.producer.take().map_or_else(|| self.start(), Ok) {
            Ok(producer) => producer,
            Err(error) => {
                eprintln!("librdkafka: {error}");
                return Outcome::Fail;
            }
        };
        let written = self.write(&producer, transaction);
        let commits = written.is_ok() && transaction.intent == Intent::Commit;
        let result = if commits { retry(|| producer.commit_transaction(wait::TIMEOUT)) } else { written };
        let outcome = match result.inspect_err(|error| eprintln!("librdkafka: {error}")) {
            Ok(()) if commits => Outcome::Ok,
            _ if transaction.intent == Intent::Abandon => return Outcome::Fail,
            _ if abort(&producer).is_ok() => Outcome::Fail,
            _ => return if commits { Outcome::Info } else { Outcome::Fail },
        };
        self.producer = Some(producer);
        outcome
    }
}

impl Librdkafka {
    fn start(&self) -> KafkaResult<BaseProducer> {
        let producer: BaseProducer = self.config.create()?;
        producer.init_transactions(wait::TIMEOUT)?;
        // Left to itself, the library may ask for the topic's leaders only a second after the first record.
        producer.client().fetch_metadata(Some(&self.topic), TIMEOUT)?;
        Ok(producer)
    }

    fn write(&self, producer: &BaseProducer, transaction: &Transaction) -> KafkaResult<()> {
        producer.begin_transaction()?;
        for send in &transaction.sends {
            let value = send.value.0.to_be_bytes();
            let record = BaseRecord::<(), _>::to(&self.topic).partition(send.key.0.cast_signed()).payload(&value);
            producer.send(record).map_err(|(error, _)| error)?;
        }
        let (partition, offset) = (transaction.offset.key.0.cast_signed(), transaction.offset.value.0.cast_signed());
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition_offset(&self.topic, partition, Offset::Offset(offset))?;
        producer.send_offsets_to_transaction(&offsets, &self.group, wait::TIMEOUT)?;
        flush(producer);
        Ok(())
    }
}

/// Waits until every record has an outcome. One that is not acknowledged in time fails, and makes the transaction abortable.
fn flush(producer: &BaseProducer) {
    while producer.in_flight_count() > 0 {
        producer.poll(POLL);
    }
}

fn abort(producer: &BaseProducer) -> KafkaResult<()> {
    // An abort waits until the application has taken the outcomes of all records.
    flush(producer);
    retry(|| producer.abort_transaction(wait::TIMEOUT))
}

/// Calls `step` once more if the library asks for that.
fn retry(step: impl Fn() -> KafkaResult<()>) -> KafkaResult<()> {
    match step() {
        Err(KafkaError::Transaction(error)) if error.is_retriable() => step(),
        result => result,
    }
}

/// A producer on Kafka's own client: the command `transact` of `tests/clients/java`.
pub(crate) struct Java {
    child: Child,
    outcomes: Lines<BufReader<ChildStdout>>,
}

impl Transactor for Java {
    fn new(workload: &Workload, partition: u32) -> Self {
        let (id, timeout_ms) = (workload.transactional_id(partition), TIMEOUT.as_millis().to_string());
        let Workload { bootstrap, topic, .. } = workload;
        let arguments = ["transact", bootstrap, topic, &partition.to_string(), topic, &id, &timeout_ms];
        let mut child =
            ClientProgram::Java.spawn(&arguments, Stdio::piped(), Stdio::inherit()).expect("the JVM starts");
        let outcomes = BufReader::new(child.stdout.take().expect("it was asked for")).lines();
        Java { child, outcomes }
    }

    fn transact(&mut self, transaction: &Transaction) -> Outcome {
        let intent = match transaction.intent {
            Intent::Commit => "commit",
            Intent::Abort => "abort",
            Intent::Abandon => "abandon",
        };
        let records: Vec<_> = transaction.sends.iter().map(|send| format!("{}:{}", send.key.0, send.value.0)).collect();
        let input = self.child.stdin.as_mut().expect("it was asked for");
        writeln!(input, "{intent} {} {}", transaction.offset.value.0, records.join(" ")).expect("the JVM reads");
        let outcome = self.outcomes.next().expect("the JVM answers").expect("it writes UTF-8");
        serde_json::from_value(outcome.into()).expect("an outcome")
    }
}

impl Drop for Java {
    fn drop(&mut self) {
        // The process may have ended by itself; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
