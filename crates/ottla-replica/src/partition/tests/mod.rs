//! Tests of a partition on a simulated disk. The tests run the workers' jobs step by step.

mod cuts;

use std::path::{Path, PathBuf};
use std::task::{Context, Waker};
use std::time::Duration;

use ottla_base::testing::{HandClock, HandWorkers};
use ottla_base::{
    BrokerEpoch, BrokerId, ClockDoubt, Instant, Lane, ProducerEpoch, ProducerId, SeededEntropy, TopicName, Uuid,
};
use ottla_records::{BatchBuilder, Compression, EndTxnMarker, TransactionResult};
use ottla_storage::disk::sim::{SimDisk, SimOptions, SyncFault};
use ottla_storage::disk::{Disk, ensure_dir};
use ottla_storage::{
    Access, DirectoryHealth, Flusher, FlusherSeams, LogConfig, LogEnvironment, LogOpenOptions, LogStartReason,
};

use super::*;
use crate::{AssignedReplica, FetchPosition, FollowerFetch, FoundOffset, Isolation, OffsetLookup, ReadRequest};

pub(crate) struct Fixture {
    pub(crate) disk: Arc<SimDisk>,
    pub(crate) workers: Arc<HandWorkers>,
    pub(crate) partition: Arc<Partition>,
}

pub(crate) const NOW: Timestamp = Timestamp(1_000);

pub(crate) fn fixture(ack_level: AckLevel) -> Fixture {
    fixture_on(SimDisk::new(SimOptions::default()), ack_level)
}

pub(crate) fn fixture_on(disk: Arc<SimDisk>, ack_level: AckLevel) -> Fixture {
    let workers = Arc::new(HandWorkers::default());
    let clock = Arc::new(HandClock::default());
    let health = DirectoryHealth::default();
    let folder = PathBuf::from("/data/t-0");
    ensure_dir(&*disk, &folder).unwrap();
    let seams = FlusherSeams {
        disk: disk.clone(),
        file_system: disk.file_system(Path::new("/data")).unwrap(),
        workers: workers.clone(),
        clock,
    };
    let flusher = Flusher::new(Lane::Flush, Duration::from_secs(30), health.clone(), seams);
    let environment = LogEnvironment::new(disk.clone(), Arc::new(SeededEntropy::new(1)), 16);
    let topic_id = TopicId(Uuid([7; 16]));
    let opening = LogOpenOptions {
        config: LogConfig::default(),
        topic_id: Some(topic_id),
        log_start_offset: Offset::ZERO,
        recovery_point: Offset::ZERO,
        was_clean: false,
        now: NOW,
    };
    let (log, _) = Log::open(&environment, &folder, opening).unwrap();
    let name = TopicPartition::new(TopicName::new("t").unwrap(), ottla_base::PartitionIndex(0));
    let config = PartitionConfig { write_caching: ack_level == AckLevel::Appended, ..durable_acks() };
    let partition = Partition::new(name, topic_id, log, config, Offset::ZERO, Durability::new(flusher, health));
    partition.apply_role(&leadership(1, ack_level), Instant::default());
    workers.run_all();
    Fixture { disk, workers, partition }
}

pub(crate) fn durable_acks() -> PartitionConfig {
    PartitionConfig {
        rules: Rules::default(),
        log: LogConfig::default(),
        write_caching: false,
        throttled: Default::default(),
        queue: Default::default(),
        is_stream: false,
        schema_validation: Default::default(),
        tiering: Default::default(),
    }
}

/// Settings with which every batch starts a new segment, and retention deletes all closed segments.
fn one_batch_per_segment() -> PartitionConfig {
    PartitionConfig {
        log: LogConfig { segment_bytes: 100, retention_ms: Some(0), ..LogConfig::default() },
        ..durable_acks()
    }
}

