//! [`Options`]: everything about a run that the seed decides beforehand.
//!
//! Each seed draws its own settings, workload and set of faults ("swarm testing"), because a run with few kinds of faults explores each of
//! them more deeply than a run with all.

use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};
use ottla_net::transport::SimOptions as NetworkOptions;
use ottla_records::Compression;
use ottla_storage::disk::sim::SimOptions as DiskOptions;

use crate::group_options::GroupsPlan;
use crate::nemesis::Fault;
use crate::node::NodeOptions;
use crate::queue_options::QueuesPlan;
use crate::registry_options::RegistryPlan;
use crate::storage::StoragePlan;
use crate::stream_options::StreamPlan;
use crate::transaction_options::TransactionsPlan;

/// The capacity of a disk without faults.
const DISK_BYTES: u64 = 256 << 20;

/// The options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of nodes.
    pub nodes: u8,
    /// The network between clients and nodes.
    pub network: NetworkOptions,
    /// True if the nodes of a cluster know each other by name. Names then have silent addresses, and lookups are slow or fail at times.
    pub has_names: bool,
    /// The disk of each node.
    pub disk: DiskOptions,
    /// The options of each node.
    pub node: NodeOptions,
    /// The topics that exist during the whole run.
    pub topics: Vec<TopicPlan>,
    /// The producers.
    pub producers: Vec<ProducerPlan>,
    /// The number of consumers.
    pub consumers: usize,
    /// The number of clients that create and delete topics of their own.
    pub admins: usize,
    /// The number of misbehaving clients.
    pub misbehaving_clients: usize,
    /// The groups, in a world that has them.
    pub groups: Option<GroupsPlan>,
    /// The transactions, in a world that has them.
    pub transactions: Option<TransactionsPlan>,
    /// The queues, in a world that has them.
    pub queues: Option<QueuesPlan>,
    /// The Redis stream, in a world that has one.
    pub stream: Option<StreamPlan>,
    /// The schema registry, in a world that uses it.
    pub registry: Option<RegistryPlan>,
    /// The storage faults, in a world that has them in place of `faults`.
    pub storage: Option<StoragePlan>,
    /// The kinds of faults that may occur, without duplicates.
    pub faults: Vec<Fault>,
    /// The duration of the phase with faults.
    pub fault_duration: Duration,
    /// The maximum time between two faults.
    pub fault_pause_max: Duration,
}

/// The promise that clients of a topic may rely on. The checkers judge the topic's history by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// Records that were acknowledged with acks=all or read by any client are kept.
    Durable,
    /// Like `Durable`, but only until the next power cut (`write.caching=true`).
    Cached,
    /// Like `Durable`, but only until retention or DeleteRecords deletes the records.
    Trimmed,
    /// The last record of each key is kept. Such a topic has its own producer, and is not in the history.
    Compacted,
}

/// A topic that exists during the whole run.
#[derive(Clone, Debug)]
pub struct TopicPlan {
    /// Its name.
    pub name: String,
    /// The number of partitions.
    pub partitions: i32,
    /// The promise that its clients may rely on.
    pub promise: Promise,
    /// True if its partitions have several replicas. Another node may then take over as leader, with only those records that were
    /// acknowledged with acks=all.
    pub is_replicated: bool,
    /// The topic's configs.
    pub configs: Vec<(&'static str, String)>,
}

/// The behaviour of one producer.
#[derive(Clone, Copy, Debug)]
pub struct ProducerPlan {
    /// The value on the wire: -1, 0 or 1.
    pub acks: i16,
    /// True if the producer has a producer id. It then retries each batch until it knows the outcome.
    pub is_idempotent: bool,
    /// The compression of its batches.
    pub compression: Compression,
    /// The maximum number of records in a batch.
    pub batch_records_max: u64,
    /// The maximum number of bytes in a record.
    pub record_bytes_max: u64,
    /// The maximum pause between two bursts.
    pub rest_max: Duration,
    /// Time limit for a response.
    pub response_timeout: Duration,
}

impl Options {
    /// The options of a world without clients, topics or faults, for tests that bring their own.
    pub fn quiet() -> Options {
        Options {
            nodes: 1,
            network: NetworkOptions::default(),
            has_names: false,
            disk: DiskOptions { capacity: Some(DISK_BYTES), ..DiskOptions::default() },
            node: NodeOptions::default(),
            topics: Vec::new(),
            producers: Vec::new(),
            consumers: 0,
            admins: 0,
            misbehaving_clients: 0,
            groups: None,
            transactions: None,
            queues: None,
            stream: None,
            registry: None,
            storage: None,
            faults: Vec::new(),
            fault_duration: Duration::ZERO,
            fault_pause_max: Duration::ZERO,
        }
    }

