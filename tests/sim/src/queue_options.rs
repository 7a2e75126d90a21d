//! [`QueuesPlan`]: the share groups of a simulated world with their producers and workers, as the seed chooses them.

use std::time::Duration;

use history::queues::{Group, Terms};
use ottla_base::{Entropy, SeededEntropy};
use ottla_records::Compression;

use crate::client::queue::{TOPIC, dead_letter_topic, nanos};
use crate::options::{Options, Promise, TopicPlan, one_of};

/// The limit on held records: the lowest that a group may have, so that workers reach it.
pub(crate) const LOCKS_MAX: usize = 100;

/// `queue.unique.window.ms`.
pub(crate) const UNIQUE_WINDOW: Duration = Duration::from_secs(5);

/// The queues of a world. All groups read the first topic.
#[derive(Clone, Debug)]
pub struct QueuesPlan {
    /// The groups.
    pub groups: Vec<ShareGroupPlan>,
    /// The producers.
    pub producers: Vec<JobProducerPlan>,
    /// The workers.
    pub workers: Vec<WorkerPlan>,
    /// True if retention deletes the jobs that all groups have finished.
    pub is_trimmed: bool,
    /// True if an operator cancels and promotes jobs.
    pub has_operator: bool,
    /// True if that operator also pauses queues.
    pub has_pauses: bool,
    /// The shortest period of a schedule; `None` in a world without schedules.
    pub schedule_period: Option<Duration>,
    /// Time limit for a response, beyond the time for which the request may wait.
    pub response_timeout: Duration,
}

/// The settings of a share group.
#[derive(Clone, Copy, Debug)]
pub struct ShareGroupPlan {
    /// The group.
    pub group: Group,
    /// The duration of a lock.
    pub lock: Duration,
    /// The most deliveries of a record. One is `share.retry.enable=false`.
    pub delivery_limit: u16,
    /// The first pause before a retry. Later ones are up to three times as long.
    pub backoff: Duration,
    /// True if up to half of a pause is taken off at random.
    pub has_jitter: bool,
    /// True under `read_committed`.
    pub is_read_committed: bool,
    /// `share.delivery.strict`.
    pub is_strict: bool,
    /// `share.assign.all.partitions`.
    pub assigns_all_partitions: bool,
    /// `share.key.order.enable`.
    pub orders_by_key: bool,
    /// `share.fetch.max.records`.
    pub fetch_records_max: u64,
    /// The index of its dead-letter topic among the world's topics.
    pub dead_letters: Option<usize>,
}

/// The behaviour of a producer of jobs.
#[derive(Clone, Copy, Debug)]
pub struct JobProducerPlan {
    /// True if it writes in transactions, and aborts some.
    pub is_transactional: bool,
    /// One in so many of its jobs is delayed; `None` if none is.
    pub delayed_one_in: Option<u64>,
    /// True if some of its jobs have unique ids, of which there are few.
    pub repeats_ids: bool,
    /// True if half of those are an `ottla-id`, which is taken for as long as its record is in the log.
    pub claims_ids: bool,
    /// The number of keys that some of its jobs share; `None` if each has its own.
    pub shared_keys: Option<u64>,
    /// True if some of its jobs have attempts and a backoff of their own.
    pub sets_retries: bool,
    /// The compression of its batches.
    pub compression: Compression,
    /// The maximum number of jobs in a batch, apart from rare large ones.
    pub batch_records_max: u64,
    /// The maximum pause between two batches.
    pub rest_max: Duration,
}

/// The behaviour of a worker.
#[derive(Clone, Copy, Debug)]
pub struct WorkerPlan {
    /// Its group.
    pub group: Group,
    /// The version of ShareFetch and ShareAcknowledge.
    pub version: i16,
    /// `MaxRecords` of its fetches.
    pub records_max: i32,
    /// True if that number is exact, which needs version 2.
    pub is_limit_exact: bool,
    /// True if it sends reasons, delays and results with its acknowledgements.
    pub writes_notes: bool,
    /// The maximum time after which it leaves, dies or freezes.
    pub lifetime_max: Duration,
}