/// The metadata of a partition that broker 1 leads alone.
pub(crate) fn leadership(epoch: i32, ack_level: AckLevel) -> Assignment {
    Assignment {
        broker_id: BrokerId(1),
        leader: Some(BrokerId(1)),
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: PartitionEpoch(epoch),
        replicas: vec![replica(1)],
        min_in_sync_replicas: 1,
        ack_level,
        accepts_unclean_losses: false,
        is_recovering: false,
        writer: Default::default(),
    }
}

pub(crate) fn replica(broker_id: i32) -> AssignedReplica {
    AssignedReplica {
        broker_id: BrokerId(broker_id),
        broker_epoch: BrokerEpoch(0),
        is_in_sync: true,
        is_eligible: false,
        is_active: true,
        may_join: true,
        is_added: false,
    }
}

pub(crate) fn options(acks: RequiredAcks) -> ProduceOptions {
    ProduceOptions { acks, zstd_is_allowed: true, may_block: true, now: NOW, doubt: ClockDoubt::NONE }
}

fn batch(base_sequence: i32) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None).producer(ProducerId(9), ProducerEpoch(0), base_sequence);
    builder.append(NOW, None, Some(b"value"));
    builder.build().bytes()
}

impl Fixture {
    fn append(&self, base_sequence: i32) -> Result<AppendResult, Error> {
        self.partition.append(batch(base_sequence), &options(RequiredAcks::InSyncReplicas))
    }

    pub(crate) fn lead(&self, epoch: i32, ack_level: AckLevel) {
        self.partition.apply_role(&leadership(epoch, ack_level), Instant::default());
    }

    /// True if the leader proposes durable acks at `second`.
    fn proposes_durable_acks(&self, second: u64) -> bool {
        let at = Instant(Duration::from_secs(second));
        self.partition.isr_change(Duration::from_secs(30), at).is_some_and(|change| change.make_durable)
    }

    fn find(&self, lookup: OffsetLookup) -> Result<Option<FoundOffset>, Error> {
        self.partition.find_offset(lookup, Isolation::ReadUncommitted, None)
    }

    fn read_all(&self) -> Result<Bytes, Error> {
        self.read().map(|read| read.records)
    }

    fn read(&self) -> Result<ReadResult, Error> {
        self.partition.read(&read_request())
    }
}

fn read_request() -> ReadRequest {
    ReadRequest {
        from: Offset::ZERO,
        bytes_max: usize::MAX,
        at_least_one_batch: true,
        isolation: Isolation::ReadUncommitted,
        leader_epoch: None,
        last_fetched_epoch: None,
        access: Access::Map { loaded_bytes: usize::MAX, may_block: false },
    }
}

#[test]
fn a_batch_is_acknowledged_and_readable_once_it_is_durable() {
    let fixture = fixture(AckLevel::Durable);
    let appended = fixture.append(0).unwrap();
    assert!(!fixture.partition.is_acknowledged(&appended).unwrap());
    assert!(fixture.read_all().unwrap().is_empty());

    fixture.workers.run_job();
    assert!(!fixture.partition.is_acknowledged(&appended).unwrap(), "synced, but nobody was told");
    fixture.workers.complete();
    assert!(fixture.partition.is_acknowledged(&appended).unwrap());
    assert!(!fixture.read_all().unwrap().is_empty());
}

#[test]
fn cached_acks_request_no_flush() {
    let fixture = fixture(AckLevel::Appended);
    let appended = fixture.append(0).unwrap();
    assert!(fixture.partition.is_acknowledged(&appended).unwrap());
    assert_eq!(fixture.workers.jobs_waiting(), 0);
}

#[test]
fn a_duplicate_batch_has_the_offsets_of_the_original() {
    let fixture = fixture(AckLevel::Durable);
    let original = fixture.append(0).unwrap();
    fixture.append(1).unwrap();
    let again = fixture.append(0).unwrap();
    assert_eq!((again.base_offset, again.end_offset), (original.base_offset, original.end_offset));
    assert_eq!((original.log_append_time, again.log_append_time), (None, Some(NOW)), "as Kafka tells them");
    assert_eq!(fixture.partition.log().log_end_offset(), Offset(2));
}

