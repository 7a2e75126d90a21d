//! [`Log`]: the writing side of one partition's log. It owns the segments, the producers' state, the leader epochs and the offsets below.
//! Its owner calls it under the partition's lock; readers use [`LogReader`] (`reader.rs`) and take no lock.
//!
//! ```text
//!    log start                 recovery point              durable offset          log end offset
//!        |                           |                           |                       |
//!  ------|===========================|===========================|=======================|
//!        |  durable, and below the   |  durable, and not yet     |  in memory:           |
//!        |  checkpointed offset      |  in the checkpoint        |  lost in a power cut  |
//! ```
//!
//! Its operations are in `append.rs`, `durability.rs` (flushes), `deferred.rs` (snapshots), `closing.rs`, `truncate.rs`, `preserve.rs`
//! (keeping truncated records), `damage.rs`, `compact.rs`, `fingerprints.rs`, `future.rs` (moves) and `clean/retention.rs`.
//! `reasons.rs` lists what permits them to erase records. `findings.rs` feeds the table of `fate/`, and `reconcile.rs` carries
//! it out. `lost_end.rs` and `losses.rs` handle missing files, `lost_markers.rs` and `returned_files.rs` their transactions.
//! `confirmed_start.rs` and `unverified.rs` keep a log start offset or a segment that may be another log's from erasing any.
//! `epoch_jump.rs` finds the segments that a restore has abandoned.
//!
//! [`Integrity`], [`Journaling`], [`Checkpoints`], [`SegmentAge`], [`DirtyFiles`] and [`Deferred`] each own a part of its state.
//! [`Repair`], [`LogOutline`] and [`FileToken`](crate::FileToken) serve work that goes on without its lock.

mod append;
mod batch_digest;
mod checkpoints;
mod closing;
mod compact;
mod condition;
mod confirmed_start;
mod copy_epoch;
mod damage;
mod deferred;
mod durability;
mod epoch_jump;
pub(crate) mod epochs;
mod findings;
mod fingerprints;
mod flush_marker;
mod future;
mod journaling;
mod losses;
mod lost_end;
mod lost_markers;
mod outline;
mod preserve;
mod reasons;
mod reconcile;
mod repair;
mod returned_files;
mod segment_age;
#[cfg(test)]
mod tests;
pub(crate) mod tiered;
pub(crate) mod token;
mod truncate;
mod unverified;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use ottla_base::{LeaderEpoch, Offset, ProducerId, Timestamp, TopicId};

use crate::LogConfig;
use crate::clean::compaction::CleanerCheckpoint;
use crate::disk::{self, Disk, atomic_write};
use crate::environment::LogEnvironment;
use crate::error::{Error, Result};
use crate::flush::FlushPlan;
use crate::formats::condition::Condition;
use crate::formats::file_names::EPOCHS;
use crate::formats::loss_marker::Loss;
use crate::formats::partition_metadata;
use crate::formats::partition_metadata::PartitionMetadata;
use crate::formats::survey::Survey;
use crate::log::checkpoints::Checkpoints;
use crate::log::condition::Integrity;
use crate::log::deferred::Deferred;
use crate::log::epochs::LeaderEpochs;
use crate::log::journaling::Journaling;
use crate::log::lost_markers::LostMarkers;
use crate::log::segment_age::SegmentAge;
use crate::producers::{ActiveProducer, Producers};
use crate::reader::{AtomicOffset, Checks, LogReader, Shared};
use crate::recovery::report::RecoveryReport;
use crate::recovery::{self, Restored};
use crate::segment::Segment;

pub use append::AppendInfo;
pub use batch_digest::BatchDigest;
pub(crate) use durability::DirtyFiles;
pub use durability::RecoveryPoint;
pub use epoch_jump::is_epoch_jump;
pub use future::FutureLog;
pub use outline::LogOutline;
pub use reasons::{CompactionReason, LogStartReason, Preserved, TruncationReason};
pub use repair::{Comparison, Repair};

