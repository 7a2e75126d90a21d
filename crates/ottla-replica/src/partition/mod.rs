//! [`Partition`]: one partition of this node, its lock, and the state that is published to readers without it.
//!
//! ```text
//!   append ──► validate ──► [ lock: leader, log ] ──► flusher ──► finish_flush: [ lock ] ──► high watermark ──► watch
//!   read   ──► role, high watermark ──► log reader                                          (no lock)
//! ```
//!
//! `role.rs` makes the partition a leader or a follower, `leading.rs` serves its followers, and `following.rs` follows another leader.
//!
//! The log and the role change only under the lock, which is never held across an await. Changes are published in an order that readers can
//! rely on: the log end before the high watermark, and the high watermark before the tasks that wait for it wake up.

mod invariants;
mod state;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use ottla_base::{
    ClockDoubt, LeaderEpoch, Offset, OffsetWatch, PartitionEpoch, Timestamp, TopicId, TopicPartition, Wait, wakeups,
};
use ottla_records::{Origin, Rules, Validated, ValidationError, validate};
use ottla_storage::{DirectoryFailure, Flushable, Log, LogDirectory, LogReader};
use parking_lot::{Mutex, MutexGuard};

use crate::fault::Faults;
use crate::follower::durable_and_whole;
use crate::future_replica::Moving;
use crate::leader::follower_state::LogProgress;
use crate::log_dir_binding::{Durability, LogDirBinding};
use crate::mirror::promoted::Promotion;
use crate::queue::QueueState;
use crate::set_aside::UnverifiedRecords;
use crate::tier::Tier;
use crate::traffic::{Traffic, TrafficCounters};
use crate::transactions::{Admission, TransactionGuard};
use crate::unsynced::Unsynced;
use crate::{AckLevel, Assignment, Error, PartitionConfig, ReadResult};

pub(crate) use state::{ReplicaRole, State};

/// The bytes that can be decoded within a few milliseconds.
const SHORT_EFFORT_MAX: usize = 4 << 20;

/// The wait for a partition's lock after which its holder is taken to wait for the disk. Other partitions' wake-ups must not.
const LOCK_PATIENCE: Duration = Duration::from_millis(1);

/// The acknowledgement that a producer requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredAcks {
    /// No acknowledgement, or that of the leader's append (`acks=0`, `acks=1`).
    Leader,
    /// The acknowledgement of all in-sync replicas, which must be at least `min.insync.replicas` (`acks=all`).
    InSyncReplicas,
}

/// The options of a Produce request that apply to each batch in it.
#[derive(Clone, Copy, Debug)]
pub struct ProduceOptions {
    /// The acknowledgement that the producer requests.
    pub acks: RequiredAcks,
    /// True if the request's version allows zstd.
    pub zstd_is_allowed: bool,
    /// False on threads that serve connections: a batch that takes more than a few milliseconds is not appended, and the error is
    /// [`Error::WouldBlock`].
    pub may_block: bool,
    /// The time of the append.
    pub now: Timestamp,
    /// The error that `now` may have.
    pub doubt: ClockDoubt,
}

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendResult {
    /// The offset of the first record. For a duplicate of an earlier batch, all fields but the log start are those of the original.
    pub base_offset: Offset,
    /// The offset after the last record. All in-sync replicas have the batch once the high watermark reaches it.
    pub end_offset: Offset,
    /// The leader epoch of the append. The batch must be acknowledged in the same epoch.
    pub leader_epoch: LeaderEpoch,
    /// The timestamp of all records, in a topic with `message.timestamp.type=LogAppendTime`. For a duplicate of an earlier batch, the
    /// largest timestamp of the original, in every topic.
    pub log_append_time: Option<Timestamp>,
    /// The log start offset.
    pub log_start_offset: Offset,
}

/// This node's role for a partition, as published to readers.
#[derive(Clone, Debug)]
pub(crate) enum Role {
    Leader(LeaderEpoch),
    Follower(LeaderEpoch),
    /// The replica has no role yet, or no longer.
    NotLeader,
    Offline(DirectoryFailure),
    Deleted,
}