impl Options {
    /// Draws a world of queues with `nodes` nodes from `entropy`.
    pub fn draw_with_queues(entropy: &SeededEntropy, nodes: u8) -> Options {
        let mut options = Options::draw(entropy, nodes);
        options.node.settings.extend(draw_state_settings(entropy, nodes));
        // On slower workers, hardly a job would be done between two faults.
        options.node.worker_delay_max = options.node.worker_delay_max.min(Duration::from_millis(10));
        let is_trimmed = entropy.one_in(4);
        let mut configs = vec![
            ("queue.headers", "true".to_owned()),
            ("queue.unique.window.ms", UNIQUE_WINDOW.as_millis().to_string()),
        ];
        if is_trimmed {
            configs.extend([("retention.until.finished", "true".to_owned()), ("retention.ms", "2000".to_owned())]);
        }
        let topic = |name: String, partitions_max: u64, promise, configs| {
            let partitions = 1 + entropy.below(partitions_max) as i32;
            TopicPlan { name, partitions, promise, is_replicated: nodes > 1, configs }
        };
        let promise = if is_trimmed { Promise::Trimmed } else { Promise::Durable };
        let mut topics = vec![topic(TOPIC.to_owned(), 3, promise, configs)];
        let groups = [0, 1].map(|number| draw_group(entropy, number));
        for plan in groups.iter().filter(|plan| plan.dead_letters.is_some()) {
            let configs = vec![("errors.deadletterqueue.group.enable", "true".to_owned())];
            topics.push(topic(dead_letter_topic(plan.group), 2, Promise::Durable, configs));
        }
        let shared_keys = one_of(entropy, &[3, 6]);
        let plan = QueuesPlan {
            groups: groups.to_vec(),
            producers: (0..3).map(|number| draw_producer(entropy, number, shared_keys, is_trimmed)).collect(),
            workers: (0..4 + entropy.below(2)).map(|number| draw_worker(entropy, number)).collect(),
            is_trimmed,
            has_operator: !entropy.one_in(4),
            has_pauses: entropy.one_in(2),
            schedule_period: (!entropy.one_in(3)).then_some(Duration::from_secs(1)),
            response_timeout: Duration::from_millis(one_of(entropy, &[1000, 3000])),
        };
        Options {
            topics,
            producers: Vec::new(),
            consumers: 0,
            admins: 0,
            misbehaving_clients: 0,
            queues: Some(plan),
            fault_duration: Duration::from_secs(24),
            fault_pause_max: Duration::from_millis(one_of(entropy, &[2000, 4000, 6000])),
            ..options
        }
    }
}

impl QueuesPlan {
    /// Lengthens locks, periods and time limits for a world in which a sync and a round trip take `delay`.
    pub(crate) fn allow_for(&mut self, delay: Duration) {
        self.response_timeout = self.response_timeout.max(delay * 12);
        self.groups.iter_mut().for_each(|group| group.lock = group.lock.max(delay * 12));
        if !delay.is_zero() {
            // A tick takes several writes, and so does each job of a key before the next can begin.
            self.schedule_period = self.schedule_period.map(|period| period * 5);
            self.producers.iter_mut().for_each(|it| it.shared_keys = it.shared_keys.map(|keys| keys * 4));
        }
    }

    /// The settings of `group`.
    pub(crate) fn of(&self, group: Group) -> ShareGroupPlan {
        self.groups[group.0 as usize]
    }
}

impl ShareGroupPlan {
    /// The group's configs.
    pub(crate) fn configs(&self) -> Vec<(&'static str, String)> {
        let isolation = if self.is_read_committed { "read_committed" } else { "read_uncommitted" };
        let mut configs = vec![
            ("share.auto.offset.reset", "earliest".to_owned()),
            ("share.isolation.level", isolation.to_owned()),
            ("share.record.lock.duration.ms", self.lock.as_millis().to_string()),
            ("share.delivery.count.limit", self.delivery_limit.max(2).to_string()),
            ("share.retry.enable", (self.delivery_limit > 1).to_string()),
            ("share.key.order.enable", self.orders_by_key.to_string()),
            ("share.partition.max.record.locks", LOCKS_MAX.to_string()),
            ("share.retry.backoff.ms", self.backoff.as_millis().to_string()),
            ("share.retry.backoff.max.ms", self.backoff_max().as_millis().to_string()),
            ("share.retry.backoff.jitter", if self.has_jitter { "0.5" } else { "0.0" }.to_owned()),
            ("share.delivery.strict", self.is_strict.to_string()),
            ("share.assign.all.partitions", self.assigns_all_partitions.to_string()),
            ("share.fetch.max.records", self.fetch_records_max.to_string()),
        ];
        configs.extend(self.dead_letters.map(|_| ("errors.deadletterqueue.topic.name", dead_letter_topic(self.group))));
        configs
    }