/// Arguments of [`Log::open`].
#[derive(Clone, Debug)]
pub struct LogOpenOptions {
    /// The settings.
    pub config: LogConfig,
    /// The topic that the log belongs to. It is written to `partition.metadata` if that file is missing; an existing file must name the
    /// same topic. `None` neither writes nor checks the file (the Raft log belongs to no topic); the log then takes the topic id from the
    /// file, if there is one.
    pub topic_id: Option<TopicId>,
    /// The log start offset in `log-start-offset-checkpoint`; zero if the log has no entry there.
    pub log_start_offset: Offset,
    /// The recovery point in `recovery-point-offset-checkpoint`: every record below it was made durable. Zero if the log has no entry
    /// there.
    pub recovery_point: Offset,
    /// True if the log directory was closed cleanly, so that all files are complete and durable.
    pub was_clean: bool,
    /// The current wall-clock time.
    pub now: Timestamp,
}

/// One partition's log. It has neither a lock nor a thread of its own; its owner provides both.
///
/// If an operation fails with [`Error::Disk`] for any reason other than a lack of space, the owner must take the log directory offline.
#[derive(Debug)]
pub struct Log {
    environment: Arc<LogEnvironment>,
    directory: Arc<Path>,
    config: LogConfig,
    shared: Arc<Shared>,
    /// The segment that is appended to: the last of `shared.segments`.
    active: Arc<Segment>,
    active_age: SegmentAge,
    producers: Producers,
    /// The offset of the newest producer snapshot that is written.
    snapshot_offset: Offset,
    bytes_since_snapshot: u64,
    epochs: LeaderEpochs,
    epochs_on_file: LeaderEpochs,
    dirty_files: DirtyFiles,
    deferred: Deferred,
    journaling: Journaling,
    /// True from the log's creation until its first successful flush.
    is_new: bool,
    /// The base offset of a segment whose creation failed during a roll. Its file may exist, and the next start would take it for the
    /// active segment, so the next append must roll there.
    failed_roll_offset: Option<Offset>,
    checkpoints: Checkpoints,
    compacted: CleanerCheckpoint,
    copy_epoch: Option<LeaderEpoch>,
    has_evicted: bool,
    integrity: Integrity,
    flush_markers: flush_marker::FlushMarkers,
    /// True until the active segment has the records of its fingerprint.
    awaits_first_records: bool,
    losses: Vec<Loss>,
    /// True if the log may have issued offsets beyond its pending losses.
    is_end_open: bool,
    /// The number of truncations since the log was opened whose records were to be re-replicated.
    refetch_count: u64,
    lost_markers: LostMarkers,
}

impl Log {
    /// Opens the log in the existing folder `directory`, or creates it there if the folder has no segments. `recovery.rs` describes the
    /// recovery. The caller must act on the returned report.
    ///
    /// After an unclean stop the durable offset starts at the recovery point and stays there until the next flush. Segments that lie
    /// completely below the log start are removed.
    ///
    /// A newly created log is not durable yet, so that one sync can cover many of them. The owner flushes it before use; otherwise the
    /// first append does.
    ///
    /// Errors: `InvalidFile` if the folder belongs to another topic, `Disk`.
    pub fn open(
        environment: &Arc<LogEnvironment>,
        directory: &Path,
        options: LogOpenOptions,
    ) -> Result<(Log, RecoveryReport)> {
        Log::open_surveyed(environment, &mut Survey::read(&*environment.disk, directory)?, options)
    }

    /// Like [`Log::open`], for a caller that has just listed the folder. The `survey` changes only if a compaction was interrupted.
    pub fn open_surveyed(
        environment: &Arc<LogEnvironment>,
        survey: &mut Survey,
        options: LogOpenOptions,
    ) -> Result<(Log, RecoveryReport)> {
        Log::open_expected(environment, survey, options, false)
    }

    /// Like [`Log::open`], for a replica that is older than this run: if the folder has no segments, the log is new and lacks records
    /// ([`Condition::Lacking`]).
    pub fn recreate(
        environment: &Arc<LogEnvironment>,
        directory: &Path,
        options: LogOpenOptions,
    ) -> Result<(Log, RecoveryReport)> {
        Log::open_expected(environment, &mut Survey::read(&*environment.disk, directory)?, options, true)
    }

