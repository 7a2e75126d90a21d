//! [`Case`]: the description of one measurement.

use ottla_records::Compression;

use crate::subject::Subject;

/// A single small record.
pub(crate) const ONE_RECORD: BatchShape = BatchShape { records: 1, value_bytes: 100 };
/// 16 KB of 100 B records, which is a producer's default `batch.size`.
pub(crate) const MEDIUM: BatchShape = BatchShape { records: 150, value_bytes: 100 };
/// 1 MB of 100 B records, just below the default `max.message.bytes`.
pub(crate) const LARGE_OF_SMALL: BatchShape = BatchShape { records: 9_000, value_bytes: 100 };
/// 1 MB of 1 KiB records.
pub(crate) const LARGE: BatchShape = BatchShape { records: 960, value_bytes: 1024 };

/// The records per second of the standard workload.
pub(crate) const RATE: u32 = 5_000;
/// The standard workload.
pub(crate) const STANDARD: Keyed = Keyed {
    rate: Some(RATE),
    producers: 1,
    consumers: Consumers::One,
    compression: Compression::None,
    fills_batches: false,
    has_neighbour: false,
};
pub(crate) const FOUR_MB: Fetch = Fetch { batch: LARGE, batches_per_fetch: 4, source: Source::Cache, is_tls: false };

/// One measurement that the subjects take turns at.
#[derive(Debug, Clone)]
pub(crate) struct Case {
    /// The name on the command line and in the results.
    pub(crate) name: String,
    /// The case in its table.
    pub(crate) title: String,
    pub(crate) table: Table,
    pub(crate) site: Site,
    /// The partitions of its topic. Each has a replica on every node.
    pub(crate) partitions: usize,
    pub(crate) acks: Acks,
    pub(crate) load: Load,
    /// The default length of a window.
    pub(crate) seconds: f64,
}

/// A group of cases that have the same metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Table {
    Keyed,
    Sustained,
    Offered,
    Flood,
    JavaPeak,
    LongLife,
    Rolls,
    Compressed,
    Java,
    Conditions,
    Replay,
    Lone,
    Fetch,
    Transactions,
    Compaction,
    HotPath,
    Queues,
    Jobs,
    Streams,
    Registry,
    Mirror,
    MirrorPartitions,
    Backup,
    Restore,
    Tiering,
}

/// The nodes of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Site {
    OneNode,
    /// One node, with its data in the directory of `--xfs`.
    Xfs,
    ThreeNodes,
    /// Two nodes, of which the second reaches the first through a delaying relay.
    Distant,
}

/// The meaning of an acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Acks {
    /// Each broker's default: on disk for Ottla, in the page cache for Kafka.
    Defaults,
    /// In the page cache for both.
    Cached,
    /// On disk for both.
    Synced,
}

/// What the clients do.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Load {
    Keyed(Keyed),
    /// librdkafka sends keyed JSON without a rate limit.
    Librdkafka(Compression),
    /// One Produce request with acks=all, repeated over a blocking socket.
    Replay(Replay),
    /// A blocking consumer that reads new data once.
    Fetch(Fetch),
    /// The standard workload, beside a consumer that reads a backlog again and again.
    CatchUp(Source),
    /// A new follower that copies one partition.
    Distance,
    /// Kafka's Java producer at the standard rate, before and after a burst.
    Java,
    /// Kafka's Java producer without a rate limit. See [`Keyed::fills_batches`].
    JavaPeak {
        fills_batches: bool,
    },
    /// The standard workload, while the events of a week pass.
    LongLife,
    /// Each record rolls the segment of one partition.
    Rolls,
    /// So many producers that commit transactions.
    Transactions(usize),
    Compaction,
    HotPath(HotPath),
    Queue(Queue),
    /// A node whose schedules have no tick during the window.
    Schedules,
    Stream(Stream),
    /// So many HTTP connections, each of which posts a record and waits for the response.
    Http(usize),
    Registry(Registry),
    /// A topic of Apache Kafka is copied to the node.
    Mirror(Mirror),
    /// A node at rest that has the records of [`Mirror::CaughtUp`] in an ordinary topic.
    Unmirrored,
    /// The standard workload on nodes with a bucket.
    Backup,
    /// An empty node restores the backup of another.
    Restore,
    /// A consumer reads records that are only in a distant bucket: alone, and then beside the standard workload.
    TieredReplay,
}

/// Keyed records from producers that behave like Kafka's Java producer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Keyed {
    /// The records per second of all producers together; `None` is as many as the brokers take.
    pub(crate) rate: Option<u32>,
    pub(crate) producers: usize,
    pub(crate) consumers: Consumers,
    /// With a codec, the values are JSON.
    pub(crate) compression: Compression,
    /// True if a key changes only after a batch of records. Without a rate limit, random keys leave the size of the batches to chance.
    pub(crate) fills_batches: bool,
    /// True if another program writes to the file system meanwhile.
    pub(crate) has_neighbour: bool,
}

/// The consumers at the tail. Each reads every partition.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Consumers {
    None,
    One,
    /// So many, each of which commits its offsets in a group of its own. Only for a single node.
    Groups(usize),
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Replay {
    pub(crate) batch: BatchShape,
    pub(crate) in_flight: usize,
    pub(crate) is_tls: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Fetch {
    pub(crate) batch: BatchShape,
    pub(crate) batches_per_fetch: usize,
    pub(crate) source: Source,
    pub(crate) is_tls: bool,
}

/// The place of the data that a consumer reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Cache,
    Disk,
}