    /// The same for the checker.
    pub(crate) fn terms(&self) -> Terms {
        let shortest = |pause: Duration| nanos(if self.has_jitter { pause / 2 } else { pause });
        Terms {
            lock_ns: nanos(self.lock),
            delivery_limit: self.delivery_limit,
            locks_max: LOCKS_MAX,
            backoff_ns: shortest(self.backoff),
            backoff_max_ns: shortest(self.backoff_max()),
            is_read_committed: self.is_read_committed,
            has_dead_letters: self.dead_letters.is_some(),
            orders_by_key: self.orders_by_key,
        }
    }

    fn backoff_max(&self) -> Duration {
        self.backoff * 3
    }
}

/// Draws the settings of queues and of the internal topics. Streams keep their state in the same one.
pub(crate) fn draw_state_settings(entropy: &SeededEntropy, nodes: u8) -> Vec<String> {
    let replicas = nodes.min(3);
    let mut settings = vec![
        format!("share.coordinator.state.topic.num.partitions={}", one_of(entropy, &[1, 2])),
        format!("share.coordinator.state.topic.replication.factor={replicas}"),
        format!("share.coordinator.state.topic.min.isr={}", replicas.min(2)),
        format!("share.coordinator.load.buffer.size={}", one_of(entropy, &[1000, 5_242_880])),
        format!("share.coordinator.write.timeout.ms={}", one_of(entropy, &[2000, 5000])),
        format!("queue.max.open.records={}", one_of(entropy, &[120, 100_000, 100_000])),
        "group.share.min.record.lock.duration.ms=1000".to_owned(),
        "group.share.session.timeout.ms=10000".to_owned(),
        "group.share.heartbeat.interval.ms=1500".to_owned(),
        "transaction.state.log.num.partitions=1".to_owned(),
        format!("transaction.state.log.replication.factor={replicas}"),
        format!("transaction.state.log.min.isr={}", replicas.min(2)),
        "offsets.topic.num.partitions=1".to_owned(),
        format!("offsets.topic.replication.factor={replicas}"),
    ];
    if entropy.one_in(2) {
        // Queues are then loaded from logs that are compacted, or being compacted.
        let cleaner = ["backoff.ms=3000", "max.compaction.lag.ms=4000", "delete.retention.ms=20000"];
        settings.extend(cleaner.map(|setting| format!("log.cleaner.{setting}")));
    }
    settings
}

/// Draws a group. The first has dead letters and reads only what is committed.
fn draw_group(entropy: &SeededEntropy, number: u32) -> ShareGroupPlan {
    ShareGroupPlan {
        group: Group(number),
        lock: Duration::from_millis(one_of(entropy, &[1000, 3000, 8000])),
        delivery_limit: one_of(entropy, &[1, 2, 2, 3, 3, 5, 5, 10, 10]),
        backoff: Duration::from_millis(one_of(entropy, &[0, 200, 1000])),
        has_jitter: entropy.one_in(3),
        is_read_committed: number == 0 || entropy.one_in(3),
        is_strict: entropy.one_in(2),
        assigns_all_partitions: entropy.one_in(2),
        orders_by_key: entropy.one_in(2),
        fetch_records_max: one_of(entropy, &[0, 0, 20]),
        dead_letters: (number == 0 || !entropy.one_in(3)).then_some(1 + number as usize),
    }
}

/// Draws a producer. The first delays no job, the second many, and the third has transactions.
fn draw_producer(entropy: &SeededEntropy, number: u32, shared_keys: u64, is_trimmed: bool) -> JobProducerPlan {
    use Compression::{Gzip, Lz4, Snappy, Zstd};
    JobProducerPlan {
        is_transactional: number == 2,
        delayed_one_in: (number > 0).then(|| one_of(entropy, &[1, 2, 4])),
        repeats_ids: number < 2 && entropy.one_in(2),
        claims_ids: !is_trimmed,
        shared_keys: Some(shared_keys),
        sets_retries: entropy.one_in(2),
        compression: one_of(entropy, &[Compression::None, Compression::None, Gzip, Snappy, Lz4, Zstd]),
        batch_records_max: one_of(entropy, &[1, 5, 12]),
        rest_max: Duration::from_millis(one_of(entropy, &[400, 1000])),
    }
}

/// Draws a worker. The first four are one in each version for each group.
fn draw_worker(entropy: &SeededEntropy, number: u64) -> WorkerPlan {
    let version = if number < 2 { 1 } else { 2 };
    WorkerPlan {
        group: Group(number as u32 % 2),
        version,
        records_max: one_of(entropy, &[2, 10, 500]),
        is_limit_exact: version == 2 && entropy.one_in(2),
        writes_notes: entropy.one_in(2),
        lifetime_max: Duration::from_secs(one_of(entropy, &[5, 20, 60])),
    }
}