#[test]
fn traffic_is_counted_and_kept_after_a_partition_is_removed() {
    let fixture = fixture(AckLevel::Appended);
    let replicas = crate::Replicas::new();
    replicas.insert(fixture.partition.clone());
    for base_sequence in [0, 1, 0] {
        fixture.append(base_sequence).unwrap();
    }
    let read = fixture.read().unwrap();
    fixture.partition.count_read(&read);
    fixture.partition.count_read(&ReadResult { records: Bytes::new(), ..read });

    let bytes = 2 * batch(0).len() as u64;
    let traffic = Traffic { appended_bytes: bytes, appended_records: 2, read_bytes: bytes, read_records: 2 };
    assert_eq!(fixture.partition.traffic(), traffic, "what was repeated was not appended again");
    assert_eq!(replicas.traffic(), traffic);
    replicas.remove(fixture.partition.topic_partition());
    assert_eq!(replicas.traffic(), traffic);
}

#[test]
fn a_batch_of_an_earlier_epoch_is_not_acknowledged() {
    let fixture = fixture(AckLevel::Durable);
    let appended = fixture.append(0).unwrap();
    fixture.lead(2, AckLevel::Durable);
    fixture.workers.run_all();
    assert!(matches!(fixture.partition.is_acknowledged(&appended), Err(Error::NotLeader)));
    assert_eq!(fixture.partition.high_watermark(), Offset(1), "the record itself stays");
}

#[test]
fn a_flush_started_in_an_earlier_epoch_does_not_move_the_high_watermark() {
    let fixture = fixture(AckLevel::Durable);
    fixture.append(0).unwrap();
    fixture.workers.run_job();
    fixture.lead(2, AckLevel::Durable);
    fixture.workers.complete();
    assert_eq!(fixture.partition.high_watermark(), Offset(0));
    fixture.workers.run_all();
    assert_eq!(fixture.partition.high_watermark(), Offset(1));
}

#[test]
fn a_failed_sync_takes_the_partition_offline_permanently() {
    let fixture = fixture(AckLevel::Durable);
    let appended = fixture.append(0).unwrap();
    fixture.disk.fail_next_sync(SyncFault::DropsPages);
    fixture.workers.run_all();
    assert!(matches!(fixture.partition.is_acknowledged(&appended), Err(Error::DirectoryOffline(_))));
    assert!(matches!(fixture.append(1), Err(Error::DirectoryOffline(_))));
    fixture.lead(2, AckLevel::Durable);
    assert!(matches!(fixture.append(1), Err(Error::DirectoryOffline(_))), "no leadership brings it back");
}

#[test]
fn a_reader_with_another_leader_epoch_is_refused() {
    let fixture = fixture(AckLevel::Durable);
    let check = |epoch| fixture.partition.check_leader_epoch(Some(LeaderEpoch(epoch)));
    assert!(matches!(check(0), Err(Error::FencedLeaderEpoch { .. })));
    assert!(check(1).is_ok());
    assert!(matches!(check(2), Err(Error::UnknownLeaderEpoch { .. })));
}

#[test]
fn a_deleted_partition_refuses_appends_and_reads() {
    let fixture = fixture(AckLevel::Durable);
    fixture.append(0).unwrap();
    fixture.partition.delete();
    assert!(matches!(fixture.append(1), Err(Error::Deleted)));
    assert!(matches!(fixture.read_all(), Err(Error::Deleted)));
}

#[test]
fn reads_past_the_log_end_fail_and_past_the_high_watermark_are_empty() {
    let fixture = fixture(AckLevel::Durable);
    fixture.append(0).unwrap();
    let read = |from| {
        let request = ReadRequest {
            from: Offset(from),
            bytes_max: 100,
            at_least_one_batch: true,
            isolation: Isolation::ReadCommitted,
            leader_epoch: None,
            last_fetched_epoch: None,
            access: Access::Map { loaded_bytes: usize::MAX, may_block: false },
        };
        fixture.partition.read(&request)
    };
    assert!(read(1).unwrap().records.is_empty());
    assert!(matches!(read(2), Err(Error::Log(ottla_storage::Error::OffsetOutOfRange { .. }))));
}

