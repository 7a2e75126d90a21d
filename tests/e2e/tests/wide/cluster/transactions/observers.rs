//! The clients that record what transactions have made visible.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use history::{Action, Ends, FetchedOffset, Key, MicroOp, Offset, OffsetKey, Outcome, Process, Record, Value};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::{GroupId, OffsetFetchRequest, StrBytes};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::KafkaError;
use rdkafka::{Message as _, TopicPartitionList};
use testkit::{Client, requests, wait};

use super::workload::{PARTITIONS, Workload};

/// OffsetFetch for one group, which can ask for stable offsets.
const OFFSET_FETCH_VERSION: i16 = 7;

/// The last version of Fetch that only leaders answer.
const FETCH_VERSION: i16 = 10;

/// The pause between two polls.
const PAUSE: Duration = Duration::from_millis(25);

/// The longest wait for a broker.
const PATIENCE: Duration = Duration::from_secs(1);

/// A `read_committed` consumer on librdkafka that reads every partition from its start.
pub(crate) struct Reader<'w> {
    workload: &'w Workload,
    consumer: BaseConsumer,
    process: Process,
    /// The partitions whose last stable offset it has reached at some time.
    ended: BTreeSet<i32>,
}

impl<'w> Reader<'w> {
    pub(crate) fn new(workload: &'w Workload) -> Self {
        let mut config = workload.config();
        config.set("group.id", "none").set("enable.auto.commit", "false").set("isolation.level", "read_committed");
        config.set("auto.offset.reset", "error").set("enable.partition.eof", "true").set("fetch.wait.max.ms", "50");
        let consumer: BaseConsumer = config.create().expect("the configuration is right");
        let mut assignment = TopicPartitionList::new();
        assignment.add_partition_range(&workload.topic, 0, PARTITIONS.cast_signed() - 1);
        assignment.set_all_offsets(rdkafka::Offset::Offset(0)).expect("the beginning");
        consumer.assign(&assignment).expect("the assignment is taken");
        Reader { workload, consumer, process: workload.recorder.process(), ended: BTreeSet::new() }
    }

    pub(crate) fn run(mut self) {
        while !self.workload.is_over() {
            self.poll();
        }
    }

    pub(crate) fn read_to_end(mut self) {
        wait::until("the end of each partition is reached", || {
            self.poll();
            (self.ended.len() == PARTITIONS as usize).then_some(())
        });
    }

    fn poll(&mut self) {
        self.workload.recorder.invoke(self.process, Action::Poll(Vec::new()));
        let mut records = Vec::new();
        while let Some(polled) = self.consumer.poll(if records.is_empty() { PAUSE } else { Duration::ZERO }) {
            match polled {
                Ok(message) => records.push(Record {
                    key: Key(message.partition().cast_unsigned()),
                    offset: Offset(message.offset()),
                    value: Value(u64::from_be_bytes(
                        *message.payload().and_then(<[u8]>::first_chunk).expect("a value"),
                    )),
                }),
                Err(KafkaError::PartitionEOF(partition)) => _ = self.ended.insert(partition),
                // librdkafka retries by itself.
                Err(_) => break,
            }
        }
        self.workload.recorder.complete(self.process, Outcome::Ok, Action::Poll(vec![MicroOp::Poll(records)]));
    }
}

/// A client that asks every broker for the committed offsets and the ends of the partitions, so that it also hears deposed ones.
pub(crate) struct Prober<'w> {
    workload: &'w Workload,
    process: Process,
    brokers: Vec<(SocketAddr, Option<Client>)>,
}

impl<'w> Prober<'w> {
    pub(crate) fn new(workload: &'w Workload) -> Self {
        let brokers =
            workload.bootstrap.split(',').map(|broker| (broker.parse().expect("an address and a port"), None));
        Prober { workload, process: workload.recorder.process(), brokers: brokers.collect() }
    }

    pub(crate) fn run(mut self) {
        while wait::observe(PAUSE, || self.workload.is_over().then_some(())).is_none() {
            self.probe();
        }
    }

    /// Waits until no transaction is open in any partition or in the group. Returns false if that does not happen.
    pub(crate) fn wait_until_stable(mut self) -> bool {
        let is_stable = || {
            wait::observe(PAUSE, || None::<()>);
            let seen = self.probe();
            let stable = seen.ends().filter(|ends| ends.last_stable_offset == ends.high_watermark);
            [stable.count(), seen.fetched_offsets().count()]
                .iter()
                .all(|count| *count == PARTITIONS as usize)
                .then_some(())
        };
        wait::for_up_to(wait::TIMEOUT, is_stable).is_some()
    }

    fn probe(&mut self) -> Action {
        self.workload.recorder.invoke(self.process, Action::Poll(Vec::new()));
        let mut seen = Vec::new();
        for (address, client) in &mut self.brokers {
            let connected = client.take().or_else(|| Client::connect_within(*address, PATIENCE).ok());
            *client = connected.and_then(|mut it| ask(&mut it, &self.workload.topic, &mut seen).is_ok().then_some(it));
        }
        let seen = Action::Poll(seen);
        self.workload.recorder.complete(self.process, Outcome::Ok, seen.clone());
        seen
    }
}

/// Adds to `seen` what one broker tells of the topic and of the group with this `name`.
fn ask(client: &mut Client, name: &str, seen: &mut Vec<MicroOp>) -> Result<()> {
    let partitions = 0..PARTITIONS.cast_signed();
    let topic = OffsetFetchRequestTopic::default().with_name(requests::topic_name(name));
    let request = OffsetFetchRequest::default()
        .with_group_id(GroupId(StrBytes::from_string(name.to_owned())))
        .with_topics(Some(vec![topic.with_partition_indexes(partitions.clone().collect())]))
        .with_require_stable(true);
    let response = client.call(OFFSET_FETCH_VERSION, &request)?;
    for fetched in response.topics.iter().flat_map(|topic| &topic.partitions) {
        if response.error_code == 0 && fetched.error_code == 0 {
            let value = u64::try_from(fetched.committed_offset).ok().map(Value);
            seen.push(MicroOp::FetchOffset(FetchedOffset {
                key: OffsetKey(fetched.partition_index.cast_unsigned()),
                value,
            }));
        }
    }
    for partition in partitions {
        let request = requests::fetch(name, partition, ottla_base::Offset::ZERO, 1, 0).with_isolation_level(1);
        let response = client.call(FETCH_VERSION, &request)?;
        let data = &response.responses[0].partitions[0];
        if data.error_code == 0 {
            let (last_stable_offset, high_watermark) = (Offset(data.last_stable_offset), Offset(data.high_watermark));
            seen.push(MicroOp::Ends(Ends { key: Key(partition.cast_unsigned()), last_stable_offset, high_watermark }));
        }
    }
    Ok(())
}
