//! [`Queues`]: the share groups' progress in the partitions that this broker leads. The rules are in `ottla-queue`.
//!
//! A partition's leader alone decides on its queues, and tells nobody of a change before that is durable in
//! `__queue_state`.
//!
//! - `leader/`: [`LeaderQueues`], the queues of one partition with their lock, and the fetches that wait for them.
//! - `driver.rs`: their task, which loads and writes them and keeps their deadlines.
//! - `sessions.rs`: share sessions. `acknowledge.rs`: applies a request's acknowledgements.
//! - `fetch.rs`: the long poll of ShareFetch. `claim.rs`: reserves and reads records for it, if possible from
//!   `read_ahead.rs`. `large_batches.rs`: cuts batches down for both. `keys.rs`: reads the keys of an ordered queue.
//! - `takes.rs`: serves workers without a session, and `roster.rs` lists them.
//! - `dead_letters.rs`: writes dead letters, and `forged_letters.rs` checks those of clients. `commands.rs`: the commands of operators.
//! - `dead_jobs.rs`: those on dead jobs. `letter_log.rs` keeps them in step with their letters. `adoption/`: migrates stored ones.
//! - `jobs.rs`: those on single jobs. `schedules`: adds the jobs of schedules.
//! - `measure.rs`: counts the records of a queue. `status.rs`: publishes the counts, and holds retention back.

mod acknowledge;
mod adoption;
mod audit;
mod claim;
mod commands;
mod dead_jobs;
mod dead_letters;
mod driver;
mod fetch;
mod forged_letters;
mod jobs;
mod keys;
mod large_batches;
mod leader;
mod letter_log;
mod measure;
mod read_ahead;
mod roster;
mod schedules;
mod sessions;
mod status;
mod takes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_base::{Clock, Lane, TopicPartition, Workers, memory};
use ottla_coordinator::PartitionId;
use ottla_metadata::{AclOperation, Image};
use ottla_net::{TaskScope, offload, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{QueueCommand, QueueStatus};
use ottla_queue::{Policy, RateLimit};
use ottla_replica::Partition;
use ottla_security::acl::{Resource, Rights};
use ottla_settings::ShareGroupSettings;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

pub use acknowledge::{Acknowledged, PartitionAcks, acknowledge};
pub use adoption::delete_places;
pub use audit::change_of;
pub(crate) use commands::run_commands;
pub use commands::serve_commands;
pub use dead_letters::serve_dead_letters;
pub use fetch::{FetchTerms, Fetched, fetch};
pub use forged_letters::authorize_letters;
pub use sessions::{FINAL_EPOCH, INITIAL_EPOCH, ShareSession};
pub use takes::{Take, serve_take};

use self::dead_letters::DeadLetters;
use self::leader::LeaderQueues;
use self::read_ahead::READ_AHEADS_MAX;
use self::sessions::ShareSessions;
use crate::cluster::inter_broker::InterBroker;
use crate::cluster::links::Links;
use crate::error::Failure;
use crate::internal_append::InternalAppender;
use crate::quotas::Quotas;
use crate::state_store::StateStore;
use crate::{Authorization, BrokerConfig, BrokerParts, ClusterView, ControllerChannel, Coordinators, Partitions};

/// The longest id of a group with queues, in bytes. Each key in `__queue_state` repeats it.
const GROUP_ID_BYTES_MAX: usize = 512;

/// The open records of a node from which its queues grow only to their limit on locks. That holds up none whose records
/// succeed.
const NODE_OPEN_RECORDS_MAX: usize = 2_000_000;

/// The memory for the histories of a node's queues, which share it equally, and the limits of one queue's share.
const NODE_HISTORY_BYTES_MAX: usize = 256 << 20;
const HISTORY_BYTES_MIN: u64 = 64 << 10;
const HISTORY_BYTES_MAX: u64 = 16 << 20;

/// The least time between two searches for partitions that are loaded without a request.
const SEARCH_PAUSE: Duration = Duration::from_millis(500);

/// The queues and the share sessions of a broker.
pub struct Queues {
    config: BrokerConfig,
    cluster: ClusterView,
    controller: ControllerChannel,
    coordinators: Arc<Coordinators>,
    scope: TaskScope,
    partitions: Partitions,
    authorization: Arc<Authorization>,
    store: Arc<StateStore>,
    appender: InternalAppender,
    quotas: Arc<Quotas>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
    leaders: Mutex<BTreeMap<PartitionId, Arc<LeaderQueues>>>,
    /// The queues that have published statuses, and the records for which they take memory.
    queue_count: AtomicU64,
    open_records: AtomicU64,
    /// Those of ordered queues count apart, because a backlog is enough to fill them, and must not slow down others.
    ordered_records: AtomicU64,
    /// The queues of a partition have ended although this broker still leads it.
    was_fenced: Notify,
    read_ahead_permits: Arc<Semaphore>,
    sessions: ShareSessions,
    command_links: Arc<Links<QueueCommand>>,
    dlq_links: Arc<Links<DeadLetters>>,
}

impl Queues {
    pub(crate) fn new(
        parts: &BrokerParts,
        brokers: &InterBroker,
        store: Arc<StateStore>,
        appender: InternalAppender,
        quotas: Arc<Quotas>,
    ) -> Queues {
        Queues {
            config: parts.config.clone(),
            cluster: parts.cluster.clone(),
            controller: parts.controller.clone(),
            coordinators: parts.coordinators.clone(),
            scope: parts.scope.clone(),
            partitions: parts.partitions.clone(),
            authorization: parts.authorization.clone(),
            clock: parts.clock.clone(),
            workers: parts.workers.clone(),
            store,
            appender,
            quotas,
            leaders: Mutex::default(),
            queue_count: AtomicU64::new(0),
            open_records: AtomicU64::new(0),
            ordered_records: AtomicU64::new(0),
            was_fenced: Notify::new(),
            read_ahead_permits: Arc::new(Semaphore::new(READ_AHEADS_MAX)),
            sessions: ShareSessions::default(),
            command_links: Links::new(brokers.clone()),
            dlq_links: Links::new(brokers.clone()),
        }
    }

    /// The group, the partition and the status of each loaded queue. A status may be a few seconds old.
    pub fn statuses(&self) -> Vec<(String, TopicPartition, QueueStatus)> {
        let all: Vec<_> = self.leaders.lock().values().cloned().collect();
        let statuses_of = |leader: &Arc<LeaderQueues>| {
            let name = leader.partition.topic_partition().clone();
            leader.statuses().into_iter().map(move |(group_id, status)| (group_id.to_string(), name.clone(), status))
        };
        all.iter().flat_map(statuses_of).collect()
    }

    /// Runs blocking `work` for `leader` on a worker.
    async fn offload<R: Send + 'static>(
        self: &Arc<Self>,
        lane: Lane,
        leader: &Arc<LeaderQueues>,
        work: impl FnOnce(&Queues, &LeaderQueues) -> R + Send + 'static,
    ) -> R {
        let host = self.clone();
        let leader = leader.clone();
        offload(&*self.workers, lane, move || work(&host, &leader)).await
    }
}