/// The epochs of deleted records are forgotten, so that those that are left say nothing about a reader below the log start.
#[test]
fn a_reader_below_the_log_start_is_out_of_range_whatever_the_epochs_say() {
    let fixture = fixture(AckLevel::Appended);
    fixture.append(0).unwrap();
    fixture.append(1).unwrap();
    fixture.lead(4, AckLevel::Appended);
    fixture
        .partition
        .with_log(|log| log.advance_log_start_offset(Offset(1), Offset(2), LogStartReason::DeleteRecords))
        .unwrap();
    let read = |from| {
        fixture.partition.read(&ReadRequest {
            from: Offset(from),
            bytes_max: 100,
            at_least_one_batch: true,
            isolation: Isolation::ReadUncommitted,
            leader_epoch: None,
            last_fetched_epoch: Some(LeaderEpoch(3)),
            access: Access::Copy,
        })
    };
    assert!(matches!(read(0), Err(Error::OffsetOutOfRange { log_start: Offset(1), .. })));
    assert_eq!(read(1).unwrap().diverging, Some((LeaderEpoch(1), Offset(2))));
}

#[test]
fn cached_acks_may_become_durable_once_acknowledged_records_are_on_disk() {
    let fixture = fixture(AckLevel::Appended);
    fixture.append(0).unwrap();
    assert!(!fixture.proposes_durable_acks(0), "the settings ask for cached ones");
    fixture.partition.reconfigure(durable_acks());
    let appended = fixture.append(1).unwrap();
    assert!(!fixture.partition.is_acknowledged(&appended).unwrap(), "no more acks from the page cache");
    assert!(!fixture.proposes_durable_acks(10));
    fixture.workers.run_all();
    assert!(fixture.partition.is_acknowledged(&appended).unwrap());
    assert!(fixture.proposes_durable_acks(20));
    fixture.lead(1, AckLevel::Durable);
    assert!(!fixture.proposes_durable_acks(30), "they are");
}

/// An append holds the lock for as long as its disk hangs.
#[test]
fn asking_for_durable_acks_does_not_wait_for_a_busy_partition() {
    let fixture = fixture(AckLevel::Appended);
    fixture.partition.reconfigure(durable_acks());
    assert!(fixture.proposes_durable_acks(40));
    fixture.partition.with_log(|_| assert!(!fixture.proposes_durable_acks(50)));
}

#[test]
fn offset_lookups_end_at_the_high_watermark() {
    let fixture = fixture(AckLevel::Durable);
    fixture.append(0).unwrap();
    let latest = |offset, epoch| {
        Some(FoundOffset { offset: Offset(offset), timestamp: Timestamp::NONE, leader_epoch: Some(LeaderEpoch(epoch)) })
    };
    assert_eq!(fixture.find(OffsetLookup::Latest).unwrap(), latest(0, 1));
    assert_eq!(fixture.find(OffsetLookup::AtOrAfter(NOW)).unwrap(), None);
    assert_eq!(fixture.find(OffsetLookup::MaxTimestamp).unwrap(), None);

    fixture.workers.run_all();
    let first = FoundOffset { offset: Offset(0), timestamp: NOW, leader_epoch: Some(LeaderEpoch(1)) };
    assert_eq!(fixture.find(OffsetLookup::Latest).unwrap(), latest(1, 1));
    assert_eq!(fixture.find(OffsetLookup::Earliest).unwrap(), latest(0, 1));
    assert_eq!(fixture.find(OffsetLookup::AtOrAfter(NOW)).unwrap(), Some(first));
    assert_eq!(fixture.find(OffsetLookup::MaxTimestamp).unwrap(), Some(first));
    assert_eq!(fixture.find(OffsetLookup::AtOrAfter(Timestamp(NOW.0 + 1))).unwrap(), None);
}

