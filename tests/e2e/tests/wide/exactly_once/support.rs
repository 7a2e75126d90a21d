//! The cluster of these tests, its faults, and a reader of whole topics.

use std::time::Duration;

use e2e::config;
use ottla_protocol::messages::{FindCoordinatorRequest, StrBytes};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::KafkaError;
use rdkafka::{Message as _, Offset, TopicPartitionList};
use testkit::{Cluster, ClusterPlan, OttlaCli, requests, wait};

pub(crate) const PARTITIONS: i32 = 6;

/// The types of keys in FindCoordinator.
#[derive(Clone, Copy)]
pub(crate) enum Key {
    Group = 0,
    Transaction = 1,
}

/// Starts three nodes that have `topics`.
pub(crate) fn start(topics: &[&str]) -> Cluster {
    start_as(ClusterPlan::combined(3), topics)
}

/// Like [`start`], for nodes with settings.
pub(crate) fn start_as(plan: ClusterPlan, topics: &[&str]) -> Cluster {
    let mut cluster = plan.start().expect("the cluster starts");
    for topic in topics {
        requests::make_replicated_topic(&mut cluster.node(1).client().expect("it listens"), topic, PARTITIONS, 3, &[]);
        cluster.wait_until_in_sync(topic);
    }
    cluster
}

/// The node that coordinates `key`.
pub(crate) fn coordinator(cluster: &mut Cluster, kind: Key, key: &str) -> u8 {
    let key = StrBytes::from_string(key.to_owned());
    let request = FindCoordinatorRequest::default().with_key(key).with_key_type(kind as i8);
    wait::until("there is a coordinator", || {
        u8::try_from(cluster.node(1).client().ok()?.call(3, &request).ok()?.node_id.0).ok()
    })
}

/// Kills `node`, and starts it again once others lead all of `topic`. Returns when it is in sync.
pub(crate) fn kill_and_restart(cluster: &mut Cluster, node: u8, topic: &str) {
    cluster.node(node).kill().expect("it ran until it was killed");
    wait::until("others lead", || {
        let partitions = cluster.partitions(node % 3 + 1, topic).ok()?;
        partitions.iter().all(|state| state.leader.is_some_and(|leader| leader != node)).then_some(())
    });
    cluster.node(node).start().expect("it starts again");
    for topic in [topic, "__consumer_offsets", "__transaction_state"] {
        cluster.wait_until_in_sync(topic);
    }
}

/// Writes each of `lines` as the key and the value of a record.
pub(crate) fn write(cluster: &Cluster, topic: &str, lines: impl Iterator<Item = String>) {
    let input: String = lines.map(|line| format!("{line}:{line}\n")).collect();
    let produce = ["produce", topic, "--key-separator", ":"];
    OttlaCli::new(cluster.bootstrap()).run(&produce, input.as_bytes()).expect("the records are written");
}

/// A consumer of librdkafka that reads all partitions of a topic from their beginning.
pub(crate) struct Reader {
    consumer: BaseConsumer,
    has_ended: [bool; PARTITIONS as usize],
}

impl Reader {
    pub(crate) fn new(cluster: &Cluster, topic: &str, isolation_level: &str) -> Reader {
        let settings = [
            ("group.id", "none"),
            ("enable.auto.commit", "false"),
            ("enable.partition.eof", "true"),
            ("isolation.level", isolation_level),
        ];
        let consumer: BaseConsumer = config(&cluster.bootstrap(), &settings).create().expect("a consumer");
        let mut assignment = TopicPartitionList::new();
        assignment.add_partition_range(topic, 0, PARTITIONS - 1);
        assignment.set_all_offsets(Offset::Beginning).expect("an offset");
        consumer.assign(&assignment).expect("the assignment is taken");
        Reader { consumer, has_ended: Default::default() }
    }

    /// Passes the values that have arrived to `take`. Returns true if no partition has more.
    pub(crate) fn read(&mut self, mut take: impl FnMut(&str)) -> bool {
        while let Some(event) = self.consumer.poll(Duration::from_millis(10)) {
            match event {
                Ok(message) => {
                    self.has_ended[message.partition() as usize] = false;
                    take(message.payload_view().expect("a value").expect("text"));
                }
                Err(KafkaError::PartitionEOF(partition)) => self.has_ended[partition as usize] = true,
                // librdkafka tells of each node that is killed, and goes on.
                Err(_) => {}
            }
        }
        self.has_ended.iter().all(|has_ended| *has_ended)
    }

    /// Passes all values to `take`.
    pub(crate) fn read_to_end(mut self, mut take: impl FnMut(&str)) {
        wait::until("all partitions are read", || self.read(&mut take).then_some(()));
    }
}