/// Prebuilt requests from a client that never sleeps.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HotPath {
    pub(crate) batch: BatchShape,
    /// Each request fetches one batch, or else produces it.
    pub(crate) is_fetch: bool,
    pub(crate) connections: usize,
    /// On each connection.
    pub(crate) in_flight: usize,
    /// For each second of the window's nominal length. The dirty pages of a window must not start the write-back.
    pub(crate) requests_per_second: u32,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Queue {
    /// So many connections add jobs, and then as many finish them, each so many at a time.
    Throughput { workers: usize, at_a_time: usize },
    /// Single jobs for an idle worker.
    Latency,
    /// Many workers finish a backlog of jobs with keys, each one at a time.
    Keys { is_ordered: bool },
    /// One `Worker` of BullMQ finishes a backlog.
    NodeWorker(NodeWorker),
    /// One program adds Celery tasks one by one, and a worker finishes them.
    Celery(CeleryPart),
    /// HTTP workers hold many jobs, and many more wait for one.
    Crowd,
}

/// The part of a task's way that is measured.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CeleryPart {
    /// The worker runs while the tasks are added, and the window ends with the last one.
    Whole,
    Adding,
    /// The worker finishes a backlog.
    Working,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeWorker {
    pub(crate) concurrency: usize,
    /// The share of the jobs that fail slowly.
    pub(crate) failing_percent: usize,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Stream {
    /// Each client sends so many XADDs, and waits for their replies.
    Add { pipelined: u64 },
    /// Each client takes so many entries with XREADGROUP, and then sends one XACK for them.
    Work { count: u64 },
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Registry {
    /// Many HTTP connections, which read each schema by its id.
    LookUp,
    /// The loss of the registry's leader.
    Failover,
    /// The hot path of a topic that checks schema ids, by turns with one that does not.
    Produce(HotPath),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mirror {
    /// A backlog on the same machine.
    Near,
    /// A backlog behind a delaying relay.
    Distant,
    /// One batch in each partition, which is copied before the window.
    CaughtUp,
}

/// The number and size of the records in a batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchShape {
    pub(crate) records: usize,
    pub(crate) value_bytes: usize,
}

impl Case {
    pub(crate) fn subjects(&self) -> Vec<Subject> {
        use Subject::*;
        let others: &[Subject] = match self.load {
            // Earlier builds lack these features.
            Load::Registry(_) | Load::Schedules | Load::Queue(Queue::Keys { .. } | Queue::Crowd) => return vec![Ottla],
            Load::Mirror(Mirror::CaughtUp) | Load::Backup | Load::Restore | Load::TieredReplay => return vec![Ottla],
            Load::Keyed(_) if self.table == Table::Backup => return vec![Ottla],
            Load::Mirror(_) => return vec![Ottla, MirrorMaker],
            Load::Queue(Queue::NodeWorker(_) | Queue::Celery(_)) => return vec![Ottla, Redis],
            Load::Distance | Load::Http(_) | Load::Unmirrored | Load::Rolls => &[],
            Load::Stream(_) => &[Redis],
            Load::Queue(_) => &[Kafka, Redis],
            Load::HotPath(_) | Load::Java => &[Kafka, Floor],
            Load::Keyed(_) if matches!(self.table, Table::Sustained | Table::Flood) => &[Kafka, Floor],
            Load::Replay(_) if self.acks == Acks::Defaults && !self.is_tls() => &[Kafka, Floor],
            Load::Keyed(_) | Load::Replay(_) | Load::Fetch(_) | Load::CatchUp(_) => &[Kafka],
            Load::Librdkafka(_) | Load::Transactions(_) | Load::Compaction => &[Kafka],
            Load::JavaPeak { .. } | Load::LongLife => &[Kafka],
        };
        [&[Ottla, Baseline], others].concat()
    }

    /// The records per second that a subject has to keep up with, if the load has a fixed rate.
    pub(crate) fn offered_rate(&self) -> Option<u32> {
        match self.load {
            Load::Keyed(keyed) => keyed.rate,
            Load::CatchUp(_) | Load::Java | Load::Backup | Load::LongLife => Some(RATE),
            _ => None,
        }
    }

    /// True if its result is a latency, which a stall of the disk would spoil.
    pub(crate) fn measures_latency(&self) -> bool {
        self.offered_rate().is_some() || self.table == Table::Lone || matches!(self.load, Load::Queue(Queue::Latency))
    }

    pub(crate) fn uses_http(&self) -> bool {
        matches!(self.table, Table::Backup | Table::Tiering | Table::LongLife)
            || matches!(self.load, Load::Http(_) | Load::Queue(Queue::NodeWorker(_) | Queue::Celery(_) | Queue::Crowd))
    }

    pub(crate) fn is_tls(&self) -> bool {
        matches!(self.load, Load::Replay(Replay { is_tls: true, .. }) | Load::Fetch(Fetch { is_tls: true, .. }))
    }
}

impl Site {
    pub(crate) fn nodes(self) -> usize {
        match self {
            Site::OneNode | Site::Xfs => 1,
            Site::Distant => 2,
            Site::ThreeNodes => 3,
        }
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Site::OneNode => "1 node",
            Site::Xfs => "1 node on XFS",
            Site::Distant => "2 nodes",
            Site::ThreeNodes => "3 nodes",
        }
    }
}