    fn open_expected(
        environment: &Arc<LogEnvironment>,
        survey: &mut Survey,
        options: LogOpenOptions,
        has_records: bool,
    ) -> Result<(Log, RecoveryReport)> {
        let disk = &*environment.disk;
        let directory: Arc<Path> = survey.directory.as_path().into();
        let stored = check_topic_id(disk, &directory, options.topic_id)?;
        let (mut restored, recovered, losses) = recovery::restore(environment, &directory, survey, &options)?;
        let is_new = recovered.created;
        if is_new {
            restored.dirty_files.mark_folder();
        }
        // A folder that is opened without knowledge of its topic is older than this run. If it does not name the topic either and has no
        // records, a crash has interrupted its creation.
        let is_older = has_records || options.topic_id.is_none();
        let is_empty = restored.log_start_offset == restored.end_offset;
        let has_lost_all = is_older && (is_new || (stored.is_none() && is_empty));
        let marked = stored.map_or(Condition::Sound, |stored| stored.condition.max(recovered.marked));
        let condition = Condition::of(&recovered, has_lost_all).max(marked);
        let created = options.topic_id.map(|topic_id| PartitionMetadata { topic_id, condition });
        match created.filter(|_| stored.is_none()) {
            Some(metadata) if is_new => {
                restored.dirty_files.add_file(partition_metadata::create(disk, &directory, metadata)?);
            }
            Some(metadata) => partition_metadata::write(disk, &directory, metadata)?,
            None => {}
        }
        let Restored { segments, log_start_offset, end_offset, durable_offset, producers, snapshot_offset, .. } =
            restored;
        let active = segments.last().expect("recovery leaves an active segment").clone();
        let recovery_point =
            restored.truncated_to.map_or(options.recovery_point, |offset| offset.min(options.recovery_point));
        let shared = Arc::new(Shared {
            environment: environment.clone(),
            segments: ArcSwap::from_pointee(segments),
            log_start_offset: AtomicOffset::new(log_start_offset),
            confirmed_start_max: AtomicOffset::new(restored.confirmed_start_max),
            log_end_offset: AtomicOffset::new(end_offset),
            durable_offset: AtomicOffset::new(durable_offset),
            mapped_end: AtomicOffset::new(log_start_offset),
            generation: AtomicU64::new(environment.first_generation()),
            swaps: AtomicU64::new(0),
            segment_bytes: AtomicU64::new(u64::from(options.config.segment_bytes)),
            checks: Checks::new(end_offset, restored.epochs.clone()),
        });
        let compacted = CleanerCheckpoint::read(disk, survey)?;
        let copy_epoch = copy_epoch::read(disk, survey)?;
        let journaling = Journaling::found(survey.journal.clone());
        let on_file = stored.map(|stored| PartitionMetadata { condition: marked, ..stored }).or(created);
        let mut log = Log {
            environment: environment.clone(),
            directory,
            active_age: SegmentAge::new(environment, &options.config, options.now),
            config: options.config,
            shared,
            active,
            producers,
            snapshot_offset,
            bytes_since_snapshot: restored.bytes_since_snapshot,
            epochs: restored.epochs,
            epochs_on_file: restored.epochs_on_file,
            dirty_files: restored.dirty_files,
            deferred: Deferred::default(),
            journaling,
            is_new,
            failed_roll_offset: None,
            checkpoints: Checkpoints::new(
                recovery_point.min(durable_offset),
                restored.truncated_to,
                options.log_start_offset,
            ),
            compacted,
            copy_epoch,
            has_evicted: survey.has_evicted,
            integrity: Integrity::new(&recovered, recovery_point, condition, on_file),
            flush_markers: Default::default(),
            awaits_first_records: false,
            losses,
            is_end_open: false,
            refetch_count: 0,
            lost_markers: LostMarkers::default(),
        };
        if recovered.cut.is_some() || is_new || !log.journaling.admits(log.active.base_offset()) {
            log.leave_journal()?;
        }
        log.forget_compaction_above(log.active.base_offset())?;
        log.producers.expire(options.now, log.config.producer_id_expiration_ms);
        if is_new {
            log.persist_condition()?;
        }
        log.await_first_records();
        log.expect_files();
        if !is_new {
            log.reader().recall_damage(&survey.corrupt);
        }
        log.check_invariants();
        Ok((log, recovered))
    }

