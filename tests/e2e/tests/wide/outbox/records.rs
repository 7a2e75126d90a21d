//! Reads what a relay has published, with librdkafka.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use e2e::config;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::KafkaError;
use rdkafka::message::{Headers as _, Message as _};
use rdkafka::{Offset, TopicPartitionList};
use testkit::wait;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) partition: i32,
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: BTreeMap<String, Option<String>>,
}

impl Record {
    pub(super) fn id(&self) -> &str {
        self.headers["id"].as_deref().expect("a primary key is never NULL")
    }
}

/// Reads `topic` to its end at the `isolation` level. `take` gets the records of each partition in order.
pub(super) fn read(bootstrap: &str, topic: &str, isolation: &str, mut take: impl FnMut(Record)) -> Result<()> {
    let settings = [
        ("group.id", "unused"),
        ("enable.auto.commit", "false"),
        ("enable.partition.eof", "true"),
        ("isolation.level", isolation),
        ("fetch.wait.max.ms", "10"),
        ("fetch.queue.backoff.ms", "10"),
    ];
    let consumer: BaseConsumer = config(bootstrap, &settings).create()?;
    let metadata = consumer.fetch_metadata(Some(topic), wait::TIMEOUT)?;
    let mut open: Vec<i32> = metadata.topics().iter().flat_map(|it| it.partitions()).map(|it| it.id()).collect();
    let mut assignment = TopicPartitionList::new();
    open.iter().try_for_each(|partition| assignment.add_partition_offset(topic, *partition, Offset::Beginning))?;
    consumer.assign(&assignment)?;
    while !open.is_empty() {
        let polled = wait::for_up_to(wait::TIMEOUT, || consumer.poll(Duration::from_millis(100)));
        match polled.with_context(|| format!("partitions {open:?} of {topic} do not end"))? {
            Ok(message) => {
                let text = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
                let headers = message.headers().into_iter().flat_map(|headers| headers.iter());
                take(Record {
                    partition: message.partition(),
                    key: message.key().map(<[u8]>::to_vec),
                    value: message.payload().map(<[u8]>::to_vec),
                    headers: headers.map(|header| (header.key.to_owned(), header.value.map(text))).collect(),
                });
            }
            Err(KafkaError::PartitionEOF(partition)) => open.retain(|other| *other != partition),
            Err(error) => bail!("read {topic}: {error}"),
        }
    }
    Ok(())
}

/// All records of `topic`, also those of transactions that are open or aborted.
pub(super) fn all(bootstrap: &str, topic: &str) -> Result<Vec<Record>> {
    let mut records = Vec::new();
    read(bootstrap, topic, "read_uncommitted", |record| records.push(record))?;
    Ok(records)
}

/// The ids of [`all`] records, with spaces between them.
pub(super) fn ids(bootstrap: &str, topic: &str) -> Result<String> {
    Ok(Vec::from_iter(all(bootstrap, topic)?.iter().map(Record::id)).join(" "))
}