#[test]
fn a_new_leader_answers_no_lookup_below_its_predecessors_high_watermark() {
    let fixture = fixture(AckLevel::Durable);
    fixture.append(0).unwrap();
    fixture.lead(2, AckLevel::Durable);
    let is_unavailable = |lookup| matches!(fixture.find(lookup), Err(Error::OffsetNotAvailable { .. }));
    assert!(is_unavailable(OffsetLookup::Latest));
    assert!(is_unavailable(OffsetLookup::AtOrAfter(NOW)));
    assert!(fixture.find(OffsetLookup::Earliest).is_ok());

    fixture.workers.run_all();
    let latest = fixture.find(OffsetLookup::Latest).unwrap().unwrap();
    assert_eq!((latest.offset, latest.leader_epoch), (Offset(1), Some(LeaderEpoch(2))));
    let ended = |epoch| fixture.partition.end_offset_for_epoch(LeaderEpoch(epoch), None).unwrap();
    assert_eq!(ended(1), Some((LeaderEpoch(1), Offset(1))));
    assert_eq!(ended(2), Some((LeaderEpoch(2), Offset(1))));
    assert_eq!(ended(3), None);
}

#[test]
fn a_flush_of_a_deleted_partition_does_not_fail_the_directory() {
    let fixture =
        fixture_on(SimDisk::new(SimOptions { has_syncfs: false, ..SimOptions::default() }), AckLevel::Durable);
    fixture.partition.reconfigure(one_batch_per_segment());
    fixture.append(0).unwrap();
    fixture.append(1).unwrap();
    fixture.partition.delete();
    fixture.disk.rename(Path::new("/data/t-0"), Path::new("/data/t-0.delete")).unwrap();
    fixture.workers.run_all();
    assert_eq!(fixture.partition.binding.load().durability.health.failure(), None);
}

#[test]
fn retention_of_a_deleted_partition_touches_no_files() {
    let fixture = fixture(AckLevel::Durable);
    fixture.partition.reconfigure(one_batch_per_segment());
    fixture.append(0).unwrap();
    fixture.append(1).unwrap();
    fixture.workers.run_all();
    fixture.partition.delete();
    // A new topic of the same name may have its files there by now.
    let names = || fixture.disk.list(Path::new("/data/t-0")).unwrap();
    let before = names();
    assert!(matches!(fixture.partition.retain(Timestamp(NOW.0 + 1_000)), Err(Error::Deleted)));
    assert_eq!(names(), before);
}

#[test]
fn an_append_without_a_free_file_descriptor_does_not_fail_the_directory() {
    let fixture = fixture(AckLevel::Durable);
    fixture.partition.reconfigure(one_batch_per_segment());
    fixture.append(0).unwrap();
    fixture.disk.fail_next_open();
    assert!(matches!(fixture.append(1), Err(Error::Log(_))));
    assert_eq!(fixture.partition.binding.load().durability.health.failure(), None);
    assert_eq!(fixture.append(1).unwrap().base_offset, Offset(1));
}

#[test]
fn an_append_that_must_not_block_starts_no_segment() {
    let fixture = fixture(AckLevel::Durable);
    fixture.partition.reconfigure(one_batch_per_segment());
    let must_not_block = ProduceOptions { may_block: false, ..options(RequiredAcks::InSyncReplicas) };
    let append = |options| fixture.partition.append(batch(0), &options);
    assert!(matches!(append(must_not_block), Err(Error::WouldBlock)), "the log is new, and not yet durable itself");
    assert_eq!(append(options(RequiredAcks::InSyncReplicas)).unwrap().base_offset, Offset(0));
    assert!(
        matches!(fixture.partition.append(batch(1), &must_not_block), Err(Error::WouldBlock)),
        "the segment is full"
    );
    assert_eq!(fixture.append(1).unwrap().base_offset, Offset(1));
}

#[test]
fn a_batch_of_an_unknown_transaction_is_refused() {
    let fixture = fixture(AckLevel::Durable);
    let mut builder = BatchBuilder::new(Compression::None).producer(ProducerId(9), ProducerEpoch(0), 0).transactional();
    builder.append(NOW, None, Some(b"value"));
    let appended = fixture.partition.append(builder.build().bytes(), &options(RequiredAcks::Leader));
    assert!(matches!(appended, Err(Error::NoTransaction { producer_id: ProducerId(9) })));
    fixture.append(0).unwrap();
    fixture.workers.run_all();
    assert_eq!(fixture.partition.last_stable_offset(), Offset(1));
}