/// One partition of this node.
pub struct Partition {
    topic_partition: TopicPartition,
    topic_id: TopicId,
    /// Replaced under the lock of `state`.
    pub(crate) binding: ArcSwap<LogDirBinding>,
    pub(crate) moving: Moving,
    reader: LogReader,
    config: ArcSwap<PartitionConfig>,
    pub(crate) role: ArcSwap<Role>,
    /// Replaced by a new watch if the high watermark goes back, which only a truncation after an unclean election does.
    high_watermark: ArcSwap<OffsetWatch>,
    last_stable_offset: AtomicI64,
    /// The timestamp of the last batch of the oldest open transaction; `i64::MAX` if none is open.
    pub(crate) oldest_transaction_ms: AtomicI64,
    /// The log start in the checkpoint of the log directory.
    pub(crate) checkpointed_log_start: AtomicI64,
    pub(crate) traffic: TrafficCounters,
    pub(crate) unsynced: Unsynced,
    pub(crate) queue: QueueState,
    pub(crate) faults: Faults,
    pub(crate) set_aside: UnverifiedRecords,
    /// A copy of [`Log::losses`].
    pub(crate) losses: Mutex<Vec<Range<Offset>>>,
    /// True if the metadata has this replica in the ISR.
    pub(crate) is_in_sync: AtomicBool,
    /// True while a reassignment adds this replica.
    pub(crate) is_added: AtomicBool,
    /// See [`Partition::is_mirrored`].
    pub(crate) is_mirrored: AtomicBool,
    pub(crate) promotion: Promotion,
    pub(crate) tier: Tier,
    state: Mutex<State>,
    /// Held while the partition's files are moved or deleted without the lock of `state`. If both are needed, this one is taken first.
    folder: Mutex<()>,
}

impl Partition {
    /// Makes a partition of an opened log. It has no role yet. `high_watermark` is the last one in the checkpoint.
    ///
    /// After an unclean stop the high watermark starts at the recovery point at most. Records behind that may have been cut off and
    /// replaced since the checkpoint.
    pub fn new(
        topic_partition: TopicPartition,
        topic_id: TopicId,
        mut log: Log,
        config: PartitionConfig,
        high_watermark: Offset,
        durability: Durability,
    ) -> Arc<Partition> {
        let checkpointed_high_watermark = high_watermark;
        let high_watermark = high_watermark.min(log.durable_offset()).max(log.local_start().offset());
        Arc::new_cyclic(|this| Partition {
            topic_partition,
            topic_id,
            binding: ArcSwap::new(LogDirBinding::new(this.clone(), durability)),
            moving: Moving::default(),
            reader: log.reader(),
            tier: Tier::new(config.tiering, log.has_evicted()),
            config: ArcSwap::from_pointee(config),
            role: ArcSwap::from_pointee(Role::NotLeader),
            high_watermark: ArcSwap::from_pointee(OffsetWatch::new(high_watermark)),
            last_stable_offset: AtomicI64::new(log.last_stable_offset(high_watermark).0),
            oldest_transaction_ms: AtomicI64::new(i64::MAX),
            checkpointed_log_start: AtomicI64::new(log.local_start().offset().max(log.checkpointed_log_start_max()).0),
            traffic: TrafficCounters::default(),
            unsynced: Unsynced::default(),
            queue: QueueState::default(),
            faults: Faults::new(),
            set_aside: UnverifiedRecords::default(),
            losses: Mutex::new(log.losses()),
            is_in_sync: AtomicBool::new(false),
            is_added: AtomicBool::new(false),
            is_mirrored: AtomicBool::new(false),
            promotion: Promotion::default(),
            state: Mutex::new(State {
                log,
                replica_role: ReplicaRole::None,
                is_sealed: false,
                is_closed_to_appends: false,
                is_switching: false,
                source_log_start: Offset::ZERO,
                confirmed_policy: None,
                refused: None,
                high_watermark,
                checkpointed_high_watermark,
                may_be_outdated: false,
                first_epoch: None,
                unclean_epoch: None,
                accepts_unclean_losses: false,
                partition_epoch: PartitionEpoch(0),
                assigned_ack_level: AckLevel::Durable,
                ack_level: AckLevel::Durable,
            }),
            folder: Mutex::new(()),
        })
    }

