//! A producer and a consumer of all streams, on librdkafka.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use history::streams::{Entry, EntryId, Outcome, Record, Span};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseRecord, Producer as _, ProducerContext, ThreadedProducer};
use rdkafka::{ClientContext, Message as _, Offset, TopicPartitionList};

use super::redis_clients::{entry_id, pause};
use super::run::{PATIENCE, Run};

/// The clients find a restarted node, and a new leader, soon.
const SETTINGS: [(&str, &str); 3] = [
    ("reconnect.backoff.max.ms", "200"),
    ("retry.backoff.max.ms", "200"),
    ("topic.metadata.refresh.interval.ms", "1000"),
];

/// Notes the outcome of each record.
struct Reports(Arc<Run>);

impl ClientContext for Reports {}

impl ProducerContext for Reports {
    /// The index of the stream, the number of the entry, and the time at which its write began.
    type DeliveryOpaque = Box<(usize, u64, u64)>;

    fn delivery(&self, result: &DeliveryResult<'_>, write: Self::DeliveryOpaque) {
        let (stream, number, begun_ns) = *write;
        // librdkafka knows no offset of a record whose retry was a duplicate from before the leader's last five batches.
        let offset = result.as_ref().ok().and_then(|message| u64::try_from(message.offset()).ok());
        let span = Span { begun_ns, ended_ns: self.0.now_ns() };
        self.0.streams[stream].note_write(number, offset.map_or(Outcome::Unknown, Outcome::Produced), span);
    }
}

pub(super) fn produce(run: &Arc<Run>, bootstrap: &str) -> Result<()> {
    let mut config = e2e::config(bootstrap, &SETTINGS);
    config.set("enable.idempotence", "true").set("compression.type", "lz4");
    let producer: ThreadedProducer<Reports> = config.create_with_context(Reports(run.clone()))?;
    while run.is_writing() {
        for (index, stream) in run.streams.iter().enumerate() {
            for number in run.take_numbers(3) {
                let (value, write) = (format!(r#"{{"n":{number}}}"#), Box::new((index, number, run.now_ns())));
                let record = BaseRecord::<(), _, _>::with_opaque_to(stream.key, write).partition(0).payload(&value);
                producer.send(record).map_err(|(error, _)| error)?;
            }
        }
        pause(Duration::from_millis(20));
    }
    Ok(producer.flush(PATIENCE)?)
}

pub(super) fn consume(run: &Run, bootstrap: &str) -> Result<()> {
    let mut config = e2e::config(bootstrap, &SETTINGS);
    config.set("group.id", "none").set("enable.auto.commit", "false").set("fetch.error.backoff.ms", "50");
    let (consumer, mut partitions): (BaseConsumer, _) = (config.create()?, TopicPartitionList::new());
    run.streams.iter().try_for_each(|stream| partitions.add_partition_offset(stream.key, 0, Offset::Beginning))?;
    consumer.assign(&partitions)?;
    while run.is_reading() {
        // librdkafka retries after errors by itself.
        let Some(Ok(message)) = consumer.poll(Duration::from_millis(50)) else { continue };
        let sample = e2e::sample(&message);
        let value: serde_json::Value = serde_json::from_slice(message.payload().unwrap_or_default())?;
        let number = value["n"].as_u64().or_else(|| value["n"].as_str()?.parse().ok());
        let number = number.with_context(|| format!("nobody has written {value}"))?;
        let offset = message.offset().try_into()?;
        let id = match sample.headers.iter().find(|(name, _)| name == "ottla-id") {
            Some((_, Some(header))) => entry_id(str::from_utf8(header)?.split(' ').next().unwrap_or_default().parse()?),
            _ => EntryId(sample.timestamp.unwrap_or_default() as u64, offset),
        };
        let stream = run.streams.iter().find(|stream| stream.key == message.topic()).context("an unknown topic")?;
        stream.history().consumed.push(Record { offset, entry: Entry { id, number } });
    }
    Ok(())
}