#[test]
fn aborted_records_do_not_pass_for_committed_if_their_segment_is_deleted_during_the_read() {
    let fixture = fixture(AckLevel::Appended);
    let (partition, producer_id) = (fixture.partition.clone(), ProducerId(9));
    let mut builder = BatchBuilder::default().producer(producer_id, ProducerEpoch(0), 0).transactional();
    builder.append(NOW, None, Some(b"aborted"));
    let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
    for batch in [builder.build(), marker.to_batch(producer_id, ProducerEpoch(0), NOW)] {
        partition.append_as_coordinator(batch.bytes(), LeaderEpoch(1), NOW).unwrap();
    }
    partition.lock().log.roll(NOW).unwrap();
    fixture.workers.run_all();

    fixture.disk.before_next_read(Box::new(move || {
        drop(partition.delete_records(None).unwrap());
        drop(partition.trim_to_log_start(NOW).unwrap());
    }));
    let request = ReadRequest { isolation: Isolation::ReadCommitted, access: Access::Copy, ..read_request() };
    match fixture.partition.read(&request) {
        Ok(read) => assert_eq!((read.record_count, read.aborted.len()), (2, 1)),
        Err(error) => assert!(matches!(error, Error::Log(ottla_storage::Error::OffsetOutOfRange { .. })), "{error}"),
    }
    assert_eq!(fixture.partition.log().local_start().offset(), Offset(2));
}

#[test]
fn unsynced_records_are_waited_for_while_only_the_disk_holds_them_back() {
    let fixture = fixture(AckLevel::Durable);
    let partition = &fixture.partition;
    let end = || partition.log().log_end_offset();
    assert!(!partition.awaits_sync(end()), "nothing is dirty");

    fixture.append(0).unwrap();
    assert_eq!(partition.end_acknowledged_by_leader(), Offset(0), "acks=all is acknowledged with the sync");
    partition.append(batch(1), &options(RequiredAcks::Leader)).unwrap();
    assert_eq!(partition.end_acknowledged_by_leader(), Offset(2));
    assert!(partition.awaits_sync(end()));
    let replicas = vec![replica(1), replica(2)];
    partition.apply_role(&Assignment { replicas, ..leadership(1, AckLevel::Durable) }, Instant::default());
    assert!(!partition.awaits_sync(end()), "the other replica may be gone");

    fixture.lead(1, AckLevel::Durable);
    partition.give_up_on_sync();
    assert!(!partition.awaits_sync(end()), "the disk may hang");
    fixture.workers.run_all();
    fixture.append(2).unwrap();
    assert!(partition.awaits_sync(end()), "the disk works again");
    fixture.workers.run_all();
    assert!(!partition.awaits_sync(end()));
}