    /// The names of topic and partition.
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The topic's id.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// True if the log is in `directory`.
    pub fn is_in(&self, directory: &LogDirectory) -> bool {
        self.binding.load().durability.health.is_same(directory.health())
    }

    /// True if the log is in the same log directory as that of `other`.
    pub fn shares_directory_with(&self, other: &Partition) -> bool {
        self.binding.load().durability.health.is_same(&other.binding.load().durability.health)
    }

    /// The settings in force.
    pub fn config(&self) -> Arc<PartitionConfig> {
        self.config.load_full()
    }

    /// True if keys or values must have a schema. It is cheaper than [`Partition::config`].
    #[inline]
    pub fn validates_schemas(&self) -> bool {
        let validation = self.config.load().schema_validation;
        validation.checks_keys || validation.checks_values
    }

    pub(crate) fn replace_config(&self, config: PartitionConfig) {
        self.tier.configure(config.tiering);
        self.config.store(Arc::new(config));
    }

    /// The current leader epoch, if this node leads the partition. Errors: `NotLeader`, `Deleted`, `DirectoryOffline`.
    pub fn leader_epoch(&self) -> Result<LeaderEpoch, Error> {
        match &**self.role.load() {
            Role::Leader(epoch) => Ok(*epoch),
            Role::Follower(_) | Role::NotLeader => Err(Error::NotLeader),
            Role::Offline(failure) => Err(Error::DirectoryOffline(failure.clone())),
            Role::Deleted => Err(Error::Deleted),
        }
    }

    /// The leader epoch in which this node leads or follows. Errors: those of [`Partition::leader_epoch`].
    pub(crate) fn replica_epoch(&self) -> Result<LeaderEpoch, Error> {
        match **self.role.load() {
            Role::Follower(epoch) => Ok(epoch),
            _ => self.leader_epoch(),
        }
    }

    /// Like [`Partition::leader_epoch`], for a caller that names the epoch it knows (KIP-320). Additional errors: `FencedLeaderEpoch`,
    /// `UnknownLeaderEpoch`.
    pub fn check_leader_epoch(&self, requested: Option<LeaderEpoch>) -> Result<LeaderEpoch, Error> {
        let current = self.leader_epoch()?;
        compare_epochs(requested, current).map(|()| current)
    }