    /// Returns a handle for readers.
    pub fn reader(&self) -> LogReader {
        LogReader::new(self.shared.clone())
    }

    /// The log's folder.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The topic that the log belongs to.
    pub fn topic_id(&self) -> Option<TopicId> {
        self.integrity.topic_id()
    }

    /// Writes `topic_id` to `partition.metadata`, durably. For a log whose file is missing, perhaps with a mark in it.
    pub fn assign_topic_id(&mut self, topic_id: TopicId) -> Result<()> {
        self.integrity.worsen_to(Condition::Lacking);
        self.integrity.write(&*self.environment.disk, &self.directory, topic_id)
    }

    /// The first offset that may be read. Other crates know it as [`Log::local_start`].
    pub(crate) fn log_start_offset(&self) -> Offset {
        self.shared.log_start_offset.get()
    }

    /// The offset of the next record to be appended.
    pub fn log_end_offset(&self) -> Offset {
        self.shared.log_end_offset.get()
    }

    /// The last stable offset, which is at most `high_watermark`: `read_committed` consumers read up to it.
    pub fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        self.producers.last_stable_offset(high_watermark).max(self.log_start_offset())
    }

    /// Removes the state of producers that appended nothing for `producer.id.expiration.ms`.
    pub fn expire_producers(&mut self, now: Timestamp) {
        self.producers.expire(now, self.config.producer_id_expiration_ms);
    }

    /// The producers that the log has state of, by id.
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.producers.active().collect()
    }

    /// The state of one producer, if the log has any.
    pub fn producer(&self, producer_id: ProducerId) -> Option<ActiveProducer> {
        self.producers.find(producer_id)
    }

    /// The timestamp of the last batch of the transaction that has been open for the longest.
    pub fn oldest_transaction_timestamp(&self) -> Option<Timestamp> {
        self.producers.oldest_transaction_timestamp()
    }

    /// The number of producers that the log has state of.
    #[cfg(test)]
    pub(crate) fn producer_count(&self) -> usize {
        self.producers.len()
    }

    /// The total size of the segments' `.log` files, in bytes.
    pub fn size_in_bytes(&self) -> u64 {
        self.segments().iter().map(|segment| segment.published().size).sum()
    }

    /// The number of segments, the active one included.
    pub fn segment_count(&self) -> usize {
        self.segments().len()
    }

    /// The settings.
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Changes the settings. They apply from the next append, roll or retention check on.
    pub fn set_config(&mut self, config: LogConfig) {
        self.shared.segment_bytes.store(u64::from(config.segment_bytes), Ordering::Relaxed);
        self.config = config;
    }

    /// Records that leader epoch `epoch` starts at the log end offset, before that leader appends anything.
    pub fn assign_epoch(&mut self, epoch: LeaderEpoch) {
        self.epochs.assign(epoch, self.log_end_offset());
    }

    /// The last leader epoch in which the log has led or got records.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest()
    }

    /// Forgets the leader epochs that begin at the log end offset. A follower does this before it appends, because its leader may have
    /// records of earlier epochs there.
    pub fn forget_unused_epochs(&mut self) {
        self.epochs.truncate_from_end(self.log_end_offset());
    }

    /// The leader epoch in which the record at `offset` was appended.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.epoch_at(offset)
    }

    /// The largest epoch of the log that is at most `epoch`, and the offset at which it ends (KIP-101, KIP-320).
    ///
    /// `None` if the log has no leader epochs, or only older ones. Source: Kafka `LeaderEpochFileCache.endOffsetFor`.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.end_offset_for(epoch, self.log_end_offset())
    }

    fn sync(&mut self, plan: FlushPlan) -> disk::Result<()> {
        plan.sync(self.disk())?;
        self.on_flushed(plan.ticket);
        Ok(())
    }

    pub(crate) fn environment(&self) -> &LogEnvironment {
        &self.environment
    }

    pub(crate) fn disk(&self) -> &dyn Disk {
        &*self.environment.disk
    }

    pub(crate) fn segments(&self) -> Arc<Vec<Arc<Segment>>> {
        self.shared.segments.load_full()
    }

    fn publish_segments(&mut self, segments: Vec<Arc<Segment>>) {
        self.release_files_except(&segments);
        // The snapshot at the start of a segment that is gone may now lie within another.
        self.deferred.inner_snapshots = None;
        self.store_segments(segments);
    }

    fn store_segments(&mut self, segments: Vec<Arc<Segment>>) {
        let former = std::mem::replace(&mut self.active, segments.last().expect("a log has an active segment").clone());
        self.shared.segments.store(Arc::new(segments));
        if !Arc::ptr_eq(&former, &self.active) {
            self.await_first_records();
        }
    }

    /// Replaces the list of segments by `segments`, its newest ones, after a deletion of the oldest.
    pub(crate) fn keep_segments(&mut self, segments: Vec<Arc<Segment>>) {
        let start = segments.first().expect("a log has an active segment").base_offset();
        self.shared.log_start_offset.raise_to(start);
        self.dirty_files.forget_before(start);
        if !self.dirty_files.has_segments() {
            self.shared.durable_offset.set(self.log_end_offset());
        }
        self.publish_segments(segments);
        self.set_log_start_offset(self.log_start_offset());
    }

    pub(crate) fn set_log_start_offset(&mut self, offset: Offset) {
        self.shared.log_start_offset.set(offset);
        self.epochs.truncate_from_start(offset);
        self.forget_damage(..offset);
        self.check_invariants();
    }

    fn check_writable(&self) -> Result<()> {
        self.corrupt_at().map_or(Ok(()), |at| Err(Error::Corruption { at }))
    }

    /// Writes the leader epochs durably if they differ from the file. The log must be settled.
    fn persist_epochs(&mut self) -> Result<()> {
        if let Some(epochs) = self.epochs_to_persist() {
            atomic_write(self.disk(), &self.directory.join(EPOCHS), &epochs.encode())?;
            self.epochs_on_file = epochs;
        }
        Ok(())
    }

    /// The leader epochs, if they differ from the file. An epoch without records is left out, so a restart forgets it.
    fn epochs_to_persist(&self) -> Option<LeaderEpochs> {
        let mut epochs = self.epochs.clone();
        epochs.truncate_from_end(self.log_end_offset());
        (epochs != self.epochs_on_file).then_some(epochs)
    }

    /// Checks that every index entry of every segment matches the batches.
    #[cfg(test)]
    fn check_indexes(&self) -> Result<(), String> {
        let segments = self.segments();
        segments.iter().try_for_each(|segment| segment.check_indexes(&self.environment))
    }

    /// Asserts the order of the log's offsets and the consistency of its segments. Called after every change.
    fn check_invariants(&self) {
        let shared = &self.shared;
        let (start, end, durable) = (self.log_start_offset(), self.log_end_offset(), self.durable_offset());
        assert!(start <= end, "the log start {start} is at most the end {end}");
        assert!(durable <= end, "what is durable ({durable}) was appended ({end})");
        assert_eq!(self.active.published().end_offset, end, "the active segment ends where the log does");
        assert!(self.active.base_offset() <= end, "the active segment begins within the log");
        assert!(shared.segments.load()[0].base_offset() <= start, "the first segment has the log start");
        assert!(
            self.dirty_files.has_segments() || durable == end || self.corrupt_at().is_some(),
            "what is not durable is known as dirty"
        );
        assert!(self.snapshot_offset <= end, "no snapshot lies beyond the end");
        debug_assert!(
            shared.segments.load().windows(2).all(|pair| pair[0].published().end_offset == pair[1].base_offset()),
            "segments follow one another"
        );
    }
}

/// Reads the folder's `partition.metadata`. Errors: `InvalidFile` if the topic's id is not `expected`, if that is given.
fn check_topic_id(disk: &dyn Disk, directory: &Path, expected: Option<TopicId>) -> Result<Option<PartitionMetadata>> {
    let found = partition_metadata::read(disk, directory)?;
    match (found, expected) {
        (Some(found), Some(expected)) if found.topic_id != expected => {
            let path: PathBuf = directory.join(partition_metadata::FILE_NAME);
            Err(Error::invalid_file(&path, format!("it belongs to topic {}, not {}", found.topic_id.0, expected.0)))
        }
        _ => Ok(found),
    }
}