/// Loads the queues of topics that are meant for jobs as soon as this broker leads their partitions. So their
/// retention, dead letters and metrics do not depend on a worker. Runs until the node stops.
pub async fn load_job_queues(host: Arc<Queues>) {
    let mut images = host.cluster.published().clone();
    loop {
        for partition in host.partitions.replicas().all() {
            let config = partition.config();
            if config.queue.obeys_headers || config.queue.retains_until_finished {
                // An error means that the broker is not the leader, or that share groups are disabled.
                let _ = open(&host, &partition);
            }
        }
        tokio::select! {
            biased;
            is_running = images.changed() => if !is_running { return },
            () = host.was_fenced.notified() => (),
        }
        timer::sleep(SEARCH_PAUSE).await;
    }
}

/// Checks that a group with this id can have queues.
pub fn check_group(group_id: &str) -> Result<(), Failure> {
    if group_id.len() > GROUP_ID_BYTES_MAX {
        let message = format!("The id of a share group has at most {GROUP_ID_BYTES_MAX} bytes.");
        return Err(Failure::new(ErrorCode::InvalidGroupId, message));
    }
    Ok(())
}

/// The settings of a share group.
pub fn settings_of(host: &Queues, group_id: &str) -> ShareGroupSettings {
    host.config.live().get().share_groups.of_group(host.cluster.image().group_configs.get(group_id).map(Arc::as_ref))
}