    /// The first offset that not all in-sync replicas are known to have. Consumers may read the records below it.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark.load().get()
    }

    /// The end of the records that `read_committed` may see: the first offset of an open transaction, or the high watermark if there is
    /// none.
    pub fn last_stable_offset(&self) -> Offset {
        Offset(self.last_stable_offset.load(Ordering::Acquire)).min(self.high_watermark())
    }

    /// The log, for readers.
    pub fn log(&self) -> &LogReader {
        &self.reader
    }

    /// The bytes and records appended and read so far.
    pub fn traffic(&self) -> Traffic {
        self.traffic.get()
    }

    /// Adds a result of [`Partition::read`] to the traffic. The caller does this only for records that it sends to a consumer.
    pub fn count_read(&self, read: &ReadResult) {
        if !read.records.is_empty() {
            self.traffic.add_read(read.records.len() as u64, read.record_count);
        }
    }

    /// Waits until the high watermark reaches `target`, or until the wait is interrupted because the leader epoch has changed, or the
    /// partition has been stopped, deleted or taken offline.
    pub fn wait_for_high_watermark(&self, target: Offset) -> Wait {
        loop {
            let watch = self.high_watermark.load_full();
            let wait = watch.wait(target);
            // Whoever replaces the watch interrupts the old one afterwards, so a wait that began in between would never end.
            if Arc::ptr_eq(&watch, &self.high_watermark.load()) {
                return wait;
            }
        }
    }

    /// Appends one batch of a producer. Returns when it is in memory, not on disk; [`Partition::is_acknowledged`] tells when
    /// `acks=all` is fulfilled.
    ///
    /// Errors, with nothing appended: `NotLeader`, `Deleted`, `DirectoryOffline`, `NotEnoughReplicas` (for
    /// [`RequiredAcks::InSyncReplicas`]), `Invalid`, `NoTransaction` (for a transactional batch), `WouldBlock`, `QueueFull`,
    /// `Mirrored`, and the errors of [`Log::append`].
    pub fn append(self: &Arc<Self>, records: Bytes, options: &ProduceOptions) -> Result<AppendResult, Error> {
        self.append_guarded(records, options, None)
    }

    /// Like [`Partition::append`]. A transactional batch is taken too, if its transaction is open or `guard` is whole.
    pub fn append_guarded(
        self: &Arc<Self>,
        records: Bytes,
        options: &ProduceOptions,
        guard: Option<&TransactionGuard>,
    ) -> Result<AppendResult, Error> {
        let ProduceOptions { acks, zstd_is_allowed, may_block, now, doubt } = *options;
        let effort_max = if may_block { usize::MAX } else { SHORT_EFFORT_MAX };
        let mut rules = Rules { zstd_is_allowed, effort_max, ..self.config.load().rules.clone() };
        rules.allow_for(doubt);
        let validated = validate(records, &rules, now).map_err(|error| match error {
            ValidationError::EffortExceeded => Error::WouldBlock,
            error => error.into(),
        })?;
        let header = validated.batch.header();
        let admission = match guard {
            _ if !header.attributes.is_transactional() => Admission::Free,
            Some(guard) => Admission::Guarded(guard),
            None => return Err(Error::NoTransaction { producer_id: header.producer_id }),
        };
        self.leader_epoch()?;
        self.queue.check_batch(self, &validated.batch, &self.config.load(), now)?;
        self.check_disk_space(validated.batch.size_in_bytes(), now)?;
        self.append_validated(&validated, acks, admission, may_block, now)
    }

    /// Appends one batch of a coordinator of this broker, as [`Partition::append`] does for [`RequiredAcks::InSyncReplicas`].
    /// `leader_epoch` is the epoch for which the coordinator was loaded; if the partition has another one, the error is `NotLeader`.
    pub fn append_as_coordinator(
        self: &Arc<Self>,
        records: Bytes,
        leader_epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<AppendResult, Error> {
        let rules = Rules { origin: Origin::Coordinator, ..self.config.load().rules.clone() };
        let validated = validate(records, &rules, now)?;
        self.append_validated(&validated, RequiredAcks::InSyncReplicas, Admission::InEpoch(leader_epoch), true, now)
    }

    pub(crate) fn append_validated(
        self: &Arc<Self>,
        validated: &Validated,
        acks: RequiredAcks,
        admission: Admission<'_>,
        may_block: bool,
        now: Timestamp,
    ) -> Result<AppendResult, Error> {
        let is_stamped = validated.log_append_time.is_some() && !validated.batch.header().attributes.is_control();
        if is_stamped {
            self.find_append_time(may_block)?;
        }
        let mut state = self.lock_for_append(may_block)?;
        self.leader_epoch()?;
        let State {
            log, replica_role: ReplicaRole::Lead(leader), is_sealed: false, is_closed_to_appends: false, ..
        } = &mut *state
        else {
            return Err(Error::NotLeader);
        };
        // A stale log start is replaced within moments, and the producer tries again.
        if log.has_stale_log_start() {
            return Err(Error::NotLeader);
        }
        let writer = leader.assignment().writer;
        writer.admit_client()?;
        if writer.lacks_producer_reset(log) {
            drop(state);
            return Err(self.restore_producer_reset(may_block, now));
        }
        admission.check(validated.batch.header(), leader, log)?;
        if acks == RequiredAcks::InSyncReplicas {
            leader.check_in_sync_replicas()?;
        }
        let has_ids = matches!(admission, Admission::Explicit(..));
        let time = is_stamped.then(|| leader.append_times.next(now, self.config.load().is_stream, has_ids));
        let restamped = time.transpose()?.filter(|time| *time != now).map(|time| validated.appended_at(time));
        let validated = restamped.as_ref().unwrap_or(validated);
        // If this check fails, the append below returns the disk's error.
        if !may_block && log.append_may_block(&validated.batch, now).unwrap_or(false) {
            return Err(Error::WouldBlock);
        }
        let Assignment { leader_epoch, ack_level, .. } = *leader.assignment();
        let awaits_flush = ack_level == AckLevel::Durable && acks == RequiredAcks::InSyncReplicas;
        let append = if awaits_flush { Log::append_for_flush } else { Log::append };
        let appended = match append(log, validated, leader_epoch, now) {
            Ok(appended) => appended,
            Err(error) => {
                drop(state);
                return Err(self.on_append_error(error, now));
            }
        };
        admission.on_appended(validated.batch.header(), leader);
        if let Some(time) = validated.log_append_time.filter(|_| is_stamped) {
            leader.append_times.on_appended(time);
        }
        let log_start_offset = self.log_start_offset();
        if acks == RequiredAcks::Leader {
            leader.on_leader_acknowledgement();
            self.unsynced.on_leader_acknowledgement(appended.end_offset());
        }
        self.publish_progress(state);
        if !appended.duplicate {
            let records =
                u64::try_from(validated.batch.header().record_count).expect("a validated batch counts its records");
            self.traffic.add_appended(validated.batch.size_in_bytes() as u64, records);
        }
        if ack_level == AckLevel::Durable {
            self.request_flush();
        }
        Ok(AppendResult {
            base_offset: appended.base_offset,
            end_offset: appended.end_offset(),
            leader_epoch,
            log_append_time: match appended.duplicate {
                // Kafka returns the original's timestamp in every topic.
                true => Some(appended.max_timestamp),
                false => validated.log_append_time,
            },
            log_start_offset,
        })
    }

    /// True if all in-sync replicas have the appended batch.
    ///
    /// Errors: the leader epoch of the append is over (`NotLeader`), the ISR has become too small (`NotEnoughReplicasAfterAppend`),
    /// `Deleted`, or `DirectoryOffline`. After an error, the batch may stay in the log or be lost.
    pub fn is_acknowledged(&self, appended: &AppendResult) -> Result<bool, Error> {
        let mut state = self.state.lock();
        if self.leader_epoch()? != appended.leader_epoch {
            return Err(Error::NotLeader);
        }
        let high_watermark = state.high_watermark;
        let leader = state.leader().ok_or(Error::NotLeader)?;
        if high_watermark >= appended.end_offset {
            return Ok(true);
        }
        leader.check_in_sync_replicas().map_err(Error::NotEnoughReplicasAfterAppend)?;
        Ok(false)
    }

    /// Runs `work` on the log under the partition's lock. For work that concerns only the log, such as closing it or looking up epochs.
    pub fn with_log<R>(&self, work: impl FnOnce(&mut Log) -> R) -> R {
        work(&mut self.state.lock().log)
    }

    /// Like [`Partition::on_log_error`], for an append. Also reports a full disk.
    pub(crate) fn on_append_error(&self, error: ottla_storage::Error, now: Timestamp) -> Error {
        if let ottla_storage::Error::Disk(cause) = &error
            && cause.is_no_space()
        {
            self.binding.load().durability.health.report_full_disk(cause, now);
            self.faults.on_disk_full();
        }
        self.on_log_error(error)
    }

    /// Converts an error of the log. Reports the directory as failed if a disk error is the cause, other than a full disk. The caller must
    /// not hold the partition's lock, as the report takes the lock of each partition in the directory.
    pub(crate) fn on_log_error(&self, error: ottla_storage::Error) -> Error {
        if let Some(failure) = error.directory_failure() {
            self.fail_directory(failure);
        }
        error.into()
    }

    /// Takes the log directory offline. The caller must not hold the partition's lock.
    pub(crate) fn fail_directory(&self, failure: DirectoryFailure) {
        self.binding.load().durability.health.fail(failure);
    }

    /// Takes the lock that prevents the partition from being deleted. Errors: `Deleted`.
    pub(crate) fn lock_folder(&self) -> Result<MutexGuard<'_, ()>, Error> {
        let folder = self.folder.lock();
        if self.is_deleted() { Err(Error::Deleted) } else { Ok(folder) }
    }

    pub(crate) fn is_folder_locked(&self) -> bool {
        self.folder.is_locked()
    }

    pub(crate) fn is_deleted(&self) -> bool {
        matches!(**self.role.load(), Role::Deleted)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.try_lock_for(LOCK_PATIENCE).unwrap_or_else(|| {
            wakeups::flush();
            self.state.lock()
        })
    }

    /// Takes the lock if it is free.
    pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, State>> {
        self.state.try_lock()
    }

    /// Moves the high watermark as far as the replicas' progress allows, and publishes it, the last stable offset and this replica's own
    /// progress to those who wait for them. Releases the lock, and returns the high watermark.
    pub(crate) fn publish_progress(&self, mut state: MutexGuard<'_, State>) -> Offset {
        self.request_background_flush(&state);
        let State { log, replica_role, high_watermark, .. } = &mut *state;
        let (end, durable) = (log.log_end_offset(), log.durable_offset());
        let (watch_of_duty, reached) = match replica_role {
            ReplicaRole::Lead(leader) => {
                let is_held = leader.cuts.as_ref().is_some_and(|cuts| cuts.holds_high_watermark());
                if !is_held && let Some(replicated) = leader.replicated(LogProgress { end, durable }) {
                    *high_watermark = replicated.max(*high_watermark);
                }
                leader.advance_low_watermark(self.durable_log_start().min(self.log().confirmed_log_start()));
                self.unsynced.set_follows_own_disk(leader.follows_own_disk());
                (leader.log_end().cloned(), end)
            }
            ReplicaRole::Follow(following) => {
                let durable = durable_and_whole(log);
                (Some(following.watch_for(durable).clone()), durable)
            }
            ReplicaRole::None => return *high_watermark,
        };
        let high_watermark = *high_watermark;
        let last_stable_offset = log.last_stable_offset(high_watermark);
        assert!(last_stable_offset <= high_watermark, "nothing is stable that may still be lost");
        self.last_stable_offset.store(last_stable_offset.0, Ordering::Release);
        self.oldest_transaction_ms
            .store(log.oldest_transaction_timestamp().map_or(i64::MAX, |it| it.0), Ordering::Relaxed);
        self.check_invariants(&state);
        let watch = self.high_watermark.load();
        drop(state);
        if self.is_log_start_unsaved() {
            self.binding.load().durability.log_starts.wake_by_ref();
        }
        watch.advance(high_watermark);
        if let Some(watch) = watch_of_duty {
            watch.advance(reached);
        }
        high_watermark
    }

    /// Hides all records from `read_committed` until the next [`Partition::publish_progress`]. A truncation may remove the marker of a
    /// transaction that counted as ended, as all do after a restart, and its records would pass for committed.
    pub(crate) fn withdraw_last_stable_offset(&self) {
        self.last_stable_offset.store(self.log().local_start().offset().0, Ordering::SeqCst);
    }

    /// Takes the high watermark back to the log end offset if that is lower. Those who wait for it look at the partition again.
    pub(crate) fn bound_high_watermark(&self, state: &mut State) {
        let end = state.log.log_end_offset();
        if state.high_watermark > end {
            state.high_watermark = end;
            self.high_watermark.swap(Arc::new(OffsetWatch::new(end))).interrupt();
        }
    }

    /// Ends the waits for the high watermark, because the role has changed.
    pub(crate) fn interrupt_waits(&self) {
        self.high_watermark.load().interrupt();
    }

    /// Requests a flush of the appended records. If the directory has failed, takes the partition offline.
    pub(crate) fn request_flush(self: &Arc<Self>) {
        let binding = self.binding.load();
        if let Err(failure) = binding.durability.flusher.request(Arc::<LogDirBinding>::clone(&binding)) {
            binding.directory_failed(&failure);
        }
    }
}

/// Checks that a reader knows the current leader epoch, if it names one. Errors: `FencedLeaderEpoch`, `UnknownLeaderEpoch`.
pub(crate) fn compare_epochs(requested: Option<LeaderEpoch>, current: LeaderEpoch) -> Result<(), Error> {
    match requested {
        Some(requested) if requested < current => Err(Error::FencedLeaderEpoch { requested, current }),
        Some(requested) if requested > current => Err(Error::UnknownLeaderEpoch { requested, current }),
        _ => Ok(()),
    }
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Partition({})", self.topic_partition)
    }
}

#[cfg(test)]
pub(crate) mod tests;