#[test]
fn a_follower_serves_consumers_up_to_its_high_watermark_and_deletes_only_what_its_leader_has_deleted() {
    let fixture = fixture(AckLevel::Appended);
    fixture.partition.reconfigure(one_batch_per_segment());
    for sequence in 0..3 {
        fixture.append(sequence).unwrap();
    }
    fixture.workers.run_all();
    let replicas = vec![replica(1), replica(2)];
    let follower = Assignment { leader: Some(BrokerId(2)), replicas, ..leadership(2, AckLevel::Appended) };
    fixture.partition.apply_role(&follower, Instant::default());

    let request = ReadRequest {
        from: Offset(0),
        bytes_max: 1000,
        at_least_one_batch: true,
        isolation: Isolation::ReadUncommitted,
        leader_epoch: Some(LeaderEpoch(2)),
        last_fetched_epoch: None,
        access: Access::Copy,
    };
    assert!(matches!(fixture.partition.read(&request), Err(Error::NotLeader)));
    assert_eq!(fixture.partition.read_from_replica(&request).unwrap().record_count, 1);
    let late = ReadRequest { leader_epoch: Some(LeaderEpoch(1)), ..request };
    assert!(matches!(fixture.partition.read_from_replica(&late), Err(Error::FencedLeaderEpoch { .. })));
    let beyond = ReadRequest { from: Offset(4), ..request };
    assert!(matches!(fixture.partition.read_from_replica(&beyond), Err(Error::Log(_))), "it is out of range");

    let replicas = vec![AssignedReplica { is_in_sync: false, ..replica(1) }, replica(2)];
    fixture.partition.apply_role(&Assignment { replicas, ..follower }, Instant::default());
    assert!(matches!(fixture.partition.read_from_replica(&beyond), Err(Error::Log(_))), "also outside the ISR");
    let diverging = ReadRequest { last_fetched_epoch: Some(LeaderEpoch(1)), ..beyond };
    assert!(matches!(fixture.partition.read_from_replica(&diverging), Err(Error::NotLeader)));

    let later = Timestamp(NOW.0 + 1_000);
    assert!(fixture.partition.retain(later).unwrap().is_empty());
    fixture.lead(3, AckLevel::Appended);
    assert!(fixture.partition.retain_by_size(later).unwrap().is_empty());
    assert!(!fixture.partition.retain(later).unwrap().is_empty());
}

#[test]
fn a_deletion_is_confirmed_once_the_log_and_then_its_start_are_durable() {
    let fixture = fixture(AckLevel::Appended);
    let partition = &fixture.partition;
    (0..3).for_each(|sequence| _ = fixture.append(sequence).unwrap());
    let mut wait = std::pin::pin!(partition.delete_records(Some(Offset(2))).unwrap());
    let mut is_confirmed = || wait.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
    assert_eq!((partition.log().local_start().offset(), partition.log_start_to_checkpoint()), (Offset(2), Offset(0)));
    fixture.workers.run_all();
    assert_eq!(partition.log_start_to_checkpoint(), Offset(2));
    assert!(!is_confirmed());
    partition.on_log_start_checkpointed(Offset(2));
    assert!(is_confirmed());
}

#[test]
fn damage_is_forgotten_with_the_deleted_records() {
    let fixture = fixture(AckLevel::Appended);
    (0..3).for_each(|sequence| _ = fixture.append(sequence).unwrap());
    fixture.partition.with_log(|log| log.check_epochs(LeaderEpoch(0)));
    assert_eq!(fixture.partition.log().damaged_from(), Some(Offset(0)));
    drop(fixture.partition.delete_records(None).unwrap());
    assert_eq!(fixture.partition.take_fault(), None);
}

#[test]
fn a_follower_in_sync_keeps_its_log_when_all_records_are_deleted() {
    let fixture = fixture(AckLevel::Appended);
    let assignment = Assignment { replicas: vec![replica(1), replica(2)], ..leadership(2, AckLevel::Appended) };
    fixture.partition.apply_role(&assignment, Instant::default());
    fixture.append(0).unwrap();
    let fetch_at_end = |generation| {
        let (leader_epoch, offset) = (LeaderEpoch(2), Offset(1));
        let position = FetchPosition {
            leader_epoch,
            generation,
            offset,
            last_epoch: Some(leader_epoch),
            durable_offset: offset,
            last_batch: None,
            durable_log_start: None,
            waits_for_disk_space: false,
        };
        let (broker_id, broker_epoch) = (BrokerId(2), BrokerEpoch(0));
        let fetch = FollowerFetch { broker_id, broker_epoch, position, bytes_max: 1, at_least_one_batch: true };
        fixture.partition.read_as_replica(&fetch, Instant::default())
    };
    fetch_at_end(1).unwrap();
    drop(fixture.partition.delete_records(None).unwrap());
    assert!(matches!(fetch_at_end(1), Ok(crate::ReplicaRead::Fetched(_))));
    assert!(matches!(fetch_at_end(2), Err(Error::OffsetOutOfRange { .. })), "nothing is known of that log");
}