/// The longest time that a request waits for its writes, each of which may have to wait for the one before it. A load
/// gets half of that.
pub fn wait_max(host: &Queues) -> Duration {
    host.config.at_startup().share_groups.share_coordinator_write_timeout * 2
}

/// Checks that `rights` allow `operation` on the topic of a partition. Errors: also UNKNOWN_TOPIC_ID.
fn check_topic(image: &Image, rights: &Rights, operation: AclOperation, (id, _): PartitionId) -> Result<(), Failure> {
    let topic = image.topics.by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
    rights.check(operation, Resource::topic(topic.name.as_str())).map_err(Failure::unauthorized)
}

/// The queues of a partition that a client with `rights` consumes. They may still be loading.
fn find(host: &Arc<Queues>, rights: &Rights, id: PartitionId) -> Result<Arc<LeaderQueues>, Failure> {
    check_topic(&host.cluster.image(), rights, AclOperation::Read, id)?;
    open(host, &host.partitions.get_by_id(id.0, id.1)?)
}

/// The queues of `partition`, if this broker leads it. The first call in a leader epoch begins to load them.
fn open(host: &Arc<Queues>, partition: &Arc<Partition>) -> Result<Arc<LeaderQueues>, Failure> {
    let id = (partition.topic_id(), partition.topic_partition().partition);
    let mut all = host.leaders.lock();
    let leader_epoch = partition.leader_epoch()?;
    let is_current =
        |leader: &&Arc<LeaderQueues>| leader.leader_epoch == leader_epoch && Arc::ptr_eq(&leader.partition, partition);
    if let Some(leader) = all.get(&id).filter(is_current) {
        return Ok(leader.clone());
    }
    let leader = Arc::new(LeaderQueues::new(partition.clone(), leader_epoch, host));
    all.insert(id, leader.clone());
    drop(all);
    driver::start(host, &leader);
    Ok(leader)
}

/// The policy of a group with these `settings` in `partition`.
fn policy_of(host: &Queues, settings: &ShareGroupSettings, partition: &Partition) -> Policy {
    let image = host.cluster.image();
    let topic = partition.topic_partition().topic.as_str();
    let history_bytes = memory::scaled(NODE_HISTORY_BYTES_MAX) as u64 / host.queue_count.load(Ordering::Relaxed).max(1);
    let history_bytes = history_bytes.clamp(HISTORY_BYTES_MIN, HISTORY_BYTES_MAX) as usize;
    let index = partition.topic_partition().partition.0.cast_unsigned();
    let partitions = || image.topics.by_id(partition.topic_id()).map_or(1, |topic| topic.partitions.len());
    let locks_max = settings.record_locks_max.into();
    let open_max = host.config.at_startup().share_groups.queue_max_open_records;
    let of_node = if settings.orders_by_key { &host.ordered_records } else { &host.open_records };
    let is_node_full = of_node.load(Ordering::Relaxed) >= memory::scaled(NODE_OPEN_RECORDS_MAX) as u64;
    Policy {
        lock_duration: settings.lock_duration,
        delivery_count_limit: settings.delivery_count_limit,
        locks_max,
        active_max: settings.active_records_max.map(|total| share_of(total, index, partitions() as u32).into()),
        open_max: (open_max as u64).min(if is_node_full { locks_max } else { u64::MAX }),
        backoff: settings.retry_backoff,
        backoff_max: settings.retry_backoff_max,
        jitter: settings.retry_jitter,
        rate_max: settings.delivery_rate_max.map(|count| RateLimit {
            count,
            window_ms: settings.delivery_rate_window_ms,
            partition: index,
            partition_count: partitions() as u32,
        }),
        is_strict: settings.is_strict,
        allows_renew: settings.allows_renew,
        is_read_committed: settings.is_read_committed,
        has_dead_letters: settings.dead_letter_topic.is_some() || image.may_lack_queue_settings(partition.topic_id()),
        letter_topic: letter_log::tracked_topic(&image, settings),
        obeys_headers: partition.config().queue.obeys_headers,
        is_paused: partition.is_mirrored() || settings.paused_topics.iter().any(|paused| paused == topic),
        orders_by_key: settings.orders_by_key,
        history_bytes_max: history_bytes,
    }
}

/// The part of `total` that falls to the partition `index` among `count`. With none, its jobs would wait for ever.
fn share_of(total: u32, index: u32, count: u32) -> u32 {
    (total / count + u32::from(index < total % count)).max(1)
}