    /// True if the last node is the only controller, and no broker.
    pub(crate) fn has_own_controller(&self) -> bool {
        self.storage.is_some_and(|plan| plan.has_own_controller)
    }

    /// The number of brokers, which are the first nodes.
    pub(crate) fn brokers(&self) -> usize {
        usize::from(self.nodes) - usize::from(self.has_own_controller())
    }

    /// Draws the options of a run with `nodes` nodes from `entropy`.
    pub fn draw(entropy: &SeededEntropy, nodes: u8) -> Options {
        let one_of = |choices: &[u64]| choices[entropy.below(choices.len() as u64) as usize];
        let network = NetworkOptions {
            latency_ms_min: 0,
            latency_ms_max: one_of(&[0, 1, 3, 10]),
            window_bytes: one_of(&[16 << 10, 64 << 10]) as usize,
            torn_one_in: one_of(&[0, 2, 8]),
        };
        let disk = DiskOptions {
            seed: entropy.next_u64(),
            capacity: Some(DISK_BYTES),
            has_syncfs: entropy.one_in(2),
            has_allocate: !entropy.one_in(4),
            has_maps: false,
            effects_max: one_of(&[16, 128, 512]) as usize,
        };
        let mut settings = vec![
            "auto.create.topics.enable=false".to_owned(),
            format!("log.flush.offset.checkpoint.interval.ms={}", one_of(&[200, 1000, 5000])),
            format!("replica.high.watermark.checkpoint.interval.ms={}", one_of(&[500, 5000])),
            format!("log.retention.check.interval.ms={}", one_of(&[1000, 5000])),
            format!("log.segment.delete.delay.ms={}", one_of(&[0, 1000, 60_000])),
            format!("log.dir.failure.timeout.ms={}", one_of(&[10_000, 30_000])),
            format!("log.index.interval.bytes={}", one_of(&[0, 1, 512, 4096])),
            format!("log.index.size.max.bytes={}", one_of(&[24, 160, 1600, 10 << 20])),
            format!("log.roll.ms={}", one_of(&[2000, 20_000, 604_800_000])),
            format!("log.segment.bytes={}", 1 << 20),
            format!("socket.request.max.bytes={}", 2 << 20),
            format!("queued.max.request.bytes={}", one_of(&[2 << 20, 8 << 20, 128 << 20])),
            format!("metadata.log.max.record.bytes.between.snapshots={}", one_of(&[2000, 20 << 20])),
        ];
        if nodes > 1 {
            settings.extend(["default.replication.factor=3".to_owned(), "min.insync.replicas=2".to_owned()]);
        }
        if disk.seed.is_multiple_of(4) {
            settings.push("log.dirs=/data,/more".to_owned());
        }
        // Small journals are recycled many times in a run.
        settings.push(format!(
            "log.journal.bytes={}",
            [0, 32 << 10, 128 << 10, 128 << 10, 1 << 20][(disk.seed % 5) as usize]
        ));
        if nodes > 1 && disk.seed.is_multiple_of(3) {
            settings.push("num.replica.fetchers=3".to_owned());
        }
        let (mut topics, producers) = (draw_topics(entropy, nodes), draw_producers(entropy));
        let faults = draw_faults(entropy, nodes);
        if faults.contains(&Fault::LoseMachine) {
            // With acks from the page cache, the lost node may be the only one that has everything: the others wait for it.
            topics.retain(|topic| topic.promise != Promise::Cached);
        }
        Options {
            nodes,
            network,
            has_names: false,
            disk,
            node: NodeOptions {
                settings,
                worker_delay_max: Duration::from_millis(one_of(&[0, 5, 20, 100])),
                ..NodeOptions::default()
            },
            topics,
            producers,
            consumers: 1 + entropy.below(3) as usize,
            admins: entropy.below(2) as usize,
            misbehaving_clients: entropy.below(3) as usize,
            groups: None,
            transactions: None,
            queues: None,
            stream: None,
            registry: None,
            storage: None,
            faults,
            fault_duration: Duration::from_secs(60),
            fault_pause_max: Duration::from_millis(one_of(&[1000, 3000, 8000])),
        }
    }
}

/// Draws one of `choices`.
pub(crate) fn one_of<T: Copy>(entropy: &SeededEntropy, choices: &[T]) -> T {
    choices[entropy.below(choices.len() as u64) as usize]
}

fn draw_topics(entropy: &SeededEntropy, nodes: u8) -> Vec<TopicPlan> {
    let plan = |name: String, promise, configs| {
        let partitions = 1 + entropy.below(3) as i32;
        TopicPlan { name, partitions, promise, is_replicated: nodes > 1, configs }
    };
    let mut topics: Vec<_> =
        (0..1 + entropy.below(2)).map(|n| plan(format!("durable-{n}"), Promise::Durable, Vec::new())).collect();
    if entropy.one_in(2) {
        topics.push(plan("cached".to_owned(), Promise::Cached, vec![("write.caching", "true".to_owned())]));
    }
    if entropy.one_in(3) {
        let kept = 5_000 + entropy.below(50_000);
        topics.push(plan("trimmed".to_owned(), Promise::Trimmed, vec![("retention.bytes", kept.to_string())]));
    }
    topics
}

/// Draws the producers: first an idempotent one with acks=all, then some of any kind.
fn draw_producers(entropy: &SeededEntropy) -> Vec<ProducerPlan> {
    const CODECS: [Compression; 5] =
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    let plan = |is_idempotent: bool, acks: i16| ProducerPlan {
        acks,
        is_idempotent,
        compression: if entropy.one_in(2) { Compression::None } else { CODECS[entropy.below(5) as usize] },
        batch_records_max: 1 + entropy.below(20),
        record_bytes_max: [16, 200, 1000, 4000][entropy.below(4) as usize],
        rest_max: Duration::from_millis([100, 300, 1000][entropy.below(3) as usize]),
        response_timeout: Duration::from_millis([1500, 5000, 20_000][entropy.below(3) as usize]),
    };
    let others = (0..entropy.below(4)).map(|_| match entropy.below(5) {
        0 => plan(true, 1),
        1 | 2 => plan(true, -1),
        _ => plan(false, entropy.below(3) as i16 - 1),
    });
    std::iter::once(plan(true, -1)).chain(others).collect()
}

/// Draws the kinds of faults of a world of `nodes` nodes: always one that ends a node, and some of the others.
pub(crate) fn draw_faults(entropy: &SeededEntropy, nodes: u8) -> Vec<Fault> {
    let mut faults = vec![if entropy.one_in(3) { Fault::Kill } else { Fault::PowerCut }];
    let others = Fault::ALL.iter().filter(|fault| !faults.contains(fault) && fault.nodes_min() <= usize::from(nodes));
    let share = 2 + entropy.below(4);
    let others: Vec<_> = others.copied().filter(|_| entropy.one_in(share)).collect();
    faults.extend(others);
    faults
}
